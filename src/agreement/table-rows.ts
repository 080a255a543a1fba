/** The rows of the agreement table in order, with their size and counts. A view is just this. */
import { SortedMap } from '../../crdts/sorted-map.ts';
import { utf8Length } from '../protocol/agreement-check.ts';
import { changeOf } from '../protocol/agreement-codec.ts';
import type { AgreedRow, JobRow, RowChange, RowId, RowRange } from '../protocol/agreement.ts';

/** What a row costs besides its texts and value. It is more than the rest of its encoding. */
const ROW_BYTES = 64;

/** A unique string that sorts by kind, name and job id. Names contain no NUL. */
export const keyOf = ({ kind, name, job }: RowId): string => `${kind[0]}${name}\0${kind === 'job' ? job : ''}`;

/** What the row counts toward the table's limit. */
export function bytesOf(row: AgreedRow | null): number {
  if (row === null) return 0;
  if (row.kind === 'key') return ROW_BYTES + utf8Length(row.name) + row.value.length;
  if (row.kind === 'lease') return ROW_BYTES + utf8Length(row.name + row.owner);
  return ROW_BYTES + utf8Length(row.name + row.job + row.owner + row.error) + row.value.length;
}

/** An upper bound of the change's encoded size. */
export const changeBytesOf = ({ name, job = '', row }: RowChange): number =>
  row === null ? ROW_BYTES + utf8Length(name + job) : bytesOf(row);

export const isInRange = ({ kind, name }: RowId, range: RowRange): boolean =>
  kind === range.kind && (range.isPrefix === true ? name.startsWith(range.name) : name === range.name);

/** Returns the changes that turn `before` into `after`. Rows with the same id and version are equal. */
export function changesBetween(before: Iterable<AgreedRow>, after: Iterable<AgreedRow>): RowChange[] {
  const left = new Map<string, AgreedRow>();
  for (const row of before) left.set(keyOf(row), row);
  const changes: RowChange[] = [];
  for (const row of after) {
    const key = keyOf(row);
    if (left.get(key)?.version !== row.version) changes.push(changeOf(row, row));
    left.delete(key);
  }
  for (const row of left.values()) changes.push(changeOf(row, null));
  return changes;
}

export interface RowCounts {
  readonly bytes: number;
  readonly keyCount: number;
  readonly leaseCount: number;
  readonly jobCounts: Readonly<Record<JobRow['state'], number>>;
}

/** Sorts after every key. */
const END = 'z';

export class Rows {
  readonly #rows = new SortedMap<AgreedRow>();
  /** By kind, and for jobs by state. */
  readonly #counts = new Map<string, number>();
  #bytes = 0;

  constructor(rows: Iterable<AgreedRow> = []) {
    for (const row of rows) this.set(row, row);
  }

  get bytes(): number {
    return this.#bytes;
  }

  get(id: RowId): AgreedRow | null {
    return this.#rows.get(keyOf(id)) ?? null;
  }

  /** Writes or deletes a row, and returns the previous one. */
  set(id: RowId, row: AgreedRow | null): AgreedRow | null {
    const key = keyOf(id);
    const before = this.#rows.get(key) ?? null;
    if (row === null) this.#rows.delete(key);
    else this.#rows.put(key, row);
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
    for (const [, row] of this.#rows.range(range.kind[0] + range.name, END)) {
      if (!isInRange(row, range)) break;
      found.push(row);
    }
    return found;
  }

  all(): AgreedRow[] {
    return Array.from(this.#rows.range('', END), ([, row]) => row);
  }

  counts(): RowCounts {
    const of = (name: string): number => this.#counts.get(name) ?? 0;
    const jobCounts = { delayed: of('delayed'), ready: of('ready'), claimed: of('claimed'), dead: of('dead') };
    return { bytes: this.#bytes, keyCount: of('key'), leaseCount: of('lease'), jobCounts };
  }

  #count(row: AgreedRow | null, sign: number): void {
    if (row === null) return;
    const name = row.kind === 'job' ? row.state : row.kind;
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + sign);
    this.#bytes += sign * bytesOf(row);
  }
}
