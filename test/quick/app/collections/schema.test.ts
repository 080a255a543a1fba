/** What `defineSchema` and `defineRules` accept, at compile time and at run time. */
import { expect, expectTypeOf, test } from 'vitest';
import { defineCollection, defineRules, defineSchema, ref } from '../../../../src/app/collections/index.ts';

const tasks = defineCollection('tasks', { title: '', done: false });
const members = defineCollection('people/members', { name: '' });
const team = defineSchema({ tasks, members, note: { document: 'note' }, logos: { files: 'logos/' } });
const RULES = { tasks: {}, members: {}, note: () => true, logos: () => true };

test('a schema lists its collections and one prefix for each entry', () => {
  expect(team.collections).toEqual({ tasks, members });
  expectTypeOf(team.collections).toEqualTypeOf<{ readonly tasks: typeof tasks; readonly members: typeof members }>();
  expect(team.prefixes).toEqual(['tasks/', 'people/members/', 'note', 'logos/']);
  expect(team.without('members', 'note').prefixes).toEqual(['tasks/', 'logos/']);
  expectTypeOf<keyof ReturnType<typeof team.without<'members'>>['collections']>().toEqualTypeOf<'tasks'>();
  // @ts-expect-error: no such entry
  expect(() => team.without('member')).toThrow('The schema has no entry member.');
});

test('a reference must lead to a collection of the schema', () => {
  const comments = defineCollection('comments', { task: ref(tasks, { onDelete: 'cascade' }) });
  for (const entries of [{ comments }, { tasks, comments: comments.under('ann/') }])
    expect(() => defineSchema(entries)).toThrow(/The field task of \S*comments refers to \S*tasks/);
  expect(defineSchema({ tasks, comments }).without('tasks').prefixes).toEqual(['comments/']);
});

test('an entry cannot be left out of prefixes that would still cover it', () => {
  const schema = defineSchema({ task: { key: 'task' }, tasks });
  expect(() => schema.without('tasks')).toThrow('The prefix "task" of task also covers tasks.');
  expect(schema.without('task').prefixes).toEqual(['tasks/']);
});

test.each([
  tasks,
  defineCollection('tasks/archive', {}),
  { document: 'tasks/7/body' },
  { files: 'tasks/' },
  { prefix: 'task' },
  { key: 'tasks/count' },
])('an entry may not overlap a collection (%#)', (other) => {
  expect(() => defineSchema({ tasks, other })).toThrow(/The entries \w+ and \w+ of the schema overlap/);
});

test.each([
  [[tasks]],
  [tasks],
  [{ tasks: undefined }],
  [{ note: 'note' }],
  [{ note: { document: '' } }],
  [{ note: { document: 'note', files: 'note/' } }],
  [{ a: { key: 'note' }, b: { document: 'note' } }],
  [{ tasks }, { space: 'team:' }],
  [{ tasks }, { spaces: ['team:'] }],
])('defineSchema refuses invalid arguments (%#)', (...args) => {
  expect(() => defineSchema(...(args as [never]))).toThrow(expect.objectContaining({ code: 'InvalidOption' }));
});

test('an entry without rules, and rules without an entry, are errors for the compiler and at run time', () => {
  const { members: _, ...withoutMembers } = RULES;
  const { note: __, ...withoutNote } = RULES;
  // @ts-expect-error: members is missing
  expect(() => defineRules(team, withoutMembers)).toThrow('The collection members needs rules');
  // @ts-expect-error: note is missing
  expect(() => defineRules(team, withoutNote)).toThrow('The entry note needs a function');
  // @ts-expect-error: no such entry
  expect(() => defineRules(team, { ...RULES, comments: {} })).toThrow('There are rules for comments');
  // @ts-expect-error: a collection takes an object
  expect(() => defineRules(team, { ...RULES, tasks: () => true })).toThrow('The collection tasks needs rules');
  // @ts-expect-error: a document takes a function
  expect(() => defineRules(team, { ...RULES, note: {} })).toThrow('The entry note needs a function');
  // @ts-expect-error: no such operation
  expect(() => defineRules(team, { ...RULES, tasks: { remove: () => true } })).toThrow('Invalid row rule remove');
  // @ts-expect-error: not a boolean
  expect(() => defineRules(team, { ...RULES, tasks: { isStrict: 'no' } })).toThrow('must be true or false');
  // @ts-expect-error: no such option
  expect(() => defineRules(team, RULES, { isStrict: true })).toThrow('The only option');
});

test('the rules name their collections, and ask for notes of deletes only if one of them reads those', () => {
  const [rule] = defineRules(team, {
    ...RULES,
    // @ts-expect-error: a task has no name
    tasks: { insert: ({ after }) => after.title === after.name },
    logos: ({ newValue }) => (newValue?.size ?? 0) < 100,
  });
  expect(rule).toMatchObject({ definitions: [tasks, members], needsRestores: false });
  const logos = Object.assign(() => true, { needsRestores: true });
  for (const change of [{ logos }, { tasks: { restore: () => true } }])
    expect(defineRules(team, { ...RULES, ...change })).toMatchObject([{ needsRestores: true }]);
});
