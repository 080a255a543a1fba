/** Finds the stored rows that a difference between two versions concerns (differences.ts). Deleted rows are not read, unless they are in the trash of 0.6.0. */
import { ID, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { DescribedCollection } from '../../../core/schema/catalog.ts';
import type { FieldDescription } from '../../../core/schema/description.ts';
import { isFilled } from '../../../core/schema/row-checks.ts';
import { isAbsent, placeOf } from '../../../core/schema/row-state.ts';
import { keyOf } from '../schema/equality.ts';
import { hasTrashMark, listedRows } from '../remote/remote-parents.ts';
import { type Probe, twinIn } from './differences.ts';
import type { ListedRow, RemoteRows } from '../../../api/client/index.ts';

/** Some rows of one collection, with both of its versions. */
export interface RowsToProbe {
  readonly rows: readonly ListedRow[];
  readonly before: DescribedCollection | undefined;
  readonly after: DescribedCollection;
}

/** For one space. It remembers each value of a new unique field. */
export class Prober {
  readonly #remote: RemoteRows;
  readonly #signal: AbortSignal | undefined;
  readonly #claims = new Set<string>();

  constructor(remote: RemoteRows, signal: AbortSignal | undefined) {
    this.#remote = remote;
    this.#signal = signal;
  }

  async find(probe: Probe, page: RowsToProbe): Promise<readonly ListedRow[]> {
    switch (probe.type) {
      case 'all':
        return page.rows;
      case 'trashed':
        return page.rows.filter(hasTrashMark);
      case 'filled':
        return page.rows.filter((row) => storedIn(row, probe.field) !== undefined);
      case 'empty':
        return page.rows.filter((row) => storedIn(row, probe.field) === undefined);
      case 'invalid':
        return newlyInvalid(page, probe.field);
      case 'orphaned':
        return this.#orphans(page, probe.field);
      case 'duplicate':
        return this.#claimValues(page, probe.names);
    }
  }

  async #orphans({ rows, after }: RowsToProbe, field: FieldDescription): Promise<ListedRow[]> {
    const { parent } = after.references.find(({ column }) => column.name === field.name)!;
    const children = rows.flatMap((row) => {
      const id = shownIn(row, after, field.name) as string | undefined;
      return id ? { row, place: placeOf(parent, id) } : [];
    });
    const keys = [...new Set(children.map(({ place }) => place.key))];
    const parents = await this.#remote.several(keys, { fields: [ID, TRASHED], signal: this.#signal });
    const source = listedRows(new Map(keys.map((key, at) => [key, parents[at]])));
    // A new reference to a trashed parent hides its row too, and the purge of that parent deletes it.
    return children.filter(({ place }) => isAbsent(source, place)).map(({ row }) => row);
  }

  /** Returns the rows whose values an earlier row has claimed. */
  #claimValues({ rows, after }: RowsToProbe, names: readonly string[]): ListedRow[] {
    const repeats: ListedRow[] = [];
    for (const row of rows) {
      const values = names.map((name) => shownIn(row, after, name));
      if (!values.every(isFilled)) continue;
      const claim = keyOf([after.name, names, values]);
      if (this.#claims.has(claim)) repeats.push(row);
      this.#claims.add(claim);
    }
    return repeats;
  }
}

const storedIn = ({ fields }: ListedRow, { storedName, type }: FieldDescription): Value | undefined =>
  fields.find((each) => each.field === storedName && each.type === (type === 'stock' ? 'map' : type))?.value;

function shownIn(row: ListedRow, collection: DescribedCollection, name: string): unknown {
  const field = collection.named(name)!;
  return field.toShown(storedIn(row, field.description)).value;
}

/** Skips values that the published version already rejects. */
function newlyInvalid({ rows, before, after }: RowsToProbe, description: FieldDescription): ListedRow[] {
  if (description.type === 'counter' || description.type === 'stock') return [];
  const twin = twinIn(before?.description, description);
  const [old, field] = [twin && before?.named(twin.name), after.named(description.name)!];
  const isLost = (value: Value): boolean =>
    field.toShown(value).issue !== undefined && old?.toShown(value).issue === undefined;
  return rows.filter((row) => {
    const stored = storedIn(row, description);
    return stored !== undefined && (description.type === 'set' ? (stored as Value[]).some(isLost) : isLost(stored));
  });
}
