/**
 * Keeps the tombstones that a feed has yet to deliver. Without them, every delete that a consumer misses by a second
 * would make it list the whole space. This only saves work: a feed is correct whenever a tombstone is dropped (page.ts).
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { IsUnread } from '../replica/contract.ts';
import { covers, type Head, headsIn, markOf, pathOfMark, staleSinceMs, valueAt } from './marks.ts';

/** A feed that is further behind keeps nothing, so that an abandoned one costs at most a day of tombstones. */
export const RETENTION_MS = 24 * 3_600_000;

export class Retention {
  readonly #engine: () => Engine;

  /** `engine` returns the default space. */
  constructor(engine: () => Engine) {
    this.#engine = engine;
  }

  /** `slot` is not called for the default space, or before a feed exists. */
  in(space: string | null, slot: () => number): IsUnread {
    const cache = new WeakMap<Head, { readonly revision: object; readonly missing: Clock }>();
    return ({ engine, bases }, { actor, n }, nowMs) =>
      headsIn(this.#engine()).some(([, head]) => {
        if (!covers(head, space) || nowMs - staleSinceMs(head) > RETENTION_MS) return false;
        let cached = cache.get(head);
        if (cached?.revision !== engine.revision) {
          const mark = markOf(valueAt(this.#engine(), pathOfMark(head.generation, space === null ? 0 : slot(), space)));
          cached = { revision: engine.revision, missing: mark ? bases.missing(mark.position) : engine.clock };
          cache.set(head, cached);
        }
        // Dropping it raises the actor's GC watermark, which covers the earlier dots too.
        return (cached.missing.firstRun(actor, 0)?.from ?? Infinity) <= n;
      });
  }
}
