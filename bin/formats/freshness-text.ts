/** How the command line words the texts of src/api/diagnosis/freshness.ts. */
import type { Member } from '../../src/api/client/index.ts';
import { isConnected } from '../../src/api/diagnosis/contact.ts';
import { secondText, type Wording } from '../../src/api/diagnosis/freshness.ts';
import { oneLine } from '../output/output.ts';

export const WORDING: Wording = { quote: oneLine, timeText: secondText };

/** When any member last saw one that is not connected. Unlike the failure detector's silence, this outlasts a restart. */
export function seenText(member: Member): string {
  const seenMs = member.peer?.seenMs;
  return isConnected(member) || typeof seenMs !== 'number' ? '' : secondText(seenMs);
}
