/**
 * Keeps a pass over many spaces, such as an import or a move, from filling the memory with copies that are used once.
 *
 * A copy is *on probation* when it is loaded. Beyond `probationMax` of those, the least recently used are unloaded as
 * soon as they have nothing left to do. Their names are remembered for `idleMs`. A space that is needed again in that
 * time is in active use: it skips probation, and stays until it is idle. So active use costs at most one more load.
 *
 * V8 lets its heap grow to about four times the live data, so a copy that is kept in vain costs four times its size.
 *
 * Source: Johnson, Shasha, *2Q: A Low Overhead High Performance Buffer Management Replacement Algorithm* (1994).
 */
import type { Context } from './context.ts';
import type { Copy } from './copy.ts';

/** Copies examined per load. Those with work move to the back. More than one, so that a backlog shrinks again. */
const TRIES = 8;

export class Probation {
  readonly #context: Context;
  readonly #copies = new WeakSet<Copy>();
  /** Those that no handle or leaf pins, least recently used first. */
  readonly #unpinned = new Set<Copy>();
  /** When each space was unloaded early, oldest first. At most `loadedMax`, because no more could have stayed loaded. */
  readonly #unloadedMs = new Map<string, number>();

  constructor(context: Context) {
    this.#context = context;
  }

  loaded(copy: Copy): void {
    const { now, limits } = this.#context;
    const unloadedMs = this.#unloadedMs.get(copy.name) ?? Number.NEGATIVE_INFINITY;
    this.#unloadedMs.delete(copy.name);
    if (now.monoMs < unloadedMs + limits.idleMs) return;
    this.#copies.add(copy);
    this.#unpinned.add(copy);
  }

  used(copy: Copy): void {
    this.#unpinned.delete(copy);
    if (copy.pinCount === 0 && this.#copies.has(copy)) this.#unpinned.add(copy);
  }

  unloaded(copy: Copy): void {
    this.#unpinned.delete(copy);
  }

  /** Returns the copies to unload before another is loaded. */
  takeSurplus(): Copy[] {
    const { now, limits } = this.#context;
    const surplus: Copy[] = [];
    for (let tries = 0; tries < TRIES && this.#unpinned.size >= limits.probationMax; tries++) {
      const copy = this.#unpinned.values().next().value as Copy;
      this.#unpinned.delete(copy);
      if (copy.isFinished) surplus.push(copy);
      else this.#unpinned.add(copy);
    }
    for (const { name } of surplus) this.#unloadedMs.set(name, now.monoMs);
    for (const name of this.#unloadedMs.keys()) {
      if (this.#unloadedMs.size <= limits.loadedMax) break;
      this.#unloadedMs.delete(name);
    }
    return surplus;
  }
}
