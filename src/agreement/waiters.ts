/** The calls that wait at the leader for a key to change, a lease to become free, or a job to become ready. */
import type { RowChange } from '../protocol/agreement.ts';
import type { Pending } from './calls.ts';
import type { Call } from './messages.ts';
import type { Table } from './table.ts';

type Wait = Extract<Call, { type: 'wait' }>;

const subjectOf = ({ kind, name }: Wait | RowChange): string => kind[0] + name;

export class Waiters {
  readonly #bySubject = new Map<string, Map<Pending, Wait>>();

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
    for (const subject of new Set(changes.map(subjectOf))) {
      for (const [pending, { kind, name, after }] of this.#bySubject.get(subject) ?? []) {
        if (table.isWaitOver(kind, name, after)) pending.end({ type: 'wake' });
        // Only a key's condition depends on the caller.
        else if (kind !== 'key') break;
      }
    }
  }

  wakeAll(): void {
    for (const waits of this.#bySubject.values()) for (const pending of waits.keys()) pending.end({ type: 'wake' });
  }
}
