/** An app whose rows scripts also write over HTTP, for `testApp`. */
import { z } from 'zod';
import {
  counter,
  defineCollection,
  defineRules,
  defineSchema,
  ref,
  set,
  storedAs,
} from '../../../src/app/collections/index.ts';
import type { HearsayError } from '../../../src/index.ts';
import type { AppScript, AppTestOptions } from '../../../src/testing/app/options.ts';
import type { RelatedOptions } from './related-app.ts';
import { unlessMissing } from './unless-missing.ts';

function schemaOf(title: z.ZodString) {
  const tasks = defineCollection('tasks', {
    title: storedAs('name', title),
    due: z.date().optional(),
    votes: counter(),
    tags: set<string>(),
  });
  const notes = defineCollection('notes', { task: ref(tasks, { onDelete: 'cascade' }), text: '' });
  return defineSchema({ tasks, notes });
}
const schema = schemaOf(z.string().trim().min(1));
/** A member without rules has none of the app's code, so it cannot check what follows a transform. */
const pushedSchema = schemaOf(z.string().min(1));
type Scripted = typeof schema.collections;

const yes = (): true => true;
const all = { insert: yes, update: yes, delete: yes, restore: yes };
const rules = defineRules(schema, { tasks: all, notes: all });
const IDS = ['a', 'b', 'c'];

/** Some titles are invalid, and a user may have deleted the task. */
const orRefused = (write: Promise<unknown>): Promise<unknown> =>
  write.catch((error: HearsayError) =>
    ['InvalidRow', 'NotFound'].includes(error.code) ? undefined : Promise.reject(error),
  );

const SCRIPTS: Record<string, AppScript<Scripted>> = {
  put: ({ client, random }) => {
    const value = { title: ' Tea ', due: '2030-02-01', votes: random.int(9), tags: [random.pick(IDS)] };
    return client.request('PUT', `/v1/keys/tasks/${random.pick(IDS)}`, { query: { type: 'map' }, body: { value } });
  },
  setField: ({ client, random }) =>
    orRefused(client.map(`tasks/${random.pick(IDS)}`).set('name', random.pick(['', 'Rice', 'Salt']))),
  batch: ({ client, random }) =>
    orRefused(
      client.batch([
        { key: `notes/${random.int(1e9)}`, op: 'set', type: 'map', value: { task: random.pick(IDS), text: 'Hi' } },
      ]),
    ),
  update: ({ collections, random }) =>
    orRefused(collections.tasks.update(random.pick(IDS), { title: 'Milk', votes: { add: 1 } })),
};

export const scriptedApp = ({
  hasRules = true,
  hasUndo = true,
  space,
  spaces,
  members,
  faults,
  tabs,
}: RelatedOptions): AppTestOptions<Scripted, undefined> => ({
  space,
  spaces,
  members,
  faults,
  tabs,
  hasUndo,
  collections: hasRules ? schema : pushedSchema,
  rules: hasRules ? rules : undefined,
  users: { ann: {}, bob: {}, cat: {} },
  setup: ({ collections }) => Promise.all(IDS.map((id) => collections.tasks.insert({ id, title: id }))),
  actions: {
    rename: ({ collections, random, user }) =>
      unlessMissing(() => collections.tasks.update(random.pick(IDS), { title: user })),
    vote: ({ collections, random }) =>
      unlessMissing(() => collections.tasks.update(random.pick(IDS), { votes: { add: 1 } })),
    tag: ({ collections, random, user }) =>
      unlessMissing(() => collections.tasks.update(random.pick(IDS), { tags: [user] })),
    remove: ({ collections }) => unlessMissing(() => collections.tasks.delete('c')),
  },
  scripts: SCRIPTS,
});
