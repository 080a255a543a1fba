/**
 * Remembers the deletes that reach the source of a move (move.ts) after their record was copied. A late write waits in the
 * source for the next move, but a tombstone is pruned within seconds. So members store a *note* for each such delete, and
 * late-deletes.ts carries the notes to the target.
 *
 * A move *registers* its prefix before it copies anything. Under a registered prefix, a member notes:
 *
 * - the tombstones of leaves;
 * - its own tombstones, except those of a move. Another member's may be those of a move by a release that does not mark them;
 * - the dots that turn a remove-wins flag or element off.
 *
 * The delete of a row needs no note, because its mark stays (deleted-rows.ts).
 *
 * The paths and values are stored and replicated, so they must not change.
 */
import { createHash } from 'node:crypto';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path, typeOf } from '../../../crdts/encoding/path.ts';
import { isDotName } from '../../../crdts/records/deleted-names.ts';
import { type Entry, expiryOf, hasLiveEntry, TOMBSTONE } from '../../../crdts/records/record.ts';
import { isUndoTombstone } from '../../../crdts/types/counter-undo.ts';
import { markOf, readMark, resetCounter } from '../../../crdts/types/counter.ts';
import { removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { isOff } from '../../../crdts/types/toggle.ts';
import { MOVE_NOTES } from '../../core/replica/data/expiry.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';

/** As long as the longest user token, so it covers most devices that were offline during the move. */
export const RECEIPT_MS = 30 * 24 * 3_600_000;
/** A registration is renewed at most this often. */
const RENEWAL_MS = 24 * 3_600_000;
const BATCH_NOTES = 500;

const REGISTERED: Path = `${MOVE_NOTES}mp`;
const NOTES: Path = `${MOVE_NOTES}md`;

/** The name (crdts/records/deleted-names.ts) in the tombstones of a move. No value has this timestamp. */
const MOVED = 1;

export type DeleteNote = readonly [
  /** The record's path in the source. */
  path: Path,
  /**
   * - `named`: a leaf has deleted the value with the timestamp `time`.
   * - `concurrent`: the writer had not seen the move's delete. `time` is that of its own.
   * - `plain`: it may have seen it, and have deleted a later value. It counts only if the move was interrupted.
   */
  kind: 'named' | 'concurrent' | 'plain',
  time: number,
  /** What a counter's reset has seen: these chains up to their totals, and all earlier chains of their actors. */
  mark: Uint8Array,
];

const digestOf = (text: string): string => createHash('sha256').update(text).digest('base64url').slice(0, 20);

/** `start` is the path prefix of the moved keys. */
export const notesUnder = (start: Path): Path => NOTES + digestOf(start);

/** Returns the edits that register a prefix, or none if that was done recently. */
export function registration(start: Path, read: (path: Path) => readonly Entry[], nowMs: number): Edit[] {
  const isRecent = expiryOf(read(REGISTERED + start)) > nowMs + RECEIPT_MS;
  return isRecent ? [] : [setRegister(REGISTERED + start, true, nowMs + RECEIPT_MS + RENEWAL_MS)];
}

/** Deletes a moved record. A remove-wins type gets a tombstone too, because its own removal would win over a concurrent write. */
export function movedAway(path: Path): Edit {
  const edit = typeOf(path) === 'counter' ? resetCounter(path) : removeRecord(path);
  return {
    path,
    decide: (seen, dot) => {
      const decision = edit.decide(seen, dot);
      return decision && { ...decision, expires: MOVED };
    },
  };
}

export const isOfMove = ({ kind, expires }: Entry): boolean => kind === TOMBSTONE && expires === MOVED;

export const isRemoveWins = (path: Path): boolean => typeOf(path).endsWith('wins');

/** A reset does not list the chains of its own actor. */
const seenBy = (path: Path, { actor, n, body }: Entry): Uint8Array =>
  markOf(typeOf(path) === 'counter' ? [...readMark(body), { actor, begin: n, plus: 0, minus: 0 }] : []);

/** Call once for a member's default space. */
export function noteLateDeletes({ engine, identity, changeListeners }: Replica, node: Node, logger: Logger): void {
  /** The registered prefixes by their length. Undefined after a change. */
  let registered: Map<number, Set<Path>> | undefined;
  const changed = new Set<Path>();
  /** Those of them at which a move's delete has just arrived. */
  const justMoved = new Set<Path>();

  const startsOf = (path: Path): Path[] => {
    if (registered === undefined) {
      // It is set first, so that a corrupt registration fails only once.
      registered = new Map();
      for (const [each, { entries }] of engine.records(REGISTERED, endOfPrefix(REGISTERED))) {
        const start = each.slice(REGISTERED.length);
        if (hasLiveEntry(entries, 0))
          registered.set(start.length, (registered.get(start.length) ?? new Set()).add(start));
      }
    }
    return [...registered].flatMap(([length, starts]) =>
      starts.has(path.slice(0, length)) ? path.slice(0, length) : [],
    );
  };

  const noteOf = (path: Path, entry: Entry): DeleteNote | undefined => {
    const note = (kind: DeleteNote[1], time = entry.time): DeleteNote => [path, kind, time, seenBy(path, entry)];
    if (entry.kind === 'live') return isRemoveWins(path) && isOff(entry) ? note('concurrent') : undefined;
    if (isOfMove(entry) || isDotName(entry.expires) || isUndoTombstone(entry)) return undefined;
    const writer = identity.nodeOf(entry.actor) ?? '';
    // One that is written beside the move's tombstone is no delete, but the revert of a refused write.
    if (writer === identity.node) return note(justMoved.has(path) ? 'concurrent' : 'plain');
    if (identity.nodes().get(writer)?.entry.role !== 'leaf') return undefined;
    return entry.expires === 0 ? note('concurrent') : note('named', entry.expires);
  };

  const editsAt = (start: Path, path: Path): Edit[] => {
    const { entries } = engine.read(path);
    const notes = notesUnder(start) + digestOf(path);
    // A value that is written again, as by an undo, cancels the delete. The move carries that value instead.
    if (typeOf(path) !== 'counter' && !isRemoveWins(path) && hasLiveEntry(entries, 0))
      return Array.from(engine.records(notes, endOfPrefix(notes)), ([at]) => removeRecord(at));
    return entries.flatMap((entry) => {
      const note = noteOf(path, entry);
      if (note === undefined) return [];
      // All members that note one delete use the same path.
      const at = notes + digestOf(JSON.stringify([entry.actor, entry.n, note[1]]));
      return hasLiveEntry(engine.read(at).entries, 0) ? [] : setRegister(at, [...note], Date.now() + RECEIPT_MS);
    });
  };

  const write = (): void => {
    const paths = [...changed];
    changed.clear();
    try {
      const edits =
        node.state === 'open' ? paths.flatMap((path) => startsOf(path).flatMap((start) => editsAt(start, path))) : [];
      while (edits.length > 0) void node.write(edits.splice(0, BATCH_NOTES));
    } catch (cause) {
      logger.warn({ cause }, 'cannot note a delete under a moved prefix; repeat the delete in the space');
    }
    justMoved.clear();
  };

  changeListeners.add((path, before, after) => {
    if (path.startsWith(REGISTERED)) registered = undefined;
    if (registered?.size === 0 || isMarkPath(path)) return;
    // The replica is in the middle of a change. The notes still join its batch, before a sweep can prune the tombstones.
    if (changed.size === 0) queueMicrotask(write);
    changed.add(path);
    if (after.entries.some(isOfMove) && !before.entries.some(isOfMove)) justMoved.add(path);
  });
}
