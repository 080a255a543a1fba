/** `hearsay/yjs`: Yjs documents in stores that write concurrently, are disconnected, and are reopened. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import * as Y from 'yjs';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { type OpenOptions, open, type Store } from '../../../../src/index.ts';
import { EFFORT, runs } from '../../../support/effort.ts';
import { scenes, TWO_PEOPLE } from '../../../support/features/two-people.ts';

/** All of them take a minute or two: `HEARSAY_TEST_EFFORT=100`. */
const SCENES = EFFORT > 10 ? Infinity : 500 * (1 + EFFORT);

const stores: Store[] = [];
const docs: Y.Doc[] = [];

afterEach(async () => {
  for (const doc of docs.splice(0)) doc.destroy();
  await Promise.allSettled(stores.splice(0).map((store) => store.close()));
});

async function openStore(options: Partial<OpenOptions> = {}): Promise<Store> {
  const store = await open({ storage: 'memory', ...options });
  stores.push(store);
  return store;
}

/** Two nodes that are connected. */
async function pair(): Promise<[Store, Store]> {
  const a = await openStore({ listen: { port: 0 } });
  const b = await openStore({ join: [a.address as string] });
  await b.synced();
  return [a, b];
}

function provide(store: Store, key = 'note', doc = new Y.Doc()) {
  docs.push(doc);
  const provider = new HearsayProvider(store, key, doc);
  return { doc, provider, text: doc.getText('text') };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise(setImmediate);
}

const chunkCount = (store: Store, key = 'note'): number => [...store.map(key).keys()].length;

describe('a Yjs document', () => {
  test('keeps its content when it is reopened', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'hearsay-yjs-'));
    try {
      const store = await openStore({ storage: undefined, dir });
      const { text, provider } = provide(store);
      text.insert(0, 'Tea');
      await provider.saved();
      await store.close();
      const again = await openStore({ storage: undefined, dir });
      expect(provide(again).text.toJSON()).toBe('Tea');
      await again.close();
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  test('converges on two nodes that write concurrently', async () => {
    const [a, b] = await pair();
    const [ann, bob] = [provide(a), provide(b)];
    ann.text.insert(0, 'tea ');
    bob.text.insert(0, 'milk ');
    bob.doc.getMap('facts').set('sugar', 2);
    await until(() => ann.text.length === 9 && bob.text.length === 9 && ann.doc.getMap('facts').get('sugar') === 2);
    expect(ann.text.toJSON()).toBe(bob.text.toJSON());
  });

  test('distinguishes remote changes from local ones', async () => {
    const [a, b] = await pair();
    const [ann, bob] = [provide(a), provide(b)];
    const undo = new Y.UndoManager(ann.text);
    bob.text.insert(0, 'bob');
    await until(() => ann.text.length === 3);
    ann.text.insert(3, ' ann');
    undo.undo();
    expect(ann.text.toJSON()).toBe('bob');
    undo.undo();
    expect(ann.text.toJSON()).toBe('bob');
  });

  test('may have several providers at once, and writes nothing when nothing has changed', async () => {
    const store = await openStore();
    const [one, two] = [provide(store), provide(store)];
    one.text.insert(0, 'x');
    await until(() => two.text.length === 1);
    await one.provider.saved();
    await two.provider.saved();
    const { events } = store.copies('note');
    expect(provide(store).text.toJSON()).toBe('x');
    await Promise.all([one, two].map(({ provider }) => provider.saved()));
    expect(store.copies('note').events).toBe(events);
  });

  test('stores its earlier content once', async () => {
    const store = await openStore();
    const doc = new Y.Doc();
    doc.getText('text').insert(0, 'from elsewhere');
    await provide(store, 'note', doc).provider.saved();
    expect(provide(store).text.toJSON()).toBe('from elsewhere');
    const count = chunkCount(store);
    const copy = new Y.Doc();
    Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc));
    await provide(store, 'note', copy).provider.saved();
    expect(chunkCount(store)).toBe(count);
  });

  test('has few chunks after many changes in separate turns', async () => {
    const store = await openStore();
    const { text, provider, doc } = provide(store);
    for (let i = 0; i < 2_000; i++) {
      text.insert(i % 3 === 0 ? 0 : text.length, `${i} `);
      await Promise.resolve();
    }
    await provider.saved();
    expect(chunkCount(store)).toBeLessThan(40);
    const bytes = [...store.map('note').keys()].reduce(
      (sum, name) => sum + (store.map('note').get(name) as Uint8Array).length,
      0,
    );
    expect(bytes).toBeLessThan(2 * Y.encodeStateAsUpdate(doc).length);
    expect(provide(store).text.toJSON()).toBe(text.toJSON());
  });

  test('is restored completely if somebody keeps writing after its delete', async () => {
    const [a, b] = await pair();
    const [ann, bob] = [provide(a), provide(b)];
    ann.text.insert(0, 'tea');
    await until(() => bob.text.length === 3);
    const told = new Promise<void>((resolve) => void ann.provider.on('deleted', resolve));
    await b.delete('note');
    await told;
    ann.text.insert(3, ' or milk');
    await until(() => b.has('note'));
    expect(provide(b).text.toJSON()).toBe('tea or milk');
  });

  test('is restored completely if a write is concurrent with its delete', async () => {
    const [a, b] = await pair();
    const bob = provide(b);
    bob.text.insert(0, 'tea');
    await until(() => a.has('note'));
    bob.text.insert(3, ' or milk');
    await Promise.all([a.delete('note'), bob.provider.saved()]);
    await expect.poll(() => provide(a).text.toJSON(), { timeout: 10_000 }).toBe('tea or milk');
    expect(provide(b).text.toJSON()).toBe('tea or milk');
  });

  test('that is deleted and recreated does not merge with its old content, unless an old editor keeps writing', async () => {
    const [a, b] = await pair();
    const bob = provide(b);
    bob.text.insert(0, 'old');
    await until(() => a.has('note'));
    const told = new Promise<void>((resolve) => void bob.provider.on('deleted', resolve));
    void a.delete('note');
    const anew = provide(a);
    anew.text.insert(0, 'new');
    await told;
    // The new text is saved after the delete, and may arrive later.
    await anew.provider.saved();
    await a.synced();
    expect(provide(b).text.toJSON()).toBe('new');
    bob.text.insert(0, '> ');
    await until(() => anew.text.length === 8);
    expect(provide(b).text.toJSON()).toBe(bob.text.toJSON());
  });

  test('converges once all editors have written again, whenever it was deleted', async () => {
    const steps = fc.array(fc.tuple(fc.nat(1), fc.constantFrom('type', 'type', 'type', 'delete', 'meet')), {
      maxLength: 12,
    });
    await fc.assert(
      fc.asyncProperty(steps, async (schedule) => {
        const both = await pair();
        const open = both.map((store) => provide(store));
        for (const [who, does] of schedule) {
          if (does === 'type') open[who]?.text.insert(0, `${who} `);
          else if (does === 'delete') void both[who]?.delete('note');
          else await both[who]?.synced();
          if (does !== 'meet') await Promise.resolve();
        }
        await Promise.all(both.map((store) => store.synced()));
        for (const { text, provider } of open) {
          text.insert(0, 'x');
          await provider.saved();
        }
        const texts = (): string[] =>
          [...open, ...both.map((store) => provide(store))].map(({ text }) => text.toJSON());
        await expect.poll(() => new Set(texts()).size, { timeout: 10_000, interval: 20 }).toBe(1);
        expect(texts()[0]).toContain('x');
        for (const store of both) await store.close();
      }),
      { numRuns: runs(10) },
    );
  }, 300_000);

  test('stores an external update that was waiting for a stored one', async () => {
    const store = await openStore();
    const elsewhere = new Y.Doc();
    const updates: Uint8Array[] = [];
    elsewhere.on('update', (update: Uint8Array) => updates.push(update));
    elsewhere.getText('text').insert(0, 'tea');
    elsewhere.getText('text').insert(3, ' or milk');
    const [here, other] = [provide(store), provide(store)];
    Y.applyUpdate(here.doc, updates[1] as Uint8Array);
    Y.applyUpdate(other.doc, updates[0] as Uint8Array);
    await until(() => here.text.length === 11);
    await here.provider.saved();
    expect(provide(store).text.toJSON()).toBe('tea or milk');
  });

  test('keeps changes made in the turn in which the store closes', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'hearsay-yjs-'));
    const store = await openStore({ storage: undefined, dir });
    provide(store).text.insert(0, 'the last word');
    await store.close();
    const again = await openStore({ storage: undefined, dir });
    expect(provide(again).text.toJSON()).toBe('the last word');
    await again.close();
    rmSync(dir, { recursive: true });
  });

  test('is stored once the cause of its refusal is gone', async () => {
    const node = await openStore({ listen: { port: 0 } });
    const app = await openStore({ role: 'leaf', join: [node.address as string], interests: ['other'] });
    const { text, provider } = provide(app);
    const failed = new Promise<Error>((resolve) => void provider.on('error', resolve));
    text.insert(0, 'tea');
    expect(await failed).toMatchObject({ code: 'OutsideInterests' });
    await app.hold(['note']);
    await provider.saved();
    await until(() => node.has('note'));
    expect(provide(node).text.toJSON()).toBe('tea');
  });

  test('leaves alone the data that another program has written under its key', async () => {
    const store = await openStore();
    const { text, provider } = provide(store);
    text.insert(0, 'x');
    await provider.saved();
    const [name = ''] = [...store.map('note').keys()];
    await store.map('note').set(name.replace(/..$/, 'zz'), 'no chunk');
    expect(provide(store).text.toJSON()).toBe('x');
  });

  test('converges under any edits, disconnections and reconnections', async () => {
    const change = fc.record({ who: fc.nat(2), at: fc.nat(100), remove: fc.nat(3), text: fc.string({ maxLength: 4 }) });
    const step = fc.oneof(
      { weight: 8, arbitrary: change },
      { weight: 1, arbitrary: fc.record({ away: fc.nat(2) }) },
      { weight: 2, arbitrary: fc.constant('a turn' as const) },
    );
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 200 }), async (steps) => {
        const a = await openStore({ listen: { port: 0 } });
        const all = [
          a,
          await openStore({ join: [a.address as string] }),
          await openStore({ join: [a.address as string] }),
        ];
        const open = all.map((store) => provide(store));
        for (const each of steps) {
          if (each === 'a turn') await new Promise(setImmediate);
          else if ('away' in each) {
            (open[each.away] as ReturnType<typeof provide>).provider.destroy();
            open[each.away] = provide(all[each.away] as Store);
          } else {
            const { text } = open[each.who] as ReturnType<typeof provide>;
            const at = each.at % (text.length + 1);
            text.delete(at, Math.min(each.remove, text.length - at));
            text.insert(at, each.text);
          }
        }
        for (const { provider } of open) await provider.saved();
        const states = (): string[] => open.map(({ text }) => text.toJSON());
        await until(
          () =>
            all.every((store) => store.status().links.every(({ state }) => state === 'equal')) &&
            new Set(states()).size === 1,
        );
        for (const store of all) expect(provide(store).text.toJSON()).toBe(states()[0]);
        await Promise.all(stores.splice(0).map((store) => store.close()));
      }),
      { numRuns: runs(2) },
    );
  });
});

test('converges when two people edit one text on two nodes with delayed sync', async () => {
  const stores = await pair();
  // What each has on the screen, and in what he has typed.
  const screens = [1, 2].map((clientID) => Object.assign(new Y.Doc(), { clientID }));
  const typed: Uint8Array[][] = [[], []];
  screens.forEach((screen, agent) => {
    screen.on('update', (update: Uint8Array, origin: unknown) => {
      if (origin === 'typed') (typed[agent] as Uint8Array[]).push(update);
    });
  });
  const seenBy = [0, 0];
  const provided = stores.map((store) => provide(store));
  for (const { agent, seen, patches } of scenes(SCENES)) {
    const [screen, other] = [screens[agent] as Y.Doc, typed[1 - agent] as Uint8Array[]];
    if (seen > (seenBy[agent] as number)) {
      const vector = (doc: Y.Doc): number => Y.decodeStateVector(Y.encodeStateVector(doc)).get(2 - agent) ?? 0;
      for (const update of other.slice(seenBy[agent], seen)) Y.applyUpdate(screen, update);
      seenBy[agent] = seen;
      // It has come over the network, too.
      await until(() => vector((provided[agent] as ReturnType<typeof provide>).doc) >= vector(screen));
    }
    const text = screen.getText('text');
    const { length } = typed[agent] as Uint8Array[];
    screen.transact(() => {
      for (const [at, deleted, inserted] of patches) {
        text.delete(at, deleted);
        text.insert(at, inserted);
      }
    }, 'typed');
    for (const update of (typed[agent] as Uint8Array[]).slice(length))
      Y.applyUpdate((provided[agent] as ReturnType<typeof provide>).doc, update);
  }
  const [a, b] = provided.map(({ text }) => text) as [Y.Text, Y.Text];
  const alone = new Y.Doc();
  for (const update of typed.flat()) Y.applyUpdate(alone, update);
  await until(() => a.toJSON() === b.toJSON() && a.length === alone.getText('text').length);
  expect(a.toJSON()).toBe(alone.getText('text').toJSON());
  if (SCENES === Infinity) expect(a.toJSON()).toBe(TWO_PEOPLE.endContent);
});
