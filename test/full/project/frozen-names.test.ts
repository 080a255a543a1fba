/** A released bundle of an entry point works on a store of this release (src/api/store/frozen-names.ts). */
import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import * as Y from 'yjs';
import { FROZEN_NAMES } from '../../../src/api/store/frozen-names.ts';
import type * as Accounts from '../../../src/app/accounts/index.ts';
import type * as Collections from '../../../src/app/collections/index.ts';
import type * as Yjs from '../../../src/app/documents/yjs.ts';
import type * as Files from '../../../src/app/files/index.ts';
import type * as Live from '../../../src/app/live/index.ts';
import { open } from '../../../src/index.ts';
import { buildRelease, hasRelease } from '../../support/releases/released.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../support/stores.ts';

afterEachTidy();

type EntryPoints = typeof Accounts & typeof Collections & typeof Files & typeof Live & typeof Yjs;

/** The release that the list is held to, and the names that were added after it. */
const LISTED_FROM = '0.5.0';
const NEWER = ['features.files.outbox', 'notes.unsentDots', 'unwritten.keys']
  .map((way) => `store.host.context.${way}`)
  .concat('BatchRule.allowsCall', 'store.host.checkReadable');
const OLDER_NAMES = Object.entries(FROZEN_NAMES).map(
  ([way, names]) => [way, names.filter((name) => !NEWER.includes(`${way}.${name}`))] as const,
);

async function openLeaf(openStore: typeof open) {
  const member = await openStore({ storage: 'memory', listen: { port: 0 } });
  later(() => member.close());
  const leaf = await openStore({ dir: temporaryDir(), role: 'leaf', join: [member.address!] });
  later(() => leaf.close());
  await leaf.synced();
  return { member, leaf };
}

/** The listed names that the objects behind `store` have. Some optional members exist only in a page. */
const namesOn = (store: object): string[] =>
  OLDER_NAMES.flatMap(([way, names]) => {
    const owner = way
      .split('.')
      .reduce<object | undefined>((object, name) => object && Reflect.get(object, name), { store });
    return names.filter((name) => owner !== undefined && name in owner).map((name) => `${way}.${name}`);
  });

describe.skipIf(!hasRelease(LISTED_FROM))('the list', () => {
  test('has no name that the source of that release lacks', () => {
    const { dir } = buildRelease(LISTED_FROM);
    const found = execFileSync('grep', ['-rhoE', '[a-zA-Z]+', 'src/app', 'src/api', 'crdts'], {
      cwd: dir,
      encoding: 'utf8',
      maxBuffer: 2 ** 26,
    });
    const used = new Set(found.split('\n'));
    expect(OLDER_NAMES.flatMap(([, names]) => names.filter((name) => !used.has(name)))).toEqual([]);
  });

  test('is found on a store of this release as on one of that release', async () => {
    const released = await buildRelease(LISTED_FROM).load<{ open: typeof open }>('hearsay');
    const expected = namesOn((await openLeaf(released.open)).leaf);
    expect(expected).toContain('store.host.context.observed.engine.storedRows');
    expect(namesOn((await openLeaf(open)).leaf)).toEqual(expected);
  });
});

describe.each(['0.3.0', '0.4.0', '0.5.0'] as const)('the entry points of %s', (version) => {
  const load = (...names: string[]) =>
    buildRelease(version).load<EntryPoints>(...names.map((name) => `hearsay/${name}`));

  test.skipIf(!hasRelease(version))('follow, query, delete and undo rows', async () => {
    const old = await load('collections', 'live', 'accounts');
    const { member, leaf } = await openLeaf(open);
    const definition = old.defineCollection('tasks', { title: '', votes: old.counter() }, { indexes: ['title'] });
    const tasks = old.collection(leaf, definition);
    let shown: unknown;
    later(
      tasks.query({ orderBy: 'title' }).subscribe((rows) => {
        shown = rows.map(({ title, votes }) => `${title} ${votes}`).join(', ');
      }),
    );
    await tasks.insert({ id: 'a', title: 'Tea', votes: 2 });
    await old.collection(member, definition).insert({ id: 'b', title: 'Rice' });
    await until(() => shown === 'Rice 0, Tea 2');

    const history = old.undoHistory(leaf);
    await tasks.delete('a');
    await until(() => shown === 'Rice 0');
    await history.undo();
    await until(() => shown === 'Rice 0, Tea 2');
    await leaf.synced();
    expect(old.collection(member, definition).get('a')).toMatchObject({ title: 'Tea', votes: 2 });
    expect(old.refusedWrites(leaf).get()).toEqual([]);
  });

  test.skipIf(!hasRelease(version))('validate writes with rules that read an index', async () => {
    const old = await load('collections');
    const tasks = old.defineCollection('tasks', { title: '' }, { indexes: ['title'] });
    const validate = old.rowRules(tasks, {
      insert: ({ after, reader }) =>
        old.readRows(reader, tasks).filter({ title: after.title }).length === 0 || 'That title is taken.',
    });
    const member = await open({ storage: 'memory', listen: { port: 0 }, validate });
    later(() => member.close());
    const leaf = await open({ storage: 'memory', role: 'leaf', join: [member.address!] });
    later(() => leaf.close());
    for (const id of ['a', 'b']) await old.collection(leaf, tasks).insert({ id, title: 'Tea' });
    await until(() => old.collection(leaf, tasks).get('b') === undefined);
    expect(old.collection(member, tasks).query().get()).toEqual([{ id: 'a', title: 'Tea' }]);
  });

  test.skipIf(!hasRelease(version))('sell from a stock, and sync a file and a document', async () => {
    const old = await load('collections', 'files', 'yjs');
    const { member, leaf } = await openLeaf(open);
    const products = old.collection(
      member,
      old.defineCollection('products', { left: old.stock() }, { trash: { retentionMs: 86_400_000 } }),
    );
    await products.insert({ id: 'teapot', left: 3 });
    await products.update('teapot', { left: { take: 1 } });
    expect(products.get('teapot')?.left).toBe(2);

    await old.filesOf(leaf).put('photo', new Blob(['smile']));
    await old.filesOf(leaf).uploaded('photo');
    await leaf.synced();
    expect(await (await old.filesOf(member).get('photo'))?.text()).toBe('smile');

    const [written, read] = [leaf, member].map((store) => {
      const doc = new Y.Doc();
      const provider = new old.HearsayProvider(store, 'notes', doc);
      later(() => provider.destroy());
      return doc.getText();
    });
    written!.insert(0, 'Hello');
    await until(() => read!.toJSON() === 'Hello');
  });
});
