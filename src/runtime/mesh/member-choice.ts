/**
 * A member's choice of connections (choice.ts). It wants all other members in a small cluster, and a stable subset in a
 * large one. Once members have been given up, it selects only among those that have shown that they exist, and tries a
 * limited number of doubtful ones besides.
 */
import { Choice, type ChoiceParts } from './choice.ts';
import type { KnownNode } from './member-list.ts';
import { Mesh, type MeshOptions } from './mesh.ts';
import { CHOSEN_COUNT, neighboursOf } from './neighbours.ts';
import { isDoubtful, type Target } from './target.ts';

/** Creates the mesh for `options.role`. A web page is always a leaf, and does without this file. */
export const meshInNode = (options: MeshOptions): Mesh =>
  new Mesh(options, options.role === 'member' ? MemberChoice : Choice);

class MemberChoice extends Choice {
  readonly #parts: ChoiceParts;

  constructor(parts: ChoiceParts) {
    super(parts);
    this.#parts = parts;
  }

  protected override neighbours(eligible: readonly Target[]): ReadonlySet<string> {
    // The list may hold thousands of bogus nodes, and a selection among all of them would miss the few real ones.
    const isTrusted = (target: Target): boolean => !this.list.hasGivenUpAny || !isDoubtful(target);
    const chosen = neighboursOf(
      this.#parts.self(),
      eligible.filter(isTrusted).map((target) => this.candidateOf(target)),
    );
    const tried = eligible.filter((target) => target.isWanted && !isTrusted(target)).map(({ node }) => node as string);
    return new Set([...chosen, ...tried]);
  }

  /** Marks more targets as wanted, up to `CHOSEN_COUNT` in total. */
  protected override tryMore(targets: Iterable<Target>): void {
    let count = 0;
    for (const { isWanted } of this.#parts.targets.nodes()) if (isWanted) count++;
    for (const target of targets) {
      if (count >= CHOSEN_COUNT) return;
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
