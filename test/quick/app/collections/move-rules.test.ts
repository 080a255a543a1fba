/** A move to another parent gives no user a way to delete a row. */
import { expect, test } from 'vitest';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  defineCollection,
  defineRules,
  defineSchema,
  ref,
  rowRules,
} from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const folders = defineCollection('folders', { author: '', parent: ref('self', { onDelete: 'cascade' }) });
const notes = defineCollection('notes', { author: '', folder: ref(folders, { onDelete: 'cascade' }) });

const byAuthor = {
  insert: () => true,
  update: () => true,
  delete: ({ user, before }: { user: string | null; before: { author: string } }) => before.author === user,
};

test.each([
  ['defineRules', '', defineRules(defineSchema({ folders, notes }), { folders: byAuthor, notes: byAuthor })],
  ['rowRules', 'team/', [rowRules(folders, byAuthor), rowRules(notes, byAuthor)]],
])('%s refuses only the moves that would let the user delete a row', async (_, prefix, validate) => {
  const [folderRows, noteRows] = prefix === '' ? [folders, notes] : [folders.under(prefix), notes.under(prefix)];
  const key = generateKey();
  const member = await openStore({ storage: 'memory', listen: { host: '127.0.0.1', port: 0 }, key, validate });
  await member.batch(() => {
    for (const id of ['ann', 'bob', 'cy', 'gone']) collection(member, folderRows).insert({ id, author: id });
    collection(member, folderRows).insert({ id: 'inBobs', author: 'cy', parent: 'bob' });
  });
  const token = issueToken(key, { user: 'bob', write: [''] });
  const bob = await openStore({ storage: 'memory', role: 'leaf', join: [String(member.address)], token });
  const isAccepted = async (author: string, from: string, to: string, meanwhile = (): unknown => 0) => {
    const { id } = collection(member, noteRows).insert({ author, folder: from });
    await until(() => collection(bob, noteRows).get(id) !== undefined);
    meanwhile();
    void collection(bob, noteRows).update(id, { folder: to });
    await bob.synced();
    return collection(member, noteRows).get(id)?.folder === to;
  };
  expect(await isAccepted('ann', 'ann', 'cy')).toBe(true);
  expect(await isAccepted('bob', 'ann', 'bob')).toBe(true);
  expect(await isAccepted('ann', 'inBobs', 'bob')).toBe(true);
  expect(await isAccepted('ann', 'ann', 'bob')).toBe(false);
  expect(await isAccepted('ann', 'ann', 'inBobs')).toBe(false);
  await isAccepted('ann', 'ann', 'gone', () => collection(member, folderRows).delete('gone'));
  expect(collection(member, noteRows).count().get()).toBe(6);
  expect(refusedActions(bob).get()[0]?.reason).toMatch(/may not delete this row/);
});
