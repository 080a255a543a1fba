/**
 * A leaf's agreement connection to one member (src/core/protocol/agreement-leaf.ts). It closes when it has been idle for a
 * while, and when the member is silent. Silence is counted in ticks, so that a pause of this process blames no member.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import {
  AGREEMENT_QUERY,
  classOf,
  decodeMemberMessage,
  encodeLeafMessage,
  LEAF_WINDOW_BYTES,
  OPEN_MAX,
} from '../../../core/protocol/agreement-leaf.ts';
import type { LeafCall, LeafMessage, MemberMessage, Reply } from '../../../core/protocol/agreement-leaf.ts';
import type { Timers } from '../../../platform/system/timers.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import { MemberDial, type MemberDialParts } from '../../../platform/transport/member-dial.ts';

export const TICK_MS = 500;
const IDLE_TICKS = 60;
/** A leaf that only waits or watches pings after it has sent nothing for this long. With an open request, it pings at once. */
const QUIET_MS = 10_000;
/** Further requests wait while the unanswered ones have this many bytes: a quarter of the transport's send buffer. */
const SENT_BYTES_MAX = 256 * 1024;

export interface AgreementConnectionParts extends MemberDialParts {
  /** Undefined for the default space. */
  readonly space?: string | undefined;
  readonly isLinked?: boolean;
  /** Identifies the token that `dial` uses. */
  readonly tokenId: unknown;
  /** How many ticks the member has to answer a dial or a ping. */
  readonly timeoutTicks: number;
  readonly timers: Timers;
  readonly greeted: () => void;
  /** `error` is null if the connection was no longer needed. */
  readonly closed: (error: HearsayError | null) => void;
}

/** Ends a call whose connection has closed. */
export interface Cut {
  readonly type: 'cut';
  readonly wasSent: boolean;
  readonly error: HearsayError;
}

interface Call {
  readonly class: keyof typeof OPEN_MAX;
  readonly bytes: Uint8Array;
  readonly listener: (reply: Reply | Cut) => void;
}

export class AgreementConnection {
  /**
   * The namespace of request ids that the member derives from the token (src/runtime/agreement/session.ts), or
   * undefined until the member has greeted.
   */
  scope: string | undefined;
  readonly tokenId: unknown;
  readonly #parts: AgreementConnectionParts;
  readonly #unsent = new Map<number, Call>();
  readonly #sent = new Map<number, Call>();
  #timer: unknown;
  readonly #dial: MemberDial;
  #failure: HearsayError | undefined;
  #isRetired = false;
  #isEntering = false;
  #lastId = 0;
  /** Of the requests in `#sent`. */
  #requestCount = 0;
  #requestBytes = 0;
  #unconfirmedBytes = 0;
  #sentMs = 0;
  #idleTicks = 0;
  /** The ticks since the unanswered dial or ping, or null if there is none. */
  #askedTicks: number | null = 0;

  constructor(parts: AgreementConnectionParts) {
    this.#parts = parts;
    this.tokenId = parts.tokenId;
    this.#tickLater();
    const failed = ({ code, message }: Error & { code?: unknown }): void =>
      this.#fail(typeof code === 'string' ? code : 'DialFailed', message);
    this.#dial = new MemberDial(parts, AGREEMENT_QUERY, (connection) => this.#opened(connection), failed);
  }

  /**
   * Starts a call on a connection that has been greeted. Requests beyond the member's limits wait here. `listener` gets one
   * reply, or for a watch all up to `failed` or `cut`, and never synchronously. Returns a function that cancels the call.
   */
  start(call: LeafCall, listener: Call['listener']): () => void {
    const error = this.#failure;
    if (error !== undefined) {
      queueMicrotask(() => listener({ type: 'cut', wasSent: false, error }));
      return () => {};
    }
    const id = ++this.#lastId;
    const entry = { class: classOf(call), bytes: encodeLeafMessage({ ...call, id }), listener };
    this.#idleTicks = 0;
    if (entry.class === 'request') this.#unsent.set(id, entry);
    else this.#send(id, entry);
    this.#sendRequests();
    return () => {
      if (this.#unsent.delete(id) || !this.#sent.has(id)) return;
      this.#sendMessage({ type: 'cancel', id });
      this.#end(id);
    };
  }

  /** Closes the connection once its requests are answered. Closing it sooner would leave their outcomes unknown. */
  retire(): void {
    this.#isRetired = true;
    if (this.#requestCount === 0) this.close(null);
  }

  /** Ends all calls. Idempotent. */
  close(cause: HearsayError | null): void {
    if (this.#failure !== undefined) return;
    const error = cause ?? new HearsayError('Closing', 'The connection to the member was replaced.');
    this.#failure = error;
    this.#parts.timers.clearTimeout(this.#timer);
    this.#dial.close('The agreement connection is not needed.', cause?.code === 'Timeout');
    this.#parts.closed(cause);
    for (const calls of [this.#sent, this.#unsent]) {
      const open = [...calls.values()];
      calls.clear();
      for (const { listener } of open) listener({ type: 'cut', wasSent: calls === this.#sent, error });
    }
  }

  #fail(code: string, message: string): void {
    this.close(new HearsayError(code, message));
  }

  #opened(connection: Connection): void {
    connection.onClose = (code, reason) => this.#fail(code, `The member closed the connection (${code}: ${reason})`);
    connection.onProgress = () => this.#markReceived();
    connection.onMessage = (bytes) => {
      this.#markReceived();
      let message: MemberMessage;
      try {
        message = decodeMemberMessage(bytes);
      } catch (error) {
        return this.close(error as HearsayError);
      }
      if ('id' in message) this.#confirm(bytes.length);
      this.#receive(message);
    };
  }

  #markReceived(): void {
    this.#askedTicks = null;
  }

  #confirm(bytes: number): void {
    this.#unconfirmedBytes += bytes;
    if (this.#unconfirmedBytes < LEAF_WINDOW_BYTES / 4) return;
    this.#sendMessage({ type: 'received', bytes: this.#unconfirmedBytes });
    this.#unconfirmedBytes = 0;
  }

  #receive(message: MemberMessage): void {
    if (message.type === 'pong') return;
    if (message.type === 'hello') {
      const { node, space, isLinked, isMember } = this.#parts;
      // A space's link may lead through the member at this address to a holder.
      const mayDiffer = (space !== undefined && isLinked === true) || isMember?.(message.node) === true;
      if (message.node !== node && !mayDiffer)
        return this.#fail('DialFailed', "Another node has the member's address.");
      this.#isEntering = space !== undefined && !this.#isEntering;
      if (this.#isEntering) {
        this.#askedTicks = 0;
        return this.#sendMessage({ type: 'enter', space: space! });
      }
      this.scope = message.scope;
      return this.#parts.greeted();
    }
    this.#sent.get(message.id)?.listener(message);
    if (message.type !== 'rows') this.#end(message.id);
  }

  #end(id: number): void {
    const call = this.#sent.get(id);
    this.#sent.delete(id);
    if (call?.class !== 'request') return;
    this.#requestCount--;
    this.#requestBytes -= call.bytes.length;
    this.#sendRequests();
    if (this.#isRetired) this.retire();
  }

  #sendRequests(): void {
    for (const [id, call] of this.#unsent) {
      if (this.#requestCount >= OPEN_MAX.request || this.#requestBytes >= SENT_BYTES_MAX) return;
      this.#unsent.delete(id);
      this.#requestCount++;
      this.#requestBytes += call.bytes.length;
      this.#send(id, call);
    }
  }

  #send(id: number, call: Call): void {
    this.#sent.set(id, call);
    this.#sentMs = this.#parts.timers.now();
    this.#dial.send(call.bytes);
  }

  #sendMessage(message: LeafMessage): void {
    this.#sentMs = this.#parts.timers.now();
    this.#dial.send(encodeLeafMessage(message));
  }

  #tickLater(): void {
    this.#timer = this.#parts.timers.setTimeout(() => this.#tick(), TICK_MS);
  }

  #tick(): void {
    this.#tickLater();
    if (this.#askedTicks !== null) {
      if (++this.#askedTicks >= this.#parts.timeoutTicks) this.#fail('Timeout', 'The member does not answer.');
    } else if (this.#sent.size === 0) {
      if (++this.#idleTicks >= IDLE_TICKS) this.close(null);
    } else if (this.#requestCount > 0 || this.#parts.timers.now() - this.#sentMs >= QUIET_MS) {
      this.#askedTicks = 0;
      this.#sendMessage({ type: 'ping' });
    }
  }
}
