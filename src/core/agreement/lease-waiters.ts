/**
 * The calls that wait at the leader for leases. They are served one at a time, in the order of their *tickets*. A ticket
 * is the revision at which a caller was first refused. The caller keeps it, so the order outlasts an election.
 *
 * When a lease is free, the first waiter is woken and has its *turn*. It sends `acquire` with its ticket as `since`, and
 * until that arrives the leader defers the `acquire` of others. They are then refused as usual, and get later tickets.
 * Nothing is deferred for a caller that presents no ticket.
 *
 * A waiter that was woken may be gone or paused. Its turn then lapses, and after two lapses in a row all are woken.
 *
 * None of this affects safety: it only decides when a request is executed.
 */
import { ticketOf } from '../protocol/agreement.ts';
import type { AgreementRequest, Answer, RowChange } from '../protocol/agreement.ts';
import type { Pending } from './calls.ts';
import { SortedList } from './sorted-list.ts';
import type { Table } from './table.ts';

/** Longer than a round trip. Two lapses must be shorter than a caller's timeout, because its request is deferred. */
const LEASE_RESERVATION_MS = 1000;
const LAPSES_MAX = 2;

interface Position {
  readonly ticket: number;
  /** Orders equal tickets. */
  readonly serial: number;
}

interface Waiter extends Position {
  readonly pending: Pending;
  /** The `since` of its next `acquire`, or null if that is unknown. */
  readonly since: number | null;
}

/** The waiters of one lease. */
interface Line {
  readonly name: string;
  readonly waiters: SortedList<Position, Waiter>;
  turn: { since: number | null; readonly endMs: number } | null;
  lapses: number;
}

const comparePositions = (a: Position, b: Position): number => a.ticket - b.ticket || a.serial - b.serial;

function firstOf({ waiters }: Line): Waiter | undefined {
  const [first] = waiters.from({ ticket: -1, serial: 0 });
  return first;
}

const isFree = ({ name }: Line, table: Table): boolean => table.isWaitOver('lease', name, 0);

export class LeaseWaiters {
  readonly #lines = new Map<string, Line>();
  /** The lines that have a turn, or may need one. */
  readonly #active = new Set<Line>();
  #serial = 0;

  /** The table may be one step ahead of what is decided. That is harmless, because the caller's next try is later. */
  add(pending: Pending, name: string, after: number, table: Table, nowMs: number): void {
    const line = this.#lines.get(name) ?? { name, waiters: new SortedList(comparePositions), turn: null, lapses: 0 };
    this.#lines.set(name, line);
    const since = ticketOf(after);
    const waiter = { ticket: since ?? after, serial: ++this.#serial, pending, since };
    line.waiters.set(waiter, waiter);
    pending.onEnd = () => {
      line.waiters.set(waiter, null);
      this.#active.add(line);
    };
    this.#advance(line, table, nowMs);
  }

  /** Whether this request would take a lease that is kept for a waiter. */
  defers({ operation, since }: AgreementRequest, table: Table): boolean {
    const line = operation.type === 'acquire' ? this.#lines.get(operation.name) : undefined;
    if (line === undefined || !isFree(line, table)) return false;
    // ⚑ agreed-turn
    return ((line.turn ?? firstOf(line))?.since ?? since) !== since;
  }

  /** Call it for each request that the table has executed. */
  executed({ operation, since }: AgreementRequest, answer: Answer): void {
    const line = operation.type === 'acquire' ? this.#lines.get(operation.name) : undefined;
    if (line === undefined || line.turn === null) return;
    const isAwaited = since === line.turn.since;
    // The ticket is too old to serve as `since`. The waiter tries again with this one.
    if (isAwaited && answer.type === 'forgotten') line.turn.since = answer.revision;
    else if (isAwaited || (answer.type === 'outcome' && answer.isDone)) [line.turn, line.lapses] = [null, 0];
  }

  /** Call it with the changes of each decided step, and without changes at every heartbeat. */
  review(changes: readonly RowChange[], table: Table, nowMs: number): void {
    for (const { kind, name } of changes) {
      const line = kind === 'lease' ? this.#lines.get(name) : undefined;
      if (line !== undefined) this.#active.add(line);
    }
    for (const line of this.#active) {
      if (line.turn !== null && line.turn.endMs <= nowMs) [line.turn, line.lapses] = [null, line.lapses + 1];
      this.#advance(line, table, nowMs);
      if (line.turn !== null) continue;
      this.#active.delete(line);
      if (firstOf(line) === undefined) this.#lines.delete(line.name);
    }
  }

  wakeAll(): void {
    for (const line of this.#lines.values()) wakeAll(line);
  }

  #advance(line: Line, table: Table, nowMs: number): void {
    const first = firstOf(line);
    if (first === undefined || line.turn !== null || !isFree(line, table)) return;
    if (line.lapses >= LAPSES_MAX) return wakeAll(line);
    line.turn = { since: first.since, endMs: nowMs + LEASE_RESERVATION_MS };
    first.pending.end({ type: 'wake' });
  }
}

function wakeAll({ waiters }: Line): void {
  for (const { pending } of waiters.all()) pending.end({ type: 'wake' });
}
