/** `explainRow` and `saveAgain`: naming work that was not saved, also after its rows are gone, and making it again. */
import { describe, expect, test, vi } from 'vitest';
import { explainRow, refusedActions, saveAgain } from '../../../../src/app/accounts/index.ts';
import { collection, counter, defineCollection, ref, rowRules } from '../../../../src/app/collections/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { sourceOf } from '../../../../src/app/live/source.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { openProxied } from '../../../support/features/files.ts';
import { startValve, writeWithGap } from '../../../support/network/valve.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const projects = defineCollection('projects', { name: '' }, { title: 'name' });
const tasks = defineCollection(
  'tasks',
  { text: '', votes: counter(), project: ref(projects, { onDelete: 'cascade' }) },
  { title: 'text' },
);
const ALL = [projects, tasks];
const yes = (): true => true;
const ANY = { insert: yes, update: yes, delete: yes };
const RULES = ALL.map((each) => rowRules(each as typeof projects, ANY));

/** Ann has the task t in the project Home, and is offline. */
async function setUp(validate: OpenOptions['validate']) {
  const { member, proxy } = await openProxied({ key, validate, pace: QUICK });
  await collection(member, projects).insert({ id: 'home', name: 'Home' });
  await collection(member, projects).insert({ id: 'garden', name: 'Garden' });
  await collection(member, tasks).insert({ id: 't', text: 'Renew the permit', project: 'home' });
  const dir = temporaryDir();
  const openAnn = (prefixes = ['']): Promise<Store> =>
    openStore({
      dir,
      role: 'leaf',
      join: [proxy.url],
      token: issueToken(key, { user: 'ann', read: prefixes, write: prefixes }),
    });
  const ann = await openAnn();
  await until(() => collection(ann, tasks).get('t') !== undefined);
  await ann.synced();
  proxy.cut();
  return { member, proxy, ann, openAnn };
}

async function itemOn(store: Store, at = 0) {
  collection(store, tasks);
  const refused = refusedActions(store, ALL);
  await until(() => refused.get().length > at);
  const { id, rows, reason } = refused.get()[at]!;
  return { change: rows[0]!, explained: explainRow(store, ALL, rows[0]!, reason), dismiss: () => refused.dismiss(id) };
}

describe.each([
  ['no rules', undefined],
  ['rules', RULES],
])('with %s', (_, validate) => {
  test('a move into a deleted project names both after a restart, and can go elsewhere', async () => {
    const { member, proxy, ann, openAnn } = await setUp(validate);
    await collection(ann, tasks).update('t', { project: 'garden' });
    await ann.close();
    await collection(member, projects).delete('garden');
    await collection(member, projects).insert({ id: 'shed', name: 'Shed' });
    proxy.mend();
    const again = await openAnn();
    const { change, explained, dismiss } = await itemOn(again);
    const garden = { collection: 'projects', id: 'garden', title: 'Garden', state: 'deleted' };
    await expect.poll(explained.get).toMatchObject({
      row: { title: 'Renew the permit' },
      references: { project: garden },
      cause: garden,
      canSaveAgain: true,
    });
    await until(() => collection(again, projects).get('shed') !== undefined);
    expect(() => saveAgain(again, ALL, change)).toThrow('no row with the id garden');
    await saveAgain(again, ALL, change, { project: 'shed' });
    await dismiss();
    await again.synced();
    await expect.poll(() => collection(member, tasks).get('t')?.project).toBe('shed');
    expect(refusedActions(again, ALL).get()).toEqual([]);
  });

  test('a new row of a deleted project is saved again with its values, once', async () => {
    const { member, proxy, ann } = await setUp(validate);
    await collection(member, projects).delete('garden');
    await collection(ann, tasks).insert({ id: 'n', text: 'Mow', votes: 2, project: 'garden' });
    proxy.mend();
    const { change, explained, dismiss } = await itemOn(ann);
    await expect
      .poll(explained.get)
      .toMatchObject({ row: { title: 'Mow' }, cause: { title: 'Garden' }, canSaveAgain: true });
    await saveAgain(ann, ALL, change, { project: 'home' });
    await dismiss();
    await ann.synced();
    await expect
      .poll(() => collection(member, tasks).get('n'))
      .toEqual({ id: 'n', text: 'Mow', votes: 2, project: 'home' });
  });

  test('an edit of a deleted row names it, and cannot be repeated', async () => {
    const { member, proxy, ann } = await setUp(validate);
    await collection(member, tasks).delete('t');
    await collection(ann, tasks).update('t', { votes: { add: 1 } });
    proxy.mend();
    const { change, explained } = await itemOn(ann);
    const row = { id: 't', title: 'Renew the permit', state: 'deleted' };
    await expect.poll(explained.get).toMatchObject({ row, cause: row, canSaveAgain: false });
    expect(() => saveAgain(ann, ALL, change)).toThrow('the row is deleted');
  });
});

test("a rule's refusal has no cause, and a refused parent is not called deleted", async () => {
  const { proxy, ann } = await setUp([rowRules(projects, {}), rowRules(tasks, ANY)]);
  await collection(ann, projects).insert({ id: 'pond', name: 'Pond' });
  await collection(ann, tasks).insert({ text: 'Dig', project: 'pond' });
  proxy.mend();
  const [project, task] = [await itemOn(ann), await itemOn(ann, 1)];
  await ann.synced();
  expect(project.explained.get()).toMatchObject({ cause: undefined, canSaveAgain: true });
  expect(task.explained.get().cause).toMatchObject({ title: 'Pond', state: 'unsaved' });
});

test('a parent that has been saved since is still the cause', async () => {
  let mayInsert = false;
  const { proxy, ann } = await setUp([rowRules(projects, { insert: () => mayInsert }), rowRules(tasks, ANY)]);
  await collection(ann, projects).insert({ id: 'pond', name: 'Pond' });
  await collection(ann, tasks).insert({ text: 'Dig', project: 'pond' });
  proxy.mend();
  const [project, task] = [await itemOn(ann), await itemOn(ann, 1)];
  await ann.synced();
  mayInsert = true;
  await saveAgain(ann, ALL, project.change);
  expect(task.explained.get()).toMatchObject({ cause: { title: 'Pond', state: 'shown' }, canSaveAgain: true });
});

test('a device removes the titles that its user may no longer read', async () => {
  const { proxy, ann, openAnn } = await setUp(undefined);
  const keptOn = (store: Store): string =>
    hostOf(store)
      .shared.refusals.between('~', '~~')
      .map(({ value }) => Buffer.from(value).toString())
      .join();
  await collection(ann, tasks).update('t', { project: 'garden' });
  await expect.poll(() => keptOn(ann)).toContain('Garden');
  await ann.close();
  proxy.mend();
  const again = await openAnn(['tasks/']);
  collection(again, tasks);
  await expect.poll(() => keptOn(again)).not.toContain('Garden');
  expect(keptOn(again)).toContain('Renew the permit');
});

test('the title must be a field that holds one value', () => {
  expect(() => defineCollection('a', { votes: counter() }, { title: 'votes' })).toThrow('The option title');
});

test('an insert is not repeated as an update of an orphan that only live values still show', async () => {
  // The member keeps its tombstones, and the link outlasts the slowed clock.
  const timing = { storage: 'memory', pace: { ...QUICK, sweepMs: 600_000, silenceMs: 600_000 } } as const;
  const member = await openStore({ ...timing, listen: { port: 0 } });
  await member.map('projects/home').set('id', 'home');
  for (const [field, value] of Object.entries({ id: 'n', text: 'Mow', project: 'garden' }))
    await member.map('tasks/n').set(field, value);
  const valve = await startValve(member);
  const ann = await openStore({ ...timing, role: 'leaf', join: [valve.url] });
  await ann.synced();
  const change = { collection: 'tasks', prefix: '', id: 'n', kind: 'insert', values: { text: 'Mow' } } as const;
  const explained = explainRow(ann, ALL, change);
  await until(() => sourceOf(ann).isSettled && !sourceOf(ann).isLoading);
  expect(explained.get()).toMatchObject({ row: { state: 'hidden' }, canSaveAgain: true });

  // The row is removed as by a compensating write. Live values wait for the end of the round, however busy the machine is.
  const [real, fromMs] = [performance.now.bind(performance), performance.now()];
  vi.spyOn(performance, 'now').mockImplementation(() => fromMs + (real() - fromMs) / 20);
  later(() => vi.restoreAllMocks());
  valve.shutAtComplete();
  await writeWithGap(member, () => member.delete('tasks/n'));
  await until(() => ann.map('tasks/n').get('id') === undefined);
  expect(() => saveAgain(ann, ALL, change, { project: 'home' })).toThrow('is still arriving');
  expect(explained.get()).toMatchObject({ row: { state: 'hidden' }, canSaveAgain: false });

  valve.open();
  await until(() => explained.get().canSaveAgain);
  await saveAgain(ann, ALL, change, { project: 'home' });
  await until(() => collection(member, tasks).get('n')?.project === 'home');
});
