/** Describes a member's freshness (core/replica/members/freshness.ts), for `status`, `doctor`, the console and the commands. */
import type { Freshness, UnheardMember } from '../../core/replica/members/freshness.ts';
import type { Status } from '../types/responses.ts';

export interface Wording {
  /** Prepares a member's name for display. */
  readonly quote: (name: string) => string;
  readonly timeText: (ms: number) => string;
}

/** The most members that one sentence names. */
const NAMES_MAX = 3;

/** Local time with its offset, which means the same on another machine, and in the hour that repeats in autumn. */
export function secondText(ms: number): string {
  const minutesEast = -new Date(ms).getTimezoneOffset();
  const local = new Date(ms + minutesEast * 60_000).toJSON()?.replace('T', ' ').slice(0, -5);
  return local === undefined ? String(ms) : local + offsetText(ms);
}

export function offsetText(ms: number): string {
  const minutesEast = -new Date(ms).getTimezoneOffset();
  const parts = [Math.floor(Math.abs(minutesEast) / 60), Math.abs(minutesEast) % 60];
  return (minutesEast < 0 ? '-' : '+') + parts.map((part) => String(part).padStart(2, '0')).join(':');
}

/** `writes of the member bob after 2030-01-30 18:00:00+01:00`. The list must not be empty. */
export function unheardText(unheard: readonly UnheardMember[], { quote, timeText }: Wording): string {
  // A member that was shut down with all its data here is the least likely to have more.
  const stoppedLast = unheard.toSorted((a, b) => Number(a.reason === 'stopped') - Number(b.reason === 'stopped'));
  const parts = (unheard.length > NAMES_MAX ? stoppedLast : unheard)
    .slice(0, NAMES_MAX)
    .map(({ name, reason, heardMs }) => {
      const after =
        heardMs === null ? '' : ` after ${reason === 'stopped' ? 'its shutdown at ' : ''}${timeText(heardMs)}`;
      return `${quote(name)}${after}${reason === 'sending' ? ' (still sending)' : ''}`;
    });
  if (unheard.length > NAMES_MAX) parts.push(`${unheard.length - NAMES_MAX} more`);
  const last = parts.pop();
  return `writes of the member${parts.length === 0 ? '' : `s ${parts.join(', ')} and`} ${last}`;
}

/** A phrase that follows the name of a node or backup: `may lack writes of the member bob after …`. */
export function lackText({ state, unheard }: Pick<Freshness, 'state' | 'unheard'>, wording: Wording): string {
  if (state === 'current') return "has every member's writes";
  if (unheard.length === 0) return 'has not reached a member of its cluster yet';
  const what = unheardText(unheard, wording);
  if (state === 'catching up') return `is catching up, and may lack ${what}`;
  return state === 'stale' ? `may lack ${what}` : `was off for a time, and cannot know of any ${what}`;
}

export const isSwitchedOff = ({ freshness }: Pick<Status, 'freshness'>, node: string): boolean =>
  freshness?.switchedOff.includes(node) === true;
