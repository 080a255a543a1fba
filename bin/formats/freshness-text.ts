/**
 * The command line's texts about *freshness*: whether a node or a backup may lack the writes of some members, and when
 * those members were last seen. src/api/diagnosis/freshness.ts builds the sentences, which the console uses too.
 */
import type { Member } from '../../src/api/client/index.ts';
import { isConnected } from '../../src/api/diagnosis/contact.ts';
import { secondText, type Wording } from '../../src/api/diagnosis/freshness.ts';
import { oneLine } from '../output/output.ts';

/**
 * How commands print the names and times in those sentences, and in those of src/api/diagnosis/network.ts. A name comes
 * from another node, so it is escaped for the terminal. A time is local, to the second, with its UTC offset.
 */
export const WORDING: Wording = { quote: oneLine, timeText: secondText };

/**
 * Returns the column LAST SEEN of `hearsay status` and `top`: the last time at which any member saw `member` running.
 * It is empty if `member` is connected to this node, or if no such time is known. It uses `seenMs` instead of the
 * failure detector's measure of silence, because that measure begins again whenever this node starts.
 */
export function seenText(member: Member): string {
  const seenMs = member.peer?.seenMs;
  return isConnected(member) || typeof seenMs !== 'number' ? '' : secondText(seenMs);
}
