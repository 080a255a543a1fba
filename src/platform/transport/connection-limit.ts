/**
 * Shares a port's sync connections among users (cluster/fair-share.ts), in a cluster with a key.
 *
 * The user is known only after the handshake, so a full port must still accept connections. It has spare room for them.
 * When that is used up too, the oldest handshake of the address with the most handshakes is closed. Members use the
 * spare room as well, so leaves cannot keep them out.
 */
import { FairShare } from '../../core/cluster/fair-share.ts';
import { MEMBERS_MAX } from '../../core/cluster/membership.ts';
import type { Connection } from './contract.ts';

/** The spare room is a tenth of the limit, and at least this. Members have further room. */
const SPARE_MIN = 64;

export const TOO_MANY = ['Refused', 'Too many connections.'] as const;

export class ConnectionLimit {
  readonly #spare: number;
  readonly #refused: () => void;
  readonly #leaves: FairShare;
  readonly #handshakes = new FairShare(0);

  /** `refused` is called for each leaf that is refused or loses its connection. */
  constructor(limit: number, refused: () => void) {
    this.#refused = refused;
    this.#leaves = new FairShare(limit);
    this.#spare = Math.max(SPARE_MIN, Math.ceil(limit / 10));
  }

  /** The limit for the transport. It also counts the connections that are closing, and those of members. */
  get socketsMax(): number {
    return this.#leaves.limit + 2 * this.#spare + MEMBERS_MAX;
  }

  /** Takes ownership of a new connection, and returns it with `admit`. */
  count(inner: Connection): Connection {
    let claim = this.#handshakes.claim(hostOf(inner), () => inner.close(...TOO_MANY));
    const outer: Connection = {
      remote: inner.remote,
      get bufferedBytes() {
        return inner.bufferedBytes;
      },
      onMessage: () => {},
      onClose: () => {},
      send: (bytes) => inner.send(bytes),
      close: (code, reason) => {
        claim.release();
        inner.close(code, reason);
      },
      admit: (user, revoke) => {
        claim.release();
        if (user === null) return true;
        claim = this.#leaves.claim(user, () => {
          this.#refused();
          revoke();
        });
        const isAdmitted = claim.take();
        if (!isAdmitted) this.#refused();
        return isAdmitted;
      },
    };
    inner.onMessage = (bytes) => outer.onMessage(bytes);
    inner.onProgress = () => outer.onProgress?.();
    inner.onClose = (code, reason) => {
      claim.release();
      outer.onClose(code, reason);
    };
    claim.add();
    this.#handshakes.limit = this.#leaves.limit - this.#leaves.used + this.#spare;
    this.#handshakes.trim();
    return outer;
  }
}

/** The peer's address without its port. */
export const hostOf = ({ remote }: Connection): string => remote.replace(/:\d+$/, '');
