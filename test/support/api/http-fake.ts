/**
 * For tests of the HTTP API: an in-memory store with the methods that the API calls, and a client that sends raw
 * requests.
 */
import { createServer, type IncomingMessage, request as httpRequest, type Server } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { actorFrom } from '../../../crdts/causality/dot.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { Handles, isPresent } from '../../../crdts/handles/handles.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import { endOfPrefix, type Path, parsePath } from '../../../crdts/encoding/path.ts';
import { Positions } from '../../../crdts/lists/positions.ts';
import { HybridTime } from '../../../crdts/causality/timestamp.ts';
import { isOfOwner, ownerHeaders } from './owner.ts';
import { type Api, type ApiOptions, createApi } from '../../../src/api/http/api.ts';
import type { WatchChange, WatchItem } from '../../../src/api/types/data.ts';
import type { StoreStatus } from '../../../src/api/types/status.ts';
import type { BatchingHost, Writes } from '../../../src/api/types/hosts.ts';
import type { ApiSession, ApiStore, ApiWatch, ApiWatchOptions } from '../../../src/api/types/api-store.ts';
import type { Subject } from '../../../src/core/inspect/subject.ts';
import { Inspector, type InspectorHost } from '../../../src/api/store/space/inspector.ts';
import { closeHttpServer, createHttpServer, listen } from '../../../src/api/http/server/server.ts';

/**
 * Its clock is the number of its writes. Its feed keeps the newest state of each path, and is pulled by its readers.
 */
export class FakeStore extends Handles<Writes, BatchingHost> implements ApiStore {
  readonly #log: FakeLog;
  readonly #engine: Engine;
  #isClosed = false;
  /** Items that watchers took. */
  takenCount = 0;

  constructor() {
    const engine = new Engine(new MemoryStore());
    const time = new HybridTime();
    engine.begin(actorFrom(Uint8Array.from([1, 2, 3, 4, 5, 6, 7, 8])));
    const log: FakeLog = {
      changedAt: new Map(),
      count: 0,
      waiting: [],
      gate: Promise.resolve(),
      nextFailure: undefined,
    };
    const refuseBatch = (): never => {
      throw new Error('The fake store has no batches.');
    };
    super({
      batch: refuseBatch,
      askRules: refuseBatch,
      entries: (path) => engine.read(path).entries,
      *scan(start, end, reverse) {
        for (const [path, { entries }] of engine.records(start, end, reverse)) yield [path, entries];
      },
      write(edits) {
        const failure = log.nextFailure;
        log.nextFailure = undefined;
        if (failure !== undefined) throw failure;
        const dots: string[] = [];
        for (const edit of edits) {
          engine.apply(edit, time.next(Date.now()));
          // Move it to the end, because a Map keeps insertion order.
          log.changedAt.delete(edit.path);
          log.changedAt.set(edit.path, ++log.count);
          dots.push(`0102030405060708:${log.count}`);
        }
        wakeAll(log);
        return log.gate.then(() => ({ dots, acknowledged: [] }));
      },
      nowMs: Date.now,
      positions: new Positions(new Uint8Array(8)),
    });
    this.#log = log;
    this.#engine = engine;
  }

  /** Until it is resolved, no write becomes durable. */
  set gate(gate: Promise<void>) {
    this.#log.gate = gate;
  }

  /** What the next write throws. */
  set nextFailure(failure: Error) {
    this.#log.nextFailure = failure;
  }

  watch(prefix: string, { since, signal }: ApiWatchOptions): ApiWatch {
    if (since === undefined || since === 'start' || /^\d+$/.test(since)) {
      const begin = since ?? String(this.#now);
      return Object.assign(this.#feed(prefix, begin, signal), { clock: begin });
    }
    throw new HearsayError('InvalidClock', `'${since}' is no clock`);
  }

  async *#feed(prefix: string, since: string, signal: AbortSignal): AsyncGenerator<WatchItem> {
    let seen = since === 'start' ? this.#now : Number(since);
    if (since === 'start') yield* this.#listing();
    while (!signal.aborted && !this.#isClosed) {
      const next = [...this.#log.changedAt].find(([, at]) => at > seen);
      if (next === undefined) {
        await new Promise<void>((resolve) => {
          this.#log.waiting.push(resolve);
          signal.addEventListener('abort', () => resolve());
        });
        continue;
      }
      seen = next[1];
      if (!parsePath(next[0]).key.startsWith(prefix)) continue;
      this.takenCount++;
      yield this.#changeAt(next[0], seen);
    }
  }

  get #now(): number {
    return [...this.#log.changedAt.values()].at(-1) ?? 0;
  }

  *#listing(): Generator<WatchItem> {
    const clock = String(this.#now);
    yield { type: 'listing-begins', clock: 'start' };
    for (const path of this.#log.changedAt.keys()) yield { ...this.#changeAt(path, 0), clock: 'start' };
    yield { type: 'listing-ends', clock };
  }

  #changeAt(path: Path, clock: number): WatchChange {
    const { key, fields, type, element } = parsePath(path);
    const entries = [...this.spaceHost.scan(path, endOfPrefix(path))].find(([each]) => each === path)?.[1] ?? [];
    const change = {
      key,
      fields,
      type,
      ...(element !== undefined && { element }),
      clock: String(clock),
      state: `${path} ${this.#log.changedAt.get(path)}`,
      isPresent: isPresent(path, entries, Date.now()),
    };
    const value = type === 'register' ? this.key(key).register().get() : undefined;
    return value === undefined ? change : { ...change, value };
  }

  /** Only the fields that the routes under test read. */
  status(): StoreStatus {
    const status: Partial<StoreStatus> = {
      name: 'fake',
      node: 'f'.repeat(32),
      state: 'open',
      isReady: true,
      isRemoved: false,
      members: [],
    };
    return status as StoreStatus;
  }

  // The fake has no other members. cluster.test.ts covers quorums with real ones.

  with(): this {
    return this;
  }

  withStock(): never {
    throw new Error('a fake has no batches');
  }

  reclaimStock(): never {
    throw new Error('a fake has no other holders');
  }

  async refresh(): Promise<void> {}

  session(): Promise<ApiSession> {
    return Promise.resolve({ token: () => Promise.resolve('fake') });
  }

  copies(): ReturnType<ApiStore['copies']> {
    return { events: 0, holders: [], missing: [] };
  }

  /** The fake supports only listing and reading. */
  inspect(): Inspector {
    const seen: Subject['seen'] = (_, entries) => entries;
    const subject = { engine: this.#engine, seen, nowMs: Date.now() } as Subject;
    return new Inspector({ subject: () => subject } as InspectorHost);
  }

  backup(): never {
    throw new Error('a fake has nothing to keep');
  }

  export(): never {
    throw new Error('a fake has nothing to keep');
  }

  import(): never {
    throw new Error('a fake has nothing to keep');
  }

  async remove(): Promise<void> {}

  tokens(): readonly object[] {
    return [];
  }

  createToken(): Promise<string> {
    return Promise.reject(new HearsayError('KeyMissing', 'there is no key here'));
  }

  async revokeToken(): Promise<void> {}

  close(): void {
    this.#isClosed = true;
    wakeAll(this.#log);
  }
}

interface FakeLog {
  readonly changedAt: Map<Path, number>;
  count: number;
  readonly waiting: (() => void)[];
  gate: Promise<void>;
  nextFailure: Error | undefined;
}

function wakeAll({ waiting }: FakeLog): void {
  for (const wake of waiting.splice(0)) wake();
}

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
  /** The body as it came. */
  readonly bytes: Buffer;
  /** The body's JSON; undefined when it is none. */
  // oxlint-disable-next-line typescript/no-explicit-any -- what is in an answer is what the tests are about
  readonly json: any;
}

export interface Sent {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: unknown;
}

/** Like `askAsStranger`, but repeats a refused request that has no token as the node's owner (owner.ts). */
export async function ask(port: number, path: string, sent: Sent = {}): Promise<Answer> {
  const answer = await askAsStranger(port, path, sent);
  if (answer.status !== 401 || !isOfOwner(sent.headers)) return answer;
  const owner = await ownerHeaders(`http://127.0.0.1:${port}`);
  return owner.authorization ? askAsStranger(port, path, { ...sent, headers: { ...sent.headers, ...owner } }) : answer;
}

/** A body that is not a string is sent as JSON. */
export function askAsStranger(
  port: number,
  path: string,
  { method = 'GET', headers = {}, body }: Sent = {},
): Promise<Answer> {
  const text = body === undefined || typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body);
  // Set the length explicitly, because Node's client omits it where it expects no body, as for HEAD.
  const length =
    text === undefined || 'transfer-encoding' in headers ? {} : { 'content-length': Buffer.byteLength(text) };
  const contentType = text === undefined ? {} : { 'content-type': 'application/json' };
  return new Promise((resolve, reject) => {
    const request = httpRequest({
      host: '127.0.0.1',
      port,
      method,
      path,
      agent: false,
      headers: { ...length, ...contentType, ...headers },
    });
    request.once('error', reject);
    request.once('response', (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => void chunks.push(chunk));
      response.once('error', reject);
      response.once('end', () => {
        const bytes = Buffer.concat(chunks);
        const text = bytes.toString();
        resolve({ status: response.statusCode ?? 0, headers: response.headers, text, bytes, json: parse(text) });
      });
    });
    request.end(text);
  });
}

/** The API over a fake store, on a free port. */
export async function startApi(options: ApiOptions = {}): Promise<Running> {
  const store = new FakeStore();
  const api = createApi(store, options);
  const server = createHttpServer(api);
  const { port } = await listen(server, { host: '127.0.0.1', port: 0 });
  return new Running(store, api, server, port);
}

export class Running {
  readonly store: FakeStore;
  readonly api: Api;
  readonly server: Server;
  readonly port: number;

  constructor(store: FakeStore, api: Api, server: Server, port: number) {
    this.store = store;
    this.api = api;
    this.server = server;
    this.port = port;
  }

  ask(path: string, sent: Sent = {}): Promise<Answer> {
    return ask(this.port, path, sent);
  }

  put(path: string, body: unknown): Promise<Answer> {
    return this.ask(path, { method: 'PUT', body });
  }

  post(path: string, body: unknown): Promise<Answer> {
    return this.ask(path, { method: 'POST', body });
  }

  /** A raw connection that has sent `text`. */
  raw(text: string): Socket {
    const socket = connect(this.port, '127.0.0.1');
    socket.on('error', () => {});
    socket.write(text);
    return socket;
  }

  async close(): Promise<void> {
    this.store.close();
    await closeHttpServer(this.server, this.api, 500);
  }
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Everything a socket sends until it is closed. */
export function allOf(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    let text = '';
    socket.setEncoding('utf8');
    socket.on('data', (chunk: string) => void (text += chunk));
    socket.once('close', () => resolve(text));
  });
}

/** A program that holds a port. */
export function occupyPort(): Promise<{ port: number; close: () => void }> {
  return new Promise((resolve) => {
    const server = createServer();
    server.listen(0, '127.0.0.1', () => {
      resolve({ port: (server.address() as AddressInfo).port, close: () => void server.close() });
    });
  });
}

export interface Event {
  readonly event?: string;
  readonly id?: string;
  // oxlint-disable-next-line typescript/no-explicit-any -- as above
  readonly data: any;
}

/** A client of server-sent events, by the standard's rules as far as they are used here. */
export class EventReader {
  readonly #events: Event[] = [];
  readonly #waiting: ((event: Event | undefined) => void)[] = [];
  readonly status: Promise<number>;
  readonly headers: Promise<Readonly<Record<string, unknown>>>;
  #isOver = false;
  readonly close: () => void;

  constructor({ port }: { port: number }, path: string, headers: Readonly<Record<string, string>> = {}) {
    const request = httpRequest({ host: '127.0.0.1', port, path, agent: false, headers });
    this.close = () => request.destroy();
    request.on('error', () => this.#end());
    const response = new Promise<IncomingMessage>((resolve) => void request.once('response', resolve));
    this.status = response.then(({ statusCode }) => statusCode ?? 0);
    this.headers = response.then((each) => each.headers);
    void response.then((each) => {
      let rest = '';
      each.setEncoding('utf8');
      each.on('data', (chunk: string) => {
        const blocks = (rest + chunk).split('\n\n');
        rest = blocks.pop() ?? '';
        for (const block of blocks) this.#take(block);
      });
      each.on('error', () => this.#end());
      each.on('end', () => this.#end());
    });
    request.end();
  }

  #take(block: string): void {
    const fields = Object.fromEntries(block.split('\n').map((line) => line.split(/: ?(.*)/s).slice(0, 2)));
    if (fields['data'] === undefined) return;
    const event = { ...fields, data: JSON.parse(fields['data'] as string) as unknown } as Event;
    const waiting = this.#waiting.shift();
    if (waiting === undefined) this.#events.push(event);
    else waiting(event);
  }

  #end(): void {
    this.#isOver = true;
    for (const waiting of this.#waiting.splice(0)) waiting(undefined);
  }

  /** The next event; undefined when the stream has ended. */
  next(): Promise<Event | undefined> {
    const event = this.#events.shift();
    if (event !== undefined || this.#isOver) return Promise.resolve(event);
    return new Promise((resolve) => void this.#waiting.push(resolve));
  }
}
