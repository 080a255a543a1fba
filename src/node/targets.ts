/**
 * All targets of a mesh: which nodes are known, who has named them, and at which addresses. Whether a connection with one is wanted,
 * mesh.ts decides.
 *
 * Anybody on the LAN can announce a thousand nodes, and a member that lies can list as many. So there is room for `TARGETS_MAX`,
 * and who has somebody to vouch for him keeps his place.
 *
 * Always true: a target that nobody names is none; this node itself is none.
 */
import type { Timers } from '../system/timers.ts';
import { ADDRESSES_MAX, type AddressSource } from './address-book.ts';
import { pairRank } from './neighbours.ts';
import { OwnAddresses } from './own-addresses.ts';
import { isDoubtful, newTarget, type Target } from './target.ts';

/** Nodes and URLs to keep connected. Each costs less than a kilobyte, and a timer. */
export const TARGETS_MAX = 1_000;

export interface TargetsParts {
  /** This node's id of now. */
  readonly self: () => string;
  /** The addresses to dial for what a source says; throws when there are none. */
  readonly urlsOf: (text: string) => readonly string[];
  readonly timers: Timers;
  readonly isLinked: (target: Target) => boolean;
  /** An address has come for one that waits. */
  readonly news: (target: Target) => void;
  /** Nobody names it any more. */
  readonly dropped: (target: Target) => void;
}

export class Targets {
  readonly #parts: TargetsParts;
  readonly #all = new Set<Target>();
  readonly #byNode = new Map<string, Target>();
  readonly own = new OwnAddresses();
  /** Nodes passed over for want of room, and addresses that are none, since the start. */
  refusedCount = 0;
  refusedAddressCount = 0;

  constructor(parts: TargetsParts) {
    this.#parts = parts;
  }

  get isFull(): boolean {
    return this.#all.size >= TARGETS_MAX;
  }

  /** How many have a node id. */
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

  /** Those whose node id is known. */
  nodes(): Iterable<Target> {
    return this.#byNode.values();
  }

  // ---------------------------------------------------------------- coming and going

  /** A new target, for which there may have to be made room; undefined when there is none. `node`: null for a URL to join. */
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
   * What only an announcement vouches for goes first. Then a doubtful member, the one that has failed most, and at least
   * `failuresMin` times.
   */
  makeRoom(failuresMin = 1): boolean {
    let worst: Target | undefined;
    for (const target of this.#all) {
      const { book, redial } = target;
      if (target.node === null || book.has('join') || this.#parts.isLinked(target)) continue;
      if (!book.has('member')) {
        this.withdraw(target, 'sighting');
        return true;
      }
      const isWorse = redial.failures >= failuresMin && redial.failures > (worst?.redial.failures ?? -1);
      if (isDoubtful(target) && isWorse) worst = target;
    }
    if (worst !== undefined) this.withdraw(worst, 'member');
    return worst !== undefined;
  }

  /** Notes what `source` says of a node. Undefined when it says nothing new of use: no room, or it is this node. */
  name(node: string, source: AddressSource, addresses: readonly string[]): Target | undefined {
    if (node === this.#parts.self()) return undefined;
    const known = this.#byNode.get(node);
    // A flood of announcements does not push out others that were announced.
    if (known === undefined && source === 'sighting' && this.isFull) {
      this.refusedCount++;
      return undefined;
    }
    const target = known ?? this.add(node);
    const isNew = target?.book.set(source, this.#urls(addresses)) ?? false;
    // New addresses belong to the round under way. For one that waits they are news.
    if (isNew && target?.phase.type === 'waiting') this.#parts.news(target);
    return target;
  }

  /** `source` knows nothing of it any more. */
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

  /** Where this node listens itself. */
  setOwn(texts: readonly string[]): void {
    this.own.set(this.#urls(texts));
  }

  /** In the order of trying; without those that are this node's own or another's. */
  addressesOf(target: Target): string[] {
    const nowMs = this.#parts.timers.now();
    return target.book.candidates(nowMs, (url) => this.own.has(url, nowMs));
  }

  /** The next address of this round. */
  untried(target: Target): string | undefined {
    if (target.tried.size >= ADDRESSES_MAX) return undefined;
    return this.addressesOf(target).find((url) => !target.tried.has(url));
  }
}
