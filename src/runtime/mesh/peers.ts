/**
 * Networking for a node on Node.js. It combines the mesh (mesh.ts: which nodes to dial, and when), the seal
 * (authentication and encryption), discovery (nodes on the LAN) and hyperswarm (nodes behind a NAT).
 *
 *     join URLs, the member list, announcements ──▶ mesh ──dial──▶ (seal) ──▶ node.connect
 *     the port, hyperswarm ──────────────────────────────accept──▶ (seal) ──▶ node.connect
 *     node id from the hello ──▶ mesh;   failed dials ──▶ failure detector;   suspects ──▶ mesh
 *
 * With a cluster key, every connection is encrypted. Without one, connections are unencrypted and the node listens only
 * on loopback (config.ts).
 */
import { isRevoked } from '../../core/cluster/revocations.ts';
import { unhex } from '../../core/protocol/terms.ts';
import type { Config } from '../options/options.ts';
import { listInterfaces, networkAddressesOf, ownUrls } from '../../platform/discovery/addresses.ts';
import type { Discovery, Sighting } from '../../platform/discovery/contract.ts';
import { type Machine, watchMachine } from '../../platform/discovery/machine.ts';
import { Seeker } from '../../platform/discovery/seeker.ts';
import { CertificateHosts } from '../../platform/transport/certificate-hosts.ts';
import type { Connection, DialOnce } from '../../platform/transport/contract.ts';
import type { joinSwarm } from '../../platform/transport/hyperswarm.ts';
import { REDIAL_CAP_MS } from '../../platform/transport/redial.ts';
import { SealListener, type SealSelf, sealAsDialer, sealedDial, unsealed } from '../../platform/transport/seal.ts';
import type { dialWebSocket } from '../../platform/transport/ws.ts';
import type { Keyring } from '../keys/keyring.ts';
import { KeyRotation } from '../keys/rotation.ts';
import { keepTokenKeyRecords } from '../keys/token-key-records.ts';
import type { Lanes } from './lanes.ts';
import { Arrivals } from './arrivals.ts';
import { LATE_DIAL_MS } from './dialler.ts';
import type { Logger } from '../node/logger.ts';
import { meshInNode } from './member-choice.ts';
import type { Mesh, MeshLink } from './mesh.ts';
import type { Listening, Network, NetworkOptions, PeersStatus } from './network.ts';
import type { Node } from '../node/node.ts';
import type { ChannelServer } from '../leaves/channel-server.ts';
import { provenOf } from '../leaves/proven.ts';
import { isCurrent } from '../../core/cluster/membership.ts';
import { VersionGate } from '../leaves/version-gate.ts';

/** The time allowed to establish one connection. */
const DIAL_TIMEOUT_MS = { lan: 3_000, wan: 10_000 } as const;

/** The dialler ends a dial before this limit does. */
const SOCKET_OPTIONS = { handshakeTimeoutMs: DIAL_TIMEOUT_MS.wan + LATE_DIAL_MS };

/** What else runs on a member's links. */
export interface LinkUsers {
  readonly lanes: () => readonly Lanes[];
  readonly channels?: ChannelServer | undefined;
  readonly spaces?: Pick<Network, 'membersChanged' | 'suspected' | 'stop'> | undefined;
}

export class Peers implements Network {
  readonly arrivals = new Arrivals();
  readonly versionGate: VersionGate;
  /** Undefined without a cluster key. */
  readonly keys: { readonly keyring: Keyring; readonly rotation: KeyRotation } | undefined;
  readonly #config: Config;
  readonly #node: Node;
  readonly #logger: Logger;
  readonly mesh: Mesh;
  readonly #listener: SealListener | null;
  readonly #options: NetworkOptions;
  readonly certificateHosts: CertificateHosts;
  readonly #dialSocket: DialOnce;
  readonly #users: LinkUsers;
  #listening: Listening | null = null;
  #discovery: Discovery | null = null;
  #swarm: Awaited<ReturnType<typeof joinSwarm>> | null = null;
  #machine: Machine | null = null;
  #seeker: Seeker | null = null;
  #isStopped = false;

  constructor(options: NetworkOptions, dialSocket: typeof dialWebSocket, users: LinkUsers) {
    const { config, node } = options;
    const { keyring, role, isWan, logger } = config;
    this.#options = options;
    this.#users = users;
    this.versionGate = new VersionGate(config);
    this.#config = config;
    this.#node = node;
    this.#logger = logger;
    const pace = isWan ? 'wan' : 'lan';
    this.certificateHosts = new CertificateHosts(keyring !== null);
    const dialMember = this.certificateHosts.wrap(dialSocket);
    this.#dialSocket = (url, opened, failed) =>
      dialMember(url, opened, failed, { ...SOCKET_OPTIONS, onAccepted: () => this.mesh.portAccepted(url) });
    const dial = this.dialAs(node);
    this.mesh = meshInNode({
      self: () => node.id,
      role,
      dial: options.wrapDial?.(dial) ?? dial,
      accept: (connection, link) => this.#connect(connection, true, link),
      dialFailed: (peer) => node.dialFailed(peer),
      attemptFailed: (attempt) => {
        node.meter.failedDials++;
        logger.debug(attempt, 'peer unreachable');
      },
      refused: (refusal) => logger.warn({ ...refusal }, 'peer refuses this node; operator action needed'),
      redialCapMs: REDIAL_CAP_MS[pace],
      dialTimeoutMs: DIAL_TIMEOUT_MS[pace],
      lateDialMs: LATE_DIAL_MS,
    });
    const { engine } = node.subject();
    this.#listener =
      keyring === null
        ? null
        : new SealListener({
            key: () => keyring.all(),
            self: () => this.#self(),
            isRevoked: (_, token) => isRevoked(engine, token),
            nowMs: Date.now,
            opened: (connection) => {
              keyring.connections.add(connection);
              this.#accepted(connection);
            },
            refused: (error) => logger.warn({ code: error.code, ...error.facts }, error.message),
          });
    this.keys = keyring === null ? undefined : { keyring, rotation: new KeyRotation(keyring, node, config.name, dial) };
    if (keyring !== null) keepTokenKeyRecords(keyring, node, logger);
    keyring?.onChange((isReplaced) => this.#keysChanged(keyring, isReplaced));
    this.#keepCluster();
    node.quorum.redial = (member) => this.mesh.kick(member);
  }

  /**
   * After a change of key, makes this node keep its cluster id. A new member derives another id from the new key. If a
   * sole member adopted that, its leaves would belong to another cluster.
   */
  #keepCluster(): void {
    const hasSwitched = (this.#config.keyring?.sinceMs ?? 0) > 0;
    if (hasSwitched && this.#node.cluster !== null) this.#node.subject().identity.isRekeyed = true;
  }

  #keysChanged(keyring: Keyring, isReplaced: boolean): void {
    this.#keepCluster();
    this.#node.subject().identity.founding = keyring.current.foundingId;
    this.#swarm?.setSecrets(keyring.all().map(({ sealPsk }) => sealPsk));
    // The members that have the supplied key already have been refusing this one, and are dialled rarely.
    if (isReplaced && !this.#isStopped) this.#addressesChanged();
    else this.#announce();
  }

  start(): void {
    for (const url of this.#config.join) this.join(url);
    this.membersChanged();
    this.#machine = watchMachine({ changed: () => this.#addressesChanged() });
  }

  #self({ id, cluster } = this.#node): SealSelf {
    return { node: unhex(id), cluster: unhex(cluster ?? '') };
  }

  dialAs(node: Node): DialOnce {
    const dialSocket = this.#dialSocket;
    const { keyring } = this.#config;
    const self = (): SealSelf => this.#self(node);
    if (keyring !== null) {
      const dial = sealedDial(dialSocket, { credentials: { kind: 'member', key: () => keyring.all() }, self });
      return (url, opened, failed) =>
        dial(
          url,
          (connection) => {
            keyring.connections.add(connection);
            opened(connection);
          },
          failed,
        );
    }
    return (
      this.#options.signIn?.dialling((token) =>
        sealedDial(dialSocket, { credentials: { kind: 'leaf', token }, self }),
      ) ?? ((url, opened, failed) => dialSocket(url, (connection) => opened(unsealed(connection)), failed))
    );
  }

  // ---------------------------------------------------------------- connections

  /** Handles an incoming connection. */
  accept(connection: Connection): void {
    if (this.#listener === null) this.#accepted(unsealed(connection));
    else this.#listener.accept(connection);
  }

  #accepted(connection: Connection): void {
    this.#connect(connection, false, null);
  }

  /** `link` is the mesh's link if the mesh dialled this connection. */
  #connect(connection: Connection, isDialer: boolean, link: MeshLink | null): void {
    let meshLink = link;
    const proven = provenOf(connection);
    const id = this.#node.connect(connection, {
      isDialer,
      proven,
      expected: link?.expected,
      identified: (node, greeting) => {
        // Without a key, only the hello tells a leaf that states no version from a member.
        if (greeting.role === 'leaf' && !this.versionGate.admitLeaf(connection, 'sync')) return;
        this.versionGate.accepted(node);
        meshLink?.identified(node);
        for (const lanes of this.#users.lanes()) lanes.identified(greeting.link, greeting);
      },
      outdated: (peer) => this.versionGate.listOldRelease(connection, peer),
    });
    if (id !== undefined && proven?.role !== 'leaf') for (const lanes of this.#users.lanes()) lanes.add(id, connection);
    if (id !== undefined && !isDialer && proven?.role !== 'member') this.#users.channels?.add(connection);
    if (id !== undefined) this.arrivals.add(id, connection, proven);
    meshLink ??= this.mesh.accepted(connection);
  }

  // ---------------------------------------------------------------- notifications

  join(url: string): void {
    this.mesh.join(url);
    this.certificateHosts.joined(url);
    this.#node.subject().identity.join(url);
  }

  redial(): void {
    this.mesh.kickAll();
  }

  membersChanged(): void {
    for (const lanes of this.#users.lanes()) lanes.membersChanged();
    this.#users.spaces?.membersChanged();
    // Every member would refuse a removed node, and it can get a new id only by restarting.
    if (this.#node.isRemoved) return this.mesh.stop();
    const others = this.#node.members().filter((member) => member.node !== this.#node.id && isCurrent(member));
    this.mesh.setMembers(others);
  }

  suspected(peer: string, isSuspected: boolean): void {
    // Only its neighbours redial a suspect. If it is merely slow, a handshake with every member would finish it off.
    this.mesh.setSuspected(peer, isSuspected && this.#node.isWatched(peer));
    this.#users.spaces?.suspected(peer, isSuspected);
  }

  async listening(listening: Listening): Promise<void> {
    this.#listening = listening;
    if (this.#config.discovery !== null) await this.#discover();
    this.#announce();
  }

  async #discover(): Promise<void> {
    const { keyring, discovery } = this.#config;
    if (keyring === null) return;
    // Load on demand: apps that embed a leaf do not need multicast.
    const { openMdns } = await import('../../platform/discovery/mdns.ts');
    this.#discovery = openMdns({
      port: discovery?.port,
      tag: keyring.current.id,
      events: {
        seen: (sighting, isOurs) => this.#seen(sighting, isOurs || keyring.has(sighting.tag)),
        gone: (node) => this.mesh.forgetSighting(node),
        changed: () => this.#machine?.poll(),
        warned: (error) => {
          if (error === null) this.#logger.info({}, 'LAN discovery recovered');
          else this.#logger.warn({ code: error.code }, error.message);
        },
      },
    });
    this.#seek();
  }

  #seen(sighting: Sighting, isOurs: boolean): void {
    if (!isOurs) return this.#options.otherClusterSeen?.(sighting);
    const { node, urls } = sighting;
    const isRemoved = this.#node.members().some((member) => member.node === node && member.status === 'removed');
    if (!isRemoved && node !== this.#node.id) this.mesh.sighted({ node, addresses: urls });
  }

  /** The machine has woken up or its addresses have changed, so look for all missing nodes now. */
  #addressesChanged(): void {
    this.#announce();
    this.mesh.kickAll();
    this.#seeker?.again();
  }

  /** Starts the periodic search when the first discovery method is enabled. */
  #seek(): void {
    if (this.#isStopped) return;
    this.#seeker ??= new Seeker({
      search: () => {
        this.#discovery?.search();
        this.#swarm?.refresh();
      },
      missingCount: () => this.mesh.missingCount,
    });
  }

  /** Advertises this node's addresses to the mesh, the members and the LAN. */
  #announce(): void {
    const { role, addresses, keyring, name } = this.#config;
    const listening = this.#listening;
    if (listening === null || this.#isStopped) return;
    const { host, port, isTls } = listening;
    const urls = addresses ?? ownUrls(host, port, isTls, listInterfaces());
    this.mesh.setOwnAddresses(urls);
    if (role === 'member') this.#node.announce(urls);
    if (keyring !== null) {
      const tag = keyring.current.id;
      this.#discovery?.announce({ port, isTls, tag, node: this.#node.id, name, version: 1 });
    }
  }

  async joinSwarm(): Promise<void> {
    const { swarm, keyring } = this.#config;
    if (swarm === null || keyring === null) return;
    const { joinSwarm: join } = await import('../../platform/transport/hyperswarm.ts');
    this.#swarm = await join({
      secret: keyring.current.sealPsk,
      ...(swarm.bootstrap !== undefined && { bootstrap: swarm.bootstrap }),
      accept: (connection, isDialer) => (isDialer ? this.#proveTo(connection) : this.accept(connection)),
    });
    this.#swarm.setSecrets(keyring.all().map(({ sealPsk }) => sealPsk));
    this.#seek();
  }

  #proveTo(connection: Connection): void {
    const { keyring } = this.#config;
    if (keyring === null) return;
    sealAsDialer(
      connection,
      { credentials: { kind: 'member', key: () => keyring.all() }, self: () => this.#self() },
      (sealed) => {
        keyring.connections.add(sealed);
        this.#connect(sealed, true, null);
      },
      (error) => this.#logger.debug({ code: error.code }, error.message),
    );
  }

  // ---------------------------------------------------------------- status and shutdown

  status(): PeersStatus {
    const discovery = this.#discovery?.status;
    const interfaces = this.#machine?.interfaces();
    const outdated = this.versionGate.oldReleases();
    const sightings = discovery?.sightings.map((each) => ({
      ...each,
      isOurs: this.#config.keyring?.has(each.tag) === true,
    }));
    return {
      ...this.mesh.status(),
      refusedProofs: this.#listener === null ? null : Object.fromEntries(this.#listener.refusedCounts),
      discovery: discovery && sightings ? { ...discovery, sightings } : null,
      swarmConnections: this.#swarm?.connectionCount ?? null,
      ...(this.#swarm && { swarm: this.#swarm.status }),
      ...(interfaces && { machineAddresses: networkAddressesOf(interfaces) }),
      ...(outdated.length > 0 && { outdated }),
    };
  }

  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#machine?.stop();
    this.#seeker?.stop();
    this.mesh.stop();
    this.#listener?.close();
    this.#swarm?.setSecrets([]);
    await Promise.all([this.#users.spaces?.stop(), this.#discovery?.stop()]);
  }

  close(): void {
    // Nothing waits for the DHT to confirm that the announcement is withdrawn.
    void this.#swarm?.close();
  }
}
