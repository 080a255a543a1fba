/**
 * The `Gateway` (src/runtime/coordination/gateway.ts) of a leaf, or of one tab of a page. It connects to a member on
 * first use. A *following* keeps one range of rows current in the view (following.ts, views.ts). A *scope* is the
 * namespace in which a member recognizes request ids: the leaf's user, or else its token.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { changesBetween } from '../../../core/agreement/table-rows.ts';
import { checkRange } from '../../../core/protocol/agreement-check.ts';
import { checkRequest } from '../../../core/protocol/agreement-codec.ts';
import { OPEN_MAX } from '../../../core/protocol/agreement-leaf.ts';
import type { LeafCall, Reply } from '../../../core/protocol/agreement-leaf.ts';
import type { AgreementRequest, Answer, RowKind, RowRange, ViewedRows } from '../../../core/protocol/agreement.ts';
import { unhex } from '../../../core/protocol/terms.ts';
import { idleTimers, processTimers } from '../../../platform/system/timers.ts';
import type { Timers } from '../../../platform/system/timers.ts';
import type { DialOnce } from '../../../platform/transport/contract.ts';
import type { SealSelf } from '../../../platform/transport/seal-dialer.ts';
import { onAbort } from '../../../platform/system/on-abort.ts';
import { storeClosed } from '../../../platform/storage/refusals.ts';
import type { Gateway } from '../gateway.ts';
import type { AgreementConnection, Cut } from './connection.ts';
import { Following } from './following.ts';
import { isTokenError, Members } from './members.ts';
import type { LeafConnectivity } from './members.ts';
import { rangeKeyOf, Views } from './views.ts';
import type { ViewStorage } from './views.ts';
import { prefixesFrom } from '../../../core/cluster/prefixes.ts';

/** How long one try waits for a connection. */
const CONNECT_MS = 1_000;
/** How long a local read waits for a member if the leaf has older rows, and if it has none. */
const REFRESH_MS = 1_000;
const FETCH_MS = 3_000;
/** A range stays current for this long after its last use, so that further reads need no round trip. */
const LINGER_MS = 30_000;
/** A revision serves as `since` for this long. */
const RECENT_MS = 1_000;
/** The most requests whose outcome this leaf does not know yet. */
const REQUESTS_MAX = 10_000;

export interface LeafParts {
  readonly store: {
    status(): LeafConnectivity;
    on(name: 'status', listener: (status: LeafConnectivity) => void): unknown;
    on(name: 'closing', listener: () => void): unknown;
  };
  /** Returns a function that opens authenticated connections, with the leaf's current token. */
  readonly dial: (self: () => SealSelf) => Promise<DialOnce>;
  /** Called when the store begins to close. The gateway works until it resolves, so that leases can be released. */
  readonly finish: () => Promise<void> | undefined;
  /** Null keeps the view in memory. */
  readonly storage: ViewStorage | null;
  /** The simulator's virtual time. */
  readonly timers?: Timers;
}

export class LeafGateway implements Gateway {
  readonly #members: Members;
  readonly #views: Views;
  readonly #finish: LeafParts['finish'];
  readonly #timers: Timers;
  /** By range key, least recently used first. */
  readonly #followings = new Map<string, Following>();
  /** For each request that may have been executed, the scope in which it was first sent. */
  readonly #scopes = new Map<string, string | undefined>();
  #recent = { revision: 0, ms: -Infinity };
  #requestCount = 0;
  #waitCount = 0;
  #rights: string | undefined;
  #loaded: Promise<void> | undefined;
  #sweeper: unknown;
  #closed: HearsayError | undefined;

  constructor({ store, dial, finish, storage, timers }: LeafParts) {
    this.#timers = timers ?? idleTimers;
    this.#finish = finish;
    this.#views = new Views(storage, (key) => this.#followings.has(key), this.#timers);
    this.#members = new Members(
      () => store.status(),
      ({ node, cluster }) => dial(() => ({ node: unhex(node), cluster: unhex(cluster ?? '') })),
      timers ?? processTimers,
    );
    store.on('status', (status) => this.#update(status));
    store.on('closing', () => this.#close());
    this.#update(store.status());
  }

  async since(signal: AbortSignal): Promise<number> {
    this.#check(signal);
    if (this.#timers.now() - this.#recent.ms < RECENT_MS) return this.#recent.revision;
    const connection = await this.#members.connection(signal, CONNECT_MS);
    if (connection === null) throw new HearsayError('NoMajority', this.#members.reason);
    const reply = await this.#call(connection, { type: 'since' }, signal);
    if (reply.type === 'revision') return this.#learn(reply.revision);
    const error = errorOf(reply);
    if (error.code === 'NoMajority') this.#members.answered(connection, false);
    throw this.#isFinal(connection, reply) ? error : new HearsayError('NoMajority', error.message);
  }

  async submit(request: AgreementRequest, signal: AbortSignal): Promise<Answer> {
    this.#check(signal);
    checkRequest(request);
    if (this.#requestCount >= REQUESTS_MAX) {
      return { type: 'refused', code: 'Overloaded', message: `More than ${REQUESTS_MAX} agreement calls are open.` };
    }
    this.#requestCount++;
    try {
      const connection = await this.#members.connection(signal, CONNECT_MS);
      if (connection === null) return { type: 'unavailable', reason: this.#members.reason };
      return await this.#submitTo(connection, request, signal);
    } catch (error) {
      this.#check(signal);
      if (!(error instanceof HearsayError)) throw error;
      return { type: 'refused', code: error.code, message: error.message };
    } finally {
      this.#requestCount--;
    }
  }

  async wait(kind: RowKind, name: string, after: number, signal: AbortSignal): Promise<void> {
    this.#check(signal);
    checkRange({ kind, name });
    const connection = (await this.#members.connection(signal, Infinity))!;
    // The member would refuse it too, but a burst of them could overflow the send buffer first.
    if (this.#waitCount >= OPEN_MAX.wait) {
      const text = `A leaf can wait for at most ${OPEN_MAX.wait} locks, keys and jobs at once. End some first.`;
      throw new HearsayError('Overloaded', text);
    }
    this.#waitCount++;
    const call = this.#call(connection, { type: 'wait', kind, name, after }, signal);
    const reply = await call.finally(() => this.#waitCount--);
    if (this.#isFinal(connection, reply)) throw errorOf(reply);
  }

  async view(range: RowRange, signal: AbortSignal): Promise<ViewedRows> {
    const following = await this.#use(range, signal);
    try {
      const viewed = await this.#first(range, following, signal, FETCH_MS);
      if (viewed !== null) return viewed;
      const text = `This leaf has no copy of ${JSON.stringify(range.name)} yet. ${this.#members.reason}`;
      throw new HearsayError('NoMajority', text);
    } finally {
      this.#release(following);
    }
  }

  async *watch(range: RowRange, signal: AbortSignal): AsyncIterable<ViewedRows> {
    const following = await this.#use(range, signal);
    try {
      let last: ViewedRows | null = null;
      for (let viewed = await this.#first(range, following, signal, Infinity); ; viewed = this.#read(range)) {
        this.#check(signal);
        if (viewed !== null && (last === null || changesBetween(last.rows, viewed.rows).length > 0))
          yield (last = viewed);
        else if (following.error === undefined) await following.changes.next(signal);
        else throw following.error;
      }
    } finally {
      this.#release(following);
    }
  }

  #check(signal: AbortSignal): void {
    signal.throwIfAborted();
    if (this.#closed !== undefined) throw this.#closed;
  }

  #update(status: LeafConnectivity): void {
    if (this.#closed !== undefined) return;
    if (status.state.startsWith('clos')) this.#close();
    this.#members.update(status);
    // The list is empty if the store has never had a token.
    const readable = status.signIn?.read.length ? prefixesFrom(status.signIn.read, status.signIn.user) : [''];
    const prefixes = /^(NotPermitted|SpaceDeleted)$/.test(status.space?.refusal?.code ?? '') ? [] : readable;
    if (JSON.stringify(prefixes) === this.#rights) return;
    this.#rights = JSON.stringify(prefixes);
    this.#loaded = this.#views.restrict(prefixes);
    this.#notify();
  }

  #notify(): void {
    for (const following of this.#followings.values()) following.changes.notify();
  }

  #close(): void {
    this.#views.close();
    const end = (): void => {
      this.#closed ??= storeClosed();
      this.#timers.clearTimeout(this.#sweeper);
      this.#members.close(this.#closed);
      this.#notify();
    };
    // Other listeners of `closing` may still make calls.
    Promise.resolve().then(this.#finish).then(end, end);
  }

  #learn(revision: number): number {
    this.#recent = { revision, ms: this.#timers.now() };
    return revision;
  }

  #call(connection: AgreementConnection, call: LeafCall, signal: AbortSignal): Promise<Reply | Cut> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const cancel = connection.start(call, (reply) => {
        stopListening();
        if (this.#closed === undefined) resolve(reply);
        else reject(this.#closed);
      });
      const stopListening = onAbort(signal, () => {
        cancel();
        reject(signal.reason);
      });
    });
  }

  /** Whether the reply is an error that another try cannot help. The end of a token that has been renewed is not. */
  #isFinal(connection: AgreementConnection, reply: Reply | Cut): boolean {
    return reply.type === 'failed' && !(isTokenError(errorOf(reply)) && this.#members.hasNewerToken(connection));
  }

  async #submitTo(connection: AgreementConnection, request: AgreementRequest, signal: AbortSignal): Promise<Answer> {
    const { id, operation } = request;
    const isRetry = this.#scopes.has(id);
    // In another scope the member would not recognize the retry, and would execute it again.
    if (isRetry && this.#scopes.get(id) !== connection.scope)
      return { type: 'forgotten', revision: this.#recent.revision };
    if (operation.type !== 'read') this.#scopes.set(id, connection.scope);
    if (this.#scopes.size > 2 * REQUESTS_MAX) this.#scopes.delete(this.#scopes.keys().next().value!);
    const answer = this.#answerOf(connection, await this.#call(connection, { type: 'submit', request }, signal));
    if (answer.type === 'outcome' || (answer.type !== 'lost' && !isRetry)) this.#scopes.delete(id);
    if (answer.type === 'outcome') this.#learn(Math.max(answer.revision, this.#recent.revision));
    if (answer.type === 'forgotten') this.#learn(answer.revision);
    this.#members.answered(connection, answer.type !== 'unavailable' && answer.type !== 'lost');
    return answer;
  }

  #answerOf(connection: AgreementConnection, reply: Reply | Cut): Answer {
    if (reply.type === 'answer') return reply.answer;
    const { code, message } = errorOf(reply);
    if (reply.type !== 'failed') {
      return reply.type === 'cut' && !reply.wasSent ? { type: 'unavailable', reason: message } : { type: 'lost' };
    }
    return this.#isFinal(connection, reply)
      ? { type: 'refused', code, message }
      : { type: 'unavailable', reason: message };
  }

  /** Follows the range until `#release`. */
  async #use(range: RowRange, signal: AbortSignal): Promise<Following> {
    checkRange(range);
    await this.#loaded;
    this.#check(signal);
    this.#checkPermitted(range);
    const key = rangeKeyOf(range);
    const known = this.#followings.get(key);
    this.#followings.delete(key);
    const following = known !== undefined && known.error === undefined ? known : this.#follow(range);
    this.#followings.set(key, following);
    following.userCount++;
    return following;
  }

  #release(following: Following): void {
    following.userCount--;
    following.usedMs = this.#timers.now();
  }

  #follow(range: RowRange): Following {
    if (this.#followings.size >= OPEN_MAX.watch) this.#sweep(0, 1);
    if (this.#followings.size >= OPEN_MAX.watch) {
      const text = `A leaf can watch or read at most ${OPEN_MAX.watch} agreed names at once. End some first.`;
      throw new HearsayError('Overloaded', text);
    }
    if (this.#sweeper === undefined) this.#sweepLater();
    return new Following(range, this.#members, (viewed) => {
      this.#views.put(range, viewed);
      return changesBetween(this.#views.read(range)?.rows ?? [], viewed.rows).length === 0;
    });
  }

  #sweepLater(): void {
    this.#sweeper = this.#timers.setTimeout(() => {
      this.#sweep(LINGER_MS, Infinity);
      this.#sweepLater();
    }, LINGER_MS);
  }

  /** Stops up to `count` followings that have been unused for `ageMs`. */
  #sweep(ageMs: number, count: number): void {
    for (const [key, following] of this.#followings) {
      if (following.userCount > 0 || this.#timers.now() - following.usedMs < ageMs) continue;
      following.stop();
      this.#followings.delete(key);
      if (--count === 0) return;
    }
  }

  /** Waits a limited time for the member to send the rows. Returns null if they are still unknown. */
  async #first(range: RowRange, following: Following, signal: AbortSignal, ms: number): Promise<ViewedRows | null> {
    const isSettled = (): boolean =>
      following.hasArrived || following.error !== undefined || this.#closed !== undefined;
    // Another tab may have saved the range.
    if (!this.#members.isOnline && this.#read(range) === null) await this.#views.load();
    const hasRows = isSettled() || this.#read(range) !== null;
    if (!hasRows || this.#members.isOnline) await following.changes.until(isSettled, signal, hasRows ? REFRESH_MS : ms);
    this.#check(signal);
    if (following.error !== undefined) throw following.error;
    return this.#read(range);
  }

  #read(range: RowRange): ViewedRows | null {
    this.#checkPermitted(range);
    return this.#views.read(range);
  }

  #checkPermitted(range: RowRange): void {
    if (this.#views.permits(range)) return;
    throw new HearsayError('NotPermitted', `This leaf's token does not cover ${JSON.stringify(range.name)}.`);
  }
}

function errorOf(reply: Reply | Cut): HearsayError {
  if (reply.type === 'cut') return reply.error;
  if (reply.type === 'failed') return new HearsayError(reply.code, reply.message);
  return new HearsayError('Malformed', 'The member sent an unexpected reply.');
}
