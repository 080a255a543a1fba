/** The store that `testConvergence` passes to actions. An app's functions run on it as on the store from `open`. */
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import { type Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { Handles, type Host } from '../../../crdts/handles/handles.ts';
import { removalsUnder, type StockManager } from '../../../crdts/handles/host.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Positions } from '../../../crdts/lists/positions.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import type { SpaceContext } from '../../api/store/space/context.ts';
import { Drafting } from '../../api/store/space/drafting.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { Write } from '../../runtime/node/write.ts';
import { simulatedContext } from './simulated-context.ts';
import type { SimulatedNode } from './simulated-node.ts';
import type { Writes } from './writes.ts';
import type { SharedSpace } from '../../api/access/contract.ts';
import { SharedContext } from '../../api/store/space/shared-space.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { deleteRowAt } from '../../api/store/space/row-keys.ts';
import { CoveredRecords } from '../../../crdts/deletes/covered-records.ts';

/** A placeholder actor for drafting a batch. The real write uses the replica's own actor. */
const NOBODY = '\0\0\0\0\0\0\0\0' as Actor;

export class SimulatedStore extends Handles<void> implements AppStore<void> {
  readonly #host: BatchingHost;

  /** `node` must be running. The store serves one call of the app, and `end` must follow. */
  constructor(writes: Writes, node: SimulatedNode) {
    const host = new BatchingHost(writes, node);
    super(host);
    this.#host = host;
  }

  batch(compose: (store: this) => unknown): void {
    this.#host.batch(() => compose(this));
  }

  withStock(compose: (store: this) => unknown): void {
    this.#host.taking(() => this.batch(compose));
  }

  /** Rejects further writes, which would belong to no step of the schedule. Returns the paths written so far. */
  end(): ReadonlySet<Path> {
    this.#host.end();
    return this.#host.written;
  }
}

/** Stands for the result of a write, to which a collection adds the id of a new row. */
const WRITTEN = {} as Write;

class BatchingHost implements Host<void> {
  #host: Host<void>;
  #apply: (edits: readonly Edit[]) => readonly Dot[];
  readonly #drafting: Drafting;
  #disk: OrderedStore;
  /** These cache the marks of deletes, so each write drops them. */
  #engine: Engine | undefined;
  #covered: CoveredRecords | undefined;
  /** The paths of the batches that changed something. */
  readonly written = new Set<Path>();
  #isOver = false;

  readonly positions: Positions;
  readonly context: SpaceContext;
  readonly shared: SharedSpace;

  constructor(writes: Writes, node: SimulatedNode) {
    this.#host = writes.hostOf(node);
    this.#apply = writes.write.bind(writes, node);
    this.positions = this.#host.positions as Positions;
    this.#disk = node.disk;
    this.context = simulatedContext(
      this,
      (node.core as Replica).indexSets,
      () => (this.#engine ??= new Engine(this.#disk)),
    );
    this.shared = new SharedContext(this.context);
    this.#drafting = new Drafting({
      entries: (path) => this.#shown.entries(path),
      scan: (start, end, reverse) => this.#shown.scan(start, end, reverse),
      nextDot: () => ({ actor: NOBODY, n: 1 }),
      lists: () => this.#host.lists,
    });
  }

  end(): void {
    this.#isOver = true;
    this.context.showEmpty();
    // A collection has queued microtasks, which run only after the whole test. They must not keep each cluster alive.
    this.#host = { entries: () => [], scan: () => [], write() {}, nowMs: Date.now, stocks: { holder: '0' } };
    this.#apply = () => [];
    this.#disk = new MemoryStore();
    this.#engine = this.#covered = undefined;
  }

  get #shown(): CoveredRecords {
    return (this.#covered ??= new CoveredRecords(this.#host));
  }

  entries(path: Path): readonly Entry[] {
    return this.#drafting.draft?.entries(path) ?? this.#shown.entries(path);
  }

  scan(start: Path, end: Path, reverse?: boolean): Iterable<readonly [Path, readonly Entry[]]> {
    return this.#drafting.draft?.scan(start, end, reverse) ?? this.#shown.scan(start, end, reverse);
  }

  get lists(): Lists | undefined {
    return this.#drafting.draft === null ? this.#host.lists : this.#drafting.draft.lists;
  }

  get stocks(): StockManager | undefined {
    return this.#host.stocks;
  }

  nowMs(): number {
    return this.#host.nowMs();
  }

  write(edits: readonly Edit[]): Write {
    return this.#around(edits, () => (this.#drafting.draft ? this.#drafting.add(edits) : this.#carryOut(edits)));
  }

  /** An action cannot wait, so the shares of other replicas are always out of reach. */
  taking(attempt: () => unknown): Write {
    try {
      attempt();
      return WRITTEN;
    } catch (error) {
      if (this.#drafting.draft !== null || !hasCode(error, ['ShareTooSmall'])) throw error;
      const { message, facts } = error as HearsayError;
      throw new HearsayError('ShareUnreachable', message, facts);
    }
  }

  deleteRow(prefix: Path): Write | undefined {
    return deleteRowAt(this, prefix);
  }

  removeUnder(prefix: Path): Write {
    return this.write(removalsUnder(this, prefix));
  }

  batch(compose: () => unknown): Write {
    return this.#around(null, () => this.#carryOut(this.#drafting.compose(compose)));
  }

  #around(edits: readonly Edit[] | null, run: () => void): Write {
    this.#refuseWhenOver();
    return this.context.aroundWrite(edits, () => {
      run();
      return WRITTEN;
    });
  }

  #carryOut(edits: readonly Edit[]): void {
    const dots = this.#apply(edits);
    this.#engine = this.#covered = undefined;
    if (dots.length > 0) for (const { path } of edits) this.written.add(path);
  }

  #refuseWhenOver(): void {
    if (!this.#isOver) return;
    const text =
      'An action of testConvergence wrote after it had returned. Actions must be synchronous and must not await anything.';
    throw new HearsayError('InvalidOption', text, { option: 'actions' });
  }
}
