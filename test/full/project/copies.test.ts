/** Two copies of hearsay in one program work together if their interfaces have one number, and are refused otherwise. */
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { afterAll, describe, expect, test, vi } from 'vitest';
import * as Y from 'yjs';
import { INTERFACE_NUMBER } from '../../../crdts/handles/interface-number.ts';
import * as Client from '../../../src/api/client/index.ts';
import * as Accounts from '../../../src/app/accounts/index.ts';
import * as Collections from '../../../src/app/collections/index.ts';
import * as Yjs from '../../../src/app/documents/yjs.ts';
import * as Expiry from '../../../src/app/expiry/index.ts';
import * as Files from '../../../src/app/files/index.ts';
import * as Live from '../../../src/app/live/index.ts';
import * as Hearsay from '../../../src/index.ts';
import { run } from '../../support/processes/cli-process.ts';
import { buildRelease, hasRelease } from '../../support/releases/released.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../support/stores.ts';

afterEachTidy();

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const COPIES = join(ROOT, `node_modules/.cache/hearsay/copies-${process.pid}`);
afterAll(() => rmSync(COPIES, { recursive: true, force: true }));

const { Client: HttpClient } = Client;
const OWN = { ...Accounts, ...Collections, ...Yjs, ...Expiry, ...Files, ...Live, ...Hearsay, Client: HttpClient };
type Copy = typeof OWN;

const ENTRY_POINTS = ['accounts', 'client', 'collections', 'yjs', 'expiry', 'files', 'live', 'index'];
const urlOf = (dir: string, name: string): string => pathToFileURL(join(dir, `dist/node/${name}.js`)).href;

async function load(dir: string): Promise<Copy> {
  const modules = await Promise.all(ENTRY_POINTS.map((name) => import(/* @vite-ignore */ urlOf(dir, name))));
  return Object.assign({}, ...modules);
}

/** Returns the folder of a copy of this release's bundle, with the given number. */
function copyWith(number: number): string {
  const dir = join(COPIES, String(number));
  if (existsSync(dir)) return dir;
  for (const name of ['dist/node', 'package.json']) cpSync(join(ROOT, name), join(dir, name), { recursive: true });
  const scripts = readdirSync(join(dir, 'dist/node'), { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.js'),
  );
  // The bundler has inlined the number where it is set, and where it is compared.
  const places = /(?<=\[NUMBER(?:\$\d+)?\]: )\d+|\d+(?=\) throw mismatch\()/g;
  for (const file of scripts.map((name) => join(dir, 'dist/node', name)))
    writeFileSync(file, readFileSync(file, 'utf8').replace(places, String(number)));
  return dir;
}

const tasksOf = (copy: Copy) =>
  copy.defineCollection(
    'tasks',
    { title: '', votes: copy.counter() },
    { indexes: ['title'], documents: ['body'], trash: false },
  );

const allow = (): boolean => true;

async function openPair(copy: Copy, validate?: Hearsay.AnyRule) {
  const member = await copy.open({ storage: 'memory', listen: { port: 0 }, ...(validate && { validate }) });
  later(() => member.close());
  const leaf = await copy.open({ dir: temporaryDir(), role: 'leaf', join: [member.address!] });
  later(() => leaf.close());
  await leaf.synced();
  return { member, leaf };
}

describe('another copy with the same number', () => {
  test('follows, deletes and undoes rows beside the live values of the store’s own copy', async () => {
    const other = await load(copyWith(INTERFACE_NUMBER));
    const { member, leaf } = await openPair(OWN);
    const shown: string[] = [];
    for (const [at, copy] of [other, OWN].entries()) {
      const query = copy.collection(leaf, tasksOf(copy)).query({ orderBy: 'title' });
      later(query.subscribe((rows) => (shown[at] = rows.map(({ title, votes }) => `${title} ${votes}`).join())));
    }
    const untilShown = (text: string) => until(() => shown[0] === text && shown[1] === text);
    const definition = tasksOf(other);
    const tasks = other.collection(leaf, definition);
    void tasks.insert({ id: 'a', title: 'Tea', votes: 2 });
    expect([...other.unsentRows(leaf, definition).get()]).toEqual(['a']);
    await OWN.collection(member, definition).insert({ id: 'b', title: 'Rice' });
    await untilShown('Rice 0,Tea 2');

    const history = other.undoHistory(leaf);
    await tasks.delete('a');
    await untilShown('Rice 0');
    await history.undo();
    await untilShown('Rice 0,Tea 2');
    await leaf.synced();
    expect(other.collection(member, definition).get('a')).toMatchObject({ title: 'Tea', votes: 2 });
  });

  test('a listener of the store’s own copy may read and undo with the other one', async () => {
    const other = await load(copyWith(INTERFACE_NUMBER));
    const { leaf } = await openPair(OWN);
    const history = other.undoHistory(leaf);
    const tasks = OWN.collection(leaf, tasksOf(OWN));
    const count = other.collection(leaf, tasksOf(other)).count();
    later(count.subscribe(() => {}));
    const counts = [count.get()];
    const undoTypo = (row?: { title: string }): void => {
      if (row?.title !== 'Tae') return;
      counts.push(count.get());
      void history.undo();
    };
    later(tasks.row('a').subscribe(undoTypo));
    await tasks.insert({ id: 'a', title: 'Tae' });
    expect([...counts, count.get(), tasks.get('a')]).toEqual([0, 1, 0, undefined]);
  });

  test('validates with an index, and lists the refused row and document', async () => {
    const other = await load(copyWith(INTERFACE_NUMBER));
    const definition = tasksOf(other);
    const validate = other.rowRules(definition, {
      insert: ({ after, reader }) => !other.readRows(reader, definition).find({ title: after.title }) || 'Taken.',
    });
    const { member, leaf } = await openPair(OWN, validate);
    const tasks = other.collection(leaf, definition);
    for (const id of ['a', 'b']) await tasks.insert({ id, title: 'Tea' });
    const doc = new Y.Doc();
    const provider = new other.HearsayProvider(leaf, 'tasks/a/body', doc);
    later(() => provider.destroy());
    const errors: unknown[] = [];
    provider.on('error', (error) => errors.push(error));
    doc.getText().insert(0, 'Hello');
    const refused = other.refusedWrites(leaf);
    await until(() => ['tasks/b', 'tasks/a/body'].every((key) => refused.get().some((each) => each.key === key)));
    await until(() => errors.length > 0);
    expect(errors).toMatchObject([{ code: 'WriteRefused' }]);
    expect(other.collection(member, definition).query().ids.get()).toEqual(['a']);
  });

  test('uploads a file', async () => {
    const other = await load(copyWith(INTERFACE_NUMBER));
    const { member, leaf } = await openPair(OWN);
    await other.filesOf(leaf).put('photo', new Blob(['smile']));
    await other.filesOf(leaf).uploaded('photo');
    await leaf.synced();
    expect(await (await other.filesOf(member).get('photo'))?.text()).toBe('smile');
  });
});

const REMEDY = 'Install the version of hearsay that the node runs in the app too.';
const REFUSAL = { code: 'VersionMismatch', message: expect.stringContaining(REMEDY) };

const FOREIGN = [
  { name: 'the next number', dirOf: () => copyWith(INTERFACE_NUMBER + 1) },
  ...(hasRelease('0.6.0') ? [{ name: '0.6.0', dirOf: () => buildRelease('0.6.0').dir }] : []),
];

describe.each(FOREIGN)('a copy of $name', ({ dirOf }) => {
  describe.each(['app', 'node'])('as the %s', (role) => {
    async function copies(): Promise<{ app: Copy; node: Copy }> {
      const other = await load(dirOf());
      return role === 'app' ? { app: other, node: OWN } : { app: OWN, node: other };
    }

    test('is refused by every entry point, which writes nothing', async () => {
      const { app, node } = await copies();
      const store = await node.open({ storage: 'memory' });
      later(() => store.close());
      const uses = [
        () => app.collection(store, tasksOf(app)).insert({ title: 'Tea' }),
        () => app.collection(store.with({}), tasksOf(app)),
        () => node.collection(store, tasksOf(app)).insert({ title: 'Tea' }),
        () => app.live(store.register('a')),
        () => app.live(store.list('a')),
        () => app.undoHistory(store),
        () => app.refusedWrites(store),
        () => app.filesOf(store).put('photo', new Blob(['smile'])),
        () => app.expiringKey(store, 'a').register().set(1),
        () => new app.HearsayProvider(store, 'notes', new Y.Doc()),
      ];
      for (const use of uses) await expect((async () => use())(), String(use)).rejects.toMatchObject(REFUSAL);
      expect([...store.keys()]).toEqual([]);
    });

    test('is refused with a client, before any request', async () => {
      const { app, node } = await copies();
      const fetch = vi.fn<Client.Fetch>();
      const client = new node.Client('http://127.0.0.1:1', { fetch });
      const insert = async () => app.collection(client, tasksOf(app)).insert({ title: 'Tea' });
      await expect(insert()).rejects.toMatchObject(REFUSAL);
      await expect(node.pushSchema(client, [tasksOf(app)])).rejects.toMatchObject(REFUSAL);
      expect(fetch).not.toHaveBeenCalled();
    });

    test('has its rules refused before the directory is made', async () => {
      const { app, node } = await copies();
      const dir = join(temporaryDir(), 'store');
      const tasks = tasksOf(app);
      const rules = [
        app.rowRules(tasks, { insert: allow }),
        app.defineRules(app.defineSchema({ tasks }), { tasks: {} }),
        ...(app.allowAgreement === undefined ? [] : [app.allowAgreement(allow)]),
      ];
      for (const validate of rules) await expect(node.open({ dir, validate })).rejects.toMatchObject(REFUSAL);
      expect(existsSync(dir)).toBe(false);
      await expect(node.open({ storage: 'memory', validate: app.schemaRule(tasks) })).rejects.toMatchObject(REFUSAL);
    });

    test('makes a write wait if the app’s own function reads rows with it', async () => {
      const { app, node } = await copies();
      const logged = vi.spyOn(console, 'error').mockImplementation(() => {});
      later(() => logged.mockRestore());
      const errors: unknown[] = [];
      const { member, leaf } = await openPair(node, (_, reader) => {
        try {
          return app.readRows(reader, tasksOf(app)).has('a');
        } catch (error) {
          errors.push(error);
          throw error;
        }
      });
      await leaf.register('note').set('Tea');
      // The leaf sends the batch again, which it would not do after a refusal.
      await until(() => errors.length > 1);
      expect(errors[0]).toMatchObject(REFUSAL);
      expect([member.has('note'), leaf.has('note'), node.refusedWrites(leaf).get()]).toEqual([false, true, []]);
    });
  });

  test('has its file of rules refused by the command', async () => {
    const dir = temporaryDir();
    const file = join(dir, 'rules.mjs');
    writeFileSync(
      file,
      `import { defineCollection, rowRules } from '${urlOf(dirOf(), 'collections')}';
       export default rowRules(defineCollection('tasks', { title: '' }), {});`,
    );
    const { err } = await run(['start', '--port', '0', '--dir', join(dir, 'store'), '--rules', file]);
    expect(err.replace(/\s+/g, ' ')).toContain(REMEDY);
    expect(existsSync(join(dir, 'store'))).toBe(false);
  });
});
