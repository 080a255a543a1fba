/**
 * The calls that wait at the leader for a key to change or a job to become ready. Leases are in lease-waiters.ts.
 *
 * A job wakes one waiter, the one that has waited longest. That caller may be gone or slow. So a job that stays ready
 * from one heartbeat to the next wakes all waiters of its queue.
 *
 * To *wake* a call is to end its wait, after which the caller tries its request again. `Table.isWaitOver` (table.ts)
 * decides when that is worthwhile.
 */
import type { RowChange } from '../protocol/agreement.ts';
import type { Pending } from './calls.ts';
import type { Call } from './messages.ts';
import type { Table } from './table.ts';

type Wait = Extract<Call, { type: 'wait' }>;

const subjectOf = ({ kind, name }: Pick<Wait, 'kind' | 'name'>): string => kind[0] + name;

export class Waiters {
  readonly #bySubject = new Map<string, Map<Pending, Wait>>();
  /** The queues in which a ready job has left waiters asleep. */
  readonly #watched = new Set<string>();
  /** The table's revision at the last heartbeat. */
  #beatRevision = 0;

  /** The table may be one step ahead of what is decided. That is harmless, because the caller's next try is later. */
  add(pending: Pending, wait: Wait, table: Table): void {
    if (table.isWaitOver(wait.kind, wait.name, wait.after)) return pending.end({ type: 'wake' });
    const subject = subjectOf(wait);
    const waits = this.#bySubject.get(subject) ?? new Map<Pending, Wait>();
    this.#bySubject.set(subject, waits.set(pending, wait));
    pending.onEnd = () => {
      waits.delete(pending);
      if (waits.size === 0) this.#bySubject.delete(subject);
    };
  }

  wakeFor(changes: readonly RowChange[], table: Table): void {
    if (this.#bySubject.size === 0) return;
    for (const { row } of changes) if (row?.kind === 'job' && row.state === 'ready') this.#wakeOne(row.name);
    for (const subject of new Set(changes.filter(({ kind }) => kind === 'key').map(subjectOf))) {
      for (const [pending, { kind, name, after }] of this.#bySubject.get(subject) ?? []) {
        if (table.isWaitOver(kind, name, after)) pending.end({ type: 'wake' });
      }
    }
  }

  /** Call it at every heartbeat. */
  beat(table: Table): void {
    for (const name of this.#watched) {
      const job = table.oldestReady(name);
      if (job !== null && job.version > this.#beatRevision) continue;
      this.#watched.delete(name);
      if (job !== null) for (const pending of this.#waitingFor(name)) pending.end({ type: 'wake' });
    }
    this.#beatRevision = table.revision;
  }

  #wakeOne(queue: string): void {
    const [first, second] = this.#waitingFor(queue);
    first?.end({ type: 'wake' });
    if (second !== undefined) this.#watched.add(queue);
  }

  #waitingFor(name: string): Iterable<Pending> {
    return this.#bySubject.get(subjectOf({ kind: 'job', name }))?.keys() ?? [];
  }

  wakeAll(): void {
    for (const waits of this.#bySubject.values()) for (const pending of waits.keys()) pending.end({ type: 'wake' });
  }
}
