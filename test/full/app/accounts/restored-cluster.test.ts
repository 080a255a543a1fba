/** A member with row rules goes back to a backup. Devices send the rows that it lacks, in any order. */
import { cpSync } from 'node:fs';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, rowRules, schemaRule } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { startProxy } from '../../../support/proxy.ts';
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
