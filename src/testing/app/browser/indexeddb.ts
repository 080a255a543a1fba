/**
 * The part of IndexedDB that hearsay uses, in simulated time. The transactions of a database run one after another, each
 * on a copy of its tables. One whose tab dies before the commit leaves nothing.
 */
import { COMMIT_MS } from '../disk.ts';
import type { Process } from '../scheduler.ts';
import { type Key, type Query, Table } from './table.ts';

export interface Database {
  readonly name: string;
  version: number;
  tables: Map<string, Table>;
  readonly connections: Set<Connection>;
  /** The first one is running. */
  queue: Transaction[];
}

type Handler = ((event: object) => void) | undefined;

class Request {
  result: unknown;
  error: DOMException | null = null;
  transaction: Transaction | undefined;
  onsuccess: Handler;
  onerror: Handler;
  onupgradeneeded: Handler;

  succeed(result: unknown): void {
    this.result = result;
    this.onsuccess?.({});
  }

  fail(error: DOMException): void {
    this.error = error;
    this.onerror?.({ preventDefault: () => {} });
  }
}

const away = (): DOMException => new DOMException('The connection to the database was lost.', 'UnknownError');
const aborted = (): DOMException => new DOMException('The transaction was aborted.', 'AbortError');

export class Databases {
  readonly byName = new Map<string, Database>();
  /** While `full`, transactions that store something fail. While `away`, all do. */
  fault: 'full' | 'away' | undefined;
  onCommit = (): void => {};

  /** The `indexedDB` of a tab. */
  factoryOf(process: Process): object {
    const later = (work: (request: Request) => void): Request => {
      const request = new Request();
      process.after(1, () => (this.fault === 'away' ? request.fail(away()) : work(request)));
      return request;
    };
    return {
      open: (name: string, version?: number) => later((request) => this.#open(process, request, name, version)),
      deleteDatabase: (name: string) => later((request) => void this.#delete(process, request, name)),
      databases: async () => Array.from(this.byName.values(), ({ name, version }) => ({ name, version })),
    };
  }

  #open(process: Process, request: Request, name: string, wanted: number | undefined): void {
    const found = this.byName.get(name);
    const version = wanted ?? found?.version ?? 1;
    if (found !== undefined && version < found.version)
      return request.fail(new DOMException('The database has a later version.', 'VersionError'));
    const database: Database = found ?? { name, version, tables: new Map(), connections: new Set(), queue: [] };
    const connection = new Connection(this, database, process);
    if (version !== found?.version) {
      let isAborted = false;
      Object.assign(request, { result: connection, transaction: { abort: () => (isAborted = true) } });
      request.onupgradeneeded?.({ oldVersion: found?.version ?? 0 });
      if (isAborted) return request.fail(aborted());
      database.version = version;
      this.byName.set(name, database);
    }
    database.connections.add(connection);
    request.succeed(connection);
  }

  async #delete(process: Process, request: Request, name: string): Promise<void> {
    const database = this.byName.get(name);
    while (database !== undefined && database.connections.size + database.queue.length > 0) {
      for (const each of database.connections)
        each.process.after(0, () => each.onversionchange?.({ newVersion: null }));
      await process.sleep(1);
    }
    if (this.byName.get(name) === database) this.byName.delete(name);
    request.succeed(undefined);
  }

  /** Ends the connections and transactions of a tab that has died. */
  release(process: Process): void {
    for (const { connections, queue } of this.byName.values()) {
      for (const connection of connections) if (connection.process === process) connection.close();
      for (const transaction of queue) if (transaction.db.process === process) transaction.abort();
    }
  }
}

class Connection {
  readonly databases: Databases;
  readonly database: Database;
  readonly process: Process;
  onversionchange: Handler;

  constructor(databases: Databases, database: Database, process: Process) {
    this.databases = databases;
    this.database = database;
    this.process = process;
  }

  get name(): string {
    return this.database.name;
  }

  get objectStoreNames(): string[] {
    return [...this.database.tables.keys()].sort();
  }

  createObjectStore(name: string, options?: { readonly keyPath?: string }): Table {
    const table = new Table(options?.keyPath);
    this.database.tables.set(name, table);
    return table;
  }

  transaction(_tables: unknown, mode = 'readonly'): Transaction {
    if (!this.database.connections.has(this)) throw new DOMException('The connection is closed.', 'InvalidStateError');
    return new Transaction(this, mode === 'readwrite');
  }

  close(): void {
    this.database.connections.delete(this);
  }
}

class Transaction extends EventTarget {
  readonly db: Connection;
  error: DOMException | null = null;
  oncomplete: Handler;
  onabort: Handler;
  readonly #isWriting: boolean;
  readonly #requests: { readonly request: Request; readonly work: () => unknown }[] = [];
  #tables = new Map<string, Table>();
  #needsRoom = false;
  #isOver = false;

  constructor(db: Connection, isWriting: boolean) {
    super();
    this.db = db;
    this.#isWriting = isWriting;
    if (db.database.queue.push(this) === 1) this.#begin();
  }

  objectStore(name: string): object {
    const ask = (work: (table: Table) => unknown): Request => {
      if (this.#isOver) throw new DOMException('The transaction has ended.', 'TransactionInactiveError');
      const request = new Request();
      this.#requests.push({ request, work: () => work(this.#tables.get(name) as Table) });
      return request;
    };
    return {
      get: (query: Query) => ask((table) => table.values(query, 1)[0]),
      getKey: (query: Query) => ask((table) => table.keys(query, 1)[0]),
      getAll: (query: Query, count?: number) => ask((table) => table.values(query, count)),
      getAllKeys: (query: Query, count?: number) => ask((table) => table.keys(query, count)),
      count: (query: Query) => ask((table) => table.keys(query).length),
      delete: (query: Query) => ask((table) => table.delete(query)),
      clear: () => ask((table) => table.delete(undefined)),
      put: (value: unknown, key?: Key) => {
        const copy = structuredClone(value);
        this.#needsRoom = true;
        return ask((table) => table.put(copy, key));
      },
    };
  }

  #begin(): void {
    this.#tables = new Map(Array.from(this.db.database.tables, ([name, table]) => [name, table.copy()]));
    this.db.process.after(0, this.#advance);
  }

  /** Answers one request per task, so that its promise callbacks can add the next. */
  readonly #advance = (): void => {
    const { databases, process } = this.db;
    if (this.#isOver) return;
    if (databases.fault === 'away') return this.abort(away());
    const next = this.#requests.shift();
    if (next === undefined) return void process.after(this.#isWriting ? COMMIT_MS : 0, () => this.#commit());
    next.request.succeed(next.work());
    process.after(0, this.#advance);
  };

  #commit(): void {
    const { databases, database } = this.db;
    if (this.#isOver) return;
    if (databases.fault === 'full' && this.#needsRoom)
      return this.abort(new DOMException('The quota is exceeded.', 'QuotaExceededError'));
    if (this.#isWriting) {
      database.tables = this.#tables;
      databases.onCommit();
    }
    this.#end('complete');
  }

  abort(error: DOMException | null = null): void {
    if (this.#isOver) return;
    this.error = error;
    this.#end('abort');
  }

  #end(type: 'complete' | 'abort'): void {
    const { database, process } = this.db;
    const [first, second] = database.queue;
    this.#isOver = true;
    database.queue = database.queue.filter((other) => other !== this);
    process.after(0, () => {
      for (const { request } of this.#requests) request.fail(aborted());
      this.dispatchEvent(new Event(type));
      this[`on${type}`]?.({});
    });
    if (first === this && second !== undefined) second.#begin();
  }
}
