/** `schemaRule` while devices run different versions of a schema. */
import { expect, test } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, counter, defineCollection, schemaRule, set } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

const before = defineCollection('tasks', { title: '', colour: 'grey', votes: counter(), tags: set<string>() });
const after = defineCollection('tasks', { title: '' });

test('after a field is removed, old devices still insert and edit, and a delete can be undone', async () => {
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, validate: schemaRule(after) });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string] });
  const old = collection(leaf, before);
  void old.insert({ id: 'x', title: 'tea', votes: 1, tags: ['shop'] });
  await leaf.synced();
  void old.update('x', { title: 'rice', colour: 'red' });
  await leaf.synced();
  const history = undoHistory(leaf);
  void collection(leaf, after).delete('x');
  await eventually(() => expect(member.has('tasks/x')).toBe(false));
  void history.undo();
  const row = { id: 'x', title: 'rice', colour: 'red', votes: 1, tags: ['shop'] };
  await eventually(() => expect(collection(member, before).get('x')).toEqual(row));
  expect(refusedWrites(leaf).get()).toEqual([]);
});

test('it refuses what no version can have, and with isStrict every unknown field', () => {
  const write = { token: null, key: 'tasks/x', type: 'register', oldValue: undefined, newValue: 7 } as const;
  for (const fields of [['title'], ['~other'], ['colour', 'inner']])
    expect(schemaRule(after)({ ...write, fields })).toMatch(/^Invalid row for tasks/);
  expect(schemaRule(after)({ ...write, fields: ['colour'], type: 'flag' })).toMatch(/no such field/);
  expect(schemaRule(after, { isStrict: true })({ ...write, fields: ['colour'] })).toMatch(/no such field/);
});

test('a register in place of a counter or set is refused only with isStrict, which says what to do', () => {
  const write = { token: null, key: 'tasks/x', type: 'register', oldValue: undefined, newValue: 7 } as const;
  for (const [field, type] of Object.entries({ votes: 'counter', tags: 'set' })) {
    expect(schemaRule(before)({ ...write, fields: [field] })).toBe(true);
    expect(schemaRule(before, { isStrict: true })({ ...write, fields: [field] })).toContain(
      `POST to the field with type=${type}`,
    );
  }
});
