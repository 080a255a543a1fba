/**
 * The devices that keep saved data which the cluster lacks and does not take back, because of a write rule or a lost
 * right. The operator needs this list after a restore. Each device and space has one system record in the default space.
 *
 * An entry is only the device's claim. Any user can cause one, so their number is limited, and they expire.
 */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { expiryOf, ofKind, type StoredRecord } from '../../../crdts/records/record.ts';
import { removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { RECOVERY } from './recovery-window.ts';

/** Followed by the user, the space and the device's node id in that space, with a zero byte between them. */
export const TURNED_AWAY: Path = `${RECOVERY}t`;

/** How long an entry stays after it was written. */
const LIFE_MS = 30 * 86_400_000;
/** A device tries again twice a minute. Its entry is rewritten only this often. */
const RENEWAL_MS = 3_600_000;
const ENTRIES_MAX = { ofUser: 100, all: 5_000 } as const;

/** A user whose device keeps saved data that the cluster lacks. */
export interface TurnedAway {
  /** The token's id if it has no user, and the device's node id if it has no token. */
  readonly user: string;
  /** Empty for the default space. */
  readonly space: string;
  /** Wall-clock time of the last attempt, up to an hour too early. */
  readonly atMs: number;
}

export interface Attempt extends Omit<TurnedAway, 'atMs'> {
  readonly node: string;
}

const pathOf = (...parts: string[]): Path => TURNED_AWAY + toByteString(encodeUtf8(parts.join('\0')));

/** Returns 0 for a record that was removed. */
const expiresMsOf = (row: StoredRecord | null | undefined): number => expiryOf(ofKind(row?.entries ?? [], 'live'));

export const isListed = (engine: Engine, { user, space, node }: Attempt): boolean =>
  expiresMsOf(engine.storedRecord(pathOf(user, space, node))) > 0;

/** Returns the edit that lists the device or removes its entry. Returns null if nothing changes. */
export function editOfList(engine: Engine, attempt: Attempt, isKeeping: boolean, nowMs: number): Edit | null {
  if (isKeeping) return noteTurnedAway(engine, attempt, Math.floor(nowMs));
  return isListed(engine, attempt) ? removeRecord(pathOf(attempt.user, attempt.space, attempt.node)) : null;
}

/** Returns the edits that empty the list. */
export const clearList = (engine: Engine): Edit[] =>
  Array.from(engine.storedRows(TURNED_AWAY, endOfPrefix(TURNED_AWAY)), ([path]) => removeRecord(path));

/** Returns the edit that lists the device. Returns null if its entry is recent, or if there is no room. */
function noteTurnedAway(engine: Engine, { user, space, node }: Attempt, nowMs: number): Edit | null {
  const path = pathOf(user, space, node);
  const expiresMs = expiresMsOf(engine.storedRecord(path));
  if (expiresMs > nowMs + LIFE_MS - RENEWAL_MS) return null;
  const hasRoom = (prefix: Path, countMax: number): boolean => entriesUnder(engine, prefix, nowMs).length < countMax;
  const isAllowed =
    expiresMs > nowMs || (hasRoom(pathOf(user, ''), ENTRIES_MAX.ofUser) && hasRoom(TURNED_AWAY, ENTRIES_MAX.all));
  return isAllowed ? setRegister(path, true, nowMs + LIFE_MS) : null;
}

/** Lists each pair of a user and a space once, ordered by user. */
export function turnedAwayIn(engine: Engine, nowMs: number): TurnedAway[] {
  const latest = new Map<string, TurnedAway>();
  for (const entry of entriesUnder(engine, TURNED_AWAY, nowMs)) {
    const pair = `${entry.user}\0${entry.space}`;
    if (entry.atMs > (latest.get(pair)?.atMs ?? -1)) latest.set(pair, entry);
  }
  return [...latest.values()];
}

function entriesUnder(engine: Engine, prefix: Path, nowMs: number): TurnedAway[] {
  return Array.from(engine.storedRows(prefix, endOfPrefix(prefix)), ([path, row]): TurnedAway[] => {
    const expiresMs = expiresMsOf(row);
    const [user = '', space = ''] = decodeUtf8(fromByteString(path.slice(TURNED_AWAY.length))).split('\0');
    return expiresMs > nowMs ? [{ user, space, atMs: expiresMs - LIFE_MS }] : [];
  }).flat();
}
