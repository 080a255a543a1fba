/**
 * Finds the rows of a described collection by the values of some registers, for unique fields and for cascades. The stored
 * indexes need the app's definitions, which a member may lack. A *lookup* is a hash table in memory instead.
 *
 *     building ──the last slice is read──▶ ready ──unused, or its room is needed──▶ dropped
 *         └──more than `ENTRIES_MAX` rows──▶ too large ──after `IDLE_MS`──▶ dropped
 *
 * Invariant: a ready lookup proposes every row that has the values. It may propose others, because hashes collide and an
 * earlier value stays until a search meets it. So the caller reads each row. A lookup does not see a batch that is being composed.
 *
 * A lookup is also dropped if more than `CHANGED_MAX` changed rows wait to be read. A collection is *described* if the
 * member has its schema as plain data (src/core/schema/description.ts).
 */
import { hasPrefix, toByteString } from '../../../crdts/encoding/bytes.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { endOfPrefix, keyPrefixOf, keysPrefix, nameAt, type Path } from '../../../crdts/encoding/path.ts';
import { ID_SUFFIX, isId, suffixOf } from '../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { DescribedField } from '../../core/schema/described-field.ts';
import { isFilled } from '../../core/schema/row-checks.ts';
import { type RecordSource, registerAt } from '../../core/schema/row-records.ts';
import { encodeValue } from '../../../crdts/types/register.ts';

/** For all lookups of the process together. An entry takes about 100 bytes. */
export const ENTRIES_MAX = 1_000_000;
/** Writers choose the prefixes of collections, and each change of a record visits the lookups of its space. */
export const LOOKUPS_MAX = 128;
/** The records that a build reads between yields, and the changed rows that may wait to be read. */
const SLICE_RECORDS = 5_000;
const CHANGED_MAX = 50_000;
const IDLE_MS = 5 * 60_000;

export type LookupSpace = Pick<Replica, 'engine' | 'changeListeners'>;

/** `host` must be that of a store that can be written. */
export const spaceOf = (host: RecordSource): LookupSpace =>
  (host as RecordSource & { readonly context: { readonly observed: LookupSpace } }).context.observed;

/** Reads the space without the batch that is being composed. */
export const appliedIn = ({ engine }: LookupSpace): RecordSource => ({
  entries(path) {
    const { entries } = engine.read(path);
    return engine.marks.coverAt(path)?.show(path, entries) ?? entries;
  },
  nowMs: Date.now,
});

/** Returns a text that is equal for rows that show equal values in these fields. Undefined if one of them is empty. */
export function signatureOf(
  fields: readonly DescribedField[],
  read: (storedName: string) => Value | undefined,
): string | undefined {
  const parts: string[] = [];
  for (const field of fields) {
    const stored = read(field.description.storedName);
    const reading = field.toShown(stored);
    const { value } = reading.issue === undefined ? reading : field.toShown(undefined);
    if (!isFilled(value)) return undefined;
    // A transform may return an instance of any class, so objects are compared as they are stored.
    parts.push(toByteString(encodeValue(typeof value === 'object' ? (stored ?? null) : (value as Value))));
  }
  return parts.join();
}

/** The least recently used first. */
const lookups = new Set<RowLookup>();

export class RowLookup {
  state: 'building' | 'ready' | 'too large' | 'dropped' = 'building';
  readonly #space: WeakRef<LookupSpace>;
  readonly #name: string;
  readonly #fields: readonly DescribedField[];
  readonly #prefix: Path;
  /** The records that decide about a row's entry. */
  readonly #suffixes: readonly Path[];
  readonly #ids = new Map<number, string | Set<string>>();
  /** The paths of the keys that have changed since their rows were read. */
  readonly #changed = new Set<Path>();
  readonly #idleTimer = setTimeout(() => this.#drop(), IDLE_MS).unref();
  #entryCount = 0;
  #unreadFrom: Path;

  /** Each call reads one more slice of a lookup that is building. The rest is read in the background. */
  static of(space: LookupSpace, { name }: { readonly name: string }, fields: readonly DescribedField[]): RowLookup {
    const lookup =
      [...lookups].findLast((each) => each.#isFor(space, name, fields)) ?? new RowLookup(space, name, fields);
    lookups.delete(lookup);
    lookups.add(lookup);
    if (lookup.state === 'building') lookup.#readSlice(space);
    if (lookup.state === 'ready') lookup.#readChanged(space);
    if (lookup.state !== 'too large') lookup.#idleTimer.refresh();
    return lookup;
  }

  private constructor(space: LookupSpace, name: string, fields: readonly DescribedField[]) {
    this.#space = new WeakRef(space);
    this.#name = name;
    this.#fields = fields;
    this.#prefix = keysPrefix(`${name}/`);
    this.#unreadFrom = this.#prefix;
    this.#suffixes = [ID_SUFFIX, ...fields.map(({ description }) => suffixOf(description.storedName, 'register'))];
    space.changeListeners.add(this.#noteChange);
    setImmediate(this.#build);
  }

  /**
   * The lookup must be ready. It forgets the rows that have lost the values, so that no later search reads them.
   */
  *candidates(space: LookupSpace, signature: string): Generator<string, void> {
    const hash = hashOf(signature);
    const ids = this.#ids.get(hash);
    if (typeof ids === 'string') yield ids;
    if (!(ids instanceof Set)) return;
    for (const id of ids) {
      if (this.#hasLost(space, id, hash)) this.#entryCount -= Number(ids.delete(id));
      else yield id;
    }
  }

  /** A corrupt row stays a candidate, because the caller may not need to read it. */
  #hasLost(space: LookupSpace, id: string, hash: number): boolean {
    try {
      const signature = this.#signatureAt(space, `${this.#name}/${id}`);
      return signature === undefined || hashOf(signature) !== hash;
    } catch (error) {
      if (hasCode(error, ['RecordDamaged'])) return false;
      throw error;
    }
  }

  #signatureAt(space: LookupSpace, key: string): string | undefined {
    return signatureOf(this.#fields, (name) => registerAt(appliedIn(space), key, name));
  }

  #isFor(space: LookupSpace, name: string, fields: readonly DescribedField[]): boolean {
    if (name !== this.#name || space !== this.#space.deref() || fields.length !== this.#fields.length) return false;
    // Each request brings its own outline, and a reference reads alike in all.
    return fields.every(({ description: a }, at) => {
      const b = this.#fields[at]!.description;
      return a === b || (a.reference !== undefined && b.reference !== undefined && a.storedName === b.storedName);
    });
  }

  readonly #noteChange = (path: Path): void => {
    if (!hasPrefix(path, this.#prefix) || !this.#suffixes.some((suffix) => path.endsWith(suffix))) return;
    this.#changed.add(keyPrefixOf(path));
    if (this.#changed.size > CHANGED_MAX) this.#drop();
  };

  readonly #build = (): void => {
    const space = this.#space.deref();
    if (this.state !== 'building' || space === undefined) return;
    try {
      this.#readSlice(space);
      setImmediate(this.#build);
    } catch {
      // The storage is closed or has failed. Whoever reads it next gets the error.
      this.#drop();
    }
  };

  #readSlice(space: LookupSpace): void {
    const paths: Path[] = [];
    for (const [path] of space.engine.storedRows(this.#unreadFrom, endOfPrefix(this.#prefix)))
      if (paths.push(path) === SLICE_RECORDS) break;
    for (const path of paths) if (path.endsWith(ID_SUFFIX)) this.#readRow(space, nameAt(path, 0));
    this.#unreadFrom = `${paths.at(-1)}\0`;
    if (this.#entryCount > ENTRIES_MAX) this.#end('too large');
    else if (paths.length < SLICE_RECORDS) this.state = 'ready';
    RowLookup.#makeRoom();
  }

  #readChanged(space: LookupSpace): void {
    if (this.#changed.size === 0) return;
    for (const path of this.#changed) this.#readRow(space, nameAt(path, 0));
    this.#changed.clear();
    RowLookup.#makeRoom();
  }

  #readRow(space: LookupSpace, key: string): void {
    const id = key.slice(this.#name.length + 1);
    if (!isId(id)) return;
    try {
      const signature = this.#signatureAt(space, key);
      if (signature !== undefined) this.#add(hashOf(signature), id);
    } catch (error) {
      // The repair of a corrupt record is a change, so the row is read again then.
      if (!hasCode(error, ['RecordDamaged'])) throw error;
    }
  }

  #add(hash: number, id: string): void {
    const known = this.#ids.get(hash);
    if (known === id || (known instanceof Set && known.has(id))) return;
    if (known instanceof Set) known.add(id);
    else this.#ids.set(hash, known === undefined ? id : new Set([known, id]));
    this.#entryCount++;
  }

  static #makeRoom(): void {
    let total = 0;
    for (const each of lookups) total += each.#entryCount;
    for (const oldest of lookups) {
      if (total <= ENTRIES_MAX && lookups.size <= LOOKUPS_MAX) return;
      total -= oldest.#entryCount;
      oldest.#drop();
    }
  }

  #drop(): void {
    this.#end('dropped');
    clearTimeout(this.#idleTimer);
    lookups.delete(this);
  }

  #end(state: 'too large' | 'dropped'): void {
    this.state = state;
    this.#space.deref()?.changeListeners.delete(this.#noteChange);
    this.#ids.clear();
    this.#changed.clear();
    this.#entryCount = 0;
  }
}

/** Random, so that a writer cannot prepare values that collide. */
const SEED = Math.floor(Math.random() * 2 ** 32);

/** FNV-1a. */
function hashOf(text: string): number {
  let hash = SEED;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash;
}
