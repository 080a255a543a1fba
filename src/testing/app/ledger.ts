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
 * writes that its device had seen. A counter is the sum of the additions that no reset had seen. deletes.ts says which writes
 * a delete hides. For example:
 *
 * 1. Ann sets a title to "a" and then, offline, to "b".
 * 2. A member accepts the first batch and refuses the second.
 * 3. With only accepted batches counting, the title is "a", although no record holds that event any more.
 *
 * test/full/testing/app-laws.test.ts exercises the ledger through whole runs.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import { storedOf } from '../../../crdts/deletes/cover.ts';
import type { Mark } from '../../../crdts/deletes/mark.ts';
import { isMarkPath, MARK_SUFFIX } from '../../../crdts/deletes/mark-path.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { keyPrefixOf, parsePath, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { type Entry, except, namesOf, ofKind, TOMBSTONE } from '../../../crdts/records/record.ts';
import { EDITED, ID, TRASHED } from '../../../crdts/rows/row-layout.ts';
import { isLedgerPath, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { amountOf, isUndoTombstone, readUndoTombstone } from '../../../crdts/types/counter-undo.ts';
import { byPrecedence } from '../../../crdts/types/register.ts';
import type { Receipt } from '../../runtime/node/write.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { sourceOf } from '../../app/live/source.ts';
import { isPurging, isUnrecorded } from '../../app/live/unrecorded.ts';
import { ListItems } from '../kit/list-items.ts';
import { sumOfAdditions } from './counter-sum.ts';
import { markingOf, markingsInForce } from './deletes.ts';
import { deletionsAt, idPathOf, isListed, isMain, isSameDeletion, marksIn, type Read } from './stored-marks.ts';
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
import { type Marking, Batch, type Write } from './batch.ts';

/** Whether the write is to the flag that each edit of a row sets. */
export const isEditedFlag = ({ fields }: Write): boolean => fields.length === 1 && fields[0] === EDITED;
/** Whether the write inserts or erases a row. */
export const isRowId = ({ fields }: Write): boolean => fields.length === 1 && fields[0] === ID;
/** Whether the write is to the field with which a restore shows that it has failed. */
export const isRestoredFlag = ({ fields }: Write): boolean => fields.length === 1 && fields[0] === TRASHED;

const hidesRow = ({ hides }: Marking): boolean => [...hides].some(isRowId);

/** Returns the keys of the rows that the batch deletes, with their children. */
export const deletedBy = ({ intended }: Batch): string[] =>
  intended.filter(({ marks }) => marks.some((each) => each.kind === 'open' && hidesRow(each))).map(({ key }) => key);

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
  readonly #items = new ListItems();
  #batches: Batch[] = [];
  #batchCount = 0;

  get batches(): readonly Batch[] {
    return this.#batches;
  }

  get markings(): Marking[] {
    return [...this.byPath].flatMap(([path, writes]) => (isMarkPath(path) ? writes.flatMap(({ marks }) => marks) : []));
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
      const before = new Map(Array.from(touched, ([path, entries]) => [path, storedOf(entries)]));
      const read: Read = (path) => storedOf(hostOf(source.store).entries(path));
      this.#addWrites(batch, engineOf(source.store), before, read, write.dots, (path) => [
        touched.get(path) ?? [],
        hostOf(source.store).entries(path),
      ]);
      if (this.#addBatch(batch)) written(batch, write);
    });
  }

  /**
   * Calls `write`, with which a member changes `paths` by itself, and records that. Returns undefined if nothing has
   * changed.
   */
  record(
    engine: Engine,
    author: string,
    paths: readonly Path[],
    write: () => void,
    isPurge = false,
  ): Batch | undefined {
    const read: Read = (path) => engine.read(path).entries;
    const before = new Map(paths.map((path) => [path, [...read(path)]]));
    write();
    const batch = new Batch(this.#batchCount + 1, author, engine.clock.clone(), false);
    batch.isPurge = isPurge;
    const dots = [...before].flatMap(([path, entries]) => addedTo(entries, read(path)));
    this.#addWrites(batch, engine, before, read, dots, (path) => [before.get(path) ?? [], read(path)]);
    return this.#addBatch(batch) ? batch : undefined;
  }

  /** Returns false, and adds nothing, if the batch has no writes. */
  #addBatch(batch: Batch): boolean {
    if (batch.writes.length === 0) return false;
    this.#batchCount++;
    this.#batches.push(batch);
    return true;
  }

  /**
   * Adds a write for each record to which the batch has added an entry. `before` and `read` have the covered entries too, and
   * `shownAt` returns what was shown before and after. `dots` are the events of the whole batch.
   */
  #addWrites(
    batch: Batch,
    engine: Engine,
    before: ReadonlyMap<Path, readonly Entry[]>,
    read: Read,
    dots: readonly Dot[],
    shownAt: (path: Path) => readonly [readonly Entry[], readonly Entry[]],
  ): void {
    const isMade = ({ actor, n }: Dot): boolean => dots.some((dot) => dot.actor === actor && dot.n === n);
    const changes = [...before].flatMap(([path, old]) => {
      if (path[0] === SYSTEM) return [];
      // For a large counter, a host has only a made-up summary. The engine has the real entries.
      const stored = batch.isApplied && isCounter(path) ? engine.read(path).entries.filter(isMade) : read(path);
      const added = addedTo(old, stored);
      const entry = added.at(-1);
      // Entries that go without an event mean a delete in slices. That, or an expiry, changes the record later.
      if (entry === undefined ? read(path).length < old.length : entry.kind === 'live' && entry.expires !== 0)
        this.#untracked.add(path);
      return entry === undefined ? [] : { path, old, added, entry };
    });
    // A mark hides the writes that precede it in its batch, and those that follow it spare what it hides.
    for (const { path, old, added, entry } of changes.sort((a, b) => a.entry.n - b.entry.n)) {
      const isReset = isCounter(path) && added.some((each) => each.kind === TOMBSTONE && !isUndoTombstone(each));
      const { key, fields } = parsePath(path);
      const [shownBefore, shownAfter] = shownAt(path);
      const known = this.#knownAt(batch, engine, path);
      const isMark = isMarkPath(path);
      // A later delete of the batch may hide the write already.
      const after = except(ofKind([entry], 'live'), shownAfter).length > 0 && !isCounter(path) ? [entry] : shownAfter;
      const sum = counterValueOr0(path, read(path)) - counterValueOr0(path, old);
      const texts = isMark
        ? [textOfMarks(old), textOfMarks(read(path))]
        : [shown(path, shownBefore), shown(path, after)];
      const [oldValue, newValue] = texts.map((text) => (text === NOTHING ? undefined : text));
      const write: Write = {
        batch,
        path,
        key,
        fields,
        entry,
        undos: [],
        seen: new Set(isMark ? known : this.#replacedAmong(known, batch, engine, old, read)),
        isMark,
        marks: [],
        unmarks: [],
        before: oldValue ?? NOTHING,
        after: newValue ?? NOTHING,
        item: this.#items.describe(path, oldValue, newValue),
        isReset,
        amount: isReset ? (batch.isPurge ? 0n : counterValue(ofKind(added, 'live'))) : sum,
        isValidated: false,
        isStored: false,
        isRefused: false,
      };
      if (isMark) this.#noteMarks(write, engine, old, read);
      batch.writes.push(write);
      this.byPath.set(path, [...(this.byPath.get(path) ?? []), write]);
      if (batch.isApplied) this.#assignDots(write, added);
    }
  }

  /** Returns the writes of a record that the batch's tab has seen. A follower tab also sees its own, which may have no dots yet. */
  #knownAt(batch: Batch, engine: Engine, path: Path): Write[] {
    const coverage = engine.coverage(engine.read(path), path);
    return (this.byPath.get(path) ?? []).filter(
      ({ batch: other, entry: { actor, n } }) =>
        (other.isApplied && coverage.has(actor, n)) || (!batch.isApplied && other.tab === batch.tab),
    );
  }

  /** A purge replaces only what its delete hides, and any other write only what no delete hides, unless it updates a deleted row. */
  #replacedAmong(known: readonly Write[], batch: Batch, engine: Engine, old: readonly Entry[], read: Read): Write[] {
    if (known[0] === undefined || isLedgerPath(known[0].path)) return [...known];
    const { path } = known[0];
    const key = keyPrefixOf(path);
    const [live, removed] = [ofKind(read(path), 'live'), ofKind(except(old, read(path)), 'live')];
    const isErased = (parts: readonly Mark[]): boolean =>
      !live.some((each) => isListed(parts, each)) && (isCounter(path) || removed.some((each) => isListed(parts, each)));
    const isUpdated = (parts: readonly Mark[]): boolean =>
      batch.isRecorded &&
      removed.some((each) => isListed(parts, each)) &&
      ofKind(read(idPathOf(key)), 'live').every((each) => isListed(parts, each));
    // The write itself may have made a deletion void.
    const deletions = deletionsAt((each) => (each === path ? old : read(each)), key).filter((parts) =>
      batch.isPurge ? isErased(parts) : !isUpdated(parts),
    );
    const markings = (deletions.length === 0 ? [] : this.#knownAt(batch, engine, key + MARK_SUFFIX))
      .flatMap(({ marks }) => marks)
      .filter((each) => deletions.some(([mark]) => isSameDeletion(mark, each)));
    // The library removes only the values that it names.
    const kept = batch.isRecorded || isCounter(path) ? [] : live.map((entry) => this.writeOf(entry));
    return known.filter(
      (write) => markings.some(({ hides }) => hides.has(write)) === batch.isPurge && !kept.includes(write),
    );
  }

  #noteMarks(write: Write, engine: Engine, old: readonly Entry[], read: Read): void {
    const { batch, path, seen } = write;
    const removed = marksIn(except(old, read(path)));
    write.unmarks = [...seen]
      .flatMap(({ marks }) => marks)
      .filter((each) => removed.some((mark) => isSameDeletion(mark, each) && mark.kind === each.kind));
    const paths = [...this.byPath.keys()].filter((each) => each !== path && each.startsWith(keyPrefixOf(path)));
    const known = new Map(paths.map((each) => [each, this.#knownAt(batch, engine, each)]));
    const writeOf = (entry: Entry): Write | undefined =>
      this.writeOf(entry) ?? [...known.values()].flat().findLast((each) => except([entry], [each.entry]).length === 0);
    const state = { read, known, writeOf };
    write.marks = marksIn(except(read(path), old)).map((mark) => markingOf(write, mark, state, write.unmarks));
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
    if (isMarkPath(path)) return [NOTHING];
    const writes = (this.byPath.get(path) ?? []).filter(counts);
    const markings = isLedgerPath(path) ? [] : this.markingsAt(path, counts);
    const left = this.#leftAt(path, counts).filter((write) => !markings.some(({ hides }) => hides.has(write)));
    if (isCounter(path)) return [textOfSum(sumOfAdditions(writes, left))];
    const entries = left.map(({ entry }) => entry).filter(({ kind }) => kind === 'live');
    if (parsePath(path).type !== 'register' || entries.length === 0) return [shown(path, entries)];
    const latest = entries.toSorted(byPrecedence)[0]?.time;
    return entries.filter(({ time }) => time === latest).map((entry) => shown(path, [entry]));
  }

  /** Returns the writes of a record that count, and that none of those replaces. Deletes may hide them. */
  #leftAt(path: Path, counts: (write: Write) => boolean): Write[] {
    const writes = (this.byPath.get(path) ?? []).filter(counts);
    const replacing = isCounter(path) ? writes.filter(({ isReset }) => isReset) : writes;
    return writes.filter((write) => !replacing.some((other) => other.seen.has(write)));
  }

  /** Returns the markings that are in force at the key of this path. */
  markingsAt(path: Path, counts: (write: Write) => boolean): Marking[] {
    const writes = this.byPath.get(keyPrefixOf(path) + MARK_SUFFIX);
    return writes === undefined ? [] : markingsInForce(writes.filter(counts), (each) => this.#leftAt(each, counts));
  }

  /** Describes the first record of `data` that differs from the reference. Returns undefined if none does. */
  difference(
    data: ReadonlyMap<Path, string>,
    counts: (write: Write) => boolean,
    isSkipped?: (path: Path) => boolean,
  ): string | undefined {
    for (const path of new Set([...this.byPath.keys(), ...data.keys()])) {
      if (!this.isTracked(path) || isSkipped?.(path)) continue;
      const [actual, expected] = [data.get(path) ?? NOTHING, this.expected(path, counts)];
      if (!expected.includes(actual))
        return `${nameOf(path)} is ${actual}, but the accepted batches give ${expected[0]}`;
    }
    return undefined;
  }
}

const counterValueOr0 = (path: Path, entries: readonly Entry[]): bigint =>
  isCounter(path) ? counterValue(entries) : 0n;

/** What the register of a key's marks reads as, for a `Write`. A redo writes another mark with the same text. */
export function textOfMarks(entries: readonly Entry[]): string {
  const kinds = marksIn(entries).filter(isMain);
  return kinds.length === 0
    ? NOTHING
    : `the marks ${kinds
        .map(({ kind }) => kind)
        .sort()
        .join(', ')}`;
}

function describeMarks({ key, marks, unmarks }: Write): string {
  const [mark] = marks;
  if (mark === undefined) return `${unmarks.length === 0 ? 'tidies the marks of' : 'unmarks'} ${key}`;
  if (mark.kind === 'open') return `${hidesRow(mark) ? 'deletes' : 'marks'} ${key}`;
  return `${{ final: 'purges', erasing: 'purges by force', addition: 'hides more of', closure: 'closes' }[mark.kind]} ${key}`;
}

/** The number of writes that `describe` lists. */
const LISTED_MAX = 6;

/** Describes a batch for the report of a run, such as `inserts tasks/7, title = "a"`. */
export function describe({ writes }: Batch): string {
  const rows = new Map(writes.filter(isRowId).map((write) => [write.key, write.after === NOTHING]));
  const texts = writes.flatMap((write) => {
    const { path, key, after, amount, isReset } = write;
    if (isRowId(write)) return `${after === NOTHING ? 'erases' : 'inserts'} ${key}`;
    if (write.isMark) return describeMarks(write);
    if (isEditedFlag(write) || isRestoredFlag(write) || rows.get(key) === true) return [];
    if (write.item !== undefined) return write.item === '' ? [] : `writes ${write.item}`;
    const name = rows.has(key) ? nameOf(path).slice(key.length + 1) : nameOf(path);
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
