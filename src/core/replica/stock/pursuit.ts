/**
 * Decides which peers are asked for the share that a want (wants.ts) lacks, and when to give up. A leaf asks its members. A
 * member asks the holders that it is linked to (holder-asks.ts), and then the other members.
 */
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { type Asks, HOPS_MAX, isComplete, richestFirst } from './asks.ts';
import type { HolderAsks } from './holder-asks.ts';
import { nodeOf, type Shares } from './shares.ts';
import { hasComeFrom, type Want, wasAsked } from './want-state.ts';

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
  /** Returns undefined on a leaf. */
  readonly #holderAsks: () => HolderAsks | undefined;
  /** The monotonic time at which a link to a member last closed, or else at which the replica started. */
  #unlinkedMs: number;

  constructor(shares: Shares, asks: Asks, holderAsks: () => HolderAsks | undefined, nowMs: number) {
    this.#shares = shares;
    this.#asks = asks;
    this.#holderAsks = holderAsks;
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
    const holderAsks = this.#holderAsks();
    // A leaf asks its members one after another, and leaves it to them to find the holders.
    if (holderAsks === undefined) return this.#askMember(want, ledger, HOPS_MAX, lacking, nowMs);
    const hasAsked = holderAsks.askLinked(want, ledger, lacking, nowMs);
    if (hasAsked) return true;
    if (!holderAsks.needsRelay(want, ledger)) return false;
    return this.#askMember(want, ledger, HOPS_MAX - 1, lacking, nowMs);
  }

  /** Asks the richest member that has not been asked with these `hops` yet. Returns false if there is none. */
  #askMember(want: Want, ledger: Ledger, hops: number, lacking: number, nowMs: number): boolean {
    const [link] = this.#shares.memberLinks
      .filter((each) => !hasComeFrom(want, nodeOf(each)) && !wasAsked(want, each, hops))
      .sort(richestFirst(ledger));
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
