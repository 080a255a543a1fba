/**
 * Invitations to a node's web app. An invitation is a short code in a URL that a user scans with a phone, because a
 * token is too long to type. The page exchanges the code for its own token, which invalidates the code.
 *
 *     text    `hi1_` + base64url(expiry in ms (6 bytes) · id (9 random bytes) · MAC of both (15 bytes))
 *
 * The MAC's key is derived from the cluster key. Every member can therefore check a code at once, also if the member
 * that created it has died since. Only the use of a code is stored and replicated. Revoking a code uses it up.
 *
 * Invariants: a code works within a day, and not at a member that knows of its use. A wrong code reveals nothing about
 * valid ones, through either the response or its timing. Known limit: members that are cut off from each other each
 * accept a code once. Each use gives another token, which is listed and can be revoked.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { CODE_PREFIX, MAC_BYTES, proofOf, sealToken, SIGNED_BYTES } from './invitation-proof.ts';
import { type ClusterKey, derive } from './key.ts';
import { nodePrimitives } from './node-primitives.ts';

export interface Invitation {
  /** `hi1_…`. Secret until it is used. */
  readonly code: string;
  /** Wall-clock time at which the code expires. */
  readonly expiresMs: number;
}

/** The ids of the invitations that were used. */
export interface UsedInvitations {
  has(id: string): boolean;
  /** Resolves when it is durable. The id may be forgotten after `expiresMs`. */
  add(id: string, expiresMs: number): PromiseLike<unknown>;
}

const CODE = /^hi1_[\w-]{40}$/;
const EXPIRY_BYTES = 6;
const VALID_MS = 24 * 60 * 60 * 1_000;

/**
 * After this many wrong codes from an address within `TRIES_MS`, further ones get `TooManyTries`. A valid code still
 * works, because all clients behind a proxy share one address. The 120 bits of the MAC are what prevents guessing.
 */
const TRIES_MAX = 10;
const TRIES_MS = 60_000;
/** The most addresses tracked for the rate limit, at about 100 bytes each. */
const ADDRESSES_MAX = 1_024;

interface Verified {
  readonly code: string;
  readonly id: string;
  readonly expiresMs: number;
}

interface Tries {
  readonly sinceMs: number;
  count: number;
}

export class Invitations {
  readonly #keys: () => readonly ClusterKey[];
  readonly #used: UsedInvitations;
  readonly #now: () => number;
  /** The ids of the codes that are being redeemed. */
  readonly #pending = new Set<string>();
  readonly #tries = new Map<string, Tries>();

  /** `keys` returns the accepted cluster keys, the current one first. */
  constructor(keys: () => readonly ClusterKey[], used: UsedInvitations, now: () => number = Date.now) {
    this.#keys = keys;
    this.#used = used;
    this.#now = now;
  }

  create(): Invitation {
    const expiresMs = this.#now() + VALID_MS;
    const signed = randomBytes(SIGNED_BYTES);
    signed.writeUIntBE(expiresMs, 0, EXPIRY_BYTES);
    return { code: codeOf(this.#keys()[0] as ClusterKey, signed), expiresMs };
  }

  /**
   * Exchanges a code for the token from `issue`. The code stays valid if that fails. `from` is the client's address.
   * With `isProof`, `text` is the code's proof, and the token is encrypted (invitation-proof.ts).
   * Throws `InvitationRefused`, `TooManyTries`.
   */
  async redeem(text: string, from: string, issue: () => Promise<string>, isProof = false): Promise<string> {
    const unused = this.#unused(text, isProof);
    if (unused !== undefined) {
      const token = await this.#use(unused, issue);
      return isProof ? sealToken(nodePrimitives, unused.code, token) : token;
    }
    const tries = this.#triesOf(from, this.#now());
    this.#countTry(from, tries);
    throw new HearsayError(
      tries.count > TRIES_MAX ? 'TooManyTries' : 'InvitationRefused',
      'The invitation is invalid, used or expired. Each works once, within a day. Get a new one with "hearsay invite --app".',
    );
  }

  /** Ends a code that nobody has used. Throws `InvitationRefused` for any other. */
  async revoke(code: string): Promise<void> {
    const unused = this.#unused(code);
    if (unused !== undefined) return this.#use(unused, () => Promise.resolve());
    const text =
      'The invitation is invalid, used, revoked or expired. If a device has used it, revoke that token: see "hearsay token list".';
    throw new HearsayError('InvitationRefused', text);
  }

  #unused(text: string, isProof = false): Verified | undefined {
    const found = this.#verify(text, isProof);
    if (found === undefined || found.expiresMs <= this.#now()) return undefined;
    return this.#pending.has(found.id) || this.#used.has(found.id) ? undefined : found;
  }

  async #use<Result>({ id, expiresMs }: Verified, issue: () => Promise<Result>): Promise<Result> {
    this.#pending.add(id);
    try {
      const result = await issue();
      await this.#used.add(id, expiresMs);
      return result;
    } finally {
      this.#pending.delete(id);
    }
  }

  #verify(text: string, isProof: boolean): Verified | undefined {
    if (!CODE.test(text)) return undefined;
    const signed = Buffer.from(text.slice(CODE_PREFIX.length), 'base64url').subarray(0, SIGNED_BYTES);
    const code = this.#keys()
      .map((key) => codeOf(key, signed))
      .find((each) => timingSafeEqual(Buffer.from(text), Buffer.from(isProof ? proofOf(nodePrimitives, each) : each)));
    if (code === undefined) return undefined;
    return { code, id: signed.toString('hex', EXPIRY_BYTES), expiresMs: signed.readUIntBE(0, EXPIRY_BYTES) };
  }

  #triesOf(from: string, nowMs: number): Tries {
    const tries = this.#tries.get(from);
    return tries !== undefined && nowMs - tries.sinceMs < TRIES_MS ? tries : { sinceMs: nowMs, count: 0 };
  }

  #countTry(from: string, tries: Tries): void {
    tries.count++;
    // Reinsert to keep the map ordered by last attempt.
    this.#tries.delete(from);
    this.#tries.set(from, tries);
    const [oldest] = this.#tries.keys();
    if (this.#tries.size > ADDRESSES_MAX && oldest !== undefined) this.#tries.delete(oldest);
  }
}

function codeOf({ tokenKey }: ClusterKey, signed: Uint8Array): string {
  const key = derive(tokenKey, 'hearsay invitation 1', 32);
  const mac = createHmac('sha256', key).update(signed).digest().subarray(0, MAC_BYTES);
  return CODE_PREFIX + Buffer.concat([signed, mac]).toString('base64url');
}
