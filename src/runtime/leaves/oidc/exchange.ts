/**
 * Exchanges a provider's JWT for a user token, on a member. Nothing is stored but the provider's keys.
 *
 *     JWT ─▶ verify (verifier.ts) ─▶ the app's `identify` ─▶ user token
 *
 * The user token is dated like the JWT and expires with it at the latest. So revoking a user also ends the JWTs issued
 * until then, even if a member exchanges one before it hears of the revocation.
 *
 * The token's id is a hash of what it is made from. A provider's library returns one JWT until shortly before it expires.
 * Each exchange of that JWT then gives the same token, and the device need not reconnect.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { AppClaims } from '../../../core/cluster/grants.ts';
import { isRevoked, USER_TOKEN_MS_MAX } from '../../../core/cluster/revocations.ts';
import { createToken, issueUserToken, isUser } from '../../../platform/auth/issuer.ts';
import type { Token } from '../../../platform/auth/token.ts';
import { abortWith, unlessAborted } from '../../../platform/system/abort.ts';
import { RateLimit } from '../../mesh/rate-limit.ts';
import type { Keyring } from '../../keys/keyring.ts';
import type { Logger } from '../../node/logger.ts';
import type { Node } from '../../node/node.ts';
import {
  type Identify,
  type Identity,
  isProviderList,
  type OidcOptions,
  type ProviderClaims,
  type Providers,
  type ProviderStatus,
} from './options.ts';
import { ProviderKeys } from './provider-keys.ts';
import type * as Verifying from './verifier.ts';

/** Each holds a token of up to 16 KiB. */
const IN_PROGRESS_MAX = 1_000;
const IDENTIFY_MS_MAX = 10_000;
/** The calls of `identify` for one subject, which may each cost a query. */
const PER_USER = { burst: 60, perSecond: 2 } as const;
/** The subjects whose rate is tracked. The oldest is forgotten. */
const USERS_MAX = 10_000;
/** A longer name or address is left out of the default claims, so that it cannot make the token too large. */
const CLAIM_CHARS_MAX = 256;
/**
 * The keys of the provider whose users are named by `sub` alone. Another provider's file is named by a hash of its
 * issuer. Existing data directories have these names, so they must not change.
 */
const KEYS_FILE = 'oidc-keys.json';

export interface ExchangeParts {
  readonly node: Node;
  readonly keyring: Keyring;
  /** Where the providers' keys are saved. They are not in the store, so that a restore cannot bring a withdrawn key back. */
  readonly dir: string | null;
  readonly logger: Logger;
}

export class OidcExchange {
  readonly #isList: boolean;
  readonly #parts: ExchangeParts;
  readonly #providers: readonly ProviderKeys[];
  readonly #rates = new Map<string, RateLimit>();
  readonly #logRate = new RateLimit(5, 1 / 60, performance.now());
  readonly #calls = new Set<AbortController>();
  #verifier: Verifying.Verifier | undefined;
  #inProgress = 0;

  /** Begins to fetch the providers' keys. Throws `InvalidOption` if the users of an earlier start would get new ids. */
  constructor(oidc: Providers, parts: ExchangeParts) {
    const { dir, logger } = parts;
    this.#isList = isProviderList(oidc);
    this.#parts = parts;
    const areAllPrefixed = [oidc].flat().every((options) => this.#prefixOf(options) !== '');
    if (areAllPrefixed && dir !== null && existsSync(join(dir, KEYS_FILE)))
      throw new HearsayError(
        'InvalidOption',
        `The users of the earlier sign-in provider would get new ids, and lose their rights. Pass it with keepUserIds or --oidc-issuer. If that is intended, remove ${join(dir, KEYS_FILE)}.`,
        { option: 'oidc' },
      );
    this.#providers = [oidc].flat().map((options) => {
      const name = this.#prefixOf(options) === '' ? KEYS_FILE : `oidc-keys-${hashOf(options.issuer)}.json`;
      return new ProviderKeys(options, dir === null ? null : join(dir, name), logger);
    });
  }

  /** What precedes `sub` in the ids of a provider's users. Apps and devices store those ids, so it must not change. */
  #prefixOf({ issuer, keepUserIds }: OidcOptions): string {
    return this.#isList && keepUserIds !== true ? `${issuer}#` : '';
  }

  #belongsToOther(user: string, provider: OidcOptions): boolean {
    return this.#providers.some(({ options }) => {
      const prefix = this.#prefixOf(options);
      return options !== provider && prefix !== '' && user.startsWith(prefix);
    });
  }

  /** The fields of the node's status. */
  get status(): { readonly oidc: ProviderStatus; readonly oidcProviders?: readonly ProviderStatus[] } {
    const all = this.#providers.map(({ status }) => status);
    return { oidc: all[0] as ProviderStatus, ...(this.#isList && { oidcProviders: all }) };
  }

  /**
   * Throws `TokenRefused`, `TokenExpired`, `TokenRevoked` or `NotPermitted`, with `facts.check`. `SignInUnavailable` and
   * `Overloaded` are temporary.
   */
  async exchange(jwt: string, signal?: AbortSignal): Promise<Token> {
    if (this.#inProgress >= IN_PROGRESS_MAX) throw overloaded('Too many sign-ins are in progress.');
    this.#inProgress++;
    try {
      // Loaded on first use, with jose.
      const { Verifier, refused, SKEW_MS } = await import('./verifier.ts');
      const [claims, provider] = await (this.#verifier ??= new Verifier(this.#providers)).verify(jwt);
      const { identify } = provider;
      const user = this.#prefixOf(provider) + claims.sub;
      if (this.#belongsToOther(user, provider)) throw refused('subject', 'Its sub names a user of another provider.');
      this.#countCall(user);
      const identity = identify === undefined ? {} : await this.#identify(identify, claims, user, signal);
      if (identity === null) throw refused('identify', 'The app does not admit this user.', 'NotPermitted');
      if (identity.user === undefined && !isUser(user))
        throw refused('subject', 'Its iss and sub are too long for a user id. Return a shorter user from identify.');
      const token = this.#issue(claims, user, identity, SKEW_MS);
      if (!isRevoked(this.#parts.node.subject().engine, token.claims)) return token;
      throw refused('revocation', 'It was issued before the user was revoked. Get a new token.', 'TokenRevoked');
    } finally {
      this.#inProgress--;
    }
  }

  close(): void {
    for (const keys of this.#providers) keys.close();
    for (const call of this.#calls) call.abort(new Error('the node is closing'));
  }

  #countCall(subject: string): void {
    const nowMs = performance.now();
    const rate = this.#rates.get(subject) ?? new RateLimit(PER_USER.burst, PER_USER.perSecond, nowMs);
    this.#rates.set(subject, rate);
    if (this.#rates.size > USERS_MAX) this.#rates.delete(this.#rates.keys().next().value as string);
    if (!rate.take(nowMs)) throw overloaded('This user has signed in too often.');
  }

  /** Returns null if the app refuses the user. */
  async #identify(
    identify: Identify,
    claims: ProviderClaims,
    user: string,
    signal: AbortSignal | undefined,
  ): Promise<Identity | null> {
    const call = new AbortController();
    const stopListening = abortWith(call, signal);
    const timer = setTimeout(() => call.abort(new Error('no answer in 10 s')), IDENTIFY_MS_MAX);
    this.#calls.add(call);
    try {
      const asked = (async () => identify({ claims: structuredClone(claims), user, signal: call.signal }))();
      const answer = await unlessAborted(asked, call.signal);
      if (answer === undefined || answer === null || answer === false) return null;
      if (Object.getPrototypeOf(answer) === Object.prototype) return answer;
      throw new TypeError('identify must return an object with options of issueToken, or nothing.');
    } catch (error) {
      signal?.throwIfAborted();
      throw this.#failed(claims, error);
    } finally {
      this.#calls.delete(call);
      clearTimeout(timer);
      stopListening();
    }
  }

  #issue(provided: Verifying.Verified, defaultUser: string, identity: Identity, skewMs: number): Token {
    const key = this.#parts.keyring.current;
    const { user = defaultUser, claims = defaultClaimsOf(provided) } = identity;
    const nowMs = Date.now();
    const issuedMs = Math.floor(Math.min(provided.iat * 1_000, nowMs));
    // A JWT that is valid only within the allowed skew would otherwise give a token that has already expired.
    const endMs = Math.floor(provided.exp) * 1_000 + (Math.floor(provided.exp) * 1_000 > nowMs ? 0 : skewMs);
    try {
      const { id: _, ...wanted } = issueUserToken(key, { ...identity, user, claims }, nowMs).claims;
      const expiresMs = Math.min(wanted.expiresMs as number, endMs, issuedMs + USER_TOKEN_MS_MAX + skewMs);
      const dated = { ...wanted, issuedMs, expiresMs };
      return createToken(key, dated, hashOf([provided, dated]));
    } catch (error) {
      throw this.#failed(provided, error);
    }
  }

  /** The reason goes only to the log, because it may show the app's internals. */
  #failed({ sub }: ProviderClaims, error: unknown): HearsayError {
    if (this.#logRate.take(performance.now()))
      this.#parts.logger.error({ sub, error }, 'identify gave no valid answer; the user cannot sign in for now');
    const text = "The app's identify function gave no valid answer. The member's log has the reason. Retry.";
    return new HearsayError('SignInUnavailable', text);
  }
}

/** Many providers let a user enter any address, so an unverified one must not reach the app's rules. */
function defaultClaimsOf({ name, email, email_verified: isVerified }: ProviderClaims): AppClaims {
  const isShort = (text: unknown): text is string => typeof text === 'string' && text.length <= CLAIM_CHARS_MAX;
  return { ...(isShort(name) && { name }), ...(isShort(email) && isVerified === true && { email }) };
}

const hashOf = (value: unknown): string =>
  createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 24);

const overloaded = (why: string): HearsayError => new HearsayError('Overloaded', `${why} Try again later.`);
