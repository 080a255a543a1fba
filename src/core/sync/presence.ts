/**
 * Presence: small ephemeral updates about a key, such as cursors in a shared text. Every replica that holds the key
 * receives them, and none stores them.
 *
 *     share ─▶ every link ─▶ receiver: is it new? ─▶ effect `presence`, and forward to every other link
 *
 * Each author numbers its updates, so duplicates and outdated updates are dropped. Lost updates are not resent. Authors
 * repeat their state periodically, and disappear for others after a period of silence (src/app/documents/presence.ts).
 * An *author* is one participant, not a node. `PresenceUpdate` is sent as the message `presence`, so its fields are
 * part of the protocol (src/core/protocol/codec.ts). The limits in this file are local to each replica.
 *
 * Only members forward. A link is *watched* unless it leads to a member that is not a neighbour of this one
 * (src/core/replica/links/quiet-links.ts). A link with nothing to do may *rest*, which means that its heartbeats become
 * rare (src/core/replica/links/heartbeats.ts). Presence keeps watched links from resting.
 *
 * ⚑ bounded: input from each peer is rate-limited, and nothing is sent to a silent peer.
 */
import type { Effect, Now, PresenceUpdate } from '../protocol/terms.ts';
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Core } from './core.ts';
import type { Link } from './link.ts';

/** Rate limit per peer. A leaf sends only its own users' updates, while a member forwards those of many. */
const BYTES_A_SECOND = { leaf: 64 * 1024, member: 1024 * 1024 } as const;
/** Size and age limits of the deduplication table. After an entry is evicted, an update may be delivered twice. */
const KNOWN_MAX = 10_000;
const KNOWN_MS = 60_000;
/** A peer that has been silent for this many heartbeats gets no updates, so that none pile up for it. */
const SILENT_BEATS = 3;

/** What one peer has used of its rate limit. */
interface Taken {
  /** Bytes received in the second that began at `sinceMs`. */
  bytes: number;
  sinceMs: number;
}

export class Presence {
  readonly #core: Core;
  readonly #effect: (effect: Effect) => void;
  readonly #linksAt: (path: Path) => Iterable<Link>;
  /** The number of the latest update per author and key, oldest entry first. */
  readonly #known = new Map<string, { readonly number: number; readonly atMs: number }>();
  readonly #taken = new WeakMap<Link, Taken>();

  /** `linksAt` returns the links that may hold a key. */
  constructor(core: Core, effect: (effect: Effect) => void, linksAt: (path: Path) => Iterable<Link>) {
    this.#linksAt = linksAt;
    this.#core = core;
    this.#effect = effect;
  }

  /** Sends an update to all peers that hold its key. */
  share(update: PresenceUpdate, now: Now): void {
    this.#isNew(update, now);
    this.#broadcast(update, null, now);
  }

  /** Delivers and forwards a peer's update, unless it is a duplicate, is not permitted, or exceeds the rate limit. */
  receive(link: Link, update: PresenceUpdate, now: Now): void {
    const path = toByteString(update.path);
    // Only a link to a leaf has `rights`. A leaf may send presence only for the keys that it may write.
    const isAccepted = this.#core.isHeldHere(path) && (link.rights?.isTrustedFor(path) ?? true);
    if (!isAccepted || !this.#hasRoom(link, update, now)) return this.#core.count('presence: passed over');
    if (link.isWatched) link.heartbeat.keepActive(now.monoMs + this.#core.pace.silenceMs);
    if (!this.#isNew(update, now)) return;
    this.#effect({ type: 'presence', word: update });
    // Forward it, because some peers are connected only to this member.
    if (this.#core.role === 'member') this.#broadcast(update, link, now);
  }

  /** `source` is the link on which the update has arrived, or null if its author is on this replica. */
  #broadcast(update: PresenceUpdate, source: Link | null, { monoMs }: Now): void {
    const path: Path = toByteString(update.path);
    const author = toByteString(update.author) + path;
    const silentMs = SILENT_BEATS * 1_000 * this.#core.detector.heartbeatS;
    // An idle named space has no channels to its other holders, so `demand` asks for them. They open too late for this
    // update, and those holders get the state when the author repeats it.
    if (this.#core.role === 'member') this.#core.space?.demand();
    for (const link of this.#linksAt(path)) {
      if (!link.isReady || !link.queue.isHelloSent || !link.wants(path)) continue;
      // The first member that has an update sends it on all its links. A member that has got the update from another
      // member forwards it only on watched links, so that a large cluster does not send it between every pair.
      if (!link.isWatched && source?.info?.role === 'member') continue;
      // Users are watching each other's updates, so keep heartbeats frequent, which reveals a dead link quickly.
      if (link.isWatched) link.heartbeat.keepActive(monoMs + this.#core.pace.silenceMs);
      // A peer that has announced a rest is expected to be silent for that much longer (`peerRestMs`).
      if (link !== source && link.hasRoom && monoMs - link.lastReceivedMs < silentMs + link.heartbeat.peerRestMs)
        link.queue.sendPresence(author, update, monoMs);
    }
  }

  /** Returns false for a duplicate or outdated update. Otherwise it records the update's number in `#known`. */
  #isNew({ path, author, number }: PresenceUpdate, { monoMs }: Now): boolean {
    const name = toByteString(author) + toByteString(path);
    const last = this.#known.get(name);
    if (last !== undefined && last.number >= number && monoMs - last.atMs < KNOWN_MS) return false;
    this.#known.delete(name);
    this.#known.set(name, { number, atMs: monoMs });
    for (const [oldest, { atMs }] of this.#known) {
      if (this.#known.size <= KNOWN_MAX && monoMs - atMs < KNOWN_MS) break;
      this.#known.delete(oldest);
    }
    return true;
  }

  /**
   * Counts a received update against the peer's rate limit, and returns whether it is within that limit. This is
   * unrelated to `Link.hasRoom`, which concerns the send queue.
   */
  #hasRoom(link: Link, { path, body }: PresenceUpdate, { monoMs }: Now): boolean {
    const taken = this.#taken.get(link) ?? { bytes: 0, sinceMs: monoMs };
    this.#taken.set(link, taken);
    if (monoMs - taken.sinceMs >= 1_000) {
      taken.sinceMs = monoMs;
      taken.bytes = 0;
    }
    taken.bytes += path.length + body.length;
    return taken.bytes <= BYTES_A_SECOND[link.rights === null ? 'member' : 'leaf'];
  }
}
