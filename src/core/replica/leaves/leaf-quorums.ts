/**
 * On a member: serves the quorums of leaves that are linked to too few members, such as a page behind one proxy.
 *
 *     write   holds(dots) ─▶ as each other member reports them ─▶ holds(node, the dots that it has)
 *     read    fetch(range, copies) ─▶ this member reads the range from that many ─▶ a second answer, which names them
 *
 * ⚑ leaf-counts: the member reports only who has what. The leaf decides by its own list whether that is a quorum. In a
 * space, the link closes when the holder list changes, so every report is made under the leaf's list.
 *
 * ⚑ leaf-reports: another member is named only for the dots that it has acknowledged, or for a read that it has answered.
 *
 * A leaf has one question about writes at a time, and repeats it while it waits. So a link's state has a fixed size,
 * however many writes are pending.
 */
import { type Clock, dotCountOf } from '../../../../crdts/causality/clock.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { type Claim, FairShare, userOf } from '../../cluster/fair-share.ts';
import { writeIds } from '../../protocol/ids.ts';
import { type Fetch, type Holds, LINKED_MAX } from '../../protocol/messages.ts';
import { type Now, type Outcome, type RequestId, unhex } from '../../protocol/terms.ts';
import { boundOf } from '../../sync/answers.ts';
import type { Link } from '../../sync/link.ts';
import { decodeClock, encodeClock } from '../../sync/clocks/wire-clock.ts';
import type { Peer } from '../links/peer.ts';
import type { RoleParts } from '../role.ts';

/** A question has one interval per writer id. This is room for over a hundred. */
const QUESTION_BYTES_MAX = 2_048;
/** A leaf repeats its question every second. A member that is down must not keep it alive. */
const QUESTION_MS = 5_000;
/** Reads in progress for all leaves. It leaves most of `REQUESTS_MAX` to this member's own program. */
const READS_MAX = 2_000;
const READ_MS = 60_000;

interface Question {
  readonly dots: Clock;
  readonly untilMs: number;
  /** Per member that lacks some of the dots: how many it was reported to have. */
  readonly reported: Map<string, number>;
}

export class LeafQuorums {
  readonly #parts: RoleParts;
  readonly #questions = new Map<Link, Question>();
  readonly #reads = new Map<Link, Map<Claim, RequestId>>();
  readonly #room = new FairShare(READS_MAX);

  constructor(parts: RoleParts) {
    this.#parts = parts;
  }

  // ---------------------------------------------------------------- writes

  /** Handles a leaf's `holds`, which replaces its previous question. */
  asked(link: Link, { dots }: Holds, now: Now): void {
    const { holders, identity, space } = this.#parts.core;
    if (link.info?.role !== 'leaf' || !link.isReady || dots.length > QUESTION_BYTES_MAX) return;
    const others = [...holders.listed()].filter((node) => node !== identity.node);
    const reported = new Map(others.map((node) => [node, 0]));
    const question = { dots: decodeClock(dots), untilMs: now.monoMs + QUESTION_MS, reported };
    this.#questions.set(link, question);
    for (const member of this.#parts.core.memberLinks) member.expect(question.dots);
    for (const node of others) this.#report(link, question, node);
    if (reported.size > 0) space?.demand();
  }

  /** Call after each message from a member. */
  peerAdvanced(node: string, now: Now): void {
    for (const [link, question] of this.#questions) {
      if (now.monoMs > question.untilMs || question.reported.size === 0) this.#questions.delete(link);
      else if (question.reported.has(node)) this.#report(link, question, node);
    }
  }

  #report(link: Link, { dots, reported }: Question, node: string): void {
    const { core } = this.#parts;
    const peer = core.clockOf(node);
    if (peer === undefined) return;
    const held = dots.intersect(core.engine.clock).minus(peer.behind);
    held.addAll(dots.intersect(peer.ahead));
    const count = dotCountOf(held);
    if (count === reported.get(node)) return;
    if (held.contains(dots)) reported.delete(node);
    else reported.set(node, count);
    link.send({ type: 'holds', dots: encodeClock(held), node: unhex(node) }, 0);
  }

  // ---------------------------------------------------------------- reads

  /** Call for each `fetch`. Above the limit the leaf gets only this member's own answer, and so misses its quorum. */
  fetching({ link, sender }: Peer, question: Fetch, now: Now): void {
    if (question.copies === undefined || question.copies < 2 || link.info?.role !== 'leaf') return;
    const { requests, linkTimers, batches } = this.#parts.replica;
    const reads = this.#reads.get(link) ?? new Map<Claim, RequestId>();
    const claim = this.#room.claim(userOf(link.proven?.grant), () => this.#cancel(reads, claim));
    if (!claim.take()) return;
    const range = { start: boundOf(question.start), end: boundOf(question.end) };
    const { request } = question;
    let outcome: Outcome | undefined;
    const done = (result: Outcome): void => {
      outcome = result;
      reads.delete(claim);
      claim.release();
      if (!result.isReached) return;
      sender.answers?.enqueue(request, range, writeIds(result.acknowledged, LINKED_MAX));
      link.parking?.wake(link);
      linkTimers.isAdvanceDue = true;
    };
    try {
      const id = requests.read(range, question.copies, now.monoMs + READ_MS, now, batches.durable, null, done);
      if (outcome === undefined) this.#reads.set(link, reads.set(claim, id));
    } catch (error) {
      claim.release();
      if (!hasCode(error, ['Overloaded'])) throw error;
    }
  }

  #cancel(reads: Map<Claim, RequestId>, claim: Claim): void {
    this.#parts.replica.requests.cancel(reads.get(claim) as RequestId);
    reads.delete(claim);
    claim.release();
  }

  closed(link: Link): void {
    this.#questions.delete(link);
    const reads = this.#reads.get(link);
    this.#reads.delete(link);
    if (reads !== undefined) for (const claim of reads.keys()) this.#cancel(reads, claim);
  }
}
