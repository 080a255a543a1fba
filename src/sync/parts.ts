/**
 * Reassembles messages that arrive in parts. One instance serves all links, so that it can bound their total memory.
 *
 * An honest peer keeps at most `WINDOW_BYTES_MAX` of parts in flight. Delaying acknowledgements therefore applies
 * backpressure, and no peer has to be rejected for lack of memory:
 *
 *     total up to PARTS_BYTES_MAX:   each part is acknowledged when it arrives
 *     above that:                    only one link has the turn, members before leaves; the other links'
 *                                    parts are acknowledged when a message completes or its link closes
 *
 * Invariant: the buffers hold at most `PARTS_BYTES_MAX`, plus one whole message, plus one window per link. Parts are
 * not empty and not nested. Before the hello, a message is limited to the maximum size of a hello.
 *
 * The link that has the turn is closed if it keeps others waiting for `TURN_MS`.
 */
import { malformed, Writer } from '../../crdts/bytes.ts';
import { HearsayError } from '../../crdts/error.ts';
import { FRAME_BYTES_MAX, MESSAGE_BYTES_MAX, type Part, WINDOW_BYTES_MAX } from '../protocol/messages.ts';
import type { Link } from './link.ts';

/** With less, large records from several peers are serialised sooner. More uses more memory. */
export const PARTS_BYTES_MAX = MESSAGE_BYTES_MAX;

/** Twice the size of a leaf's hello with the maximum number of prefixes, each of maximum length. */
const HELLO_BYTES_MAX = 256 * 1024;

/**
 * The largest message needs 9 Mbit/s to meet this. Shorter: slow links fail under load. Longer: a stalled link blocks
 * the others for longer.
 */
export const TURN_MS = 60_000;

interface Incoming {
  readonly writer: Writer;
  /** Frame sizes of the parts that have arrived but are not acknowledged. */
  waiting: number[];
  waitingBytes: number;
}

export class Parts {
  /** In the order in which their messages began. */
  readonly #incoming = new Map<Link, Incoming>();
  #bytes = 0;
  #turn: Link | null = null;
  #turnMs = 0;

  /** Bytes buffered for unfinished messages. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Adds a part whose frame was `frameBytes` long. Returns the whole message after its last part, otherwise null. The
   * caller must read the message immediately. Throws `Malformed` or `MessageTooLarge`.
   */
  take(link: Link, { bytes, isLast }: Part, frameBytes: number, nowMs: number): Uint8Array | null {
    if (bytes.length === 0) throw malformed('empty message part');
    const incoming = this.#incoming.get(link) ?? { writer: new Writer(), waiting: [], waitingBytes: 0 };
    this.#incoming.set(link, incoming);
    const limit = link.state === 'hello' ? HELLO_BYTES_MAX : MESSAGE_BYTES_MAX;
    if (incoming.writer.length + bytes.length > limit)
      throw new HearsayError('MessageTooLarge', 'A multi-part message is too large.', { limit });
    if (incoming.waitingBytes + bytes.length > WINDOW_BYTES_MAX + FRAME_BYTES_MAX)
      throw malformed('parts exceed the send window');
    incoming.writer.bytes(bytes);
    this.#bytes += bytes.length;
    incoming.waiting.push(frameBytes);
    incoming.waitingBytes += frameBytes;
    if (isLast) {
      acknowledge(link, incoming);
      this.closed(link, nowMs);
      return incoming.writer.view();
    }
    this.#letOn(nowMs);
    return null;
  }

  /** Releases the link's buffer: no more parts of its message will arrive. */
  closed(link: Link, nowMs: number): void {
    const incoming = this.#incoming.get(link);
    if (incoming === undefined) return;
    this.#incoming.delete(link);
    this.#bytes -= incoming.writer.length;
    this.#letOn(nowMs);
  }

  #letOn(nowMs: number): void {
    const turn = this.#bytes > PARTS_BYTES_MAX ? this.#next() : null;
    if (turn !== this.#turn) this.#turnMs = nowMs;
    this.#turn = turn;
    for (const [link, incoming] of this.#incoming) if (turn === null || turn === link) acknowledge(link, incoming);
  }

  #next(): Link | null {
    let first: Link | null = null;
    for (const link of this.#incoming.keys()) {
      if (link.info?.role === 'member') return link;
      first ??= link;
    }
    return first;
  }

  /** Returns the link that has kept others waiting for too long, or null. */
  late(nowMs: number): Link | null {
    if (this.#turn === null || nowMs - this.#turnMs < TURN_MS) return null;
    for (const [link, { waiting }] of this.#incoming) if (link !== this.#turn && waiting.length > 0) return this.#turn;
    return null;
  }
}

/** Acknowledges each waiting part separately, in order. */
function acknowledge(link: Link, incoming: Incoming): void {
  for (const byteCount of incoming.waiting) link.sayNow({ type: 'part-ack', byteCount });
  incoming.waiting = [];
  incoming.waitingBytes = 0;
}
