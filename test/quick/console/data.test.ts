/** The logic of the console's Data and Why pages, without a browser. */
import { expect, test } from 'vitest';
import type { Client, Found, Value } from '../../../src/api/client/index.ts';
import { EVENTS_MAX, follow } from '../../../src/console/data/live.ts';
import { type Listing, readPage } from '../../../src/console/data/paging.ts';
import { paramsOf, placeOf } from '../../../src/console/data/place.ts';
import { byName, draftOf, ttlOf, valueOf } from '../../../src/console/data/text.ts';
import { findConflicts } from '../../../src/console/why/conflicts.ts';

test('a value that is opened and saved unchanged stays the same', () => {
  const texts = ['', '12', 'a\r\nb', '\0\u202e\u{e0041}\u2028', 'two\nlines'];
  const others = [
    12,
    2 ** 53 + 2,
    2 ** 64,
    1e300,
    Number.NaN,
    12n,
    null,
    new Date(5),
    Uint8Array.of(1),
    { $date: '\u0085' },
  ];
  for (const value of [...texts, ...others] as Value[]) {
    const draft = draftOf(value);
    expect(draft.text).not.toMatch(/[\r\u202e]/);
    expect(valueOf(draft)).toEqual(value);
  }
});

test('a time to live needs a unit', () => {
  expect(['', 'Never', '90s', '1.5 h'].map(ttlOf)).toEqual([undefined, null, 90_000, 5_400_000]);
  for (const text of ['5', '0s', '5 weeks', '1constructor']) expect(() => ttlOf(text)).toThrow('Invalid time to live');
});

test('names sort by code point', () => {
  expect(['😀', '\uffff', 'ab', '', 'a'].toSorted(byName)).toEqual(['', 'a', 'ab', '\uffff', '😀']);
});

test('a place survives the URL, and malformed parameters are ignored', () => {
  const place = { key: '', fields: ['', '"'], type: 'list' } as const;
  expect(placeOf(paramsOf(place))).toEqual(place);
  expect(placeOf({ key: 'k', fields: '{', type: 'toString' })).toEqual({ key: 'k', fields: [] });
});

test('any page of a million items takes one request, and a position past the end shows the last page', async () => {
  let requests = 0;
  const listing: Listing<number> = {
    cursorOf: String,
    read: async ({ after, reverse, limit }) => {
      requests++;
      const [step, start] = reverse ? [-1, Number(after ?? 1e6)] : [1, Number(after ?? -1)];
      const items = Array.from({ length: limit + 1 }, (_, i) => start + step * (i + 1)).filter(
        (n) => n >= 0 && n < 1e6,
      );
      return { items: items.slice(0, limit), next: items.length > limit ? String(items[limit - 1]) : null };
    },
  };
  const last = await readPage(listing, { reverse: true });
  const before = await readPage(listing, last.previous ?? {});
  expect([last.items[0], last.next, before.items[0]]).toEqual([999_950, undefined, 999_900]);
  expect(await readPage(listing, before.next ?? {})).toEqual(last);
  expect(requests).toBe(3);
  expect(await readPage(listing, { after: '999999' })).toEqual(last);
});

test('a flood of changes ends the watch', async () => {
  let sent = 0;
  async function* flood(): AsyncGenerator<object> {
    for (; sent < 100 * EVENTS_MAX; sent++) yield { event: 'change', data: { key: 'k' } };
  }
  await follow({ events: async () => flood() } as unknown as Client, '', new Set(), new AbortController().signal);
  expect(sent).toBeLessThan(10 * EVENTS_MAX);
});

test('the search for conflicts continues past pages that are empty or have only records of documents', async () => {
  const record = { key: 'k', type: 'register', bytes: 1 } as const;
  const pages: Found[] = [
    { items: [], scanned: 5, next: '1' },
    { items: [{ ...record, fields: ['~doc:yjs:a'] }], scanned: 5, next: '2' },
    { items: [record], scanned: 1, next: null },
  ];
  const found = await findConflicts(
    { find: async ({ after }) => pages[Number(after ?? 0)] as Found },
    { prefix: '' },
    () => {},
  );
  expect(found).toEqual({ items: [record], scanned: 11, next: null });
});
