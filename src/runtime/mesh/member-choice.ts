/**
 * A member's choice of connections (choice.ts). It wants every other member, however large the cluster is: quorums, spaces and
 * agreement need direct links, and most links cost next to nothing (src/core/replica/links/quiet-links.ts).
 *
 * A node is *unproven* if it has never connected, and is known only from an announcement or from a list that is too long to be
 * true. Only a limited number of those are wanted at a time. Each one that connects makes room for the next.
 */
import { Choice, type ChoiceParts } from './choice.ts';
import type { KnownNode } from './member-list.ts';
import { Mesh, type MeshOptions } from './mesh.ts';
import { isDoubtful, type Target } from './target.ts';

/** The unproven nodes that are wanted at a time. More waste dials on forged announcements; fewer find the real ones later. */
const UNPROVEN_MAX = 24;
/** Up to this many are all wanted, so that the announcements of nodes that have gone cannot hide a real one. */
const UNPROVEN_FEW = 49;

/** Creates the mesh for `options.role`. A web page is always a leaf, and does without this file. */
export const meshInNode = (options: MeshOptions): Mesh =>
  new Mesh(options, options.role === 'member' ? MemberChoice : Choice);

class MemberChoice extends Choice {
  readonly #parts: ChoiceParts;

  constructor(parts: ChoiceParts) {
    super(parts);
    this.#parts = parts;
  }

  protected override select(eligible: readonly Target[]): ReadonlySet<string> {
    const unproven = eligible.filter((target) => this.#isUnproven(target));
    // Once some are given up, the list may hold thousands of bogus nodes, and `tryMore` goes through those.
    const isTriedInTurn = (target: Target): boolean => this.list.hasGivenUpAny && isDoubtful(target);
    const others = unproven.filter((target) => !isTriedInTurn(target));
    const selected = [
      ...eligible.filter((target) => !this.#isUnproven(target)),
      ...unproven.filter((target) => isTriedInTurn(target) && target.isWanted),
      ...(others.length <= UNPROVEN_FEW ? others : others.sort((a, b) => a.rank - b.rank).slice(0, UNPROVEN_MAX)),
    ];
    return new Set(selected.map(({ node }) => node as string));
  }

  #isUnproven({ hasConnected, book }: Target): boolean {
    return !hasConnected && (this.list.isTooLong || !book.has('member'));
  }

  /** Marks more targets as wanted, up to `UNPROVEN_MAX` unproven ones in total. */
  protected override tryMore(targets: Iterable<Target>): void {
    let count = 0;
    for (const target of this.#parts.targets.nodes()) if (target.isWanted && this.#isUnproven(target)) count++;
    for (const target of targets) {
      if (count >= UNPROVEN_MAX) return;
      if (target.isWanted || this.isGivenUp(target.node as string)) continue;
      count++;
      target.isWanted = true;
      this.#parts.changed(target);
    }
  }

  protected override tryAdded(added: readonly KnownNode[]): void {
    this.tryMore(this.#targetsOf(added));
  }

  /** Yields the targets of new members, under the same rate limit as announcements. */
  *#targetsOf(added: readonly KnownNode[]): Generator<Target> {
    for (const { node } of added) {
      const target = this.#parts.targets.of(node);
      if (target === undefined) continue;
      if (!this.#parts.mayTry()) return;
      yield target;
    }
  }
}
