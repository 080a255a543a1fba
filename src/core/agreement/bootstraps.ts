/**
 * The decided bootstraps that a member knows of, without those that another one supersedes.
 *
 * Normally there is one. Two mean that separate groups of members each ran `init` or `recover`. Their tables cannot be
 * merged, so the member refuses requests until a recovery supersedes both.
 *
 * A *bootstrap* is one `init` or recovery (terms.ts). The two limits below also bound lists in messages and stored
 * records (messages.ts), so another member would refuse longer ones.
 */
import type { Bootstrap } from './terms.ts';

/** Two are enough to know of a conflict. More let one recovery supersede them all. */
export const BOOTSTRAPS_MAX = 8;
/** A member that has missed more recoveries than this causes a conflict when it returns. */
export const SUPERSEDED_MAX = 64;

export class Bootstraps {
  /** Replaced whenever it changes. */
  known: readonly Bootstrap[] = [];

  get isConflict(): boolean {
    return this.known.length > 1;
  }

  /** Whether this bootstrap is the only one. */
  isCurrent(id: string): boolean {
    return this.known.length === 1 && this.known[0]!.id === id;
  }

  /** Whether a table of this bootstrap may be voted on: it is the only one, or it would be once decided. */
  admits(bootstrap: Bootstrap): boolean {
    return this.known.every(({ id }) => id === bootstrap.id || bootstrap.supersedes.includes(id));
  }

  learn(bootstrap: Bootstrap): void {
    if (this.known.some(({ id, supersedes }) => id === bootstrap.id || supersedes.includes(bootstrap.id))) return;
    const others = this.known.filter(({ id }) => !bootstrap.supersedes.includes(id));
    if (others.length < BOOTSTRAPS_MAX) this.known = [...others, bootstrap];
  }
}

/** Returns the ids that a bootstrap lists in order to supersede all of these. */
export function supersededIds(bootstraps: readonly Bootstrap[]): string[] {
  const newestFirst = bootstraps.toSorted((a, b) => b.epoch - a.epoch);
  const ids = [...newestFirst.map(({ id }) => id), ...newestFirst.flatMap(({ supersedes }) => supersedes)];
  return [...new Set(ids)].slice(0, SUPERSEDED_MAX);
}
