/**
 * The token of a client whose option `token` is a function or a provider's JWT. A JWT is exchanged for a user token. That
 * is kept until shortly before it expires, or until a node refuses it. Concurrent requests share one renewal.
 */
import { isJwt } from '../../platform/auth/jwt.ts';
import { unlessAborted } from '../../platform/system/abort.ts';
import { ClientError, type ClientTokenFunction } from './http.ts';

/** A token is renewed when a quarter of its remaining time is left, but at most this long before it expires. */
const EARLY_MS_MAX = 60_000;
/** A function that hangs must not block every later request. */
const CALL_MS_MAX = 30_000;

/** A user token, and when it expires. */
type Exchange = (jwt: string) => Promise<{ readonly token: string; readonly expiresMs: number }>;

/** Throws `InvalidToken` for a text that cannot be sent in a header. */
export function checkToken(token: string): void {
  if (!/^[\u0021-\u007e]+$/.test(token))
    throw new ClientError('InvalidToken', 'A token must be ASCII and begin with ht1_.');
}

export class Renewal {
  readonly #fetchToken: ClientTokenFunction;
  readonly #exchange: Exchange;
  #token: string | undefined;
  #renewMs = 0;
  #expiresMs = 0;
  #renewing: Promise<void> | undefined;

  constructor(fetchToken: ClientTokenFunction, exchange: Exchange) {
    this.#fetchToken = fetchToken;
    this.#exchange = exchange;
  }

  get token(): string | undefined {
    return this.#token;
  }

  /**
   * Resolves when `token` can be used. Throws what the function or the exchange throws, or `TokenRequired`. A request that
   * cannot be repeated (`isOnlyTry`) gets a new token if the expiry of the current one is unknown.
   */
  async ready(signal: AbortSignal | undefined, isOnlyTry = false): Promise<void> {
    if (isOnlyTry && this.#expiresMs === Number.POSITIVE_INFINITY) this.drop(this.#token);
    if (Date.now() < this.#renewMs) return;
    this.#renewing ??= this.#renew()
      .catch((error: unknown) => {
        // The old token outlasts a short outage of the provider.
        if (Date.now() >= this.#expiresMs) throw error;
        this.#plan();
      })
      .finally(() => (this.#renewing = undefined));
    await unlessAborted(this.#renewing, signal);
  }

  /** A node has refused this token. */
  drop(token: string | undefined): void {
    if (token === this.#token) this.#renewMs = this.#expiresMs = 0;
  }

  async #renew(): Promise<void> {
    const text = await this.#call();
    if (typeof text !== 'string') {
      this.drop(this.#token);
      throw new ClientError('TokenRequired', 'The token function returned no token. The user must sign in.');
    }
    const { token, expiresMs } = isJwt(text) ? await this.#exchange(text) : { token: text.trim(), expiresMs: 0 };
    checkToken(token);
    this.#token = token;
    // A token of unknown expiry is used until a node refuses it. So is one that looks expired: this clock may be wrong.
    this.#expiresMs = expiresMs > Date.now() ? expiresMs : Number.POSITIVE_INFINITY;
    this.#plan();
  }

  async #call(): Promise<string | null> {
    const controller = new AbortController();
    const late = (): void => controller.abort(new ClientError('Timeout', 'The token function took over 30 s.'));
    const timer = setTimeout(late, CALL_MS_MAX);
    const fetchToken = this.#fetchToken;
    try {
      return await unlessAborted(Promise.resolve(fetchToken()), controller.signal);
    } finally {
      clearTimeout(timer);
    }
  }

  #plan(): void {
    this.#renewMs = this.#expiresMs - Math.min((this.#expiresMs - Date.now()) / 4, EARLY_MS_MAX);
  }
}
