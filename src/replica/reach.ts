/**
 * How far this replica reaches: what it holds, may write, and tells. A member holds everything, and tells all of it.
 *
 * A leaf holds the keys under its prefixes, who the members are, and its own operations. It writes what its token permits. It
 * tells what it has written, and hands on what lies under its grant. It speaks for its own actors alone.
 *
 * Members hold leaves to the same (leaves.ts), and end the link of one that goes further. So an honest leaf asks here first.
 */
import { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import { HearsayError } from '../../crdts/error.ts';
import { type Path, SYSTEM } from '../../crdts/path.ts';
import { checkHeld, type Grant, isForLeaves, OPERATIONS, permits } from '../cluster/grants.ts';
import { pathOfNode } from '../cluster/identity.ts';
import type { Prefixes } from '../cluster/prefixes.ts';
import type { Core } from '../sync/core.ts';
import { type Holding, pathsOf } from './holding.ts';

export class Reach {
  readonly #core: Core;
  readonly #holding: Holding;
  readonly #grant: Grant | undefined;
  #interests: Prefixes = null;
  #held: readonly Path[] | null = null;

  /** `grant`: the claims of this leaf's token, if it has one. */
  constructor(core: Core, holding: Holding, grant: Grant | undefined) {
    this.#core = core;
    this.#holding = holding;
    this.#grant = grant;
  }

  /** Prefixes of the paths that are held here; null: all are. */
  get held(): readonly Path[] | null {
    const { interests } = this.#core.identity;
    if (interests !== this.#interests) {
      this.#interests = interests;
      this.#held = interests === null ? null : pathsOf(interests);
    }
    return this.#held;
  }

  holds(path: Path): boolean {
    if (this.#core.role === 'leaf' && path.startsWith(SYSTEM)) return isForLeaves(path);
    const { held } = this;
    return held === null || held.some((prefix) => path.startsWith(prefix));
  }

  /** Whether records of that path may be sent from here. */
  mayTell(path: Path): boolean {
    if (this.#core.role === 'member') return true;
    if (path.startsWith(OPERATIONS)) return this.#grant?.mode !== 'read';
    if (path.startsWith(SYSTEM)) return path === pathOfNode(this.#core.identity.node);
    // What was held once, and is still to be let go, is nothing to tell of.
    return this.holds(path) && (this.#grant === undefined || permits(this.#grant, path));
  }

  /** Before somebody writes at these paths. Throws `OutsideInterests`, `NotPermitted`. */
  check(paths: readonly Path[]): void {
    if (this.#core.role === 'member') return;
    if (!paths.every((path) => this.holds(path) && this.#holding.isWanted(path))) {
      const text = 'this leaf does not hold that key: have it hold a prefix that contains the key';
      throw new HearsayError('OutsideInterests', text, { interests: this.#holding.wanted });
    }
    // What a leaf remembers of operations goes along with what it writes, and is removed here also when it may write no more.
    if (paths.some((path) => !path.startsWith(OPERATIONS) && !this.mayTell(path))) {
      const text = 'the token of this leaf is for other keys, or for reading only: ask for one that covers the key';
      throw new HearsayError('NotPermitted', text, { mode: this.#grant?.mode });
    }
  }

  /** Before other keys are asked for. Throws `NotPermitted`. */
  checkHold(prefixes: readonly string[]): void {
    checkHeld(this.#grant, prefixes);
  }

  speaksFor(actor: Actor): boolean {
    return this.#core.role === 'member' || this.#core.identity.isOwn(actor);
  }

  /** The floors that peers are told of. Not to be changed. */
  watermarks(): Clock {
    const { engine, role } = this.#core;
    if (role === 'member') return engine.watermarks;
    const own = new Clock();
    engine.watermarks.forEach((actor, from, to) => {
      if (this.speaksFor(actor)) own.add(actor, from, to);
    });
    return own;
  }
}
