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
 *
 * A write in a named space must also keep all named spaces together within a limit. A space's leases count apart from
 * its keys and jobs, so that its own backlog does not stop its locks.
 *
 *     a space of up to 4 KiB              6 MiB
 *     a larger space                      4 MiB less three times its size
 *
 * So one space alone stops at 1 MiB. Large spaces leave 2 MiB to small ones, and all of them 2 MiB to the default space.
 */
import type { AgreedRow } from '../protocol/agreement.ts';

/** Returns the most bytes that the table may have after a write. `queueBytes` includes the written job. */
export function roomFor(row: AgreedRow, isNew: boolean, queueBytes: number, tableBytes: number): number {
  if (row.kind === 'lease') return tableBytes;
  if (row.kind === 'key') return (tableBytes * 29) / 32;
  if (queueBytes <= tableBytes / 256) return (tableBytes * 30) / 32;
  return (tableBytes * 28) / 32 - (isNew ? queueBytes / 8 : 0);
}

/** Returns the most bytes that all named spaces may have after a write to one of `spaceBytes`, which includes the write. */
export const roomForSpaces = (spaceBytes: number, tableBytes: number): number =>
  spaceBytes <= tableBytes / 2048 ? (tableBytes * 3) / 4 : tableBytes / 2 - 3 * spaceBytes;
