/**
 * The laws of the model of reading.ts. They compare a replica with what users did.
 *
 *     converges   Replicas with one clock store and show the same.
 *     deleted     A row that a delete showed returns only by a restore or a concurrent move out.
 *     fresh       So does each of its values. A late write may show in the next row with that id.
 *     whole       A row shows all of its insert, and all that was written for it.
 *     kept        A restore brings back everything, an add beats a removal, and a move out saves a row.
 *     no loss     Each write is shown or listed at its author, unless a user has seen it and then ended it.
 *     reported    Two inserts of one id with amounts are a conflict.
 *     free        The id and the unique value of a row that is not shown can be used.
 *     steady      Only a delete takes a project away.
 *     freed       Once all have synced, waited and dismissed, only what is shown is stored (histories.ts).
 *     counted     Running totals give the same amounts as single additions.
 *     stock       A stock is never negative, and counts only the changes that were made to it.
 *     unique      The member shows a unique value twice only after one of the events of `mayDuplicate`.
 */
import {
  at,
  type Entry,
  flagOf,
  isAddition,
  isBookkeeping,
  isInsertedTwice,
  isMark,
  isSameBatch,
  KEYS,
  keysOf,
  sumOf,
  uncoveredTotal,
  viewOf,
  without,
} from './reading.ts';
import { type Batch, headsOf, isCodeFree, isFree, type Replica, unsavedOf } from './writing.ts';

type Law = readonly [name: string, holds: boolean];

/** Returns the names of the laws that `r` breaks after a step from `before`. */
export function brokenLaws(r: Replica, before: Replica, replicas: readonly Replica[]): string[] {
  const batches = r.log.slice(before.log.length);
  const { keys } = viewOf(r.store);
  const hasDeleted = batches.some(({ deletes, kind }) => deletes.length > 0 || kind === 'erase');
  const laws: Law[] = [
    ['converges', replicas.every((other) => other.clock.join() !== r.clock.join() || isAlike(other, r))],
    ['free', without(KEYS, keys).every((key) => isFree(r, key))],
    ['free', keys.some((key) => viewOf(r.store).codeOf(key) === 'x') || isCodeFree(r, 'x')],
    ['steady', hasDeleted || viewOf(before.store).keys.every((key) => key[0] !== 'p' || keys.includes(key))],
    ['unique', r.me !== 0 || staysUnique(before, batches)],
    ...lawsOfRows(r),
    ...lawsOfAmounts(r),
  ];
  return laws.filter(([, holds]) => !holds).map(([name]) => name);
}

const isAlike = (a: Replica, b: Replica): boolean =>
  a.store.length === b.store.length &&
  without(a.store, b.store).length === 0 &&
  KEYS.every((key) => viewOf(a.store).referenceOf(key) === viewOf(b.store).referenceOf(key));

function lawsOfRows(r: Replica): Law[] {
  const view = viewOf(r.store);
  const { shown, keys } = view;
  const ended = r.log.flatMap(({ ends }) => ends);
  const deletes = r.log.flatMap((batch) => batch.deletes);
  const written = r.log.flatMap(({ adds }) => adds).filter((entry) => !isMark(entry) && !isAddition(entry));
  const writes = without(written, ended);
  const overwritten = r.log.flatMap(({ kind, ends }) => (kind === 'dismiss' ? [] : ends));
  // A move saves a row only while its `id` is stored. Once that is purged, the old parent's delete takes its children again.
  const remaining = without(written, overwritten).filter((entry) => entry.field !== 'id' || r.store.includes(entry));
  // A delete that is not undone takes its entries, except those of rows that were moved out meanwhile.
  const takenBy = (part: 'showed' | 'knew'): Entry[] =>
    deletes.flatMap((mark) =>
      ended.includes(mark) ? [] : keysOf(remaining, mark).flatMap((key) => at(mark[part], key)),
    );
  const [taken, untaken] = [takenBy('showed'), without(writes, takenBy('knew'))];
  const spared = untaken.filter((entry) => entry.generation === undefined || flagOf(untaken, entry));
  const unshown = without(written, [...shown, ...overwritten]);
  const excused = [...shown, ...unsavedOf(r), ...deletes.flatMap(({ showed }) => showed)];
  const isWhole = (id: Entry): boolean =>
    !unshown.some((entry) => isSameBatch(entry, id) || entry.meantFor?.includes(id)) &&
    at(shown, id.key, 'name').length > 0 &&
    (id.key[0] === 'p' || keys.includes(view.parentOf(id.key)!));
  const isOrphan = (key: string): boolean => view.parentOf(key) !== undefined && !keys.includes(view.parentOf(key)!);
  const expected = KEYS.filter((key) => (at(spared, key, 'id').length > 0 || keys.includes(key)) && !isOrphan(key));
  const countedInserts = (key: string): number =>
    at(spared, key, 'id').filter((id) => at(spared, key, 'count').some((count) => isSameBatch(count, id))).length;
  return [
    ...shown.map((entry): Law => [entry.field === 'id' ? 'deleted' : 'fresh', !taken.includes(entry)]),
    ['whole', shown.filter(({ field }) => field === 'id').every(isWhole)],
    ['kept', expected.every((key) => without(at(spared, key), shown).length === 0)],
    ['reported', expected.every((key) => countedInserts(key) < 2 || isInsertedTwice(r.store, key))],
    ['no loss', without(writes, excused).every((entry) => entry.by !== r.me || isBookkeeping(entry))],
  ];
}

function lawsOfAmounts(r: Replica): Law[] {
  const { shown, uncovered } = viewOf(r.store);
  const resets = r.log.flatMap((batch) => batch.resets);
  const isCounted = (head: Entry): boolean => {
    const reset = Math.max(0, ...resets.map(([chain, total]) => (chain === head.chain ? total : 0)));
    return uncoveredTotal(r.store, head, reset) === sumOf(uncovered.filter(({ chain }) => chain === head.chain));
  };
  const changes = shown.filter(({ generation, meantFor }) => generation !== undefined && meantFor !== undefined);
  return [
    ['counted', headsOf(r).every(isCounted)],
    ['stock', KEYS.every((key) => sumOf(at(shown, key, 'added')) >= sumOf(at(shown, key, 'taken')))],
    ['stock', changes.every(({ meantFor }) => meantFor!.some((id) => shown.includes(id)))],
  ];
}

/**
 * No rule can refuse these, so `duplicates` reports the result. An insert may adopt late work. The undo of an insert
 * may uncover a value that had lost a conflict. A revert writes an old reference or value with a new dot.
 */
const mayDuplicate = ({ kind, adds }: Batch): boolean =>
  kind === 'insert' ? !adds.some(({ field }) => field === 'code') : kind === 'delete' || kind === 'revert';

/** A refused batch counts together with its revert. */
function staysUnique(before: Replica, batches: readonly Batch[]): boolean {
  let { store } = before;
  let hadDuplicate = viewOf(store).hasDuplicate;
  return batches.every((batch, index) => {
    store = [...without(store, batch.removes), ...batch.adds];
    if (batches[index + 1]?.kind === 'revert') return true;
    const isNew = viewOf(store).hasDuplicate && !hadDuplicate;
    hadDuplicate = viewOf(store).hasDuplicate;
    return !isNew || mayDuplicate(batch);
  });
}
