/**
 * Lets the named spaces of a leaf use the connections of its store. The store's mesh chooses, dials and authenticates
 * the members. Each open space gets a `Network` that only opens channels inside those links (channel-network.ts).
 *
 * A page loads this file on demand.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { ASK_AGAIN, DOUBT_QUERY, type Loss, LOST_QUERY, NAMES_MAX } from '../../../core/protocol/lost-spaces.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import { openChannel } from '../../mesh/channel-dial.ts';
import type { Mesh } from '../../mesh/mesh.ts';
import type { Network, NetworkOptions } from '../../mesh/network.ts';
import { askLost } from './ask-lost.ts';
import { ChannelNetwork } from './channel-network.ts';

const ANSWER_MS = 60_000;
/** The node id for a channel that concerns no single space. Such a channel depends only on the token. */
const NOBODY = '0'.repeat(32);

export class SharedNetwork {
  readonly #store: Network;
  readonly #mesh: Mesh;
  readonly #spaces = new Set<ChannelNetwork>();
  readonly #listeners = new Set<() => void>();

  /** Make one per store. `store` is the network of its default space. */
  constructor(store: Network) {
    if (store.mesh === undefined) throw new TypeError('Only the network of a store can be shared.');
    this.#store = store;
    this.#mesh = store.mesh;
    let [oldest] = this.#mesh.dialled;
    this.#mesh.onDialled = () => {
      // After a new token, the first new link may open before the last old one has ended.
      const { dialled } = this.#mesh;
      const isFirst = oldest === undefined || !dialled.has(oldest);
      if (isFirst) [oldest] = dialled;
      // The mesh reports a link while the default space's replica is still handling its hello.
      queueMicrotask(() => {
        for (const space of this.#spaces) space.redial();
        if (isFirst) for (const listener of this.#listeners) listener();
      });
    };
  }

  /** Returns the network of one space. Pass it to `SpaceLeaf.network`. */
  create(options: NetworkOptions): Network {
    return new ChannelNetwork(options, { store: this.#store, mesh: this.#mesh, running: this.#spaces });
  }

  /** Calls `listener` when the app pauses or resumes sync. It replaces an earlier one. */
  onPause(listener: () => void): void {
    this.#mesh.onPause = listener;
  }

  /** Calls `listener` at once if the store has a link, and for a new link if its oldest one has ended since the last call. */
  onLinked(listener: () => void): () => void {
    this.#listeners.add(listener);
    if (this.#mesh.dialled.size > 0) listener();
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Calls `listener` when a member says that the user's rights may have changed, or the link to that member ends. It does
   * so at most once. Returns a function that stops it, or undefined if no member can be asked.
   */
  onDoubt(listener: () => void): (() => void) | undefined {
    const channel = this.channel(DOUBT_QUERY);
    if (channel === undefined) return undefined;
    channel.onClose = (code) => void ((code === ASK_AGAIN || code === 'Lost' || code === 'Closing') && listener());
    return () => {
      channel.onClose = () => {};
      channel.close('Closing', 'The leaf has stopped waiting.');
    };
  }

  /** Opens a channel that concerns no single space. Returns undefined if no member is connected. */
  channel(query: string): Connection | undefined {
    const link = [...this.#mesh.dialled].at(-1);
    return link && openChannel(link, NOBODY, query);
  }

  /**
   * Asks one member which of these spaces the user may no longer read, and which were deleted. Each loss is certain,
   * except `Partial`. Rejects with `Unreachable` if no member is connected, or it does not answer.
   */
  async lostSpaces(names: readonly string[]): Promise<Map<string, Loss>> {
    const losses = new Map<string, Loss>();
    for (let at = 0; at < names.length; at += NAMES_MAX) {
      const channel = this.channel(LOST_QUERY);
      if (channel === undefined) throw new HearsayError('Unreachable', 'No member can say which spaces are lost.');
      const answer = await askLost(channel, names.slice(at, at + NAMES_MAX), ANSWER_MS);
      for (const [name, loss] of answer) losses.set(name, loss);
    }
    return losses;
  }
}
