/**
 * Decides which closed spaces are loaded. A space is loaded for one of two reasons:
 *
 *     a visit     needs no network: count its work after a crash, apply a new token, or finish its erasure
 *     a turn      it uploads its unsent writes, returns its data after a restore, asks a member whether it is lost, or
 *                 fetches the changes of a space that is kept up to date
 *
 * Turns are limited in time while others wait, so that spaces whose holders are down do not block the rest.
 *
 * A space is *closed* while the app has no handle of it, and *loaded* while it is in memory. A *step* is a load, unload
 * or erasure, and managed-space.ts runs those of one space one after the other. loss-watch.ts defines *lost*, and
 * kept-spaces.ts defines *kept up to date*.
 */
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { Loaded } from './space-storage.ts';
import type { ManagedSpace } from './managed-space.ts';

/** Closed spaces that are loaded for a turn at the same time. */
export const TURNS_MAX = 8;
/** Those of them that only fetch. Uploads must not wait behind hundreds of spaces that are kept up to date. */
const FETCHES_MAX = 4;
const VISITS_MAX = 4;
/** The length of a turn. An interrupted upload continues where it stopped. */
const BACKGROUND_LOAD_MS = { unconnected: 10_000, connected: 60_000 } as const;

const hasWork = (managed: ManagedSpace<Loaded>): boolean =>
  managed.mustSync || (managed.tally?.unsent ?? 0) > 0 || managed.mustReturn;
const needsMember = (managed: ManagedSpace<Loaded>): boolean => hasWork(managed) || managed.isStale;
const onlyFetches = (managed: ManagedSpace<Loaded>): boolean => managed.isStale && !hasWork(managed);

export class Background {
  readonly #wake: () => void;
  /** The spaces whose step was begun here, by its purpose. */
  readonly #visiting = new Set<ManagedSpace<Loaded>>();
  readonly #starting = new Set<ManagedSpace<Loaded>>();
  #timer: Timer | undefined;

  /** `wake` must lead to a call of `review`. */
  constructor(wake: () => void) {
    this.#wake = wake;
  }

  /** Starts the steps that are due. Without `isOnline`, no turn ends, because the next space would fare no better. */
  review(managedSpaces: Iterable<ManagedSpace<Loaded>>, isOnline: boolean): void {
    const nowMs = performance.now();
    const turns: ManagedSpace<Loaded>[] = [];
    const waiting: ManagedSpace<Loaded>[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const managed of managedSpaces) {
      // A stalled space has commits that are only in memory.
      if (managed.isBusy || managed.pins.size > 0 || managed.loaded?.stall !== undefined) continue;
      if (managed.loaded !== undefined) {
        if (needsMember(managed) && turns.length + this.#starting.size < TURNS_MAX) turns.push(managed);
        else this.#unload(managed);
      } else if (!managed.isDue && !needsMember(managed)) continue;
      else if (managed.retryMs > nowMs) nextMs = Math.min(nextMs, managed.retryMs);
      else if (!managed.isDue) waiting.push(managed);
      else if (this.#visiting.size < VISITS_MAX) this.#load(managed, this.#visiting);
    }
    waiting.sort((a, b) => (a.loadedMs < b.loadedMs ? -1 : Number(a.loadedMs > b.loadedMs)));
    let fetchCount = [...turns, ...this.#starting].filter(onlyFetches).length;
    const next = waiting.filter((managed) => !onlyFetches(managed) || fetchCount++ < FETCHES_MAX);
    for (const managed of next.slice(0, TURNS_MAX - turns.length - this.#starting.size)) {
      waiting.splice(waiting.indexOf(managed), 1);
      this.#load(managed, this.#starting);
    }
    for (const managed of turns.slice(0, waiting.length > 0 ? undefined : 0)) {
      const endMs = managed.loadedMs + BACKGROUND_LOAD_MS[managed.loaded?.isConnected ? 'connected' : 'unconnected'];
      if (isOnline && endMs <= nowMs) this.#unload(managed);
      else
        nextMs = Math.min(
          nextMs,
          nowMs + BACKGROUND_LOAD_MS.unconnected,
          endMs > nowMs ? endMs : Number.POSITIVE_INFINITY,
        );
    }
    this.stop();
    if (nextMs < Number.POSITIVE_INFINITY) this.#timer = idle(setTimeout(this.#wake, nextMs - nowMs));
  }

  /** The `ManagedSpace` keeps its error. */
  #load(managed: ManagedSpace<Loaded>, steps: Set<ManagedSpace<Loaded>>): void {
    steps.add(managed);
    void managed.run(async () => {
      await (managed.isErasing ? managed.erase() : managed.load()).catch(() => {});
      steps.delete(managed);
    });
  }

  #unload(managed: ManagedSpace<Loaded>): void {
    managed.run(() => managed.unload()).catch(() => {});
  }

  stop(): void {
    clearTimeout(this.#timer);
  }
}
