/**
 * A session's tunnel to another member. Its header is the prefix of the spaces. Each message is a kind, a request number
 * and a packed value (packing.ts):
 *
 *     SUMS, READ  ──▶  any number of PART, then ANSWER or FAILED
 *                 ◀──  CHANGED, with a space's name, from the moment that the tunnel opens
 *
 * A tunnel that cannot keep up with the names is closed. The session then compares the slots.
 */
import { concat, decodeUtf8, encodeUtf8, Reader, refuseUnless, Writer } from '../../../crdts/bytes.ts';
import { HearsayError } from '../../../crdts/error.ts';
import type { ErrorCode } from '../../../crdts/error-code.ts';
import { isSpaceName } from '../../core/cluster/space-name.ts';
import { encodeMark, markOf } from '../../core/feed/marks.ts';
import { pack, unpack } from '../../core/feed/packing.ts';
import type { Page } from '../../core/feed/page.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import { type Holder, LocalHolder, type ReadRequest, type ReadResult } from './holder.ts';
import { type FeedMember, sleep } from './member.ts';

const [SUMS, READ, PART, ANSWER, FAILED, CHANGED] = [1, 2, 3, 4, 5, 6];

const PART_BYTES = 128 * 1024;
/** An answer waits while the tunnel has this much queued. Names close it at four times as much. */
const QUEUED_BYTES_MAX = 512 * 1024;
/** Far more than a page whose last key has the largest size. */
const ANSWER_BYTES_MAX = 128 * 2 ** 20;
/** Requests that a holder works on for one tunnel. A session makes 9 at once, and gives up on slow ones. */
const REQUESTS_MAX = 64;

function frame(kind: number, id: number, body: Uint8Array): Uint8Array {
  const writer = new Writer();
  writer.byte(kind);
  writer.varint(id);
  writer.bytes(body);
  return writer.finish();
}

function unframe(bytes: Uint8Array): { readonly kind: number; readonly id: number; readonly body: Uint8Array } {
  const reader = new Reader(bytes);
  return { kind: reader.byte(), id: reader.varint(), body: reader.bytes(reader.left) };
}

type SentRequest = Omit<ReadRequest, 'mark'> & { readonly mark: Uint8Array | null };
type SentPage = Omit<Page, 'mark'> & { readonly mark: Uint8Array };

// ---------------------------------------------------------------- the holder's end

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
  const reply = async (id: number, body: Uint8Array): Promise<void> => {
    for (let at = 0; at < body.length; at += PART_BYTES) {
      while (channel.bufferedBytes > QUEUED_BYTES_MAX) {
        await sleep(member.environment, 1);
        if (!isOpen) return;
      }
      channel.send(frame(at + PART_BYTES < body.length ? PART : ANSWER, id, body.subarray(at, at + PART_BYTES)));
    }
  };
  channel.onMessage = (bytes) => {
    const { kind, id, body } = unframe(bytes);
    requestCount++;
    void answer(kind, new Uint8Array(body))
      .then((result) => reply(id, pack(result)))
      .catch((error: unknown) => {
        const { code, message } = error instanceof HearsayError ? error : { code: 'Internal', message: String(error) };
        channel.send(frame(FAILED, id, pack([code, message])));
      })
      .finally(() => requestCount--);
  };
  channel.onClose = () => {
    isOpen = false;
    unwatch();
  };
}

// ---------------------------------------------------------------- the session's end

interface Pending {
  readonly parts: Uint8Array[];
  readonly settle: (result: Uint8Array | HearsayError) => void;
  /** Restarts its timeout. */
  readonly moved: () => void;
  bytes: number;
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
    channel.onMessage = (bytes) => {
      const { kind, id, body } = unframe(bytes);
      if (kind === CHANGED) events.changed(decodeUtf8(body));
      else this.#received(kind, this.#pending.get(id), body);
    };
    channel.onClose = (code, reason) => {
      this.#fail(code === 'Refused' ? 'It runs a release without change feeds. Upgrade it.' : reason);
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
      this.#pending.set(id, { parts: [], bytes: 0, settle, moved });
      moved();
      this.#channel.send(frame(kind, id, pack(request)));
    });
    cancel();
    this.#pending.delete(id);
    if (result instanceof HearsayError) throw result;
    return unpack(result);
  }

  #received(kind: number, pending: Pending | undefined, body: Uint8Array): void {
    if (pending === undefined) return;
    if (kind === FAILED) return pending.settle(new HearsayError(...(unpack(body) as [ErrorCode, string])));
    refuseUnless((pending.bytes += body.length) <= ANSWER_BYTES_MAX, 'a page of a feed');
    pending.parts.push(new Uint8Array(body));
    if (kind === ANSWER) pending.settle(concat(pending.parts));
    else pending.moved();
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
