/** Of several unsent changes to one row, a rule refuses one. The others stay, as they would have online. */
import { expect, test } from 'vitest';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { collection, counter, defineCollection, field, rowRules } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const tasks = defineCollection('tasks', { title: field<string>(), notes: '', votes: counter() });
const LONG = 'x'.repeat(30);

const validate = rowRules(tasks, {
  insert: ({ after }) => after.title !== LONG || 'Too long.',
  update: ({ before, after }) => after.title !== LONG && after.votes <= before.votes + 1,
  delete: ({ before }) => before.notes === '' || 'It has notes.',
});

test.each([
  [undefined, 1],
  ['team:7', 1],
  [undefined, 3],
  ['team:7', 3],
])('in space %s, with %i members', { timeout: 60_000 }, async (space, count) => {
  const key = generateKey();
  const members = await openCluster(count, { key, validate });
  const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ prefix: 'team:', mode: 'write' }] });
  const openLeaf = (to: readonly Store[]): Promise<Store> =>
    openStore({ dir: temporaryDir(), role: 'leaf', token, space, join: to.map(({ address }) => address as string) });
  const leaf = await openLeaf(members);
  await collection(leaf, tasks).insert({ id: 'old', title: 'Monday', notes: 'kept' });
  await leaf.synced();

  // Nothing is sent before this turn ends.
  const mine = collection(leaf, tasks);
  void mine.insert({ id: 'new', title: 'Call the bank', notes: 'an hour of notes' });
  void mine.update('new', { title: LONG });
  void mine.update('old', { title: 'Tuesday' });
  void mine.update('old', { title: LONG });
  for (const add of [1, 1, 5, 1]) void mine.update('old', { votes: { add } });
  void mine.delete('old');
  void mine.insert({ id: 'gone', title: 'Brief' });
  void mine.update('gone', { title: LONG });
  void mine.delete('gone');
  void mine.insert({ id: 'bad', title: LONG });
  await leaf.synced();
  expect(leaf.status().leaf?.onlyHere).toBe(0);

  const other = await openLeaf(members.slice(-1));
  const rows = [
    { id: 'new', title: 'Call the bank', notes: 'an hour of notes', votes: 0 },
    { id: 'old', title: 'Tuesday', notes: 'kept', votes: 3 },
  ];
  for (const store of [leaf, other]) {
    await expect.poll(() => collection(store, tasks).query().get(), { timeout: 20_000 }).toEqual(rows);
    expect(collection(store, tasks).problems.get()).toEqual([]);
  }
  const refused = refusedActions(leaf, [tasks]).get();
  expect(refused.map(({ rows }) => `${rows[0]?.kind} ${rows[0]?.id}`)).toEqual([
    'update new',
    'update old',
    'update old',
    'delete old',
    'update gone',
    'insert bad',
  ]);
});
