/**
 * Decides which closed spaces are loaded. A space is loaded for one of two reasons:
 *
 *     a visit     needs no network: count its work after a crash, apply a new token, or finish its erasure
 *     a turn      it uploads its unsent writes, returns its data after a restore, asks a member whether it is lost, or
 *                 fetches the changes of a space that is kept up to date
 *
 * Turns are limited in time while others wait, so that spaces whose holders are down do not block the rest.
 */
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { Loaded } from './space-storage.ts';
import type { Slot } from './slot.ts';

/** Closed spaces that are loaded for a turn at the same time. */
export const TURNS_MAX = 8;
/** Those of them that only fetch. Uploads must not wait behind hundreds of spaces that are kept up to date. */
const FETCHES_MAX = 4;
const VISITS_MAX = 4;
/** The length of a turn. An interrupted upload continues where it stopped. */
const BACKGROUND_LOAD_MS = { unconnected: 10_000, connected: 60_000 } as const;

const hasWork = (slot: Slot<Loaded>): boolean => slot.mustSync || (slot.tally?.unsent ?? 0) > 0 || slot.mustReturn;
const needsMember = (slot: Slot<Loaded>): boolean => hasWork(slot) || slot.isStale;
const onlyFetches = (slot: Slot<Loaded>): boolean => slot.isStale && !hasWork(slot);

export class Background {
  readonly #wake: () => void;
  /** The slots whose step was begun here, by its purpose. */
  readonly #visiting = new Set<Slot<Loaded>>();
  readonly #starting = new Set<Slot<Loaded>>();
  #timer: Timer | undefined;

  /** `wake` must lead to a call of `review`. */
  constructor(wake: () => void) {
    this.#wake = wake;
  }

  /** Starts the steps that are due. Without `isOnline`, no turn ends, because the next space would fare no better. */
  review(slots: Iterable<Slot<Loaded>>, isOnline: boolean): void {
    const nowMs = performance.now();
    const turns: Slot<Loaded>[] = [];
    const waiting: Slot<Loaded>[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const slot of slots) {
      // A stalled space has commits that are only in memory.
      if (slot.isBusy || slot.pins.size > 0 || slot.loaded?.stall !== undefined) continue;
      if (slot.loaded !== undefined) {
        if (needsMember(slot) && turns.length + this.#starting.size < TURNS_MAX) turns.push(slot);
        else this.#unload(slot);
      } else if (!slot.isDue && !needsMember(slot)) continue;
      else if (slot.retryMs > nowMs) nextMs = Math.min(nextMs, slot.retryMs);
      else if (!slot.isDue) waiting.push(slot);
      else if (this.#visiting.size < VISITS_MAX) this.#load(slot, this.#visiting);
    }
    waiting.sort((a, b) => (a.loadedMs < b.loadedMs ? -1 : Number(a.loadedMs > b.loadedMs)));
    let fetchCount = [...turns, ...this.#starting].filter(onlyFetches).length;
    const next = waiting.filter((slot) => !onlyFetches(slot) || fetchCount++ < FETCHES_MAX);
    for (const slot of next.slice(0, TURNS_MAX - turns.length - this.#starting.size)) {
      waiting.splice(waiting.indexOf(slot), 1);
      this.#load(slot, this.#starting);
    }
    for (const slot of turns.slice(0, waiting.length > 0 ? undefined : 0)) {
      const endMs = slot.loadedMs + BACKGROUND_LOAD_MS[slot.loaded?.isConnected ? 'connected' : 'unconnected'];
      if (isOnline && endMs <= nowMs) this.#unload(slot);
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

  /** The slot keeps its error. */
  #load(slot: Slot<Loaded>, steps: Set<Slot<Loaded>>): void {
    steps.add(slot);
    void slot.run(async () => {
      await (slot.isErasing ? slot.erase() : slot.load()).catch(() => {});
      steps.delete(slot);
    });
  }

  #unload(slot: Slot<Loaded>): void {
    slot.run(() => slot.unload()).catch(() => {});
  }

  stop(): void {
    clearTimeout(this.#timer);
  }
}
