/**
 * The app on a device of any release, in Node or in a page. An earlier release does its work for a fixture
 * (make-fixtures.ts), and the current one reads that work back. It skips the features that its release lacks.
 *
 * The fixtures were made by these writes, so add new ones only for the releases that have no fixture yet.
 */
import * as Y from 'yjs';
import type * as Accounts from '../../../src/app/accounts/index.ts';
import type * as Collections from '../../../src/app/collections/index.ts';
import type * as Documents from '../../../src/app/documents/yjs.ts';
import type * as Files from '../../../src/app/files/index.ts';
import type * as Live from '../../../src/app/live/index.ts';
import type * as Hearsay from '../../../src/index.ts';
import type { OpenOptions, Space, Store } from '../../../src/index.ts';

/** The exports of `ENTRY_POINTS`, as far as a release has them. */
export type Library = Pick<typeof Hearsay, 'open'> &
  Partial<typeof Accounts & typeof Collections & typeof Documents & typeof Files & typeof Live>;

export const ENTRY_POINTS = ['', '/accounts', '/collections', '/yjs', '/files', '/live'].map(
  (path) => `hearsay${path}`,
);

/** The rules of every member refuse this value. */
export const FORBIDDEN = 'forbidden';

/** What a space holds, as JSON. */
export interface Contents {
  /** The titles, by id. */
  readonly rows: Readonly<Record<string, string>>;
  readonly count: number;
  readonly text: string;
  readonly files: readonly string[];
  readonly fillerCount: number;
}

/** The work that a space lists as not saved: the key and the value of each record. */
export interface Unsaved {
  readonly refused: readonly string[];
  readonly withheld: readonly string[];
}

/** Two chunks of a file. */
export const textOfFile = (name: string): string => name.repeat(70_000 / name.length);
export const FILLER_COUNT = 300;
const fillerOf = (index: number): string => `${index}`.padEnd(4_000, '.');

const PATIENT = { timeoutMs: 60_000 } as const;

export const todosOf = ({ defineCollection }: Pick<typeof Collections, 'defineCollection'>) =>
  defineCollection('todos', { title: '' });

/** The app's data in one space. */
export class AppSpace {
  readonly #library: Library;
  readonly #space: Store | Space;
  readonly #todos;

  constructor(library: Library, space: Store | Space) {
    this.#library = library;
    this.#space = space;
    this.#todos = library.collection?.(space, todosOf(library as Required<Library>));
  }

  /** Returns once a member has everything. */
  async workOnline(hasFiles: boolean): Promise<void> {
    await this.synced();
    for (const id of ['kept', 'edited', 'deleted']) await this.insert(id, 'sent');
    await this.add(1);
    await this.#type('Sent.');
    if (hasFiles) await (await this.#putFile('sent')).uploaded('files/sent');
    await this.synced();
  }

  async workOffline(hasFiles: boolean): Promise<void> {
    await this.insert('new', 'unsent');
    await (this.#todos?.update('edited', { title: 'unsent' }) ??
      this.#space.map('todos/edited').set('title', 'unsent'));
    await (this.#todos?.delete('deleted') ?? this.#space.delete('todos/deleted'));
    await this.add(10);
    await this.#type(' Unsent.');
    if (hasFiles) await this.#putFile('unsent');
  }

  /** Before collections, a row was a plain map. */
  async insert(id: string, title: string): Promise<void> {
    const row = this.#space.map(`todos/${id}`);
    await (this.#todos?.insert({ id, title }) ?? this.#space.batch(() => [row.set('id', id), row.set('title', title)]));
  }

  async add(amount: number): Promise<void> {
    await this.#space.counter('app/count').add(amount);
  }

  /** Does not wait for the write. */
  beginToAdd(amount: number): void {
    this.add(amount).catch(() => {});
  }

  async set(key: string, value: string): Promise<void> {
    await this.#space.register(key).set(value);
  }

  /** Undoes an addition that the rules will refuse. If they accepted only the undo, the count would fall. */
  async undoForbiddenAddition(): Promise<void> {
    const history = this.#library.undoHistory!(this.#space, { groupMs: 0 });
    await this.#space.batch(() => {
      void this.#space.register('app/undone').set(FORBIDDEN);
      void this.#space.counter('app/count').add(5_000);
    });
    await history.undo();
  }

  /** Writes 1.2 MB, which a page keeps in blocks. */
  async fill(): Promise<void> {
    for (let i = 0; i < FILLER_COUNT; i++) void this.#space.register(`app/filler/${i}`).set(fillerOf(i));
    await this.#space.flush();
  }

  async #type(text: string): Promise<void> {
    if (this.#library.HearsayProvider === undefined) return;
    const provider = new this.#library.HearsayProvider(this.#space, 'app/note', new Y.Doc());
    const note = provider.doc.getText('text');
    note.insert(note.length, text);
    await provider.saved();
    provider.destroy();
  }

  async #putFile(name: string): Promise<Files.Files> {
    const files = this.#library.filesOf!(this.#space);
    await files.put(`files/${name}`, new Blob([textOfFile(name)]));
    return files;
  }

  async synced(): Promise<void> {
    await this.#space.synced(PATIENT);
  }

  count(): number {
    return this.#space.counter('app/count').get();
  }

  async contents(): Promise<Contents> {
    const { HearsayProvider, filesOf } = this.#library as Required<Library>;
    const provider = new HearsayProvider(this.#space, 'app/note', new Y.Doc());
    const text = provider.doc.getText('text').toJSON();
    provider.destroy();
    const files = await filesOf(this.#space).list('files/');
    const fillers = Array.from({ length: FILLER_COUNT }, (_, i) => this.#space.register(`app/filler/${i}`).get());
    return {
      rows: Object.fromEntries(
        this.#todos!.query()
          .get()
          .map(({ id, title }) => [id, title]),
      ),
      count: this.count(),
      text,
      files: files.map(({ key }) => key),
      fillerCount: fillers.filter((value, i) => value === fillerOf(i)).length,
    };
  }

  async readFile(key: string): Promise<string | undefined> {
    return (await this.#library.filesOf!(this.#space).get(key, PATIENT))?.text();
  }

  unsaved(): Unsaved {
    const { refusedWrites, withheldWrites } = this.#library as Required<Library>;
    const lineOf = ({ key, value }: { key: string; value: unknown }): string | never[] =>
      key === 'todos/deleted' ? key : value === FORBIDDEN || value === 'unsent' ? `${key} ${value}` : [];
    const linesOf = (items: readonly { key: string; value: unknown }[]): string[] =>
      [...new Set(items.flatMap(lineOf))].sort();
    return { refused: linesOf(refusedWrites(this.#space).get()), withheld: linesOf(withheldWrites(this.#space).get()) };
  }
}

/** The open stores and spaces of a device. The default space has the name `''`. All arguments and results are JSON. */
export class App {
  readonly #library: Library;
  readonly #stores = new Map<string, Store>();
  readonly #spaces = new Map<string, AppSpace>();

  constructor(library: Library) {
    this.#library = library;
  }

  async open(options: OpenOptions): Promise<void> {
    const store = await this.#library.open(options);
    // This resumes the uploads.
    if (options.space === undefined) this.#library.filesOf?.(store);
    this.#stores.set(options.space ?? '', store);
    this.#spaces.set(options.space ?? '', new AppSpace(this.#library, store));
  }

  async openSpace(name: string): Promise<void> {
    this.#spaces.set(name, new AppSpace(this.#library, await this.#stores.get('')!.space(name)));
  }

  async close(name: string): Promise<void> {
    await this.#stores.get(name)!.close();
  }

  async inSpace(name: string, method: keyof AppSpace, values: readonly unknown[]): Promise<unknown> {
    return Reflect.apply(this.#spaces.get(name)![method], this.#spaces.get(name), values);
  }
}
