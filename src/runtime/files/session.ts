/**
 * Serves one file connection of a leaf (src/core/protocol/files.ts).
 *
 * The member sends its node id first. The connection is for the default space, unless its first request names another
 * (in-spaces.ts). The member checks each request against the leaf's rights, including the token's expiry and revocation,
 * so a connection cannot outlive them. The connection of a user token is also closed when the token ends, so that the leaf
 * reconnects with its renewed token.
 *
 * A leaf may request more chunks than the send buffer holds. Each is therefore read only when the buffer has room. A relay
 * cannot slow the holder down like that, and does not see when a leaf is idle, so a relayed leaf gets no `FileOffer`.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import type { Claim } from '../../core/cluster/fair-share.ts';
import { type Grant, prefixesOf, writableOf } from '../../core/cluster/grants.ts';
import { checkSpaceName } from '../../core/cluster/space-name.ts';
import { decodeFileMessage, encodeFileMessage } from '../../core/protocol/file-messages.ts';
import {
  type FileHeader,
  type FileOffer,
  type FileRequest,
  OFFERED_REQUESTS_MAX,
  REQUESTS_MAX,
  requestIn,
  SPACE_REQUEST_ID,
  UNSENT_BYTES_MAX,
} from '../../core/protocol/files.ts';
import { pause } from '../../platform/system/abort.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { FeatureSession } from '../leaves/feature-server.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import { relay } from '../spaces/leaves/relay.ts';
import type { FileContents } from './contents.ts';
import type { ContentsFor, FilesInSpaces, FileVisit } from './in-spaces.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';

/** A connection without a request for this long is closed. One chunk takes 32 s at 16 kbit/s. */
const SILENCE_MS = 90_000;
/** The interval between checks of the user token of an idle connection. */
const TOKEN_CHECK_MS = 1_000;
/** No event tells when a send buffer drains. The pause between looks at it doubles between these. */
const DRAIN_MS_MIN = 1;
const DRAIN_MS_MAX = 100;

const OFFER: FileOffer = { requestsMax: OFFERED_REQUESTS_MAX, keepsIdle: true };

export interface FileSessionParts {
  readonly node: Node;
  /** Those of the default space. */
  readonly contents: FileContents;
  readonly spaces: () => FilesInSpaces;
  readonly logger: Logger;
  readonly connection: Connection;
  /** Counts the unanswered requests beyond `REQUESTS_MAX`, against a limit that users share. */
  readonly extraRequests: Claim;
  readonly refusalOf: (grant: Grant) => HearsayError | undefined;
  /** Called when the connection is closed and its requests have finished, because those hold memory too. */
  readonly ended: () => void;
}

export class FileSession implements FeatureSession {
  readonly #parts: FileSessionParts;
  readonly #connection: Connection;
  readonly #silence: Timer;
  readonly #checks: Timer | undefined;
  readonly #ended = new AbortController();
  /** The rights in the connection's space. Undefined if the leaf needed no token. */
  #grant: Grant | undefined;
  /** Undefined from the naming of a space until it is loaded, and for good if that fails. */
  #contentsFor: ContentsFor | undefined;
  #isFirst = true;
  #requestCount = 0;
  /** Resolves when all requests for contents so far are answered. */
  #reads: Promise<void> = Promise.resolve();
  #idleSinceMs: number | undefined;
  #isClosed = false;

  /** With `relayedSpace`, the leaf has named that space to another member, and `grant` has its rights there. */
  constructor(parts: FileSessionParts, grant: Grant | undefined, relayedSpace: string | undefined) {
    const { connection, contents, node } = parts;
    this.#parts = parts;
    this.#connection = connection;
    this.#grant = grant;
    this.#contentsFor = () => contents;
    this.#silence = idle(setTimeout(() => this.close('Silence', 'No file request arrived.'), SILENCE_MS));
    this.#checks =
      grant?.user === undefined ? undefined : idle(setInterval(() => this.#closeIfEnded(), TOKEN_CHECK_MS));
    connection.onClose = () => this.#closed();
    connection.onMessage = (message) => this.#received(message);
    if (relayedSpace === undefined) connection.send(encodeFileMessage({ node: node.id, ...OFFER }));
    else void this.#run(SPACE_REQUEST_ID, () => this.#enter({ space: relayedSpace }, true));
  }

  get idleSinceMs(): number | undefined {
    return this.#idleSinceMs;
  }

  close(code: string, reason: string): void {
    this.#idleSinceMs = undefined;
    this.#connection.close(code, reason);
  }

  #closed(): void {
    clearTimeout(this.#silence);
    clearInterval(this.#checks);
    this.#isClosed = true;
    this.#endIfIdle();
  }

  #endIfIdle(): void {
    if (this.#requestCount > 0 || !this.#isClosed || this.#ended.signal.aborted) return;
    this.#ended.abort();
    this.#parts.ended();
  }

  #closeIfEnded(): boolean {
    const refusal = this.#grant?.user === undefined ? undefined : this.#parts.refusalOf(this.#grant);
    if (refusal !== undefined) this.close(refusal.code, refusal.message);
    return refusal !== undefined;
  }

  #received(message: Uint8Array): void {
    if (this.#closeIfEnded()) return;
    this.#silence.refresh();
    this.#idleSinceMs = undefined;
    if (this.#requestCount >= OFFERED_REQUESTS_MAX)
      return this.close('TooManyRequests', 'Too many open file requests.');
    const { header, bytes } = decoded(message) ?? {};
    if (header?.['type'] === 'idle' && header['id'] === undefined) {
      if (this.#requestCount === 0) this.#idleSinceMs = performance.now();
      return;
    }
    if (typeof header?.['id'] !== 'number') return this.close('Malformed', 'Not a file message.');
    if (this.#requestCount >= REQUESTS_MAX && !this.#parts.extraRequests.take())
      return this.close('Refused', 'The member has too many open file requests.');
    const { id, type } = header;
    const isEntering = this.#isFirst && type === 'space';
    this.#isFirst = false;
    if (isEntering) void this.#run(id, () => this.#enter(header, false));
    else if (type === 'read' || type === 'hashes') {
      const turn = this.#reads.then(() => this.#drained());
      this.#reads = this.#run(id, () => turn.then(() => this.#answer(header, undefined)));
    } else void this.#run(id, () => this.#answer(header, bytes));
  }

  /** Resolves when the send buffer has room for a chunk. Throws if the connection closes first. */
  async #drained(): Promise<void> {
    for (let looks = 0; !this.#isClosed; looks++) {
      if (this.#connection.bufferedBytes < UNSENT_BYTES_MAX) return;
      await pause(backoffMs(looks, DRAIN_MS_MIN, DRAIN_MS_MAX));
    }
    throw new HearsayError('FileUnavailable', 'The connection has closed.');
  }

  /** Sends the answer that `work` returns, or its error. Never rejects. */
  async #run(id: number, work: () => Promise<Uint8Array>): Promise<void> {
    this.#requestCount++;
    const answer = await work().catch((error: unknown) => encodeFileMessage({ id, ...this.#refusalFor(error) }));
    if (this.#requestCount-- > REQUESTS_MAX) this.#parts.extraRequests.release(1);
    this.#connection.send(answer);
    this.#endIfIdle();
  }

  #refusalFor(error: unknown): FileHeader {
    if (error instanceof HearsayError) {
      const { code, message, facts } = error;
      return { code, message, ...(/^(WriteRefused|Quorum)/.test(code) && { facts }) };
    }
    this.#parts.logger.error({ reason: (error as Error).stack }, 'cannot answer a file request');
    return { code: 'InternalError', message: 'The request could not be handled.' };
  }

  // ---------------------------------------------------------------- naming a space

  /** The rights come first, so that a leaf learns nothing about a space that it may not use. */
  async #enter({ space, holder }: FileHeader, isRelayed: boolean): Promise<Uint8Array> {
    this.#isFirst = false;
    this.#contentsFor = undefined;
    // A tunnel opens within a call to `Spaces`, which must return before it is called again.
    await Promise.resolve();
    checkSpaceName(space as string);
    const spaces = this.#parts.spaces();
    const visit: FileVisit = {
      space: space as string,
      address: this.#connection.remote,
      signal: this.#ended.signal,
      close: (code, reason) => this.close(code, reason),
    };
    if (this.#grant !== undefined && !isRelayed) this.#grant = await spaces.rightsOf(this.#grant, visit);
    if (spaces.isHere(visit.space)) {
      this.#contentsFor = await spaces.attach(visit, this.#grant);
      return encodeFileMessage({ id: SPACE_REQUEST_ID, ...(!isRelayed && OFFER) });
    }
    if (isRelayed) throw this.#moved();
    const [tunnel, answer] = await spaces.tunnel(visit, this.#grant, holder);
    // The holder counts requests and watches for silence from here on.
    clearTimeout(this.#silence);
    if (this.#isClosed) tunnel.close('Lost', 'The relayed leaf has disconnected.');
    else relay(this.#connection, tunnel, () => this.#closed());
    return answer;
  }

  /** Closes the connection, so that the leaf opens one that leads to a holder. */
  #moved(): HearsayError {
    const error = new HearsayError('HoldersChanged', 'This member does not serve the space now. Connect again.');
    this.close(error.code, error.message);
    return error;
  }

  // ---------------------------------------------------------------- requests

  async #answer(header: FileHeader, bytes: Uint8Array | undefined): Promise<Uint8Array> {
    if (this.#contentsFor === undefined) throw new HearsayError('InvalidRequest', 'The space is not open.');
    const request = this.#admit(header);
    // The message of a tunnel arrives within a call to `Spaces`.
    await Promise.resolve();
    const contents = this.#contentsFor(request);
    if (contents === undefined) throw this.#moved();
    const { bytes: payload, ...answer } = await contents.ask(request, bytes, this.#grant ?? null);
    return encodeFileMessage({ id: header['id'], ...answer }, payload);
  }

  /** Throws `InvalidRequest`, `NotPermitted`, `TokenExpired` or `TokenRevoked`. */
  #admit(header: FileHeader): FileRequest {
    const grant = this.#grant;
    const request = requestIn(header);
    if (request === undefined) throw new HearsayError('InvalidRequest', 'Invalid or unknown file request.');
    if (grant === undefined) return request;
    const refusal = this.#parts.refusalOf(grant);
    if (refusal !== undefined) throw refusal;
    const isRead = ['hashes', 'read', 'current', 'missing'].includes(request.type);
    const prefixes = isRead ? prefixesOf(grant) : writableOf(grant);
    const ids = [request, ...(request.type === 'keep' || request.type === 'missing' ? (request.others ?? []) : [])];
    if (ids.every(({ key }) => coversKey(prefixes, key))) return request;
    throw new HearsayError('NotPermitted', "The user's rights are read-only or do not cover the key.");
  }
}

function decoded(message: Uint8Array): ReturnType<typeof decodeFileMessage> | undefined {
  try {
    return decodeFileMessage(message);
  } catch {
    return undefined;
  }
}
