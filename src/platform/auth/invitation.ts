/**
 * Invitations to a node's web app. An invitation is a short code in a URL that a user scans with a phone, because a
 * token is too long to type. The page exchanges the code for its own token, which invalidates the code.
 *
 *     text    `hi1_` + base64url(18 random bytes)
 *
 * Invariants: a code works once, within a day. A wrong code reveals nothing about valid ones, through either the
 * response or its timing. Codes are kept only in memory, so a restart invalidates them.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import { HearsayError } from '../../../crdts/error.ts';

export interface Invitation {
  /** `hi1_…`. Secret until it is used. */
  readonly code: string;
  /** Wall-clock time at which the code expires. */
  readonly expiresMs: number;
}

const PREFIX = 'hi1_';
const CODE_BYTES = 18;
const VALID_MS = 24 * 60 * 60 * 1_000;

/** The most open invitations. Above it, the oldest is dropped. Every attempt is compared with all of them. */
const INVITATIONS_MAX = 100;

/**
 * After this many wrong codes from an address within `TRIES_MS`, further ones get `TooManyTries`. A valid code still
 * works, because all clients behind a proxy share one address. The 144 bits of a code are what prevents guessing.
 */
const TRIES_MAX = 10;
const TRIES_MS = 60_000;
/** The most addresses tracked for the rate limit, at about 100 bytes each. */
const ADDRESSES_MAX = 1_024;

interface Open {
  readonly digest: Uint8Array;
  readonly expiresMs: number;
}

interface Tries {
  readonly sinceMs: number;
  count: number;
}

export class Invitations {
  readonly #now: () => number;
  #open: readonly Open[] = [];
  readonly #tries = new Map<string, Tries>();

  constructor(now: () => number = Date.now) {
    this.#now = now;
  }

  create(): Invitation {
    const code = PREFIX + randomBytes(CODE_BYTES).toString('base64url');
    const expiresMs = this.#now() + VALID_MS;
    this.#open = [...this.#open, { digest: digestOf(code), expiresMs }].slice(-INVITATIONS_MAX);
    return { code, expiresMs };
  }

  /**
   * Consumes a code. Returns a function that restores it, in case the token cannot be issued. `from` is the client's
   * address. Throws `InvitationRefused`, `TooManyTries`.
   */
  use(code: string, from: string): () => void {
    const nowMs = this.#now();
    const digest = digestOf(code);
    // Compare with all codes, so that timing does not reveal which one matched.
    const [used] = this.#open.filter((each) => timingSafeEqual(each.digest, digest));
    if (used === undefined || used.expiresMs <= nowMs) {
      const tries = this.#triesOf(from, nowMs);
      this.#countTry(from, tries);
      throw new HearsayError(
        tries.count > TRIES_MAX ? 'TooManyTries' : 'InvitationRefused',
        'The invitation is invalid, used or expired. Each works once, within a day. Get a new one with "hearsay invite --app".',
      );
    }
    this.#open = this.#open.filter((each) => each !== used);
    return () => void (this.#open = [...this.#open, used].slice(-INVITATIONS_MAX));
  }

  /** Invalidates all codes. */
  clear(): void {
    this.#open = [];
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

const digestOf = (code: string): Uint8Array => createHash('sha256').update(code).digest();
