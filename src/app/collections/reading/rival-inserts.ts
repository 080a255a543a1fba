/**
 * Finds the concurrent inserts of one id. They merge into one row, which links and counters rely on. But two users may have
 * meant different things, or have entered one amount twice. So that is a conflict, unless the rows are equal and have no amounts.
 *
 * Each insert leaves a dot on the row's `id`. Resolving removes all but one of them. It adds none, which would outlive a
 * concurrent delete.
 */
import { DEFAULT, isEntered, rankOf } from '../../../../crdts/causality/timestamp.ts';
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { endOfPrefix, type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import { type Entry, namesOf, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { ID_SUFFIX, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { isOfSeed } from '../../../../crdts/rows/seed-marker.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { chainOf } from '../../../../crdts/types/chains.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import { byPrecedence } from '../../../../crdts/types/register.ts';
import type { Table } from './table.ts';

/** Returns the dots that users' inserts have left on the row's `id`, the winner first. */
function insertsAt({ hub: { source } }: Table, map: Path): Entry[] {
  const ids = ofKind(source.entries(map + ID_SUFFIX), 'live');
  if (ids.length < 2) return [];
  return ids.filter((id) => isEntered(id) && !isOfSeed(source, map + ID_SUFFIX, id)).sort(byPrecedence);
}

/** Returns the number of the row's inserts if they conflict, and otherwise 0. */
export function rivalInsertCount(table: Table, id: string): number {
  const map = table.pathOf(id);
  const inserts = insertsAt(table, map);
  if (inserts.length < 2) return 0;
  const records = [...table.hub.source.scan(map, endOfPrefix(map))];
  const fields = Array.from(
    table.definition.columns.values(),
    ({ storedName, type }) => map + suffixOf(storedName, type),
  );
  const differs = ([path, entries]: (typeof records)[number]): boolean => {
    const [live, stock] = [ofKind(entries, 'live'), stockRecordAt(path)];
    if (!fields.some((field) => path.startsWith(field)) || (stock !== null && stock.line?.sign !== '+')) return false;
    // An insert writes each record at most twice.
    if (typeOf(path) === 'counter')
      return live.some((entry) => inserts.some((insert) => hasAmountOf(insert, entry, 2 * records.length)));
    const values = inserts.map((insert) => live.find((entry) => isOfInsert(insert, entry)));
    return new Set(values.map((entry) => entry && toByteString(entry.body))).size > 1;
  };
  return records.some(differs) ? inserts.length : 0;
}

/** The events of a leaf's batch have one timestamp, and those of a member's have consecutive ones. Only an insert writes defaults. */
const isOfInsert = (insert: Entry, { actor, n, time }: Entry): boolean =>
  actor === insert.actor &&
  n > insert.n &&
  (time === insert.time || time - insert.time === n - insert.n || rankOf(time) === DEFAULT);

/** A later addition replaces the insert's dot, and so its timestamp. The chain then counts if it began within `eventsMax` of the id. */
function hasAmountOf(insert: Entry, entry: Entry, eventsMax: number): boolean {
  const { actor, begin, plus, minus } = chainOf(entry);
  if (plus + minus === 0) return false;
  if (begin === entry.n) return isOfInsert(insert, entry);
  return actor === insert.actor && begin > insert.n && begin <= insert.n + eventsMax;
}

/** Returns the edits that end this conflict. Every replica keeps the winner, so concurrent calls never remove all dots. */
export function editsOfMerge(table: Table, id: string): Edit[] {
  const map = table.pathOf(id);
  const losers = insertsAt(table, map).slice(1);
  return losers.length === 0 ? [] : [replaceChunks(map + ID_SUFFIX, namesOf(losers))];
}
