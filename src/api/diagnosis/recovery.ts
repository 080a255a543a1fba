/** Describes the recovery window, for `status`, `doctor`, `recovery` and the console. */
import type { RecoveryStatus, TurnedAway } from '../types/recovery.ts';
import { counted } from './text.ts';

export const RECOVERY_RISK =
  'Write rules do not validate what devices return, so a modified client can write anything that its token permits.';

/** `2 devices have returned, 1 is awaited`. */
export function returnsText({ returnedCount, awaitedCount, users }: RecoveryStatus): string {
  if (users !== null && returnedCount + awaitedCount === 0)
    return 'no device of its users is known, so check their names';
  const awaited = awaitedCount === 0 ? 'no known one is' : counted(awaitedCount, 'is', 'are');
  return `${counted(returnedCount, 'device has', 'devices have')} returned, ${awaited} awaited`;
}

export function turnedAwayAdvice(recovery: RecoveryStatus | null | undefined): string {
  const first = recovery?.isOpen ? '' : 'First run "hearsay recovery open", or other saved work can stay lost. ';
  return `${first}Check who had access before the data was lost, because a device can claim anything. Grant them the same access again in your app, and their devices return the data.`;
}

export function turnedAwayText(all: readonly TurnedAway[]): string {
  const countOf = (field: 'user' | 'space'): number => new Set(all.map((entry) => entry[field])).size;
  return `${counted(countOf('user'), 'user was', 'users were')} turned away from ${counted(countOf('space'), 'space')}, with data that the cluster lacks.`;
}

/** A longer list is cut. */
const NAMED_MAX = 5;

/** `every device`, or `the devices of "ann", "bob"`. */
export function admittedText(users: readonly string[] | null): string {
  if (users === null) return 'every device';
  const rest = users.length > NAMED_MAX ? ` and ${counted(users.length - NAMED_MAX, 'more user')}` : '';
  return `the devices of ${users
    .slice(0, NAMED_MAX)
    .map((user) => JSON.stringify(user))
    .join(', ')}${rest}`;
}

/** The devices that the operator still waits for come first. */
export const awaitedFirst = ({ devices }: RecoveryStatus): RecoveryStatus['devices'] =>
  devices.toSorted((a, b) => Number(a.state === 'returned') - Number(b.state === 'returned'));
