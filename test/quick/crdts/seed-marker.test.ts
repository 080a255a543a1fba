/** Which ids and markers prove that a seeded row was deleted. A wrong yes would erase a row that nobody has deleted. */
import { expect, test } from 'vitest';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { keyPrefix, type Path, typed } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { hasOutlivedDelete, markerPathOf } from '../../../crdts/rows/seed-marker.ts';
import { encodeValue } from '../../../crdts/types/register.ts';

const MAP = typed(keyPrefix('kinds/food'), 'map');

const dot = (writer: string, n: number, time: number, value: string | number = 'food'): Entry => ({
  actor: writer.repeat(8) as Actor,
  n,
  time,
  kind: 'live',
  expires: 0,
  body: encodeValue(value),
});
const [annMarker, annId] = [dot('a', 1, 10, 'x'), dot('a', 2, 10)];
const [bobMarker, bobId] = [dot('b', 1, 20, 'y'), dot('b', 2, 20)];

test.each<[string, Entry[], Entry[], boolean]>([
  ['each seed has its id', [annMarker, bobMarker], [annId, bobId], false],
  ['one seed has lost its id', [annMarker, bobMarker], [bobId], true],
  ['one of two seeds with the same timestamp has lost its id', [annMarker, dot('b', 1, 10, 'y')], [annId], true],
  ['a member has rewritten an id', [annMarker, bobMarker], [dot('m', 9, 10), bobId], false],
  ['two members have rewritten a marker', [dot('m', 9, 10, 'x'), dot('n', 9, 10, 'x')], [annId], false],
  ['the row was inserted again', [annMarker, bobMarker], [dot('a', 7, 30), bobId], false],
  ['a move has copied it all in one batch', [dot('m', 2, 40, 'x'), dot('m', 3, 40, 'y')], [dot('m', 1, 40)], false],
  ["a device has marked a seed's row before its marker arrived", [annMarker, dot('b', 1, 20, 10)], [annId], false],
  ['an inserted row was marked and deleted', [dot('a', 5, 15, 10), bobMarker], [bobId], true],
])('%s', (_, markers, ids, isDeleted) => {
  const entries = (path: Path): Entry[] => (path === markerPathOf(MAP) ? markers : ids);
  expect(hasOutlivedDelete({ entries }, MAP)).toBe(isDeleted);
});
