/**
 * Serves the named spaces of leaves. Each arrives on a channel, or with `open({ space })` on a connection.
 *
 *     the port ─▶ handshake ─▶ request ─▶ rights in the space ─┬─▶ a serving holder: attach it to the space's replica
 *                                                              └─▶ any other member: relay.ts ─┐
 *     a tunnel from a relay ◀──────────────────────────────────────────────────────────────────┘
 *       └─▶ the token is checked again ─▶ attach
 *
 * ⚑ leaf-serving: a leaf syncs only with a serving holder. A pending one may lack data, and may never become ready.
 *
 * The member that the leaf has dialled decides its rights, and closes the connection when they change.
 *
 * Limits: the port limits the connections that it accepts. A holder also takes up to `connectionsMax` relayed leaves.
 *
 * The leaf's *request* and the holder's *answer* precede the hello (src/core/protocol/space-preamble.ts). The codes
 * with which a connection is closed are transmitted, and leaves act on them.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { FairShare, userOf } from '../../../core/cluster/fair-share.ts';
import { containsAccess, HISTORY_LOST, spaceNotCovered } from '../../../core/cluster/space-grants.ts';
import { checkSpaceName } from '../../../core/cluster/space-name.ts';
import type { ListedLink } from '../../mesh/arrivals.ts';
import { FRAME_BYTES_MAX } from '../../../core/protocol/messages.ts';
import {
  decodeRequest,
  encodeAccess,
  encodeAnswer,
  type Holder,
  NO_KEY,
  SPACE_QUERY,
  type SpaceRequest,
} from '../../../core/protocol/space-preamble.ts';
import type { LinkId, LinkStatus } from '../../../core/protocol/terms.ts';
import { OWN_REMOVAL } from '../../../core/replica/members/joining.ts';
import type { Channel } from '../../../core/spaces/contract.ts';
import type { Connection } from '../../../platform/transport/contract.ts';
import { unsealed } from '../../../platform/transport/seal.ts';
import { LeafAdmission } from '../../leaves/leaf-admission.ts';
import type { Node } from '../../node/node.ts';
import type { Config } from '../../options/options.ts';
import { provenOf, storeNodeOf } from '../../leaves/proven.ts';
import type { AttachedLeaf } from '../contract.ts';
import type { MemberSpaces } from '../member-spaces.ts';
import { grantFrom } from '../rights/space-rights.ts';
import { HistoryCheck } from './history-check.ts';
import { MemberNews } from './member-news.ts';
import { decodeVisitor, encodeVisitor, relay, type Visitor } from './relay.ts';

/** The time allowed between the handshake and the request. */
const REQUEST_MS = 15_000;
/** Leaves return at once when a holder list changes, often before it is durable. They wait this long for it. */
const SETTLING = { pauseMs: 20, triesMax: 50 } as const;
export const CONNECTIONS_DEFAULT = 10_000;
/** The characters of addresses in one answer. A leaf needs only a few holders. */
const ADDRESS_CHARS_MAX = 8_192;

/** Spaces number their links separately. The listing numbers their leaves from here, after those of the default space. */
const FIRST_NUMBER = 10 ** 12;

interface Visit extends Visitor {
  readonly number: number;
  readonly sinceMs: number;
  readonly connection: Connection;
  /** Undefined while the space is loading, and if the leaf is relayed. */
  attached?: AttachedLeaf;
}

/** Whether the URL of a WebSocket request asks for a space. */
export const asksForSpace = (url = ''): boolean => url.split('?', 2)[1]?.split('&').includes(SPACE_QUERY) ?? false;

export class SpaceLeafServer {
  readonly #news: MemberNews;
  /** The leaves that sync with this member, oldest first. */
  readonly #visits = new Set<Visit>();
  #visitCount = 0;
  readonly #relayed = new Set<Visit>();
  readonly #node: Node;
  readonly #spaces: MemberSpaces;
  readonly #config: Config;
  readonly #admission: LeafAdmission;
  readonly #history: HistoryCheck;
  /** The leaves that other members relay to this one. */
  readonly #tunnels: FairShare;
  /** The connections that are waiting or relayed. The others belong to the replicas of their spaces. */
  readonly #own = new Set<Connection>();
  /** Aborted when a connection from the port ends. */
  readonly #lives = new WeakMap<Connection, AbortController>();

  constructor(node: Node, spaces: MemberSpaces, config: Config) {
    this.#news = new MemberNews(node);
    this.#node = node;
    this.#spaces = spaces;
    this.#config = config;
    this.#history = new HistoryCheck(node, spaces, config.logger);
    this.#tunnels = new FairShare(config.listen?.connectionsMax ?? CONNECTIONS_DEFAULT);
    this.#admission = new LeafAdmission(node, config.keyring, config.logger, (connection) =>
      this.#admitted(connection),
    );
    spaces.onTunnel('leaf', (tunnel, header) => this.#tunnelled(tunnel, header));
  }

  /** Takes ownership of a connection from the port. */
  accept(connection: Connection): void {
    if (this.#config.keyring !== null) return this.#admission.accept(connection);
    connection.send(Uint8Array.of(NO_KEY));
    this.#admitted(unsealed(connection));
  }

  /** A removed member must not confirm uploads, because it would never pass them on. */
  membersChanged(): void {
    this.#news.membersChanged();
    if (!this.#node.isRemoved) return;
    for (const connection of [...this.#own, ...Array.from(this.#visits, (visit) => visit.connection)])
      connection.close(...OWN_REMOVAL);
  }

  #admitted(connection: Connection): void {
    const timer = setTimeout(() => connection.close('Silence', 'The leaf named no space.'), REQUEST_MS).unref();
    const life = new AbortController();
    this.#lives.set(connection, life);
    this.#hold(connection, () => {
      clearTimeout(timer);
      life.abort(null);
    });
    connection.onMessage = (bytes) => {
      clearTimeout(timer);
      expectSilence(connection);
      void this.#serve(connection, async () => {
        const request = decodeRequest(bytes);
        const visitor = await this.#visitorOf(connection, request, life.signal);
        if (request.readsMembers) this.#news.add(connection, life.signal);
        return [visitor, request.linked];
      });
    };
  }

  #tunnelled(tunnel: Channel, header: Uint8Array): void {
    const visitor = decodeVisitor(header);
    if (visitor === null) return tunnel.close('Malformed', 'The relay sent an invalid description of a leaf.');
    const text = `The holder of the space has reached its limit of ${this.#tunnels.limit} leaves.`;
    const refuse = (): void => tunnel.close('Overloaded', text);
    const claim = this.#tunnels.claim(userOf(visitor.proof?.grant), refuse);
    if (!claim.take()) return refuse();
    this.#hold(tunnel, () => claim.release());
    expectSilence(tunnel);
    void this.#serve(tunnel, async () => [visitor, null]);
  }

  #hold(connection: Connection, closed?: () => void): void {
    this.#own.add(connection);
    connection.onClose = () => {
      this.#own.delete(connection);
      closed?.();
    };
  }

  /** The rights come first, so that a leaf without any gets neither the data nor the holders of a space. */
  async #visitorOf(connection: Connection, request: SpaceRequest, signal: AbortSignal): Promise<Visitor> {
    const { name: space, cluster, held } = request;
    checkSpaceName(space);
    const own = this.#node.cluster;
    // A leaf that met a member before it had a cluster has that member's id instead.
    if (cluster !== null && own !== null && cluster !== own && !this.#node.memberIds().has(cluster))
      throw new HearsayError('ClusterMismatch', `This node is in cluster ${own}, yours in ${cluster}.`);
    const { remote: address, appVersion } = connection;
    const proven = provenOf(connection);
    if (proven === undefined) return { space, address, appVersion };
    const token = proven.grant;
    if (token === undefined) throw spaceNotCovered(space);
    const refusal = this.#admission.refusalOf(token);
    if (refusal !== undefined) throw refusal;
    const changed = (): void => connection.close('PrefixesChanged', "The leaf's rights have changed. Reconnect.");
    const access = await this.#spaces.rights.access(token, space, { signal, changed });
    if (held !== undefined) {
      const events = containsAccess(access, held.access) ? null : held.events;
      if (await this.#history.isTurnedAway({ space, token, node: proven.node, events }, signal)) {
        if (!signal.aborted) connection.send(encodeAccess({ ...access, isHistoryLost: true }));
        throw new HearsayError(HISTORY_LOST.code, HISTORY_LOST.message);
      }
    }
    if (!signal.aborted) connection.send(encodeAccess(access));
    const grant = grantFrom(token, space, access);
    return { space, address, appVersion, store: storeNodeOf(connection), proof: { node: proven.node, grant } };
  }

  /** `read` returns the leaf and the members that it is linked to, or null if it may not be relayed. Never rejects. */
  async #serve(connection: Connection, read: () => Promise<[Visitor, readonly string[] | null]>): Promise<void> {
    if (this.#node.isRemoved) return connection.close(...OWN_REMOVAL);
    try {
      // A tunnel opens within a call to `Spaces`, which must return before it is called again. The wait ensures that.
      const [visitor, linked] = await read();
      for (let tries = 0; this.#own.has(connection); tries++) {
        const refusal = visitor.proof && this.#admission.refusalOf(visitor.proof.grant);
        if (refusal !== undefined) throw refusal;
        const { isHere, nodes } = this.#spaces.route(visitor.space);
        if (isHere && this.#spaces.quorumsOf(visitor.space) !== null) return await this.#attach(connection, visitor);
        const holder = isHere || linked === null ? undefined : this.#choose(nodes, linked);
        if (holder !== undefined && this.#relay(connection, visitor, holder)) return;
        if (tries >= SETTLING.triesMax)
          return connection.close('HoldersDiffer', 'No holder of the space is reachable.');
        await new Promise((resolve) => setTimeout(resolve, SETTLING.pauseMs).unref());
      }
    } catch (error) {
      if (error instanceof HearsayError) return connection.close(error.code, error.message);
      // The leaf has gone, which has aborted a wait.
      if (error === null) return;
      this.#config.logger.error({ cause: error }, 'cannot serve a leaf of a space');
      connection.close('Refused', 'The member cannot serve the space. See its log.');
    }
  }

  /** Prefers a holder that responds, then one to which the leaf has no link. A random choice spreads the load. */
  #choose(nodes: readonly string[], linked: readonly string[]): string | undefined {
    const rankOf = (node: string): number =>
      2 * Number(this.#spaces.running.isSuspected(node)) + Number(linked.includes(node));
    const least = Math.min(...nodes.map(rankOf));
    const best = nodes.filter((node) => rankOf(node) === least);
    return best[Math.floor(Math.random() * best.length)];
  }

  #relay(connection: Connection, visitor: Visitor, holder: string): boolean {
    const tunnel = this.#spaces.tunnel(holder, 'leaf', encodeVisitor(visitor));
    if (tunnel === undefined) return false;
    const visit = this.#visitOf(visitor, connection);
    this.#relayed.add(visit);
    relay(connection, tunnel, () => {
      this.#relayed.delete(visit);
      this.#lives.get(connection)?.abort(null);
      this.#own.delete(connection);
    });
    return true;
  }

  #visitOf(visitor: Visitor, connection: Connection): Visit {
    return { ...visitor, connection, number: FIRST_NUMBER + this.#visitCount++, sinceMs: Date.now() };
  }

  async #attach(inner: Connection, visitor: Visitor): Promise<void> {
    const { space, address, proof } = visitor;
    const visit = this.#visitOf(visitor, inner);
    let isAnswered = false;
    let missed: [code: string, reason: string] | undefined;
    const outer: Connection = {
      remote: address,
      get bufferedBytes() {
        return inner.bufferedBytes;
      },
      onMessage: () => {},
      onClose: (...values) => void (missed = values),
      close: (code, reason) => inner.close(code, reason),
      // The replica's first message is its hello, and the answer is made just before it. A link closes when the holder
      // list changes, so the answer has the list under which this link was opened.
      send: (bytes) => {
        if (!isAnswered) isAnswered = this.#answer(inner, space);
        if (isAnswered) inner.send(bytes);
      },
    };
    this.#visits.add(visit);
    inner.onProgress = () => outer.onProgress?.();
    inner.onMessage = (bytes) => (isAnswered ? outer.onMessage(bytes) : inner.close(...TOO_EARLY));
    const { onClose } = inner;
    inner.onClose = (...values) => {
      this.#visits.delete(visit);
      onClose(...values);
      outer.onClose(...values);
    };
    visit.attached = await this.#spaces.attachLeaf(space, outer, proof && { ...proof, role: 'leaf' });
    this.#own.delete(inner);
    // The leaf went away while the space was loading.
    if (missed !== undefined) outer.onClose(...missed);
  }

  /** Returns false, and closes the connection, if there is no list to send. */
  #answer(connection: Connection, space: string): boolean {
    const quorums = this.#spaces.quorumsOf(space);
    const node = this.#node.id;
    const bytes = quorums && encodeAnswer({ node, ...quorums.forLeaf(), holders: this.#holders(quorums.listed) });
    if (bytes && bytes.length <= FRAME_BYTES_MAX) {
      connection.send(bytes);
      return true;
    }
    if (bytes) connection.close('Refused', 'The holder list of the space does not fit a message.');
    else connection.close('HoldersChanged', 'The holders of the space have changed.');
    return false;
  }

  #holders(listed: ReadonlySet<string>): Holder[] {
    let charCount = 0;
    const members = this.#node.members().filter(({ node }) => listed.has(node));
    return members.map(({ node, name, addresses }) => {
      charCount += addresses.join().length;
      return { node, name, addresses: charCount <= ADDRESS_CHARS_MAX ? addresses : [] };
    });
  }

  status(): { readonly spaceLeaves?: { readonly attached: number; readonly relayed: number } } {
    if (this.#spaces.copies === null) return {};
    return { spaceLeaves: { attached: this.#visits.size, relayed: this.#relayed.size } };
  }

  /** The links that sync with this member, and then those that it relays, each oldest first. */
  links(): ListedLink[] {
    const linksOf = new Map<Node, ReadonlyMap<LinkId | void, LinkStatus>>();
    const statusOf = ({ node, link }: AttachedLeaf): LinkStatus | undefined => {
      if (!linksOf.has(node)) linksOf.set(node, new Map(node.status().links.map((each) => [each.link, each])));
      const status = linksOf.get(node)?.get(link);
      return status?.role === 'leaf' ? status : undefined;
    };
    const loaded = [...this.#visits].filter(({ attached }) => attached !== undefined);
    return [...loaded, ...this.#relayed].map(
      ({ space, address, appVersion, store, proof, number, sinceMs, attached }) => ({
        link: number,
        arrival: { address, appVersion, sinceMs, grant: proof?.grant ?? null, node: store ?? proof?.node },
        space,
        status: attached && (() => statusOf(attached)),
      }),
    );
  }

  /** Closes the connections that no space owns. */
  close(): void {
    this.#admission.close();
    for (const connection of [...this.#own]) connection.close('Closing', 'this node is shutting down');
    this.#own.clear();
  }
}

const TOO_EARLY = ['Malformed', 'The leaf sent a message before the answer to its request.'] as const;

function expectSilence(connection: Connection): void {
  connection.onMessage = () => connection.close(...TOO_EARLY);
}
