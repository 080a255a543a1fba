/**
 * Admits the connections of leaves that bypass the default space's replica: those for files, agreement and named spaces.
 * They pass the same handshake as a sync link. The server then checks the token again with `refusalOf`.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { refusalOf, type TokenCheck } from '../../platform/auth/issuer.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import { isRevoked } from '../../core/cluster/revocations.ts';
import { unhex } from '../../core/protocol/terms.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import { SealListener } from '../../platform/transport/seal.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Logger } from '../node/logger.ts';
import type { Node } from '../node/node.ts';
import { provenOf } from './proven.ts';

/** Takes ownership of an admitted connection. `grant` is undefined if the leaf needed no token. */
type Serve = (connection: Connection, grant: Grant | undefined) => void;

export class LeafAdmission {
  readonly #isRevoked: TokenCheck['isRevoked'];
  readonly #opened: (connection: Connection) => void;
  /** Null without a cluster key. */
  readonly #listener: SealListener | null;

  constructor(node: Node, keyring: Keyring | null, logger: Logger, serve: Serve) {
    const { engine } = node.subject();
    this.#isRevoked = (_, token) => isRevoked(engine, token);
    this.#opened = (connection) => serve(connection, provenOf(connection)?.grant);
    this.#listener =
      keyring &&
      new SealListener({
        key: () => keyring.all(),
        self: () => ({ node: unhex(node.id), cluster: unhex(node.cluster ?? '') }),
        isRevoked: this.#isRevoked,
        nowMs: Date.now,
        opened: (connection) => {
          keyring.connections.add(connection);
          this.#opened(connection);
        },
        refused: (error) => logger.warn({ code: error.code, ...error.facts }, error.message),
      });
  }

  /** Takes ownership of the connection. A channel is proven already, by the link that carries it. */
  accept(connection: Connection): void {
    if (this.#listener === null || 'proven' in connection) this.#opened(connection);
    else this.#listener.accept(connection);
  }

  /** Returns an error if the token has expired or was revoked. */
  refusalOf(grant: Grant): HearsayError | undefined {
    try {
      return refusalOf(grant, { isRevoked: this.#isRevoked, nowMs: Date.now() });
    } catch (error) {
      // A revocation that cannot be read must refuse the request, not crash the node.
      if (error instanceof HearsayError) return error;
      throw error;
    }
  }

  /** Closes the connections that are still in the handshake. */
  close(): void {
    this.#listener?.close();
  }
}
