/**
 * Anti-entropy for spaces that are not loaded. Members that agree exchange one small message each way, however many
 * spaces they hold.
 *
 *     summary ──▶ settings are merged
 *             ──▶ holder lists differ: the groups that differ are sent
 *             ──▶ the slots that both hold differ: their sums are sent ──▶ each slot that differs is fetched
 *
 * A summary names all members. In a large cluster, most of those that would only repeat the last one are therefore left out.
 *
 * A slot's *sum* is the XOR of the digests of its rows in the directory (directory.ts). holder-list.ts defines holder
 * lists and *pending* holders, and owners.ts the settings. src/core/protocol/spaces.ts has the messages.
 */
import { WATCHED_ALL_MAX } from '../cluster/neighbours.ts';
import { type ControlMessage, LIST_GROUPS } from '../protocol/spaces.ts';
import { jittered } from '../sync/core.ts';
import type { CopiesParts } from './copies.ts';
import type { Fetching } from './fetching.ts';
import type { Slot } from './lists.ts';
import type { Peer } from './peer.ts';

/** One in this many repeated summaries is sent, which makes one per rest of a quiet link. */
const REPEAT_INTERVAL = 5;

export interface ComparingParts extends CopiesParts {
  readonly fetching: Fetching;
}

export class Comparing {
  readonly #parts: ComparingParts;
  #nextMs = 0;

  constructor(parts: ComparingParts) {
    this.#parts = parts;
  }

  /** Sends a summary now: to one member, or to all. */
  sendSummaryNow(peers: readonly Peer[] = this.#parts.peers.all()): void {
    for (const peer of peers) [peer.summaryMs, peer.summarised] = [0, null];
    this.#nextMs = 0;
  }

  advance(): void {
    const { context, lists, owners, peers } = this.#parts;
    const { monoMs } = context.now;
    if (monoMs < this.#nextMs) return;
    this.#nextMs = Number.POSITIVE_INFINITY;
    const { settings } = owners;
    if (settings === null) return;
    const hashes = lists.hashes();
    const all = peers.all();
    const isLarge = all.length > WATCHED_ALL_MAX;
    const shared = isLarge ? `${JSON.stringify(settings)} ${hashes.join()}` : '';
    for (const peer of all) {
      if (monoMs >= peer.summaryMs) {
        peer.summaryMs = monoMs + jittered(context.limits.compareMs, 0.2, context.options.random);
        const sums = this.#sumOf(this.#sharedWith(peer));
        if (!isLarge || isWorthSending(peer, `${shared} ${sums}`))
          context.afterDurable(() => peer.sendControl({ type: 'summary', ...settings, lists: hashes, sums }));
      }
      this.#nextMs = Math.min(this.#nextMs, peer.summaryMs);
    }
  }

  nextMs(): number {
    return this.#nextMs;
  }

  #sharedWith({ node }: Peer): Slot[] {
    const { lists } = this.#parts;
    return lists.slots.filter((slot) => lists.isListed(slot) && lists.isListed(slot, node));
  }

  #sumOf(slots: readonly Slot[]): bigint {
    const { sums } = this.#parts.directory;
    return slots.reduce((sum, { number }) => sum ^ (sums[number] as bigint), 0n);
  }

  summarised(peer: Peer, summary: Extract<ControlMessage, { type: 'summary' }>): void {
    const { directory, lists, owners } = this.#parts;
    owners.merge(summary);
    peer.change = summary.change;
    const differs = lists.hashes().map((hash, group) => hash !== summary.lists[group]);
    const differing = lists.slots.filter(({ number }) => differs[number % LIST_GROUPS]);
    lists.repair(peer, differing);
    const shared = this.#sharedWith(peer);
    if (!differs.includes(true) && this.#sumOf(shared) === summary.sums)
      for (const slot of shared) lists.compared(slot, peer.node);
    else {
      peer.summarised = null;
      peer.sendControl({ type: 'sums', sums: shared.map(({ number }) => [number, directory.sums[number] as bigint]) });
    }
  }

  summed(peer: Peer, { sums }: Extract<ControlMessage, { type: 'sums' }>): void {
    const { directory, fetching, lists } = this.#parts;
    for (const [number, sum] of sums) {
      const slot = lists.at(number);
      if (sum === directory.sums[number]) lists.compared(slot, peer.node);
      // A sync goes both ways. If the holders fetched from a pending one, each would send it the whole slot.
      else if (lists.isListed(slot) && slot.quorums?.serving.has(peer.node) === true) fetching.want(slot, peer.node);
    }
  }
}

/** A new summary is sent twice, because the peer may have been catching up with it the first time. */
function isWorthSending(peer: Peer, text: string): boolean {
  const repeatCount = peer.summarised?.text === text ? peer.summarised.repeatCount + 1 : 0;
  peer.summarised = { text, repeatCount };
  return repeatCount === 0 || repeatCount % REPEAT_INTERVAL === 1;
}
