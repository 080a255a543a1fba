/**
 * The *ledger* of a run of `testApp` lists every batch that was written in one space, and what members did with it. It
 * has nothing to do with the ledger of a stock. The checks of the laws (laws.ts) compare the stores with it.
 *
 * A `Batch` has one `Write` for each record that it changes. It gets into the ledger and changes there as follows:
 *
 * 1. `follow` records it when a store writes it. `record` does so for what a member writes without a store.
 * 2. A follower tab's batch has no dots yet. forwarded.ts calls `bind` when a leader tab has applied it.
 * 3. If a process crashes before the batch is durable, copy.ts calls `erase`, or `unbind` if its tab is still alive.
 * 4. validation-results.ts sets the flags that say whether members have stored or refused it.
 *
 * The ledger does not know what a device has listed as unsaved. work.ts tracks that for each device.
 *
 * The ledger is also the *reference*: `expected` computes what a record must read as if exactly some of the writes
 * count. It shares no code with the join or with compensating writes, so it does not share their faults. A write replaces the
 * writes that its device had seen. A counter is the sum of the additions that no reset had seen. For example:
 *
 * 1. Ann sets a title to "a" and then, offline, to "b".
 * 2. A member accepts the first batch and refuses the second.
 * 3. With only accepted batches counting, the title is "a", although no record holds that event any more.
 *
 * test/full/testing/app-laws.test.ts exercises the ledger through whole runs.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { parsePath, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { type Entry, namesOf, TOMBSTONE } from '../../../crdts/records/record.ts';
import { EDITED, ID, TRASHED } from '../../../crdts/rows/row-layout.ts';
import { stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { amountOf, isUndoTombstone, readUndoTombstone, type Spans } from '../../../crdts/types/counter-undo.ts';
import { byPrecedence } from '../../../crdts/types/register.ts';
import { restoredTime } from '../../../crdts/causality/timestamp.ts';
import type { Receipt } from '../../runtime/node/write.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { sourceOf } from '../../app/live/source.ts';
import { isPurging, isUnrecorded } from '../../app/live/unrecorded.ts';
import { sumOfAdditions } from './counter-sum.ts';
import { currentProcess, type Process } from './scheduler.ts';
import {
  isCounter,
  isDocument,
  isShareMove,
  nameOf,
  nameOfStock,
  NOTHING,
  shown,
  stockChangeOf,
  textOfSum,
} from './values.ts';
import type { WritingOwner } from '../../api/store/space/store-host.ts';

/** What one batch did to one record. */
export interface Write {
  readonly batch: Batch;
  readonly path: Path;
  readonly key: string;
  readonly fields: readonly string[];
  /** Its last event. For a follower tab, it is a placeholder until a leader has applied the batch. */
  entry: Entry;
  /** For a counter: the additions that an undo restores or takes back. */
  undos: readonly Spans[];
  /** The earlier writes of the record that the device had seen. */
  readonly seen: ReadonlySet<Write>;
  /** What the record read as on the device, before and after the batch. Both are texts of `shown` (values.ts). */
  readonly before: string;
  readonly after: string;
  /** For a counter: whether it was reset, and what was added after that. */
  readonly isReset: boolean;
  amount: bigint;
  /** A member has put it to the rules. */
  isValidated: boolean;
  /** A member has stored it, or has refused it. Both are true if two members have disagreed. */
  isStored: boolean;
  isRefused: boolean;
}

/**
 * A *move* changes the parent of a row. A delete may be refused together with an earlier move on its device (moves.ts):
 *
 * 1. Offline, Ann moves a task from project A to B, and then deletes A.
 * 2. A member refuses the move, so the task is in A again.
 * 3. The member refuses the delete too. Otherwise the task would be lost with A, which Ann never meant.
 */
export interface Move {
  readonly write: Write;
  /** The former parent is a row that the delete removes, or lies below one. */
  readonly isOut: boolean;
  /** The device has not moved the row again. */
  readonly isLast: boolean;
  /** The deleting tab knows which parent the row has left. */
  readonly isKnown: boolean;
}

export class Batch {
  readonly number: number;
  /** The name of the device or member, as reports show it. */
  readonly author: string;
  /** The device's clock after the write. */
  readonly clock: Clock;
  /**
   * Whether an undo history would record it. False for an undo, for a purge, and for what the library writes by itself,
   * such as the removal of a deleted row's leftovers.
   */
  readonly isRecorded: boolean;
  /** The app has called `purge` or `purgeMany`. */
  isPurge = false;
  /** The store or loaded space through which the app has written it. Loading a space again gives another. */
  source: object | undefined;
  /** The process that has made it. */
  readonly tab = currentProcess() as Process;
  /** The writes as the tab that made the batch saw them. */
  readonly intended: Write[] = [];
  /**
   * Those of `intended` that have made an event. It is the same array until `bind` finds out otherwise:
   *
   * 1. A follower tab removes a tag, while the leader tab removes it too.
   * 2. The leader then applies the follower's batch, and finds nothing left to remove.
   * 3. That write is in `intended`, but not here.
   */
  writes: Write[] = this.intended;
  /** False while it waits for a leader tab to give it its dots. */
  isApplied = true;
  /** It was lost in a crash, was rejected by the leader tab, or changed nothing there. */
  isErased = false;
  /** Its place in the order in which batches first got a validation result. */
  resultNumber: number | undefined;
  /** The wall clock time of that validation result. */
  resultMs: number | undefined;
  /** The rules have refused it. False if it was refused only with an earlier batch, or for a lost right. */
  isAgainstRules = false;
  /** If it deletes rows: the moves that it may depend on. */
  readonly moves: Move[] = [];
  /** For a delete: its device's last moves of the children that it erases. */
  readonly movesOfErased: Write[] = [];
  /** The clock of the first member that refused it, including the compensating writes. */
  compensation: Clock | undefined;

  constructor(number: number, author: string, clock: Clock, isRecorded: boolean) {
    this.number = number;
    this.author = author;
    this.clock = clock;
    this.isRecorded = isRecorded;
  }

  get isStored(): boolean {
    return this.writes.some((write) => write.isStored);
  }

  get isRefused(): boolean {
    return this.writes.some((write) => write.isRefused);
  }

  get isAccepted(): boolean {
    return this.isStored && !this.isRefused;
  }

  get name(): string {
    return `batch ${this.number} of ${this.author}`;
  }
}

/** Whether the write is to the flag that each edit of a row sets. */
export const isEditedFlag = ({ fields }: Write): boolean => fields.length === 1 && fields[0] === EDITED;
/** Whether the write inserts or erases a row. For an erase, `after` is `NOTHING`. */
export const isRowId = ({ fields }: Write): boolean => fields.length === 1 && fields[0] === ID;
const isTrashField = ({ fields }: Write): boolean => fields.length === 1 && fields[0] === TRASHED;
/** Whether the write puts a row in the trash. A restore writes false to the same field. */
export const isTrashing = (write: Write): boolean => isTrashField(write) && ![NOTHING, 'false'].includes(write.after);

const rowsErasedBy = ({ intended }: Batch): string[] =>
  intended.filter((write) => isRowId(write) && write.after === NOTHING).map(({ key }) => key);

/**
 * Whether `refused` is a refused delete of a row that `batch` erases too. The member's compensating write can then show the row
 * again on the device of `batch`, which leads to the known faults F13 and F56.
 */
export const wasRefusedDelete = (refused: Batch, batch: Batch): boolean =>
  refused.isRefused && rowsErasedBy(refused).some((key) => rowsErasedBy(batch).includes(key));

export const engineOf = (store: WritingOwner): Engine => hostOf(store).context?.observed?.engine as Engine;

/** Returns the entries of `after` that `before` lacks, oldest first. */
export function addedTo(before: readonly Entry[], after: readonly Entry[]): Entry[] {
  const old = namesOf(before);
  return after.filter(({ actor, n }) => !old.has(actor + n)).sort((a, b) => a.n - b.n);
}

export class Ledger {
  /** The writes of each record, in the order in which they were made. */
  readonly byPath = new Map<Path, Write[]>();
  /** Records that also change without a batch: by expiry, or by a delete that runs in slices. */
  readonly #untracked = new Set<Path>();
  /** The records that describe files. Members write those, so the reference does not know their values. */
  readonly files = new Set<Path>();
  readonly #byDot = new Map<string, Write>();
  #batches: Batch[] = [];
  #batchCount = 0;

  get batches(): readonly Batch[] {
    return this.#batches;
  }

  /** The keys that may have changed without a batch. */
  get untrackedKeys(): string[] {
    return Array.from(this.#untracked, (path) => parsePath(path).key);
  }

  writeOf({ actor, n }: Dot): Write | undefined {
    return this.#byDot.get(actor + n);
  }

  /**
   * Records the local writes of a store or space from now on, and calls `written` with each batch. With
   * `isOnlyCleanUp`, it records only those that an undo history would not. Returns a function that stops it.
   */
  follow(
    store: object,
    author: string,
    written: (batch: Batch, write: PromiseLike<Receipt>) => void,
    isOnlyCleanUp = false,
  ): () => void {
    const source = sourceOf(store);
    return source.onWrite((touched, write) => {
      if (isOnlyCleanUp && !isUnrecorded(source)) return;
      const batch = new Batch(
        this.#batchCount + 1,
        author,
        engineOf(source.store).clock.clone(),
        !isUnrecorded(source),
      );
      batch.source = source;
      batch.isPurge = isPurging(source);
      batch.isApplied = hostOf(source.store).unapplied === undefined;
      for (const [path, before] of touched)
        if (path[0] !== SYSTEM)
          this.#addWrite(batch, engineOf(source.store), path, before, hostOf(source.store).entries(path), write.dots);
      if (this.#addBatch(batch)) written(batch, write);
    });
  }

  /**
   * Calls `write`, with which a member changes `paths` by itself, and records that. Returns undefined if nothing has
   * changed.
   */
  record(engine: Engine, author: string, paths: readonly Path[], write: () => void): Batch | undefined {
    const before = new Map(paths.map((path) => [path, [...engine.read(path).entries]]));
    write();
    const batch = new Batch(this.#batchCount + 1, author, engine.clock.clone(), false);
    for (const [path, entries] of before) {
      const after = engine.read(path).entries;
      this.#addWrite(batch, engine, path, entries, after, addedTo(entries, after));
      // A member's discard removes only the values that it names. A value that it has left was not replaced, so it must
      // not count as seen.
      const seen = batch.writes.find((each) => each.path === path)?.seen as Set<Write> | undefined;
      for (const kept of isCounter(path) ? [] : after.flatMap((entry) => this.writeOf(entry) ?? [])) seen?.delete(kept);
    }
    return this.#addBatch(batch) ? batch : undefined;
  }

  /** Returns false, and adds nothing, if the batch has no writes. */
  #addBatch(batch: Batch): boolean {
    if (batch.writes.length === 0) return false;
    this.#batchCount++;
    this.#batches.push(batch);
    return true;
  }

  /** Adds a write to the batch, if it has added an entry at `path`. `dots` are the events of the whole batch. */
  #addWrite(
    batch: Batch,
    engine: Engine,
    path: Path,
    before: readonly Entry[],
    after: readonly Entry[],
    dots: readonly Dot[],
  ): void {
    const isMade = ({ actor, n }: Dot): boolean => dots.some((dot) => dot.actor === actor && dot.n === n);
    // For a large counter, `after` has only a made-up summary. The engine has the real entries.
    const stored = batch.isApplied && isCounter(path) ? engine.read(path).entries.filter(isMade) : undefined;
    const added = addedTo(before, stored ?? after);
    const entry = added.at(-1);
    // Entries that go without an event mean a delete in slices. That, or an expiry, changes the record later.
    if (entry === undefined ? after.length < before.length : entry.kind === 'live' && entry.expires !== 0)
      this.#untracked.add(path);
    if (entry === undefined) return;
    const coverage = engine.coverage(engine.read(path), path);
    const earlier = this.byPath.get(path) ?? [];
    const isReset = isCounter(path) && added.some((each) => each.kind === TOMBSTONE && !isUndoTombstone(each));
    const { key, fields } = parsePath(path);
    // A follower tab also sees its own earlier batches, which may have no dots yet.
    const isSeen = ({ batch: other, entry: { actor, n } }: Write): boolean =>
      (other.isApplied && coverage.has(actor, n)) || (!batch.isApplied && other.tab === batch.tab);
    const write: Write = {
      batch,
      path,
      key,
      fields,
      entry,
      undos: [],
      seen: new Set(earlier.filter(isSeen)),
      before: shown(path, before),
      after: shown(path, after),
      isReset,
      amount: isCounter(path) ? counterValue(after) - (isReset ? 0n : counterValue(before)) : 0n,
      isValidated: false,
      isStored: false,
      isRefused: false,
    };
    batch.writes.push(write);
    this.byPath.set(path, [...earlier, write]);
    if (batch.isApplied) this.#assignDots(write, added);
  }

  /** Notes the entries that the write has made in the store, so that `writeOf` finds it by their dots. */
  #assignDots(write: Write, added: readonly Entry[]): void {
    const last = added.at(-1) as Entry;
    write.entry = { ...last, body: Uint8Array.from(last.body) };
    write.undos = isCounter(write.path) ? added.filter(isUndoTombstone).map(readUndoTombstone) : [];
    // An undo's amount is what it names. The counter may have changed by less, if another undo has restored the same.
    if (write.undos.length > 0 && write.undos.length === added.filter(({ kind }) => kind === 'live').length)
      write.amount = write.undos.reduce((sum, undo) => sum + amountOf(undo), 0n);
    for (const { actor, n } of added) this.#byDot.set(actor + n, write);
  }

  /** Records the events that a leader tab has made for a batch. */
  bind(batch: Batch, added: ReadonlyMap<Path, readonly Entry[]>): void {
    this.unbind(batch);
    batch.isApplied = true;
    batch.writes = batch.intended.filter(({ path }) => added.get(path)?.length);
    for (const write of batch.writes) this.#assignDots(write, added.get(write.path) ?? []);
  }

  /**
   * Takes the dots from a batch whose leader tab has ended before they were durable. The next leader applies it again.
   */
  unbind(batch: Batch): void {
    batch.isApplied = false;
    for (const [dot, write] of this.#byDot) if (write.batch === batch) this.#byDot.delete(dot);
  }

  /** Forgets a batch that a crash took before it was durable. Its dots may be used again. */
  erase(batch: Batch): void {
    this.#batches = this.#batches.filter((other) => other !== batch);
    this.unbind(batch);
    batch.isErased = true;
    for (const { path } of batch.intended)
      this.byPath.set(path, this.byPath.get(path)?.filter((write) => write.batch !== batch) ?? []);
  }

  /**
   * Whether the reference knows the record's value. A document's chunks are compacted, and replicas move shares by
   * themselves.
   */
  isTracked(path: Path): boolean {
    return !this.#untracked.has(path) && !this.files.has(path) && !isDocument(path) && !isShareMove(path);
  }

  /**
   * Returns what the record may read as if only the writes that `counts` selects exist. There are several answers if
   * values tie in time. The actor breaks such a tie, but a value that a member has written again has another actor.
   */
  expected(path: Path, counts: (write: Write) => boolean): string[] {
    const writes = (this.byPath.get(path) ?? []).filter(counts);
    const replacing = isCounter(path) ? writes.filter(({ isReset }) => isReset) : writes;
    const left = writes.filter(
      (write) => !replacing.some((other) => other.seen.has(write) || alsoRemovesRestored(other, write)),
    );
    if (isCounter(path)) return [textOfSum(sumOfAdditions(writes, left))];
    const entries = left.map(({ entry }) => entry).filter(({ kind }) => kind === 'live');
    if (parsePath(path).type !== 'register' || entries.length === 0) return [shown(path, entries)];
    const latest = entries.toSorted(byPrecedence)[0]?.time;
    return entries.filter(({ time }) => time === latest).map((entry) => shown(path, [entry]));
  }

  /** Describes the first record of `data` that differs from the reference. Returns undefined if none does. */
  difference(data: ReadonlyMap<Path, string>, counts: (write: Write) => boolean): string | undefined {
    for (const path of new Set([...this.byPath.keys(), ...data.keys()])) {
      if (!this.isTracked(path)) continue;
      const [actual, expected] = [data.get(path) ?? NOTHING, this.expected(path, counts)];
      if (!expected.includes(actual))
        return `${nameOf(path)} is ${actual}, but the accepted batches give ${expected[0]}`;
    }
    return undefined;
  }
}

/**
 * Whether the first write removes `restored` although it has not seen it. Members do that (late-removals.ts):
 *
 * 1. A task has the tag "x". Ann deletes the task and undoes that, which restores "x" under a new dot.
 * 2. Bob has seen neither. He edits the task to remove "x", which removes only the old dot.
 * 3. A member validates Bob's edit after Ann's undo, and removes the restored "x" too.
 */
function alsoRemovesRestored({ batch, entry, key, path, seen, isValidated }: Write, restored: Write): boolean {
  if (entry.kind !== TOMBSTONE || isCounter(path) || batch.author === restored.batch.author) return false;
  // The batch that is being validated has no number yet, and comes after all that have one.
  const resultNumber = batch.resultNumber ?? (isValidated ? Infinity : 0);
  return (
    (restored.batch.resultNumber ?? Infinity) < resultNumber &&
    batch.writes.some((write) => write.key === key && isEditedFlag(write) && write.after !== NOTHING) &&
    [...seen].some((original) => restoredTime(original.entry.time) === restored.entry.time)
  );
}

/** The number of writes that `describe` lists. */
const LISTED_MAX = 6;

/** Describes a batch for the report of a run, such as `inserts tasks/7, title = "a"`. */
export function describe({ writes }: Batch): string {
  const rows = new Map(writes.filter(isRowId).map((write) => [write.key, write.after === NOTHING]));
  const texts = writes.flatMap((write) => {
    const { path, key, after, amount, isReset } = write;
    if (isRowId(write)) return `${after === NOTHING ? 'deletes' : 'inserts'} ${key}`;
    if (isEditedFlag(write) || rows.get(key) === true) return [];
    const name = rows.has(key) ? nameOf(path).slice(key.length + 1) : nameOf(path);
    if (isTrashField(write)) return `${isTrashing(write) ? 'trashes' : 'unmarks'} ${key}`;
    const stock = stockRecordAt(path);
    if (stock?.line) {
      const change = stockChangeOf(path, Number(amount));
      if (change === 0) return [];
      return `${change > 0 ? `adds ${change} to` : `takes ${-change} of`} ${nameOfStock(stock.map)}`;
    }
    if (stock !== null && write.before === after) return [];
    if (isDocument(path)) return `edits ${name}`;
    if (isCounter(path) && !isReset) return `${name} += ${amount}`;
    return after === NOTHING ? `removes ${name}` : `${name} = ${after}`;
  });
  const all = [...new Set(texts)];
  return all.slice(0, LISTED_MAX).join(', ') + (all.length > LISTED_MAX ? `, and ${all.length - LISTED_MAX} more` : '');
}
