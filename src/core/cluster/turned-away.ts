/**
 * The devices that have lost a right to a space and keep their copy, because the cluster lacks events that it had confirmed
 * to them. The operator needs this list after a restore. Each device and space has one system record in the default space.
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

/** A user whose device keeps a space that it may not sync. */
export interface TurnedAway {
  /** The token's id if it has no user. */
  readonly user: string;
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

/** Returns the edit that lists the device. Returns null if its entry is recent, or if there is no room. */
export function noteTurnedAway(engine: Engine, { user, space, node }: Attempt, nowMs: number): Edit | null {
  const path = pathOf(user, space, node);
  const expiresMs = expiresMsOf(engine.storedRecord(path));
  if (expiresMs > nowMs + LIFE_MS - RENEWAL_MS) return null;
  const hasRoom = (prefix: Path, countMax: number): boolean => entriesUnder(engine, prefix, nowMs).length < countMax;
  const isAllowed =
    expiresMs > nowMs || (hasRoom(pathOf(user, ''), ENTRIES_MAX.ofUser) && hasRoom(TURNED_AWAY, ENTRIES_MAX.all));
  return isAllowed ? setRegister(path, true, nowMs + LIFE_MS) : null;
}

/** Returns the edit that removes the device's entry, or null if it has none. */
export function forgetTurnedAway(engine: Engine, { user, space, node }: Attempt): Edit | null {
  const path = pathOf(user, space, node);
  return expiresMsOf(engine.storedRecord(path)) > 0 ? removeRecord(path) : null;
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
