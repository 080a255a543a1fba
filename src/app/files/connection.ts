/**
 * A leaf's file connection to one member (src/core/protocol/files.ts). chunk-window.ts limits its requests in flight.
 *
 *     dialling ─▶ in use ◀─▶ idle ─▶ closed
 *        ▲          │
 *        └──────────┘ no answer to the first request after being idle
 *
 * A handshake takes five round trips, which is more than a picture does. So the connection stays open for a minute, and
 * tells the member that it is idle. The member may then close it to make room, or the network may drop it unnoticed.
 * Callers see neither: every request is idempotent, and is sent again on a new connection.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { decodeFileMessage, encodeFileMessage } from '../../core/protocol/file-messages.ts';
import {
  CHUNK_BYTES,
  FILES_QUERY,
  type FileAnswer,
  type FileHeader,
  type FileRequest,
  OFFERED_REQUESTS_MAX,
  REQUESTS_MAX,
  SPACE_REQUEST_ID,
  UNSENT_BYTES_MAX,
} from '../../core/protocol/files.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { MemberDial, type MemberDialParts } from '../../platform/transport/member-dial.ts';
import { ChunkWindow, type Departure } from './chunk-window.ts';

const CHECK_MS = 1_000;
/** How long an idle connection stays open. A member closes it after 90 s. */
const IDLE_MS = 60_000;
/** The same without the offer `keepsIdle`. A relay cannot tell that a connection is idle, so that one keeps other devices out. */
const SHORT_IDLE_MS = 4_000;
/** The wait for the first answer after being idle, beyond the slowest answer so far. */
const RESUME_MS = 2_000;
/** The wait for the member's greeting. */
const DIAL_MS = 20_000;
/** The wait for an answer. One chunk takes 32 s at 16 kbit/s. */
const SILENCE_MS = 60_000;
/** The wait for either, once the sync link has found the member unreachable. */
const UNLINKED_MS = 2_000;
/** An open WebSocket can keep a page from being frozen, or out of the back/forward cache. */
const SLEEP_EVENTS = ['freeze', 'pagehide'] as const;

const SILENT = 'The member does not answer.';

export interface FileConnectionParts extends MemberDialParts {
  /** Undefined for the default space. */
  readonly space?: string | undefined;
  readonly isLinked: () => boolean;
  readonly closed: () => void;
}

interface Call {
  readonly request: FileRequest;
  readonly bytes: Uint8Array | undefined;
  readonly signal: AbortSignal | undefined;
  readonly resolve: (answer: FileAnswer) => void;
  readonly reject: (error: unknown) => void;
}

const keyOf = (request: FileRequest): string | undefined => ('key' in request ? request.key : undefined);

export class FileConnection {
  readonly #parts: FileConnectionParts;
  readonly #queue: Call[] = [];
  readonly #sent = new Map<unknown, Call & Departure>();
  #window = new ChunkWindow();
  #dial: MemberDial;
  /** Repeats the checks, or closes an idle connection. */
  #timer: Timer = setInterval(() => this.#check(), CHECK_MS);
  /** `resumed`: it was idle, and the member has not been heard since. */
  #use: 'active' | 'idle' | 'resumed' = 'active';
  /** Whether requests may be sent: the member has greeted, and has accepted the space. */
  #isGreeted = false;
  #isSpaceNamed = false;
  #keepsIdle = false;
  #failure: HearsayError | undefined;
  #lastId = 0;
  #lastKey: string | undefined;
  #slowestAnswerMs = 0;
  /** When the member was last heard, or a call last found no other one open. */
  #movedMs = performance.now();

  constructor(parts: FileConnectionParts) {
    this.#parts = parts;
    this.#dial = this.#newDial();
  }

  /** The number of requests that it keeps in flight. */
  get windowSize(): number {
    return this.#window.size;
  }

  /**
   * Rejects with the member's error, or with `FileUnavailable` if the connection ends. If `signal` has aborted when the
   * request's turn comes, it is not sent, and rejects with the signal's reason.
   */
  readonly ask = (request: FileRequest, bytes?: Uint8Array, signal?: AbortSignal): Promise<FileAnswer> =>
    new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      if (this.#use === 'idle') this.#resume();
      if (!this.#hasCalls) this.#movedMs = performance.now();
      this.#queue.push({ request, bytes, signal, resolve, reject });
      this.#send();
    });

  get #hasCalls(): boolean {
    return this.#sent.size + this.#queue.length > 0;
  }

  // ---------------------------------------------------------------- connecting

  #newDial(): MemberDial {
    const failed = (error: Error): void => this.close(error.message);
    return new MemberDial(this.#parts, FILES_QUERY, (connection) => this.#opened(connection), failed);
  }

  #opened(connection: Connection): void {
    const dial = this.#dial;
    connection.onClose = (code, reason) => {
      if (dial === this.#dial) this.#lost(`The connection closed (${code}: ${reason})`);
    };
    // The first answer may wait behind the chunks of another space.
    connection.onProgress = () => {
      if (this.#use === 'resumed') this.#movedMs = performance.now();
    };
    connection.onMessage = (message) => {
      this.#movedMs = performance.now();
      if (this.#use === 'resumed') this.#use = 'active';
      try {
        const { header, bytes } = decodeFileMessage(message);
        if (this.#isGreeted) this.#answered(header, bytes);
        else if (this.#isSpaceNamed) this.#entered(header);
        else this.#greeted(header);
      } catch {
        this.close('The member sent an invalid message.');
      }
      this.#send();
    };
  }

  /** A connection that ended while it was idle says nothing about the member, so it is replaced once. */
  #lost(reason: string): void {
    if (this.#use !== 'resumed' || this.#failure !== undefined) return this.close(reason);
    this.#dial.close(reason, reason === SILENT);
    this.#queue.unshift(...this.#sent.values());
    this.#sent.clear();
    this.#use = 'active';
    this.#isGreeted = this.#isSpaceNamed = this.#keepsIdle = false;
    this.#movedMs = performance.now();
    this.#window = new ChunkWindow();
    this.#dial = this.#newDial();
  }

  #greeted(greeting: FileHeader): void {
    const { node, space, isMember } = this.#parts;
    // In a named space, `node` may be the holder behind a member that relays.
    if (space !== undefined) {
      this.#isSpaceNamed = true;
      this.#dial.send(encodeFileMessage({ id: SPACE_REQUEST_ID, type: 'space', space, holder: node }));
    } else if (greeting['node'] === node || isMember?.(greeting['node']) === true) this.#accept(greeting);
    else this.close('Another node answered at the address of the member.');
  }

  #entered({ code, message, ...offer }: FileHeader): void {
    if (typeof code !== 'string') this.#accept(offer);
    else this.close(String(message), code);
  }

  /** Begins to send requests, within the member's `FileOffer` if it has made one. */
  #accept({ requestsMax, keepsIdle }: FileHeader): void {
    this.#keepsIdle = keepsIdle === true;
    const offered = Number.isInteger(requestsMax) ? (requestsMax as number) : REQUESTS_MAX;
    this.#window.sizeMax = Math.max(REQUESTS_MAX, Math.min(offered, OFFERED_REQUESTS_MAX));
    this.#isGreeted = true;
  }

  // ---------------------------------------------------------------- requests

  #answered({ id, code, message, facts, ...answer }: FileHeader, bytes: Uint8Array): void {
    const call = this.#sent.get(id);
    if (call === undefined) return;
    this.#sent.delete(id);
    if (typeof code === 'string') return call.reject(new HearsayError(code, String(message), { ...(facts as object) }));
    const chunk = (call.bytes ?? bytes).length < CHUNK_BYTES ? 'short' : 'full';
    this.#window.answered(call, this.#movedMs, 'index' in call.request ? chunk : 'none');
    this.#slowestAnswerMs = Math.max(this.#slowestAnswerMs, this.#movedMs - call.sentMs);
    call.resolve({ ...answer, bytes });
  }

  #send(): void {
    while (this.#isGreeted && this.#sent.size < this.#window.size) {
      // No event tells when the buffer drains. The answer to a request that is in it calls this again.
      if (this.#sent.size > 0 && this.#dial.bufferedBytes >= UNSENT_BYTES_MAX) return;
      const call = this.#takeNext();
      if (call === undefined) return;
      if (call.signal?.aborted === true) {
        call.reject(call.signal.reason);
        continue;
      }
      this.#sent.set(++this.#lastId, { ...call, ...this.#window.sent(performance.now()) });
      this.#dial.send(encodeFileMessage({ ...call.request, id: this.#lastId }, call.bytes));
    }
  }

  /** Prefers the key with the fewest requests in flight, so that a picture does not wait behind a video. One key's requests keep their order. */
  #takeNext(): Call | undefined {
    const counts = new Map<unknown, number>();
    for (const { request } of this.#sent.values()) counts.set(keyOf(request), (counts.get(keyOf(request)) ?? 0) + 1);
    let [best, fewest] = [0, Number.POSITIVE_INFINITY];
    for (const [index, { request }] of this.#queue.entries()) {
      // With a window of one request, nothing is in flight here. The key that was served last then yields to another.
      const count = (counts.get(keyOf(request)) ?? 0) + (keyOf(request) === this.#lastKey ? 0.5 : 0);
      if (count < fewest) [best, fewest] = [index, count];
      // A later upload may need the room that a cancel frees.
      if (count === 0 || request.type === 'cancel') break;
    }
    const [call] = this.#queue.splice(best, 1);
    if (call !== undefined) this.#lastKey = keyOf(call.request);
    return call;
  }

  #check(): void {
    const silentMs = performance.now() - this.#movedMs;
    if (!this.#hasCalls) {
      if (silentMs >= CHECK_MS) this.#becomeIdle();
    } else if (silentMs >= UNLINKED_MS && !this.#parts.isLinked()) this.close(SILENT);
    else if (silentMs >= this.#patienceMs) this.#lost(SILENT);
  }

  get #patienceMs(): number {
    if (this.#use === 'resumed') return Math.min(RESUME_MS + this.#slowestAnswerMs, SILENCE_MS);
    return this.#isGreeted ? SILENCE_MS : DIAL_MS;
  }

  // ---------------------------------------------------------------- between transfers

  /** An idle connection sends nothing more, and has one timer, which keeps no process alive. */
  #becomeIdle(): void {
    this.#stopWaiting();
    this.#use = 'idle';
    this.#window.paused();
    if (this.#keepsIdle) this.#dial.send(encodeFileMessage({ type: 'idle' }));
    this.#timer = idle(setTimeout(this.#closeIdle, this.#keepsIdle ? IDLE_MS : SHORT_IDLE_MS));
    for (const type of SLEEP_EVENTS) globalThis.addEventListener?.(type, this.#closeIdle, true);
  }

  readonly #closeIdle = (): void => this.close('The connection was idle.');

  #resume(): void {
    this.#stopWaiting();
    this.#use = 'resumed';
    this.#timer = setInterval(() => this.#check(), CHECK_MS);
  }

  #stopWaiting(): void {
    if (this.#use !== 'idle') return clearInterval(this.#timer);
    clearTimeout(this.#timer);
    for (const type of SLEEP_EVENTS) globalThis.removeEventListener?.(type, this.#closeIdle, true);
  }

  /** Rejects all open calls with this error. Idempotent. */
  close(reason: string, code = 'FileUnavailable'): void {
    if (this.#failure !== undefined) return;
    this.#failure = new HearsayError(code, reason);
    this.#stopWaiting();
    this.#dial.close('The file connection is not needed.', reason === SILENT);
    for (const { reject } of [...this.#sent.values(), ...this.#queue.splice(0)]) reject(this.#failure);
    this.#sent.clear();
    this.#parts.closed();
  }
}
