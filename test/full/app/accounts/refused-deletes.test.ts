/** A refused or withheld delete, restore or purge is one action on one row, although it writes a mark to many keys. */
import { expect, test } from 'vitest';
import {
  describeWithheld,
  explainRow,
  refusedActions,
  refusedWrites,
  saveAgain,
  withheldWrites,
} from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, ref, rowRules } from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const projects = defineCollection('projects', { name: '' }, { title: 'name', files: ['files'] });
const tasks = defineCollection('tasks', { project: ref(projects, { onDelete: 'cascade' }) });
const pins = defineCollection('pins', { project: ref(projects, { onDelete: 'clear' }) });
const ALL = [projects, tasks, pins];
const yes = (): true => true;

async function setUp(taskCount: number) {
  const rules = { isAllowed: true };
  const asked = { insert: yes, update: yes, delete: () => rules.isAllowed || 'No.' };
  const validate = [rowRules(projects, asked), rowRules(tasks, asked), rowRules(pins, asked)];
  const { member, proxy } = await openProxied({ key, validate });
  await collection(member, projects).insert({ id: 'p', name: 'Garden' });
  await collection(member, pins).insert({ project: 'p' });
  await member.batch(() => Array.from({ length: taskCount }, () => collection(member, tasks).insert({ project: 'p' })));
  await filesOf(member).put('projects/p/files/plan', Uint8Array.of(1));
  const dir = temporaryDir();
  const openAnn = (write = ['']) =>
    openStore({ dir, role: 'leaf', join: [proxy.url], token: issueToken(key, { user: 'ann', read: [''], write }) });
  const ann = await openAnn();
  await ann.synced();
  await until(() => collection(ann, tasks).count().get() === taskCount);
  return { member, proxy, ann, openAnn, rules };
}

const only = (kind: string) => ({
  rows: [{ collection: 'projects', prefix: '', id: 'p', kind, values: {} }],
  documents: [],
  files: [],
  writes: [],
});

test.each([
  ['delete', 2],
  ['restore', 2],
  ['purge', 2],
  ['delete', 2_100],
  ['restore', 2_100],
] as const)('a refused %s with %i children is one action, which can be saved again', async (kind, count) => {
  const { member, ann, rules } = await setUp(count);
  const [rows, refused] = [collection(ann, projects), refusedActions(ann, ALL)];
  if (kind !== 'delete') await rows.delete('p');
  await ann.synced();
  rules.isAllowed = false;
  await rows[kind]('p');
  await until(() => refused.get().length > 0);
  await ann.synced();
  expect(refused.get()).toMatchObject([{ reason: 'No.', ...only(kind) }]);
  expect(
    refusedWrites(ann)
      .get()
      .filter(({ value }) => value instanceof Uint8Array),
  ).toEqual([]);
  const change = refused.get()[0]!.rows[0]!;
  await eventually(() =>
    expect(explainRow(ann, ALL, change, 'No.').get()).toMatchObject({
      row: { title: 'Garden', state: kind === 'delete' ? 'shown' : 'deleted' },
      canSaveAgain: true,
    }),
  );
  rules.isAllowed = true;
  await saveAgain(ann, ALL, change);
  await ann.synced();
  await eventually(() =>
    expect([
      [...member.keys('tasks/')].length,
      collection(member, projects).trashed.get().length,
      refused.get().length,
    ]).toEqual([kind === 'restore' ? count : 0, kind === 'delete' ? 1 : 0, 1]),
  );
});

test.each(['delete', 'restore', 'purge'] as const)('a withheld %s is described as that', async (kind) => {
  const { proxy, ann, openAnn } = await setUp(2);
  const rows = collection(ann, projects);
  if (kind !== 'delete') await rows.delete('p');
  await ann.synced();
  proxy.cut();
  await rows[kind]('p');
  await ann.close();
  proxy.mend();
  const again = await openAnn(['other/']);
  await eventually(() => expect(describeWithheld(withheldWrites(again).get(), ALL)).toEqual(only(kind)));
});

test('a refused erasing delete of 0.6.0 is described as a delete', async () => {
  const { ann } = await setUp(0);
  const row = ann.map('projects/p');
  await ann.batch(() => ['id', 'name'].map((name) => row.field(name).register().delete()));
  await eventually(() => expect(refusedActions(ann, ALL).get()).toMatchObject([only('delete')]));
});
