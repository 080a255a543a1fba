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
 * A member that reaches too few others asks about its writes in the same way. Its question is passed on until it meets
 * someone who reaches them (quorum/relays.ts), and the reports travel back along its route.
 *
 * A node has one question about writes at a time, and repeats it while it waits. So the state per node has a fixed size,
 * however many writes are pending.
 */
import { type Clock, dotCountOf } from '../../../../crdts/causality/clock.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { type Claim, FairShare, userOf } from '../../cluster/fair-share.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import { askRelays, RELAYED_BYTES_MAX, relaysOf } from '../../quorum/relays.ts';
import { readIds, writeIds } from '../../protocol/ids.ts';
import { type Fetch, type Holds, LINKED_MAX } from '../../protocol/messages.ts';
import { hex, type Now, type Outcome, type RequestId, unhex } from '../../protocol/terms.ts';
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
  /** Where the reports go. */
  readonly link: Link;
  /** How many links it has crossed. */
  readonly hops: number;
  readonly dots: Clock;
  readonly untilMs: number;
  /** Per member that lacks some of the dots: how many it was reported to have. */
  readonly reported: Map<string, number>;
}

export class LeafQuorums {
  readonly #parts: RoleParts;
  /** By a leaf's link, or by the id of the member that waits. */
  readonly #questions = new Map<Link | string, Question>();
  readonly #reads = new Map<Link, Map<Claim, RequestId>>();
  readonly #room = new FairShare(READS_MAX);

  constructor(parts: RoleParts) {
    this.#parts = parts;
  }

  // ---------------------------------------------------------------- writes

  /** Handles a question, which replaces its author's previous one, or a report to pass back. */
  holds(link: Link, message: Holds, now: Now): void {
    const { core } = this.#parts;
    const { dots, node } = message;
    if (!link.isReady) return;
    if (link.info?.role === 'leaf') {
      if (dots.length <= QUESTION_BYTES_MAX) this.#open(link, link, 1, decodeClock(dots), core.holders.listed(), now);
    } else if (node.length === 0) this.#relay(link, message, now);
    else {
      const held = decodeClock(dots);
      for (const question of this.#questions.values())
        if (question.link !== link) this.#send(question, hex(node), question.dots.intersect(held));
    }
  }

  /** Only the shortest route counts, so a question that is passed to everyone crosses each link about once. */
  #relay(link: Link, { dots, route = NO_BYTES, members = NO_BYTES }: Holds, now: Now): void {
    const { core } = this.#parts;
    const passed = [...readIds(route)];
    const [author = ''] = passed;
    const listed = core.holders.listed();
    if (core.space || !listed.has(author) || passed.includes(core.identity.node)) return;
    const known = this.#questions.get(author);
    if (known && known.link !== link && known.hops <= passed.length && now.monoMs <= known.untilMs) return;
    const asked = [...readIds(members)].filter((node) => listed.has(node));
    const { reported } = this.#open(author, link, passed.length, decodeClock(dots), asked, now);
    const relays = relaysOf(core, (node) => this.#parts.replica.liveness.isTrusted(node));
    askRelays(core, relays, dots, reported.keys(), passed);
  }

  #open(key: Link | string, link: Link, hops: number, dots: Clock, nodes: Iterable<string>, now: Now): Question {
    const { identity, space, memberLinks } = this.#parts.core;
    const others = [...nodes].filter((node) => node !== identity.node);
    const reported = new Map(others.map((node) => [node, 0]));
    const question = { link, hops, dots, untilMs: now.monoMs + QUESTION_MS, reported };
    this.#questions.set(key, question);
    for (const member of memberLinks) member.expect(dots);
    for (const node of others) this.#report(question, node);
    if (reported.size > 0) space?.demand();
    return question;
  }

  /** Call after each message from a member. */
  peerAdvanced(node: string, now: Now): void {
    for (const [key, question] of this.#questions) {
      // A member's answered question stays, so that its copies on longer routes are still ignored.
      const isOver = now.monoMs > question.untilMs || (question.reported.size === 0 && key === question.link);
      if (isOver) this.#questions.delete(key);
      else if (question.reported.has(node)) this.#report(question, node);
    }
  }

  #report(question: Question, node: string): void {
    const { core } = this.#parts;
    const { dots } = question;
    const peer = core.clockOf(node);
    if (peer === undefined) return;
    const held = dots.intersect(core.engine.clock).minus(peer.behind);
    held.addAll(dots.intersect(peer.ahead));
    this.#send(question, node, held);
  }

  /** Sends only news, so reports cannot circle. */
  #send({ link, dots, reported }: Question, node: string, held: Clock): void {
    const count = dotCountOf(held);
    if (count <= (reported.get(node) ?? Number.POSITIVE_INFINITY)) return;
    const encoded = encodeClock(held);
    // A later report has fewer gaps.
    if (encoded.length > RELAYED_BYTES_MAX) return;
    if (held.contains(dots)) reported.delete(node);
    else reported.set(node, count);
    link.send({ type: 'holds', dots: encoded, node: unhex(node) }, 0);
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
    if (link.info?.role === 'leaf') this.#questions.delete(link);
    else for (const [key, question] of this.#questions) if (question.link === link) this.#questions.delete(key);
    const reads = this.#reads.get(link);
    this.#reads.delete(link);
    if (reads !== undefined) for (const claim of reads.keys()) this.#cancel(reads, claim);
  }
}
