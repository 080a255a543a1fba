/**
 * What a member does with the marks of deletes (crdts/deletes/mark.ts): it keeps them consistent, and purges what they cover. It
 * needs no schema. src/core/schema/deleting.ts draws the states of a deleted row.
 *
 * A *visit* looks at one key, after that has changed or when its time has come:
 *
 *     it finds                                                    it
 *     a compensating value of what a deletion has seen            adds that to the deletion
 *     a child that was moved out, or whose parent is restored     removes the child's mark, and then visits its children
 *     a root whose retention is over                              closes it, so that no replica restores it any more
 *     a final root                                                erases what it covers, with its documents and files
 *     a closed or final root whose grace period is over           erases all that its delete covers, and then its marks
 *
 * ⚑ purge-closed: a holder that is off may accept a restore or a move whenever it is on. So a root is closed once each holder
 * was heard after its retention, and erased once each has seen the closure. Members cannot wait for leaves like that, so the
 * grace period stands in for them. Only a *forced* purge does not wait: by `purge` with `force`, or beyond a limit.
 *
 * Everything here follows from stored state, so any member continues after a crash. Two that take the same step remove the same dots.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { Cover } from '../../../../crdts/deletes/cover.ts';
import type { ReadableRecords } from '../../../../crdts/deletes/covered-records.ts';
import { erasuresOf } from '../../../../crdts/deletes/erasing.ts';
import { addMark, changeState, type Deletion, deletionsIn, removeMarks } from '../../../../crdts/deletes/mark.ts';
import { isMarkPath, MARK_SUFFIX } from '../../../../crdts/deletes/mark-path.ts';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { keyPrefixOf, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { isCorruptionError } from '../../../../crdts/errors/corruption.ts';
import { type Entry, except, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Other } from '../../sync/tombstones/tombstones.ts';
import type { Horizon } from '../members/horizon.ts';
import { Heard } from '../retries/heard.ts';
import { additionsForCopies } from './covered-copies.ts';

/** How long a closed row stays stored, for a device that has restored or moved it offline. */
export const GRACE_MS = 60 * 86_400_000;

/** Beyond this many deleted rows of a collection, the oldest twentieth is purged by force. Children that went with a row do not count. */
export const DELETED_ROWS_MAX = 200_000;

/** The deletes of one id that are kept. Each read of the row decodes them all. */
export const DELETES_OF_AN_ID_MAX = 16;

/** The keys and records that one step handles: about 10 ms. */
const STEP_WORK = 200;
/** The further work for each new mark: its visit, and erasing more than one older key. Otherwise a writer could outrun the limits. */
const MARK_WORK = 3;
/** The further tombstones that one sweep examines: as many as a batch has records. */
const TOMBSTONES_MAX = 10_000;
/** Beyond this many changed keys, all marked keys are visited instead. */
const CHANGED_MAX = 100_000;
/** How much later than the previous holder each one erases, so that mostly one does. */
const TURN_MS = 60_000;
/** How often the roots are compared with the time. */
const LOOK_MS = 10_000;

export interface PurgerParts {
  readonly core: Core;
  readonly now: () => Now;
  readonly horizon: () => Horizon;
  /** The other holders, with their last known clocks. */
  readonly others: () => readonly Other[];
  readonly write: (edits: readonly Edit[]) => unknown;
  /** This member's position among the holders, or undefined if it is none. */
  readonly rank: () => number | undefined;
  /** See `Recovery.mayBeOutdated`. */
  readonly mayBeOutdated: (writtenMs: number) => boolean;
}

/** A key with roots: when this member got the last one, and when to visit it again. */
interface Root {
  readonly seenMs: number;
  readonly dueMs: number;
}

type Work = Generator<void, void>;

export class Purger {
  /** Returns the retention of a collection that the member knows. */
  retentionOf: (rowKey: string) => number | undefined = () => undefined;
  /** Whether the member knows the collection of a row, and has no row rules for it. */
  lacksRowRules: (rowKey: string) => boolean = () => false;
  /** The wall clock time since which a purge has been waiting for a holder. */
  waitingSinceMs: number | undefined;
  readonly #parts: PurgerParts;
  readonly #engine: Engine;
  readonly #stored: ReadableRecords;
  readonly #changed = new Set<Path>();
  /** The keys that have lost a deletion, with its id. Their children may have to lose it too. */
  readonly #lifted: (readonly [key: Path, id: string])[] = [];
  /** The keys that lack a cause or are corrupt. The next sweep visits them again. */
  readonly #postponed = new Set<Path>();
  /** By the prefix of their collection. */
  readonly #roots = new Map<Path, Map<Path, Root>>();
  /** The longer tasks, by name. They take turns, after the changed keys. */
  readonly #tasks = new Map<string, Work>();
  /** The horizon knows which events are stable only while a holder is away. */
  readonly #heard = new Heard();
  /** The work that new marks have added since the last commit. */
  #owedWork = 0;
  /** The records that it has changed since `takeTombstoneCount`. */
  #editCount = 0;
  #isPassDue = true;
  #lookedMs = 0;
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(parts: PurgerParts) {
    const { engine } = parts.core;
    this.#parts = parts;
    this.#engine = engine;
    this.#stored = {
      entries: (path) => engine.read(path).entries,
      *scan(start, end) {
        for (const [path, { entries }] of engine.records(start, end)) yield [path, entries];
      },
    };
  }

  /** Call for every change to a record. */
  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    if (!isMarkPath(path)) return this.#noteValue(path);
    const key = keyPrefixOf(path);
    const [had, has] = [deletionsIn(before), deletionsIn(after)];
    const isNew = (each: Deletion): boolean => !had.some(({ id, kind }) => id === each.id && kind === each.kind);
    if (has.some((each) => each.parent === undefined && isNew(each))) this.#stamp(key);
    if (has.length > had.length) this.#owedWork += MARK_WORK;
    for (const { id } of had) if (!has.some((each) => each.id === id)) this.#lifted.push([key, id]);
    // What this member does to a child follows from its parent, so a large delete needs no visit for each.
    const isOwnChange =
      except(after, before).some(({ actor }) => actor === this.#engine.actor) &&
      [...had, ...has].every(({ parent }) => parent !== undefined) &&
      has.length + had.length === 1;
    if (!isOwnChange) this.#note(key);
  }

  /** Until the index is complete, any key may have marks. The first pass then visits those that do. */
  #noteValue(path: Path): void {
    const { marks } = this.#engine;
    if (marks.isComplete && marks.has(path)) this.#note(keyPrefixOf(path));
  }

  #note(key: Path): boolean {
    if (this.#changed.size < CHANGED_MAX) this.#changed.add(key);
    else this.#isPassDue = true;
    return this.#changed.size < CHANGED_MAX;
  }

  /** The retention runs from now. A device may upload its delete after weeks, and the other users must still get all that time. */
  #stamp(key: Path): number {
    const seenMs = Math.max(0, Math.floor(this.#parts.now().wallMs));
    const writer = new Writer();
    writer.varint(seenMs);
    this.#engine.marks.setNote(key, withChecksum(writer.finish()));
    return seenMs;
  }

  /** Returns about how many tombstones it has left since the last call. Their collection must keep pace, or the disk would grow. */
  takeTombstoneCount(): number {
    const count = Math.min(this.#editCount, TOMBSTONES_MAX);
    this.#editCount -= count;
    return count;
  }

  /** Call when `retentionOf` may give other answers. */
  revisitAll(): void {
    this.#isPassDue = true;
  }

  // ---------------------------------------------------------------- steps

  /** Whether `step` has work. */
  get isDue(): boolean {
    return this.#changed.size + this.#lifted.length + this.#tasks.size > 0;
  }

  /** Whether `sweep` has work, whatever the time. */
  get needsSweep(): boolean {
    return (this.#isPassDue && this.#engine.marks.isComplete) || this.#postponed.size > 0;
  }

  /** No root is due before this wall clock time. It is undefined until all marked keys have been visited. */
  get dueMs(): number | undefined {
    if (this.#isPassDue || this.#tasks.has('all')) return undefined;
    return this.#roots.size === 0 ? Number.POSITIVE_INFINITY : this.#dueMs;
  }

  /** Call before each commit. A repair then mostly reaches other replicas with its cause, and purges keep pace with a writer. */
  committing(): void {
    const work = this.#owedWork;
    this.#owedWork = 0;
    this.step(work);
  }

  visitChanged(work = STEP_WORK): void {
    /** The last delete that still had marks. Finding one is slow beside many that were just removed, so that is not repeated. */
    let unfinished: string | undefined;
    // A new iterator would pass all deleted entries again.
    let keys = this.#changed.values();
    for (let left = work; left > 0; left--) {
      const key = keys.next().value;
      if (key !== undefined) {
        this.#changed.delete(key);
        this.#visit(key);
        continue;
      }
      const [parent, id] = this.#lifted.pop() ?? [];
      if (id === undefined) return;
      for (const child of this.#engine.marks.childrenOf(id, parent)) if (!this.#note(child)) break;
      keys = this.#changed.values();
      if (id === unfinished) continue;
      // After a whole restore, no key has that id any more.
      if (this.#engine.marks.childrenOf(id).next().done !== true) unfinished = id;
      else while (this.#lifted.at(-1)?.[1] === id) this.#lifted.pop();
    }
  }

  step(taskWork = STEP_WORK): void {
    this.visitChanged(Math.max(STEP_WORK, taskWork));
    const [[name, task] = []] = this.#tasks;
    if (name === undefined) return;
    for (let left = taskWork, current = name, work = task!; left > 0; left--) {
      if (this.#advance(work)) continue;
      this.#tasks.delete(current);
      const [next] = this.#tasks;
      if (next === undefined) return;
      [current, work] = next;
    }
  }

  /** A corrupt record ends the task. Its root is visited again. */
  #advance(work: Work): boolean {
    try {
      return work.next().done !== true;
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }

  #begin(name: string, work: () => Work): void {
    if (!this.#tasks.has(name)) this.#tasks.set(name, work());
  }

  sweep({ wallMs, monoMs }: Now): void {
    for (const key of this.#postponed) this.#note(key);
    this.#postponed.clear();
    if (this.#isPassDue && this.#engine.marks.isComplete && !this.#tasks.has('all')) {
      this.#isPassDue = false;
      const [first] = this.#engine.marks.keysUnder('');
      if (first !== undefined) this.#begin('all', () => this.#visitEach(this.#engine.marks.keysUnder('')));
    }
    if (this.#roots.size === 0) this.waitingSinceMs = undefined;
    // A few roots cost nothing to look at.
    const count = [...this.#roots.values()].reduce((sum, { size }) => sum + size, 0);
    if (count === 0 || (count > STEP_WORK && Math.abs(wallMs - this.#lookedMs) < LOOK_MS)) return;
    this.#lookedMs = wallMs;
    const due: Path[] = [];
    this.#dueMs = Number.POSITIVE_INFINITY;
    for (const roots of this.#roots.values())
      for (const [key, { dueMs }] of roots) {
        this.#dueMs = Math.min(this.#dueMs, dueMs);
        if (dueMs <= wallMs) due.push(key);
      }
    if (due.length === 0) return void (this.waitingSinceMs = undefined);
    this.#heard.update(this.#engine.clock, this.#parts.others(), monoMs);
    this.#begin('due', () => this.#visitEach(due));
  }

  *#visitEach(keys: Iterable<Path>): Work {
    for (const key of keys) yield this.#visit(key);
  }

  // ---------------------------------------------------------------- one key

  #visit(key: Path): void {
    try {
      const path = key + MARK_SUFFIX;
      // The mark of the parent may be among the events that have yet to arrive.
      if (this.#engine.causalContextOf(this.#engine.read(path), path)?.isEmpty === false) this.#postponed.add(key);
      const rank = this.#parts.rank();
      if (rank === undefined) return this.#setRoot(key, undefined);
      this.#repair(key);
      this.#visitRoots(key, rank);
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      this.#postponed.add(key);
    }
  }

  #repair(key: Path): void {
    const { marks } = this.#engine;
    if (marks.coverAt(key) === undefined) return;
    this.#write(additionsForCopies(this.#engine, marks.coverAt(key)!));
    if (this.#postponed.has(key)) return;
    const { deletions, voided } = marks.coverAt(key)!;
    const kept = deletions.filter(
      ({ id, parent }) => parent === undefined || this.#deletionAt(parent, id) !== undefined,
    );
    // An addition or a closure may also have outlived its deletion.
    const entries = except(
      ofKind(this.#stored.entries(key + MARK_SUFFIX), 'live'),
      kept.flatMap((each) => each.entries),
    );
    if (entries.length > 0 || voided.length > 0) this.#write([removeMarks(key, [{ entries }])]);
  }

  #deletionAt(key: Path, id: string): Deletion | undefined {
    return this.#engine.marks.coverAt(key)?.deletions.find((each) => each.id === id);
  }

  #rootsAt(key: Path): Deletion[] {
    return this.#engine.marks.coverAt(key)?.deletions.filter(({ parent }) => parent === undefined) ?? [];
  }

  #visitRoots(key: Path, rank: number): void {
    const roots = this.#rootsAt(key);
    if (roots.length === 0) return this.#setRoot(key, undefined);
    const seenMs = readChecksummed(this.#engine.marks.noteOf(key), (reader) => reader.varint()) ?? this.#stamp(key);
    let dueMs = Number.POSITIVE_INFINITY;
    for (const [at, root] of roots.entries()) {
      const isExcess = at < roots.length - DELETES_OF_AN_ID_MAX;
      dueMs = Math.min(dueMs, this.#visitRoot(key, root, seenMs, isExcess, rank));
    }
    this.#setRoot(key, { seenMs, dueMs });
  }

  /** Returns the wall clock time at which to visit it again. */
  #visitRoot(key: Path, root: Deletion, seenMs: number, isExcess: boolean, rank: number): number {
    const { now, mayBeOutdated } = this.#parts;
    const horizon = this.#parts.horizon();
    const { wallMs } = now();
    const isOwn = root.entries.some(({ actor }) => actor === this.#engine.actor);
    const turnMs = isOwn ? 0 : rank * TURN_MS;
    if (root.kind === 'erasing' || isExcess) {
      if (seenMs + turnMs <= wallMs) this.#beginErasing(key, root.id);
      return seenMs + turnMs;
    }
    if (root.kind === 'final' && !this.#isErased(key, root))
      this.#begin(`${key} ${root.id}`, () => this.#eraseRow(key, root.id));
    let dueMs: number;
    let closing: readonly Dot[] = root.entries;
    if (root.kind === 'final') {
      // Only a child can be moved out, and only totals tell a leaf which additions it has lost.
      const [child] = this.#engine.marks.childrenOf(root.id);
      dueMs = seenMs + (child === undefined && root.totals.length === 0 ? 0 : GRACE_MS);
    } else if (root.closure !== undefined) {
      dueMs = Math.max(seenMs, root.closure.atMs) + GRACE_MS;
      closing = [root.closure];
    } else {
      const retentionMs = this.retentionOf(nameAt(key, 0)) ?? root.retentionMs;
      // If this member's wall clock was behind when it got the mark, the device's is the better one, unless that is far ahead.
      dueMs = (root.atMs <= wallMs + retentionMs ? Math.max(seenMs, root.atMs) : seenMs) + retentionMs;
      closing = [];
    }
    if (dueMs + rank * TURN_MS > wallMs) return dueMs + rank * TURN_MS;
    const isHeard = horizon.heardMs >= dueMs && closing.every((dot) => this.#heard.has(dot) || horizon.isStable(dot));
    if (!isHeard) this.waitingSinceMs ??= wallMs;
    if (!isHeard || mayBeOutdated(root.atMs) || this.#postponed.has(key)) return dueMs;
    if (closing.length > 0) this.#beginErasing(key, root.id);
    else
      this.#write(addMark(key, { ...root, kind: 'closure', atMs: Math.floor(wallMs), seen: new Clock(), totals: [] }));
    return dueMs;
  }

  #setRoot(key: Path, root: Root | undefined): void {
    const collection = key.slice(0, key.lastIndexOf('/') + 1);
    const roots = this.#roots.get(collection) ?? new Map<Path, Root>();
    this.#dueMs = Math.min(this.#dueMs, root?.dueMs ?? this.#dueMs);
    if (root === undefined) roots.delete(key);
    else roots.set(key, root);
    if (roots.size === 0) this.#roots.delete(collection);
    else this.#roots.set(collection, roots);
    if (roots.size > DELETED_ROWS_MAX)
      this.#begin(collection, () => this.#force(roots, () => roots.size <= 0.95 * DELETED_ROWS_MAX));
  }

  // ---------------------------------------------------------------- erasing

  /** Purges the oldest deletes under these prefixes by force, until `isEnough` returns true. Returns false if there are none. */
  makeRoom(prefixes: readonly Path[], isEnough: () => boolean): boolean {
    const name = prefixes.join(' ');
    if (this.#tasks.has(name)) return true;
    // Keys that await a visit may be roots too. The task lists the roots at its first step, which follows the changed keys.
    const mayHaveAny = this.#tasks.has('all') || this.#changed.size > 0 || !this.#rootsUnder(prefixes).next().done;
    if (mayHaveAny) this.#begin(name, () => this.#force(this.#rootsUnder(prefixes), isEnough));
    return mayHaveAny;
  }

  *#rootsUnder(prefixes: readonly Path[]): Generator<readonly [Path, Root], void> {
    for (const roots of this.#roots.values())
      for (const root of roots) if (prefixes.some((prefix) => root[0].startsWith(prefix))) yield root;
  }

  *#force(roots: Iterable<readonly [Path, Root]>, isEnough: () => boolean): Work {
    for (const [key] of [...roots].sort(([, a], [, b]) => a.seenMs - b.seenMs)) {
      if (isEnough()) return;
      for (const { id } of this.#rootsAt(key)) yield* this.#eraseDelete(key, id);
      this.#changed.delete(key);
      this.#visit(key);
    }
  }

  #beginErasing(key: Path, id: string): void {
    this.#begin(`${key}${id}`, () => this.#eraseDelete(key, id));
  }

  #isErased(key: Path, root: Deletion): boolean {
    const isLeft = (each: Path, deletion: Deletion | undefined): boolean =>
      deletion !== undefined && this.#erasuresOf(each, deletion).next().done !== true;
    return (
      !isLeft(key, root) &&
      !this.#belongingsOf(key, root.id).some((each) => isLeft(each, this.#deletionAt(each, root.id)))
    );
  }

  #belongingsOf(key: Path, id: string): Path[] {
    const under = [...this.#engine.marks.keysUnder(`${key.slice(0, -1)}/`)];
    return under.filter(
      (each) => this.#deletionAt(each, id)?.parent === key && this.#deletionAt(each, id)?.reference === undefined,
    );
  }

  /** Erases a final root's own values, and its documents and files. The root's mark stays. */
  *#eraseRow(key: Path, id: string): Work {
    yield* this.#eraseKey(key, id, key, false);
    for (const each of this.#belongingsOf(key, id)) yield* this.#eraseKey(each, id, key, true);
  }

  /** Children go before their parent, whose mark they need. The state of the root keeps a concurrent restore from showing the rest. */
  *#eraseDelete(root: Path, id: string): Work {
    const { marks } = this.#engine;
    const deletion = this.#rootsAt(root).find((each) => each.id === id);
    if (deletion === undefined) return;
    const [child] = marks.childrenOf(id);
    if (deletion.kind === 'open' && child !== undefined) this.#write(changeState(root, deletion, 'erasing'));
    if (child !== undefined) yield* this.#eraseKey(root, id, undefined, false);
    const stack = [{ key: root, parent: undefined as Path | undefined, children: marks.childrenOf(id, root) }];
    const entered = new Set([root]);
    for (let top = stack.at(-1); top !== undefined; top = stack.at(-1)) {
      const next = top.children.next();
      if (next.done === true) {
        stack.pop();
        entered.delete(top.key);
        yield* this.#eraseKey(top.key, id, top.parent, true);
      } else if (!entered.has(next.value) && this.#isChild(next.value, id, top.key)) {
        entered.add(next.value);
        stack.push({ key: next.value, parent: top.key, children: marks.childrenOf(id, next.value) });
      }
    }
  }

  #isChild(key: Path, id: string, parent: Path): boolean {
    return this.#engine.marks.coverAt(key)?.deletions.some((each) => each.id === id && each.parent === parent) === true;
  }

  /** `parent` is that of the deletion. The key's own prefix stands for none. */
  *#eraseKey(key: Path, id: string, parent: Path | undefined, removesMark: boolean): Work {
    const find = (): Deletion | undefined =>
      this.#engine.marks
        .coverAt(key)
        ?.deletions.find((each) => each.id === id && (each.parent ?? key) === (parent ?? key));
    const deletion = find();
    if (deletion === undefined) return;
    let count = 0;
    // A small row goes in one step. Once its `id` is gone, nothing can bring back a large one.
    for (const edit of this.#erasuresOf(key, deletion)) {
      this.#write([edit]);
      if (++count > STEP_WORK) yield;
    }
    const rest = removesMark ? find() : undefined;
    if (rest !== undefined) {
      this.#write([removeMarks(key, [rest])]);
      // Its children have gone before it.
      if (this.#lifted.at(-1)?.[0] === key && parent !== undefined) this.#lifted.pop();
      if (this.#engine.marks.coverAt(key) === undefined && parent !== undefined) this.#changed.delete(key);
    }
    yield;
  }

  #erasuresOf(key: Path, deletion: Deletion): Generator<Edit, void> {
    return erasuresOf(this.#stored, new Cover(key, [deletion]));
  }

  #write(edits: readonly Edit[]): void {
    this.#editCount += edits.length;
    if (edits.length > 0) this.#parts.write(edits);
  }
}
