/**
 * On a member: decides when to *confirm* the writes of a leaf that has lost a right (withholding.ts). A confirmation is
 * the promise that no member has, or will get from an earlier link, an event of that leaf that is missing here.
 *
 * The leaf rewrites its node record after closing its links, and repeats `ask-stable` about that record:
 *
 *     every member has the record ─▶ each is sent a `fetch` for it ─▶ each closes the leaf's earlier links, and answers
 *                                 ─▶ the clocks of all answers are contained here ─▶ `stable`
 *
 * ⚑ confirm-fresh: only a clock that comes with an answer counts. A member that has acknowledged the record may
 * since have got an earlier write, and not have advertised it yet.
 * ⚑ confirm-fence: a member closes the leaf's earlier links before it answers, because writes may still be in flight on
 * them, or held for the write rules. So the first member to get a write got it before answering.
 * ⚑ discard-confirmed: while a recovery window is open, or the leaf keeps lost data, saved events of that leaf may still return.
 * Discarding them would make members drop them. So the leaf also lists those in `ask-stable`, and a member that lacks one waits.
 *
 * Catching up may reveal more members. The poll starts again if the set of members changes or one of their links closes.
 */
import { assert } from '../../../../crdts/errors/assert.ts';
import { Clock, dotsOf } from '../../../../crdts/causality/clock.ts';
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { NODES, pathOfNode } from '../../cluster/node-record.ts';
import type { Fetch } from '../../protocol/messages.ts';
import { bytesOf } from '../../sync/answers.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { decodeClock, encodeClock } from '../../sync/clocks/wire-clock.ts';

/**
 * The ids of other requests count up from 0 and stay below this. The receiver of a `fetch` recognises a poll by its id
 * (`polled`), so this number is part of the protocol.
 */
const FIRST_REQUEST = 2 ** 48;
/** Unanswered requests per member. Above it, a leaf's question is ignored, and the leaf repeats it. */
const OPEN_MAX = 1_000;

/** The requests to all other members, on behalf of one leaf. */
interface Poll {
  readonly record: Clock;
  readonly links: readonly Link[];
  unansweredCount: number;
  /** The dots that the members had when they answered, and that were missing here. */
  readonly awaited: Clock;
}

export class Confirmations {
  readonly #core: Core;
  readonly #hangUp: (link: Link, code: string, reason: string) => void;
  /** By the leaf's link. */
  readonly #polls = new WeakMap<Link, Poll>();
  /** By a member's link, and then by request. */
  readonly #open = new WeakMap<Link, Map<number, Poll>>();
  #request = FIRST_REQUEST;

  constructor(core: Core, hangUp: (link: Link, code: string, reason: string) => void) {
    this.#core = core;
    this.#hangUp = hangUp;
  }

  /** Handles an `ask-stable` message. Returns false unless it is a leaf's request for a confirmation. */
  asked(link: Link, dots: Uint8Array, nowMs: number, isWindowOpen: boolean): boolean {
    const { engine, identity } = this.#core;
    if (link.info?.role !== 'leaf') return false;
    const { node } = link.info;
    const record = this.#recordOf(node);
    const asked = decodeClock(dots);
    if (!record.overlaps(asked)) return false;
    if ((isWindowOpen || link.keeps !== null) && !engine.clock.contains(asked)) return true;
    this.#core.space?.demand();
    // The leaf has heard of a node that is unknown here. It may be a member that the leaf has written to.
    const unseen = link.peer.ahead.minus(engine.clock);
    if ([...unseen.actors()].some((actor) => identity.nodeOf(actor) === null)) return true;
    const links = this.#linksHaving(record);
    if (links === null) return true;
    let poll = this.#polls.get(link);
    const isSame = poll?.links.length === links.length && poll.links.every((each) => links.includes(each));
    if (!isSame || !poll?.record.equals(record)) poll = this.#begin(link, node, links, nowMs);
    if (poll?.unansweredCount !== 0 || !engine.clock.contains(poll.awaited)) return true;
    link.send({ type: 'stable', dots: encodeClock(poll.record) }, this.#core.batch());
    return true;
  }

  /** The dots of a node record. */
  #recordOf(node: string): Clock {
    const dots = new Clock();
    for (const { actor, n } of this.#core.engine.read(pathOfNode(node)).entries) dots.add(actor, n);
    return dots;
  }

  /** One link to each other member. Null if one is not connected or lacks the record. */
  #linksHaving(record: Clock): Link[] | null {
    const { holders, identity, memberLinks } = this.#core;
    for (const link of memberLinks) link.expect(record);
    const links: Link[] = [];
    for (const node of holders.listed()) {
      if (node === identity.node) continue;
      const link = this.#core.linksTo(node).findLast((each) => each.isReady && memberLinks.has(each));
      if (!link?.peer.hasAll(record)) return null;
      links.push(link);
    }
    return links;
  }

  #begin(leaf: Link, node: string, links: readonly Link[], nowMs: number): Poll | undefined {
    if (links.some((link) => this.#openOn(link).size >= OPEN_MAX)) return undefined;
    const poll = { record: this.#recordOf(node), links, unansweredCount: links.length, awaited: new Clock() };
    this.#polls.set(leaf, poll);
    this.#fence(node, leaf);
    const [start, end] = [bytesOf(pathOfNode(node)), bytesOf(`${pathOfNode(node)}\0`)];
    const request = this.#request++;
    for (const link of links) {
      this.#openOn(link).set(request, poll);
      link.send({ type: 'fetch', told: link.takeUnadvertised(nowMs), request, start, end }, this.#core.batch());
    }
    return poll;
  }

  #openOn(link: Link): Map<number, Poll> {
    const open = this.#open.get(link) ?? new Map<number, Poll>();
    this.#open.set(link, open);
    return open;
  }

  /** Call before answering a `fetch`. */
  polled(link: Link, { request, start }: Fetch): void {
    if (request >= FIRST_REQUEST && link.info?.role === 'member') this.#fence(toByteString(start).slice(NODES.length));
  }

  /** Closes the leaf's links on which it has not shown its current node record. */
  #fence(node: string, except?: Link): void {
    const record = [...dotsOf(this.#recordOf(node))];
    for (const link of [...this.#core.links.values()]) {
      const peer = link.info ?? link.proven;
      if (link === except || peer?.node !== node || peer.role !== 'leaf') continue;
      link.parking?.wake(link);
      if (link.state === 'ready' && record.every(({ actor, n }) => link.peer.has(actor, n))) continue;
      this.#hangUp(link, 'PrefixesChanged', "The leaf's rights have changed since this link opened. Reconnect.");
    }
  }

  /** Call for a member's `fetched`, after applying the clock that came with it. */
  answered(link: Link, request: number): void {
    const open = this.#open.get(link);
    const poll = open?.get(request);
    if (poll === undefined) return;
    open?.delete(request);
    poll.unansweredCount--;
    assert(poll.unansweredCount >= 0, 'a link answers a poll once');
    poll.awaited.addAll(link.peer.ahead);
  }
}
