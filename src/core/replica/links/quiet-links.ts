/**
 * Keeps most of a member's links *quiet*, so that gossip costs it the same in a large cluster as in a small one.
 *
 * Every member has a link to every other, because quorums, spaces, stocks and agreement need direct requests. If all links worked
 * alike, each member would send a heartbeat to all others every second, and tell all others of every write that it receives.
 * Instead it does so only with its neighbours (src/core/cluster/neighbours.ts):
 *
 *                                      between neighbours        on a quiet link
 *     own writes, requests             at once                   at once
 *     heartbeats                       every second              every 25 s (a *rest*, heartbeats.ts)
 *     "I have these dots of others"    after 60 ms               with the next message
 *     a round for the dots of others   after 150 ms              if the peer still lacks them after a rest
 *
 * So on a quiet link, `peer.behind` also has dots that the peer has received from others and not reported yet. The link keeps a
 * second clock, `Link.owed`, with the dots that this member must deliver itself. Only those start a round or count in the status.
 *
 * Each heartbeat on a quiet link is followed by a *report*: a `horizon` message with the dots that the sender has gained. Code
 * that cannot wait for the next one calls `Link.expect`. That sends an ordinary heartbeat, which the peer answers at once.
 *
 * Each side chooses by itself. A link is quiet unless both watch each other, so differing choices cost time but no data.
 * Safety never depends on a report: a dot that is not reported counts as missing there, for quorums and for tombstones.
 *
 * suspicion.ts spreads the news of a failure over quiet links. docs/internals/GOSSIP.md has the whole picture.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { FailureDetector } from '../../cluster/detector.ts';
import { neighboursOf, WATCHED_ALL_MAX } from '../../cluster/neighbours.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { restMsOf } from './heartbeats.ts';

/**
 * The part of a rest after which a peer should have got a dot from others. Reports can be a second apart while a peer is slow, and
 * if every member then sent it the same records, they would overload it.
 */
const OVERDUE_SHARE = 0.5;

/** What the peer seemed to lack at a report. */
interface Lacked {
  readonly dots: Clock;
  readonly atMs: number;
}

export interface QuietLinksParts {
  readonly core: Core;
  readonly detector: () => FailureDetector | undefined;
  /** Sends a report on the link. */
  readonly report: (link: Link) => void;
}

export class QuietLinks {
  readonly #parts: QuietLinksParts;
  readonly #core: Core;
  readonly #lacked = new WeakMap<Link, Lacked>();
  /** The links whose next report somebody waits for. */
  readonly #polled = new WeakSet<Link>();
  /** For a link that has stopped being quiet. */
  readonly #reportsUntilMs = new WeakMap<Link, number>();
  #chooseMs = 0;
  /** The members of the last choice, and the neighbours among them. */
  #candidates = '';
  #neighbours: ReadonlySet<string> = new Set();

  constructor(parts: QuietLinksParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  // ---------------------------------------------------------------- choosing

  /** Chooses the neighbours once per heartbeat interval. Until then, a new link is watched. */
  sweep({ monoMs }: Now): void {
    const detector = this.#parts.detector();
    if (detector === undefined || monoMs < this.#chooseMs) return;
    this.#chooseMs = monoMs + 1_000 * this.#core.detector.heartbeatS;
    const links = [...this.#core.memberLinks].filter(({ isReady, heartbeat }) => isReady && heartbeat.mayRest);
    // A suspect's link stays as it is, and another member takes its place in the rings.
    const alive = links.filter((link) => (detector.stateOf(nodeOf(link)) ?? 'alive') === 'alive');
    const watched = this.#watchedAmong([...new Set(alive.map(nodeOf))], detector);
    for (const link of alive) this.#watch(link, watched.has(nodeOf(link)), monoMs);
  }

  /**
   * The neighbours, and a *bridge* to each part of the cluster that they do not reach. Two sites may be joined by one link, and
   * writes would cross it late if it were quiet.
   */
  #watchedAmong(nodes: readonly string[], detector: FailureDetector): ReadonlySet<string> {
    const candidates = nodes.join();
    if (candidates !== this.#candidates) this.#neighbours = neighboursOf(this.#core.identity.node, nodes);
    this.#candidates = candidates;
    const watched = new Set(this.#neighbours);
    if (nodes.length <= WATCHED_ALL_MAX) return watched;
    for (const suspect of detector.suspects()) {
      const hearing = detector.hearersOf(suspect);
      const [bridge] = hearing;
      if (bridge !== undefined && !hearing.some((node) => watched.has(node))) watched.add(bridge);
    }
    return watched;
  }

  #watch(link: Link, isWatched: boolean, nowMs: number): void {
    if (link.isWatched === isWatched) return;
    link.isWatched = isWatched;
    if (isWatched) link.ping();
    this.#update(link, nowMs);
  }

  #update(link: Link, nowMs: number): void {
    const isQuiet = !link.isWatched || link.heartbeat.peerRestMs > 0;
    if (isQuiet !== link.isQuiet) {
      // Until now the peer has reported promptly, so it really lacks these.
      link.owed = isQuiet ? link.peer.behind.clone() : null;
      link.rouse();
      if (!isQuiet) this.#reportsUntilMs.set(link, nowMs + restMsOf(this.#core.detector));
      this.#core.count(isQuiet ? 'link: quiet' : 'link: watched again');
    }
    this.#excuseSilence(nodeOf(link), nowMs);
  }

  /**
   * Tells the failure detector how much of the member's silence to ignore: none unless both sides rest. The newest
   * ready link decides, because after a restart the member's older link may stay open for a while.
   */
  #excuseSilence(node: string, nowMs: number): void {
    const heartbeat = this.#core.linksTo(node).findLast(({ isReady }) => isReady)?.heartbeat;
    this.#parts.detector()?.rest(node, heartbeat?.isResting === true ? heartbeat.peerRestMs : 0, nowMs);
  }

  // ---------------------------------------------------------------- events on a link to a member

  beatSent(link: Link, { monoMs }: Now): void {
    if (link.isQuiet) this.#excuseSilence(nodeOf(link), monoMs);
    // A peer that has stopped resting may only want an answer, and still treat the link as quiet.
    if (link.isQuiet || monoMs < (this.#reportsUntilMs.get(link) ?? 0)) this.#parts.report(link);
  }

  beatReceived(link: Link, { monoMs }: Now): void {
    if (link.isReady && link.heartbeat.mayRest) this.#update(link, monoMs);
  }

  /** Call after a report. What the peer has lacked since an earlier one is overdue, so this member delivers it. */
  reported(link: Link, { monoMs }: Now): void {
    this.#polled.delete(link);
    if (link.owed === null) return;
    const { behind } = link.peer;
    // A watcher is the one that should deliver the dots of others.
    link.owed = link.isWatched ? behind.clone() : link.owed.intersect(behind);
    const lacked = this.#lacked.get(link);
    if (lacked !== undefined && monoMs - lacked.atMs < OVERDUE_SHARE * restMsOf(this.#core.detector)) return;
    const overdue = lacked?.dots.intersect(behind) ?? new Clock();
    if (!overdue.isEmpty) this.#core.count('link: dots of others overdue');
    link.owed.addAll(overdue);
    this.#lacked.set(link, { dots: behind.clone(), atMs: monoMs });
  }

  /** See `ReplicaSessions.poll`. */
  poll(about: 'clocks' | 'suspects'): () => boolean {
    const { forwarding, holders, memberLinks } = this.#core;
    const isAlive = (node: string): boolean => this.#parts.detector()?.stateOf(node) === 'alive';
    // A peer announces a new suspicion at once, but not its end. So its suspects can be outdated only if they include a
    // member that is alive here.
    const mayBeOutdated = (link: Link): boolean =>
      about === 'clocks' || forwarding.secondHop?.unreachableFrom(link, holders.listed()).some(isAlive) === true;
    const stale = [...memberLinks].filter((link) => link.isQuiet && isAlive(nodeOf(link)) && mayBeOutdated(link));
    for (const link of stale) {
      this.#polled.add(link);
      link.ping();
    }
    return () => stale.every((link) => !this.#polled.has(link) || link.state === 'closed');
  }

  closed(link: Link, { monoMs }: Now): void {
    if (link.info?.role === 'member') this.#excuseSilence(link.info.node, monoMs);
  }
}

const nodeOf = ({ info }: Link): string => info?.node ?? '';
