/**
 * A member's copy of the provider's public keys.
 *
 * The keys are fetched at the start and every 10 minutes, so a key that the provider withdraws stops working. They are
 * also fetched when a token names an unknown key (OpenID Connect Core 1.0, section 10.1.1). Anyone can send such a token,
 * so those fetches are shared and their rate is limited.
 *
 * A failed fetch keeps the old keys, and they are saved in a file. So neither an outage of the provider nor a restart
 * during one keeps a user out. jose's `createRemoteJWKSet` does not fit: it drops keys at their maximum age, and its
 * pause between fetches applies only after a success.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { JWK } from 'jose';
import { renamePathNow } from '../../../platform/storage/held-files.ts';
import type { Logger } from '../../node/logger.ts';
import { RateLimit } from '../../mesh/rate-limit.ts';
import { fetchKeys } from './fetch-keys.ts';
import type { OidcOptions, ProviderStatus } from './options.ts';

/** The pause after a fetch, and after one that failed. */
const PAUSE_MS = { done: 600_000, failed: 60_000 } as const;
const FETCH_MS_MAX = 5_000;
/** The fetches that tokens can cause. During a flood, a new key is found within 10 s. */
const FETCHES = { burst: 3, perSecond: 0.1 } as const;

export class ProviderKeys {
  readonly options: OidcOptions;
  readonly #file: string | null;
  readonly #logger: Logger;
  readonly #limit = new RateLimit(FETCHES.burst, FETCHES.perSecond, performance.now());
  #keys: readonly JWK[];
  #fetchedMs: number | null = null;
  #error: string | null = null;
  #fetching: { readonly done: Promise<void>; readonly controller: AbortController } | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;
  /** Resolves when the first fetch has ended. Until then, the saved keys may include withdrawn ones. */
  readonly started: Promise<void>;

  constructor(options: OidcOptions, file: string | null, logger: Logger) {
    this.options = options;
    this.#file = file;
    this.#logger = logger;
    this.#keys = this.#readSaved();
    this.started = this.#fetch();
  }

  /** The same array until a fetch succeeds. */
  get keys(): readonly JWK[] {
    return this.#keys;
  }

  get status(): ProviderStatus {
    return {
      provider: this.options.issuer,
      keyCount: this.#keys.length,
      fetchedMs: this.#fetchedMs,
      error: this.#error,
    };
  }

  /** Fetches the keys, unless that was done too often. Never rejects. */
  async refresh(): Promise<void> {
    if (this.#fetching !== undefined || (!this.#isClosed && this.#limit.take(performance.now()))) await this.#fetch();
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#fetching?.controller.abort();
  }

  #fetch(): Promise<void> {
    if (this.#fetching !== undefined) return this.#fetching.done;
    const controller = new AbortController();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => controller.abort(new Error('no response in 5 s')), FETCH_MS_MAX);
    const done = fetchKeys(this.options, controller.signal)
      .then(
        (keys) => this.#take(keys),
        (error: Error) => this.#failed(error),
      )
      .finally(() => {
        this.#fetching = undefined;
        clearTimeout(this.#timer);
        const pauseMs = this.#error === null ? PAUSE_MS.done : PAUSE_MS.failed;
        if (!this.#isClosed) this.#timer = setTimeout(() => void this.#fetch(), pauseMs).unref();
      });
    this.#fetching = { done, controller };
    return done;
  }

  #take(keys: readonly JWK[]): void {
    if (this.#isClosed) return;
    if (this.#error !== null) this.#logger.info({}, "fetched the sign-in provider's keys again");
    if (JSON.stringify(keys) !== JSON.stringify(this.#keys)) this.#save(keys);
    this.#keys = keys;
    this.#fetchedMs = Date.now();
    this.#error = null;
  }

  #failed({ message }: Error): void {
    if (!this.#isClosed && message !== this.#error)
      this.#logger.warn({ reason: message, keyCount: this.#keys.length }, "cannot fetch the sign-in provider's keys");
    this.#error = message;
  }

  /**
   * Identifies the provider in the saved file, because keys that were saved for another provider must not be trusted.
   * If this text or the fields of that file change, an upgraded member loses its saved keys.
   */
  get #source(): string {
    return JSON.stringify([this.options.issuer, this.options.jwksUrl]);
  }

  /** Synchronous, so that no write is left when the store closes. Keys change a few times a year. */
  #save(keys: readonly JWK[]): void {
    if (this.#file === null) return;
    try {
      writeFileSync(`${this.#file}.new`, JSON.stringify({ source: this.#source, keys }), { mode: 0o600, flush: true });
      renamePathNow(`${this.#file}.new`, this.#file);
    } catch (error) {
      this.#logger.warn({ error }, "cannot save the sign-in provider's keys");
    }
  }

  #readSaved(): readonly JWK[] {
    if (this.#file === null || !existsSync(this.#file)) return [];
    try {
      const { source, keys } = JSON.parse(readFileSync(this.#file, 'utf8')) as { source?: string; keys: JWK[] };
      return source === this.#source ? [...keys] : [];
    } catch (error) {
      this.#logger.warn({ error }, "cannot read the saved copy of the sign-in provider's keys");
      return [];
    }
  }
}
