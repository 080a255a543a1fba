/** How much goes into a frame of records. */
import type { SentRecord } from '../../crdts/record.ts';

/** What a dot costs on the wire beside its payload, at most; for estimates. */
const ENTRY_BYTES = 32;

/** About how long a record is in a message. */
export const sizeOf = ({ path, entries, causalContext }: SentRecord): number =>
  path.length +
  entries.reduce((sum, { body }) => sum + body.length + ENTRY_BYTES, 0) +
  (causalContext === null ? 0 : 16 * causalContext.intervalCount);
