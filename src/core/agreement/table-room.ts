/**
 * Divides the table's room, so that a backlog in one queue stops neither locks, keys nor other queues. Each kind of
 * write may grow the table only up to its own limit. For a table of 8 MiB:
 *
 *     a lease                             8 MiB
 *     a job in a queue of up to 32 KiB    7.5 MiB
 *     a key                               7.25 MiB
 *     a change of a job in a larger queue 7 MiB
 *     a new job in a larger queue         7 MiB less an eighth of that queue
 *
 * So one queue alone stops at 6.2 MiB, and whenever a queue is refused, a much smaller one is not. The last rule is the
 * dynamic threshold of shared-memory switches (Choudhury and Hahne, 1998).
 */
import type { AgreedRow } from '../protocol/agreement.ts';

/** Returns the most bytes that the table may have after a write. `queueBytes` includes the written job. */
export function roomFor(row: AgreedRow, isNew: boolean, queueBytes: number, tableBytes: number): number {
  if (row.kind === 'lease') return tableBytes;
  if (row.kind === 'key') return (tableBytes * 29) / 32;
  if (queueBytes <= tableBytes / 256) return (tableBytes * 30) / 32;
  return (tableBytes * 28) / 32 - (isNew ? queueBytes / 8 : 0);
}
