/** The lines about spaces in `hearsay status` and `hearsay placement`. Empty until spaces are enabled. */
import type { SpacesSummary, Status } from '../../src/api/client/index.ts';
import { counted } from '../../src/api/diagnosis/text.ts';
import { spacesProblemsOf } from '../../src/api/diagnosis/spaces.ts';
import { oneLine } from '../output/output.ts';

export { counted };

/**
 * With `isOffNormal`, it leaves out the problems that end when the absent members are switched on. Pass it if those
 * members need no attention (`isRestSwitchedOff` in src/core/replica/members/freshness.ts).
 */
export const spacesProblemLines = (status: Status, isOffNormal = false): string[] =>
  spacesProblemsOf(status, oneLine)
    .filter(({ needsHolders }) => !(needsHolders && isOffNormal))
    .map(({ text, todo }) => `${text} ${todo}`);

/** What `spacesProblemLines` leaves out while the absent members are only switched off, as labels and their texts. */
export const spacesOffFacts = (status: Status): (readonly [string, string])[] =>
  spacesProblemsOf(status, oneLine)
    .filter(({ needsHolders }) => needsHolders && status.freshness?.isRestSwitchedOff)
    .map(({ text }) => ['note', text]);

export const copiesText = (copies: number | 'all'): string =>
  copies === 'all' ? 'every member' : counted(copies, 'member');

/** Returns labels and their texts. */
export function spacesFacts({ spaces, device }: Status): (readonly [string, string])[] {
  if (device !== undefined && device.spaces > 0) return [['spaces', deviceText(device)]];
  if (spaces === undefined) return [];
  const { stored, loaded, guests } = spaces.local;
  const here = [
    `${stored.toLocaleString('en-US')} stored here`,
    `${loaded.toLocaleString('en-US')} loaded`,
    ...(guests === 0 ? [] : [counted(guests, 'guest copy', 'guest copies')]),
  ];
  return [
    ['spaces', `each on ${copiesText(spaces.copies)}; ${here.join(', ')}`],
    ['placement', unfinishedText(spaces) ?? 'settled'],
  ];
}

function deviceText({ spaces, isSaved, unsent, withheld, refused, uncounted }: NonNullable<Status['device']>): string {
  const counts = Object.entries({ unsent, withheld, refused }).filter(([, count]) => count > 0);
  const parts = counts.map(([kind, count]) => counted(count, `${kind} write`));
  if (uncounted > 0) parts.push(`${counted(uncounted, 'space')} not counted`);
  return `${spaces.toLocaleString('en-US')} on this device; ${isSaved ? 'everything is saved' : parts.join(', ')}`;
}

export const moveCountOf = ({ moves }: SpacesSummary): number => moves.reduce((sum, { slots }) => sum + slots, 0);

/** Says what is unfinished, as far as the node knows. Returns undefined if placement has settled. */
export function unfinishedText(spaces: SpacesSummary): string | undefined {
  const { unknownSlots, members, local } = spaces;
  const moveCount = moveCountOf(spaces);
  // These members are about to own slots, which will start moves.
  const arriving = members.filter(
    ({ standing, isReachable }) => isReachable && (standing === 'joining' || standing === 'unaware'),
  );
  if (unknownSlots > 0) return `waiting for the holder lists of ${counted(unknownSlots, 'slot')}`;
  if (moveCount > 0) return `${counted(moveCount, 'move')} left`;
  if (arriving.length > 0) return `waiting for ${counted(arriving.length, 'member')} to join`;
  return local.guests > 0 ? `${counted(local.guests, 'guest copy', 'guest copies')} left to hand over` : undefined;
}
