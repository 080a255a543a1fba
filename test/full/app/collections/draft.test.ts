/** The draft behind `useField`, when a write is not accepted. use-field.test.ts covers typing, in a browser. */
import { expect, test } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, type Definition, defineCollection, rowRules } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { Draft } from '../../../../src/app/binding/draft.ts';
import { eventually } from '../../../support/eventually.ts';
import { openProxied } from '../../../support/features/files.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const tasks = defineCollection('tasks', { state: 'open' });

/** Returns the draft of the row `a`, and a function that waits until a subscriber has been told of a state. */
function draftIn(store: Store) {
  const draft = new Draft(store, collection(store, tasks as Definition), 'a', 'state');
  let told = draft.shown.get();
  later(draft.shown.subscribe((shown) => (told = shown)));
  const shows = (value: string, issue?: string) => eventually(() => expect(told).toMatchObject({ value, issue }));
  return { draft, shows };
}

test.each([undefined, 'team:7'])('a refusal counts only for the draft that it was for (space %s)', async (space) => {
  let isClosed = true;
  const validate = rowRules(tasks, { insert: () => true, update: () => !isClosed || 'Closed.' });
  const [member] = (await openCluster(1, { key, validate })) as [Store];
  const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: 'team:7', mode: 'write' }] });
  const open = (): Promise<Store> =>
    openStore({ storage: 'memory', role: 'leaf', join: [member.address as string], token, space });
  const [leaf, other] = [await open(), await open()];
  await collection(leaf, tasks).insert({ id: 'a' });
  const { draft, shows } = draftIn(leaf);
  draft.set('done');
  draft.blur();
  await shows('done', 'Closed.');

  isClosed = false;
  draft.set('done');
  draft.blur();
  await until(() => collection(other, tasks).get('a')?.state === 'done');
  await collection(other, tasks).update('a', { state: 'blocked' });
  await shows('blocked');
  expect(refusedWrites(leaf).get()).not.toEqual([]);
});

test.each([[['tasks/']], [[]]])('a draft that is withheld stays, with an issue (readable: %j)', async (read) => {
  const { member, proxy } = await openProxied({ key });
  await collection(member, tasks).insert({ id: 'a' });
  let token = issueToken(key, { user: 'ann', write: ['ann/', 'tasks/'] });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [proxy.url], token: () => token });
  await leaf.synced();
  const { draft, shows } = draftIn(leaf);
  proxy.cut();
  draft.set('done');
  draft.blur();
  token = issueToken(key, { user: 'ann', write: ['ann/'], read });
  await leaf.renewToken();
  proxy.mend();
  await shows('done', 'You may not change this any more.');
});

test('an invalid draft stays after a remote change, also without the focus', async () => {
  const [here, there] = (await openCluster(2)) as [Store, Store];
  await collection(there, tasks).insert({ id: 'a' });
  await until(() => collection(here, tasks).get('a') !== undefined);
  const { draft, shows } = draftIn(here);
  draft.set('half a thought', 'half a thought', 'Not a state.');
  draft.blur();
  await collection(there, tasks).update('a', { state: 'blocked' });
  await until(() => collection(here, tasks).get('a')?.state === 'blocked');
  expect(draft.shown.get()).toMatchObject({ value: 'half a thought', issue: 'Not a state.' });
  draft.reset();
  await shows('blocked');
});

test.each([
  ['half a thought', { value: 'half a thought', issue: 'Not a state.' }],
  ['', { value: 'open', issue: undefined }],
])('an undo or another write of this tab ends an invalid draft only if it is empty (%j)', async (text, shown) => {
  const store = await openStore({ storage: 'memory' });
  const rows = collection(store, tasks);
  await rows.insert({ id: 'a' });
  const history = undoHistory(store);
  const { draft } = draftIn(store);
  for (const write of [history.undo, () => rows.update('a', { state: 'open' })]) {
    draft.set('done');
    draft.set(text, text, 'Not a state.');
    await write();
    expect(rows.get('a')?.state).toBe('open');
    expect(draft.shown.get()).toMatchObject(shown);
  }
  draft.reset();
  expect(draft.shown.get()).toMatchObject({ value: 'open', issue: undefined });
});
