/**
 * Hands each step of a store to TanStack DB whole, so that a join never shows half of a batch. It has no commit across collections:
 *
 * - It runs its live queries when the subscribers of the outermost commit have returned. So each commit is made by a subscriber of
 *   the previous one.
 * - It holds back a collection's commits while a mutation of it is under way, unless they replace all rows. So a step that also
 *   changes another collection does that.
 */
import type { SyncConfig } from '@tanstack/db';
import type { Hub } from '../live/hub.ts';
import type { RowChange } from './reading/changes.ts';
import type { Parts } from './schema/equality.ts';

export type Sync = Parameters<SyncConfig<Parts, string>['sync']>[0];

export interface Commit {
  readonly sync: Sync;
  readonly changes: readonly RowChange<Parts>[];
  readonly allRows: () => Iterable<Parts>;
}

const instances = new WeakMap<Hub, Commits>();

export class Commits {
  /** True while a TanStack DB transaction is written. Its collections show their part already. */
  isOwnWrite = false;
  readonly #hub: Hub;
  #due: Commit[] = [];

  static of(hub: Hub): Commits {
    return instances.get(hub) ?? instances.set(hub, new Commits(hub)).get(hub)!;
  }

  private constructor(hub: Hub) {
    this.#hub = hub;
  }

  /** Call from a listener of the step. */
  add(commit: Commit): void {
    this.#due.push(commit);
    this.#hub.wakeLast(this.#commitAll);
  }

  /** Call when TanStack DB has stopped a collection. */
  drop(sync: Sync): void {
    this.#due = this.#due.filter((each) => each.sync !== sync);
  }

  readonly #commitAll = (): void => {
    const due = this.#due.splice(0);
    const mustShow = due.length > 1 && !this.isOwnWrite;
    const next = (): void => {
      const commit = due.shift();
      if (commit === undefined) return;
      const { collection } = commit.sync;
      const subscription =
        due.length > 0 ? collection.subscribeChanges(next, { includeInitialState: false }) : undefined;
      try {
        commitNow(commit, mustShow);
      } finally {
        subscription?.unsubscribe();
        // The commit may have changed nothing that shows.
        next();
      }
    };
    next();
  };
}

export function commitNow({ sync, changes, allRows }: Commit, mustShow = false): void {
  const { collection, begin, write, truncate, commit } = sync;
  begin();
  if (mustShow && [...collection._state.transactions.values()].some(({ state }) => state === 'persisting')) {
    truncate({ markReady: false });
    for (const value of allRows()) write({ type: 'insert', value });
  } else
    for (const { id, row, previous } of changes) {
      if (row === undefined) write({ type: 'delete', key: id });
      else write({ type: previous === undefined ? 'insert' : 'update', value: row });
    }
  void commit();
}
