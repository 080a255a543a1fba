/**
 * What a user does with a table, and when they see a result. This file also runs in a page.
 *
 * Times are those of the wall clock, which all processes and pages of a machine share.
 */
import { OWNER, type Table, taskAt } from './table.ts';

const BATCH_ROWS = 1_000;
const OWNER_COUNT = 50;
/** Single inserts wait for the disk after this many. */
const INSERTS_IN_FLIGHT = 100;
const LOOK_MS = 10;

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** The arguments and results are JSON, so that another process can call these. */
export type User = ReturnType<typeof userOf>;

export function userOf(table: Table) {
  /** A keystroke sets the first row's title to its number, counted from 1. */
  const typedId = taskAt(0, OWNER).id;
  let typedCount = 0;
  const shownMs: number[] = [];

  return {
    /** Inserts the rows in large batches. The first is that of `OWNER`. */
    async fill(count: number): Promise<void> {
      const tasks = Array.from({ length: count }, (_, i) => taskAt(i, i === 0 ? OWNER : `u${i % OWNER_COUNT}`));
      for (let from = 0; from < count; from += BATCH_ROWS)
        await table.insertTogether(tasks.slice(from, from + BATCH_ROWS));
    },

    async insertEach(count: number): Promise<void> {
      const tasks = Array.from({ length: count }, (_, i) => taskAt(i, OWNER));
      for (let from = 0; from < count; from += INSERTS_IN_FLIGHT)
        await Promise.all(tasks.slice(from, from + INSERTS_IN_FLIGHT).map(table.insert));
    },

    setTitle: async (id: string, title: string): Promise<void> => void (await table.setTitle(id, title)),

    count: async (): Promise<number> => table.count(),

    /** Types at uneven intervals, without waiting for the writes. Returns the time of each keystroke. */
    async type(count: number, perSecond: number): Promise<number[]> {
      const typedMs: number[] = [];
      const writes: PromiseLike<unknown>[] = [];
      for (let dueMs = Date.now(); typedMs.length < count; ) {
        dueMs += ((0.5 + Math.random()) * 1_000) / perSecond;
        await sleep(Math.max(0, dueMs - Date.now()));
        typedMs.push(Date.now());
        writes.push(table.setTitle(typedId, String(++typedCount)));
      }
      await Promise.all(writes);
      return typedMs;
    },

    /** From now on, notes when each keystroke of another user shows. A later keystroke also shows the earlier ones. */
    async watchTyping(): Promise<void> {
      table.watchTitle(typedId, (title) => {
        while (shownMs.length < Number(title)) shownMs.push(Date.now());
      });
    },

    /** Waits for the next `count` keystrokes, and returns when each showed. `skipped` were returned earlier. */
    async whenTypingShows(skipped: number, count: number): Promise<number[]> {
      while (shownMs.length < skipped + count) await sleep(LOOK_MS);
      return shownMs.slice(skipped, skipped + count);
    },

    whenRowsShow: (count: number): Promise<number> =>
      new Promise((resolve) => table.watchCount((shown) => shown === count && resolve(Date.now()))),

    whenTitleShows: (id: string, title: string): Promise<number> =>
      new Promise((resolve) => table.watchTitle(id, (shown) => shown === title && resolve(Date.now()))),

    async whenSynced(): Promise<number> {
      await table.synced();
      return Date.now();
    },

    async untilOffline(): Promise<void> {
      while (table.isConnected()) await sleep(LOOK_MS);
    },
  };
}

/** Calls the action `name` of a user elsewhere. */
export type Act = (name: keyof User, args: readonly unknown[]) => Promise<unknown>;

export const actOn = (user: User, ...[name, args]: Parameters<Act>): Promise<unknown> =>
  (user[name] as (...args: readonly unknown[]) => Promise<unknown>)(...args);

/** A user in another process or in a page. */
export const remoteUser = (act: Act): User =>
  new Proxy({} as User, {
    // Without the exception, `await` would take the user for a promise.
    get: (_, name: keyof User | 'then') => (name === 'then' ? undefined : (...args: unknown[]) => act(name, args)),
  });
