/**
 * The storage contract over a log and a tree: a commit is durable once the log has it, and is moved into the tree later, with many others.
 *
 *     put, delete         commit()          one frame at a time         synced          some time         moved
 *     ───────────▶ open ───────────▶ queued ──────────────────▶ writing ──────▶ logged ─────────▶ moving ──────▶ the tree
 *     a read asks  first             second                     third           …                 …              last
 *
 * Commits made while a frame is being written gather in `queued` and share the next one: one sync and one promise for all of them. All before the
 * tree is in memory, and bounded: what is not durable (`pendingBytes`) by those who await their commits or watch that number; what is logged by
 * `fileBytesMax` and `fileEntriesMax`. Beyond them commits wait for the move that is under way, so that a disk which cannot follow sets the pace.
 *
 * Always true: an entry in a newer part hides those in older parts, deletions too. ⚑ log-first: the log has on the disk whatever is
 * moved into the tree, and is written over only once the tree has it on the disk.
 *
 * Two kinds of commits go straight to the tree, once it has all that was logged before: the first ones, since who opens a store to write a few things
 * needs no log; and many large values, which a disk takes as fast there, and would have to write twice.
 */
import { HearsayError } from '../../../crdts/error.ts';
import { checkKey, KEY_BYTES_MAX, type Key, type RangeOptions } from '../../../crdts/store.ts';
import { idle, type Timer } from '../../system/timers.ts';
import type { Snapshot, Storage } from '../contract.ts';
import type { LogFiles } from './log-files.ts';
import { joined, newestOf, rangeOver, SnapshotWithLog } from './layers.ts';
import { moveInto, SLICE_ENTRIES, TURN_MS } from './checkpoint.ts';
import { NewRows } from './new-rows.ts';
import { type Entry, TOMBSTONE } from './overlay.ts';
import { Pending } from './pending.ts';
import type { LeftLog } from './recovery.ts';
import { storageClosed } from '../refusals.ts';
import { SpareLayers } from './spare-layers.ts';
import { commitFailure } from '../storage-errors.ts';
import type { Tree } from './tree.ts';
import { WriteLog } from './write-log.ts';

export interface LoggedSettings {
  readonly dir: string;
  /** Commits do not sync the log. */
  readonly isRelaxed: boolean;
  /** Runs once, after all is closed. `isWhole`: nothing has failed. */
  readonly afterClose: (isWhole: boolean) => Promise<void>;
  /** What the tree lacks of the last writer's log. */
  readonly left?: LeftLog | undefined;
  readonly pace?: Partial<LogPace> | undefined;
}

export interface LogPace {
  /** Commits of a writer that go straight to the tree. */
  readonly directCommits: number;
  /** So many bytes are moved at once, or what came in some time. More at once rewrites fewer pages; a start after a kill takes longer. */
  readonly moveBytes: number;
  /** Bytes in a file of the log beyond which commits wait for the move of the other one. Both are read at the next start, if this process is killed. */
  readonly fileBytesMax: number;
  /** The same in entries, of which half are moved at once: small ones take more time and memory than their bytes say. */
  readonly fileEntriesMax: number;
  readonly sliceEntries: number;
  /** What a move takes of a turn of the event loop. */
  readonly turnMs: number;
  /** A commit of so many bytes, and so many for each entry, goes straight to the tree. With less at once, LMDB looks long for free pages. */
  readonly largeBytes: number;
  readonly largeEntryBytes: number;
}

const PACE: LogPace = {
  directCommits: 8,
  moveBytes: 12 * 2 ** 20,
  fileBytesMax: 24 * 2 ** 20,
  fileEntriesMax: 200_000,
  sliceEntries: SLICE_ENTRIES,
  turnMs: TURN_MS,
  largeBytes: 4 * 2 ** 20,
  largeEntryBytes: 2 * 2 ** 10,
};

/** With more in a commit the log begins, however few commits there were. Not by bytes: a few large values would need twice their room. */
const DIRECT_ENTRIES_MAX = 400;

/** While what was left is moved, its file may be so many times as full: else the first commit after a crash could wait for all of it. */
const LEFT_RATIO = 4 / 3;

const KEYS_END: Key = '\u0100';

/** ms until what is logged is moved, however little it is. `relaxed` has it on the disk only then. */
const MOVE_MS = { strict: 10_000, relaxed: 1_000 } as const;

/** So many times as long more of each turn, when there is as much again to be moved. */
const MOVE_HASTE = 2;

/** To keep an entry in the tree takes more than its bytes. */
const TREE_RATIO = 1.5;

/** Batches that become durable together. All their commits return `promise`. */
interface Group {
  readonly entries: Pending;
  bytes: number;
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: HearsayError) => void;
}

export class LoggedStorage implements Storage {
  readonly kind = 'lmdb';
  readonly isCopying = true;
  readonly #tree: Tree;
  readonly #files: LogFiles;
  readonly #settings: Omit<LoggedSettings, 'left'>;
  readonly #pace: LogPace;
  #open = new Pending();
  #openBytes = 0;
  /** For batches, of which two are under way at most, and for what is logged. */
  readonly #spares = { batch: new SpareLayers(2), logged: new SpareLayers(1) };
  #queued: Group | undefined;
  #writing: Group | undefined;
  /** Durable and not in the tree, the newest last. Only the newest one changes; snapshots have the others. */
  #logged: Pending[] = [];
  #loggedBytes = 0;
  #loggedCount = 0;
  /** Written to the tree at this moment. */
  #moving: readonly Pending[] = [];
  #move: Promise<void> | undefined;
  /** Set as long as something is logged. */
  #timer: Timer | undefined;
  #isDue = false;
  #log: WriteLog | undefined;
  /** The tree has this frame, and all before it. */
  #has = 0;
  /** The last frame that the writer before has left. */
  #leftLast = 0;
  #commitCount = 0;
  #failure: HearsayError | undefined;
  #closing: Promise<void> | undefined;
  #tellCorruption!: (error: HearsayError) => void;
  readonly damage = new Promise<HearsayError>((resolve) => (this.#tellCorruption = resolve));
  readonly refuseDamaged: () => void;

  /** undefined: there were records when the store was opened, or too many came since. */
  #new: NewRows | undefined;

  /** Takes over the tree and the files, as `takeOver` has left them. */
  constructor(tree: Tree, files: LogFiles, { left, ...settings }: LoggedSettings) {
    this.#tree = tree;
    this.#files = files;
    this.#settings = settings;
    this.#pace = { ...PACE, ...settings.pace };
    this.refuseDamaged = () => tree.refuseDamaged();
    tree.whenCorrupt = (error) => {
      this.#fail(error);
      this.#tellCorruption(error);
    };
    if (left !== undefined) this.#goOnWith(left);
    else if (isEmpty(tree)) this.#new = new NewRows();
  }

  /** ⚑ log-first: in the same file, since the tree may lack frames of both. */
  #goOnWith(left: LeftLog): void {
    this.#log = new WriteLog(this.#files, this.#settings.isRelaxed, left);
    this.#has = left.has;
    this.#leftLast = left.last;
    this.#logged = [left.entries];
    this.#beginMove(this.#log, Promise.resolve(left.last), false);
  }

  /** A key that is written twice before it is durable counts twice. */
  get pendingBytes(): number {
    return this.#openBytes + (this.#queued?.bytes ?? 0) + (this.#writing?.bytes ?? 0);
  }

  // ---------------------------------------------------------------- reading

  get(key: Key): Uint8Array | undefined {
    if (this.#closing !== undefined) throw this.#closed();
    if (this.#new?.has(key) === true) return undefined;
    const value =
      this.#open.get(key) ??
      this.#queued?.entries.get(key) ??
      this.#writing?.entries.get(key) ??
      newestOf(this.#logged, key) ??
      newestOf(this.#moving, key);
    if (value !== undefined) return value === TOMBSTONE ? undefined : value;
    return this.#tree.get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<Entry> {
    if (this.#closing !== undefined) throw this.#closed();
    const pending = [this.#writing?.entries, this.#queued?.entries, this.#open].filter((layer) => layer !== undefined);
    return rangeOver(this.#tree, [...this.#moving, ...this.#logged, ...pending], start, end, options);
  }

  snapshot(): Snapshot {
    if (this.#closing !== undefined) throw this.#closed();
    const snapshot = this.#tree.snapshot();
    const layers = [...this.#moving, ...this.#freeze()];
    return layers.length === 0 ? snapshot : new SnapshotWithLog(snapshot, layers);
  }

  /** What is logged, as layers that do not change any more. */
  #freeze(): readonly Pending[] {
    const layers = this.#logged;
    if ((layers.at(-1)?.size ?? 0) === 0) return layers.slice(0, -1);
    // However many snapshots are made, there are few layers to look through: each is more than twice as large as the next.
    for (let [older, newer] = layers.slice(-2); newer !== undefined; [older, newer] = layers.slice(-2)) {
      if (older === undefined || older.size > 2 * newer.size) break;
      layers.splice(-2, 2, joined(older, newer));
    }
    const frozen = [...layers];
    layers.push(new Pending());
    return frozen;
  }

  // ---------------------------------------------------------------- writing

  put(key: Key, value: Uint8Array): void {
    this.#refuse();
    checkKey(key);
    this.#note(key);
    this.#open.put(key, value);
    this.#openBytes += key.length + value.length;
  }

  #note(key: Key): void {
    this.#new?.add(key);
    if (this.#new?.isOver === true) this.#new = undefined;
  }

  delete(key: Key): void {
    this.#refuse();
    if (key.length === 0 || key.length > KEY_BYTES_MAX) return;
    this.#open.put(key, TOMBSTONE);
    this.#openBytes += key.length;
  }

  commit(): Promise<void> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(refusal);
    const group = this.#open.size > 0 ? this.#enqueue() : (this.#queued ?? this.#writing);
    return group?.promise ?? Promise.resolve();
  }

  /** Moves the open batch into the queue, and wakes the queue when it sleeps. */
  #enqueue(): Group {
    const group = (this.#queued ??= newGroup(this.#open));
    if (group.entries !== this.#open) {
      group.entries.putAll(this.#open);
      this.#spares.batch.give(this.#open);
    }
    group.bytes += this.#openBytes;
    this.#open = this.#spares.batch.take();
    this.#openBytes = 0;
    this.#writeNext();
    return group;
  }

  /** Makes the next group durable, when there is one, none is under way, and the log has room. */
  #writeNext(): void {
    const group = this.#queued;
    if (group === undefined || this.#writing !== undefined) return;
    const isLarge = this.#isLarge(group);
    // What was logged before it comes first.
    if (isLarge && !this.#isInTree) return void this.#turn();
    if (!isLarge && !this.#hasRoomFor(group) && !this.#turn()) return;
    this.#queued = undefined;
    this.#writing = group;
    try {
      const written = this.#write(group);
      if (written === undefined) this.#written(group);
      else written.then(() => this.#written(group), this.#failed);
    } catch (error) {
      this.#failed(error);
    }
  }

  /** In the file that is written. An empty one takes any. */
  #hasRoomFor({ entries, bytes }: Group): boolean {
    const { fileBytesMax, fileEntriesMax } = this.#pace;
    const fileBytes = this.#log?.bytes ?? 0;
    const bytesMax = this.#has < this.#leftLast ? LEFT_RATIO * fileBytesMax : fileBytesMax;
    return fileBytes === 0 || (fileBytes + bytes <= bytesMax && this.#loggedCount + entries.size <= fileEntriesMax);
  }

  /** With `relaxed` nobody waits for the disk, and the tree would have him do so. */
  #isLarge({ entries, bytes }: Group): boolean {
    const { largeBytes, largeEntryBytes } = this.#pace;
    return !this.#settings.isRelaxed && bytes >= largeBytes && bytes >= largeEntryBytes * entries.size;
  }

  /** The tree has all that was logged. */
  get #isInTree(): boolean {
    return this.#log === undefined || this.#log.last === this.#has;
  }

  #write(group: Group): Promise<void> | undefined {
    const { entries, bytes } = group;
    this.#tree.refuseFull(TREE_RATIO * (this.#loggedBytes + bytes));
    if (this.#isLarge(group)) return this.#tree.write(entries.lent());
    if (this.#log !== undefined) return this.#log.append(entries.pack());
    const isFew = this.#commitCount++ < this.#pace.directCommits && entries.size <= DIRECT_ENTRIES_MAX;
    return isFew ? this.#tree.write(entries.lent()) : this.#begin(entries);
  }

  /** The commit with which the log begins is in the tree itself: from it on the tree says that it lacks something. */
  async #begin(entries: Pending): Promise<void> {
    const log = new WriteLog(this.#files, this.#settings.isRelaxed);
    await this.#files.open();
    await this.#tree.write(entries.lent(), log.note(0, 0));
    this.#log = log;
  }

  #written(group: Group): void {
    if (this.#writing !== group) return;
    this.#writing = undefined;
    if (this.#log !== undefined && this.#log.last > this.#has) this.#keep(group);
    this.#spares.batch.give(group.entries);
    group.resolve();
    this.#writeNext();
  }

  /** The log has it, and the tree has not. */
  #keep({ entries, bytes }: Group): void {
    this.#loggedBytes += bytes;
    this.#loggedCount += entries.size;
    if (this.#logged.length === 0) this.#logged.push(this.#spares.logged.take());
    const newest = this.#logged.at(-1) as Pending;
    newest.putAll(entries);
    newest.prepare();
    this.#timer ??= idle(setTimeout(() => this.#due(), MOVE_MS[this.#settings.isRelaxed ? 'relaxed' : 'strict']));
    this.#turnWhenDue();
  }

  // ---------------------------------------------------------------- into the tree

  #due(): void {
    this.#isDue = true;
    this.#turnWhenDue();
  }

  /** While a frame is being written, the files stay as they are. */
  #turnWhenDue(): void {
    if (this.#writing === undefined && (this.#isDue || this.#loggedShare >= 1)) this.#turn();
  }

  /** What is logged, of what is moved at once. */
  get #loggedShare(): number {
    return Math.max(this.#loggedBytes / this.#pace.moveBytes, (2 * this.#loggedCount) / this.#pace.fileEntriesMax);
  }

  /**
   * Begins to move what is logged, so that the log goes on in its other file. False: that one is still needed. `isEnd`: the tree will have everything.
   */
  #turn(isEnd = false): boolean {
    if (this.#move !== undefined || this.#failure !== undefined || this.#log === undefined) return false;
    this.#beginMove(this.#log, this.#log.turn(), isEnd);
    return true;
  }

  /** `synced`: the last frame of what is logged, once that is on the disk. */
  #beginMove(log: WriteLog, synced: Promise<number>, isEnd: boolean): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#isDue = false;
    this.#moving = this.#logged;
    this.#logged = [];
    this.#loggedBytes = 0;
    this.#loggedCount = 0;
    this.#move = this.#moveAll(log, synced, isEnd).then(() => {
      for (const layer of this.#moving) this.#spares.logged.give(layer);
      this.#moving = [];
      this.#move = undefined;
      this.#turnWhenDue();
      this.#writeNext();
    }, this.#failed);
  }

  async #moveAll(log: WriteLog, synced: Promise<number>, isEnd: boolean): Promise<void> {
    const last = await synced;
    const done = isEnd ? null : log.note(last, last);
    const { sliceEntries, turnMs } = this.#pace;
    // What comes meanwhile is in memory as well: the more there is, the less do others have their turns.
    const ofTurn = (): number => turnMs * (1 + MOVE_HASTE * this.#loggedShare);
    await moveInto(this.#tree, this.#moving, log.note(this.#has, last), done, sliceEntries, ofTurn);
    this.#has = last;
  }

  // ---------------------------------------------------------------- the end

  abandon(error: HearsayError): void {
    this.#fail(error);
  }

  readonly #failed = (cause: unknown): void => {
    this.#fail(cause instanceof HearsayError ? cause : commitFailure(this.#settings.dir, cause, this.pendingBytes));
  };

  #fail(failure: HearsayError): void {
    if (this.#failure !== undefined) return;
    this.#failure = failure;
    clearTimeout(this.#timer);
    this.#log?.forgetUnderWay();
    const groups = [this.#writing, this.#queued];
    this.#open = new Pending();
    this.#openBytes = 0;
    this.#queued = undefined;
    this.#writing = undefined;
    for (const group of groups) group?.reject(failure);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    // This much runs while `#closing` is still unset, so that the last commit is not refused.
    const committed = this.#failure === undefined ? this.commit() : undefined;
    try {
      await committed;
      if (this.#failure === undefined) await this.#drain();
    } finally {
      clearTimeout(this.#timer);
      await this.#move;
      for (const spares of Object.values(this.#spares)) spares.drop();
      await this.#tree.close();
      await this.#files.close();
      await this.#settings.afterClose(this.#failure === undefined);
    }
  }

  /** The tree has everything, and says so. Only then the log goes. */
  async #drain(): Promise<void> {
    if (this.#log === undefined) return;
    // One may begin as another ends.
    while (this.#failure === undefined && this.#move !== undefined) await this.#move;
    this.#turn(true);
    await this.#move;
    if (this.#failure !== undefined) throw this.#failure;
    await this.#files.close();
    await this.#files.remove();
  }

  #refuse(): void {
    const refusal = this.#refusal();
    if (refusal !== undefined) throw refusal;
  }

  #refusal(): HearsayError | undefined {
    return this.#closing === undefined ? this.#failure : this.#closed();
  }

  #closed(): HearsayError {
    return storageClosed(this.#settings.dir);
  }
}

function isEmpty(tree: Tree): boolean {
  try {
    for (const _ of tree.range('', KEYS_END, { limit: 1 })) return false;
    return true;
  } catch {
    // What is damaged is not empty. Who reads it next is told.
    return false;
  }
}

function newGroup(entries: Pending): Group {
  let resolve!: () => void;
  let reject!: (error: HearsayError) => void;
  const promise = new Promise<void>((whenDone, whenFailed) => {
    resolve = whenDone;
    reject = whenFailed;
  });
  return { entries, bytes: 0, promise, resolve, reject };
}
