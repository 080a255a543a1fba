/** Compact, human-readable formats for numbers, durations and node names. */
import type { Member } from '../../src/api/client/index.ts';
import { bytesText } from '../../src/api/diagnosis/text.ts';
import { harmlessLine } from '../output/controls.ts';
import { oneLine } from '../output/output.ts';

export { bytesText };

/** Maps node ids to names. A name that several nodes share gets an id prefix, as in the node's own errors. */
export function namesOf(members: readonly Pick<Member, 'node' | 'name'>[]): ReadonlyMap<string, string> {
  const all = members.map(({ name }) => name);
  const shared = new Set(all.filter((name, i) => all.indexOf(name) !== i));
  return new Map(members.map(({ node, name }) => [node, shared.has(name) ? `${name} ${node.slice(0, 8)}` : name]));
}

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

/** Formats the time since two nodes were last in sync. Null means not since the node started. */
export function equalText(seconds: number | null | undefined): string {
  if (typeof seconds !== 'number') return 'not yet';
  return seconds < 2 ? 'now' : `${secondsText(seconds)} ago`;
}

/** Formats the events to send (↑) and to receive (↓). Returns `?` if the peer has not advertised its clock. */
export function lagText(toSend: number | null | undefined, toReceive: number | null | undefined): string {
  if (typeof toSend !== 'number' || typeof toReceive !== 'number') return '?';
  return toSend === 0 && toReceive === 0 ? '0' : `↑${countText(toSend)} ↓${countText(toReceive)}`;
}

export const trafficText = (sent: number, received: number): string => `↑${bytesText(sent)} ↓${bytesText(received)}`;

/** Ends text from another source with a full stop, so that a sentence can follow it. */
export const sentence = (text: string): string => (/[.?!]$/.test(text) ? text : `${text}.`);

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
