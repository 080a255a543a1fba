/** A member never shows a space that it has not received as empty, and says how fresh its copy is. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import type { Store } from '../../../../src/index.ts';
import { holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, codeOf, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

async function write(store: Store, w: 'one' | 'all'): Promise<void> {
  await using space = await store.space('a');
  await space.with({ w }).register('plan').set('paid');
}

async function read(store: Store): Promise<unknown> {
  await using space = await store.space('a');
  return space.register('plan').get();
}

test('a member that is no holder reads a space with its data, and goes on when the holder is off', async () => {
  const { holders, others } = holdersOf(await openCluster(2, { copies: 1 }), 'a');
  const [holder, guest] = [...holders, ...others] as [Store, Store];
  await write(holder, 'all');
  await using space = await guest.space('a');
  expect(space.register('plan').get()).toBe('paid');

  await holder.close();
  await until(() => guest.status().links.length === 0);
  expect(await read(guest)).toBe('paid');
  expect(space.status().freshness?.state).toBe('stale');
});

test('while all holders are off, a space takes writes, and is read once one is back', async () => {
  const dirs = [temporaryDir(), temporaryDir()];
  const members = await openCluster(2, { copies: 1, each: (i) => ({ dir: dirs[i] as string }) });
  const { holders, others } = holdersOf(members, 'a');
  const [holder, guest] = [...holders, ...others] as [Store, Store];
  await write(holder, 'all');
  await holder.close();
  await until(() => guest.status().links.length === 0);

  await using space = await guest.space('a');
  const rows = collection(space, defineCollection('rows', { title: '' }));
  await space.register('note').set('new');
  await space.set('tags').add('red');
  await space.map('user').field('name').register().set('Ann');
  await space.with({ w: 'one', sloppy: true }).counter('visits').add(1);
  await rows.insert({ title: 'Tea' });
  const calls = [
    () => space.register('plan').get(),
    () => [...space.keys()],
    () => space.list('list').length,
    () => space.stock('teapot').get(),
    () => space.delete('plan'),
    () => space.export().next(),
    () => rows.get('main'),
    () => collection(space.with({ w: 'one' }), rows.definition).get('main'),
    () => rows.update('main', { title: 'Trial' }),
    () => rows.query().get(),
    () => rows.insert({ id: 'main', title: 'Trial' }),
  ];
  const codes = await Promise.all(calls.map((call) => Promise.resolve().then<unknown>(call).catch(codeOf)));
  expect(codes).toEqual(calls.map(() => 'SpaceUnavailable'));
  await using sloppy = await guest.space('a', { sloppy: true });
  expect(sloppy.counter('visits').get()).toBe(1);

  await openMember({ dir: dirs[members.indexOf(holder)] as string }, [guest]);
  await space.synced();
  expect([space.register('plan').get(), space.register('note').get()]).toEqual(['paid', 'new']);
  expect(rows.query().get()).toMatchObject([{ title: 'Tea' }]);
});

test('a holder that was off, and a member that has just joined, wait for a space that they lack', async () => {
  const dir = temporaryDir();
  const [a, b] = (await openCluster(2, { each: (i) => (i === 1 ? { dir } : {}) })) as [Store, Store];
  await b.close();
  await write(a, 'one');
  const back = await openMember({ dir }, [a]);
  const overHttp = new Client(`http://127.0.0.1:${back.port}`).space('a').register('plan').get();
  expect(await Promise.all([read(back), overHttp])).toEqual(['paid', 'paid']);
  expect(await read(await openMember({}, [a]))).toBe('paid');
});

test('a space is not current just because the default space is', async () => {
  const [a, b] = (await openCluster(2)) as [Store, Store];
  await write(b, 'all');
  await using space = await a.space('a');
  const list = () => run(['ls', '--space', 'a', '--require-current', '--url', `http://127.0.0.1:${a.port}`]);
  await until(() => space.status().freshness?.state === 'current');
  expect(await list()).toMatchObject({ code: 0, err: '' });

  await b.close();
  await until(() => a.status().freshness?.isRestSwitchedOff === true && a.status().freshness?.state === 'current');
  await until(() => space.status().freshness?.state === 'stale');
  expect(space.status().freshness?.unheard).toMatchObject([{ name: 'm1', reason: 'absent' }]);
  expect(await list()).toMatchObject({ code: 1, err: expect.stringContaining('m0 may lack writes of the member m1') });
  // The holder that is left goes on working.
  expect(await read(a)).toBe('paid');
});
