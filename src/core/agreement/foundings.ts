/**
 * The decided foundings that a member knows of, without those that another one supersedes.
 *
 * Normally there is one. Two mean that separate groups of members each ran `init` or `recover`. Their tables cannot be
 * merged, so the member refuses requests until a recovery supersedes both.
 */
import type { Founding } from './terms.ts';

/** Two are enough to know of a conflict. More let one recovery supersede them all. */
export const FOUNDINGS_MAX = 8;
/** A member that has missed more recoveries than this causes a conflict when it returns. */
export const SUPERSEDED_MAX = 64;

export class Foundings {
  /** Replaced whenever it changes. */
  known: readonly Founding[] = [];

  get isConflict(): boolean {
    return this.known.length > 1;
  }

  /** Whether this founding is the only one. */
  isCurrent(id: string): boolean {
    return this.known.length === 1 && this.known[0]!.id === id;
  }

  /** Whether a table of this founding may be voted on: it is the only one, or it would be once decided. */
  admits(founding: Founding): boolean {
    return this.known.every(({ id }) => id === founding.id || founding.supersedes.includes(id));
  }

  learn(founding: Founding): void {
    if (this.known.some(({ id, supersedes }) => id === founding.id || supersedes.includes(founding.id))) return;
    const others = this.known.filter(({ id }) => !founding.supersedes.includes(id));
    if (others.length < FOUNDINGS_MAX) this.known = [...others, founding];
  }
}

/** Returns the ids that a founding lists in order to supersede all of these. */
export function supersededIds(foundings: readonly Founding[]): string[] {
  const newestFirst = foundings.toSorted((a, b) => b.epoch - a.epoch);
  const ids = [...newestFirst.map(({ id }) => id), ...newestFirst.flatMap(({ supersedes }) => supersedes)];
  return [...new Set(ids)].slice(0, SUPERSEDED_MAX);
}
