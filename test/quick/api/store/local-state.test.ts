/** The records of a leaf's local state. Tabs of released versions share them, so the expected ids and fields never change. */
import { expect, test } from 'vitest';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { StoredState } from '../../../../src/api/store/space/local-state.ts';
import { BLANK, type StoredRefusal } from '../../../../src/core/cluster/notices.ts';
import type { LocalItems, Refusals } from '../../../../src/api/access/local.ts';

const [key, atMs, bytes] = ['tasks/t', 7, Uint8Array.of(1, 2)];
const name = '0000000000001-0000000000000002-0000000000003';
const file = 'c'.repeat(32);
const description = { file, name: 'a', type: 'text/plain', size: 1, hash: 'b'.repeat(64), storedMs: 1 };

const CASES: { readonly [K in keyof LocalItems]: [LocalItems[K], Partial<StoredRefusal> & { id: string }] } = {
  titles: [
    { key: 'tasks/', titles: [['t', 'Tea']] },
    { id: '~titles-2051856585-3181564507', value: encodeValue([['t', 'Tea']]) },
  ],
  moved: [
    { key, atMs, bytes, isComplete: false, isReturned: true },
    { id: '~moved-077546e55cdd4f72', atMs, value: bytes, missingCount: 1, reason: 'returned' },
  ],
  undone: [
    { key, atMs, field: 'project', parent: 'p' },
    {
      id: '~undone-077546e55cdd4f72',
      atMs,
      fields: ['project'],
      value: encodeValue('p'),
      isDropped: false,
      reason: 'The row was deleted.',
    },
  ],
  lost: [
    { key, name, field: 'title', text: 'Tea' },
    { id: `~lost-${name}`, fields: ['title'], value: encodeValue('Tea') },
  ],
  orphan: [
    { key, name, reason: 'Gone.', digest: '12' },
    { id: `~${name}`, reason: 'Gone.', slot: '12' },
  ],
  file: [
    { key, name: file, atMs, description },
    { id: `~${file}`, atMs, value: encodeValue(description), isDropped: false },
  ],
};
const KINDS = Object.keys(CASES) as (keyof LocalItems)[];

const recordOf = (kind: keyof LocalItems): StoredRefusal => ({ ...BLANK, key: CASES[kind][0].key, ...CASES[kind][1] });

function stateOf(kind: keyof LocalItems, records: readonly StoredRefusal[]): StoredState<keyof LocalItems> {
  const between: Refusals['between'] = (start, end) => records.filter(({ id }) => id >= start && id < end);
  return new StoredState({ between } as Refusals, kind);
}

test.each(KINDS)('%s: an item is stored as released versions store it', (kind) => {
  const [item, { atMs = expect.any(Number) }] = CASES[kind];
  expect(stateOf(kind, []).recordOf(item)).toMatchObject({ ...recordOf(kind), atMs });
});

test.each(KINDS)('%s: only the items of this kind are read', (kind) => {
  expect(stateOf(kind, KINDS.map(recordOf)).all()).toEqual([CASES[kind][0]]);
});

test.each(KINDS)('%s: a corrupt item is left out', (kind) => {
  const state = stateOf(kind, [{ ...BLANK, id: CASES[kind][1].id, reason: 'Corrupt.' }]);
  expect([state.all(), state.get(CASES[kind][0].key)]).toEqual([[], undefined]);
});
