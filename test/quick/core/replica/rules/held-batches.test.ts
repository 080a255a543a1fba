/** Which batch a value of an undo belongs to, once its leaf has dropped the tombstone before it. */
import { expect, test } from 'vitest';
import type { Actor } from '../../../../../crdts/causality/dot.ts';
import { defaultTime, restoredTime } from '../../../../../crdts/causality/timestamp.ts';
import { keyPrefix, type Path, typed } from '../../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES } from '../../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, suffixOf } from '../../../../../crdts/rows/row-layout.ts';
import { assignBatchTimes, batchesOf } from '../../../../../src/core/replica/rules/held-batches.ts';

const timeAt = (second: number): number => 1_700_000_000_000_000 + second * 1e6;
const [INSERT, OTHER_INSERT, EDIT, UNDO, LATER] = [0, 1, 2, 3, 4].map(timeAt) as [
  number,
  number,
  number,
  number,
  number,
];
const [RESTORED, RESTORED_OTHER] = [restoredTime(INSERT), restoredTime(OTHER_INSERT)];

const field = (row: string, name: string): Path => typed(keyPrefix(row), 'map') + suffixOf(name, 'register');
const mark = (row: string): Path => typed(keyPrefix(row), 'map') + EDITED_SUFFIX;
const register = (key: string): Path => typed(keyPrefix(key), 'register');

const entryOf = (kind: Entry['kind'], n: number, time: number): Entry => {
  return { kind, actor: 'leaf0001' as Actor, n, time, body: NO_BYTES, expires: 0 };
};

/** Takes each record's path, event number and timestamp. A 'ghost' is followed by its restored value. Returns event numbers. */
function batchesIn(...records: [Path, number, number, 'ghost'?][]): number[][] {
  const held = records.map(([path, n, time, kind]) => {
    const event = entryOf(kind ?? 'live', n, time);
    const entries = kind === 'ghost' ? [event, entryOf('live', n + 1, RESTORED)] : [event];
    return { record: { path, entries, causalContext: null }, event };
  });
  assignBatchTimes(held);
  return batchesOf(held).map((batch) => batch.map(({ event }) => event.n));
}

test('the undo of a cascade is one batch, with its defaults and a refilled reference', () => {
  const batches = batchesIn(
    [register('earlier'), 1, EDIT],
    [field('pins/p', 'task'), 3, RESTORED_OTHER],
    [field('tasks/a', 'colour'), 5, defaultTime(INSERT)],
    [field('tasks/a', 'count'), 6, UNDO, 'ghost'],
    [field('tasks/a', 'id'), 9, RESTORED],
    [field('comments/c', 'id'), 11, RESTORED_OTHER],
    [mark('tasks/a'), 13, UNDO],
    [register('later'), 15, LATER],
  );
  expect(batches).toEqual([[1], [3, 5, 6, 9, 11, 13], [15]]);
});

test('restored rows stay together if later edits have replaced their marks', () => {
  const batches = batchesIn(
    [field('tasks/a', 'id'), 2, RESTORED],
    [field('comments/c', 'id'), 4, RESTORED_OTHER],
    [field('tasks/a', 'title'), 7, LATER],
  );
  expect(batches).toEqual([[2, 4], [7]]);
});

test('undos of values outside rows are merged neither with each other nor with a later undo', () => {
  const batches = batchesIn(
    [register('a'), 2, RESTORED],
    [register('b'), 4, RESTORED_OTHER],
    [register('c'), 5, LATER, 'ghost'],
  );
  expect(batches).toEqual([[2], [4], [5]]);
});

test('the undo of an edit is not merged with a later undo that has replaced its mark', () => {
  const batches = batchesIn(
    [field('tasks/a', 'title'), 2, RESTORED],
    [field('tasks/a', 'colour'), 4, LATER, 'ghost'],
    [mark('tasks/a'), 6, LATER],
  );
  expect(batches).toEqual([[2], [4, 6]]);
});

test('a value outside rows does not join the restored row before it', () => {
  const batches = batchesIn([field('tasks/a', 'id'), 2, RESTORED], [register('b'), 5, RESTORED_OTHER]);
  expect(batches).toEqual([[2], [5]]);
});
