/**
 * Hands back a leaf's edits of a row that somebody else has deleted concurrently.
 *
 * A delete removes the values that it has seen. So the leaf's own values in a row with `~edited` and no `id` are exactly
 * the lost ones, whichever write reached a member first. Other replicas leave them to it (src/app/collections/writing/leftovers.ts).
 * A stock shows a lost addition only by its flag, and may lack `~edited`. stock-additions.ts has the amounts.
 *
 *     suspected ──the row lacks no cause──▶ copied ──accepted, and the member's data is here──▶ listed
 *                                              ├──refused or withheld, and so listed already──▶ forgotten
 *                                              └──the row returns with the value──▶ forgotten, also once listed
 *
 * An upload can overtake a long download that has the delete. So edits of rows also count as unsaved until a member has
 * delivered what it had when it connected.
 *
 * The batch stays accepted, and its other writes stand. A member without rules could not refuse it: it gets merged
 * batches, as do the other members, and cannot tell a deleted row from one that has yet to arrive without waiting for them.
 */
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { endOfName, endOfPrefix, parsePath, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { type Entry, ofKind, type StoredRecord } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { openPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { isSeal, isStockFlag } from '../../../../crdts/stocks/stock-records.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { isOn } from '../../../../crdts/types/toggle.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { batchOf, dotOfId, timeOf } from '../../cluster/notices.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { editsIn, encodeLostEdits, LOST_ROWS, type LostEdit, lostEditsAt } from './lost-rows.ts';
import type { Outcomes } from './outcomes.ts';
import type { RefusalInbox } from './refusal-inbox.ts';
import type { RoleParts } from '../role.ts';
import { StockAdditions } from '../stock/stock-additions.ts';
import { REFUSED, refusalsIn, ROW_DELETED } from './stored-refusals.ts';

export class LostEdits {
  readonly #parts: RoleParts;
  readonly #core: Core;
  readonly #refusals: RefusalInbox;
  readonly #outcomes: Outcomes;
  readonly #additions: StockAdditions;
  /** Earlier events are those of another store, whose writer id this one has got. */
  readonly #startTime: number;
  /** Rows by the paths of their maps. All but the touched ones have a key (lost-rows.ts). */
  readonly #touched = new Set<Path>();
  readonly #suspected = new Set<Path>();
  readonly #copied = new Map<Path, { readonly dots: Clock; readonly isDue: () => boolean }>();
  /** False while no row has had a key, which saves a first sync one lookup per row. */
  #mayHaveKeys: boolean;
  readonly #metLinks = new WeakSet<Link>();
  /** During such a download: the own events that set `~edited`. */
  #download: { readonly dots: Clock; readonly isDelivered: () => boolean } | null = null;

  constructor(parts: RoleParts, refusals: RefusalInbox, outcomes: Outcomes) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#refusals = refusals;
    this.#outcomes = outcomes;
    this.#additions = new StockAdditions(parts, (dots) => this.#watch(dots));
    this.#startTime = parts.isEphemeral ? 1_000 * Math.floor(parts.now().wallMs) : 0;
    for (const [key] of parts.core.engine.store.range(LOST_ROWS, endOfKeys(LOST_ROWS)))
      this.#suspected.add(key.slice(LOST_ROWS.length));
    this.#mayHaveKeys = this.#suspected.size > 0;
  }

  /** Call for every change to a record. A follower tab may edit a row after its delete has arrived. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    try {
      this.#additions.changed(path, before, after);
    } catch (error) {
      // The record has changed already, so the other components must still hear of it.
      if (!isCorruptionError(error)) throw error;
    }
    // `entries` would read the whole of a large counter.
    if (isStockFlag(path) && isSeal(path, after.entries)) this.#touched.add(path.slice(0, endOfName(path, 0) + 1));
    const suffix = path.endsWith(ID_SUFFIX) ? ID_SUFFIX : EDITED_SUFFIX;
    if (!path.endsWith(suffix) || path[0] === SYSTEM) return;
    const map = path.slice(0, -suffix.length);
    if (map.length === endOfName(path, 0) + 1) this.#touched.add(map);
  }

  /** Call after each event, and before each commit. */
  advance(): void {
    const { store } = this.#core.engine;
    this.#additions.advance();
    for (const link of this.#core.memberLinks) {
      if (!link.isReady || this.#metLinks.has(link)) continue;
      this.#metLinks.add(link);
      if (!link.toCome.isEmpty) unlessCorrupt(() => this.#keepUnsaved(link.peer.behind));
    }
    for (const map of this.#touched) {
      this.#touched.delete(map);
      const flag = this.#download && clockOf(this.#core.engine.storedRecord(map + EDITED_SUFFIX)?.entries ?? []);
      if (flag?.isEmpty === false && this.#outcomes.of(flag) === 'pending')
        unlessCorrupt(() => this.#keepUnsaved(flag));
      if (!this.#mayHaveKeys || store.get(LOST_ROWS + map) === undefined) {
        if (unlessCorrupt(() => this.#ownEditsAt(map).length === 0)) continue;
        this.#store(map, []);
      }
      this.#suspected.add(map);
    }
    // Rows mostly wait for the same thing, so each queue stops at the first that waits, and moves it to its end.
    for (const map of this.#suspected) {
      this.#suspected.delete(map);
      if (unlessCorrupt(() => this.#examine(map))) continue;
      this.#suspected.add(map);
      break;
    }
    for (const [map, wait] of this.#copied) {
      if (!this.#suspected.has(map) && wait.isDue() && unlessCorrupt(() => this.#list(map))) continue;
      this.#copied.delete(map);
      this.#copied.set(map, wait);
      break;
    }
    if (this.#download?.isDelivered()) {
      for (const map of this.#suspected) if (unlessCorrupt(() => this.#examine(map))) this.#suspected.delete(map);
      this.#outcomes.unlisted.removeAll(this.#download.dots);
      this.#download = null;
    }
  }

  #keepUnsaved(dots: Clock): true {
    const own = new Clock();
    dots.forEach((actor, from, to) => this.#parts.history?.runs.has(actor) && own.add(actor, from, to));
    const download = (this.#download ??= { dots: new Clock(), isDelivered: this.#watchDelivery() });
    for (const { actor, n, path } of this.#core.engine.walk(own, Infinity))
      if (path.endsWith(EDITED_SUFFIX))
        for (const clock of [download.dots, this.#outcomes.unlisted]) clock.add(actor, n);
    return true;
  }

  #has(path: Path): boolean {
    return hasValue(this.#parts.shown(path, this.#core.engine.read(path)));
  }

  /** Returns the leaf's values that a delete of the row has hidden. */
  #ownEditsAt(map: Path): LostEdit[] {
    const { core, replica } = this.#parts;
    if (!replica.reach.holds(map)) return [];
    // A new row with this id gets the other values, but has stocks of its own.
    if (this.#has(map + ID_SUFFIX))
      return this.#additions
        .flagsUnder(map)
        .filter((flag) => isSeal(flag, core.engine.read(flag).entries))
        .flatMap((flag) => this.#ownEditsIn(flag, core.engine.read(flag)));
    const isEdited = this.#has(map + EDITED_SUFFIX);
    // Without `~edited`, only additions by a stock's handle are edits of the row. Other values were written to a plain map.
    if (!isEdited && !this.#additions.under(map).some(({ wasInRow }) => wasInRow)) return [];
    return [...core.engine.records(map, endOfPrefix(map))]
      .filter(([path]) => isEdited || isStockFlag(path))
      .flatMap(([path, record]) => this.#ownEditsIn(path, record));
  }

  #ownEditsIn(path: Path, record: StoredRecord): LostEdit[] {
    const { history, shown } = this.#parts;
    const isOwn = ({ id }: LostEdit): boolean =>
      history?.runs.has(dotOfId(id)[0]) === true && timeOf(id) >= this.#startTime;
    const edits = editsIn(path, shown(path, record)).filter(isOwn);
    return isStockFlag(path) ? edits.flatMap((flag) => this.#withAdditions(flag)) : edits;
  }

  /** Returns a stock's flag, and for each line of its ledger the sum of the lost additions. Without those, returns nothing. */
  #withAdditions(flag: LostEdit): LostEdit[] {
    const sums = new Map<Path, { readonly id: string; readonly amount: number }>();
    for (const { id, line, amount } of this.#additions.under(flag.path)) {
      if (this.#outcomes.isHandedBack(eventsOf([{ id }]))) continue;
      sums.set(line, { id, amount: amount + (sums.get(line)?.amount ?? 0) });
    }
    const lines = Array.from(sums, ([path, { id, amount }]): LostEdit => {
      return { ...flag, path, id, fields: parsePath(path).fields, type: 'counter', value: encodeValue(amount) };
    });
    return lines.length === 0 ? [] : [flag, ...lines];
  }

  /** Brings the row's key up to date. Returns false while a part of its delete or insert may be missing. */
  #examine(map: Path): boolean {
    const { engine } = this.#core;
    const awaitsEvents = (path: Path): boolean => engine.causalContextOf(engine.read(path), path)?.isEmpty === false;
    if (awaitsEvents(map + ID_SUFFIX) || awaitsEvents(map + EDITED_SUFFIX) || this.#parts.contents.isDoubtful)
      return false;
    const edits = new Map(this.#ownEditsAt(map).map((edit) => [edit.id, edit]));
    const paths = new Set(Array.from(edits.values(), ({ path }) => path));
    const returned: string[] = [];
    const exists = this.#has(map + ID_SUFFIX);
    for (const edit of lostEditsAt(engine.store, map) ?? []) {
      // A follower tab may have added to the stock since the copy. The current sum includes the copied one.
      if (!edit.isListed && paths.has(edit.path) && stockRecordAt(edit.path) !== null) continue;
      const isDismissed = edit.isListed && engine.store.get(REFUSED + edit.id) === undefined;
      if (!(exists && this.#isBackInRow(edit))) {
        if (!isDismissed || edits.has(edit.id)) edits.set(edit.id, edit);
      } else if (edit.isListed) returned.push(edit.id);
    }
    if (returned.length > 0) this.#refusals.change(returned, []);
    this.#update(map, [...edits.values()]);
    return true;
  }

  /** The undo of a delete writes the values that it finds again, so they have new dots. */
  #isBackInRow(edit: LostEdit): boolean {
    const { engine } = this.#core;
    const { id, path, type } = edit;
    // A ledger outlives the row. Its lines count while their generation is open.
    const stock = stockRecordAt(path);
    if (stock !== null) return isOn(engine.read(openPath(stock.map, stock.generation)).entries, 0);
    if (type === 'counter') return engine.pathOf(...dotOfId(id)) !== null;
    const [{ value } = edit] = refusalsIn(engine.store, id, `${id}\0`);
    const isSame = ({ body }: Entry): boolean => type !== 'register' || toByteString(body) === toByteString(value);
    return ofKind(engine.read(path).entries, 'live').some(isSame);
  }

  #list(map: Path): true {
    // The refusal of an earlier addition has lowered the amount.
    const current = new Map(this.#ownEditsAt(map).map((edit) => [edit.id, edit]));
    const edits = (lostEditsAt(this.#core.engine.store, map) ?? []).filter(
      (edit) => !this.#outcomes.isHandedBack(eventsOf([edit])),
    );
    const added = edits.filter(({ isListed }) => !isListed).map((edit) => current.get(edit.id) ?? edit);
    const sizes = new Map<string, number>();
    for (const { id } of added) sizes.set(batchOf(id), (sizes.get(batchOf(id)) ?? 0) + 1);
    const refusal = {
      reason: ROW_DELETED,
      lacksRow: true,
      atMs: this.#parts.now().wallMs,
      batchCount: 1,
      missingCount: 0,
    };
    this.#refusals.change(
      [],
      added.map((edit) => ({ ...edit, ...refusal, batchSize: sizes.get(batchOf(edit.id)) as number })),
    );
    this.#update(
      map,
      edits.map((edit) => ({ ...edit, isListed: true })),
    );
    return true;
  }

  #update(map: Path, edits: readonly LostEdit[]): void {
    this.#store(map, edits.length === 0 ? null : edits);
    this.#copied.get(map)?.dots.forEach((actor, from, to) => this.#outcomes.unlisted.remove(actor, from, to));
    this.#copied.delete(map);
    const dots = eventsOf(edits.filter(({ isListed }) => !isListed));
    this.#outcomes.unlisted.addAll(dots);
    if (!dots.isEmpty) this.#copied.set(map, { dots, isDue: this.#watch(dots) });
  }

  /** Returns a test of whether these events have a verdict, and a member's data is here. It may have the row again. */
  #watch(dots: Clock): () => boolean {
    const [outcome, isDelivered] = [this.#outcomes.watch(dots), this.#watchDelivery()];
    return () => [isDelivered(), outcome() !== 'pending'].every(Boolean);
  }

  /** Returns a test of whether a member has delivered what it had at the first call. */
  #watchDelivery(): () => boolean {
    const awaited = new WeakMap<Link, Clock>();
    const hasDelivered = (link: Link): boolean => {
      if (!link.isReady) return false;
      if (!awaited.has(link)) awaited.set(link, link.toCome.clone());
      return !link.toCome.overlaps(awaited.get(link) as Clock);
    };
    return () => [...this.#core.memberLinks].filter(hasDelivered).length > 0;
  }

  #store(map: Path, edits: readonly LostEdit[] | null): void {
    const { store } = this.#core.engine;
    this.#mayHaveKeys = true;
    if (edits === null) store.delete(LOST_ROWS + map);
    else store.put(LOST_ROWS + map, encodeLostEdits(edits));
    this.#parts.replica.batches.isDirty = true;
  }
}

const hasValue = (entries: readonly Entry[]): boolean => entries.some(({ kind }) => kind === 'live');

function eventsOf(edits: readonly Pick<LostEdit, 'id'>[]): Clock {
  const dots = new Clock();
  for (const { id } of edits) dots.add(...dotOfId(id));
  return dots;
}

/** Returns false if `step` meets a corrupt record. The row then waits for the repair. */
function unlessCorrupt(step: () => boolean): boolean {
  try {
    return step();
  } catch (error) {
    if (!isCorruptionError(error)) throw error;
    return false;
  }
}
