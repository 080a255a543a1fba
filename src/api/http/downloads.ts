/**
 * Downloads that a browser saves directly to a file. A link cannot send a token in a header, and a script that fetches
 * the file would hold all of it in memory. So an admin first gets a *ticket*: a random code that goes in the link's URL.
 *
 * Invariants: a ticket works once, within a minute, so one in a proxy's log or a browser's history is useless. It has no
 * more rights than the token that created it: a download fails once that token is revoked or has expired.
 */
import { createHash, randomBytes } from 'node:crypto';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { refusalOf, type TokenCheck } from '../../platform/auth/issuer.ts';
import type { ApiStore } from '../types/api-store.ts';
import type { Caller } from './route.ts';
import { runningNodeOf } from '../types/running-node.ts';

const TICKET_BYTES = 24;
const VALID_MS = 60_000;
/** The most unused tickets. Above it, the oldest is dropped. */
const TICKETS_MAX = 100;
/** The most concurrent downloads. They use a public route, so the limit on streams does not count them. */
const DOWNLOADS_MAX = 4;

interface Ticket {
  readonly token: Caller['token'];
  readonly expiresMs: number;
}

export class Downloads {
  readonly #isRevoked: TokenCheck['isRevoked'];
  readonly #now: () => number;
  /** By the digest of the ticket, so that the time of a lookup reveals nothing about valid ones. */
  readonly #tickets = new Map<string, Ticket>();
  #count = 0;

  constructor(isRevoked: TokenCheck['isRevoked'], now: () => number = Date.now) {
    this.#isRevoked = isRevoked;
    this.#now = now;
  }

  createTicket({ token }: Caller): { readonly ticket: string; readonly expiresMs: number } {
    const ticket = randomBytes(TICKET_BYTES).toString('base64url');
    const expiresMs = this.#now() + VALID_MS;
    this.#tickets.set(digestOf(ticket), { token, expiresMs });
    const [oldest = ''] = this.#tickets.keys();
    if (this.#tickets.size > TICKETS_MAX) this.#tickets.delete(oldest);
    return { ticket, expiresMs };
  }

  /** Uses up the ticket and yields the chunks of `source`. Throws `TokenRefused`, `Overloaded`, `Closing`. */
  async *start(
    text: string,
    isClosing: () => boolean,
    source: () => AsyncIterable<Uint8Array>,
  ): AsyncGenerator<Uint8Array> {
    const digest = digestOf(text);
    const ticket = this.#tickets.get(digest);
    if (ticket === undefined || ticket.expiresMs <= this.#now()) {
      throw new HearsayError('TokenRefused', 'The ticket is invalid, used or expired. Start the download again.');
    }
    if (this.#count >= DOWNLOADS_MAX) {
      throw new HearsayError('Overloaded', 'Too many concurrent downloads. Try again shortly.');
    }
    this.#tickets.delete(digest);
    this.#check(ticket, isClosing);
    this.#count++;
    try {
      for await (const chunk of source()) {
        this.#check(ticket, isClosing);
        yield chunk;
      }
    } finally {
      this.#count--;
    }
  }

  #check({ token }: Ticket, isClosing: () => boolean): void {
    if (isClosing()) throw new HearsayError('Closing', 'The node is shutting down. Use another node.');
    if (token === null || refusalOf(token, { isRevoked: this.#isRevoked, nowMs: this.#now() }) === undefined) return;
    throw new HearsayError('TokenRefused', 'The token that created the ticket was revoked or has expired.');
  }
}

const digestOf = (ticket: string): string => createHash('sha256').update(ticket).digest('hex');

const byStore = new WeakMap<ApiStore, Downloads>();

export function downloadsOf(store: ApiStore): Downloads {
  // Without a running node, no token can be checked, so none is accepted.
  const downloads = byStore.get(store) ?? new Downloads(runningNodeOf(store)?.isRevoked ?? (() => true));
  byStore.set(store, downloads);
  return downloads;
}
