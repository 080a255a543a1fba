/**
 * Serves the file connections of leaves on a member (src/core/protocol/files.ts).
 *
 * The member sends its node id first. It then checks each request against the leaf's token, including its expiry and
 * revocation, so a connection cannot outlive its rights. The connection of a user token is also closed when the token
 * ends, so that the leaf reconnects with its renewed token.
 */
import { HearsayError } from '../../../crdts/error.ts';
import type { ClusterKey } from '../../platform/auth/key.ts';
import { type Grant, writableOf } from '../../core/cluster/grants.ts';
import {
  decodeFileMessage,
  encodeFileMessage,
  type FileHeader,
  type FileRequest,
  REQUESTS_MAX,
  requestIn,
} from '../../core/protocol/files.ts';
import { idle } from '../../platform/system/timers.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import type { FileContents } from './contents.ts';
import { FeatureServer, type FeatureSession } from '../leaves/feature-server.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';

/** Each connection holds at most 1 MiB. A leaf closes its connection a few seconds after a transfer. */
const CONNECTIONS_MAX = 256;
/** A connection without a request for this long is closed. One chunk takes 32 s at 16 kbit/s. */
const SILENCE_MS = 90_000;
/** The interval between checks of the user token of an idle connection. */
const TOKEN_CHECK_MS = 1_000;

export class FileServer extends FeatureServer {
  readonly #node: Node;
  readonly #contents: FileContents;
  readonly #logger: Logger;

  constructor(node: Node, contents: FileContents, key: ClusterKey | null, logger: Logger) {
    super(node, key, logger, {
      connectionsMax: CONNECTIONS_MAX,
      tooMany: 'Too many file transfers.',
      open: (connection, grant, ended) => this.#open(connection, grant, ended),
    });
    this.#node = node;
    this.#contents = contents;
    this.#logger = logger;
  }

  /** The session ends when the connection is closed and its requests have finished, because those hold memory too. */
  #open(connection: Connection, grant: Grant | undefined, ended: () => void): FeatureSession {
    const silence = idle(setTimeout(() => connection.close('Silence', 'No file request arrived.'), SILENCE_MS));
    const closeIfEnded = (): boolean => {
      const refusal = grant?.user === undefined ? undefined : this.refusalOf(grant);
      if (refusal !== undefined) connection.close(refusal.code, refusal.message);
      return refusal !== undefined;
    };
    const checks = grant?.user === undefined ? undefined : idle(setInterval(closeIfEnded, TOKEN_CHECK_MS));
    let requestCount = 0;
    let isClosed = false;
    const release = (): void => {
      if (requestCount === 0 && isClosed) ended();
    };
    connection.onClose = () => {
      clearTimeout(silence);
      clearInterval(checks);
      isClosed = true;
      release();
    };
    connection.onMessage = (message) => {
      if (closeIfEnded()) return;
      silence.refresh();
      if (requestCount >= REQUESTS_MAX) return connection.close('TooManyRequests', 'Too many open file requests.');
      requestCount++;
      void this.#answer(message, grant).then((answer) => {
        requestCount--;
        if (answer === null) connection.close('Malformed', 'Not a file message.');
        else connection.send(answer);
        release();
      });
    };
    connection.send(encodeFileMessage({ node: this.#node.id }));
    return { close: (code, reason) => connection.close(code, reason) };
  }

  /** Never rejects. Returns null if the message is malformed. */
  async #answer(message: Uint8Array, grant: Grant | undefined): Promise<Uint8Array | null> {
    let id: number | undefined;
    try {
      const { header, bytes } = decodeFileMessage(message);
      if (typeof header['id'] !== 'number') return null;
      id = header['id'];
      const { bytes: payload, ...answer } = await this.#contents.ask(this.#admit(header, grant), bytes, grant ?? null);
      return encodeFileMessage({ id, ...answer }, payload);
    } catch (error) {
      if (id === undefined) return null;
      if (error instanceof HearsayError) {
        const { code, message, facts } = error;
        return encodeFileMessage({ id, code, message, ...(code === 'WriteRefused' && { facts }) });
      }
      this.#logger.error({ reason: (error as Error).stack }, 'cannot answer a file request');
      return encodeFileMessage({ id, code: 'InternalError', message: 'The request could not be handled.' });
    }
  }

  /** Throws `InvalidRequest`, `NotPermitted`, `TokenExpired` or `TokenRevoked`. */
  #admit(header: FileHeader, grant: Grant | undefined): FileRequest {
    const request = requestIn(header);
    if (request === undefined) throw new HearsayError('InvalidRequest', 'Invalid or unknown file request.');
    if (grant === undefined) return request;
    const refusal = this.refusalOf(grant);
    if (refusal !== undefined) throw refusal;
    const isRead = request.type === 'hashes' || request.type === 'read' || request.type === 'current';
    const prefixes = isRead ? grant.prefixes : writableOf(grant);
    const ids = [request, ...(request.type === 'keep' ? (request.others ?? []) : [])];
    if (ids.every(({ key }) => prefixes.some((prefix) => key.startsWith(prefix)))) return request;
    throw new HearsayError('NotPermitted', "This leaf's token is read-only or does not cover the key.");
  }
}
