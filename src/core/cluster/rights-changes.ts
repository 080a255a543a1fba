/**
 * The system records that say when a user's rights in spaces have changed, and which of them a restore has put in doubt.
 *
 *     ASK        a call of `reauthorize` (src/runtime/spaces/rights/reauthorizations.ts)
 *     ANSWERED   what `authorize` answered after such a call, or when it first answered with less
 *     DOUBTS     one of those two that the cluster had lost, and a device has returned (replica/recovery/rights-notes.ts)
 *     SETTLED    the end of a doubt. A note of a later change may still return, so it names the time up to which it applies.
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

interface Change {
  readonly time: number;
  /** Null if the answer after it is unknown. */
  readonly access: Access | null;
  /** In a doubt: `authorize` has since answered with more than `access`. */
  readonly isExceeded?: boolean;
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
const allowsNothing = ({ access, isExceeded }: Change): boolean => !access?.read.length || isExceeded === true;
const latest = (changes: readonly Change[]): Change | undefined =>
  changes.toSorted((a, b) => b.time - a.time || Number(allowsNothing(b)) - Number(allowsNothing(a)))[0];

/** The timestamp of the last `reauthorize` that names the user and one of `spaces`, or 0. */
function askedAt(engine: Engine, user: string, spaces: readonly string[]): number {
  const entries = spaces.flatMap((space) => liveAt(engine, pathOfRight(ASK, { user, space })));
  return Math.max(0, ...entries.map(({ time }) => time));
}

/** Doubts about this right count only if they are later. A call counts too, because it may precede the note's return. */
function settledAt(engine: Engine, whose: Whose): number {
  const times = liveAt(engine, pathOfRight(SETTLED, whose)).map(({ body, time }) => itemsOf(body)[0] ?? time);
  const askedTime = whose.space === '' ? 0 : askedAt(engine, whose.user, [whose.space]);
  return Math.max(askedTime, ...times.filter((time) => typeof time === 'number'));
}

/** Settles the changes up to `time`, or else up to now. Doubts do not expire, so neither does this record. */
export const settle = (whose: Whose, time?: number): Edit =>
  setRegister(pathOfRight(SETTLED, whose), time === undefined ? [] : [time], 0);

/** The latest doubt that is stored for exactly this user and space, unless it is settled. */
function doubtAt(engine: Engine, whose: Whose): Change | undefined {
  const doubts = liveAt(engine, pathOfRight(DOUBTS, whose)).flatMap(({ body }) => {
    const [time, read, write, isExceeded] = itemsOf(body);
    return typeof time === 'number' ? { time, access: accessIn([read, write]), isExceeded: isExceeded === true } : [];
  });
  return latest(doubts.filter(({ time }) => time > settledAt(engine, whose)));
}

const setDoubt = (whose: Whose, { time, access, isExceeded = false }: Change): Edit =>
  setRegister(pathOfRight(DOUBTS, whose), access ? [time, [...access.read], [...access.write], isExceeded] : [time], 0);

/** The doubts that are not settled, of one user or of all. */
function openDoubts(engine: Engine, user?: string): (Whose & Change)[] {
  const prefix = user === undefined ? DOUBTS : pathOfRight(DOUBTS, { user, space: '' });
  return Array.from(engine.storedRows(prefix, endOfPrefix(prefix))).flatMap(([path, record]) => {
    const whose = whoseRight(DOUBTS, path);
    const doubt = record === null ? undefined : doubtAt(engine, whose);
    return doubt === undefined ? [] : { ...whose, ...doubt };
  });
}

/** Returns the edits that settle the user's known doubts. */
export const settleAll = (engine: Engine, user: string): Edit[] =>
  openDoubts(engine, user).map((doubt) => settle(doubt, doubt.time));

/** Returns the edit that records a lost change at `path` as a doubt. Returns null if something later is known. */
export function doubtFrom(engine: Engine, path: Path, { time, body }: Entry): Edit | null {
  const isAnswer = path.startsWith(ANSWERED);
  const whose = whoseRight(isAnswer ? ANSWERED : ASK, path);
  if (time <= Math.max(settledAt(engine, whose), doubtAt(engine, whose)?.time ?? 0)) return null;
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
  const own = doubtAt(engine, whose);
  const both = [own ?? [], doubtAt(engine, { user, space: '' }) ?? []].flat();
  const doubt = latest(both.filter(({ time }) => time > settledAt(engine, whose)));
  if (isGranted && doubt && !(doubt.access && containsAccess(doubt.access, access)))
    return { isSuspended: true, edits: allowsNothing(doubt) ? [] : [setDoubt(whose, { ...doubt, isExceeded: true })] };
  const edits = own && doubt ? [settle(whose, doubt.time)] : [];

  const path = pathOfRight(ANSWERED, whose);
  const stored = latest(liveAt(engine, path).map(({ time, body }) => ({ time, access: accessIn(itemsOf(body)) })));
  const isLess = !containsAccess(access, stored?.access ?? before ?? access);
  const isMore = !containsAccess(stored?.access ?? access, access);
  const isConfirmed = isGranted && askedAt(engine, user, [space, '']) > (stored?.time ?? 0);
  if (isLess || isMore || (isConfirmed && (stored !== undefined || hasRoom(engine, user))))
    edits.push(setRegister(path, [[...access.read], [...access.write]], nowMs + REVOCATION_MS));
  return { isSuspended: false, edits };
}

function hasRoom(engine: Engine, user: string): boolean {
  const prefix = pathOfRight(ANSWERED, { user, space: '' });
  return Array.from(engine.storedRows(prefix, endOfPrefix(prefix))).length < ANSWERS_MAX;
}

/** Lists the doubts that leave no right, ordered by user. */
export const suspendedIn = (engine: Engine): SuspendedRight[] =>
  openDoubts(engine)
    .filter(allowsNothing)
    .map(({ user, space, time }) => ({ user, space, atMs: wallMsOf(time) }));
