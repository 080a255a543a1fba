/**
 * Builds a replica's status, its metrics, and the view that src/core/inspect queries.
 *
 * It only reads, so calling it never changes the replica's behaviour.
 *
 * The field names of the status are public: the library, the HTTP API and the CLI return them.
 */
import { hex, type LinkStatus, type Now } from '../protocol/terms.ts';
import { dotCountOf } from '../../../crdts/causality/clock.ts';
import { formatActor } from '../../../crdts/causality/dot.ts';
import { isCurrent, type MemberEntry } from '../cluster/membership.ts';
import type { Journal } from '../inspect/journal.ts';
import type { LostDeletes } from '../inspect/lost-deletes.ts';
import type { Subject } from '../inspect/subject.ts';
import type { Requests } from '../quorum/requests.ts';
import type { Core } from '../sync/core.ts';
import type { ReplicationBacklog } from '../sync/rounds/replication-backlog.ts';
import type { Other, Tombstones, Wait } from '../sync/tombstones/tombstones.ts';
import type { Link } from '../sync/link.ts';
import { hashBytes } from '../../../crdts/causality/hashed-clock.ts';
import type { Contents } from './checks/contents.ts';
import type { MemberReport, ReplicaMeasures, ReplicaStatus } from './contract.ts';
import type { Counts } from './counts.ts';
import type { OwnEvents } from './checks/own-events.ts';
import type { PendingRemovals } from './data/pending-removals.ts';
import { ShownRecords } from './data/shown-records.ts';
import type { Contacts } from './members/contacts.ts';
import type { Freshness } from './members/freshness.ts';
import type { Horizon } from './members/horizon.ts';
import type { Liveness } from './members/liveness.ts';
import type { WallClock } from './checks/wall-clock.ts';

export interface StatusParts {
  readonly core: Core;
  /** The node's display name. */
  readonly name: string;
  readonly release: string | undefined;
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  readonly contents: Contents;
  readonly counts: Counts;
  readonly replicationBacklog: ReplicationBacklog;
  readonly tombstones: Tombstones;
  readonly journal: Journal | null;
  readonly lostDeletes: LostDeletes | undefined;
  readonly ownEvents: OwnEvents;
  readonly pendingRemovals: PendingRemovals;
  readonly requests: Requests;
  readonly liveness: Liveness;
  readonly wallClock: WallClock | null;
  readonly contacts: Contacts | undefined;
  readonly horizon: Horizon | undefined;
  readonly stock: () => ReplicaStatus['stock'];
  readonly isLinked: (node: string) => boolean;
}

export class Status {
  readonly #parts: StatusParts;
  readonly #core: Core;

  constructor(parts: StatusParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  status(now: Now): ReplicaStatus {
    const { engine, identity, role } = this.#core;
    const { contents, counts, tombstones, name, release, ownEvents, liveness } = this.#parts;
    const links = this.#links();
    const stock = this.#parts.stock();
    const members = this.#memberReports(links, now);
    const freshness = this.#freshnessOf(members, now);
    return {
      cluster: identity.cluster,
      node: identity.node,
      name,
      role,
      ...(release !== undefined && { release }),
      actor: engine.actor === null ? null : formatActor(engine.actor),
      fingerprint: hex(contents.fingerprint.bytes()),
      fingerprintVersion: contents.fingerprint.version,
      clock: hex(hashBytes(engine.clock)),
      actors: engine.clock.actorCount,
      hasResidue: engine.hasCausalContext,
      wentBack: ownEvents.wentBack,
      clockTrouble: this.#parts.wallClock?.trouble(now) ?? null,
      isReturning: this.#core.isSilent(),
      isRemoved: identity.isRemoved,
      // These members hold up tombstones. One with an equal, quiet link is left out, because its next report
      // (quiet-links.ts) will probably show that it has them.
      blockedBy: tombstones.blockedBy.filter(
        (node) => !links.some((link) => link.node === node && link.isQuiet && link.state === 'equal'),
      ),
      members,
      sync: liveness.sync(links),
      ...(freshness && { freshness }),
      ...this.#progress(links),
      ...(stock && { stock }),
      links,
      counts: counts.all,
    };
  }

  /** Like `status().freshness`, but it visits no leaf. */
  freshness(now: Now): Freshness | undefined {
    const links = Array.from(this.#core.memberLinks, (link) => this.#statusOf(link));
    return this.#freshnessOf(this.#memberReports(links, now), now);
  }

  #freshnessOf(members: readonly MemberReport[], now: Now): Freshness | undefined {
    const { contacts, liveness } = this.#parts;
    return this.#core.space ? undefined : contacts?.freshness(members, (node) => liveness.isAbsent(node), now);
  }

  #progress(links: readonly LinkStatus[]): Pick<ReplicaStatus, 'progress'> {
    let lacking = 0;
    for (const { role, state, eventsToReceive } of links)
      if (role === 'member' && state === 'syncing') lacking = Math.max(lacking, eventsToReceive);
    if (lacking === 0) return {};
    const events = dotCountOf(this.#core.engine.clock);
    const eventsTotal = events + lacking;
    return { progress: { events, eventsTotal, percent: Math.floor((100 * events) / eventsTotal) } };
  }

  /** All nodes that were ever members, including this one. In a space: its holders. */
  members(): MemberEntry[] {
    const { identity, role, space } = this.#core;
    if (space) return space.members();
    const entries = identity
      .nodes()
      .members()
      .map(({ entry }) => entry);
    if (!identity.isKnown && role === 'member') entries.push(identity.self);
    return entries;
  }

  #memberReports(links: readonly LinkStatus[], now: Now): MemberReport[] {
    const { identity } = this.#core;
    const byNode = new Map<string | null, LinkStatus[]>();
    for (const link of links)
      if (link.role === 'member') byNode.set(link.node, [...(byNode.get(link.node) ?? []), link]);
    return this.members()
      .map((entry) => ({
        ...entry,
        isSelf: entry.node === identity.node,
        isCurrent: isCurrent(entry),
        peer: this.#parts.liveness.reportOf(entry.node, byNode.get(entry.node) ?? [], now),
      }))
      .sort((a, b) => (a.node < b.node ? -1 : 1));
  }

  #links(): LinkStatus[] {
    return Array.from(this.#core.links.values(), (link) => this.#statusOf(link));
  }

  #statusOf(link: Link): LinkStatus {
    const { info } = link;
    const isInSync = link.isReady && link.toCome.isEmpty && this.#parts.replicationBacklog.isDelivered(link);
    const beginning = link.state === 'hello' ? 'hello' : 'comparing';
    return {
      link: link.id,
      state: isInSync ? 'equal' : link.isReady ? 'syncing' : beginning,
      node: info?.node ?? null,
      name: info?.name ?? null,
      ...(info?.deviceName !== undefined && { deviceName: info.deviceName }),
      role: info?.role ?? null,
      ...(link.release !== null && { release: link.release }),
      ...(link.isQuiet && { isQuiet: true }),
      eventsToSend: isInSync ? 0 : dotCountOf(link.lacking),
      eventsToReceive: dotCountOf(link.toCome),
      bytesSent: link.queue.bytesSent,
      bytesReceived: link.bytesReceived,
      clockSkewMs: link.skewMs,
    };
  }

  measures(): ReplicaMeasures {
    const { engine } = this.#core;
    const { counts, tombstones, requests } = this.#parts;
    const { kept, blocked } = tombstones.tally;
    return {
      events: dotCountOf(engine.clock),
      eventsWritten: counts.written,
      eventsReceived: counts.learned - counts.written,
      tombstones: kept,
      blockedTombstones: blocked,
      residueEvents: engine.hasCausalContext ? dotCountOf(engine.causalContext) : 0,
      requests: requests.size,
    };
  }

  /** The current state, for the queries in src/core/inspect. */
  subject(now: Now): Subject {
    const { engine, identity } = this.#core;
    const { tombstones, hash, journal, lostDeletes, pendingRemovals, liveness, horizon } = this.#parts;
    // Computed once, because queries cover many dots.
    let links: readonly LinkStatus[] | undefined;
    let others: readonly Other[] | undefined;
    const shown = new ShownRecords(engine, pendingRemovals, () => now.wallMs);
    return {
      engine,
      seen: (path, entries) => shown.seen(path, entries),
      deadlineAt: (path) => shown.deadlineAt(path),
      identity,
      members: [...this.#core.holders.listed()].sort(),
      journal,
      lostDeletes,
      hash,
      nowMs: now.wallMs,
      advertised: {
        clockOf: (node) => tombstones.clockOf(node),
        waitsOf: (tombstone) => {
          const query = (): Wait[] => tombstones.waitsOf(tombstone, (others ??= tombstones.others()));
          return horizon?.inspecting(query) ?? query();
        },
        reportOf: (node) => liveness.reportOf(node, (links ??= this.#links()), now),
        memberOf: (node) => this.#core.space?.memberOf(node),
        isReachable: (node) => this.#isReachable(node),
        wallOffsetsMs: () => Array.from(this.#core.memberLinks, ({ wallAheadMs }) => wallAheadMs),
        ...(this.#core.role === 'member' && { unreachableFrom: (node) => unreachableFrom(this.#core, node) }),
      },
    };
  }

  #isReachable(node: string): boolean {
    const { role, space } = this.#core;
    if (this.#parts.liveness.suspects.includes(node) || space?.isSuspected(node) === true) return false;
    // The members of an idle space have no links.
    return this.#parts.isLinked(node) || (role === 'member' && space?.isTrusted(node) === true);
  }
}

function unreachableFrom(core: Core, node: string): string[] | undefined {
  const { forwarding, holders } = core;
  const link = core.linksTo(node).findLast(({ isReady, info }) => isReady && info?.role === 'member');
  return link && forwarding.secondHop?.unreachableFrom(link, holders.listed());
}
