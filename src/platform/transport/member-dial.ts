/**
 * Opens a leaf's feature connections, which carry files or agreement. They go to the members that the leaf's store
 * knows, at the sync URL. A query in the URL names the feature.
 */
import type { Connection, Dial, DialOnce } from './contract.ts';

/** A peer in the status of a store. */
export interface MemberTarget {
  readonly node: string | null;
  readonly state: string;
  readonly addresses: readonly string[];
}

export interface MemberRoute {
  /** The member's id. */
  readonly node: string;
  /** Its sync URL. */
  readonly url: string;
  /** Whether the store has a link to it. */
  readonly isLinked: boolean;
}

/** Leaves out the members whose id or address is unknown. */
export const routesTo = (targets: readonly MemberTarget[]): MemberRoute[] =>
  targets.flatMap(({ node, state, addresses: [url] }) =>
    node !== null && url !== undefined ? [{ node, url, isLinked: state === 'linked' }] : [],
  );

export const withQuery = (url: string, query: string): string => `${url}${url.includes('?') ? '&' : '?'}${query}`;

export interface MemberDialParts extends Pick<MemberRoute, 'node' | 'url'> {
  /** Resolves when the leaf's token is at hand. */
  readonly dial: Promise<DialOnce>;
  /** Whether a node other than `node` may answer. A load balancer leads each connection to any member. */
  readonly isMember?: (node: unknown) => boolean;
}

/** One attempt to connect, and the connection that it opens. It can be closed at any stage. */
export class MemberDial {
  #attempt: Dial | undefined;
  #connection: Connection | undefined;
  #isClosed = false;

  /** Calls `opened` or `failed`, asynchronously. `opened` must set the connection's callbacks. */
  constructor(
    { url, dial }: MemberDialParts,
    query: string,
    opened: (connection: Connection) => void,
    failed: (error: Error) => void,
  ) {
    const keep = (connection: Connection): void => opened((this.#connection = connection));
    dial
      .then((dialOnce) => {
        if (!this.#isClosed) this.#attempt = dialOnce(withQuery(url, query), keep, failed);
      })
      .catch(failed);
  }

  /** Bytes passed to `send` that are still queued. */
  get bufferedBytes(): number {
    return this.#connection?.bufferedBytes ?? 0;
  }

  /** Does nothing unless the connection is open. */
  send(bytes: Uint8Array): void {
    this.#connection?.send(bytes);
  }

  /** `isSilent`: the member has not answered in time. */
  close(reason: string, isSilent: boolean): void {
    this.#isClosed = true;
    this.#attempt?.cancel();
    this.#connection?.close(isSilent ? 'Silence' : 'Closing', reason);
  }
}
