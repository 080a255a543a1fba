/**
 * Keeps one named space of a leaf connected through the links of its store (shared-network.ts).
 *
 * One channel is enough. The member at its end holds the space or relays to a holder, and that holder asks the others
 * for a quorum. The space prefers a link to a holder, and tries the links in turn after a failure.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { Connection, Dial, DialOnce } from '../../../platform/transport/contract.ts';
import { ended, NEVER_DIALLED, opened, REDIAL_CAP_MS } from '../../../platform/transport/redial.ts';
import { provenOf } from '../../leaves/proven.ts';
import { channelDial } from '../../mesh/channel-dial.ts';
import { LATE_DIAL_MS } from '../../mesh/dialler.ts';
import type { DialledLink, Mesh } from '../../mesh/mesh.ts';
import type { Network, NetworkOptions, PeersStatus } from '../../mesh/network.ts';
import { type Node, now } from '../../node/node.ts';

export interface SharedParts {
  readonly store: Network;
  readonly mesh: Mesh;
  /** The networks that are told of new links. */
  readonly running: Set<ChannelNetwork>;
}

/** The connection of the space, or an attempt to make it. */
interface Route {
  readonly link: DialledLink;
  readonly dial: Dial;
  /** The attempt's time limit. */
  readonly timer: Timer;
}

export class ChannelNetwork implements Network {
  readonly #options: NetworkOptions;
  readonly #shared: SharedParts;
  #route: Route | undefined;
  /** When the space last lost a route through each link. */
  readonly #endedMs = new WeakMap<DialledLink, number>();
  #redial = NEVER_DIALLED;
  /** Set while the space backs off. */
  #pause: Timer | undefined;

  constructor(options: NetworkOptions, shared: SharedParts) {
    this.#options = options;
    this.#shared = shared;
  }

  start(): void {
    this.#shared.running.add(this);
    this.#connect();
  }

  redial(): void {
    clearTimeout(this.#pause);
    this.#pause = undefined;
    this.#connect();
  }

  #connect(): void {
    if (!this.#shared.running.has(this) || this.#pause !== undefined || this.#route !== undefined) return;
    const link = this.#choose();
    if (link === undefined) return;
    const { node, wrapDial = (dial) => dial } = this.#options;
    const dial = wrapDial(channelDial(link, () => node.id));
    const route: Route = {
      link,
      dial: dial(
        link.url,
        (connection) => this.#opened(route, connection),
        (error) => this.#ended(route, (error as HearsayError).code),
      ),
      timer: idle(setTimeout(() => this.#ended(route, 'Silence'), LATE_DIAL_MS)),
    };
    this.#route = route;
  }

  /** The random order spreads the spaces over their holders. */
  #choose(): DialledLink | undefined {
    const holders = new Set(this.#options.node.members().map(({ node }) => node));
    const ranked = [...this.#shared.mesh.dialled].map((link) => ({
      link,
      endedMs: this.#endedMs.get(link) ?? 0,
      rank: Number(!holders.has(link.node)) + Math.random(),
    }));
    return ranked.sort((one, other) => one.endedMs - other.endedMs || one.rank - other.rank)[0]?.link;
  }

  #opened(route: Route, connection: Connection): void {
    clearTimeout(route.timer);
    const id = this.#options.node.connect(connection, {
      isDialer: true,
      proven: provenOf(connection),
      identified: () => void (this.#redial = opened(this.#redial, now().monoMs)),
    });
    if (id === undefined) return;
    const { onClose } = connection;
    connection.onClose = (code, reason) => {
      onClose(code, reason);
      this.#ended(route, code);
    };
  }

  #ended(route: Route, code: string): void {
    if (route !== this.#route) return;
    const { link } = route;
    const { monoMs } = now();
    this.#route = undefined;
    this.#endedMs.set(link, monoMs);
    route.dial.cancel();
    clearTimeout(route.timer);
    const capMs = REDIAL_CAP_MS[this.#options.config.isWan ? 'wan' : 'lan'];
    const { redial, delayMs } = ended(this.#redial, monoMs, Math.random(), code, capMs);
    // If the store's link has ended, the failure is not this space's, and another link may work at once.
    const isOwnFailure = this.#shared.mesh.dialled.has(link);
    if (isOwnFailure) this.#redial = redial;
    clearTimeout(this.#pause);
    this.#pause = idle(setTimeout(() => this.redial(), isOwnFailure ? delayMs : 0));
  }

  async stop(): Promise<void> {
    this.#shared.running.delete(this);
    clearTimeout(this.#pause);
    this.#route?.dial.cancel();
    clearTimeout(this.#route?.timer);
    this.#route = undefined;
  }

  // ---------------------------------------------------------------- what the store does for all its spaces

  join(url: string): void {
    this.#shared.store.join(url);
  }

  dialAs(node: Node): DialOnce {
    return this.#shared.store.dialAs(node);
  }

  status(): PeersStatus {
    return this.#shared.store.status();
  }

  membersChanged(): void {}

  suspected(): void {}

  async listening(): Promise<never> {
    throw new HearsayError('InvalidOption', 'A space cannot listen.', { option: 'listen' });
  }

  async joinSwarm(): Promise<never> {
    throw new HearsayError('InvalidOption', 'A space cannot join a swarm.', { option: 'swarm' });
  }
}
