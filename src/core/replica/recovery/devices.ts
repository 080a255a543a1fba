/**
 * Which devices have returned their data to the recovery window. A member keeps one system record for each, so that every
 * member can report the progress. The devices that are *awaited* come from the node records of leaves.
 *
 * A device that writes only in named spaces has no node record in the default space. So a restore finds those in the spaces,
 * and lists them in local keys of the restored member. A device has another node id in each space, so these go by its *label*,
 * which is its name and its user.
 */
import { encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { crc32 } from '../../../../crdts/encoding/crc32.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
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

/** Followed by the device's node id. */
const RETURNS: Path = `${RECOVERY}r`;

/** Followed by a hash of the label. The value has the label, one of the device's node ids, and when its run there began. */
const OF_SPACES: Key = 'h\0\0W';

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
  const ofSpaces = writersOfSpaces(engine.store);
  const writers = [...writersIn(engine, window.openedAtMs)];
  // What the default space knows of a device replaces what its named spaces do.
  const spaceNodes = new Set(ofSpaces.map(({ node }) => node));
  const labels = new Set([...returned.values(), ...writers].filter(({ node }) => !spaceNodes.has(node)).map(labelOf));
  for (const device of ofSpaces) {
    if (labels.has(labelOf(device))) returned.delete(device.node);
    else writers.push(device);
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
        ({ node, name, user }) => ({ node, name, user, state: 'awaited', recordCount: 0, returnedAtMs: null }) as const,
      ),
  ];
}

/** A leaf that has written to a space. */
export interface WritingDevice extends Pick<RecoveryDevice, 'node' | 'name' | 'user'> {
  /** When its last run began. */
  readonly sinceMs: number;
}

/** Lists the leaves that had written to this space by `untilMs`. */
export function* writersIn(engine: Engine, untilMs: number): Generator<WritingDevice> {
  for (const [path, row] of engine.storedRows(NODES, endOfPrefix(NODES))) {
    const node = path.slice(NODES.length);
    const record = recordOf(node, row);
    const run = record?.runs.findLast(({ sinceMs }) => sinceMs <= untilMs);
    if (record?.entry.role === 'leaf' && run !== undefined)
      yield { node, name: record.entry.name, user: userOfActor(engine, run.actor, node), sinceMs: run.sinceMs };
  }
}

export const labelOf = ({ name, user }: Pick<RecoveryDevice, 'name' | 'user'>): string => JSON.stringify([name, user]);

const keyOfLabel = (device: Pick<RecoveryDevice, 'name' | 'user'>): Key =>
  OF_SPACES + crc32(encodeUtf8(labelOf(device))).toString(16);

/** `store` is that of the default space. */
export function noteWriterOfSpaces(store: OrderedStore, device: WritingDevice): void {
  store.put(keyOfLabel(device), encodeValue([device.name, device.user, device.node, device.sinceMs]));
}

/** Returns the node id under which the device with this label is listed, if a restore has found it in a named space. */
export const nodeInSpaces = (store: OrderedStore, device: RecoveryDevice): string | undefined =>
  writerIn(store.get(keyOfLabel(device))).find((each) => labelOf(each) === labelOf(device))?.node;

const writersOfSpaces = (store: OrderedStore): WritingDevice[] =>
  Array.from(store.range(OF_SPACES, endOfKeys(OF_SPACES)), ([, value]) => writerIn(value)).flat();

function writerIn(value: Uint8Array | undefined): WritingDevice[] {
  const [name, user, node, sinceMs] = value === undefined ? [] : itemsOf(value);
  if (typeof name !== 'string' || (user !== null && typeof user !== 'string')) return [];
  return typeof node === 'string' && typeof sinceMs === 'number' ? [{ node, name, user, sinceMs }] : [];
}
