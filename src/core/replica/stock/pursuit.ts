/**
 * Decides which peers are asked for the share that a want (wants.ts) lacks, and when to give up. A leaf asks its members. A
 * member asks the holders that it is linked to, and then the other members.
 */
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import type { Link } from '../../sync/link.ts';
import { type Asks, HOPS_MAX, isComplete, type LinkOrder, richestFirst } from './asks.ts';
import { clamped, nodeOf, type Shares } from './shares.ts';
import type { Want } from './want-state.ts';

/** A peer that takes longer to answer may be cut off, so the next peer is asked too. */
const PATIENCE_MS = 500;
/** The pause before holders are asked again. While there are wants, `Wants.advance` is due this often too. */
export const RETRY_MS = 50;
/** How long a replica expects a connection, after it has started or a link to a member has closed. */
const CONNECT_MS = 2_000;

/** Whether a lacking want goes on waiting for its share. */
type NextStep = 'wait' | 'giveUp';

export class Pursuit {
  readonly #shares: Shares;
  readonly #asks: Asks;
  /** The monotonic time at which a link to a member last closed, or else at which the replica started. */
  #unlinkedMs: number;

  constructor(shares: Shares, asks: Asks, nowMs: number) {
    this.#shares = shares;
    this.#asks = asks;
    this.#unlinkedMs = nowMs;
  }

  /** Call when a link to a member has closed. */
  unlinked(nowMs: number): void {
    this.#unlinkedMs = nowMs;
  }

  /** Forgets the asks of the want's current attempt, so that their answers are ignored. */
  forgetAsks(want: Want): void {
    for (const ask of want.asks) this.#asks.forget(ask);
    want.asks = [];
  }

  /**
   * Takes the next step for a lacking want, which may be to ask peers. `needed` is what the want itself needs. `lacking`
   * is what this replica must receive to cover the want and all older ones.
   */
  pursue(want: Want, needed: number, lacking: number, nowMs: number): NextStep {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(want.map);
    // The stock seems too small. But a replica that has just started or is catching up may lack the latest additions.
    if (ledger.amount < needed) return this.#waitForCatchUp(ledger, nowMs);
    // A fenced replica could not spend a gift. The fence ends when the replica has caught up with a member.
    if (shares.isFenced(want.map)) return shares.memberLinks.length > 0 ? 'wait' : this.#waitForLink(nowMs);
    if (nowMs < want.retryMs) return 'wait';

    const openAsks = want.asks.filter((ask) => ask.link.state !== 'closed' && !isComplete(ask, ledger));
    if (openAsks.some(({ sentMs }) => nowMs < sentMs + PATIENCE_MS)) return 'wait';
    if (want.asks.length === 0) want.volumeBefore = ledger.volume;
    const hasAsked = this.#askNext(want, ledger, lacking, nowMs);
    if (hasAsked || openAsks.length > 0) return 'wait';
    return this.#endAttempt(want, ledger, nowMs);
  }

  /** Call when nobody is left to ask and no ask is open. Schedules another attempt if that could end differently. */
  #endAttempt(want: Want, ledger: Ledger, nowMs: number): NextStep {
    // A peer that was asked and has kept its share needs it for an older want, or does not know of the share yet.
    const isShareKept = want.asks.some(({ link }) => link.state !== 'closed' && ledger.shareOf(nodeOf(link)) > 0n);
    const hasLedgerChanged = ledger.volume !== want.volumeBefore;
    const step = isShareKept || hasLedgerChanged ? 'wait' : this.#waitForLink(nowMs);
    if (step === 'giveUp') return 'giveUp';
    this.forgetAsks(want);
    want.retryMs = nowMs + RETRY_MS;
    return 'wait';
  }

  /** Sends the next asks of the current attempt. Returns false if nobody is left to ask. */
  #askNext(want: Want, ledger: Ledger, lacking: number, nowMs: number): boolean {
    const shares = this.#shares;
    // A leaf asks its members one after another, and leaves it to them to find the holders.
    if (shares.core.role === 'leaf') return this.#askMember(want, ledger, HOPS_MAX, lacking, nowMs);
    const holders = ledger.holders.filter(
      (holder) => holder !== shares.holder && !hasComeFrom(want, holder) && ledger.shareOf(holder) > 0n,
    );
    const hasAsked = this.#askLinkedHolders(want, ledger, holders, lacking, nowMs);
    if (hasAsked) return true;
    // Another member may be linked to a holder that this member cannot reach. Only the first member of a want tries that.
    const isFirstMember = want.hops >= HOPS_MAX;
    if (!isFirstMember || holders.every((holder) => shares.isLinked(holder))) return false;
    return this.#askMember(want, ledger, HOPS_MAX - 1, lacking, nowMs);
  }

  /**
   * Asks `holders` until their shares add up to `lacking`. These asks have no hops, so a holder gives only what it has.
   * Returns false if it asks nobody.
   */
  #askLinkedHolders(want: Want, ledger: Ledger, holders: readonly string[], lacking: number, nowMs: number): boolean {
    const links = holders.flatMap((holder) => this.#shares.linkTo(holder) ?? []).sort(inAskingOrder(ledger));
    let uncovered = lacking;
    for (const link of links) {
      if (uncovered <= 0) break;
      if (wasAsked(want, link, 0) || (want.isReserving && isToLeaf(link))) continue;
      const ask = this.#asks.send(link, want, 0, uncovered, nowMs);
      want.asks.push(ask);
      uncovered -= clamped(ledger.shareOf(nodeOf(link)));
    }
    return uncovered < lacking;
  }

  /** Asks the richest member that has not been asked with these `hops` yet. Returns false if there is none. */
  #askMember(want: Want, ledger: Ledger, hops: number, lacking: number, nowMs: number): boolean {
    const [link] = this.#shares.memberLinks
      .filter((each) => !hasComeFrom(want, nodeOf(each)) && !wasAsked(want, each, hops))
      .sort(inAskingOrder(ledger));
    if (link === undefined) return false;
    const ask = this.#asks.send(link, want, hops, lacking, nowMs);
    want.asks.push(ask);
    return true;
  }

  /** Waits if this replica is behind, and a member may still deliver events. May demand links, like `#waitForLink`. */
  #waitForCatchUp(ledger: Ledger, nowMs: number): NextStep {
    const { holders, memberLinks, role, space } = this.#shares.core;
    if (!holders.isBehind()) return 'giveUp';
    const links = [...memberLinks];
    if (links.some((link) => link.isReady)) return links.some(({ toCome }) => !toCome.isEmpty) ? 'wait' : 'giveUp';
    // A link that is not ready has not compared clocks yet, so its member may have anything.
    if (links.length > 0) return 'wait';
    const mayBeStale = !ledger.exists || (space !== undefined && role === 'member');
    return mayBeStale ? this.#waitForLink(nowMs) : 'giveUp';
  }

  /**
   * Waits if a further link to a member is likely to come. A member's copy of a space closes its links while it is idle,
   * so this demands them, unless a link is being opened already.
   */
  #waitForLink(nowMs: number): NextStep {
    const shares = this.#shares;
    const { memberLinks, role, space } = shares.core;
    if ([...memberLinks].some((link) => !link.isReady)) return 'wait';
    if (space === undefined || role === 'leaf') {
      const isDialling = memberLinks.size === 0 && nowMs < this.#unlinkedMs + CONNECT_MS;
      return isDialling ? 'wait' : 'giveUp';
    }
    space.demand();
    const isExpected = (node: string): boolean =>
      node !== shares.holder && !shares.isLinked(node) && space.isTrusted(node);
    return [...space.listed()].some(isExpected) ? 'wait' : 'giveUp';
  }
}

/** Whether the node has started the want, or has passed it to this replica. */
const hasComeFrom = ({ origin, asker }: Want, node: string): boolean =>
  node === origin || node === asker?.link.info?.node;

/** Whether the current attempt has asked on this link, with this number of hops. */
const wasAsked = ({ asks }: Want, link: Link, hops: number): boolean =>
  asks.some((ask) => ask.link === link && ask.hops === hops);

const isToLeaf = (link: Link): boolean => link.info?.role === 'leaf';

/** Members come before leaves, which may have reserved their shares. Within each role, the richest comes first. */
function inAskingOrder(ledger: Ledger): LinkOrder {
  const byShare = richestFirst(ledger);
  return (a, b) => Number(isToLeaf(a)) - Number(isToLeaf(b)) || byShare(a, b);
}
