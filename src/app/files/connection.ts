/**
 * A leaf's file connection to one member (src/core/protocol/files.ts). It is opened for a transfer and closed when idle.
 *
 * It shares the network with the sync link, so it keeps only as many chunks in flight as the network delivers in about
 * a second. Otherwise they would fill the routers' queues, and small writes would wait behind them.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { decodeFileMessage, encodeFileMessage } from '../../core/protocol/file-messages.ts';
import {
  FILES_QUERY,
  type FileAnswer,
  type FileHeader,
  type FileRequest,
  REQUESTS_MAX,
  SPACE_REQUEST_ID,
} from '../../core/protocol/files.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { MemberDial, type MemberDialParts } from '../../platform/transport/member-dial.ts';

const CHECK_MS = 1_000;
const IDLE_MS = 5_000;
/** The wait for the member's greeting. */
const DIAL_MS = 20_000;
/** The wait for an answer. One chunk takes 32 s at 16 kbit/s. */
const SILENCE_MS = 60_000;
/** The wait for either, once the sync link has found the member unreachable. */
const UNLINKED_MS = 2_000;
/** The window grows after a faster answer, and shrinks after a slower one. */
const ANSWER_MS = 1_000;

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
  readonly resolve: (answer: FileAnswer) => void;
  readonly reject: (error: HearsayError) => void;
  sentMs: number;
}

export class FileConnection {
  readonly #parts: FileConnectionParts;
  readonly #queue: Call[] = [];
  readonly #sent = new Map<unknown, Call>();
  readonly #timer = setInterval(() => this.#check(), CHECK_MS);
  readonly #dial: MemberDial;
  /** Whether requests may be sent: the member has greeted, and has accepted the space. */
  #isGreeted = false;
  #isSpaceNamed = false;
  #failure: HearsayError | undefined;
  #window = 1;
  #lastId = 0;
  /** When the member was last heard, or the connection last left its idle state. */
  #movedMs = performance.now();

  constructor(parts: FileConnectionParts) {
    this.#parts = parts;
    const failed = (error: Error): void => this.close(error.message);
    this.#dial = new MemberDial(parts, FILES_QUERY, (connection) => this.#opened(connection), failed);
  }

  /** Rejects with the member's error, or with `FileUnavailable` if the connection ends. */
  readonly ask = (request: FileRequest, bytes?: Uint8Array): Promise<FileAnswer> =>
    new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      if (this.#isIdle) this.#movedMs = performance.now();
      this.#queue.push({ request, bytes, resolve, reject, sentMs: 0 });
      this.#send();
    });

  get #isIdle(): boolean {
    return this.#sent.size + this.#queue.length === 0;
  }

  #opened(connection: Connection): void {
    connection.onClose = (code, reason) => this.close(`The connection closed (${code}: ${reason})`);
    connection.onMessage = (message) => {
      this.#movedMs = performance.now();
      try {
        const { header, bytes } = decodeFileMessage(message);
        if (this.#isGreeted) this.#answered(header, bytes);
        else if (this.#isSpaceNamed) this.#entered(header);
        else this.#greeted(header);
      } catch {
        // An older member takes this for a sync link and sends its hello.
        this.close('The member does not support files. Upgrade it.');
      }
      this.#send();
    };
  }

  #greeted(greeting: FileHeader): void {
    const { node, space, isMember } = this.#parts;
    // In a named space, `node` may be the holder behind a member that relays.
    if (space !== undefined) {
      this.#isSpaceNamed = true;
      this.#dial.send(encodeFileMessage({ id: SPACE_REQUEST_ID, type: 'space', space, holder: node }));
    } else if (greeting['node'] === node || isMember?.(greeting['node']) === true) this.#isGreeted = true;
    else this.close('Another node answered at the address of the member.');
  }

  /** An older member refuses the request. It must get no other, because it would use its default space. */
  #entered({ code, message }: FileHeader): void {
    if (typeof code !== 'string') this.#isGreeted = true;
    else if (code === 'InvalidRequest') this.close('The member does not support files in spaces. Upgrade it.');
    else this.close(String(message), code);
  }

  #answered({ id, code, message, facts, ...answer }: FileHeader, bytes: Uint8Array): void {
    const call = this.#sent.get(id);
    if (call === undefined) return;
    this.#sent.delete(id);
    if (typeof code === 'string') return call.reject(new HearsayError(code, String(message), { ...(facts as object) }));
    // Only chunks show the speed of the network.
    if (this.#movedMs - call.sentMs > ANSWER_MS) this.#window = Math.ceil(this.#window / 2);
    else if ('index' in call.request) this.#window = Math.min(this.#window + 1, REQUESTS_MAX);
    call.resolve({ ...answer, bytes });
  }

  #send(): void {
    while (this.#isGreeted && this.#sent.size < this.#window) {
      const call = this.#queue.shift();
      if (call === undefined) return;
      call.sentMs = performance.now();
      this.#sent.set(++this.#lastId, call);
      this.#dial.send(encodeFileMessage({ ...call.request, id: this.#lastId }, call.bytes));
    }
  }

  #check(): void {
    const silentMs = performance.now() - this.#movedMs;
    if (this.#isIdle) {
      if (silentMs >= IDLE_MS) this.close('The connection was idle.');
    } else if (
      silentMs >= (this.#isGreeted ? SILENCE_MS : DIAL_MS) ||
      (silentMs >= UNLINKED_MS && !this.#parts.isLinked())
    )
      this.close(SILENT);
  }

  /** Rejects all open calls with this error. Idempotent. */
  close(reason: string, code = 'FileUnavailable'): void {
    if (this.#failure !== undefined) return;
    this.#failure = new HearsayError(code, reason);
    clearInterval(this.#timer);
    this.#dial.close('The file connection is not needed.', reason === SILENT);
    for (const { reject } of [...this.#sent.values(), ...this.#queue.splice(0)]) reject(this.#failure);
    this.#sent.clear();
    this.#parts.closed();
  }
}
