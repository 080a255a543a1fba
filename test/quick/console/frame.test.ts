/** The plain functions that all pages of the console share. */
import { expect, test } from 'vitest';
import { Client } from '../../../src/api/client/index.ts';
import { formatAgo, formatBytes, formatDuration } from '../../../src/console/format.ts';
import { hrefOf, routeOf } from '../../../src/console/router.ts';
import { sessionOf } from '../../../src/console/session.ts';

test.each(['', 'a b+c', 'a/b?c=d&e#f%', '<b>🦉\n'])('the key %j survives a route', (key) => {
  const { hash } = new URL(hrefOf('why', { key, other: undefined }), 'http://localhost/ui/');
  expect(routeOf(hash)).toEqual({ page: 'why', params: { key } });
});

test('sizes and times use the largest unit that fits', () => {
  expect([0, 999, 1_500, 999_999, 2e12].map(formatBytes)).toEqual(['0 B', '999 B', '1.5 kB', '1 MB', '2 TB']);
  expect([0.42, 12_000, 59_900, 5_400_000].map(formatDuration)).toEqual(['0.4 ms', '12 s', '1 min', '1.5 h']);
  expect([0, -300_000, 7_200_000].map((ms) => formatAgo(ms, 0))).toEqual(['just now', '5 min ago', 'in 2 h']);
});

test.each([
  [null, [true, true, true]],
  [['a:'], [true, true, false]],
  [[], [false, false, false]],
])('writable prefixes %j decide what a session may write', (writable, expected) => {
  const { canWrite } = sessionOf(new Client('localhost'), { mode: 'write', prefixes: null, writable, token: null });
  expect([canWrite(), canWrite('a:1'), canWrite('b:1')]).toEqual(expected);
});
