/**
 * Invitations to the web app that a node serves: a code in the URL that somebody scans with a phone, where a token would be
 * too long to type. The page redeems it for a token of its own, and the code is worth nothing any more.
 *
 *     text    `hi1_` + base64url(18 random bytes)
 *
 * Always true: a code lets one in, once, within a day; whoever has a wrong one learns nothing about others, neither from the
 * answer nor from its time; none of it is on a disk, so a node that starts again has forgotten them.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import { HearsayError } from '../../crdts/error.ts';

export interface Invitation {
  /** `hi1_…`. Secret until it is used. */
  readonly code: string;
  /** Wall time. */
  readonly expiresMs: number;
}

const PREFIX = 'hi1_';
const CODE_BYTES = 18;
const VALID_MS = 24 * 60 * 60 * 1_000;

/** Open at a time; beyond it the oldest ends. Each is compared at every try. */
const INVITATIONS_MAX = 100;

/** Wrong tries of one address, within `TRIES_MS`: more than somebody who types needs, and nothing for one who guesses. */
const TRIES_MAX = 10;
const TRIES_MS = 60_000;
/** Addresses that are remembered for it, some 100 bytes each. */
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
   * Uses a code up. Returns what makes it good again, for when its holder could not be given what he came for. `from`: the
   * address that he came from. Throws `InvitationRefused`, `TooManyTries`.
   */
  use(code: string, from: string): () => void {
    const nowMs = this.#now();
    const tries = this.#triesOf(from, nowMs);
    if (tries.count >= TRIES_MAX) {
      throw new HearsayError('TooManyTries', 'too many wrong codes came from there: try again in a minute');
    }
    const digest = digestOf(code);
    // All are compared, whichever it is.
    const [used] = this.#open.filter((each) => timingSafeEqual(each.digest, digest));
    if (used === undefined || used.expiresMs <= nowMs) {
      this.#countTry(from, tries);
      throw new HearsayError(
        'InvitationRefused',
        'this invitation is not taken: each works once, for a day. Ask for a new one ("hearsay invite --app")',
      );
    }
    this.#open = this.#open.filter((each) => each !== used);
    return () => void (this.#open = [...this.#open, used].slice(-INVITATIONS_MAX));
  }

  #triesOf(from: string, nowMs: number): Tries {
    const tries = this.#tries.get(from);
    return tries !== undefined && nowMs - tries.sinceMs < TRIES_MS ? tries : { sinceMs: nowMs, count: 0 };
  }

  #countTry(from: string, tries: Tries): void {
    tries.count++;
    // Those who tried last are behind the others.
    this.#tries.delete(from);
    this.#tries.set(from, tries);
    const [oldest] = this.#tries.keys();
    if (this.#tries.size > ADDRESSES_MAX && oldest !== undefined) this.#tries.delete(oldest);
  }
}

const digestOf = (code: string): Uint8Array => createHash('sha256').update(code).digest();
