/**
 * In-memory stores that support `hearsay/live` and sync only when the test says so. A sync brings everything at once.
 * A batch that throws is not rolled back, and a restore finds no children. A store lasts until its test ends.
 */
import { onTestFinished } from 'vitest';
import { actorFrom } from '../../../crdts/causality/dot.ts';
import { CoveredRecords, type ReadableRecords } from '../../../crdts/deletes/covered-records.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { removalsUnder } from '../../../crdts/handles/host.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { Replica } from '../../../crdts/replica.ts';
import { IndexSets } from '../../../src/core/replica/data/index-sets.ts';
import type { Write } from '../../../src/runtime/node/write.ts';
import type { AppStore } from '../../../src/api/store/app-store.ts';
import { type LeafBookkeeping, SpaceContext } from '../../../src/api/store/space/context.ts';
import { SharedContext } from '../../../src/api/store/space/shared-space.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';

/** Its entries never change their dots, so it need not know them. */
const DONE = Object.assign(Promise.resolve(), { hasMade: () => false, currentDots: [] }) as unknown as Write;

class ManualReplica extends Replica {
  readonly #context = new SpaceContext({} as LeafBookkeeping);
  readonly #caughtUp: (() => void)[] = [];

  constructor(number: number) {
    super({ actor: actorFrom(new Uint8Array(8).fill(number)), nowMs: () => 1_000 });
    const host = this.spaceHost;
    const stored = { entries: host.entries.bind(host), scan: host.scan.bind(host) };
    const store = host.write.bind(host);
    // The plain replica knows nothing of the marks of deleted rows.
    const entries: ReadableRecords['entries'] = (path) => new CoveredRecords(stored).entries(path);
    const scan: ReadableRecords['scan'] = (start, end, reverse) => new CoveredRecords(stored).scan(start, end, reverse);
    const apply = (edits: readonly Edit[]): void => {
      for (const edit of edits) store([new CoveredRecords(stored).coverAt(edit.path)?.spare(edit) ?? edit]);
    };
    const write = (edits: readonly Edit[]): Write => this.#context.aroundWrite(edits, () => (apply(edits), DONE));
    const removeUnder = (prefix: Path): Write => write(removalsUnder(host, prefix));
    Object.assign(host, {
      shared: new SharedContext(this.#context),
      entries,
      scan,
      write,
      removeUnder,
      batch: this.batch.bind(this),
    });
    this.#context.space = this;
    this.#replaceRecords();
    onTestFinished(() => this.#context.showEmpty());
  }

  on(event: string, listener: () => void): void {
    if (event === 'caughtUp') this.#caughtUp.push(listener);
  }

  /** A manual store is not a leaf, and has no token. */
  status(): object {
    return { state: 'open', isReady: true, failure: null };
  }

  batch(compose: (store: unknown) => unknown): Write {
    return this.#context.aroundWrite(null, () => (compose(this), DONE));
  }

  pull(other: Replica): void {
    this.merge(other.changesSince(this.clock));
    this.#replaceRecords();
    for (const listener of this.#caughtUp) listener();
  }

  /** Tells live values that anything may have changed. They read through the host, so the engine stays empty. */
  #replaceRecords(): void {
    const engine = new Engine(new MemoryStore());
    this.#context.observed = { engine, indexSets: new IndexSets(engine) };
    this.#context.observer?.pathsChanged(null);
  }
}

export type ManualStore = AppStore<Write> & { pull(other: ManualStore): void };

/** `number` is from 1 to 254, and different for each store of a test. */
export const manualStore = (number: number): ManualStore => new ManualReplica(number) as unknown as ManualStore;

export function syncAll(...stores: readonly ManualStore[]): void {
  for (const store of stores) for (const other of stores) if (other !== store) store.pull(other);
}
