/**
 * Which devices have returned their data to the recovery window. A member keeps one system record for each, so that every
 * member can report the progress. The devices that are *awaited* come from the node records of leaves.
 */
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { ofKind, type StoredRecord } from '../../../../crdts/records/record.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { userOfActor } from '../../cluster/authors.ts';
import { NODES, recordOf, REMOVALS } from '../../cluster/node-record.ts';
import { admitsUser, itemsOf, RECOVERY, type RecoveryWindow, WINDOW_MS_MAX } from '../../cluster/recovery-window.ts';

/** Followed by the device's node id. */
const RETURNS: Path = `${RECOVERY}r`;

export interface RecoveryDevice {
  /** The node id. */
  readonly node: string;
  readonly name: string;
  /** Null if its token has no user, or that is not known yet. */
  readonly user: string | null;
  /** A device is `returning` while some of its named spaces are left. */
  readonly state: 'returned' | 'returning' | 'awaited';
  /** The records that it has sent because a member lacked them. */
  readonly recordCount: number;
  /** Wall-clock time. Null while it is awaited. */
  readonly returnedAtMs: number | null;
}

export function noteReturn(
  window: string,
  { node, name, user, state, recordCount, returnedAtMs }: RecoveryDevice,
): Edit {
  const atMs = returnedAtMs ?? 0;
  return setRegister(
    RETURNS + node,
    [window, name, user, state === 'returned', recordCount, atMs],
    atMs + 2 * WINDOW_MS_MAX,
  );
}

/** Returns null if the device has not returned to this window. */
export const returnOf = (engine: Engine, window: string, node: string): RecoveryDevice | null =>
  deviceIn(engine.storedRecord(RETURNS + node), window, node);

function deviceIn(row: StoredRecord | null | undefined, window: string, node: string): RecoveryDevice | null {
  const devices = ofKind(row?.entries ?? [], 'live').flatMap(({ body }): RecoveryDevice[] => {
    const [id, name, user, isDone, recordCount, returnedAtMs] = itemsOf(body);
    if (id !== window || typeof name !== 'string' || (user !== null && typeof user !== 'string')) return [];
    if (typeof recordCount !== 'number' || typeof returnedAtMs !== 'number') return [];
    return [{ node, name, user, state: isDone === true ? 'returned' : 'returning', recordCount, returnedAtMs }];
  });
  return devices.find(({ state }) => state === 'returned') ?? devices[0] ?? null;
}

/** Whether a change at this path can change the result of `devicesOf`. */
export const concernsDevices = (path: Path): boolean =>
  path.startsWith(RECOVERY) || path.startsWith(NODES) || path.startsWith(REMOVALS);

/**
 * Lists the devices that have returned, and then the awaited ones, each group with the latest first. A device is awaited if it
 * has written before the window opened, and the window may admit it. Reads all node records.
 */
export function devicesOf(engine: Engine, window: RecoveryWindow): RecoveryDevice[] {
  const returned = new Map<string, RecoveryDevice>();
  for (const [path, row] of engine.storedRows(RETURNS, endOfPrefix(RETURNS))) {
    const device = deviceIn(row, window.id, path.slice(RETURNS.length));
    if (device !== null) returned.set(device.node, device);
  }
  const awaited: { readonly device: RecoveryDevice; readonly sinceMs: number }[] = [];
  for (const [path, row] of engine.storedRows(NODES, endOfPrefix(NODES))) {
    const node = path.slice(NODES.length);
    const record = returned.has(node) ? undefined : recordOf(node, row);
    const run = record?.runs.findLast(({ sinceMs }) => sinceMs <= window.openedAtMs);
    if (record?.entry.role !== 'leaf' || run === undefined || engine.storedRecord(REMOVALS + node)) continue;
    const user = userOfActor(engine, run.actor, node);
    if (user !== null && !admitsUser(window, user)) continue;
    const { name } = record.entry;
    const device = { node, name, user, state: 'awaited', recordCount: 0, returnedAtMs: null } as const;
    awaited.push({ device, sinceMs: run.sinceMs });
  }
  return [
    ...[...returned.values()].sort((a, b) => (b.returnedAtMs ?? 0) - (a.returnedAtMs ?? 0)),
    ...awaited.sort((a, b) => b.sinceMs - a.sinceMs).map(({ device }) => device),
  ];
}
