/**
 * The store that `testConvergence` passes to actions. An app's functions run on it as on the store from `open`.
 *
 * It is attached to a replica only during a turn of its app (simulated-app.ts), in which no other replica's write arrives.
 * So collections need no hooks into the replica, and are shown its disk as a mirror. They keep no indexes, and answer
 * each query with a scan. The result is the same.
 *
 * Limitation: a real collection holds back a batch until all of it has arrived. This one shows what the replica has.
 */
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import { type Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { Handles, type Host } from '../../../crdts/handles/handles.ts';
import { removalsUnder, type StockManager } from '../../../crdts/handles/host.ts';
import { HostOwner } from '../../../crdts/handles/host-owner.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import { ITEM } from '../../../crdts/lists/list-fields.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Positions } from '../../../crdts/lists/positions.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import { type LeafBookkeeping, SpaceContext } from '../../api/store/space/context.ts';
import { Drafting } from '../../api/store/space/drafting.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { SimulatedNode } from './simulated-node.ts';
import type { Writes } from './writes.ts';
import type { SharedSpace, Subscriber } from '../../api/access/contract.ts';
import { SharedContext } from '../../api/store/space/shared-space.ts';
import { deleteRowAt } from '../../api/store/space/row-keys.ts';
import { CoveredRecords } from '../../../crdts/deletes/covered-records.ts';

/** A placeholder actor for drafting a batch. The real write uses the replica's own actor. */
const NOBODY = '\0\0\0\0\0\0\0\0' as Actor;

/** What src/app/live/source.ts asks of a member that is in sync. */
const STATUS = { state: 'open', isReady: true, failure: null };

/** Listing an orphan as unsaved changes no data, and only `testApp` shows that list. So the listing never ends. */
const NO_BOOKKEEPING: LeafBookkeeping = {
  forget: () => new Promise(() => {}),
  changeRefusals: () => new Promise(() => {}),
};

const DETACHED: Host<void> = {
  entries: () => [],
  scan: () => [],
  write() {},
  nowMs: Date.now,
  stocks: { holder: '0' },
};

/** Called for each record of a batch that has changed something. Only the items of lists have `before`. */
export type OnWrite = (path: Path, before: readonly Entry[], after: readonly Entry[]) => void;

export class SimulatedStore extends Handles<void> implements AppStore<void> {
  readonly #host: SimulatedHost;

  constructor(host: SimulatedHost) {
    super(host);
    this.#host = host;
  }

  batch(compose: (store: this) => unknown): void {
    this.#host.batch(() => compose(this));
  }

  /** For programs without types, which may open a document. */
  on(): never {
    throw new HearsayError(
      'InvalidOption',
      "testConvergence has no documents or events. Use testApp, with scenario: 'members' if the app has no leaves.",
    );
  }

  withStock(compose: (store: this) => unknown): void {
    this.#host.taking(() => this.batch(compose));
  }
}

/** Stands for the result of a write, which never fails later. A collection adds the id of a new row to it. */
const written = (): Write => ({ catch() {} }) as unknown as Write;

class SimulatedSpace extends SharedContext {
  readonly subscribers: Subscriber[] = [];

  override subscribe(subscriber: Subscriber): void {
    super.subscribe(subscriber);
    this.subscribers.push(subscriber);
  }
}

export class SimulatedHost implements Host<void> {
  readonly context = new SpaceContext(NO_BOOKKEEPING);
  readonly #space = new SimulatedSpace(this.context);
  readonly shared: SharedSpace = this.#space;
  onWrite: OnWrite | undefined;
  #host = DETACHED;
  /** Undefined between turns. */
  #apply: ((edits: readonly Edit[]) => readonly Dot[]) | undefined;
  readonly #drafting = new Drafting({
    entries: (path) => this.#shown.entries(path),
    scan: (start, end, reverse) => this.#shown.scan(start, end, reverse),
    nextDot: () => ({ actor: NOBODY, n: 1 }),
    lists: () => this.#host.lists,
  });
  /** These cache the marks of deletes, so each write drops them. */
  #engine: Engine | undefined;
  #covered: CoveredRecords | undefined;

  constructor() {
    this.context.space = Object.assign(new HostOwner(this), { on() {}, status: () => STATUS });
  }

  /** Begins a turn. `node` must be running. */
  attach(writes: Writes, node: SimulatedNode): this {
    const replica = node.core as Replica;
    const engineOf = (): Engine => (this.#engine ??= new Engine(node.disk));
    this.#host = writes.hostOf(node);
    this.#apply = writes.write.bind(writes, node);
    this.context.observed = {
      get engine() {
        return engineOf();
      },
      indexSets: replica.indexSets,
      isMirror: true,
      // The disk has the records of an open batch, but not yet their causal context.
      isDoubtful: replica.isDoubtful || replica.engine.hasCausalContext,
    };
    for (const each of this.#space.subscribers) each.pathsChanged(null, true);
    return this;
  }

  /**
   * Ends the turn. A write now would belong to no step of the schedule, so it is rejected. Promise callbacks run only
   * after the whole test, and must not keep each cluster alive.
   */
  detach(): void {
    this.#host = DETACHED;
    this.#apply = this.onWrite = this.#engine = this.#covered = this.context.observed = undefined;
  }

  get #shown(): CoveredRecords {
    return (this.#covered ??= new CoveredRecords(this.#host));
  }

  get positions(): Positions {
    return this.#host.positions as Positions;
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
      return written();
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
      return written();
    });
  }

  #carryOut(edits: readonly Edit[]): void {
    const before = new Map(edits.map(({ path }) => [path, path.includes(ITEM) ? this.#host.entries(path) : []]));
    const dots = this.#apply?.(edits) ?? [];
    this.#engine = this.#covered = undefined;
    if (dots.length > 0) for (const [path, entries] of before) this.onWrite?.(path, entries, this.#host.entries(path));
  }

  #refuseWhenOver(): void {
    if (this.#apply !== undefined) return;
    const text =
      'An action of testConvergence wrote after it had returned. Actions must be synchronous and must not await anything. Use testApp for files, documents and other code that awaits.';
    throw new HearsayError('InvalidOption', text, { option: 'actions' });
  }
}
