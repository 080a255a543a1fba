/**
 * The part of the forwarding policy (forwarding.ts) that only members run. It forwards a member's records to a peer
 * that has reported that it cannot reach that member.
 *
 *       ┌── B ──┐
 *     A           D      A and D cannot reach each other, but both reach B and C.
 *       └── C ──┘
 *
 * B and C both know these routes, so they choose the same node to forward A's writes without asking each other. They
 * sort the nodes in between by id and take the first one after A's id, wrapping around at the end.
 *
 * A write thus crosses two hops without waiting for an anti-entropy round, and reaches each node once. A node forwards
 * to a member only the records that came directly from their writer, because nodes further away do not know the other
 * routes (forwarding.ts handles those). Leaves have few links, so records are forwarded to a leaf however they arrived.
 *
 * Forwarding affects only latency. A round delivers what is not forwarded. Above ten members that is the usual
 * case, because only a member's neighbours get its report. They deliver the first write by a round, and forward the later ones by
 * rule 2.
 */
import type { SentRecord } from '../../../crdts/records/record.ts';
import type { Identity } from '../cluster/identity.ts';
import { readIds } from '../protocol/ids.ts';
import type { Linked } from '../protocol/messages.ts';
import type { Link } from './link.ts';

export class SecondHop {
  readonly #identity: Identity;
  /** The members that each peer reaches. A peer that reaches all members has no entry. */
  readonly #reachedBy = new WeakMap<Link, ReadonlySet<string>>();
  /** The suspects in each peer's last heartbeat, as encoded ids. They do not affect forwarding. */
  readonly #suspects = new WeakMap<Link, Uint8Array>();
  readonly #caughtUp = new WeakSet<Link>();

  constructor(identity: Identity) {
    this.#identity = identity;
  }

  /** Handles a peer's report of the members that it can reach. */
  onLinked(link: Link, { members }: Linked): void {
    if (members.length === 0) this.#reachedBy.delete(link);
    else this.#reachedBy.set(link, readIds(members));
  }

  /** Whether the peer on `link` can reach the member `node`. True until it reports otherwise. */
  reaches(link: Link, node: string): boolean {
    return this.#reachedBy.get(link)?.has(node) ?? true;
  }

  /** Handles the suspects in a peer's heartbeat. */
  suspected(link: Link, suspects: Uint8Array): void {
    this.#suspects.set(link, suspects);
  }

  /**
   * Returns the members that the peer on `link` reports as not connected or as suspect. Heartbeats add what `linked`
   * cannot express: that a peer suspects all members.
   */
  unreachableFrom(link: Link, members: Iterable<string>): string[] {
    const suspects = readIds(this.#suspects.get(link) ?? new Uint8Array());
    return [...members].filter((node) => node !== link.info?.node && (suspects.has(node) || !this.reaches(link, node)));
  }

  /**
   * Marks further records from this link as new. A returning peer delivers its older records to the other nodes itself.
   */
  caughtUp(link: Link): void {
    this.#caughtUp.add(link);
  }

  /**
   * Returns the records received on `from` that should be forwarded on `to`.
   */
  select(records: readonly SentRecord[], from: Link, to: Link): readonly SentRecord[] {
    if (from.info?.role !== 'member') return [];
    const identity = this.#identity;
    const source = from.info.node;
    const reached = this.#reachedBy.get(to);
    if (reached === undefined || reached.has(source) || !this.#caughtUp.has(from)) return [];
    const between = [...reached].filter((node) => this.#reachedBy.get(from)?.has(node) ?? true).sort();
    if ((between.find((node) => node > source) ?? between[0]) !== identity.node) return [];
    const isMissed = (writer: string | null): boolean =>
      to.info?.role === 'leaf' ? !reached.has(writer ?? '') : writer === source;
    return records.filter(({ entries }) =>
      entries.some(({ kind, actor }) => kind !== 'omitted' && isMissed(identity.nodeOf(actor))),
    );
  }
}
