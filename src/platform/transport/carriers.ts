/**
 * Lets the named spaces of a device share their feature connections (member-dial.ts). A *carrier* is a connection that holds
 * only channels (channels.ts), and a space's feature connection is one of them. There is one carrier per member, feature and
 * token. It opens with its first channel, and closes with its last.
 *
 * The sync link does not carry them, for three reasons. On a slow network, a chunk of a file would hold up writes and
 * heartbeats. The link closes on each new token, while a lock's request may be open. A follower tab has no link.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { CARRIER_QUERY, CARRIER_WINDOW_BYTES, Channels } from './channels.ts';
import type { Connection, Dial, DialOnce } from './contract.ts';
import { withQuery } from './member-dial.ts';

/** One space's use of a carrier, from its dial until its channel has closed. */
interface User {
  readonly node: Uint8Array;
  readonly opened: (connection: Connection) => void;
  readonly failed: (error: Error) => void;
}

export class Carriers {
  readonly #current = new Map<string, Carrier>();

  /** Returns a dial for the space whose id is `node`. `dial` opens a carrier, with the token that `tokenId` identifies. */
  share(dial: DialOnce, tokenId: string, node: Uint8Array): DialOnce {
    return (url, opened, failed) => {
      const key = `${tokenId} ${url}`;
      const retire = (): void => void (this.#current.get(key) === carrier && this.#current.delete(key));
      const carrier: Carrier = this.#current.get(key) ?? new Carrier(dial, url, retire);
      this.#current.set(key, carrier);
      return carrier.add({ node, opened, failed });
    };
  }
}

class Carrier {
  readonly #query: string;
  readonly #retire: () => void;
  readonly #attempt: Dial;
  /** The users that have no channel yet. */
  readonly #waiting = new Set<User>();
  #open: { readonly connection: Connection; readonly channels: Channels } | undefined;

  constructor(dial: DialOnce, url: string, retire: () => void) {
    this.#query = url.slice(url.indexOf('?') + 1);
    this.#retire = retire;
    this.#attempt = dial(
      withQuery(url, CARRIER_QUERY),
      (connection) => this.#opened(connection),
      (error) => this.#failed(error),
    );
  }

  add(user: User): Dial {
    this.#waiting.add(user);
    queueMicrotask(() => this.#serve());
    return { cancel: () => void (this.#waiting.delete(user) && this.#left(false)) };
  }

  #opened(connection: Connection): void {
    connection.onMessage = () => connection.close('Malformed', 'This connection carries only channels.');
    connection.onClose = (code, reason) => this.#failed(new HearsayError(code, reason));
    const closed = (code: string): void => this.#left(code === 'Silence');
    this.#open = { connection, channels: new Channels(connection, { windowBytes: CARRIER_WINDOW_BYTES, closed }) };
    this.#serve();
  }

  #serve(): void {
    if (this.#open === undefined) return;
    for (const user of this.#waiting) {
      const channel = this.#open.channels.open(user.node, this.#query);
      this.#waiting.delete(user);
      user.opened(channel);
    }
  }

  #failed(error: Error): void {
    this.#retire();
    for (const user of this.#waiting) {
      this.#waiting.delete(user);
      user.failed(error);
    }
  }

  /** A silent carrier may be dead. It closes for all users, or their retries would keep it open for good. */
  #left(isSilent: boolean): void {
    if (!isSilent && this.#waiting.size + (this.#open?.channels.count ?? 0) > 0) return;
    this.#retire();
    this.#attempt.cancel();
    if (isSilent) this.#open?.connection.close('Silence', 'The member does not answer.');
    else this.#open?.connection.close('Closing', 'No space uses the connection.');
  }
}
