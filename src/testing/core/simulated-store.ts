/** The store that `testConvergence` passes to actions. An app's functions run on it as on the store from `open`. */
import type { Actor } from '../../../crdts/dot.ts';
import type { Edit } from '../../../crdts/engine.ts';
import { HearsayError } from '../../../crdts/error.ts';
import { Handles, type Host } from '../../../crdts/handles.ts';
import type { StockKeeper } from '../../../crdts/host.ts';
import type { Lists } from '../../../crdts/list-counts.ts';
import type { Path } from '../../../crdts/path.ts';
import type { Positions } from '../../../crdts/positions.ts';
import type { Entry } from '../../../crdts/record.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import { Drafting } from '../../api/store/space/drafting.ts';

/** A placeholder actor for drafting a batch. The real write uses the replica's own actor. */
const NOBODY = '\0\0\0\0\0\0\0\0' as Actor;

export class SimulatedStore extends Handles<void> implements AppStore<void> {
  readonly #host: BatchingHost;

  /** `host`: reads and writes at a simulated replica. */
  constructor(host: Host<void>) {
    const batching = new BatchingHost(host);
    super(batching);
    this.#host = batching;
  }

  batch(compose: (store: this) => unknown): void {
    this.#host.batch(() => compose(this));
  }

  /** Rejects further writes, which would belong to no step of the schedule. Returns the paths written so far. */
  end(): ReadonlySet<Path> {
    this.#host.isOver = true;
    return this.#host.written;
  }
}

class BatchingHost implements Host<void> {
  readonly #host: Host<void>;
  readonly #drafting: Drafting;
  readonly written = new Set<Path>();
  isOver = false;

  readonly positions: Positions;

  constructor(host: Host<void>) {
    this.#host = host;
    this.positions = host.positions as Positions;
    this.#drafting = new Drafting({
      entries: (path) => host.entries(path),
      scan: (start, end, reverse) => host.scan(start, end, reverse),
      nextDot: () => ({ actor: NOBODY, n: 1 }),
      lists: () => host.lists,
    });
  }

  entries(path: Path): readonly Entry[] {
    return this.#drafting.draft?.entries(path) ?? this.#host.entries(path);
  }

  scan(start: Path, end: Path, reverse?: boolean): Iterable<readonly [Path, readonly Entry[]]> {
    return this.#drafting.draft?.scan(start, end, reverse) ?? this.#host.scan(start, end, reverse);
  }

  get lists(): Lists | undefined {
    return this.#drafting.draft === null ? this.#host.lists : this.#drafting.draft.lists;
  }

  get stocks(): StockKeeper | undefined {
    return this.#host.stocks;
  }

  nowMs(): number {
    return this.#host.nowMs();
  }

  write(edits: readonly Edit[]): void {
    this.#refuseWhenOver();
    if (this.#drafting.draft === null) this.#carryOut(edits);
    else this.#drafting.add(edits);
  }

  batch(compose: () => unknown): void {
    this.#refuseWhenOver();
    this.#carryOut(this.#drafting.compose(compose));
  }

  #carryOut(edits: readonly Edit[]): void {
    for (const { path } of edits) this.written.add(path);
    this.#host.write(edits);
  }

  #refuseWhenOver(): void {
    if (!this.isOver) return;
    const text =
      'An action of testConvergence wrote after it had returned. Actions must be synchronous and must not await anything.';
    throw new HearsayError('InvalidOption', text, { option: 'actions' });
  }
}
