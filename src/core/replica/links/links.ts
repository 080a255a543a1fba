/**
 * The table of a replica's links. It passes each change of the local clock and records on to the links that need it.
 *
 * A member may have thousands of links to leaves. Most of them are parked (parking.ts), and only the others are
 * *awake*. Work that is done per event must loop over `awake` or `members`, never over `all`.
 */
import type { RowChange } from '../../../../crdts/records/records.ts';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { SentRecord } from '../../../../crdts/records/record.ts';
import type { LinkId } from '../../protocol/terms.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { PeerClock } from '../../sync/clocks/peer-clock.ts';
import type { Parking } from './parking.ts';
import type { Peer } from './peer.ts';

/** With more active links to leaves than this, they share one timer and are not visited after each other's messages. */
const SHARED_TIMER_LINKS = 16;

/** While links share the timer, each awake link adds this to the time for which an awake leaf may be silent. */
const GRACE_MS_A_LINK = 10;

export class Links {
  readonly all = new Map<LinkId, Link>();
  /** The links whose peer has said in its hello that it is a member. */
  readonly members = new Set<Link>();
  readonly awake = new Set<Peer>();
  /** Null on a leaf. */
  parking: Parking | null = null;
  /** The link whose message is being applied. */
  source: Link | null = null;
  readonly #peers = new Map<LinkId, Peer>();
  /** The clocks of `members`. */
  readonly #memberClocks = new Set<PeerClock>();
  /** The links to leaves by their actors, and the reverse. */
  readonly #byActor = new Map<Actor, Link>();
  readonly #actors = new Map<Link, Actor>();
  /** The links by the ids of their nodes, and the reverse. The arrays are replaced, never changed. */
  readonly #byNode = new Map<string, readonly Link[]>();
  readonly #nodes = new Map<Link, string>();

  get(id: LinkId): Peer | undefined {
    return this.#peers.get(id);
  }

  add(peer: Peer): void {
    this.#peers.set(peer.link.id, peer);
    this.all.set(peer.link.id, peer.link);
    this.awake.add(peer);
  }

  /** Call when the peer's hello says that it is a member. */
  addMember(link: Link): void {
    this.members.add(link);
    this.#memberClocks.add(link.peer);
  }

  delete(peer: Peer): void {
    this.#peers.delete(peer.link.id);
    this.all.delete(peer.link.id);
    this.members.delete(peer.link);
    this.#memberClocks.delete(peer.link.peer);
    this.awake.delete(peer);
    this.parking?.closed(peer.link);
    this.#forgetActor(peer.link);
    this.#forgetNode(peer.link);
  }

  /** Call when the peer's node id or actor may have changed. A leaf changes both when it adopts a writer id. */
  noteIdentity(link: Link): void {
    const { actor, info } = link;
    if (info === null || link.state === 'closed') return;
    if (this.#nodes.get(link) !== info.node) {
      this.#forgetNode(link);
      this.#nodes.set(link, info.node);
      this.#byNode.set(info.node, [...this.to(info.node), link]);
    }
    if (link.rights === null || actor === null || this.#actors.get(link) === actor) return;
    this.#forgetActor(link);
    this.#actors.set(link, actor);
    this.#byActor.set(actor, link);
  }

  #forgetActor(link: Link): void {
    const actor = this.#actors.get(link);
    this.#actors.delete(link);
    if (actor !== undefined && this.#byActor.get(actor) === link) this.#byActor.delete(actor);
  }

  #forgetNode(link: Link): void {
    const node = this.#nodes.get(link);
    if (node === undefined) return;
    this.#nodes.delete(link);
    const others = this.to(node).filter((other) => other !== link);
    if (others.length > 0) this.#byNode.set(node, others);
    else this.#byNode.delete(node);
  }

  /** The open links to this node. A link is listed once its hello has been handled. */
  to(node: string): readonly Link[] {
    return this.#byNode.get(node) ?? [];
  }

  isOfLeaf(actor: Actor): boolean {
    return this.#byActor.has(actor);
  }

  get usesSharedTimer(): boolean {
    return this.awake.size - this.members.size + (this.parking?.busy.size ?? 0) > SHARED_TIMER_LINKS;
  }

  /**
   * Extra time for a peer that may be a leaf. When thousands connect at once, they delay each other, and closing the
   * late ones would only make them start again.
   */
  graceMs(link: Link): number {
    return this.usesSharedTimer && link.parking === null && !this.members.has(link)
      ? GRACE_MS_A_LINK * this.awake.size
      : 0;
  }

  /** The links that may hold the key at this path. */
  at(path: Path): Link[] {
    return [...Array.from(this.awake, ({ link }) => link), ...(this.parking?.at(path) ?? [])];
  }

  /** Runs `work` with this link as the source of changes. */
  from(link: Link, work: () => void): void {
    this.source = link;
    try {
      work();
    } finally {
      this.source = null;
    }
  }

  changed({ records }: RowChange): void {
    if (this.all.size === 0) return;
    for (const { path, before, after } of records) {
      this.parking?.changed(path, before, after, this.source);
      for (const { sender } of this.awake) sender.changed(path, before, after);
    }
  }

  /** Queues a push of a local write. `changed` has already woken the links that hold it. */
  written(path: Path): void {
    for (const { sender } of this.awake) sender.written(path);
  }

  /** Queues pushes of the records that were received on `from`. */
  forward({ forwarding }: Core, records: readonly SentRecord[], from: Link, nowMs: number): void {
    for (const { link, sender } of this.awake)
      if (link !== from) for (const { path } of forwarding.select(records, from, link, nowMs)) sender.written(path);
  }

  learned(actor: Actor, from: number, to: number, now: Now): void {
    this.parking?.learned(actor, from, to, this.source);
    for (const { link, sender } of this.awake) {
      link.peer.learned(actor, from, to);
      if (link !== this.source) link.unadvertised.add(actor, from, to);
      this.#owedOn(link)?.add(actor, from, to);
      sender.learned(now);
    }
  }

  /** Like `learned`, for many dots at once. */
  completed(gained: Clock, now: Now): void {
    this.parking?.completed(gained, this.source);
    for (const { link, sender } of this.awake) {
      link.peer.learnedAll(gained);
      if (link !== this.source) link.unadvertised.addAll(gained);
      this.#owedOn(link)?.addAll(gained);
      sender.learned(now);
    }
  }

  /**
   * On a quiet link, a member owes the dots that enter the cluster here: its own, and those that a leaf is sending it.
   * Returns the clock to which they must be added, or null (quiet-links.ts).
   */
  #owedOn(link: Link): Clock | null {
    if (link.owed === null || this.source?.info?.role === 'member') return null;
    link.rouse();
    return link.owed;
  }

  watermarkRaised(actor: Actor, n: number): void {
    this.parking?.watermarkRaised(actor, n);
    for (const { link } of this.awake) link.unadvertisedWatermarks.add(actor, 1, n);
  }

  /** Whether this clock of a member belongs to an open link, and so is updated here. */
  updates(clock: PeerClock): boolean {
    return this.#memberClocks.has(clock);
  }
}
