/**
 * A leaf's side of the minimum app version (version-gate.ts). It states the leaf's version on each link, and finds out
 * whether members demand a newer one.
 *
 * A member demands an update by closing the connection with its minimum version in the reason (app-version.ts). It has
 * accepted the leaf once it sends any message. A demand lasts until a member accepts the leaf, so it outlasts a loss of
 * the network. `required` hides the demand while another member still syncs with the leaf, as during a rolling restart.
 */
import { minimumIn, statingVersion } from '../../platform/transport/app-version.ts';
import type { Connection, DialOnce } from '../../platform/transport/contract.ts';

/** Why this app must be updated. Its reads and writes keep working. */
export interface UpdateRequired {
  /**
   * - `member`: members turn this version away. Its writes stay on the device, and the newer version sends them.
   * - `tab`: another tab has opened the store with a newer version of the app or of hearsay.
   */
  readonly reason: 'member' | 'tab';
  /** The member's minimum, or the other tab's version. */
  readonly appVersion: number;
}

export class AppUpdate {
  readonly #appVersion: number | undefined;
  readonly #changed: () => void;
  /** The open connections on which a member has sent something. */
  readonly #accepted = new Set<Connection>();
  /** The minimum version that a member last demanded. Undefined if a member has accepted the leaf since. */
  #minimum: number | undefined;

  /** `changed` is called when `required` may have changed, and whenever a connection closes while it is set. */
  constructor(appVersion: number | undefined, changed: () => void) {
    this.#appVersion = appVersion;
    this.#changed = changed;
  }

  get required(): UpdateRequired | undefined {
    if (this.#minimum === undefined || this.#accepted.size > 0) return undefined;
    return { reason: 'member', appVersion: this.#minimum };
  }

  /** Wraps the function that opens authenticated connections. */
  dialling(dial: DialOnce): DialOnce {
    return (url, opened, failed) => {
      // In a cluster without a key, a peer that states no version may be a member, so it is sent a hello before it is
      // turned away. That message would clear the demand on each retry. After a demand, a leaf without a version
      // therefore states version 0, and is turned away before any message.
      const stated = this.#appVersion ?? (this.#minimum === undefined ? undefined : 0);
      const follow = (connection: Connection): void => {
        opened(connection);
        this.#follow(connection);
      };
      return statingVersion(dial, stated)(url, follow, failed);
    };
  }

  #follow(connection: Connection): void {
    const { onMessage, onClose } = connection;
    connection.onMessage = (bytes) => {
      if (!this.#accepted.has(connection)) this.#accept(connection);
      onMessage(bytes);
    };
    connection.onClose = (code, reason) => {
      this.#accepted.delete(connection);
      this.#minimum = minimumIn(reason) ?? this.#minimum;
      onClose(code, reason);
      if (this.required !== undefined) this.#changed();
    };
  }

  #accept(connection: Connection): void {
    const wasRequired = this.required !== undefined;
    this.#accepted.add(connection);
    this.#minimum = undefined;
    if (wasRequired) this.#changed();
  }
}
