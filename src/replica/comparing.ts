/**
 * How two replicas learn what the other has seen: they compare clocks when they meet, and tell what they learn from then on.
 *
 *     hello       hashes of my clock and floors. What is equal is not asked for.
 *     ask ──────▶ hashes of buckets of actors
 *     entries ◀── of buckets that differ, all that the peer has; of the others nothing, since they are equal
 *     told ─────▶ later, now and then: what I have learned from others, so that the peer does not send it as well
 *
 * Both sides ask, each for itself. So a link is ready once my question was answered, and the peer's was asked.
 *
 * Always true: what a peer was not told of is on its link's list (`untold`), or in the answer that is still to come.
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

/** A share of the round delay after which peers are told what came from others, so that they do not send it as well. */
const ADVERTISED_SHARE = 0.4;

export interface ComparingParts {
  readonly core: Core;
  readonly reach: Reach;
  /** What the peer's clock contains is known; not before may anyone reckon with it. */
  readonly compared: (link: Link) => void;
  /** The peer has asked its question, and mine was answered before. */
  readonly asked: (link: Link) => void;
}

export class Comparing {
  readonly #parts: ComparingParts;
  readonly #core: Core;

  constructor(parts: ComparingParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** What a hello says of my clock. */
  hashes(): Pick<Hello, 'clockHash' | 'floorsHash'> {
    return { clockHash: hashBytes(this.#core.engine.clock), floorsHash: hashBytes(this.#parts.reach.watermarks()) };
  }

  /** The peer has said hello. */
  begin(link: Link, hello: Hello): void {
    const { engine } = this.#core;
    const isClockEqual = isHashOf(hello.clockHash, engine.clock);
    const isWatermarksEqual = isHashOf(hello.floorsHash, engine.watermarks);
    // From here on the peer's clock is taken to be mine as it is now, but for what the answer says.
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

  /** Throws `AskRepeated`. */
  asked(link: Link, ask: Ask): void {
    if (link.isAsked) throw new HearsayError('AskRepeated', 'a peer asked for clocks twice');
    link.isAsked = true;
    if (ask.clock !== null || ask.floors !== null) this.#answer(link, ask);
    // ⚑ asked-first: not before: the peer takes no question of someone whose clock it does not know.
    if (link.isReady) this.#parts.asked(link);
  }

  #answer(link: Link, ask: Ask): void {
    const { engine } = this.#core;
    const clock = ask.clock === null ? null : entriesFor(engine.clock, ask.clock);
    const watermarks = ask.floors === null ? null : entriesFor(this.#parts.reach.watermarks(), ask.floors);
    // What the answer contains is told; so is what lies in buckets that are equal.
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

  /** Throws `EntriesUnexpected`, `Malformed`, `ClockTooLarge`. */
  answered(link: Link, entries: Entries): void {
    if (link.state !== 'comparing') throw new HearsayError('EntriesUnexpected', 'a peer answered what was not asked');
    const { clockBuckets } = entries;
    if (clockBuckets !== null)
      link.peer.replace(readWholeClock(link, entries.clock), (actor) => isInBuckets(actor, clockBuckets));
    checkAhead(link);
    checkGaps(link, this.#core.links.values());
    // Floors only ever rise; knowing them early costs a slower round at most. A leaf's have to be its own.
    if (isLeaf(link)) link.earlyWatermarks = readClock(link, entries.floors);
    else this.#core.engine.raiseWatermarks(decodeClock(entries.floors));
    this.#compared(link);
  }

  #compared(link: Link): void {
    link.state = 'ready';
    this.#parts.compared(link);
  }

  /** The peer's clock has come to contain these dots, which are returned. Throws `Malformed`, `ClockTooLarge`. */
  told(link: Link, advertised: Uint8Array): Clock {
    const dots = readClock(link, advertised);
    link.peer.gainedAll(dots);
    checkAhead(link);
    return dots;
  }

  /** Tells the peer of a ready link what it has not been told, when that is due. */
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

/** What a clock is known by, where it is likely to be equal: 8 bytes. */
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
