/**
 * A session's tunnel to another member. Its header is the prefix of the spaces. Each message is a kind, a request number
 * and a packed value (packing.ts):
 *
 *     SUMS, READ  ──▶  ANSWER or FAILED
 *                 ◀──  CHANGED, with a space's name, from the moment that the tunnel opens
 *
 * A long value is split: all messages but its last are of the kind PART.
 * A tunnel that cannot keep up with the names is closed. The session then compares the slots.
 */
import { concat, decodeUtf8, encodeUtf8, Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { ErrorCode } from '../../../crdts/errors/error-code.ts';
import { isSpaceName } from '../../core/cluster/space-name.ts';
import { encodeMark, markOf } from '../../core/feed/marks.ts';
import { pack, unpack } from '../../core/feed/packing.ts';
import type { Page } from '../../core/feed/page.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import { type Holder, LocalHolder, type ReadRequest, type ReadResult } from './holder.ts';
import { type FeedMember, sleep } from './member.ts';

// These numbers, and the field names of `SentRequest` and `SentPage`, are sent to members of other releases.
const [SUMS, READ, PART, ANSWER, FAILED, CHANGED] = [1, 2, 3, 4, 5, 6];

/** A link carries messages of up to 64 KiB. This size must not change: `receiver` refuses a `PART` of any other. */
const PART_BYTES = 60 * 1024;
/** An answer waits while the tunnel has this much queued. Names close it at four times as much. */
const QUEUED_BYTES_MAX = 512 * 1024;
/** The unfinished values of one tunnel. It allows for all reads of a session to end with a key of the largest size. */
const PARTS_BYTES_MAX = 256 * 2 ** 20;
/** Requests that a holder works on for one tunnel. A session makes 9 at once, and gives up on slow ones. */
const REQUESTS_MAX = 64;

function frame(kind: number, id: number, body: Uint8Array): Uint8Array {
  const writer = new Writer();
  writer.byte(kind);
  writer.varint(id);
  writer.bytes(body);
  return writer.finish();
}

function* framesOf(kind: number, id: number, value: unknown): Generator<Uint8Array> {
  const body = pack(value);
  for (let at = 0; at < body.length; at += PART_BYTES)
    yield frame(at + PART_BYTES < body.length ? PART : kind, id, body.subarray(at, at + PART_BYTES));
}

/** Joins the parts of each value. `received` is also called for a part, without a body. Throws `Malformed`. */
function receiver(received: (kind: number, id: number, body?: Uint8Array) => void): (bytes: Uint8Array) => void {
  const parts = new Map<number, Uint8Array[]>();
  let byteCount = 0;
  return (bytes) => {
    const reader = new Reader(bytes);
    const [kind, id, part] = [reader.byte(), reader.varint(), new Uint8Array(reader.bytes(reader.left))];
    const earlier = parts.get(id) ?? [];
    if (kind === PART) {
      refuseUnless(part.length === PART_BYTES && (byteCount += PART_BYTES) <= PARTS_BYTES_MAX, 'a message of a feed');
      parts.set(id, [...earlier, part]);
      return received(kind, id);
    }
    parts.delete(id);
    byteCount -= earlier.length * PART_BYTES;
    received(kind, id, concat([...earlier, part]));
  };
}

type SentRequest = Omit<ReadRequest, 'mark'> & { readonly mark: Uint8Array | null };
type SentPage = Omit<Page, 'mark'> & { readonly mark: Uint8Array };

// ---------------------------------------------------------------- the holder's end

const UNEXPECTED = { code: 'Internal', message: 'A request of a feed could not be handled.' };

export function serveTunnel(member: FeedMember, channel: Channel, header: Uint8Array): void {
  const holder = new LocalHolder(member);
  const prefix = decodeUtf8(header);
  let [isOpen, requestCount] = [true, 0];
  const unwatch = member.spaces.watch((space) => {
    if (!space.startsWith(prefix)) return;
    if (channel.bufferedBytes > 4 * QUEUED_BYTES_MAX) channel.close('TooSlow', 'Too many changes wait for the feed.');
    else channel.send(frame(CHANGED, 0, encodeUtf8(space)));
  });
  const answer = async (kind: number, body: Uint8Array): Promise<unknown> => {
    // The message arrives from within the state machine, which must not be called now.
    await Promise.resolve();
    if (requestCount > REQUESTS_MAX) throw new HearsayError('Overloaded', 'A feed has made too many requests.');
    if (kind === SUMS) return holder.sums();
    const request = unpack(body) as SentRequest;
    refuseUnless(kind === READ && isSpaceName(request?.space), 'a request of a feed');
    const result = await holder.read({ ...request, mark: markOf(request.mark) });
    return result === null || result === 'deleted' ? result : { ...result, mark: encodeMark(result.mark) };
  };
  const reply = async (kind: number, id: number, value: unknown): Promise<void> => {
    for (const bytes of framesOf(kind, id, value)) {
      while (channel.bufferedBytes > QUEUED_BYTES_MAX) {
        await sleep(member.environment, 1);
        if (!isOpen) return;
      }
      channel.send(bytes);
    }
  };
  channel.onMessage = receiver((kind, id, body) => {
    if (body === undefined) return;
    requestCount++;
    void answer(kind, body)
      .then((result) => reply(ANSWER, id, result))
      .catch((error: unknown) => {
        const { code, message } = error instanceof HearsayError ? error : UNEXPECTED;
        return reply(FAILED, id, [code, message]);
      })
      .catch(() => channel.close(UNEXPECTED.code, UNEXPECTED.message))
      .finally(() => requestCount--);
  });
  channel.onClose = () => {
    isOpen = false;
    unwatch();
  };
}

// ---------------------------------------------------------------- the session's end

interface Pending {
  readonly settle: (result: Uint8Array | HearsayError) => void;
  /** Restarts its timeout. */
  readonly moved: () => void;
}

/** Both are called from within the state machine. */
export interface TunnelEvents {
  changed(space: string): void;
  closed(): void;
}

export class RemoteHolder implements Holder {
  readonly #member: FeedMember;
  readonly #channel: Channel;
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;
  #failure: HearsayError | undefined;

  constructor(member: FeedMember, channel: Channel, events: TunnelEvents) {
    this.#member = member;
    this.#channel = channel;
    channel.onMessage = receiver((kind, id, body) => {
      const pending = this.#pending.get(id);
      if (body === undefined) pending?.moved();
      else if (kind === CHANGED) events.changed(decodeUtf8(body));
      else pending?.settle(kind === FAILED ? new HearsayError(...(unpack(body) as [ErrorCode, string])) : body);
    });
    channel.onClose = (_, reason) => {
      this.#fail(reason);
      events.closed();
    };
  }

  async sums(): Promise<(bigint | null)[]> {
    // A member that does not answer must not delay the slots of the others.
    const sums = await this.#ask(SUMS, null, 2 * this.#member.limits.tickMs);
    refuseUnless(Array.isArray(sums), 'the sums of slots');
    return sums as (bigint | null)[];
  }

  async read(request: ReadRequest): Promise<ReadResult> {
    const sent: SentRequest = { ...request, mark: request.mark === undefined ? null : encodeMark(request.mark) };
    const page = (await this.#ask(READ, sent, 3 * this.#member.limits.quorumMs)) as SentPage | 'deleted' | null;
    if (page === null || page === 'deleted') return page;
    const mark = markOf(page.mark);
    refuseUnless(mark !== undefined && Array.isArray(page.changes) && page.bytes >= 0, 'a page of a feed');
    return { ...page, mark };
  }

  close(): void {
    this.#channel.close('Closing', 'The session of the feed has ended.');
    this.#fail('The session has ended.');
  }

  async #ask(kind: number, request: unknown, timeoutMs: number): Promise<unknown> {
    if (this.#failure !== undefined) throw this.#failure;
    const id = ++this.#lastId;
    let cancel = (): void => {};
    const result = await new Promise<Uint8Array | HearsayError>((settle) => {
      const moved = (): void => {
        cancel();
        cancel = this.#member.environment.after(timeoutMs, () =>
          settle(this.#unreachable('It did not answer in time.')),
        );
      };
      this.#pending.set(id, { settle, moved });
      moved();
      for (const bytes of framesOf(kind, id, request)) this.#channel.send(bytes);
    });
    cancel();
    this.#pending.delete(id);
    if (result instanceof HearsayError) throw result;
    return unpack(result);
  }

  #fail(reason: string): void {
    this.#failure ??= this.#unreachable(reason);
    for (const { settle } of this.#pending.values()) settle(this.#failure);
  }

  #unreachable(reason: string): HearsayError {
    const node = this.#channel.remote;
    return new HearsayError('Unreachable', `Cannot read from the member ${node}. ${reason}`, { node });
  }
}
