/**
 * Keeps a page connected, by running a leaf's mesh (mesh/mesh.ts) over the browser's WebSockets.
 *
 * Browsers freeze background pages and drop their connections. Network and visibility events are treated only as hints
 * to dial immediately. Only dialling shows whether a node is reachable.
 */
import type { Connection, DialOnce } from '../../platform/transport/contract.ts';
import { REDIAL_CAP_MS } from '../../platform/transport/redial.ts';
import { isCurrent } from '../../core/cluster/membership.ts';
import { LATE_DIAL_MS } from '../../runtime/mesh/dialler.ts';
import { type Logger, silent } from '../../runtime/node/logger.ts';
import { Mesh, type MeshLink, type Refusal } from '../../runtime/mesh/mesh.ts';
import type { Network, NetworkOptions, PeersStatus } from '../../runtime/mesh/network.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { Config } from '../../runtime/options/options.ts';
import { provenOf } from '../../runtime/leaves/proven.ts';
import { notInBrowser } from '../config.ts';

/** Time limit for one connection attempt. */
const DIAL_TIMEOUT_MS = 10_000;

const HINTS = ['online', 'pageshow', 'visibilitychange'] as const;

/** For the refusals whose reason does not say what to do in a page. */
const REMEDIES: Readonly<Record<string, string>> = {
  OriginForbidden: '\nUse hearsay/vite, --serve, or --cors with a token.',
  ClusterMismatch: '\nOpen a store with another name.',
};

export interface PageNetworkOptions extends NetworkOptions {
  readonly dialAs: (node: Node) => DialOnce;
}

export class PageNetwork implements Network {
  readonly dialAs: Network['dialAs'];
  readonly #config: Config;
  readonly #node: Node;
  readonly mesh: Mesh;
  readonly #retryAll = (): void => this.mesh.kickAll();
  /** A store in memory ends with its page. Closing the replica hands its writer id back, and the store stays readable. */
  readonly #unload = (event: Event): void => {
    if (!(event as { persisted?: boolean }).persisted) this.#node.change((replica, at) => replica.close(at));
  };

  constructor({ config, node, dialAs, wrapDial }: PageNetworkOptions) {
    const dial = dialAs(node);
    this.dialAs = dialAs;
    this.#config = config;
    this.#node = node;
    this.mesh = new Mesh({
      self: () => node.id,
      role: config.role,
      dial: wrapDial?.(dial) ?? dial,
      accept: (connection, link) => this.#connect(connection, link),
      dialFailed: (peer) => node.dialFailed(peer),
      attemptFailed: (attempt) => {
        node.meter.failedDials++;
        config.logger.debug(attempt, 'node unreachable');
      },
      refused: (refusal) => report(refusal, config.logger),
      redialCapMs: REDIAL_CAP_MS[config.isWan ? 'wan' : 'lan'],
      dialTimeoutMs: DIAL_TIMEOUT_MS,
      lateDialMs: LATE_DIAL_MS,
      // The browser would block them as mixed content, or take a member's loopback address for the user's own machine.
      isTlsOnly: (globalThis as { location?: { protocol: string } }).location?.protocol === 'https:',
    });
  }

  start(): void {
    for (const url of this.#config.join) this.mesh.join(url);
    this.membersChanged();
    for (const hint of HINTS) globalThis.addEventListener?.(hint, this.#retryAll);
    if (this.#config.storage === 'memory') globalThis.addEventListener?.('pagehide', this.#unload);
  }

  #connect(connection: Connection, link: MeshLink): void {
    const proven = provenOf(connection);
    this.#node.connect(connection, {
      isDialer: true,
      proven,
      identified: (node) => link.identified(node),
    });
  }

  join(url: string): void {
    this.mesh.join(url);
  }

  redial(): void {
    this.#retryAll();
  }

  membersChanged(): void {
    const others = this.#node.members().filter((member) => member.node !== this.#node.id && isCurrent(member));
    this.mesh.setMembers(others);
  }

  suspected(peer: string, isSuspected: boolean): void {
    this.mesh.setSuspected(peer, isSuspected);
  }

  async listening(): Promise<never> {
    throw notInBrowser('listening', 'Pages cannot accept connections.');
  }

  async joinSwarm(): Promise<never> {
    throw notInBrowser('a swarm', 'Pages have only WebSockets.');
  }

  status(): PeersStatus {
    return { ...this.mesh.status(), refusedProofs: null, discovery: null, swarmConnections: null };
  }

  async stop(): Promise<void> {
    for (const hint of HINTS) globalThis.removeEventListener?.(hint, this.#retryAll);
    globalThis.removeEventListener?.('pagehide', this.#unload);
    this.mesh.stop();
  }
}

/** Without a logger of the app's own, a refusal goes to the console. Otherwise the page would just never sync. */
function report(refusal: Refusal, logger: Logger): void {
  const { addresses, reason, code } = refusal;
  logger.warn({ ...refusal }, 'node rejects this page until the cause is fixed');
  if (logger === silent) console.warn(`hearsay: ${addresses[0]} rejects this page. ${reason}${REMEDIES[code] ?? ''}`);
}
