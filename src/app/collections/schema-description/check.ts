/**
 * Checks the next version of a schema against the published one, and against the stored rows of all spaces. The rows are
 * read page by page and validated here, because only this process has the new validators.
 */
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { Catalog, type DescribedCollection } from '../../../core/schema/catalog.ts';
import type { CollectionDescription, KnownCollection } from '../../../core/schema/description.ts';
import { hasId, hasTrashMark } from '../remote/remote-parents.ts';
import { type Difference, differencesOf, removalOf } from './differences.ts';
import { Prober } from './probes.ts';
import { describeAll, readSchema, type SchemaInput } from './publish.ts';
import type { Client, ListedRow, RemoteRows } from '../../../api/client/index.ts';

export interface SchemaChange {
  readonly collection: string;
  /** Absent if the change is about the whole collection. */
  readonly field?: string;
  /** It hides rows in one of the versions, or gets an older app's writes refused. Otherwise it is a warning. */
  readonly isBreaking: boolean;
  readonly message: string;
  /** The number of stored rows that it affects. */
  readonly rowCount: number;
  /** The first of those. */
  readonly example?: { readonly space?: string; readonly key: string };
}

export interface SchemaCheck {
  /** If false, only the stored rows were checked. */
  readonly isPublished: boolean;
  /** The number of rows that were read. */
  readonly rowCount: number;
  readonly changes: readonly SchemaChange[];
}

export interface CheckSchemaOptions {
  /** Called after each page, with the number of rows so far. */
  readonly onProgress?: ((rowCount: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Lists the changes that would hide rows or refuse an older app's writes. It writes nothing. Throws `InvalidOption`, and the errors of reads. */
export async function checkSchema(
  client: Client,
  schema: SchemaInput,
  options: CheckSchemaOptions = {},
): Promise<SchemaCheck> {
  const given = describeAll(schema);
  const published = await readSchema(client);
  const comparison = new Comparison(
    published,
    given.map((each) => withUsageOf(published, each)),
    options,
  );
  await comparison.read(client.rows, undefined);
  for await (const space of spacesOf(client, options.signal)) await comparison.read(client.space(space).rows, space);
  return { isPublished: published.length > 0, rowCount: comparison.rowCount, changes: comparison.changes() };
}

/** `isUnderAnyPrefix` is an option of the rules, which are assumed to stay. */
function withUsageOf(
  published: readonly CollectionDescription[],
  { description, code }: KnownCollection,
): KnownCollection {
  const isUnderAnyPrefix = published.some((each) => each.name === description.name && each.isUnderAnyPrefix);
  return { description: { ...description, ...(isUnderAnyPrefix && { isUnderAnyPrefix }) }, code };
}

async function* spacesOf(client: Client, signal: AbortSignal | undefined): AsyncGenerator<string> {
  let after: string | undefined;
  do {
    const page = await client.spaces.list({ after, signal }).catch((error: unknown) => {
      if (hasCode(error, ['SpacesOff'])) return { names: [], next: null };
      throw error;
    });
    yield* page.names;
    after = page.next ?? undefined;
  } while (after !== undefined);
}

interface Tally {
  readonly collection: string;
  readonly difference: Difference;
  rowCount: number;
  example?: NonNullable<SchemaChange['example']>;
}

class Comparison {
  rowCount = 0;
  readonly #before: readonly KnownCollection[];
  readonly #after: readonly KnownCollection[];
  readonly #options: CheckSchemaOptions;
  /** For each pair of an old and a new collection that apply in one space. */
  readonly #tallies = new Map<string, readonly Tally[]>();

  constructor(
    before: readonly CollectionDescription[],
    after: readonly KnownCollection[],
    options: CheckSchemaOptions,
  ) {
    this.#before = before.map((description) => ({ description }));
    this.#after = after;
    this.#options = options;
    // A change can harm an older app even if no space has rows yet. Each prefix stands for the spaces that it covers.
    for (const space of new Set([...this.#before, ...after].map(({ description }) => description.spaces))) {
      const next = new Catalog(after, space);
      for (const old of new Catalog(this.#before, space).descriptions) this.#addPair(old, next.collection(old.name));
    }
  }

  async read(remote: RemoteRows, space: string | undefined): Promise<void> {
    const { signal, onProgress } = this.#options;
    const [old, next] = [new Catalog(this.#before, space), new Catalog(this.#after, space)];
    const prober = new Prober(remote, signal);
    for await (const [name, rows] of pagesOf(remote, [old, next], signal)) {
      const [before, after] = [old.collection(name), next.collection(name)];
      for (const tally of this.#addPair(before?.description, after)) {
        const { probe } = tally.difference;
        if (probe === undefined) continue;
        const found =
          after === undefined ? untrashed(rows, before!) : await prober.find(probe, { rows, before, after });
        tally.rowCount += found.length;
        if (found[0] !== undefined) tally.example ??= { ...(space !== undefined && { space }), key: found[0].key };
      }
      this.rowCount += rows.length;
      onProgress?.(this.rowCount);
    }
  }

  changes(): SchemaChange[] {
    return [...this.#tallies.values()]
      .flat()
      .flatMap(({ collection, difference: { field, message, harm }, ...rows }) => {
        if (harm.endsWith('with rows') && rows.rowCount === 0) return [];
        return [
          {
            collection,
            ...(field !== undefined && { field }),
            isBreaking: !harm.startsWith('warning'),
            message,
            ...rows,
          },
        ];
      });
  }

  /** Returns the pair's tallies, which are new only the first time. One of the versions may be missing. */
  #addPair(before: CollectionDescription | undefined, next: DescribedCollection | undefined): readonly Tally[] {
    const after = next?.description;
    const key = JSON.stringify([before?.name, before?.spaces, after?.name, after?.spaces]);
    const known = this.#tallies.get(key);
    if (known !== undefined) return known;
    const differences = next === undefined ? [removalOf(before!)] : differencesOf(before, next);
    const tallies = differences.map((difference) => ({ collection: (after ?? before)!.name, difference, rowCount: 0 }));
    this.#tallies.set(key, tallies);
    return tallies;
  }
}

/** Removing a collection does not hide the rows that were deleted already. */
const untrashed = (rows: readonly ListedRow[], { description }: DescribedCollection): readonly ListedRow[] =>
  description.trash === undefined ? rows : rows.filter((row) => !hasTrashMark(row));

/** Yields all rows that the catalogs describe, some at a time, with the name of their collection. */
async function* pagesOf(
  remote: RemoteRows,
  catalogs: readonly Catalog[],
  signal: AbortSignal | undefined,
): AsyncGenerator<[string, ListedRow[]]> {
  const descriptions = catalogs.flatMap((catalog) => catalog.descriptions);
  const isAnywhere = descriptions.some(({ isUnderAnyPrefix }) => isUnderAnyPrefix);
  for (const prefix of isAnywhere ? [''] : new Set(descriptions.map(({ name }) => `${name}/`)))
    for await (const { items } of remote.pages(prefix, { isShallow: !isAnywhere, signal })) {
      const groups = new Map<string, ListedRow[]>();
      for (const item of items) {
        const name = catalogs.map((catalog) => catalog.collectionAt(item.key)?.name).find(Boolean);
        if (name === undefined) continue;
        if (item.isDamaged) throw damaged(item);
        if (!hasId(item)) continue;
        const group = groups.get(name) ?? [];
        group.push(await remote.whole(item, { signal }));
        groups.set(name, group);
      }
      yield* groups;
    }
}

const damaged = ({ key }: ListedRow): HearsayError =>
  new HearsayError(
    'RecordDamaged',
    `Cannot check the corrupt row ${JSON.stringify(key)}. Run "hearsay verify --repair".`,
    { key },
  );
