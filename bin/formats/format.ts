/** Compact, human-readable formats for numbers, durations and node names. */
import type { Member } from '../../src/api/client/index.ts';
import { isConnected } from '../../src/api/diagnosis/contact.ts';
import { SILENT_RELEASE } from '../../src/api/diagnosis/diagnosis.ts';
import { namesOf } from '../../src/api/diagnosis/shown-status.ts';
import { bytesText, sentence } from '../../src/api/diagnosis/text.ts';
import { harmlessLine } from '../output/controls.ts';
import { oneLine } from '../output/output.ts';

export { bytesText, namesOf, sentence };

/** Returns a function that gives the printable name of a node, or the start of its id if it is unknown. */
export function namerOf(members: readonly Pick<Member, 'node' | 'name'>[]): (node: string) => string {
  const names = namesOf(members);
  return (node) => oneLine(names.get(node) ?? node.slice(0, 8));
}

/** `950`, `12.3k`, `4.5M`. */
export function countText(count: number): string {
  if (count < 10_000) return String(Math.round(count));
  return count < 1_000_000 ? `${(count / 1_000).toFixed(1)}k` : `${(count / 1_000_000).toFixed(1)}M`;
}

/** `0.3 s`, `12 s`, `5 min`, `3 h`, `2 d`. */
export function secondsText(seconds: number): string {
  if (seconds < 10) return `${seconds.toFixed(1).replace('.0', '')} s`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7_200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} h` : `${Math.round(seconds / 86_400)} d`;
}

/** Formats the failure detector's φ. A peer is suspect at 8, so very large values are not worth showing. */
export const phiText = (phi: number | null | undefined): string =>
  typeof phi !== 'number' ? '' : phi < 100 ? phi.toFixed(1) : '>99';

/** Formats the time since this node was last in sync with a member, in this run. */
export function equalText(member: Member): string {
  const seconds = member.peer?.secondsSinceEqual;
  if (typeof seconds !== 'number') return isConnected(member) ? 'not yet' : '';
  if (seconds >= 2) return `${secondsText(seconds)} ago`;
  // The clocks of a link that has fallen silent stay equal, so `now` is shown only for a connected member.
  return isConnected(member) ? 'now' : '';
}

/** Formats the events to send (↑) and to receive (↓). Returns `?` if the peer has not advertised its clock. */
export function lagText(toSend: number | null | undefined, toReceive: number | null | undefined): string {
  if (typeof toSend !== 'number' || typeof toReceive !== 'number') return '?';
  return toSend === 0 && toReceive === 0 ? '0' : `↑${countText(toSend)} ↓${countText(toReceive)}`;
}

/** Like `lagText`. What a member without a link has written since its last one is unknown. */
export function memberLagText(member: Member): string {
  const { eventsToSend, eventsToReceive } = member.peer ?? {};
  if (isConnected(member) || typeof eventsToSend !== 'number') return lagText(eventsToSend, eventsToReceive);
  return `↑${countText(eventsToSend)} ↓?`;
}

/** The release that a member runs. It is empty without a link, because the member may have been upgraded since. */
export function releaseText({ peer }: Member): string {
  if (peer?.release === undefined || (peer.link !== 'syncing' && peer.link !== 'equal')) return '';
  return peer.release === null ? `≤${SILENT_RELEASE}` : oneLine(peer.release);
}

export const trafficText = (sent: number, received: number): string => `↑${bytesText(sent)} ↓${bytesText(received)}`;

/** Quotes a word for a POSIX shell if necessary. Control characters become escapes in `$'…'`, so a command stays on one line. */
export function shellQuote(text: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text;
  const isPlain = (part: string): boolean => harmlessLine(part) === part;
  if (isPlain(text)) return `'${text.replaceAll("'", `'\\''`)}'`;
  const octal = (char: string): string =>
    Array.from(Buffer.from(char), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
  // A quote is escaped too, so that a shell without this syntax still reads one word.
  return `$'${Array.from(text, (char) => (isPlain(char) && !/['\\]/.test(char) ? char : octal(char))).join('')}'`;
}

/** Shows the membership status `up` as `joined`. A crashed member keeps that status, and "up" next to "down" would confuse. */
export const membershipText = (status: string): string => (status === 'up' ? 'joined' : status);

/** Formats a number with thousands separators. */
export const exactCountText = (count: number): string => count.toLocaleString('en-US');
