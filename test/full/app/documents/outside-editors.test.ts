/**
 * Yjs and Automerge documents outside an editor: over HTTP, on the command line, in exports, and without their library.
 */
import { afterEach, describe, expect, test } from 'vitest';
import * as Y from 'yjs';
import { DocumentLog } from '../../../../crdts/documents/document-log.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { document } from '../../../../src/app/documents/automerge.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { type ExportedItem, type OpenOptions, open, type Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, codeThrown, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const stores: Store[] = [];
afterEach(async () => {
  await Promise.allSettled(stores.splice(0).map((store) => store.close()));
});

async function openStore(options: Partial<OpenOptions> = {}): Promise<Store> {
  const where = options.dir === undefined ? { storage: 'memory' as const } : {};
  const store = await open({ ...where, listen: { port: 0 }, ...options });
  stores.push(store);
  return store;
}

async function write(store: Store, key: string, change: (doc: Y.Doc) => void): Promise<void> {
  const doc = new Y.Doc();
  const provider = new HearsayProvider(store, key, doc);
  change(doc);
  await provider.saved();
  doc.destroy();
}

/** One of each. */
async function library(): Promise<Store> {
  const store = await openStore();
  await write(store, 'note', (doc) => doc.getText('text').insert(0, 'Tea,\nhot'));
  await write(store, 'board', (doc) => {
    doc.getMap('facts').set('sugar', 2);
    doc.getArray('cups').push(['red', 'blue']);
    doc.getMap('facts').set('more', new Y.Doc({ guid: 'inside' }));
    doc.getXmlFragment('page').insert(0, [new Y.XmlElement('p')]);
  });
  const todo = document<{ title: string }>(store, 'todo');
  todo.change((draft) => {
    draft.title = 'Shopping';
  });
  await todo.saved();
  todo.close();
  await store.map('note').set('author', 'Ann');
  await new DocumentLog(store.key('drawing'), 'ink').append(Uint8Array.of(1, 2, 3));
  return store;
}

describe('a Yjs or Automerge document', () => {
  test('keeps its last changes if the store closes while its disk is far behind', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir });
    const doc = new Y.Doc();
    const provider = new HearsayProvider(store, 'note', doc);
    const failures: Error[] = [];
    provider.on('error', (error: Error) => failures.push(error));
    const writeMuch = (): void => {
      for (let i = 0; i < 100; i++) void store.register(`large ${i}`).set(new Uint8Array(1_000_000).fill(7));
    };
    expect(codeThrown(writeMuch)).toBe('Overloaded');
    doc.getText('text').insert(0, 'the end');
    await store.close();
    expect(failures).toEqual([]);

    const read = new Y.Doc();
    new HearsayProvider(await openStore({ dir }), 'note', read);
    expect(read.getText('text').toJSON()).toBe('the end');
  });

  test('is readable over HTTP', async () => {
    const store = await library();
    const client = new Client(store.address as string);
    expect(await client.key('note').documents()).toEqual([
      {
        kind: 'yjs',
        bytes: expect.any(Number),
        chunks: 1,
        changedMs: expect.any(Number),
        text: 'Tea,\nhot',
        value: { text: 'Tea,\nhot' },
      },
    ]);
    const [board] = await client.key('board').documents();
    expect(board?.value).toEqual({
      facts: { sugar: 2, more: { subdocument: 'inside' } },
      cups: ['red', 'blue'],
      page: '<p></p>',
    });
    expect(board?.text).toBeUndefined();
    const [todo] = await client.key('todo').documents();
    expect(todo).toMatchObject({ kind: 'automerge', value: { title: 'Shopping' } });
    const [drawing] = await client.key('drawing').documents();
    expect(drawing).toEqual({ kind: 'ink', bytes: 3, chunks: 1, changedMs: expect.any(Number) });
    expect(await client.key('none').documents()).toEqual([]);
  });

  test('is readable on the command line, with the other values under its key', async () => {
    const store = await library();
    const at = (...args: string[]) => run(args, { env: { HEARSAY_URL: store.address as string } });
    expect((await at('get', 'note')).out).toBe('{"author":"Ann"}\nTea,\nhot\n');
    expect((await at('get', 'todo')).out).toBe('{"title":"Shopping"}\n');
    expect((await at('get', 'drawing')).out).toMatch(/^\(ink document, 3 B, changed 20\d\d-.*\)\n$/);
    expect((await at('ls')).out.split('\n')).toEqual([
      'board\tdocument\t(yjs)',
      'drawing\tdocument\t(ink)',
      'note\tmap\t{"author":"Ann"}',
      'note\tdocument\t(yjs)',
      'todo\tdocument\t(automerge)',
      '',
    ]);
    expect((await at('watch', 'todo', '--since', 'start', '--count', '1')).out).toBe(
      'todo\tautomerge document\t(changed)\n',
    );
  });

  test('is copied to another cluster by export and import, and merges with the content there', async () => {
    const store = await openStore();
    const other = await openStore();
    await write(store, 'note', (doc) => doc.getText('text').insert(0, 'Tea'));
    const items: ExportedItem[] = [];
    for await (const item of store.export()) items.push(item);
    await other.import(items);
    await write(other, 'note', (doc) => doc.getText('text').insert(3, ' or milk'));
    // Its slot has something else meanwhile.
    const log = new DocumentLog(other.key('note'), 'yjs');
    const chunks = [...log.chunks()];
    const whole = new Y.Doc();
    for (const { bytes } of chunks) Y.applyUpdate(whole, bytes);
    await log.replace(chunks, Y.encodeStateAsUpdate(whole));
    const [name = ''] = [...store.map('note').keys()];
    await other
      .map('note')
      .set(name, [...other.map('note').keys()].map((each) => other.map('note').get(each)).at(-2) as Uint8Array);
    expect((await other.import(items)).written).toBe(1);
    // The chunk and the root marker.
    expect((await other.import(items)).unchanged).toBe(2);
    const doc = new Y.Doc();
    new HearsayProvider(other, 'note', doc).destroy();
    expect(doc.getText('text').toJSON()).toBe('Tea or milk');
    // Also what lies in one record with another.
    const again: ExportedItem[] = [];
    for await (const item of other.export()) again.push(item);
    const third = await openStore();
    await third.import(again);
    expect([...new DocumentLog(third.key('note'), 'yjs').chunks()]).toHaveLength([...log.chunks()].length);
  });
});
