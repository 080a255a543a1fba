/**
 * The table of *targets*, the nodes that this node could dial. For each, it stores the addresses and the *sources* that
 * supplied them: a join URL, the member list or an announcement on the LAN. choice.ts decides which targets to connect
 * to.
 *
 * Anyone on the LAN can announce a thousand nodes, and a malicious member can list as many. The table is therefore
 * limited to `TARGETS_MAX` entries. When it is full, targets from the least trusted source are evicted first.
 *
 * Invariants: every target has a source. This node is never a target.
 */
import type { Timers } from '../../platform/system/timers.ts';
import { ADDRESSES_MAX, type AddressSource } from './address-book.ts';
import { pairRank } from './ranking.ts';
import { OwnAddresses } from './own-addresses.ts';
import { isDoubtful, newTarget, type Target } from './target.ts';

/** The maximum number of targets. Each costs less than a kilobyte and a timer. */
export const TARGETS_MAX = 1_000;

export interface TargetsParts {
  /** Returns this node's current id. */
  readonly self: () => string;
  /** Expands an address into the URLs to dial, and throws if it is invalid. */
  readonly urlsOf: (text: string) => readonly string[];
  readonly timers: Timers;
  readonly isLinked: (target: Target) => boolean;
  /** Called when a waiting target gets a new address. */
  readonly addressAdded: (target: Target) => void;
  /** Called when the target loses its last source. */
  readonly dropped: (target: Target) => void;
}

export class Targets {
  readonly #parts: TargetsParts;
  readonly #all = new Set<Target>();
  readonly #byNode = new Map<string, Target>();
  readonly own = new OwnAddresses();
  /** Since the start: nodes skipped because the table was full, and invalid addresses. */
  refusedCount = 0;
  refusedAddressCount = 0;

  constructor(parts: TargetsParts) {
    this.#parts = parts;
  }

  get isFull(): boolean {
    return this.#all.size >= TARGETS_MAX;
  }

  /** The number of targets with a known node id. */
  get nodeCount(): number {
    return this.#byNode.size;
  }

  of(node: string): Target | undefined {
    return this.#byNode.get(node);
  }

  has(target: Target): boolean {
    return this.#all.has(target);
  }

  all(): Iterable<Target> {
    return this.#all;
  }

  /** The targets with a known node id. */
  nodes(): Iterable<Target> {
    return this.#byNode.values();
  }

  // ---------------------------------------------------------------- adding and removing

  /**
   * Adds a target, evicting another if necessary. Returns undefined if there is no room. `node` is null for a join URL.
   */
  add(node: string | null): Target | undefined {
    if (this.isFull && !this.makeRoom()) {
      this.refusedCount++;
      return undefined;
    }
    const target = newTarget(node, node === null ? 0 : pairRank(this.#parts.self(), node));
    this.#all.add(target);
    if (node !== null) this.#byNode.set(node, target);
    return target;
  }

  /**
   * Evicts one target and returns whether it could. It prefers a target known only from an announcement. Otherwise it
   * evicts the doubtful member with the highest redial penalty, if that is at least `penaltyMin`.
   */
  makeRoom(penaltyMin = 1): boolean {
    let worst: Target | undefined;
    for (const target of this.#all) {
      const { book, redial } = target;
      if (target.node === null || book.has('join') || this.#parts.isLinked(target)) continue;
      if (!book.has('member')) {
        this.withdraw(target, 'sighting');
        return true;
      }
      const isWorse = redial.penalty >= penaltyMin && redial.penalty > (worst?.redial.penalty ?? -1);
      if (isDoubtful(target) && isWorse) worst = target;
    }
    if (worst !== undefined) this.withdraw(worst, 'member');
    return worst !== undefined;
  }

  /** Records a node's addresses from `source`. Returns undefined if the table is full or `node` is this node. */
  name(node: string, source: AddressSource, addresses: readonly string[]): Target | undefined {
    if (node === this.#parts.self()) return undefined;
    const known = this.#byNode.get(node);
    // A flood of announcements must not evict nodes that were announced earlier.
    if (known === undefined && source === 'sighting' && this.isFull) {
      this.refusedCount++;
      return undefined;
    }
    const target = known ?? this.add(node);
    const isNew = target?.book.set(source, this.#urls(addresses)) ?? false;
    // A dial round in progress picks up new addresses. A waiting target must be woken.
    if (isNew && target?.phase.type === 'waiting') this.#parts.addressAdded(target);
    return target;
  }

  /** Removes `source` from the target, and drops the target if it has no other source. */
  withdraw(target: Target, source: AddressSource): void {
    target.book.delete(source);
    if (!target.book.isEmpty) return;
    this.#parts.dropped(target);
    this.#all.delete(target);
    if (target.node !== null) this.#byNode.delete(target.node);
  }

  clear(): void {
    this.#all.clear();
    this.#byNode.clear();
  }

  // ---------------------------------------------------------------- addresses

  #urls(texts: readonly string[]): string[] {
    const urls: string[] = [];
    for (const text of texts.slice(0, ADDRESSES_MAX)) {
      try {
        urls.push(...this.#parts.urlsOf(text));
      } catch {
        this.refusedAddressCount++;
      }
    }
    return urls;
  }

  /** Sets this node's listening addresses. */
  setOwn(texts: readonly string[]): void {
    this.own.set(this.#urls(texts));
  }

  /** Returns the addresses in dialling order, excluding those of this node or of a different one. */
  addressesOf(target: Target): string[] {
    const nowMs = this.#parts.timers.now();
    return target.book.candidates(nowMs, (url) => this.own.has(url, nowMs));
  }

  /** Returns the next address of the current dial round. */
  untried(target: Target): string | undefined {
    if (target.tried.size >= ADDRESSES_MAX) return undefined;
    return this.addressesOf(target).find((url) => !target.tried.has(url));
  }
}
