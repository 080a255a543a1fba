/**
 * A member's open connections, each with the key that authenticated it. They close when that key is dropped. Their
 * notices (transport/sealed.ts) carry what a rotation needs:
 *
 *     member ─▶ leaf      the secret of its token under the current key, if it has proved an older one
 *     leaf ─▶ member      that secret again, once it is on the leaf's disk
 *     member ◀▶ member    the requests and answers of rotation.ts
 *
 * A connection whose peer is known to have the new key moves to that key, and so stays open. For a link between members,
 * both ends report its handshake hash. A party in the middle would cause two different hashes.
 */
import { isOld, type Ring } from '../../core/cluster/key-rotation.ts';
import { hex } from '../../core/protocol/terms.ts';
import { secretFor } from '../../platform/auth/issuer.ts';
import type { ClusterKey } from '../../platform/auth/key.ts';
import { nodePrimitives } from '../../platform/auth/node-primitives.ts';
import type { TokenClaims } from '../../platform/auth/token.ts';
import type { SealedConnection } from '../../platform/transport/sealed.ts';
import type { TokenUses } from './token-uses.ts';

/** They must fit into one message. Any further link closes when its key is retired. */
const HASHES_MAX = 1_000;

interface Keys {
  readonly ring: Ring;
  readonly current: ClusterKey;
  readonly uses: TokenUses;
  has(id: string): boolean;
  onToken(claims: TokenClaims, key: string, isSeen: boolean): void;
  proved(claims: TokenClaims, key: string): void;
}

export class KeyConnections {
  /** Receives the notices of members. */
  onNotice: (connection: SealedConnection, bytes: Uint8Array) => void = () => {};
  onEnd: (connection: SealedConnection) => void = () => {};
  readonly #keys: Keys;
  /** The id of each one's key. */
  readonly #open = new Map<SealedConnection, string>();

  constructor(keys: Keys) {
    this.#keys = keys;
  }

  /** Call for every connection that a key has authenticated, before it is used. */
  add(connection: SealedConnection): void {
    const { proven, session } = connection;
    this.#open.set(connection, hex(session.keyTag as Uint8Array));
    connection.onEnd = () => {
      this.#open.delete(connection);
      this.onEnd(connection);
    };
    connection.onNotice = (bytes) =>
      proven.kind === 'member' ? this.onNotice(connection, bytes) : this.#kept(connection, proven.claims, bytes);
    // The key may have been dropped during the handshake.
    this.#review(connection, true);
  }

  /** `isSwitch`: the current key has changed. */
  keysChanged(isSwitch: boolean): void {
    for (const connection of this.#open.keys()) this.#review(connection, isSwitch);
  }

  #review(connection: SealedConnection, mayExchange: boolean): void {
    const { ring, current, uses } = this.#keys;
    const id = this.#open.get(connection) as string;
    // With this code, every kind of peer dials again. It then succeeds, or learns `WrongKey`.
    if (!this.#keys.has(id)) return connection.close('Lost', 'the cluster key of this connection has ended');
    const { proven } = connection;
    if (proven.kind !== 'leaf' || !mayExchange) return;
    this.#keys.proved(proven.claims, id);
    if (ring.keys[0]?.id === ring.current) return;
    uses.note('device', proven.claims, isOld(ring, id));
    if (!isOld(ring, id)) return;
    // The device may save the secret even if its confirmation is lost.
    this.#keys.onToken(proven.claims, current.id, false);
    connection.sendNotice(secretFor(current, proven.claims));
  }

  #kept(connection: SealedConnection, claims: TokenClaims, secret: Uint8Array): void {
    const { ring, current, uses } = this.#keys;
    if (!isOld(ring, this.#open.get(connection) ?? '')) return;
    if (!nodePrimitives.isEqual(secret, secretFor(current, claims))) return;
    this.#open.set(connection, current.id);
    uses.note('device', claims, false);
    this.#keys.proved(claims, current.id);
  }

  /** The newest connection to a member. */
  to(node: string): SealedConnection | undefined {
    return [...this.#open.keys()].findLast(({ proven }) => proven.kind === 'member' && hex(proven.node) === node);
  }

  /** The handshake hashes of the connections to members. */
  hashes(): string[] {
    return [...this.#open.keys()]
      .filter(({ proven }) => proven.kind === 'member')
      .slice(0, HASHES_MAX)
      .map(hashOf);
  }

  /** Moves the connections with these hashes from an old key to the current one. */
  vouchFor(hashes: readonly string[]): void {
    const vouched = new Set(hashes);
    for (const [connection, id] of this.#open)
      if (isOld(this.#keys.ring, id) && vouched.has(hashOf(connection)))
        this.#open.set(connection, this.#keys.current.id);
  }
}

const hashOf = ({ session }: SealedConnection): string => hex(session.hash.subarray(0, 16));
