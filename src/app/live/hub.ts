/**
 * Distributes the steps of a source to the live values. A value with subscribers is given its changed paths and woken.
 * A value without subscribers is unknown to the hub: when it is read, it finds its changes in a log of recent paths.
 * A *step* is one change of what live values show (source.ts, consistent-view.ts).
 *
 * Invariant: every value knows of a step before any listener runs, so a listener never sees two values disagree.
 */
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { PrefixIndex } from '../../core/sync/prefix-index.ts';
import { reportErrors } from './live.ts';
import { type Source, sourceOf } from './source.ts';
import { WeakCache } from './weak-cache.ts';

/** The log keeps at least this many paths. A value that is further behind is read again whole. */
const LOG_PATHS = 10_000;

const hubs = new WeakMap<Source, Hub>();

/** Throws like `sourceOf`. */
export function hubOf(owner: object): Hub {
  const source = sourceOf(owner);
  if (!hubs.has(source)) hubs.set(source, new Hub(source));
  return hubs.get(source) as Hub;
}

/** What live values and undo need to know about references between rows (src/app/collections/relations/parents.ts). */
export interface Relations {
  /** Adds to the paths of a step those of the rows that read differently because of them. Returns null if any may. */
  withDependents(paths: readonly Path[] | null): readonly Path[] | null;
  /** Returns the paths of the references to a row, given the path of its map. */
  referencesTo(row: Path): readonly Path[];
  /** Returns those of `paths` that are cascading references to a missing row, if the records were as `entries` has them. */
  leadingToNoRow(paths: readonly Path[], entries: (path: Path) => readonly Entry[]): Path[];
}

export class Hub {
  readonly source: Source;
  /** The live values of this store, so that asking twice gives the same one. */
  readonly values = new WeakCache<object>();
  /** Each is called with the paths that an undo or redo is about to write, and with none if it writes nothing. */
  readonly revertListeners = new Set<(paths: readonly Path[]) => void>();
  readonly #index = new PrefixIndex<Cursor>();
  readonly #held = new Set<Cursor>();
  readonly #due = new Set<() => void>();
  #relations: Relations | undefined;
  #isWaking = false;
  #log: Path[] = [];
  /** The position of the first path in the log. */
  #start = 0;
  /** For the array `Source.touched` of a running batch, which grows: how many of its paths are in the log. */
  readonly #notedCounts = new WeakMap<readonly Path[], number>();

  constructor(source: Source) {
    this.source = source;
    source.onStep((paths) => this.#step(paths));
  }

  /** Undefined until a collection with references is used. */
  get relations(): Relations | undefined {
    return this.#relations;
  }

  attachRelations(relations: Relations): void {
    this.#relations = relations;
  }

  get position(): number {
    return this.#start + this.#log.length;
  }

  /** Returns the paths under `prefix` that have changed since `position`, or null if the log does not go back so far. */
  since(position: number, prefix: Path): Path[] | null {
    if (position < this.#start) return null;
    return this.#log.slice(position - this.#start).filter((path) => path.startsWith(prefix));
  }

  hold(cursor: Cursor): void {
    this.#index.add(cursor.prefix, cursor);
    this.#held.add(cursor);
  }

  release(cursor: Cursor): void {
    this.#index.delete(cursor.prefix, cursor);
    this.#held.delete(cursor);
  }

  /** Notes what a write rule, a running batch or another copy's listener reads ahead of the next step. It wakes nobody: that step does. */
  noteBypassed(): void {
    const paths = this.source.takeBypassed();
    if (paths?.length !== 0) this.#note(paths);
    const { beforeStep, touched } = this.source;
    for (const written of beforeStep) this.#noteOnce(written);
    if (touched) this.#noteOnce(touched);
  }

  #noteOnce(touched: readonly Path[]): void {
    const count = this.#notedCounts.get(touched) ?? 0;
    this.#notedCounts.set(touched, touched.length);
    if (count < touched.length) this.#note(touched.slice(count));
  }

  #note(changed: readonly Path[] | null, due?: Set<() => void>): void {
    const paths = this.#relations === undefined ? changed : this.#relations.withDependents(changed);
    // Null means that any path may have changed. `#start` then moves past every position that a cursor can have, so
    // that `since` returns null for all of them.
    const dropped = paths === null ? this.#log.length + 1 : this.#log.length - LOG_PATHS;
    if (paths === null || dropped > LOG_PATHS) {
      this.#start += dropped;
      this.#log = this.#log.slice(dropped);
    }
    for (const path of paths ?? []) this.#log.push(path);
    if (paths === null) for (const cursor of this.#held) cursor.add(null, due);
    else if (this.#held.size > 0) for (const [cursor, own] of this.#index.match(paths)) cursor.add(own, due);
  }

  #step(paths: readonly Path[] | null): void {
    this.#note(paths, this.#due);
    this.#wake();
  }

  /** Runs `write`, which may make several batches, and then wakes each live value once. */
  wakingOnce<Result>(write: () => Result): Result {
    const wasWaking = this.#isWaking;
    this.#isWaking = true;
    try {
      return write();
    } finally {
      this.#isWaking = wasWaking;
      this.#wake();
    }
  }

  /** Calls `wake` once, after the values that are due. Call it only from one of their listeners. */
  wakeLast(wake: () => void): void {
    this.#due.add(wake);
  }

  #wake(): void {
    // A listener has written. The loop that called it continues with the new step.
    if (this.#isWaking) return;
    this.#isWaking = true;
    for (const wake of this.#due) {
      this.#due.delete(wake);
      reportErrors(wake);
    }
    this.#isWaking = false;
  }
}

/** One reader's changes under a prefix. */
export class Cursor {
  readonly prefix: Path;
  readonly #hub: Hub;
  readonly #wakes = new Set<() => void>();
  /** Null if everything must be read. */
  #pending: Set<Path> | null = null;
  /** Meaningful only while nobody follows. */
  #position = 0;

  constructor(hub: Hub, prefix: Path) {
    this.#hub = hub;
    this.prefix = prefix;
  }

  /**
   * Calls `apply` with the paths that have changed since the last call, if there are any. It passes null the first
   * time, after `apply` has thrown, and when the changes are not known.
   */
  pull(apply: (paths: ReadonlySet<Path> | null) => void): void {
    this.#hub.noteBypassed();
    this.#catchUp();
    const paths = this.#pending;
    if (paths?.size === 0) return;
    this.#pending = new Set();
    try {
      apply(paths);
    } catch (error) {
      this.#pending = null;
      throw error;
    }
  }

  /** See `Follow`. */
  readonly follow = (wake: () => void): (() => void) => {
    this.#catchUp();
    if (this.#wakes.size === 0) this.#hub.hold(this);
    const own = (): void => void (this.#wakes.has(own) && wake());
    this.#wakes.add(own);
    return () => {
      if (!this.#wakes.delete(own) || this.#wakes.size > 0) return;
      this.#hub.release(this);
      this.#position = this.#hub.position;
    };
  };

  /** For the hub: notes changed paths, and adds the followers to `due`. */
  add(paths: readonly Path[] | null, due?: Set<() => void>): void {
    if (paths === null || (this.#pending?.size ?? 0) > LOG_PATHS) this.#pending = null;
    else for (const path of paths) this.#pending?.add(path);
    for (const wake of this.#wakes) due?.add(wake);
  }

  #catchUp(): void {
    const { position } = this.#hub;
    if (this.#wakes.size > 0 || this.#position === position) return;
    if (this.#pending !== null) this.add(this.#hub.since(this.#position, this.prefix));
    this.#position = position;
  }
}
