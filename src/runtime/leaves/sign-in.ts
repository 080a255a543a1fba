/**
 * Holds a leaf's token, renews it with the app's token function, and reports when the user must sign in. If the
 * function returns a provider's JWT, a member exchanges that for the token (redeem-jwt.ts).
 *
 * The store saves the token's claims and its user, but never its secret. The claims let it check writes while offline.
 * A secret on disk would outlive the app's own session.
 *
 * While the cluster key is rotated, a member sends the same token under the new key. That one is saved, but encrypted under
 * the app's token (exchanged-tokens.ts).
 *
 * Only a member decides that a token has expired, because the device's clock may be wrong. That clock is used only to
 * renew early.
 *
 * Invariants: the function is never called in a loop without backoff. A token of another user is never used.
 */
import { writeRightsOf } from '../../core/cluster/grants.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { EXCHANGES_MAX, latestToken, linkTo } from '../../platform/auth/exchanged-tokens.ts';
import { isJwt } from '../../platform/auth/jwt.ts';
import type { Primitives } from '../../platform/auth/primitives.ts';
import { parseToken, SECRET_BYTES, type Token, type TokenClaims } from '../../platform/auth/token.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Connection, Dial, DialOnce } from '../../platform/transport/contract.ts';
import type { SealedConnection } from '../../platform/transport/sealed.ts';
import { backoffMs, withJitter } from '../../core/cluster/backoff.ts';
import { type Node, now } from '../node/node.ts';
import type { Config, TokenFunction } from '../options/options.ts';
import { isJwtRefusal, redeemJwt } from './redeem-jwt.ts';
import { type Exchanges, KEY, type Saved, savedIn } from './saved-sign-in.ts';

/** The pause after a call doubles between these, until a token works. Up to half of it is taken off at random. */
const PAUSE_MS = { min: 1_000, max: 60_000 } as const;
/** A call that takes longer counts as failed. Its result is still used if no other call has begun. */
const CALL_MS_MAX = 30_000;
/** A token is renewed when a quarter of its remaining time is left, but at most this long before it expires. */
const EARLY_MS_MAX = 5 * 60_000;
/** The longest delay that timers support. */
const TIMER_MS_MAX = 2 ** 31 - 1;

const REFUSALS: readonly unknown[] = ['TokenExpired', 'TokenRevoked', 'InvalidToken', 'WrongKey'];

const isOffline = (): boolean => globalThis.navigator?.onLine === false;

export interface SignInStatus {
  /** True if the store cannot get a working token until the user signs in. Reads and writes still work locally. */
  readonly isNeeded: boolean;
  /**
   * The latest problem, or null if there is none:
   * - `TokenExpired`, `TokenRevoked`, `InvalidToken`, `WrongKey`: a member refused the token.
   * - `TokenRefused`, `TokenExpired`, `TokenRevoked`, `NotPermitted`: a member refused the provider's JWT.
   * - `SignedOut`: the token function returned null.
   * - `UserMismatch`: it returned a token of another user.
   * - `RenewalFailed`: it threw, timed out or returned something that is not a token, or no member could exchange its JWT.
   */
  readonly reason: string | null;
  /** Why the provider's JWT was not exchanged, such as the check that it failed. Absent for any other reason. */
  readonly detail?: string;
  /** Present until the token function has given its first result. */
  readonly isPending?: true;
  /** The user whose data the store holds, or null if none was ever named. */
  readonly user: string | null;
  /** The id of the current token, or null while there is none. */
  readonly tokenId: string | null;
  /** When the current token expires. Null if it never does or there is none. */
  readonly expiresMs: number | null;
  /** The key prefixes that the latest token may read, and those that it may write. They are known offline too. */
  readonly read: readonly string[];
  readonly write: readonly string[];
}

/** Returns the one user that the store and `named` agree on, if any. Throws `UserMismatch`. */
export function userOf(storage: OrderedStore, ...named: readonly (string | undefined)[]): string | undefined {
  const [user, other] = new Set([savedIn(storage).user, ...named].filter((each) => each !== undefined));
  if (other === undefined) return user;
  const text =
    'This store belongs to another user. Use one store per user, or open it without token and user and call destroy().';
  throw new HearsayError('UserMismatch', text, { wanted: other });
}

/**
 * Like `userOf`, for the options of `open`. Whoever has a token that names nobody is not known to be the store's user, unless
 * the option `user` says so.
 */
export function userToOpen(
  storage: OrderedStore,
  { user, token }: Pick<Config, 'user' | 'token'>,
  ...others: readonly (string | undefined)[]
): string | undefined {
  const owner = userOf(storage, ...others, user, token?.claims.user);
  if (owner === undefined || token === null || (user ?? token.claims.user) !== undefined) return owner;
  const text = 'This store belongs to a user, but the token names none. Pass the option user, or use another store.';
  throw new HearsayError('UserMismatch', text);
}

export interface SignInEvents {
  /** The function has returned a new token. If this throws, the token is not used, and the function is called again. */
  readonly renewing: (claims: TokenClaims) => void;
  /** `status` has changed. `renewed` is the current token if it came from the function or from an exchange. */
  readonly changed: (isNewlyNeeded: boolean, renewed: Token | null) => void;
  /** There is a new token, so members that refused the old one should be dialled again. */
  readonly redial: () => void;
}

/** A user of the token besides the default space, such as a named space. */
export interface TokenFollower {
  /** There is a new token. No connection has used it yet. */
  readonly renewed: () => void;
  /** `status` has changed. */
  readonly changed?: () => void;
}

export class SignIn {
  readonly #config: Config;
  readonly #storage: OrderedStore;
  readonly #primitives: Primitives | undefined;
  #exchanges: Exchanges | undefined;
  #node!: Node;
  #events!: SignInEvents;
  #token: Token | null;
  #claims: TokenClaims | undefined;
  #user: string | undefined;
  #isNeeded = false;
  #reason: string | null = null;
  #detail: string | undefined;
  /** Cancels the exchange of the latest call. */
  #exchange: AbortController | undefined;
  /** The code with which a member refused the current token. */
  #refusal: string | null = null;
  /** `paused` lasts from a null result until `renew`. */
  #state: 'waiting' | 'calling' | 'paused' | 'stopped' = 'waiting';
  /** The browser was offline during the latest call. Some providers' libraries then return null for a valid session. */
  #wasOffline = false;
  #timer: Timer | undefined;
  /** Identifies the latest call. */
  #callId = 0;
  /** The calls since a token last worked for a while. */
  #callCount = 0;
  /** When the current token arrived, and the earliest time for the next call. Both monotonic. */
  #takenMs = 0;
  #soonestMs = 0;
  /** The dials that wait for the first token. */
  readonly #waiting = new Set<() => void>();
  /** The open connections that were made with the current token. */
  readonly #connections = new Set<Connection>();
  readonly #followers = new Set<TokenFollower>();

  /** Throws `UserMismatch`. */
  constructor(config: Config, storage: OrderedStore, primitives?: Primitives) {
    const { token } = config;
    this.#config = config;
    this.#storage = storage;
    this.#primitives = primitives;
    this.#exchanges = savedIn(storage).exchanges;
    this.#token = token && this.#latest(token);
    this.#user = userToOpen(storage, config);
    this.#claims = token?.claims ?? (config.fetchToken && savedIn(storage).claims);
  }

  get token(): Token | null {
    return this.#token;
  }

  /** The rights of the current token. Until the function has returned one, those of the previous run. */
  get claims(): TokenClaims | undefined {
    return this.#claims;
  }

  /** Whether a member has said that the current token is revoked. */
  get isRevoked(): boolean {
    return this.#refusal === 'TokenRevoked';
  }

  get status(): SignInStatus {
    const claims = this.#token?.claims;
    const rights = this.claims;
    return {
      isNeeded: this.#isNeeded,
      reason: this.#reason,
      ...(this.#detail !== undefined && { detail: this.#detail }),
      ...(this.#config.fetchToken && (this.#token ?? this.#reason) === null && { isPending: true }),
      user: this.#user ?? null,
      tokenId: claims?.id ?? null,
      expiresMs: claims?.expiresMs ?? null,
      read: rights?.prefixes ?? [],
      write: rights === undefined ? [] : writeRightsOf(rights),
    };
  }

  /** Resolves when the user is saved. The first call comes in a later turn, when the app can listen for its result. */
  async start(node: Node, events: SignInEvents): Promise<void> {
    this.#node = node;
    this.#events = events;
    this.#save();
    await node.flushUnlessStalled();
    if (this.#token === null || this.#leftMs <= 0) this.#callIn(0);
    else this.#plan();
    // The other tabs of a page know only the app's token.
    if (this.#token !== this.#config.token) this.#report(false, null);
    globalThis.addEventListener?.('online', this.#onOnline);
  }

  stop(): void {
    this.#state = 'stopped';
    this.#exchange?.abort();
    clearTimeout(this.#timer);
    globalThis.removeEventListener?.('online', this.#onOnline);
  }

  /** Calls the function now, whatever the backoff. A call in progress is ignored, because it may predate the sign-in. */
  renew(): void {
    if (this.#state === 'stopped' || this.#config.fetchToken === undefined) return;
    this.#callId++;
    this.#callCount = this.#soonestMs = 0;
    this.#state = 'waiting';
    this.#callIn(0);
    this.#report(false, this.#refusal);
  }

  readonly #onOnline = (): void => {
    if (this.#state === 'calling') this.#wasOffline = true;
    if (this.#reason === 'RenewalFailed' || (this.#reason === 'SignedOut' && this.#wasOffline)) this.renew();
  };

  #save(): void {
    const text = JSON.stringify({ user: this.#user, claims: this.#claims, exchanges: this.#exchanges } satisfies Saved);
    if (text !== JSON.stringify(savedIn(this.#storage))) this.#node.keep(KEY, new TextEncoder().encode(text));
  }

  #report(isNeeded: boolean, reason: string | null, detail?: string): void {
    const isNewlyNeeded = isNeeded && !this.#isNeeded;
    this.#isNeeded = isNeeded;
    this.#reason = reason;
    this.#detail = detail;
    this.#events.changed(isNewlyNeeded, this.#token === this.#config.token ? null : this.#token);
    for (const follower of [...this.#followers]) follower.changed?.();
  }

  // ---------------------------------------------------------------- named spaces

  /** Returns a function that stops it. */
  follow(follower: TokenFollower): () => void {
    this.#followers.add(follower);
    return () => void this.#followers.delete(follower);
  }

  /** Throws `UserMismatch` if the storage of a space belongs to another user, or may do so because no token has named this one. */
  checkUser(storage: OrderedStore): void {
    userOf(storage, this.#user ?? ((this.#config.fetchToken ?? this.#token) === null ? undefined : ''));
  }

  /** Marks the storage of a space as that of this store's user. */
  noteUser(node: Node, storage: OrderedStore): void {
    const user = this.#user;
    if (user !== undefined && savedIn(storage).user === undefined)
      node.keep(KEY, new TextEncoder().encode(JSON.stringify({ user } satisfies Saved)));
  }

  // ---------------------------------------------------------------- calling the function

  get #leftMs(): number {
    return (this.#token?.claims.expiresMs ?? Number.POSITIVE_INFINITY) - now().wallMs;
  }

  /** Schedules the renewal. A token that looks expired on arrival is used until a member refuses it. */
  #plan(): void {
    const leftMs = this.#leftMs;
    if (leftMs > 0) this.#callIn(leftMs - Math.min(leftMs / 4, EARLY_MS_MAX), true);
  }

  #callIn(delayMs: number, isPlanned = false): void {
    const { fetchToken } = this.#config;
    if (fetchToken === undefined || this.#state !== 'waiting') return;
    clearTimeout(this.#timer);
    const call = (): void => {
      if (isPlanned && this.#leftMs > 0) this.#callCount = 0;
      void this.#call(fetchToken);
    };
    this.#timer = idle(setTimeout(call, Math.min(Math.max(delayMs, this.#soonestMs - now().monoMs), TIMER_MS_MAX)));
  }

  async #call(fetchToken: TokenFunction): Promise<void> {
    const id = ++this.#callId;
    const pauseMs = withJitter(backoffMs(this.#callCount++, PAUSE_MS.min, PAUSE_MS.max), 1 - Math.random());
    const end = (act: () => void): void => {
      if (id !== this.#callId || this.#state === 'stopped') return;
      clearTimeout(this.#timer);
      this.#state = 'waiting';
      this.#soonestMs = now().monoMs + pauseMs;
      act();
    };
    this.#exchange?.abort();
    const { signal } = (this.#exchange = new AbortController());
    let isExchanging = false;
    this.#state = 'calling';
    this.#wasOffline = isOffline();
    this.#timer = idle(setTimeout(() => end(() => this.#failed('Timeout')), CALL_MS_MAX));
    try {
      let text = await fetchToken();
      if (text !== null && typeof text !== 'string') throw new TypeError('Expected a token or null.');
      isExchanging = text !== null && isJwt(text);
      if (isExchanging) text = await redeemJwt(text as string, this.#config.join, signal);
      const token = text === null ? null : parseToken(text);
      end(() => this.#take(token && this.#latest(token)));
    } catch (error) {
      end(() => this.#failed(error, isExchanging ? (error as Error).message : undefined));
    }
  }

  /** `detail` is set if the exchange of a JWT has failed. A refusal is retried too: the provider may renew the JWT. */
  #failed(error: unknown, detail?: string): void {
    this.#callIn(0);
    this.#config.logger.warn({ cause: error }, 'token renewal failed; retrying');
    if (detail !== undefined && isJwtRefusal(error)) this.#report(true, error.code, detail);
    else this.#report(false, 'RenewalFailed', detail);
  }

  #take(token: Token | null): void {
    // The null may be due to being offline (`#wasOffline`). The `online` event has already passed, so retry from here.
    if (token === null && this.#wasOffline && !isOffline()) return this.#callIn(0);
    this.#wasOffline ||= isOffline();
    const user = token?.claims.user ?? this.#user;
    if (token === null || user !== (this.#user ?? user)) {
      this.#state = 'paused';
      return this.#report(true, token === null ? 'SignedOut' : 'UserMismatch');
    }
    if (token.text() === this.#token?.text()) {
      if (this.#refusal !== null || this.#leftMs < EARLY_MS_MAX) this.#callIn(0);
      else this.#plan();
      return this.#report(this.#refusal !== null, this.#refusal);
    }
    const { claims } = token;
    this.#events.renewing(claims);
    this.#token = token;
    this.#claims = claims;
    this.#user = user;
    this.#refusal = null;
    this.#connections.clear();
    this.#takenMs = now().monoMs;
    this.#save();
    this.#plan();
    for (const follower of [...this.#followers]) follower.renewed();
    for (const dial of this.#waiting) dial();
    this.#events.redial();
    this.#report(false, null);
  }

  // ---------------------------------------------------------------- a new cluster key

  #linksOf({ claims }: Token): readonly string[] {
    return this.#exchanges?.id === claims.id ? this.#exchanges.links : [];
  }

  #latest(token: Token): Token {
    return this.#primitives === undefined ? token : latestToken(this.#primitives, token, this.#linksOf(token));
  }

  /** `proved` is the token of the connection's handshake. */
  #acceptExchanges(connection: SealedConnection, proved: Token): void {
    const primitives = this.#primitives;
    if (primitives === undefined) return;
    let known = proved;
    connection.onNotice = (bytes) => {
      const token = this.#token as Token;
      if (this.#state === 'stopped' || bytes.length !== SECRET_BYTES || token.claims !== proved.claims) return;
      const secret = Uint8Array.from(bytes);
      if (!token.hasSecret(primitives, secret)) {
        // Another member has sent a different token, which may be the later one. A new handshake shows that.
        if (token !== known) return connection.close('PrefixesChanged', 'This leaf has a new token.');
        if (this.#linksOf(token).length >= EXCHANGES_MAX) return;
        this.#exchanges = { id: token.claims.id, links: [...this.#linksOf(token), linkTo(primitives, token, secret)] };
        this.#token = this.#latest(token);
        this.#save();
        this.#report(this.#isNeeded, this.#reason, this.#detail);
      }
      known = this.#token as Token;
      // The operator is told of a device that would lose the token at its next start. A failed commit is reported elsewhere.
      if (this.#config.storage !== 'memory')
        this.#node.flush().then(
          () => connection.sendNotice(secret),
          () => {},
        );
    };
  }

  // ---------------------------------------------------------------- dialling

  /** Returns a function that dials with the current token, or waits for the first one. Undefined if there will be none. */
  dialling(dialWith: (token: Token) => DialOnce): DialOnce | undefined {
    if (this.#token === null && this.#config.fetchToken === undefined) return undefined;
    return (url, opened, failed) => {
      let dial: Dial | undefined;
      const begin = (): void => {
        const token = this.#token;
        if (token === null) return void this.#waiting.add(begin);
        this.#waiting.delete(begin);
        dial = dialWith(token)(
          url,
          (connection) => {
            opened(connection);
            this.#follow(connection, token);
          },
          (error) => {
            failed(error);
            this.#ended(token, (error as HearsayError).code);
          },
        );
      };
      begin();
      return {
        cancel: () => {
          this.#waiting.delete(begin);
          dial?.cancel();
        },
      };
    };
  }

  #follow(connection: Connection, token: Token): void {
    if (token !== this.#token) return connection.close('PrefixesChanged', 'This leaf has a new token.');
    const { onClose } = connection;
    this.#connections.add(connection);
    this.#acceptExchanges(connection as SealedConnection, token);
    connection.onClose = (code, reason) => {
      this.#connections.delete(connection);
      onClose(code, reason);
      // An exchanged token has the same claims, and expires or is revoked with this one.
      this.#ended(token.claims === this.#token?.claims ? this.#token : token, code);
    };
    // A revocation is final, although this member has not heard of it yet. Other refusals may be one member's mistake.
    const refusal = this.#refusal;
    if (refusal === null || refusal === 'TokenRevoked') return;
    this.#refusal = null;
    if (this.#reason === refusal) this.#report(false, null);
  }

  #ended(token: Token, code: string): void {
    if (token !== this.#token || this.#refusal !== null || !REFUSALS.includes(code)) return;
    if (code !== 'TokenRevoked' && this.#connections.size > 0) return;
    this.#refusal = code;
    if (this.#state === 'stopped') return;
    if (this.#state === 'paused') return this.#report(this.#isNeeded, this.#reason);
    if (now().monoMs - this.#takenMs > 2 * PAUSE_MS.max) this.#callCount = this.#soonestMs = 0;
    this.#callIn(0);
    this.#report(this.#config.fetchToken === undefined, code);
  }
}
