/**
 * The system records that say when a user's rights in spaces have changed, and which of them a restore has put in doubt.
 *
 *     ASK        a call of `reauthorize` (src/runtime/spaces/rights/reauthorizations.ts)
 *     ANSWERED   what `authorize` answered after such a call, or when it first answered with less
 *     DOUBTS     one of those two that the cluster had lost, and a device has returned (replica/recovery/rights-notes.ts)
 *     SETTLED    the end of the doubts that are older than this record
 *
 * Each prefix is followed by the user, a line feed and the space. Neither contains a control character, and empty means all.
 * The paths and values are stored, and members of other releases read them, so their format must not change.
 *
 * A doubt *suspends* the user's right in the space, unless it is a lost answer that allowed as much. So a removal cannot be
 * undone by a restore, and nobody gains a right from a doubt. The operator settles all doubts of a user. Those in one space are
 * also settled by a `reauthorize` that names both, and once `authorize` agrees with the lost change. A call that names only the
 * user settles nothing, because an app makes it for any reason.
 */
import { wallMsOf } from '../../../crdts/causality/timestamp.ts';
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { setRegister } from '../../../crdts/types/register.ts';
import { isTextList, itemsOf, RECOVERY } from './recovery-window.ts';
import { REVOCATION_MS, REVOKED } from './revocations.ts';
import { containsAccess, type SpaceAccess } from './space-grants.ts';

export const ASK: Path = `${REVOKED}ask:`;
export const ANSWERED: Path = `${RECOVERY}a`;
export const DOUBTS: Path = `${RECOVERY}s`;
export const SETTLED: Path = `${RECOVERY}e`;

/** Beyond so many answers of one user, only a smaller right is noted. A user may be able to think up spaces. */
const ANSWERS_MAX = 100;

type Access = Pick<SpaceAccess, 'read' | 'write'>;

interface Whose {
  readonly user: string;
  readonly space: string;
}

/** A user whose right is suspended, because it was changed after the backup from which the cluster was restored. */
export interface SuspendedRight {
  readonly user: string;
  /** Empty for all the user's spaces. */
  readonly space: string;
  /** Wall-clock time of the lost change. */
  readonly atMs: number;
}

/** `time` is the timestamp of the change. `access` is null if the answer after it is unknown. */
interface Change {
  readonly time: number;
  readonly access: Access | null;
}

export const pathOfRight = (prefix: Path, { user, space }: Whose): Path =>
  prefix + toByteString(encodeUtf8(`${user}\n${space}`));

export function whoseRight(prefix: Path, path: Path): Whose {
  const [user = '', space = ''] = decodeUtf8(fromByteString(path.slice(prefix.length))).split('\n');
  return { user, space };
}

/** Whether the path is that of a call which names a user, or of an answer. */
export const isChangeOfRight = (path: Path): boolean =>
  path.startsWith(ANSWERED) || (path.startsWith(ASK) && path[ASK.length] !== '\n');

const liveAt = (engine: Engine, path: Path): Entry[] => ofKind(engine.read(path).entries, 'live');
const accessIn = ([read, write]: readonly unknown[]): Access | null =>
  isTextList(read) && isTextList(write) ? { read, write } : null;
const latest = (changes: readonly Change[]): Change | undefined =>
  changes.toSorted((a, b) => b.time - a.time || Number(b.access === null) - Number(a.access === null))[0];

/** The timestamp of the latest record under `prefix` about the user in any of `spaces`, or 0. */
function latestTime(engine: Engine, prefix: Path, user: string, spaces: readonly string[]): number {
  const entries = spaces.flatMap((space) => liveAt(engine, pathOfRight(prefix, { user, space })));
  return Math.max(0, ...entries.map(({ time }) => time));
}

/** Doubts about this right count only if they are later. A call counts too, because it may precede the note's return. */
const settledAt = (engine: Engine, { user, space }: Whose): number =>
  Math.max(latestTime(engine, SETTLED, user, [space, '']), latestTime(engine, ASK, user, space === '' ? [] : [space]));

/** An empty `space` stands for all. Doubts do not expire, so neither does this record. */
export const settle = (whose: Whose): Edit => setRegister(pathOfRight(SETTLED, whose), true, 0);

const doubtsAt = (engine: Engine, whose: Whose): Change[] =>
  liveAt(engine, pathOfRight(DOUBTS, whose)).flatMap(({ body }) => {
    const [time, ...access] = itemsOf(body);
    return typeof time === 'number' ? { time, access: accessIn(access) } : [];
  });

const setDoubt = (whose: Whose, { time, access }: Change): Edit =>
  setRegister(pathOfRight(DOUBTS, whose), access ? [time, [...access.read], [...access.write]] : [time], 0);

/** Returns the edit that records a lost change at `path` as a doubt. Returns null if something later is known. */
export function doubtFrom(engine: Engine, path: Path, { time, body }: Entry): Edit | null {
  const isAnswer = path.startsWith(ANSWERED);
  const whose = whoseRight(isAnswer ? ANSWERED : ASK, path);
  if (time <= Math.max(settledAt(engine, whose), latest(doubtsAt(engine, whose))?.time ?? 0)) return null;
  return setDoubt(whose, { time, access: isAnswer ? accessIn(itemsOf(body)) : null });
}

export function hasDoubts(engine: Engine, user: string): boolean {
  const prefix = pathOfRight(DOUBTS, { user, space: '' });
  return engine.hasRecords(prefix, endOfPrefix(prefix));
}

/**
 * Checks an answer of `authorize` against the doubts, and returns the records to write about it. `before` is this
 * member's previous answer, if it remembers one.
 */
export function checkAnswer(
  engine: Engine,
  whose: Whose,
  { access, before }: { readonly access: Access; readonly before: Access | undefined },
  nowMs: number,
): { readonly isSuspended: boolean; readonly edits: Edit[] } {
  const { user, space } = whose;
  const isGranted = access.read.length > 0;
  const isOpen = ({ time }: Change): boolean => time > settledAt(engine, whose);
  const own = doubtsAt(engine, whose).filter(isOpen);
  const doubt = latest([...own, ...doubtsAt(engine, { user, space: '' }).filter(isOpen)]);
  if (isGranted && doubt && !(doubt.access && containsAccess(doubt.access, access)))
    // Only a doubt without a right is listed.
    return { isSuspended: true, edits: doubt.access ? [setDoubt(whose, { time: doubt.time, access: null })] : [] };
  const edits = own.length > 0 ? [settle(whose)] : [];

  const path = pathOfRight(ANSWERED, whose);
  const stored = latest(liveAt(engine, path).map(({ time, body }) => ({ time, access: accessIn(itemsOf(body)) })));
  const isLess = !containsAccess(access, stored?.access ?? before ?? access);
  const isMore = !containsAccess(stored?.access ?? access, access);
  const isConfirmed = isGranted && latestTime(engine, ASK, user, [space, '']) > (stored?.time ?? 0);
  if (isLess || isMore || (isConfirmed && (stored !== undefined || hasRoom(engine, user))))
    edits.push(setRegister(path, [[...access.read], [...access.write]], nowMs + REVOCATION_MS));
  return { isSuspended: false, edits };
}

function hasRoom(engine: Engine, user: string): boolean {
  const prefix = pathOfRight(ANSWERED, { user, space: '' });
  return Array.from(engine.storedRows(prefix, endOfPrefix(prefix))).length < ANSWERS_MAX;
}

/** Lists the doubts that leave no right, ordered by user. */
export function suspendedIn(engine: Engine): SuspendedRight[] {
  return Array.from(engine.storedRows(DOUBTS, endOfPrefix(DOUBTS))).flatMap(([path, record]) => {
    const whose = whoseRight(DOUBTS, path);
    const doubt = record === null ? undefined : latest(doubtsAt(engine, whose));
    const isListed = doubt !== undefined && !doubt.access?.read.length && doubt.time > settledAt(engine, whose);
    return isListed ? { ...whose, atMs: wallMsOf(doubt.time) } : [];
  });
}
