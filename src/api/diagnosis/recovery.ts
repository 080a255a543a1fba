/** Describes the recovery window, for `status`, `doctor`, `recovery` and the console. */
import type { RecoveryStatus, SuspendedRight, TurnedAway } from '../types/recovery.ts';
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
  const first = recovery?.isOpen ? '' : 'To take it back, run "hearsay recovery open". ';
  return `${first}Keys that devices may only read do not return, so enter those again. If a user has lost access since, grant it again in your app, but first check who had it, because a device can claim anything. To give the data up, run "hearsay recovery decline".`;
}

const userCountOf = (all: readonly { readonly user: string }[]): number => new Set(all.map(({ user }) => user)).size;

export const turnedAwayText = (all: readonly TurnedAway[]): string =>
  `The devices of ${counted(userCountOf(all), 'user')} keep saved data that the cluster lacks.`;

export const suspendedText = (all: readonly SuspendedRight[]): string =>
  `The rights of ${counted(userCountOf(all), 'user')} are suspended, because they were changed after the backup.`;

export const SUSPENDED_ADVICE =
  'Repeat each change in your app. Then run "hearsay recovery resume USER" for those who are still listed.';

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
