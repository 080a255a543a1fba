/**
 * The spaces that one hook keeps open, for a list of names that changes. A name that stays in the list keeps its handle.
 *
 * As in opener.ts, the cleanup of an effect does not mean that a space is no longer needed. So effects hold the names, and
 * a space closes once no hold has been left for a microtask. Creating an `OpenSpaces` has no side effect.
 */
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { failedSpace, type MissingSpace } from '../live/space-state.ts';
import { close } from './opener.ts';

/** A device opens 200 spaces at once. This leaves room for its providers, which throw if there is none. */
export const LISTED_SPACES_MAX = 150;

export type Outcome = { readonly space: Space } | { readonly missing: MissingSpace };

export class OpenSpaces {
  /** By name. It has no entry for a space that is still opening. */
  readonly outcomes: Live<ReadonlyMap<string, Outcome>>;
  readonly #store: Store;
  readonly #holds = new Set<{ readonly names: readonly string[] }>();
  readonly #openings = new Map<string, Promise<Space | undefined>>();
  #outcomes: ReadonlyMap<string, Outcome> = new Map();
  #wake: (() => void) | undefined;
  /** The spaces that have left the list. Until they are closed, they count towards the device's limit. */
  readonly #closings = new Set<Promise<unknown>>();

  constructor(store: Store) {
    this.#store = store;
    this.outcomes = new LiveValue(
      () => this.#outcomes,
      (wake) => ((this.#wake = wake), () => (this.#wake = undefined)),
    );
  }

  /** Keeps these spaces from closing until the returned function is called. */
  hold(names: readonly string[]): () => void {
    const hold = { names };
    this.#holds.add(hold);
    return () => {
      this.#holds.delete(hold);
      queueMicrotask(() => this.#closeUnused());
    };
  }

  /** Opens those of the held spaces that are neither open nor opening, also those that have failed to open before. */
  open(names: readonly string[]): void {
    for (const name of names) {
      if (this.#openings.has(name)) continue;
      const isWanted = (): boolean => this.#openings.get(name) === opening;
      // The first microtask lets the spaces that have left in the same commit begin to close.
      const opening: Promise<Space | undefined> = Promise.resolve()
        .then(() => this.#room())
        .then(() => (isWanted() ? this.#store.space(name) : undefined));
      this.#openings.set(name, opening);
      opening.then(
        (space) => isWanted() && this.#settle(name, { space: space as Space }),
        (error: Error) => {
          if (!isWanted()) return;
          this.#openings.delete(name);
          this.#settle(name, { missing: failedSpace(name, error) });
        },
      );
    }
  }

  async #room(): Promise<void> {
    if (this.#openings.size + this.#closings.size > LISTED_SPACES_MAX) await Promise.all(this.#closings);
  }

  #settle(name: string, outcome: Outcome): void {
    this.#outcomes = new Map(this.#outcomes).set(name, outcome);
    this.#wake?.();
  }

  #closeUnused(): void {
    const held = new Set([...this.#holds].flatMap(({ names }) => names));
    const kept = [...this.#outcomes].filter(([name]) => held.has(name));
    for (const [name, opening] of this.#openings) {
      if (held.has(name)) continue;
      this.#openings.delete(name);
      const closing: Promise<unknown> = close(opening, 'space').then(() => this.#closings.delete(closing));
      this.#closings.add(closing);
    }
    if (kept.length === this.#outcomes.size) return;
    this.#outcomes = new Map(kept);
    this.#wake?.();
  }
}
