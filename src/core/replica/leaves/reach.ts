/**
 * Defines which paths this replica holds, may write and may send. A member holds and sends everything.
 *
 * A leaf holds the keys under its prefixes, the membership table, and the records of its own operation ids. It may
 * write the keys that its access token permits. It sends its own writes, and forwards other nodes' writes to those same
 * keys. It tells peers how far tombstones have been dropped (the *GC watermarks*), but only for its own actors.
 *
 * Members enforce the same rules (leaves.ts) and close the link of a leaf that breaks them. To avoid that, a leaf
 * checks here before it writes or sends.
 *
 * holding.ts explains the *held* and the *wanted* prefixes, and the *eviction* of keys that are no longer held.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { checkHeld, type Grant, isForLeaves, OPERATIONS, permits } from '../../cluster/grants.ts';
import { pathOfNode } from '../../cluster/node-record.ts';
import type { Prefixes } from '../../cluster/prefixes.ts';
import type { Core } from '../../sync/core.ts';
import { type Holding, pathsOf } from './holding.ts';

export class Reach {
  readonly #core: Core;
  readonly #holding: Holding;
  #interests: Prefixes = null;
  #held: readonly Path[] | null = null;

  constructor(core: Core, holding: Holding) {
    this.#core = core;
    this.#holding = holding;
  }

  get #grant(): Grant | undefined {
    return this.#holding.grant;
  }

  /** The path prefixes held here, or null if everything is held. */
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
  maySend(path: Path): boolean {
    if (this.#core.role === 'member') return true;
    if (path.startsWith(OPERATIONS)) return this.#grant?.mode !== 'read';
    if (path.startsWith(SYSTEM)) return path === pathOfNode(this.#core.identity.node);
    // Records that are waiting for eviction are not sent.
    return this.holds(path) && (this.#grant === undefined || permits(this.#grant, path));
  }

  /** Call before writing to these paths. Throws `OutsideInterests` or `NotPermitted`. */
  check(paths: readonly Path[]): void {
    if (this.#core.role === 'member') return;
    if (!paths.every((path) => this.holds(path) && this.#holding.isWanted(path))) {
      const text = 'This leaf does not hold the key. Hold a prefix that contains it, if the user may read it.';
      throw new HearsayError('OutsideInterests', text, { interests: this.#holding.wanted });
    }
    // Operation records are exempt: they accompany other writes, and must expire even if the leaf may no longer write.
    if (paths.some((path) => !path.startsWith(OPERATIONS) && !this.maySend(path))) {
      const text = "The user's rights are read-only or do not cover the key.";
      throw new HearsayError('NotPermitted', text, { mode: this.#grant?.mode });
    }
  }

  /** Call before changing the prefixes. Throws `NotPermitted`. */
  checkHold(prefixes: readonly string[]): void {
    checkHeld(this.#grant, prefixes);
  }

  isAuthorityFor(actor: Actor): boolean {
    return this.#core.role === 'member' || this.#core.identity.isOwn(actor);
  }

  /** The GC watermarks to advertise to peers. The caller must not modify them. */
  watermarks(): Clock {
    const { engine, identity, role } = this.#core;
    if (role === 'member') return engine.watermarks;
    const own = new Clock();
    for (const actor of identity.ownActors)
      if (engine.watermarks.max(actor) > 0) own.add(actor, 1, engine.watermarks.max(actor));
    return own;
  }
}
