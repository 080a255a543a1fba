/** The contract of the entry points for apps, and of their combinations with write rules. */
import { expect } from 'vitest';
import * as Y from 'yjs';
import { refusedWrites } from '../../src/app/accounts/index.ts';
import { collection, counter, defineCollection } from '../../src/app/collections/index.ts';
import { document } from '../../src/app/documents/automerge.ts';
import { presence } from '../../src/app/documents/presence.ts';
import { HearsayProvider, refusedDocument } from '../../src/app/documents/yjs.ts';
import { filesOf } from '../../src/app/files/index.ts';
import { live, undoHistory } from '../../src/app/live/index.ts';
import { eventually } from '../support/eventually.ts';
import { type Feature, failureOf, type Gap, NEEDS_REPLICA, type Scene } from './feature.ts';
import { type Local, REASON } from './places.ts';

const TRUSTED: Gap = {
  where: ({ kind }) => kind === 'member',
  reason: "Rules do not check the writes of a member's own program.",
  async instead({ here, witness, p }) {
    await here.register(`${p}locked`).set('bad');
    await eventually(() => expect(witness.register(`${p}locked`).get()).toBe('bad'));
    expect(refusedWrites(here).get()).toEqual([]);
  },
};

const FILES_IN_SPACE: Gap = {
  where: ({ isInSpace }) => isInSpace,
  reason: 'Files are kept in the default space.',
  instead: 'InvalidOption',
};

/** Waits for the refusal of `key`, and dismisses it. */
async function refusalOf(here: Local, key: string): Promise<unknown> {
  const refused = refusedWrites(here);
  const stop = refused.subscribe(() => {});
  const find = () => refused.get().find((each) => each.key === key);
  await eventually(() => expect(find()).toBeDefined());
  const found = find()!;
  await refused.dismiss(found.id);
  await eventually(() => expect(find()).toBeUndefined());
  stop();
  return found;
}

const filesIn = (space: Local) => filesOf(space as never);
const textIn = async (space: Local, key: string) => (await filesIn(space).get(key))?.text();

/** A page uploads after `put` has resolved. */
async function upload({ here }: Scene, key: string, text: string): Promise<void> {
  await filesIn(here).put(key, new File([text], 'menu.txt', { type: 'text/plain' }));
  await filesIn(here).uploaded(key);
}

export const APP: readonly Feature[] = [
  {
    name: '[Live values](../guides/APPS.md#live-values)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const seen: number[] = [];
      const stop = live(here.counter(p)).subscribe((value) => seen.push(value));
      await here.counter(p).add(1);
      await witness.counter(p).add(10);
      await eventually(() => expect(seen.slice(-2)).toEqual([1, 11]));
      stop();
    },
  },
  {
    name: '[Collections](../guides/APPS.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const todos = defineCollection('todos', { title: '', done: false, votes: counter() }).under(p);
      const [mine, theirs] = [collection(here, todos), collection(witness, todos)];
      const open = mine.query({ where: ({ done }) => !done });
      const stop = open.subscribe(() => {});
      await mine.insert({ id: 'tea', title: 'Tea' });
      await theirs.insert({ id: 'milk', title: 'Milk', done: true });
      await eventually(() => expect([theirs.get('tea')?.title, mine.get('milk')?.done]).toEqual(['Tea', true]));
      await Promise.all([mine, theirs].map((each) => each.update('tea', { votes: { add: 1 } })));
      await eventually(() => expect(open.get()).toEqual([{ id: 'tea', title: 'Tea', done: false, votes: 2 }]));
      await theirs.delete('tea');
      await eventually(() => expect(open.get()).toEqual([]));
      stop();
    },
  },
  {
    name: '[Undo](../guides/UNDO.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const history = undoHistory(here, { prefixes: [p], groupMs: 0 });
      const read = (space: Local) => [space.register(p).get(), space.counter(p).get()];
      await here.batch(() => [here.register(p).set('mine'), here.counter(p).add(1)]);
      await witness.counter(p).add(10);
      await eventually(() => expect(read(here)).toEqual(['mine', 11]));
      await history.undo();
      await eventually(() => expect(read(witness)).toEqual([undefined, 10]));
      await history.redo();
      await eventually(() => expect(read(witness)).toEqual(['mine', 11]));
      history.close();
    },
  },
  {
    name: '[Yjs documents](../guides/DOCUMENTS.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const providers = [here, witness].map((space) => new HearsayProvider(space, p, new Y.Doc()));
      const texts = providers.map(({ doc }) => doc.getText('text'));
      texts[0]!.insert(0, 'Tea');
      await eventually(() => expect(texts[1]!.toJSON()).toBe('Tea'));
      texts[1]!.insert(3, 'pot');
      await eventually(() => expect(texts[0]!.toJSON()).toBe('Teapot'));
      for (const provider of providers) provider.destroy();
    },
  },
  {
    name: '[Automerge documents](../guides/DOCUMENTS.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const documents = [here, witness].map((space) => document<Record<string, number>>(space, p));
      for (const [at, each] of documents.entries()) each.change((draft) => void (draft[`from ${at}`] = at));
      for (const each of documents) await eventually(() => expect(each.value).toEqual({ 'from 0': 0, 'from 1': 1 }));
      for (const each of documents) each.close();
    },
  },
  {
    name: '[Presence](../guides/DOCUMENTS.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const [mine, theirs] = [presence(here, p), presence(witness, p)];
      mine.set('here');
      theirs.set('there');
      await eventually(() => expect([...mine.others.values(), ...theirs.others.values()]).toEqual(['there', 'here']));
      mine.close();
      await eventually(() => expect(theirs.others.size).toBe(0));
      theirs.close();
    },
  },
  {
    name: '[Write rules](../guides/WRITE-RULES.md) and [refusals](../guides/REFUSALS.md)',
    gaps: [TRUSTED],
    async check({ here, remote, witness, p }) {
      await here.register(p).set('good');
      await eventually(() => expect(witness.register(p).get()).toBe('good'));
      const outcome = await failureOf(() => here.register(p).set('bad'));
      expect(outcome).toBe(remote ? 'WriteRefused' : 'no error');
      if (!remote) expect(await refusalOf(here, p)).toMatchObject({ value: 'bad', reason: REASON });
      for (const space of [here, witness])
        await eventually(async () => expect(await Promise.resolve(space.register(p).get())).toBe('good'));
    },
  },
  {
    name: 'Undo after a refusal',
    gaps: [NEEDS_REPLICA, TRUSTED],
    async check({ here, witness, p }) {
      const history = undoHistory(here, { prefixes: [p], groupMs: 0 });
      await here.counter(p).add(1);
      await here.synced();
      await here.batch(() => [here.counter(p).add(10), here.register(`${p}locked`).set(1)]);
      await refusalOf(here, `${p}locked`);
      await refusalOf(here, p);
      // The refused step is not undone a second time.
      await history.undo();
      await here.synced();
      for (const space of [here, witness]) await eventually(() => expect(space.counter(p).get()).toBe(0));
      history.close();
    },
  },
  {
    name: 'A refused document edit',
    gaps: [NEEDS_REPLICA, TRUSTED],
    async check({ here, witness, p }) {
      const provider = new HearsayProvider(here, `${p}locked`, new Y.Doc());
      const refused = new Promise((resolve) => provider.on('refused', resolve));
      provider.doc.getText('text').insert(0, 'Draft');
      expect(await refused).toMatchObject({ reason: REASON });
      await eventually(() => expect(refusedDocument(here, `${p}locked`)?.getText('text').toJSON()).toBe('Draft'));
      expect(witness.has(`${p}locked`)).toBe(false);
      provider.destroy();
    },
  },
  {
    name: '[Files](../guides/FILES.md)',
    gaps: [NEEDS_REPLICA, FILES_IN_SPACE],
    async check(scene) {
      const { here, witness, p } = scene;
      await upload(scene, `${p}mine`, 'Tea');
      await eventually(async () => expect(await textIn(witness, `${p}mine`)).toBe('Tea'));
      await filesIn(witness).put(`${p}theirs`, Buffer.from('Milk'));
      await eventually(async () => expect(await textIn(here, `${p}theirs`)).toBe('Milk'));
      expect(await filesIn(here).info(`${p}mine`)).toMatchObject({ name: 'menu.txt', type: 'text/plain', size: 3 });
      await filesIn(here).delete(`${p}mine`);
      await eventually(async () => expect(await filesIn(witness).list(p)).toMatchObject([{ key: `${p}theirs` }]));
    },
  },
  {
    name: 'A refused file',
    gaps: [NEEDS_REPLICA, TRUSTED, FILES_IN_SPACE],
    async check(scene) {
      filesIn(scene.here);
      expect(await failureOf(() => upload(scene, `${scene.p}locked`, 'Tea'))).toBe('WriteRefused');
      expect(scene.witness.has(`${scene.p}locked`)).toBe(false);
    },
  },
  {
    name: 'Undo of a deleted file',
    gaps: [NEEDS_REPLICA, FILES_IN_SPACE],
    async check(scene) {
      const { here, witness, p } = scene;
      await upload(scene, p, 'Tea');
      await eventually(() => expect(here.has(p) && witness.has(p)).toBe(true));
      const history = undoHistory(here, { prefixes: [p] });
      await filesIn(here).delete(p);
      await eventually(() => expect(witness.has(p)).toBe(false));
      await history.undo();
      await eventually(async () => expect(await textIn(witness, p)).toBe('Tea'));
      history.close();
    },
  },
];
