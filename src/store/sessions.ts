/**
 * Sessions of a store: tokens for what somebody has written and seen, and waiting until this store has what a token names.
 *
 * ⚑ one-of-all: a token leaves out what all members have (quorum/session.ts). This store may be one that has it no more: its directory was
 * put back to an older copy, and nothing in it says so. So after a start tokens wait for another member. But for its own ones of
 * this run: they name nothing that was not here since.
 */
import { NO_BYTES } from '../../crdts/record.ts';
import { fromByteString, toByteString } from '../../crdts/bytes.ts';
import { fromBase64Url, toBase64Url } from '../system/base64url.ts';
import { QUORUM_TIMEOUT_MS } from '../node/limits.ts';
import type { Node } from '../node/node.ts';
import type { WaitOptions } from '../node/waiters.ts';
import { decodeSession, encodeSession, invalid, NO_CLUSTER, type SessionToken } from '../quorum/session.ts';
import type { Scope } from '../node/scope.ts';

/** Tokens of this run that are remembered until it has what all have: the last ones, about 100 bytes each. */
const OWN_TOKENS_MAX = 10_000;

export interface SessionParts {
  readonly node: Node;
  /** As `ReplicaOptions.hash`. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  /** Resolves once this store has met a member, or stands alone; at once if it has. Throws `Timeout`. */
  readonly ready: (options: WaitOptions) => Promise<void>;
  readonly isReady: () => boolean;
}

type CatchUpOptions = WaitOptions & { readonly scope?: Scope | undefined };

export class Sessions {
  readonly #parts: SessionParts;
  readonly #own = new Set<string>();
  /** What this store belonged to when it made tokens: it may have joined another cluster since, and taken what it had along. */
  readonly #clusters = new Set<string>();

  constructor(parts: SessionParts) {
    this.#parts = parts;
  }

  /** A store of no cluster yet has no others to carry anything to. */
  get #cluster(): string {
    return this.#parts.node.cluster ?? NO_CLUSTER;
  }

  /** Resolves with text once all that it names is durable here. Throws `SessionTooLarge`, `StorageClosed`. */
  async token(): Promise<string> {
    const { node } = this.#parts;
    const seen = await node.seenHere();
    const cluster = this.#cluster;
    const text = toBase64Url(encodeSession(seen, cluster));
    this.#clusters.add(cluster);
    if (node.isOneOfAll) this.#own.clear();
    else this.#remember(text);
    return text;
  }

  /** A token may have 2,800 characters. */
  #nameOf(text: string): string {
    return toByteString(this.#parts.hash(fromByteString(text)).subarray(0, 16));
  }

  #remember(text: string): void {
    this.#own.add(this.#nameOf(text));
    if (this.#own.size <= OWN_TOKENS_MAX) return;
    for (const oldest of this.#own) {
      this.#own.delete(oldest);
      return;
    }
  }

  /** Resolves once all that the token's session had seen is here. Throws `InvalidSession`, `Timeout`, `StorageClosed`. */
  async catchUp(text: string, options: CatchUpOptions): Promise<void> {
    const token = decodeSession(bytesOfToken(text));
    const { timeoutMs = QUORUM_TIMEOUT_MS } = options;
    const endMs = performance.now() + timeoutMs;
    const isMet = this.#isOfThisCluster(token);
    if (!isMet) await this.#meetCluster(token, { ...options, timeoutMs });
    // What was seen here is here.
    if (this.#own.has(this.#nameOf(text))) return;
    const leftMs = isMet ? timeoutMs : Math.max(1, Math.ceil(endMs - performance.now()));
    await this.#parts.node.quorum.catchUp(token.clock, { ...options, timeoutMs: leftMs });
  }

  #isOfThisCluster({ cluster }: SessionToken): boolean {
    return cluster === this.#cluster || this.#clusters.has(cluster);
  }

  /** Whoever has not met his cluster may turn out to belong to that of the token. */
  async #meetCluster(token: SessionToken, options: CatchUpOptions): Promise<void> {
    const { node, ready, isReady } = this.#parts;
    if (!isReady() && node.isLone) {
      await ready(options);
      if (this.#isOfThisCluster(token)) return;
    }
    throw invalid('it is of another cluster');
  }
}

const TOKEN_CHARS_MAX = 4_096;

/** Malformed text becomes an empty token, which is refused. */
const bytesOfToken = (token: string): Uint8Array =>
  typeof token === 'string' && token.length <= TOKEN_CHARS_MAX ? (fromBase64Url(token) ?? NO_BYTES) : NO_BYTES;
