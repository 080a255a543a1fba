/**
 * Lets two replicas learn each other's clocks. They compare clocks when they connect, and afterwards *advertise*
 * (report) the dots that they gain. The cost of the comparison depends on how much the clocks differ (src/core/repair/digest.ts).
 * The *GC watermarks*, which say how far each actor's tombstones may have been dropped, are compared in the same way.
 *
 *     hello       one hash of the clock and one of the watermarks; where a hash matches, nothing more is requested
 *     ask ──────▶ a digest of this side's clock
 *     entries ◀── a sketch of the peer's clock, or the entries that may differ
 *     told ─────▶ periodically: dots learned from other nodes, so that the peer does not send them too
 *
 * A sketch can turn out too short. The peer may already be sending data by then, so the link is closed. The next `ask`
 * requests a sketch of twice the length.
 *
 * Each side sends its own `ask`. A link is *ready* once this side's `ask` has been answered and the peer's `ask` has
 * arrived.
 *
 * A leaf saves a round trip by sending an *offer* right after its hello: its `ask`, and its clock or a short sketch of it. The
 * member answers with `entries` and its first records, and its own `ask` is empty unless the sketch was too short.
 *
 * Invariant: every dot that a peer has not been told about is either in `unadvertised` on that peer's link, or will be
 * covered by the answer to the peer's `ask`.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { type ClockDifference, readSketch, sketchOf } from '../../../../crdts/causality/clock-sketch.ts';
import { hashBytes, isHashOf } from '../../../../crdts/causality/hashed-clock.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import type { Ask, Entries, Hello, Offer } from '../../protocol/messages.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { digestOf, SKETCH_CELLS_MAX, sketchFor } from '../../repair/digest.ts';
import type { Core, Now } from '../../sync/core.ts';
import { HELLO_NUMBER } from '../../sync/flow/send-queue.ts';
import { type Link, readClock } from '../../sync/link.ts';
import { decodeClock, encodeClock } from '../../sync/clocks/wire-clock.ts';
import { isLeaf } from '../leaves/leaves.ts';
import type { Reach } from '../leaves/reach.ts';

/** Dots from other nodes are advertised after this fraction of the round delay, so that peers do not send them too. */
const ADVERTISED_SHARE = 0.4;

/** The bits of `Entries.sketches`. */
const CLOCK_SKETCH = 1;
const WATERMARKS_SKETCH = 2;

/** After this many short sketches in a row, any sketch would exceed the limit, so the whole clock is sent. */
const RETRIES_MAX = 16;
/** Nodes whose retries are remembered. Forgetting one costs it at most another retry. */
const RETRYING_NODES_MAX = 10_000;

/**
 * The cells of a sketch that nobody has asked for. They take 600 bytes, and suffice if up to about 15 actors differ. A clock with more
 * intervals is never offered whole: it might be sent in parts, whose acknowledgements would overtake the member's hello.
 */
const OFFERED_CELLS = 40;

/** A clock in `entries`. `buckets` is null if `bytes` is a sketch, and otherwise empty. */
interface Answer {
  readonly buckets: Uint8Array | null;
  readonly bytes: Uint8Array;
}

/** The decoded sketches of `entries`. One is undefined if that clock was not sent as a sketch. */
interface Sketches {
  readonly clock: ClockDifference | undefined;
  readonly watermarks: ClockDifference | undefined;
}

/** What an `ask` requests. */
interface Wanted {
  readonly clock: boolean;
  readonly watermarks: boolean;
}

const BOTH: Wanted = { clock: true, watermarks: true };
const NEITHER: Wanted = { clock: false, watermarks: false };

export interface ComparingParts {
  readonly core: Core;
  readonly reach: Reach;
  /** See `ReplicaOptions.release`. */
  readonly release: string | undefined;
  /** Called when the peer's clock is known. It must not be used earlier. */
  readonly compared: (link: Link) => void;
  /** Called when the peer's `ask` arrives after the local one has been answered. */
  readonly asked: (link: Link) => void;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
}

export class Comparing {
  readonly #parts: ComparingParts;
  readonly #core: Core;
  /** Per node: how many of its sketches in a row were too short. */
  readonly #retries = new Map<string, number>();
  /** On a leaf, the links on which it has made an offer and awaits the hello. On a member, those on which an offer comes next. */
  readonly #offers = new WeakSet<Link>();

  constructor(parts: ComparingParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** The hashes for this node's hello. */
  hashes(): Pick<Hello, 'clockHash' | 'floorsHash'> {
    return { clockHash: hashBytes(this.#core.engine.clock), floorsHash: hashBytes(this.#parts.reach.watermarks()) };
  }

  /** On a leaf: sends the `offer` that its hello has announced. */
  offer(link: Link): void {
    const offerOf = (clock: Clock): Answer =>
      clock.intervalCount <= OFFERED_CELLS
        ? { buckets: NO_BYTES, bytes: encodeClock(clock) }
        : { buckets: null, bytes: sketchOf(clock, OFFERED_CELLS) };
    const entries = this.#entriesOf(link, offerOf(this.#core.engine.clock), offerOf(this.#parts.reach.watermarks()));
    this.#offers.add(link);
    link.send({ type: 'offer', entries, ask: this.#askOf(link, BOTH) }, this.#core.batch());
  }

  /** Starts the comparison after the peer's hello. */
  begin(link: Link, hello: Hello): void {
    const { engine, role } = this.#core;
    // Assume that the peer's clock equals the current local clock. The answer corrects what differs.
    link.peer.replaceByMine();
    if (hello.offers && (role === 'leaf' ? this.#offers.delete(link) : hello.role === 'leaf')) {
      if (role === 'member') this.#offers.add(link);
      link.state = 'comparing';
      return;
    }
    this.#offers.delete(link);
    const wanted = {
      clock: !isHashOf(hello.clockHash, engine.clock),
      watermarks: !isHashOf(hello.floorsHash, engine.watermarks),
    };
    if (wanted.clock || wanted.watermarks) link.state = 'comparing';
    else this.#compared(link);
    link.send(this.#askOf(link, wanted), this.#core.batch());
  }

  #askOf(link: Link, wanted: Wanted): Ask {
    const { engine } = this.#core;
    const { release } = this.#parts;
    // A leaf makes its offer before it knows the member.
    const retries = link.info === null ? Math.max(0, ...this.#retries.values()) : this.#retries.get(link.info.node);
    return {
      type: 'ask',
      clock: wanted.clock ? digestOf(engine.clock) : null,
      floors: wanted.watermarks ? digestOf(engine.watermarks) : null,
      ...(retries ? { retries } : {}),
      ...(release !== undefined && { release }),
    };
  }

  /** On a member: handles a leaf's offer. Throws `EntriesUnexpected`, or like `asked` and `answered`. */
  offered(link: Link, { entries, ask }: Offer): void {
    if (!this.#offers.delete(link)) throw unrequested();
    // The leaf has not waited for this member's hello.
    link.queue.roundTrip.skip(HELLO_NUMBER);
    const sketches = this.#sketchesIn(entries);
    this.#core.count(sketches === null ? 'link: offered clock too short' : 'link: offered clock read');
    link.send(this.#askOf(link, sketches === null ? BOTH : NEITHER), this.#core.batch());
    this.asked(link, ask);
    if (sketches !== null) this.#apply(link, entries, sketches);
  }

  /** Handles the peer's `ask`. Throws `AskRepeated`. */
  asked(link: Link, ask: Ask): void {
    if (link.isAsked) throw new HearsayError('AskRepeated', 'The peer asked for clocks twice.');
    link.isAsked = true;
    link.release = ask.release ?? null;
    link.queue.roundTrip.confirmed(HELLO_NUMBER, link.lastReceivedMs);
    if (ask.clock !== null || ask.floors !== null) this.#answer(link, ask);
    // ⚑ asked-first: notify only after answering. The peer rejects requests from a node whose clock it does not know.
    if (link.isReady) this.#parts.asked(link);
  }

  #answer(link: Link, ask: Ask): void {
    const retries = Math.min(ask.retries ?? 0, RETRIES_MAX);
    const clock = ask.clock && answerTo(ask.clock, this.#core.engine.clock, retries);
    const watermarks = ask.floors && answerTo(ask.floors, this.#parts.reach.watermarks(), retries);
    link.send(this.#entriesOf(link, clock, watermarks), this.#core.batch());
  }

  /** The result must be sent, because it counts as advertised. */
  #entriesOf(link: Link, clock: Answer | null, watermarks: Answer | null): Entries {
    const sketches =
      (clock?.buckets === null ? CLOCK_SKETCH : 0) + (watermarks?.buckets === null ? WATERMARKS_SKETCH : 0);
    // The answer advertises everything: what differs explicitly, and the rest implicitly.
    if (clock !== null) link.unadvertised.clear();
    if (watermarks !== null) link.unadvertisedWatermarks.clear();
    return {
      type: 'entries',
      clockBuckets: clock?.buckets ?? null,
      clock: clock?.bytes ?? NO_BYTES,
      floorsBuckets: watermarks?.buckets ?? null,
      floors: watermarks?.bytes ?? NO_BYTES,
      ...(sketches !== 0 && { sketches }),
    };
  }

  /** Handles the peer's answer. Throws `EntriesUnexpected`, `Malformed` or `ClockTooLarge`. */
  answered(link: Link, entries: Entries): void {
    if (link.state !== 'comparing' || this.#offers.has(link)) throw unrequested();
    const sketches = this.#sketchesIn(entries);
    if (sketches === null) this.#retry(link);
    else this.#apply(link, entries, sketches);
  }

  /** Returns null if a sketch is too short. */
  #sketchesIn({ sketches = 0, ...entries }: Entries): Sketches | null {
    const { engine } = this.#core;
    const decoded = (bit: number, mine: Clock, bytes: Uint8Array): ClockDifference | null | undefined =>
      sketches & bit ? readSketch(mine, bytes, SKETCH_CELLS_MAX) : undefined;
    const clock = decoded(CLOCK_SKETCH, engine.clock, entries.clock);
    const watermarks = decoded(WATERMARKS_SKETCH, engine.watermarks, entries.floors);
    return clock === null || watermarks === null ? null : { clock, watermarks };
  }

  #apply(link: Link, entries: Entries, { clock, watermarks }: Sketches): void {
    if (clock !== undefined) link.peer.differBy(clock);
    else if (entries.clockBuckets !== null)
      link.peer.replace(link.clockLimits?.readWhole(link, entries.clock) ?? decodeClock(entries.clock));
    link.clockLimits?.checkAhead(link);
    link.clockLimits?.checkGaps(link, this.#core.links.values());
    // Raising GC watermarks early costs at most a full round. A leaf's must wait until its own actors are known.
    if (isLeaf(link)) link.earlyWatermarks = watermarks?.entries ?? readClock(link, entries.floors);
    else this.#core.engine.raiseWatermarks(watermarks?.entries ?? decodeClock(entries.floors));
    this.#compared(link);
  }

  #retry(link: Link): void {
    const node = link.info?.node ?? '';
    const retries = this.#retries.get(node) ?? 0;
    if (this.#retries.size >= RETRYING_NODES_MAX) this.#retries.clear();
    this.#retries.set(node, Math.min(retries + 1, RETRIES_MAX));
    this.#parts.hangUp(link, 'SketchTooShort', 'The clocks differ more than estimated. Comparing again.');
  }

  #compared(link: Link): void {
    link.state = 'ready';
    this.#parts.compared(link);
  }

  /** Adds the advertised dots to the peer's clock and returns them. Throws `Malformed` or `ClockTooLarge`. */
  addAdvertised(link: Link, advertised: Uint8Array): Clock {
    // By now the comparison has succeeded in both directions. Resetting earlier could make the two sides fail in turns.
    if (this.#retries.size > 0 && link.isReady) this.#retries.delete(link.info?.node ?? '');
    const dots = readClock(link, advertised);
    link.peer.gainedAll(dots);
    link.clockLimits?.checkAhead(link);
    return dots;
  }

  /** Advertises new dots on a ready link when that is due. */
  tick(link: Link, { monoMs }: Now): void {
    if (monoMs < this.nextMs(link)) return;
    link.advertise(this.#core.batch(), monoMs);
  }

  nextMs(link: Link): number {
    return link.unadvertised.isEmpty
      ? Number.POSITIVE_INFINITY
      : link.advertisedMs + ADVERTISED_SHARE * this.#core.pace.roundDelayMs;
  }
}

const unrequested = (): HearsayError => new HearsayError('EntriesUnexpected', 'The peer sent an unrequested clock.');

/** Returns the reply to a digest. */
function answerTo(digest: Uint8Array, clock: Clock, retries: number): Answer {
  const sketch = sketchFor(clock, digest, retries);
  return sketch === null ? { buckets: NO_BYTES, bytes: encodeClock(clock) } : { buckets: null, bytes: sketch };
}
