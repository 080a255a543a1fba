/**
 * Runs the index managers of one space, and their background work. It follows the store from tab to tab: only the tab that
 * has the store open keeps indexes, and the others read them from their in-memory copies of the store
 * (src/browser/follower/mirror.ts).
 *
 * Work is done one step at a time, and the next step waits until the last one is durable. So the disk sets the pace.
 */
import { soon } from '../../../platform/system/timers.ts';
import { type Source, sourceIn } from '../../live/source.ts';
import { SETS_MAX, sweep, today } from './catalog.ts';
import { IndexManager, type IndexManagerHost } from './index-manager.ts';
import type { Layout } from './layout.ts';
import { throughStalls } from '../../../platform/system/stalled-waits.ts';
import type { IndexedSpace, SharedSpace } from '../../../api/access/contract.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';

const upkeeps = new WeakMap<SharedSpace, Upkeep>();
const followed = new WeakSet<Source>();

/** A member's rules and its program share it. */
export function upkeepIn(space: IndexedSpace): Upkeep {
  if (!upkeeps.has(space.shared)) upkeeps.set(space.shared, new Upkeep(space));
  return upkeeps.get(space.shared) as Upkeep;
}

export function upkeepOf(source: Source): Upkeep {
  const upkeep = upkeepIn({ shared: source.shared, flush: () => source.store.flush() });
  if (!followed.has(source)) source.onStep(() => upkeep.changed());
  followed.add(source);
  return upkeep;
}

/** Definitions with the same name and signature share one set. */
const keyOf = ({ prefix, signature }: Layout): string => `${signature} ${prefix}`;

export class Upkeep {
  readonly #space: IndexedSpace;
  readonly #layouts = new Map<string, Layout>();
  readonly #managers = new Map<string, IndexManager>();
  /** The replica that the managers belong to. */
  #replica: ReplicaReader | undefined;
  /** Called once, when no work is left. */
  readonly #whenIdle = new Set<() => void>();
  #isRunning = false;
  #isStopped = false;
  /** What the last run left behind. If either changes, there is work again. */
  #idleDay = 0;
  #idleSetCount = 0;

  constructor(space: IndexedSpace) {
    this.#space = space;
    this.wake();
  }

  get replica(): ReplicaReader | undefined {
    return this.#space.shared.replica;
  }

  get #isClosed(): boolean {
    return this.#isStopped || sourceIn(this.#space.shared)?.isClosed === true;
  }

  readonly #host: IndexManagerHost = {
    withoutWrites: (run) => this.#space.shared.withoutWrites(run),
    wake: () => this.wake(),
  };

  /** Call after the space has changed. */
  changed(): void {
    const replica = this.#attach();
    if (replica && (replica.indexes.sets.size !== this.#idleSetCount || today() !== this.#idleDay)) this.wake();
  }

  /** Ends the background work for good. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Keeps the indexes of a definition from now on. */
  add(layout: Layout): void {
    if (this.#layouts.has(keyOf(layout)) || this.#layouts.size >= SETS_MAX) return;
    this.#layouts.set(keyOf(layout), layout);
    this.#attach();
    this.wake();
  }

  /** Returns undefined in a follower tab. */
  managerOf(layout: Layout): IndexManager | undefined {
    this.#attach();
    return this.#managers.get(keyOf(layout));
  }

  /** Indexes the rows of the open batch now. The entries become part of that batch. */
  update(): void {
    const replica = this.#attach();
    // A write rule runs in the middle of the replica's work.
    if (replica?.isInRule === true || this.#isClosed) return;
    try {
      replica?.indexes.update();
    } catch {
      // The storage has failed, and reports that itself. The rows still count as changed.
    }
  }

  /** Gives each layout a manager, and returns the replica. Returns undefined if this tab cannot write to it. */
  #attach(): ReplicaReader | undefined {
    const replica = this.replica?.isMirror === true ? undefined : this.replica;
    if (replica !== this.#replica) {
      this.#replica = replica;
      this.#managers.clear();
      this.#idleDay = 0;
    }
    if (replica === undefined || this.#managers.size === this.#layouts.size) return replica;
    try {
      for (const [key, layout] of this.#layouts)
        if (!this.#managers.has(key)) this.#managers.set(key, new IndexManager(layout, replica, this.#host));
    } catch {
      // The storage is closed or has failed. Whoever reads it next gets the error.
    }
    return replica;
  }

  /** Starts the background work, if it is not running. `done` is called when none is left, or the store has closed. */
  wake(done?: () => void): void {
    if (done !== undefined) this.#whenIdle.add(done);
    if (this.#isRunning) return;
    this.#isRunning = true;
    // The caller may be a render, a batch or a write rule.
    queueMicrotask(() => void this.#run());
  }

  async #run(): Promise<void> {
    try {
      while (!this.#isClosed && this.#step()) {
        await throughStalls(() => this.#space.flush());
        await new Promise<void>(soon);
      }
    } catch {
      // The store has closed, failed or moved to another tab. It reports that itself.
    }
    this.#isRunning = false;
    this.#idleDay = today();
    this.#idleSetCount = this.#replica?.indexes.sets.size ?? 0;
    const callbacks = [...this.#whenIdle];
    this.#whenIdle.clear();
    for (const done of callbacks) done();
  }

  #step(): boolean {
    const replica = this.#attach();
    if (replica === undefined) return false;
    for (const manager of this.#managers.values()) if (manager.step()) return true;
    // Writes may be waiting for another collection's build, and nothing waits for words.
    for (const manager of this.#managers.values()) if (manager.stepWords()) return true;
    return sweep(replica.indexes);
  }
}
