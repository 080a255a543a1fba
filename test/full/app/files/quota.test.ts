/** Quotas and write rules, as they apply to files. */
import 'fake-indexeddb/auto';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type OpenOptions, type Rule, type Store } from '../../../../src/index.ts';
import { BLOBS_MAX, FileAllowance } from '../../../../src/runtime/files/allowance.ts';
import { eventually } from '../../../support/eventually.ts';
import {
  contentsOf,
  digestOf,
  digestOfBlob,
  fileRecordsIn,
  openLeaf,
  openMember,
} from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, codeOf, codeThrown, later, QUICK, until } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const key = generateKey();
const token = issueToken(key, { user: 'a', write: ['a/'], quotaBytes: 100_000 });
/** Unused contents stay for a minute. */
const LONG_GRACE = { pace: { ...QUICK, expiryGraceMs: 60_000 } };

async function setUp(options: OpenOptions = {}) {
  const member = await openMember({ key, ...options });
  return { member, leaf: await openLeaf(member.address, { token }) };
}

const put = (store: Store, key: string, size: number): Promise<unknown> =>
  filesOf(store)
    .put(key, contentsOf(size), { timeoutMs: 60_000 })
    .then(() => 'ok', codeOf);

test('a file beyond the quota is refused before any of it is stored, and a delete makes room at once', async () => {
  const { member, leaf } = await setUp(LONG_GRACE);
  await expect(filesOf(leaf).put('a/huge', contentsOf(100_001))).rejects.toMatchObject({
    code: 'WriteRefused',
    message: expect.stringContaining('quota of 100000 bytes'),
    facts: { key: 'a/huge' },
  });
  expect(fileRecordsIn(member)).toEqual([]);
  expect([await put(leaf, 'a/1', 70_000), await put(leaf, 'a/2', 40_000)]).toEqual(['ok', 'WriteRefused']);
  expect(await put(leaf, 'a/1', 80_000)).toBe('ok');
  await filesOf(leaf).delete('a/1');
  await until(() => !member.has('a/1'));
  expect(await put(leaf, 'a/2', 40_000)).toBe('ok');
});

test('files and other values share the quota', async () => {
  const { member, leaf } = await setUp();
  await filesOf(member).put('a/file', contentsOf(90_000));
  await leaf.register('a/text').set('x'.repeat(20_000));
  await until(() => refusedWrites(leaf).get().length === 1);
  await leaf.register('a/short').set('x'.repeat(5_000));
  await until(() => member.has('a/short'));
  expect([await put(leaf, 'a/more', 6_000), await put(leaf, 'a/more', 3_000)]).toEqual(['WriteRefused', 'ok']);
});

test('of concurrent uploads that fit only alone, one is stored', async () => {
  const { member, leaf } = await setUp(LONG_GRACE);
  const outcomes = await Promise.all([put(leaf, 'a/1', 70_000), put(leaf, 'a/2', 70_000)]);
  expect([new Set(outcomes), fileRecordsIn(member).length]).toEqual([new Set(['WriteRefused', 'ok']), 4]);
});

test.each([{ size: 64_001 }, { hash: 'a'.repeat(64) }])('a description changed to %j keeps no contents', async (to) => {
  const { member, leaf } = await setUp();
  await put(leaf, 'a/1', 90_000);
  await leaf.register('a/1').set({ ...(leaf.register('a/1').get() as object), ...to });
  await eventually(() => expect(fileRecordsIn(member)).toEqual([]));
});

test('replaced files that are not freed yet are limited to three times the quota', async () => {
  const { leaf } = await setUp(LONG_GRACE);
  for (let i = 0; i < 3; i++) expect(await put(leaf, 'a/1', 90_000)).toBe('ok');
  await expect(filesOf(leaf).put('a/1', contentsOf(90_000))).rejects.toThrow(/not freed yet/);
});

test('unfinished uploads are limited in size and number, until they are freed', () => {
  const allowance = new FileAllowance();
  const begin = (copy: string, user: string, size: number) =>
    codeThrown(() => allowance.admit(copy, 'k', size, { user, quotaBytes: 1_000_000 }));
  for (const copy of ['1', '2', '3', '3']) allowance.admit(copy, 'k', 900_000, { user: 'a', quotaBytes: 1_000_000 });
  expect(begin('4', 'a', 900_000)).toBe('WriteRefused');
  allowance.freed('1');
  allowance.admit('4', 'k', 900_000, { user: 'a', quotaBytes: 1_000_000 });
  for (const copy of ['2', '3', '4']) allowance.freed(copy);
  const admit = (copy: string, user: string) => allowance.admit(copy, 'k', 0, { user, quotaBytes: 10_000_000 });
  for (let i = 0; i < BLOBS_MAX; i++) admit(`b${i}`, 'b');
  expect(codeThrown(() => admit('last', 'b'))).toBe('Overloaded');
  allowance.committed('b0');
  admit('last', 'b');
  admit('first', 'c');
  expect(codeThrown(() => admit('more', 'b'))).toBe('Overloaded');
});

test('a write rule validates the description of an upload', async () => {
  const validate: Rule = ({ newValue }) => (newValue as { size: number }).size < 10 || 'Too large.';
  const { member, leaf } = await setUp({ validate });
  expect([await put(leaf, 'a/1', 10), await put(leaf, 'a/2', 9)]).toEqual(['WriteRefused', 'ok']);
  expect([...member.keys()]).toEqual(['a/2']);
});

test('a page keeps a refused file, shows why, and uploads it once there is room', async () => {
  const member = await openMember({ key });
  await filesOf(member).put('a/old', contentsOf(90_000));
  const tab = await openPage({ name: 'quota', join: [member.address as string], token });
  later(() => tab.close());
  const bytes = contentsOf(50_000);
  await filesOf(tab).put('a/new', bytes);
  await expect(filesOf(tab).uploaded()).rejects.toMatchObject({ code: 'WriteRefused' });
  expect((await filesOf(tab).info('a/new'))?.upload?.error).toMatchObject({ code: 'WriteRefused' });
  expect(await digestOfBlob(await filesOf(tab).get('a/new'))).toBe(digestOf(bytes));
  await filesOf(member).delete('a/old');
  await filesOf(tab).uploaded();
  expect(await digestOfBlob(await filesOf(member).get('a/new'))).toBe(digestOf(bytes));
});
