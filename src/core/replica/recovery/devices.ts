/**
 * Which devices have returned their data to the recovery window. A member keeps one system record for each, so that every
 * member can report the progress. The devices that are *awaited* come from the node records of leaves.
 *
 * A device that writes only in named spaces has no node record in the default space. So a restore finds those in the spaces,
 * and lists them in local keys of the restored member. A device has another node id in each space. To list it only once, devices
 * are compared by their *label*, which is their name and their user. Two with different *device names*, which are the
 * names of their invitations (device-names.ts), are never the same.
 */
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { ofKind, type StoredRecord } from '../../../../crdts/records/record.ts';
import { encodeValue, setRegister } from '../../../../crdts/types/register.ts';
import { userOfActor } from '../../cluster/authors.ts';
import { NODES, recordOf, REMOVALS } from '../../cluster/node-record.ts';
import {
  admitsUser,
  itemsOf,
  RECOVERY,
  type RecoveryDevice,
  type RecoveryWindow,
  WINDOW_MS_MAX,
} from '../../cluster/recovery-window.ts';
import { DEVICE_NAMES, deviceNameIn } from '../../cluster/device-names.ts';
import type { DeviceNamed } from '../../protocol/terms.ts';

/**
 * Followed by the device's node id. The value is the array in `noteReturn`. It is stored and replicated, so its items
 * must keep their positions.
 */
const RETURNS: Path = `${RECOVERY}r`;

/**
 * Followed by the device's node id in one space. The value has its name, its user, when its last run there began, and
 * its device name. They are stored as an array in this order, which must not change.
 */
const OF_SPACES: Key = 'h\0\0W';

export function noteReturn(
  window: string,
  { node, name, deviceName, user, state, recordCount, returnedAtMs }: RecoveryDevice,
): Edit {
  const atMs = returnedAtMs ?? 0;
  return setRegister(
    RETURNS + node,
    [window, name, user, state === 'returned', recordCount, atMs, deviceName ?? null],
    atMs + 2 * WINDOW_MS_MAX,
  );
}

/** Returns null if the device has not returned to this window. */
export const returnOf = (engine: Engine, window: string, node: string): RecoveryDevice | null =>
  deviceIn(engine.storedRecord(RETURNS + node), window, node);

function deviceIn(row: StoredRecord | null | undefined, window: string, node: string): RecoveryDevice | null {
  const devices = ofKind(row?.entries ?? [], 'live').flatMap(({ body }): RecoveryDevice[] => {
    const [id, name, user, isDone, recordCount, returnedAtMs, deviceName] = itemsOf(body);
    if (id !== window || typeof name !== 'string' || (user !== null && typeof user !== 'string')) return [];
    if (typeof recordCount !== 'number' || typeof returnedAtMs !== 'number') return [];
    const state = isDone === true ? 'returned' : 'returning';
    return [{ node, name, ...named(deviceName), user, state, recordCount, returnedAtMs }];
  });
  return devices.find(({ state }) => state === 'returned') ?? devices[0] ?? null;
}

const named = (deviceName: unknown): DeviceNamed => (typeof deviceName === 'string' ? { deviceName } : {});

/** Whether a change at this path can change the result of `devicesOf`. */
export const concernsDevices = (path: Path): boolean =>
  [RECOVERY, NODES, REMOVALS, DEVICE_NAMES].some((prefix) => path.startsWith(prefix));

/**
 * Lists the devices that have returned, and then the awaited ones, each group with the latest first. A device is awaited if it
 * has written before the window opened, and the window may admit it. Reads all node records.
 */
export function devicesOf(engine: Engine, window: RecoveryWindow): RecoveryDevice[] {
  const returned = new Map<string, RecoveryDevice>();
  for (const [path, row] of engine.storedRows(RETURNS, endOfPrefix(RETURNS))) {
    const device = deviceIn(row, window.id, path.slice(RETURNS.length));
    if (device !== null) returned.set(device.node, { ...deviceNameIn(engine, device.node), ...device });
  }
  const ofSpaces = writersOfSpaces(engine.store).sort(
    (a, b) => Number(returned.has(b.node)) - Number(returned.has(a.node)),
  );
  const writers = [...writersIn(engine, window.openedAtMs)];
  // Each device that the default space knows stands for one of those with its label, a returned one first.
  const spaceNodes = new Set(ofSpaces.map(({ node }) => node));
  const known = new Map<string, DeviceNamed[]>();
  for (const device of [...returned.values(), ...writers.filter(({ node }) => !returned.has(node))])
    if (!spaceNodes.has(device.node)) addToGroup(known, labelOf(device), device);
  for (const device of ofSpaces) {
    if (!takeSame(known.get(labelOf(device)) ?? [], device)) writers.push(device);
    else returned.delete(device.node);
  }
  const awaited = writers.filter(
    ({ node, user }) =>
      !returned.has(node) && !engine.storedRecord(REMOVALS + node) && (user === null || admitsUser(window, user)),
  );
  return [
    ...[...returned.values()].sort((a, b) => (b.returnedAtMs ?? 0) - (a.returnedAtMs ?? 0)),
    ...awaited
      .sort((a, b) => b.sinceMs - a.sinceMs)
      .map(
        ({ sinceMs: _, ...device }) => ({ ...device, state: 'awaited', recordCount: 0, returnedAtMs: null }) as const,
      ),
  ];
}

/** A leaf that has written to a space. */
interface WritingDevice extends Pick<RecoveryDevice, 'node' | 'name' | 'deviceName' | 'user'> {
  /** When its last run began. */
  readonly sinceMs: number;
}

/** Lists the leaves that had written to this space by `untilMs`. */
function* writersIn(engine: Engine, untilMs: number): Generator<WritingDevice> {
  for (const [path, row] of engine.storedRows(NODES, endOfPrefix(NODES))) {
    const node = path.slice(NODES.length);
    const record = recordOf(node, row);
    const run = record?.runs.findLast(({ sinceMs }) => sinceMs <= untilMs);
    if (record?.entry.role !== 'leaf' || run === undefined) continue;
    const user = userOfActor(engine, run.actor, node);
    yield { node, name: record.entry.name, ...deviceNameIn(engine, node), user, sinceMs: run.sinceMs };
  }
}

const labelOf = ({ name, user }: Pick<RecoveryDevice, 'name' | 'user'>): string => JSON.stringify([name, user]);

/** Removes the candidate that may be this device, if any. A device name may be known in only one of its spaces. */
function takeSame(candidates: DeviceNamed[], { deviceName }: DeviceNamed): boolean {
  let at = candidates.findLastIndex((each) => each.deviceName === deviceName);
  if (at < 0) at = candidates.findLastIndex((each) => each.deviceName === undefined || deviceName === undefined);
  return at >= 0 && candidates.splice(at, 1).length > 0;
}

/** Collects the devices of named spaces. Of those with one label, it keeps the ones from the space that has the most. */
export class WritersOfSpaces {
  readonly #byLabel = new Map<string, WritingDevice[]>();

  add(space: Engine): void {
    const here = new Map<string, WritingDevice[]>();
    for (const device of writersIn(space, Infinity))
      addToGroup(here, labelOf(device) + (device.deviceName ?? ''), device);
    for (const [label, devices] of here)
      if (devices.length > (this.#byLabel.get(label)?.length ?? 0)) this.#byLabel.set(label, devices);
  }

  /** `store` is that of the default space. */
  saveTo(store: OrderedStore): void {
    for (const { node, name, deviceName, user, sinceMs } of [...this.#byLabel.values()].flat())
      store.put(OF_SPACES + node, encodeValue([name, user, sinceMs, deviceName ?? null]));
  }
}

export const isWriterOfSpaces = (store: OrderedStore, node: string): boolean =>
  store.get(OF_SPACES + node) !== undefined;

function writersOfSpaces(store: OrderedStore): WritingDevice[] {
  return Array.from(store.range(OF_SPACES, endOfKeys(OF_SPACES)), ([key, value]): WritingDevice[] => {
    const [name, user, sinceMs, deviceName] = itemsOf(value);
    if (typeof name !== 'string' || (user !== null && typeof user !== 'string') || typeof sinceMs !== 'number')
      return [];
    return [{ node: key.slice(OF_SPACES.length), name, ...named(deviceName), user, sinceMs }];
  }).flat();
}
