/**
 * The forwarding policy: which received records are pushed on to which peers immediately.
 *
 * Without forwarding, a write waits for an anti-entropy round at each node between the writer and a peer. Forwarding
 * affects only latency, because a round delivers whatever is not forwarded. There are three rules:
 *
 * 1. Records from a leaf go to every peer, as if they were written here.
 * 2. A writer's records go to a peer that seems to have no other route to that writer (see below).
 * 3. A member's records go to a peer that has reported that it cannot reach that member.
 *
 * Every node sends the reports for rule 3, but only members act on them. That code is in second-hop.ts, which a web
 * page does not load. Rule 2 covers what rule 3 cannot: nodes further from the writer, and routes through a leaf.
 *
 *     A ── B ── this ── C      A's events are pushed to C as soon as they arrive here
 *
 * For rule 2, this node starts to observe C once C has been in sync (`Link.routes`). A round first gives A time to
 * deliver its own events to C. If the round still has to deliver them, A's later events are forwarded to C. If C
 * reports that it has one of them while the forwarded copy is still in flight, C has another route, and forwarding
 * stops.
 *
 * Limitation: the write that reveals the missing route is itself still delayed. If two routes are equally fast, all
 * writes may be delayed.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { SentRecord } from '../../../crdts/records/record.ts';
import type { Identity } from '../cluster/identity.ts';
import { writeIds } from '../protocol/ids.ts';
import { LINKED_MAX } from '../protocol/messages.ts';
import type { Link } from './link.ts';
import type { SecondHop } from './second-hop.ts';

/** Detection is repeated after this long. Less: writes are late more often. More: a new route is noticed later. */
const NEEDED_MS = 60_000;
/** After the peer has shown another route, detection is suspended for this long. */
const SPARED_MS = 300_000;

export class Forwarding {
  /** Set by a member's role. Null on a leaf. */
  secondHop: SecondHop | null = null;
  readonly #identity: Identity;
  /** The reachable members that were last reported on each link. */
  readonly #reported = new WeakMap<Link, string>();

  constructor(identity: Identity) {
    this.#identity = identity;
  }

  /** Returns the records received on `from` that should be pushed on `to`. A record may occur twice. */
  select(records: readonly SentRecord[], from: Link, to: Link, nowMs: number): readonly SentRecord[] {
    if (from.info?.role === 'leaf') return records;
    const secondHop = this.secondHop?.select(records, from, to) ?? [];
    const { routes } = to;
    if (!routes?.size) return secondHop;
    const isNeeded = ({ actor }: Dot): boolean => {
      const route = routes.get(this.#identity.nodeOf(actor));
      return route?.isNeeded === true && route.untilMs > nowMs;
    };
    return records.filter(({ entries }) => entries.some(isNeeded)).concat(secondHop);
  }

  /** Records that a round had to deliver another node's event to the peer. */
  missed({ routes }: Link, actor: Actor, nowMs: number): void {
    if (routes === null) return;
    const node = this.#identity.nodeOf(actor);
    if (node === null || (routes.get(node)?.untilMs ?? 0) > nowMs) return;
    routes.set(node, { isNeeded: true, untilMs: nowMs + NEEDED_MS });
  }

  /** Records that the peer advertised `dots`. Those that are still `inFlight` from here reached it by another route. */
  advertised({ routes }: Link, dots: Clock, inFlight: Clock, nowMs: number): void {
    if (!routes?.size) return;
    for (const actor of dots.intersect(inFlight).actors())
      routes.set(this.#identity.nodeOf(actor), { isNeeded: false, untilMs: nowMs + SPARED_MS });
  }

  /**
   * Reports to connected members which members this node can reach (message `linked`). Only changes are sent, and a new
   * link assumes "all members", so a full mesh sends nothing. `suspects` count as unreachable, because a link stays
   * open for many seconds after the network fails. Only neighbours are told, or each failure would cost the square of the
   * cluster's size. Rule 2 covers the others.
   */
  reportLinks(links: Iterable<Link>, holders: Iterable<string>, suspects: readonly string[]): void {
    const identity = this.#identity;
    const withMembers = [...links].filter((link) => link.isReady && link.info?.role === 'member' && !link.isChannel);
    const reached = withMembers.map((link) => link.info?.node as string).filter((node) => !suspects.includes(node));
    const reachable = new Set(reached);
    const isAll = [...holders].every((node) => node === identity.node || reachable.has(node));
    const text = isAll ? '' : reached.join('');
    for (const link of withMembers) {
      const [members, report] = isAll || !link.isWatched ? [[], ''] : [reached, text];
      if ((this.#reported.get(link) ?? '') === report) continue;
      link.sendNow({ type: 'linked', members: writeIds(members, LINKED_MAX) });
      this.#reported.set(link, report);
    }
  }
}
