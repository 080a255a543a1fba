/**
 * Checks large removals, which delete everything under a prefix (replica/data/removals.ts). A replica carries out such a
 * removal in the background, a slice of records at a time, while other writes go to the same records. The removal may
 * delete only the dots that existed when it began, and all of those must be gone when it reports completion.
 */
import type { RemovalId } from '../../core/protocol/terms.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import type { DotId, SimulatedEvent } from './event.ts';
import type { Oracle } from './oracle.ts';
import type { SimulatedDisk } from './disk.ts';
import { failure } from '../kit/failure.ts';

interface Emptying {
  readonly prefix: Path;
  /** The dots that existed when the removal began. */
  readonly dots: ReadonlySet<DotId>;
  /** Those that a reader saw. A dot that turns a flag or a set element on is left out if one that turns it off wins. */
  readonly present: ReadonlySet<DotId>;
}

export class Emptyings {
  readonly #oracle: Oracle;
  readonly #all: Emptying[] = [];
  /** Removals by node and id. A node stores its ids on disk, so it repeats one only after losing it. */
  readonly #ofNode = new Map<string, Emptying>();

  constructor(oracle: Oracle) {
    this.#oracle = oracle;
  }

  /** Starts tracking a removal of the dots that are under `prefix` on `disk` now. */
  begin(prefix: Path, disk: SimulatedDisk): Emptying {
    const end = endOfPrefix(prefix);
    const dots = new Set(this.#oracle.dotsUnder(disk, prefix, end));
    const emptying = { prefix, dots, present: new Set(this.#oracle.presentUnder(disk, prefix, end)) };
    this.#all.push(emptying);
    return emptying;
  }

  begun(node: string, removal: RemovalId, emptying: Emptying): void {
    this.#ofNode.set(`${node} ${removal}`, emptying);
  }

  /** Whether an event that no operation requested belongs to a removal. */
  isPart(event: SimulatedEvent): boolean {
    const { path, replaces } = this.#oracle.firstTombstoneOf(event) ?? event;
    return this.#all.some(
      ({ prefix, dots }) => path.startsWith(prefix) && replaces.length > 0 && replaces.every((id) => dots.has(id)),
    );
  }

  /** ⚑ removal-seen: when a removal completes, none of the dots that it saw remain. */
  over(node: string, removal: RemovalId, disk: SimulatedDisk): void {
    const emptying = this.#ofNode.get(`${node} ${removal}`);
    if (emptying === undefined) return;
    const { prefix, present } = emptying;
    const left = this.#oracle.presentUnder(disk, prefix, endOfPrefix(prefix)).find((id) => present.has(id));
    if (left !== undefined)
      failure('StillThere', `${node} reported a removal as complete but still has ${this.#oracle.nameOf(left)}.`);
  }
}
