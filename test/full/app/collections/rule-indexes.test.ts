/** `readRows` on a member that keeps the indexes of its rules: the results of a scan, for few reads. */
import { isDeepStrictEqual } from 'node:util';
import { expect, test, vi } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { Client } from '../../../../src/api/client/index.ts';
import {
  collection,
  defineCollection,
  defineRules,
  defineSchema,
  field,
  has,
  isEmpty,
  oneOf,
  readRows,
  ref,
  rowRules,
  set,
  startsWith,
} from '../../../../src/app/collections/index.ts';
import { IndexManager } from '../../../../src/app/collections/indexes/index-manager.ts';
import { Layout } from '../../../../src/app/collections/indexes/layout.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import {
  generateKey,
  issueToken,
  type OpenOptions,
  type SpaceReader,
  type Store,
  type Value,
} from '../../../../src/index.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';
import type { WritingOwner } from '../../../../src/api/store/space/store-host.ts';

afterEachTidy();

const FIELDS = { slug: '', group: 0, extra: field<Value | undefined>(undefined), tags: set<string>() };
const pages = defineCollection('pages', FIELDS, { indexes: ['slug', ['group', 'slug'], 'extra', 'tags'] });
/** Writes the same rows, and keeps no index. */
const plain = defineCollection('pages', FIELDS);

const key = generateKey();
const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: 'team', mode: 'write' }] });

const openMember = (options: OpenOptions): Promise<Store> =>
  openStore({ ...(options.dir === undefined && { storage: 'memory' }), key, listen: { port: 0 }, ...options });
const clientOf = ({ port }: Store): Client => new Client(`http://127.0.0.1:${port}`, { token });
const openLeaf = (member: Store, options: OpenOptions = {}): Promise<Store> =>
  openStore({ storage: 'memory', role: 'leaf', join: [member.address as string], token, ...options });

const setCountOf = (space: WritingOwner): number => hostOf(space).context!.observed!.indexSets.sets.size;

/** Refuses a second row with one slug. `reads` gets the number of reads of each lookup. */
function uniqueSlugs(reads: number[]) {
  const insert = ({ after, reader, prefix }: { after: { slug: string }; reader: SpaceReader; prefix: string }) => {
    const before = reader.judging.readCount;
    const rows = readRows(reader.after, prefix === '' ? pages : pages.under(prefix)).filter({ slug: after.slug });
    reads.push(reader.judging.readCount - before);
    return rows.length === 1 || 'Taken.';
  };
  return rowRules(pages, { insert });
}

async function fill(store: Parameters<typeof hostOf>[0], count: number, prefix = ''): Promise<void> {
  const { insert } = collection(store as Store, plain.under(prefix));
  await Promise.all(Array.from({ length: count }, (_, i) => insert({ id: `p${i}`, slug: `s${i}` })));
}

test('find and filter give the results of a scan, before and after each batch', async () => {
  let state = 7;
  const pick = <T>(choices: readonly T[]): T =>
    choices[((state = (state * 48_271) % 2_147_483_647) >> 4) % choices.length]!;
  const ids = ['a', 'b', 'c', 'd', 'e', 'f', '\u{1f600}', '\uff5e'];
  const values = {
    slug: ['tea', 'teapot', '', 'x'.repeat(3_000)],
    group: [0, 1, 2],
    extra: [undefined, null, false, 0, new Date(0), { a: 1 }, 5n],
    tags: [[], ['a'], ['b', 'a']],
  };
  const filters = [
    ...Object.entries(values).flatMap(([name, each]) => [...each, 7].map((value) => ({ [name]: value }))),
    { slug: startsWith('tea') },
    { group: oneOf([0, 2]), slug: isEmpty() },
    { tags: has(oneOf(['a', 'b'])), group: 1 },
    { extra: isEmpty() },
    { tags: isEmpty() },
  ];
  const mismatches: unknown[] = [];
  let foundCount = 0;
  const compare = ({ reader }: { reader: SpaceReader }): boolean => {
    for (const each of [reader, reader.after])
      for (const filter of filters) {
        // Another definition has its own rows in memory, and a function is tested on all of them.
        const matches = new Set(readRows(each, plain).filter(filter));
        const scanned = readRows(each, plain).filter((row) => matches.has(row));
        const rows = readRows(each, pages);
        foundCount += scanned.length;
        if (!isDeepStrictEqual([rows.filter(filter), rows.find(filter)], [scanned, scanned[0]]))
          mismatches.push(filter);
      }
    return true;
  };
  const member = await openMember({ validate: rowRules(pages, { insert: compare, update: compare, delete: compare }) });
  const leaf = await openLeaf(member);
  const rows = collection(leaf, plain);
  const write = (): unknown => {
    const id = pick(ids);
    const row = Object.fromEntries(Object.entries(values).map(([name, each]) => [name, pick<unknown>(each)]));
    if (rows.get(id) === undefined) return rows.insert({ id, ...row });
    return pick([true, true, false]) ? rows.update(id, row) : rows.delete(id);
  };
  for (let step = 0; step < 17; step++) {
    void leaf.batch(() => [write(), write()]);
    if (step % 8 === 0) await leaf.synced();
  }
  await leaf.synced();
  expect(mismatches).toEqual([]);
  expect(foundCount).toBeGreaterThan(500);
  expect(setCountOf(member)).toBe(1);
});

test('a rule sees no orphans, and references to missing rows as cleared', async () => {
  const links = defineCollection('links', {
    from: ref(pages, { onDelete: 'cascade' }),
    to: ref(pages, { onDelete: 'clear' }),
  });
  const seen: unknown[] = [];
  const look = ({ reader }: { reader: SpaceReader }): boolean => {
    for (const rows of [readRows(reader, links), readRows(reader.after, links)]) {
      const lists = [{ from: 'p0' }, { to: 'p0' }, { to: undefined }].map((where) => rows.filter(where));
      seen.push([rows.has('out'), ...lists.map((list) => list.map(({ id }) => id).join())]);
    }
    return true;
  };
  const member = await openMember({ validate: [rowRules(pages, { delete: look }), rowRules(links, {})] });
  await fill(member, 2);
  await collection(member, links).insert({ id: 'out', from: 'p0', to: 'p1' });
  await collection(member, links).insert({ id: 'in', from: 'p1', to: 'p0' });
  await collection(clientOf(member), plain).delete('p0');
  expect(seen).toEqual([
    [true, 'out', 'in', ''],
    [false, '', '', 'in'],
  ]);
});

test('a member with a schema answers requests for index entries, within a limit', async () => {
  const member = await openMember({ validate: defineRules(defineSchema({ pages }), { pages: {} }) });
  await fill(member, 100);
  const { rows } = clientOf(member);
  const whole = { start: '', end: '\xff' };
  const request = { signature: new Layout(pages).signature, ranges: [whole], reverse: false, limit: 1_000 };
  expect((await rows.index('pages/', request))?.entries[0]).toHaveLength(400);
  const words = { prefixes: ['', 'x'], from: 'y'.repeat(1_024) };
  const ranges = [
    { start: 'z', end: 'a' },
    { start: '\0'.repeat(1_600), end: '\x01' },
  ];
  expect(await rows.index('pages/', { ...request, ranges, words })).toMatchObject({ found: [] });
  for (const other of [{ signature: '1,2' }, { ranges: Array.from({ length: 126 }, () => whole) }])
    expect(await rows.index('pages/', { ...request, ...other })).toBeUndefined();
  for (const other of [{ limit: 0 }, { ranges: [{ start: '', end: '\u0100' }] }])
    await expect(rows.index('pages/', { ...request, ...other })).rejects.toMatchObject({ code: 'InvalidRequest' });
});

test.each(['', 'user:7/'])('a lookup reads few records in a long upload and in a large batch (%j)', async (prefix) => {
  const reads: number[] = [];
  const member = await openMember({ validate: uniqueSlugs(reads) });
  const leaf = await openLeaf(member);
  await fill(leaf, 300, prefix);
  await leaf.synced();
  const { insert } = collection(leaf, plain.under(prefix));
  void leaf.batch(() => Array.from({ length: 700 }, (_, i) => insert({ slug: `t${i}` })));
  void insert({ slug: 's5' });
  await until(() => refusedWrites(leaf).get().length > 0);
  await leaf.synced();
  expect(collection(member, plain.under(prefix)).count().get()).toBe(1_000);
  expect(reads.reduce((sum, count) => sum + count) / reads.length).toBeLessThan(15);
});

test('a write waits while the index of a large collection is built', async () => {
  const dir = temporaryDir();
  const first = await openMember({ dir });
  await fill(first, 1_500);
  await first.close();
  const step = vi.spyOn(IndexManager.prototype, 'step').mockReturnValue(false);
  const reads: number[] = [];
  const member = await openMember({ dir, validate: uniqueSlugs(reads) });
  const remote = collection(clientOf(member), plain);
  await expect(remote.insert({ slug: 'x' }, { timeoutMs: 1 })).rejects.toMatchObject({ code: 'NotReady' });
  const leaf = await openLeaf(member);
  await leaf.synced();
  const callCount = step.mock.calls.length;
  await collection(leaf, plain).insert({ id: 'ofLeaf', slug: 'y' });
  // Each attempt wakes the build.
  await until(() => step.mock.calls.length > callCount);
  const insert = remote.insert({ id: 'ofClient', slug: 'x' });
  await until(() => step.mock.calls.length > callCount + 2);
  step.mockRestore();
  await Promise.all([insert, leaf.synced()]);
  await expect(remote.insert({ slug: 's1499' })).rejects.toMatchObject({ code: 'WriteRefused' });
  expect([member.has('pages/ofLeaf'), member.has('pages/ofClient')]).toEqual([true, true]);
  expect(Math.max(...reads)).toBeLessThan(20);
});

test('a named space gets its indexes with its first row, keeps them when it is unloaded, and stores none before', async () => {
  const reads: number[] = [];
  const [member] = (await openCluster(1, { key, copies: 1, validate: uniqueSlugs(reads) })) as [Store];
  const team = await member.space('team');
  await team.register('name').set('Team');
  expect(setCountOf(team)).toBe(0);
  await fill(team, 100);
  await until(() => setCountOf(team) === 1);
  const remote = collection(clientOf(member).space('team'), plain);
  await remote.insert({ slug: 'x' });
  await team.close();
  await until(() => member.spaces.placement().local.loaded === 0);
  const step = vi.spyOn(IndexManager.prototype, 'step');
  await expect(remote.insert({ slug: 's7' })).rejects.toMatchObject({ code: 'WriteRefused' });
  expect(step.mock.results.filter(({ value }) => value)).toEqual([]);
  step.mockRestore();
  expect(Math.max(...reads)).toBeLessThan(20);
});

test('a row that is too large for entries costs a lookup one read', async () => {
  const reads: number[] = [];
  const member = await openMember({ validate: uniqueSlugs(reads) });
  const tags = Array.from({ length: 300 }, (_, i) => `t${i}`);
  for (const slug of ['a', 'b', 'c']) await collection(member, plain).insert({ slug, tags });
  await collection(clientOf(member), plain).insert({ slug: 'd' });
  expect(reads[0]).toBeLessThan(30);
  await expect(collection(clientOf(member), plain).insert({ slug: 'b' })).rejects.toThrow('Taken.');
});
