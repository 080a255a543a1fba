/**
 * The agreement table: its rows, its revision, and the outcomes of recent writes. It has no voters and no timers.
 *
 *     leader:  execute / expire / advance / renumber … → takeChanges()
 *     voter:   apply(changes)
 *     copy:    for (const part of splitChanges(table.whole(), bytesMax)) empty.apply(part)
 *
 * Rows are immutable, so answers, changes and views can share them.
 *
 * An *outcome* is the result of a write, remembered under its request's id so that a retry is not executed again. The
 * *floor* is the revision up to which all outcomes are forgotten. See "Retries" in docs/internals/AGREEMENT.md.
 */
import { changeOf } from '../protocol/agreement-codec.ts';
import { isInSpace, spaceOf } from '../protocol/agreement-names.ts';
import { TABLE_BYTES_MAX } from '../protocol/agreement.ts';
import type {
  AgreedRow,
  AgreementRequest,
  Answer,
  JobRow,
  Operation,
  Remembered,
  RowChange,
  RowId,
  RowKind,
  TableChanges,
} from '../protocol/agreement.ts';
import { SortedList } from './sorted-list.ts';
import { expired, renumbered, resultOf, targetOf, timeoutOf, waiting } from './table-operations.ts';
import type { Write } from './table-operations.ts';
import { roomFor, roomForSpaces } from './table-room.ts';
import { bytesOf, changeBytesOf, compareTexts, keyOf, Rows } from './table-rows.ts';

/** A voter refuses a step that exceeds its own limit (`canHold`), so all releases must have the same one. */
export const OUTCOMES_MAX = 10_000;

/** Upper bounds of encoded sizes: of one outcome, and of `TableChanges` without rows and outcomes. */
const OUTCOME_BYTES = 25;
const HEAD_BYTES = 32;

export interface TableLimits {
  readonly tableBytes?: number;
  readonly outcomes?: number;
}

type Age = Pick<JobRow, 'name' | 'added' | 'job'>;

const compareAges = (a: Age, b: Age): number =>
  compareTexts(a.name, b.name) || a.added - b.added || compareTexts(a.job, b.job);

export class Table {
  /** Whether any row was ever in a named space. */
  hasHeldSpaces = false;
  readonly #rows = new Rows();
  /** The ready jobs, by queue and age. */
  readonly #ready = new SortedList<Age, JobRow>(compareAges);
  /** The claimed jobs by token, so that a remembered claim need not name its job. */
  readonly #claimed = new Map<number, JobRow>();
  readonly #queueBytes = new Map<string, number>();
  readonly #outcomes = new Map<string, Remembered>();
  /** The same outcomes, oldest first, from the index `#oldest`. */
  #history: Remembered[] = [];
  #oldest = 0;
  #revision = 0;
  #floor = 0;
  /** The wall time of the current step. */
  #wallMs: number | null = null;
  /** No key has been deleted after this revision. */
  #deletedAt = 0;
  /** What has happened since `takeChanges`. */
  readonly #changed = new Map<string, RowChange>();
  #added: Remembered[] = [];
  readonly #bytesMax: number;
  readonly #outcomesMax: number;

  constructor({ tableBytes = TABLE_BYTES_MAX, outcomes = OUTCOMES_MAX }: TableLimits = {}) {
    this.#bytesMax = tableBytes;
    this.#outcomesMax = outcomes;
  }

  /** Makes a table from a view, for a recovery. It remembers no outcomes. */
  static of(rows: Iterable<AgreedRow>, revision: number, limits?: TableLimits): Table {
    const table = new Table(limits);
    table.apply({ revision, floor: revision, rows: Array.from(rows, (row) => changeOf(row, row)), outcomes: [] });
    return table;
  }

  get revision(): number {
    return this.#revision;
  }

  get rows(): Pick<Rows, 'bytes' | 'get' | 'range' | 'all' | 'counts'> {
    return this.#rows;
  }

  /**
   * Raises the revision. The leader calls it once per step, so that a step without requests has its own stamp. The
   * delays of that step start at `wallMs`.
   */
  advance(wallMs: number | null = null): void {
    this.#revision++;
    this.#wallMs = wallMs;
  }

  /** Executes a valid request at most once. The answer must be held back until the step is decided. */
  execute({ id, since, operation }: AgreementRequest): Answer {
    if (operation.type === 'read') {
      const row = this.#rows.get(operation);
      return { type: 'outcome', isDone: row !== null, revision: ++this.#revision, row };
    }
    // ⚑ agreed-once
    const known = this.#outcomes.get(id);
    if (known !== undefined) return this.#answer(operation, known);
    // ⚑ agreed-floor
    const isForgotten = since < this.#floor;
    // ⚑ agreed-ahead
    const isAhead = since > this.#revision;
    if (isForgotten || isAhead) return { type: 'forgotten', revision: this.#revision };
    const revision = ++this.#revision;
    // A refusal is remembered too, or a delayed copy of the request could succeed after the caller was refused.
    const outcome = { id, revision, result: this.#write(operation) };
    this.#remember(outcome);
    this.#added.push(outcome);
    if (this.#history.length - this.#oldest > this.#outcomesMax) this.#forget(this.#history[this.#oldest]!.revision);
    return this.#answer(operation, outcome);
  }

  /** Ends a lease, a claim or a delay. Does nothing, and returns false, if the row has another version by now. */
  expire(timed: RowId & { readonly version: number }): boolean {
    const row = this.#rows.get(timed);
    if (row?.version !== timed.version || timeoutOf(row) === null) return false;
    this.#change(row, this.#fitted(row, expired(row, ++this.#revision)));
    return true;
  }

  /** Replaces a job's delay by one that starts in this step. Does nothing if the row has another version by now. */
  redelay(delayed: RowId & { readonly version: number }, delayMs: number): void {
    const row = this.#rows.get(delayed);
    if (row?.kind !== 'job' || row.version !== delayed.version) return;
    const next = { ...row, version: ++this.#revision, ...waiting(delayMs, this.#wallMs) };
    this.#change(row, this.#overflows(row, next) ? { ...next, owner: '' } : next);
  }

  /**
   * Continues at `revision`, which must be higher. Every row gets it as its version, and all outcomes are forgotten.
   * `takeChanges` does not include this, because a recovery sends the whole table.
   */
  renumber(revision: number): void {
    this.#revision = revision;
    this.#deletedAt = revision;
    this.#forget(revision);
    // ⚑ agreed-renumber
    for (const row of this.#rows.all()) this.#set(row, renumbered(row, revision));
  }

  /** The rows that a new leader must time. Later ones appear in `takeChanges`. See `timeoutOf`. */
  timedRows(): AgreedRow[] {
    return this.#rows.all().filter((row) => timeoutOf(row) !== null);
  }

  /**
   * Whether a caller that was refused at revision `after` should try again. Ask when it starts to wait, and whenever a
   * row of that kind and name has changed. A deleted key leaves no trace, so the delete of another key can also count.
   */
  isWaitOver(kind: RowKind, name: string, after: number): boolean {
    if (kind === 'job') return this.oldestReady(name) !== null;
    const row = this.#rows.get({ kind, name });
    return kind === 'lease' ? row === null : (row?.version ?? this.#deletedAt) > after;
  }

  /** The job that the next claim gets. */
  oldestReady(queue: string): JobRow | null {
    for (const row of this.#ready.from({ name: queue, added: 0, job: '' })) return row.name === queue ? row : null;
    return null;
  }

  /** Returns what has changed since the last call. Changes that were passed to `apply` are not included. */
  takeChanges(): TableChanges {
    const rows = [...this.#changed.values()];
    const outcomes = this.#added.filter(({ revision }) => revision > this.#floor);
    this.#changed.clear();
    this.#added = [];
    return { revision: this.#revision, floor: this.#floor, rows, outcomes };
  }

  /**
   * Whether the table would be within its limits after these steps. A leader's own table always is: what a full table
   * still allows does not grow it. Outcomes must be in order, or they would never be forgotten.
   */
  canHold(steps: readonly TableChanges[]): boolean {
    const floor = steps.at(-1)?.floor ?? this.#floor;
    let kept = this.#oldest;
    while ((this.#history[kept]?.revision ?? Infinity) <= floor) kept++;
    let count = this.#history.length - kept;
    let newest = this.#history.at(-1)?.revision ?? 0;
    for (const { revision } of steps.flatMap(({ outcomes }) => outcomes)) {
      if (revision <= newest) return false;
      newest = revision;
      if (revision > floor) count++;
    }
    const rows = steps.length === 1 ? steps[0]!.rows : steps.flatMap((step) => step.rows);
    return count <= this.#outcomesMax && this.#rows.bytesAfter(rows) <= this.#bytesMax;
  }

  /** Stores the next step, or the next part of one, without executing anything. */
  apply({ revision, floor, rows, outcomes }: TableChanges): void {
    this.#revision = revision;
    this.#deletedAt = revision;
    this.#forget(floor);
    for (const change of rows) this.#set(change, change.row);
    for (const outcome of outcomes) this.#remember(outcome);
  }

  /** Returns the changes that turn an empty table into this one. Later operations do not affect them. */
  whole(): TableChanges {
    const rows = this.#rows.all().map((row) => changeOf(row, row));
    return { revision: this.#revision, floor: this.#floor, rows, outcomes: this.#history.slice(this.#oldest) };
  }

  #write(operation: Write): Remembered['result'] {
    const row = this.#rowFor(operation);
    const result = resultOf(operation, row, this.#revision, this.#wallMs);
    if (result === undefined) return 'failed';
    const next = this.#fitted(row, result);
    if (this.#overflows(row, next)) return 'full';
    const id = row ?? next;
    if (id !== null) this.#change(id, next);
    return 'done';
  }

  #rowFor(operation: Write): AgreedRow | null {
    if (operation.type === 'claim') return this.oldestReady(operation.name);
    // Tokens are unique, so a token is either that of a claim or that of a lease.
    const claimed = operation.type === 'release' ? this.#claimed.get(operation.token) : undefined;
    return claimed?.name === operation.name ? claimed : this.#rows.get(targetOf(operation));
  }

  #overflows(row: AgreedRow | null, next: AgreedRow | null): boolean {
    const growth = bytesOf(next) - bytesOf(row);
    if (next === null || growth <= 0) return false;
    const queueBytes = (this.#queueBytes.get(next.name) ?? 0) + growth;
    if (this.#overflowsSpace(next, growth)) return true;
    // ⚑ agreed-room
    return this.#rows.bytes + growth > roomFor(next, row === null, queueBytes, this.#bytesMax);
  }

  #overflowsSpace({ kind, name }: AgreedRow, growth: number): boolean {
    const space = spaceOf(name);
    if (space === undefined) return false;
    const used = this.#rows.spaces.get(space)?.[kind === 'lease' ? 'leaseBytes' : 'dataBytes'] ?? 0;
    return this.#rows.spaceBytes + growth > roomForSpaces(used + growth, this.#bytesMax);
  }

  /** A full table must still work off its jobs, so it omits their texts instead of growing, the less useful one first. */
  #fitted(row: AgreedRow | null, next: AgreedRow | null): AgreedRow | null {
    if (row === null || next?.kind !== 'job' || !this.#overflows(row, next)) return next;
    const shorter = next.state === 'claimed' ? { ...next, owner: '' } : { ...next, error: '' };
    return this.#overflows(row, shorter) ? { ...next, owner: '', error: '' } : shorter;
  }

  #answer(operation: Operation, { revision, result }: Remembered): Answer {
    if (result === 'full') {
      const inDefault = operation.type === 'enqueue' ? 'has no room for more jobs of this queue' : 'is full';
      const what = isInSpace(operation) ? 'has no more room for this space' : inDefault;
      const message = `The agreement table ${what} (${this.#bytesMax} bytes in all). Delete keys, or finish or discard jobs.`;
      return { type: 'refused', code: 'AgreementFull', message };
    }
    const row = operation.type === 'claim' ? this.#claimed.get(revision) : this.#rows.get(targetOf(operation));
    // An id that is reused for another queue must not reveal the first one's job.
    return { type: 'outcome', isDone: result === 'done', revision, row: row?.name === operation.name ? row : null };
  }

  #change(id: RowId, row: AgreedRow | null): void {
    this.#set(id, row);
    this.#changed.set(keyOf(id), changeOf(id, row));
    if (row === null && id.kind === 'key') this.#deletedAt = this.#revision;
  }

  #set(id: RowId, row: AgreedRow | null): void {
    const before = this.#rows.set(id, row);
    this.hasHeldSpaces ||= isInSpace(id);
    if (id.kind === 'job') {
      const bytes = (this.#queueBytes.get(id.name) ?? 0) + bytesOf(row) - bytesOf(before);
      if (bytes > 0) this.#queueBytes.set(id.name, bytes);
      else this.#queueBytes.delete(id.name);
    }
    if (before?.kind === 'job') {
      if (before.state === 'ready') this.#ready.set(before, null);
      this.#claimed.delete(before.token);
    }
    if (row?.kind !== 'job') return;
    if (row.state === 'ready') this.#ready.set(row, row);
    if (row.token > 0) this.#claimed.set(row.token, row);
  }

  #remember(outcome: Remembered): void {
    this.#outcomes.set(outcome.id, outcome);
    this.#history.push(outcome);
  }

  #forget(floor: number): void {
    this.#floor = floor;
    for (; (this.#history[this.#oldest]?.revision ?? Infinity) <= floor; this.#oldest++) {
      this.#outcomes.delete(this.#history[this.#oldest]!.id);
    }
    if (2 * this.#oldest <= this.#history.length) return;
    this.#history = this.#history.slice(this.#oldest);
    this.#oldest = 0;
  }
}

/**
 * Splits changes into at least one part, to be applied in order. A part encodes to at most `bytesMax`, unless it has a
 * single row that is larger. No row exceeds 19 kB.
 */
export function splitChanges({ revision, floor, rows, outcomes }: TableChanges, bytesMax: number): TableChanges[] {
  const empty = () => ({ revision, floor, rows: [] as RowChange[], outcomes: [] as Remembered[] });
  const parts = [empty()];
  let bytes = HEAD_BYTES;
  const partFor = (size: number) => {
    if (bytes > HEAD_BYTES && bytes + size > bytesMax) {
      parts.push(empty());
      bytes = HEAD_BYTES;
    }
    bytes += size;
    return parts.at(-1)!;
  };
  for (const change of rows) partFor(changeBytesOf(change)).rows.push(change);
  for (const outcome of outcomes) partFor(OUTCOME_BYTES).outcomes.push(outcome);
  return parts;
}
