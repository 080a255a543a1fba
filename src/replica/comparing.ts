/**
 * Lets two replicas learn each other's clocks. They compare clocks when they connect, and afterwards *advertise*
 * (report) the dots that they gain. To keep the comparison small, actors are grouped into buckets, and only the buckets
 * that differ are sent. The *GC watermarks*, which say how far each actor's tombstones may have been dropped, are
 * compared in the same way.
 *
 *     hello       one hash of the clock and one of the watermarks; where a hash matches, nothing more is requested
 *     ask ──────▶ one hash per bucket
 *     entries ◀── the peer's dots in the buckets whose hashes differ
 *     told ─────▶ periodically: dots learned from other nodes, so that the peer does not send them too
 *
 * Each side sends its own `ask`. A link is *ready* once this side's `ask` has been answered and the peer's `ask` has
 * arrived.
 *
 * Invariant: every dot that a peer has not been told about is either in `unadvertised` on that peer's link, or will be
 * covered by the answer to the peer's `ask`.
 */
import { Clock } from '../../crdts/clock.ts';
import { hashOf } from '../../crdts/hashed-clock.ts';
import type { Ask, Entries, Hello } from '../protocol/messages.ts';
import { HearsayError } from '../../crdts/error.ts';
import { bucketDigest, entriesFor, isInBuckets } from '../repair/digest.ts';
import type { Core, Now } from '../sync/core.ts';
import { checkAhead, checkGaps, readClock, readWholeClock } from '../sync/leaf-clocks.ts';
import { decodeClock, encodeClock, type Link } from '../sync/link.ts';
import { isLeaf } from './leaves.ts';
import type { Reach } from './reach.ts';

/** Dots from other nodes are advertised after this fraction of the round delay, so that peers do not send them too. */
const ADVERTISED_SHARE = 0.4;

export interface ComparingParts {
  readonly core: Core;
  readonly reach: Reach;
  /** Called when the peer's clock is known. It must not be used earlier. */
  readonly compared: (link: Link) => void;
  /** Called when the peer's `ask` arrives after the local one has been answered. */
  readonly asked: (link: Link) => void;
}

export class Comparing {
  readonly #parts: ComparingParts;
  readonly #core: Core;

  constructor(parts: ComparingParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** The hashes for this node's hello. */
  hashes(): Pick<Hello, 'clockHash' | 'floorsHash'> {
    return { clockHash: hashBytes(this.#core.engine.clock), floorsHash: hashBytes(this.#parts.reach.watermarks()) };
  }

  /** Starts the comparison after the peer's hello. */
  begin(link: Link, hello: Hello): void {
    const { engine } = this.#core;
    const isClockEqual = isHashOf(hello.clockHash, engine.clock);
    const isWatermarksEqual = isHashOf(hello.floorsHash, engine.watermarks);
    // Assume that the peer's clock equals the current local clock. The answer corrects the buckets that differ.
    link.peer.replaceByMine();
    if (isClockEqual && isWatermarksEqual) this.#compared(link);
    else link.state = 'comparing';
    const ask: Ask = {
      type: 'ask',
      shard: engine.shard,
      clock: isClockEqual ? null : bucketDigest(engine.clock),
      floors: isWatermarksEqual ? null : bucketDigest(engine.watermarks),
    };
    link.say(ask, this.#core.batch());
  }

  /** Handles the peer's `ask`. Throws `AskRepeated`. */
  asked(link: Link, ask: Ask): void {
    if (link.isAsked) throw new HearsayError('AskRepeated', 'The peer asked for clocks twice.');
    link.isAsked = true;
    if (ask.clock !== null || ask.floors !== null) this.#answer(link, ask);
    // ⚑ asked-first: notify only after answering. The peer rejects requests from a node whose clock it does not know.
    if (link.isReady) this.#parts.asked(link);
  }

  #answer(link: Link, ask: Ask): void {
    const { engine } = this.#core;
    const clock = ask.clock === null ? null : entriesFor(engine.clock, ask.clock);
    const watermarks = ask.floors === null ? null : entriesFor(this.#parts.reach.watermarks(), ask.floors);
    // The answer advertises everything: the differing buckets explicitly, and the equal ones implicitly.
    if (clock !== null) link.unadvertised.clear();
    if (watermarks !== null) link.unadvertisedWatermarks.clear();
    const entries: Entries = {
      type: 'entries',
      shard: engine.shard,
      clockBuckets: clock?.buckets ?? null,
      clock: encodeClock(clock?.entries ?? new Clock()),
      floorsBuckets: watermarks?.buckets ?? null,
      floors: encodeClock(watermarks?.entries ?? new Clock()),
    };
    link.say(entries, this.#core.batch());
  }

  /** Handles the peer's answer. Throws `EntriesUnexpected`, `Malformed` or `ClockTooLarge`. */
  answered(link: Link, entries: Entries): void {
    if (link.state !== 'comparing') throw new HearsayError('EntriesUnexpected', 'The peer sent an unrequested clock.');
    const { clockBuckets } = entries;
    if (clockBuckets !== null)
      link.peer.replace(readWholeClock(link, entries.clock), (actor) => isInBuckets(actor, clockBuckets));
    checkAhead(link);
    checkGaps(link, this.#core.links.values());
    // Raising GC watermarks early costs at most a full round. A leaf's must wait until its own actors are known.
    if (isLeaf(link)) link.earlyWatermarks = readClock(link, entries.floors);
    else this.#core.engine.raiseWatermarks(decodeClock(entries.floors));
    this.#compared(link);
  }

  #compared(link: Link): void {
    link.state = 'ready';
    this.#parts.compared(link);
  }

  /** Adds the advertised dots to the peer's clock and returns them. Throws `Malformed` or `ClockTooLarge`. */
  told(link: Link, advertised: Uint8Array): Clock {
    const dots = readClock(link, advertised);
    link.peer.gainedAll(dots);
    checkAhead(link);
    return dots;
  }

  /** Advertises new dots on a ready link when that is due. */
  tick(link: Link, { monoMs }: Now): void {
    if (monoMs < this.nextMs(link)) return;
    link.sayUnadvertised(this.#core.engine.shard, this.#core.batch(), monoMs);
  }

  nextMs(link: Link): number {
    return link.unadvertised.isEmpty
      ? Number.POSITIVE_INFINITY
      : link.advertisedMs + ADVERTISED_SHARE * this.#core.pace.roundDelayMs;
  }
}

/** An 8-byte hash of a clock, for comparing clocks that are probably equal. */
export function hashBytes(clock: Clock): Uint8Array {
  const bytes = new Uint8Array(8);
  const lanes = hashOf(clock);
  for (let i = 0; i < 8; i++) bytes[i] = (lanes[i >> 2] as number) >>> (24 - 8 * (i & 3));
  return bytes;
}

export function isHashOf(hash: Uint8Array, clock: Clock): boolean {
  const mine = hashBytes(clock);
  return hash.length === mine.length && hash.every((byte, i) => byte === mine[i]);
}
