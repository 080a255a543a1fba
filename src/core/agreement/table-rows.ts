/** The rows of the agreement table in order, with their size and counts. A view is just this. */
import { ROW_KINDS, utf8Length } from '../protocol/agreement-check.ts';
import { changeOf } from '../protocol/agreement-codec.ts';
import { isInSpace, nameIn, spaceOf } from '../protocol/agreement-names.ts';
import type { AgreedRow, JobRow, RowChange, RowId, RowRange } from '../protocol/agreement.ts';
import { SortedList } from './sorted-list.ts';

/**
 * What a row costs besides its texts and value. It is more than the rest of its encoding. Each voter checks the
 * leader's steps against the table's limit by its own count, so all releases must count alike.
 */
const ROW_BYTES = 64;

/** A unique string that sorts by kind, name and job id. Job ids contain no NUL. */
export const keyOf = ({ kind, name, job }: RowId): string => `${kind[0]}${name}\0${kind === 'job' ? job : ''}`;

export const compareTexts = (a: string, b: string): number => (a === b ? 0 : a < b ? -1 : 1);

/** The order of `keyOf`. */
const compareIds = (a: RowId, b: RowId): number =>
  compareTexts(a.kind, b.kind) || compareTexts(a.name, b.name) || (a.kind === 'job' ? compareTexts(a.job!, b.job!) : 0);

const isSorted = (ids: readonly RowId[]): boolean => ids.every((id, i) => i === 0 || compareIds(ids[i - 1]!, id) < 0);

/** Keeps the last change of each row. */
export const latestOf = (changes: readonly RowChange[]): readonly RowChange[] =>
  isSorted(changes) ? changes : [...new Map(changes.map((change) => [keyOf(change), change])).values()];

/** What the row counts toward the table's limit. */
export function bytesOf(row: AgreedRow | null): number {
  if (row === null) return 0;
  if (row.kind === 'key') return ROW_BYTES + utf8Length(row.name) + row.value.length;
  if (row.kind === 'lease') return ROW_BYTES + utf8Length(row.name + row.owner);
  const textBytes = utf8Length(row.name) + utf8Length(row.job) + utf8Length(row.owner) + utf8Length(row.error);
  return ROW_BYTES + textBytes + row.value.length;
}

/** An upper bound of the change's encoded size. */
export const changeBytesOf = ({ name, job = '', row }: RowChange): number =>
  row === null ? ROW_BYTES + utf8Length(name + job) : bytesOf(row);

/** The empty prefix selects only the default space. */
export const isInRange = (id: RowId, range: RowRange): boolean =>
  id.kind === range.kind &&
  isInSpace(id) === isInSpace(range) &&
  (range.isPrefix === true ? id.name.startsWith(range.name) : id.name === range.name);

/** Returns the changes that turn `before` into `after`. Neither has an id twice. Equal versions mean equal rows. */
export function changesBetween(before: Iterable<AgreedRow>, after: Iterable<AgreedRow>): RowChange[] {
  const old = [...before].toSorted(compareIds);
  const changes: RowChange[] = [];
  let at = 0;
  for (const row of [...after].toSorted(compareIds)) {
    for (; at < old.length && compareIds(old[at]!, row) < 0; at++) changes.push(changeOf(old[at]!, null));
    const previous = at < old.length && compareIds(old[at]!, row) === 0 ? old[at++]! : null;
    if (previous?.version !== row.version) changes.push(changeOf(row, row));
  }
  for (; at < old.length; at++) changes.push(changeOf(old[at]!, null));
  return changes;
}

export interface RowCounts {
  readonly bytes: number;
  readonly keyCount: number;
  readonly leaseCount: number;
  readonly jobCounts: Readonly<Record<JobRow['state'], number>>;
}

/** What a space's leases count toward the table's limit, and what its keys and jobs do. */
export interface SpaceUsage {
  leaseBytes: number;
  dataBytes: number;
}

export class Rows {
  readonly #rows = new SortedList<RowId, AgreedRow>(compareIds);
  /** By kind, and for jobs by state. */
  readonly #counts = { key: 0, lease: 0, delayed: 0, ready: 0, claimed: 0, dead: 0 };
  #bytes = 0;
  #spaceBytes = 0;
  readonly #spaces = new Map<string, SpaceUsage>();

  constructor(rows: Iterable<AgreedRow> = []) {
    for (const row of rows) this.set(row, row);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get(id: RowId): AgreedRow | null {
    return this.#rows.get(id);
  }

  /** Returns what `bytes` would be after these changes. */
  bytesAfter(changes: readonly RowChange[]): number {
    return latestOf(changes).reduce(
      (sum, change) => sum + bytesOf(change.row) - bytesOf(this.get(change)),
      this.#bytes,
    );
  }

  /** Writes or deletes a row, and returns the previous one. */
  set(id: RowId, row: AgreedRow | null): AgreedRow | null {
    const before = this.#rows.set(id, row);
    this.#count(before, -1);
    this.#count(row, 1);
    return before;
  }

  apply(changes: readonly RowChange[]): void {
    for (const change of changes) this.set(change, change.row);
  }

  /** Returns the rows in the order of name and job id. */
  range(range: RowRange): AgreedRow[] {
    const found: AgreedRow[] = [];
    // The names in spaces sort before all others.
    for (const row of this.#rows.from({ kind: range.kind, name: range.name || '\x01', job: '' })) {
      if (!isInRange(row, range)) break;
      found.push(row);
    }
    return found;
  }

  /** The part of `bytes` that is in named spaces. */
  get spaceBytes(): number {
    return this.#spaceBytes;
  }

  /** The named spaces that have rows. */
  get spaces(): ReadonlyMap<string, SpaceUsage> {
    return this.#spaces;
  }

  /** Returns the rows of all kinds in a named space. */
  inSpace(space: string): AgreedRow[] {
    return ROW_KINDS.flatMap((kind) => this.range({ kind, name: nameIn(space, ''), isPrefix: true }));
  }

  all(): AgreedRow[] {
    return this.#rows.all();
  }

  counts(): RowCounts {
    const { key, lease, ...jobCounts } = this.#counts;
    return { bytes: this.#bytes, keyCount: key, leaseCount: lease, jobCounts };
  }

  #count(row: AgreedRow | null, sign: number): void {
    if (row === null) return;
    this.#counts[row.kind === 'job' ? row.state : row.kind] += sign;
    const bytes = sign * bytesOf(row);
    this.#bytes += bytes;
    const space = spaceOf(row.name);
    if (space === undefined) return;
    this.#spaceBytes += bytes;
    const usage = this.#spaces.get(space) ?? { leaseBytes: 0, dataBytes: 0 };
    usage[row.kind === 'lease' ? 'leaseBytes' : 'dataBytes'] += bytes;
    if (usage.leaseBytes + usage.dataBytes > 0) this.#spaces.set(space, usage);
    else this.#spaces.delete(space);
  }
}
