/** A member with row rules goes back to a backup. Devices send the rows that it lacks, in any order. */
import { cpSync } from 'node:fs';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, counter, defineCollection, rowRules, schemaRule } from '../../../../src/app/collections/index.ts';
import { mapAt } from '../../../../src/core/schema/row-records.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const todos = defineCollection('todos', { author: z.string(), title: z.string(), isDone: false });

const validate = [
  schemaRule(todos),
  rowRules(todos, {
    insert: ({ user, after }) => after.author === user,
    update: ({ user, before, after }) => before.author === user && after.author === user,
    delete: ({ user, before }) => before.author === user,
  }),
];

const titlesOn = (store: Store): string[] =>
  collection(store, todos)
    .query()
    .get()
    .map(({ title }) => title)
    .sort();

test("Ann's rows survive a restore, although Bob's device passes them on first", { timeout: 120_000 }, async () => {
  const [key, dir, backup] = [generateKey(), temporaryDir(), temporaryDir()];
  const [toAnn, toBob] = [await startProxy(0), await startProxy(0)];
  later(() => Promise.all([toAnn.close(), toBob.close()]));
  const startMember = async (from: string): Promise<Store> => {
    // Otherwise Ann would learn the direct address, and bypass the cut.
    const listen = { port: 0, host: '127.0.0.1' };
    const member = await openStore({ dir: from, key, listen, addresses: [toAnn.url], validate, pace: QUICK });
    for (const proxy of [toAnn, toBob]) proxy.targetPort = member.port as number;
    return member;
  };
  const openLeaf = (user: string, url: string): Promise<Store> => {
    const token = issueToken(key, { user, write: [''] });
    return openStore({ storage: 'memory', role: 'leaf', join: [url], token, pace: QUICK });
  };

  let member = await startMember(dir);
  const [ann, bob] = [await openLeaf('ann', toAnn.url), await openLeaf('bob', toBob.url)];
  const rows = collection(ann, todos);
  for (const id of ['renamed', 'deleted']) rows.insert({ id, author: 'ann', title: `to be ${id}` });
  await ann.synced();
  await member.close();
  cpSync(dir, backup, { recursive: true });

  member = await startMember(dir);
  rows.update('renamed', { title: 'renamed' });
  rows.delete('deleted');
  rows.insert({ id: 'new', author: 'ann', title: 'new' });
  rows.insert({ id: 'edited', author: 'ann', title: 'draft' });
  await ann.synced();
  rows.update('edited', { title: 'new and edited' });
  const titles = ['new', 'new and edited', 'renamed'];
  await until(() => titlesOn(bob).join() === titles.join());
  await ann.synced();
  toAnn.cut();
  await member.close();

  member = await startMember(backup);
  await until(() => bob.status().leaf?.keepsLostUntilMs !== undefined);
  await bob.synced();
  expect([titlesOn(member), titlesOn(bob)]).toEqual([['to be deleted', 'to be renamed'], titles]);

  toAnn.mend();
  await ann.synced();
  await until(() => bob.status().leaf?.keepsLostUntilMs === undefined);
  expect([member, ann, bob].map(titlesOn)).toEqual([titles, titles, titles]);
  expect([ann, bob].map((leaf) => refusedWrites(leaf).get())).toEqual([[], []]);
});

// While the leaf has the tombstones of its delete, its row is held back until the operator decides.
const DECISIONS = ['no decision', 'open', 'decline'] as const;

test.each(DECISIONS)('accepted writes to a row survive its refused delete, a restore and %s', async (decision) => {
  const products = defineCollection('products', { price: z.number(), sold: counter() });
  const rules = [
    schemaRule(products),
    rowRules(products, { insert: () => true, update: () => true, delete: () => false }),
  ];
  const [key, dir, backup] = [generateKey(), temporaryDir(), temporaryDir()];
  const proxy = await startProxy(0);
  later(() => proxy.close());
  const startMember = async (from: string): Promise<Store> => {
    const listen = { port: 0, host: '127.0.0.1' };
    const member = await openStore({ dir: from, key, listen, addresses: [proxy.url], validate: rules, pace: QUICK });
    proxy.targetPort = member.port as number;
    return member;
  };

  let member = await startMember(dir);
  const token = issueToken(key, { user: 'bob', write: [''] });
  const bob = await openStore({ storage: 'memory', role: 'leaf', join: [proxy.url], token, pace: QUICK });
  const rows = collection(bob, products);
  rows.insert({ id: 'tea', price: 3 });
  await bob.synced();
  await member.close();
  cpSync(dir, backup, { recursive: true });

  member = await startMember(dir);
  rows.update('tea', { price: 4, sold: { add: 7 } });
  await bob.synced();
  rows.delete('tea');
  await bob.synced();
  const refused = refusedWrites(bob).get();
  expect(refused).not.toEqual([]);
  const isPruned = (): boolean => hostOf(bob).entries(mapAt('products/tea') + ID_SUFFIX).length === 1;
  if (decision === 'no decision') await until(isPruned);
  await member.close();
  await until(() => bob.status().sync === 'cut off');

  member = await startMember(backup);
  await bob.synced();
  expect(rows.get('tea')).toMatchObject({ price: 4, sold: 7 });
  if (decision !== 'no decision') await member.recovery[decision]();
  await until(() => bob.status().leaf?.keepsLostUntilMs === undefined);
  await bob.synced();
  expect(member.map('products/tea').toObject()).toMatchObject({ price: 4, sold: 7 });
  // A collection holds values back for a while if their causes are missing, and the other lost events never arrive.
  await until(() => collection(member, products).get('tea')?.sold === 7);
  const tea = { id: 'tea', price: 4, sold: 7 };
  expect([member, bob].map((store) => collection(store, products).get('tea'))).toEqual([tea, tea]);
  expect(refusedWrites(bob).get()).toEqual(refused);
});
