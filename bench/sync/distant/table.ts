/** The table of tasks that the scenarios use, as each measured system provides it. This file also runs in a page. */

export interface Task {
  readonly id: string;
  readonly title: string;
  readonly done: boolean;
  readonly rank: number;
  readonly owner: string;
}

/** One replica of the table, on a server or on a device. */
export interface Table {
  /** Inserts the tasks in one transaction. */
  readonly insertTogether: (tasks: readonly Task[]) => PromiseLike<unknown>;
  /** Inserts the task in a transaction of its own. */
  readonly insert: (task: Task) => PromiseLike<unknown>;
  readonly setTitle: (id: string, title: string) => PromiseLike<unknown>;
  readonly count: () => number;
  /** Calls `listener` now, and whenever the title may have changed. */
  readonly watchTitle: (id: string, listener: (title: string | undefined) => void) => void;
  /** Calls `listener` now, and whenever the number of rows may have changed. */
  readonly watchCount: (listener: (count: number) => void) => void;
  readonly isConnected: () => boolean;
  readonly synced: () => PromiseLike<unknown>;
}

/** The user of the devices. The rules let only a row's owner write it. */
export const OWNER = 'ann';

export const taskAt = (i: number, owner: string): Task => ({
  id: `r${i}`,
  title: `Task number ${i}`,
  done: i % 3 === 0,
  rank: (i * 7_919) % 100_000,
  owner,
});
