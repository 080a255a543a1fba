/**
 * Decides what an undelete brings back. docs/reference/BACKUP-DETAILS.md#what-counts-as-missing has the rules for users.
 *
 * A key was deleted if it has lost all records that it had, whatever was added to it since. A row of a collection was
 * deleted if it has lost its `id`, which only an insert writes. What is absent inside any other key is taken for an edit.
 *
 * The edits are those of an undo (crdts/records/restore.ts). A restored value loses to any concurrent write, and a restored counter
 * names the additions that it brings back. So two members may restore the same record.
 *
 * A counter's additions are compared as *spans* of its *chains*. crdts/types/counter-undo.ts explains both.
 */
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { isNewer } from '../../../../crdts/deadlines/deadline.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';
import { documentOf, markerPath } from '../../../../crdts/documents/chunk-path.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, keyPrefixOf, nameAt, type Path, TYPE_BYTES, typeOf } from '../../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, ofKind } from '../../../../crdts/records/record.ts';
import { restoreCounter, restoreRival, restoreSpans, restoreValue } from '../../../../crdts/records/restore.ts';
import { ID_SUFFIX, PURGED_SUFFIX, REMAINS_SUFFIXES, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import { REFUSED_OFFSET, type Span, spansOf } from '../../../../crdts/types/counter-undo.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { overwrite, registerValue, rivals } from '../../../../crdts/types/register.ts';
import { turnOff } from '../../../../crdts/types/toggle.ts';
import { compensatingValueIn } from '../../../core/replica/rules/compensation/compensation-notes.ts';
import type { RecordReader } from '../../files/stored-contents.ts';

type Read = RecordReader['entries'];

export const idPathOf = (key: Path): Path => key + TYPE_BYTES.map + ID_SUFFIX;

/** A `leftover` has internal fields of a row but no `id`. A purge leaves that, and so does a write to a deleted row. */
export function kindOf(key: Path, read: Read): 'row' | 'leftover' | 'plain' {
  const id = registerValue(read(idPathOf(key)), 0);
  if (typeof id === 'string' && nameAt(key, 0).endsWith(`/${id}`)) return 'row';
  const remains = REMAINS_SUFFIXES.map((suffix) => key + TYPE_BYTES.map + suffix);
  return id === undefined && remains.some((path) => isPresent(path, read(path), 0)) ? 'leftover' : 'plain';
}

/**
 * Whether restoring this record would delete a row. The purge flag is never restored, because members would delete the
 * children of a row that has it. So a purged row returns to the trash. The trash field is restored only if the row
 * `isMissing`, because a row that exists must not move to the trash.
 */
function wouldDelete(path: Path, isMissing: boolean): boolean {
  const map = keyPrefixOf(path) + TYPE_BYTES.map;
  return path === map + PURGED_SUFFIX || (!isMissing && path === map + TRASHED_SUFFIX);
}

/** Returns the edit that stops the purge of a row whose `id` comes back. */
function purgeEndOf(path: Path, live: RecordReader): Edit[] {
  const flag = keyPrefixOf(path) + TYPE_BYTES.map + PURGED_SUFFIX;
  return path === idPathOf(keyPrefixOf(path)) && hasData(live, flag) ? [turnOff(flag)] : [];
}

/** Whether a record had data and still has. A counter must still have some of the same additions. */
export function survives(path: Path, before: readonly Entry[], read: Read): boolean {
  const now = read(path);
  if (!isPresent(path, before, 0) || !isPresent(path, now, 0)) return false;
  if (before === now || typeOf(path) !== 'counter') return true;
  const { counted } = spansOf(before);
  return counted.length === 0 || counted.some(containedIn(additionsIn(now, read)));
}

/** Whether restoring the record adds its amount to one from after the delete. */
export const isSummed = (path: Path, backup: RecordReader, live: RecordReader): boolean =>
  hasBegunAgain(path, backup.entries(path), live) || meetsNewAmount(path, backup, live);

/**
 * Whether a counter's new amount may be its total, entered again, so that restoring the record would count that twice.
 * It cannot be if it has the opposite sign, like -3 after 100.
 */
export function mayCountTwice(path: Path, backup: RecordReader, live: RecordReader): boolean {
  if (stockRecordAt(path) !== null) return false;
  if (meetsNewAmount(path, backup, live)) return true;
  if (!hasBegunAgain(path, backup.entries(path), live)) return false;
  // The counter of a Redis integer is only a part of its amount.
  if (hasInteger(backup.entries(path.slice(0, -1) + TYPE_BYTES.register))) return true;
  return counterValue(backup.entries(path)) * counterValue(live.entries(path)) > 0n;
}

/** Whether the counter or stock that `before` belongs to has begun again, so that restoring it adds two amounts. */
function hasBegunAgain(path: Path, before: readonly Entry[], live: RecordReader): boolean {
  const stock = stockRecordAt(path);
  if (stock !== null) return new Ledger(live, stock.map).amount > 0n;
  if (typeOf(path) !== 'counter') return false;
  // Compensating values do not count here. A counter of which they explain only a part gets the rest twice.
  const [had, has] = [spansOf(before).counted, spansOf(live.entries(path)).counted];
  return had.length > 0 && has.length > 0 && !had.some(containedIn(has));
}

/**
 * Whether the record is a counter or an integer register, and `live` has the other of the two from a later write. Redis clients
 * read their sum.
 */
function meetsNewAmount(path: Path, backup: RecordReader, live: RecordReader): boolean {
  const type = typeOf(path);
  if (type !== 'counter' && type !== 'register') return false;
  const [register, counter] = [path.slice(0, -1) + TYPE_BYTES.register, path.slice(0, -1) + TYPE_BYTES.counter];
  if (type === 'counter')
    return isNewer(live.entries(register), backup.entries(register)) && hasInteger(live.entries(register));
  return (
    isPresent(counter, live.entries(counter), 0) &&
    !survives(counter, backup.entries(counter), (each) => live.entries(each)) &&
    hasInteger(backup.entries(register))
  );
}

function hasInteger(register: readonly Entry[]): boolean {
  const value = registerValue(register, 0);
  return typeof value !== 'object' && /^-?\d+$/.test(String(value));
}

/** Whether the record is the flag of a stock that exists in `live`. */
export function isCountedAgain(path: Path, live: RecordReader): boolean {
  const stock = stockRecordAt(path);
  return stock?.line === null && new Ledger(live, stock.map).exists;
}

/** Whether the key of the record at `path` has become one of another type. */
export const isRetyped = (live: RecordReader, path: Path): boolean =>
  !hasData(live, path.slice(0, keyPrefixOf(path).length + 1)) && hasData(live, keyPrefixOf(path));

/** Whether the key of `path`, which is a present record of the backup, was deleted since. */
export function wasDeleted(path: Path, backup: RecordReader, live: RecordReader): boolean {
  const key = keyPrefixOf(path);
  if (isRetyped(live, path)) return false;
  if (kindOf(key, (each) => backup.entries(each)) === 'row') return !hasData(live, idPathOf(key));
  for (const [each, now] of live.scan(key, endOfPrefix(key)))
    if (isPresent(each, now, 0) && survives(each, backup.entries(each), (at) => live.entries(at))) return false;
  return true;
}

/** Expired data counts: nobody has deleted it. */
export function hasData(records: RecordReader, prefix: Path): boolean {
  for (const [path, entries] of records.scan(prefix, endOfPrefix(prefix))) if (isPresent(path, entries, 0)) return true;
  return false;
}

/**
 * Returns the edits that bring back what the present record `before` has and `live` lacks. Unless the key `isMissing`, a
 * document that exists gets nothing, because its compaction removes chunks too.
 */
export function editsFor(path: Path, before: readonly Entry[], live: RecordReader, isMissing: boolean): Edit[] {
  const now = live.entries(path);
  const type = typeOf(path);
  if (type === 'counter') return counterEdits(path, before, (each) => live.entries(each));
  const document = documentOf(path);
  if (document !== null) {
    if (!isMissing && hasData(live, markerPath(document, 'root'))) return [];
    const known = new Set(ofKind(now, 'live').map(({ body }) => toByteString(body)));
    return ofKind(before, 'live')
      .filter(({ body }) => known.size < known.add(toByteString(body)).size)
      .map(({ body }) => replaceChunks(path, new Set(), body));
  }
  if (isPresent(path, now, 0) || wouldDelete(path, isMissing)) return [];
  const values = rivals(before, 0).slice(0, type === 'register' ? undefined : 1);
  // The record lives as long as its longest-lived dot, which need not be among these.
  const expires = expiryOf(before);
  // The newest `id` decides which deletes a later restore undoes, and a restored value would lose to a covered one.
  if (path === idPathOf(keyPrefixOf(path)) && ofKind(storedOf(now), 'live').length > 0)
    return [overwrite(path, values[0]!.body, expires), ...purgeEndOf(path, live)];
  const edits = values.map((entry, at) => (at === 0 ? restoreValue : restoreRival)(path, { ...entry, expires }));
  return [...edits, ...purgeEndOf(path, live)];
}

function counterEdits(path: Path, before: readonly Entry[], read: Read): Edit[] {
  const now = read(path);
  const { counted, cancelled } = spansOf(before);
  if (counted.length === 0) return isPresent(path, now, 0) ? [] : restoreCounter(path, before);
  const isHeld = containedIn(additionsIn(now, read));
  return restoreSpans(path, { counted: counted.filter((span) => !isHeld(span)), cancelled });
}

/** Returns a function that tells whether one of the `held` spans has all additions of a span. */
function containedIn(held: readonly Span[]): (span: Span) => boolean {
  const byTotal = new Map<string, Span[]>();
  for (const span of held) byTotal.set(totalOf(span), [...(byTotal.get(totalOf(span)) ?? []), span]);
  return (span) => byTotal.get(totalOf(span))?.some(([, , , from, to]) => from <= span[3] && span[4] <= to) === true;
}

const totalOf = ([actor, begin, total]: Span): string => `${actor} ${begin} ${total}`;

/**
 * Returns the spans of a counter, and the additions that its compensating values stand for. A member writes a compensating value when its rules
 * refuse a reset: a chain of its own with the lost amount (src/core/replica/rules/compensation/counters.ts).
 */
function additionsIn(counter: readonly Entry[], read: Read): Span[] {
  const { counted } = spansOf(counter);
  const ends = new Map(counted.map((span) => [totalOf(span), span[4]]));
  const originals = counted.flatMap(([actor, begin, total, from, to]): Span[] => {
    const side = (['plus', 'minus'] as const)[total];
    const compensatingValue = compensatingValueIn(read, { actor, n: begin });
    if (side === undefined || !compensatingValue?.stretch) return [];
    const { original, stretch } = compensatingValue;
    // A compensating write subtracts the part that an accepted, concurrent reset has removed from the original.
    const subtracted = ends.get(totalOf([actor, begin, total + REFUSED_OFFSET, 0, 0])) ?? 0;
    const start = stretch.from[side] + Math.max(from, subtracted);
    // The member may have made further additions in the compensating value's chain.
    const end = Math.min(stretch.from[side] + to, stretch.to[side]);
    return [[original.actor, original.n, total, start, end]];
  });
  return [...counted, ...originals];
}
