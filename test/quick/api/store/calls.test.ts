/** A call does what it says, or fails. */
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { open } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { freePort } from '../../../support/network/ports.ts';
import { afterEachTidy, codeThrown, openStore, temporaryDir } from '../../../support/stores.ts';
import { openMember } from '../../../support/features/spaces.ts';

afterEachTidy();

const todos = defineCollection('todos', { title: '' }, { isOrdered: true });
const newMember = () => openStore({ storage: 'memory', listen: { port: 0 } });
const newLeaf = (address: unknown) => openStore({ storage: 'memory', role: 'leaf', join: [String(address)] });

test.each([{ w: 3 }, { operationId: 'once' }, { idempotencyKey: 'once' }])(
  'a write refuses %o as its last argument, and writes nothing',
  async (options) => {
    const store = await openStore();
    const rows = collection(store, todos);
    // The types allow no such argument.
    const extra = [options] as unknown as [];
    await rows.insert({ id: 'a' });
    const calls = [
      () => store.counter('c').add(1, ...extra),
      () => store.counter('c').subtract(1, ...extra),
      () => store.register('r').set(1, ...extra),
      () => store.set('s').remove(1, ...extra),
      () => store.list('l').clear(...extra),
      () => store.stock('t').add(1, ...extra),
      () => store.delete('todos/a', ...extra),
      () => store.batch(() => store.counter('c').add(1), ...extra),
      () => store.with({}).batch(() => store.counter('c').add(1), ...extra),
      () => rows.insert({ id: 'b' }, ...extra),
      () => rows.update('a', { title: 'Tea' }, ...extra),
      () => rows.move('a', { after: null, ...(options as object) }),
      () => rows.delete('a', ...extra),
      () => rows.restore('a', ...extra),
    ];
    for (const call of calls) expect(codeThrown(call), String(call)).toBe('InvalidOption');
    expect([[...store.keys()], rows.get('a')]).toEqual([['todos/a'], { id: 'a', title: '' }]);
    await Promise.all(['a'].map(rows.delete));
    expect(rows.get('a')).toBeUndefined();
  },
);

test('a write over HTTP refuses the option operationId', async () => {
  const member = await newMember();
  const client = new Client(`http://127.0.0.1:${member.port}`);
  const options = { operationId: 'once' } as object;
  const calls = [
    () => client.counter('c').add(1, options),
    () => client.batch([{ key: 'r', op: 'set', value: 1 }], options),
    () => collection(client, todos).insert({}, options),
  ];
  for (const call of calls) await expect(async () => call()).rejects.toMatchObject({ code: 'InvalidOption' });
  expect([...member.keys()]).toEqual([]);
});

test('a token function needs a user, unless nothing is stored', async () => {
  const options = { role: 'leaf', token: () => null } as const;
  await expect(open({ ...options, dir: temporaryDir() })).rejects.toMatchObject({ code: 'InvalidOption' });
  await openStore({ ...options, dir: temporaryDir(), user: 'ann' });
  await openStore({ ...options, storage: 'memory' });
});

test('an undo stops at a step that a colleague has built on', async () => {
  const member = await newMember();
  const leaf = await newLeaf(member.address);
  const [mine, theirs, history] = [collection(leaf, todos), collection(member, todos), undoHistory(leaf)];
  for (const id of ['first', 'second']) await mine.insert({ id });
  await leaf.synced();
  await theirs.update('second', { title: 'Tea' });
  await eventually(() => expect(mine.get('second')?.title).toBe('Tea'));
  expect(history.undo()?.skipped).toEqual(['todos/second']);
  expect(mine.query().ids.get()).toEqual(['first', 'second']);
  expect(history.undo()?.skipped).toEqual([]);
  expect(mine.query().ids.get()).toEqual(['second']);
});

describe('the close of a leaf in memory', () => {
  test('uploads its writes, also before the first connection', async () => {
    const member = await newMember();
    const leaf = await newLeaf(member.address);
    void leaf.register('order').set('tea');
    await leaf.close();
    expect(member.register('order').get()).toBe('tea');
  });

  test('uploads the writes of its named spaces', async () => {
    const member = await openMember();
    await member.spaces.enable();
    const leaf = await newLeaf(member.address);
    await (await leaf.space('team')).register('order').set('tea');
    await leaf.close();
    expect((await member.space('team')).register('order').get()).toBe('tea');
  });

  test('rejects if no member takes them, and still closes', async () => {
    const leaf = await newLeaf(`ws://127.0.0.1:${await freePort()}`);
    await leaf.register('order').set('tea');
    await expect(leaf.close()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 1 } });
    expect(leaf.status().state).toBe('closed');
  });

  test('resolves if it was never given a member', async () => {
    const leaf = await openStore({ storage: 'memory', role: 'leaf' });
    await leaf.register('order').set('tea');
    await expect(leaf.close()).resolves.toBeUndefined();
  });
});
