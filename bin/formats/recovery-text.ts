/**
 * The recovery window in `hearsay status` and `hearsay recovery`.
 *
 * A device is *awaited* while it is expected to return its data (src/core/replica/recovery/devices.ts). It is *turned
 * away* if it keeps saved data that the cluster lacks and does not take back
 * (src/core/cluster/turned-away.ts).
 */
import type { RecoveryStatus, SuspendedRight, TurnedAway } from '../../src/api/client/index.ts';
import { admittedText, awaitedFirst, returnsText } from '../../src/api/diagnosis/recovery.ts';
import { oneLine } from '../output/output.ts';
import { exactCountText } from './format.ts';
import { timeText } from './records.ts';
import { shownName } from '../../src/api/diagnosis/shown-name.ts';

/** Local time, to the minute. */
const minuteText = (ms: number): string => timeText(ms).slice(0, -':00.000'.length);

export function windowText(recovery: RecoveryStatus): string {
  const { isOpen, closesAtMs, users } = recovery;
  const state = isOpen
    ? `open until ${minuteText(closesAtMs)} for ${oneLine(admittedText(users))}`
    : `closed since ${minuteText(closesAtMs)}`;
  return `${state}; ${returnsText(recovery)}`;
}

export const TURNED_AWAY_HEAD = ['USER', 'SPACE', 'LISTED AT'];

export const turnedAwayRows = (all: readonly TurnedAway[]): string[][] =>
  all.map(({ user, space, atMs }) => [oneLine(user), oneLine(space) || '(default)', minuteText(atMs)]);

export const SUSPENDED_HEAD = ['USER', 'SPACE', 'CHANGED AT'];

export const suspendedRows = (all: readonly SuspendedRight[]): string[][] =>
  all.map(({ user, space, atMs }) => [oneLine(user), oneLine(space) || '(all)', minuteText(atMs)]);

export const DEVICE_HEAD = ['DEVICE', 'NODE', 'USER', 'RECOVERY', 'RECORDS', 'RETURNED AT'];

export const deviceRows = (recovery: RecoveryStatus): string[][] =>
  awaitedFirst(recovery).map(({ node, user, state, recordCount, returnedAtMs, ...names }) => [
    oneLine(shownName(names)),
    node.slice(0, 8),
    oneLine(user ?? ''),
    state,
    state === 'awaited' ? '' : exactCountText(recordCount),
    returnedAtMs === null ? '' : minuteText(returnedAtMs),
  ]);
