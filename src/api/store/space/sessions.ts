/**
 * Sessions: creates tokens that describe what a session has written and seen, and waits until this store has what a
 * token describes.
 *
 * A *whole* token stands for all that the session has seen. If the clock cannot be abbreviated enough for that, the
 * token is *partial*. src/core/quorum/session.ts defines both kinds, and their format.
 *
 * ⚑ one-of-all: a partial token omits the events that all members have, on the assumption that the store that resumes
 * the session has them too. But if this store's directory was replaced by an older copy, it has lost such events
 * without knowing it. So after a start, the store does not accept a partial token until it has caught up with another
 * member. Tokens that it has issued since that start are exempt, because it still has everything they cover.
 */
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { fromBase64Url, toBase64Url } from '../../../platform/system/base64.ts';
import { QUORUM_TIMEOUT_MS } from '../../../runtime/node/limits.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { WaitOptions } from '../../../platform/system/waiters.ts';
import {
  decodeSession,
  encodeSession,
  encodeWholeSession,
  invalid,
  NO_CLUSTER,
  type SessionToken,
} from '../../../core/quorum/session.ts';
import { untagged } from '../../../core/quorum/space-tag.ts';
import type { Scope } from '../../../runtime/node/scope.ts';

/** How many of this run's partial tokens to remember until the store has what all members have. 100 bytes each. */
const OWN_TOKENS_MAX = 10_000;

export interface SessionParts {
  readonly node: Node;
  /** See `spaceTagOf`. */
  readonly tag: string;
  /** See `ReplicaCore.sessionClock`. */
  readonly clock: () => Clock;
  /** See `ReplicaOptions.hash`. */
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  /** Resolves once this store has reached a member or is standalone. Throws `Timeout`. */
  readonly ready: (options: WaitOptions) => Promise<void>;
  readonly isReady: () => boolean;
}

type CatchUpOptions = WaitOptions & { readonly scope?: Scope | undefined };

export class Sessions {
  readonly #parts: SessionParts;
  readonly #own = new Set<string>();
  /**
   * The clusters in which this store has issued tokens. It may since have joined another cluster, taking its data
   * along.
   */
  readonly #clusters = new Set<string>();

  constructor(parts: SessionParts) {
    this.#parts = parts;
  }

  /** A store without a cluster has no other node to which a session could move. */
  get #cluster(): string {
    return this.#parts.node.cluster ?? NO_CLUSTER;
  }

  /** Resolves with a token once everything it covers is durable locally. Throws `SessionTooLarge`, `StorageClosed`. */
  async token(): Promise<string> {
    const { node, clock, tag } = this.#parts;
    const seen = await node.batchClosed(clock);
    const cluster = this.#cluster;
    this.#clusters.add(cluster);
    const whole = encodeWholeSession(seen, cluster);
    if (whole !== null) return tag + toBase64Url(whole);
    const text = tag + toBase64Url(encodeSession(await node.seenHere(), cluster));
    if (node.isOneOfAll) this.#own.clear();
    else this.#remember(text);
    return text;
  }

  /** Hashes the token, which can be 2,800 characters long. */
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

  /** Resolves once this store has everything the token covers. Throws `InvalidSession`, `Timeout`, `StorageClosed`. */
  async catchUp(text: string, options: CatchUpOptions): Promise<void> {
    const token = decodeSession(bytesOfToken(text, this.#parts.tag));
    const { timeoutMs = QUORUM_TIMEOUT_MS } = options;
    const endMs = performance.now() + timeoutMs;
    const isMet = this.#isOfThisCluster(token);
    if (!isMet) await this.#awaitCluster(token, { ...options, timeoutMs });
    // This run issued the token, so the store has everything it covers.
    if (!token.isWhole && this.#own.has(this.#nameOf(text))) return;
    const leftMs = isMet ? timeoutMs : Math.max(1, Math.ceil(endMs - performance.now()));
    await this.#parts.node.quorum.catchUp(token, { ...options, timeoutMs: leftMs });
  }

  #isOfThisCluster({ cluster }: SessionToken): boolean {
    return cluster === this.#cluster || this.#clusters.has(cluster);
  }

  /** A store that has not reached its cluster yet may turn out to belong to the token's cluster. */
  async #awaitCluster(token: SessionToken, options: CatchUpOptions): Promise<void> {
    const { node, ready, isReady } = this.#parts;
    if (!isReady() && node.isLone) {
      await ready(options);
      if (this.#isOfThisCluster(token)) return;
    }
    throw invalid('it is from another cluster');
  }
}

const TOKEN_CHARS_MAX = 4_096;

/** Malformed text becomes an empty token, which is refused. Throws `InvalidSession` for '' and for a token of another space. */
function bytesOfToken(token: string, tag: string): Uint8Array {
  if (typeof token !== 'string' || token.length > TOKEN_CHARS_MAX) return NO_BYTES;
  if (token === '') throw invalid('it is empty. Omit it to start a new session');
  const text = untagged(token, tag);
  if (text === null) throw invalid('it is from another space');
  return fromBase64Url(text) ?? NO_BYTES;
}
