/** The part of src/app's interface that all handles and views of a space share (src/api/access/contract.ts), over the space's context. */
import type { Dots } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { FileAccess, TrashAccess } from '../../access/features.ts';
import type { LocalItems, LocalState, Refusals, UnwrittenWork, Withheld } from '../../access/local.ts';
import type { ReplicaReader } from '../../access/replica.ts';
import { type SharedSpace, type Subscriber, type DeleteRow } from '../../access/contract.ts';
import type { SpaceContext } from './context.ts';
import { StoredState } from './local-state.ts';
import { ObservedReader } from './observed-reader.ts';
import { StoredRefusals } from './refusals.ts';
import { Subscribers } from './subscribers.ts';
import { withheldOf } from './withheld-items.ts';

export class SharedContext implements SharedSpace {
  readonly #context: SpaceContext;
  #reader: ObservedReader | undefined;
  #subscribers: Subscribers | undefined;
  #refusals: Refusals | undefined;

  constructor(context: SpaceContext) {
    this.#context = context;
  }

  get api(): object | undefined {
    return this.#context.space;
  }

  get replica(): ReplicaReader | undefined {
    const { observed } = this.#context;
    if (this.#reader?.observed !== observed) this.#reader = observed && new ObservedReader(observed);
    return this.#reader;
  }

  get isDestroyed(): boolean {
    return this.#context.isDestroyed;
  }

  get isBehindLeader(): boolean {
    return this.#context.isBehindLeader?.() === true;
  }

  subscribe(subscriber: Subscriber): void {
    this.#context.observer = this.#subscribers ??= new Subscribers(this.#context);
    this.#subscribers.add(subscriber);
  }

  declareRows(collection: string, deleter: DeleteRow): void {
    this.#context.rowDeleters.set(collection, deleter);
  }

  relyOn(prefix: Path): void {
    this.#context.skipped.add(prefix);
  }

  withoutWrites(run: () => void): void {
    const wasReadOnly = this.#context.isReadOnly;
    this.#context.isReadOnly = true;
    try {
      run();
    } finally {
      this.#context.isReadOnly = wasReadOnly;
    }
  }

  unsentEvents(): Dots | undefined {
    return this.#context.notes.unsentDots?.();
  }

  pendingWriteOf(dot: Dot): Write | undefined {
    return this.#context.notes.pendingWriteOf?.(dot);
  }

  get flushTab(): SharedSpace['flushTab'] {
    return this.#context.flushTab;
  }

  localState<K extends keyof LocalItems>(kind: K): LocalState<K> {
    return new StoredState(this.refusals, kind);
  }

  get refusals(): Refusals {
    return (this.#refusals ??= new StoredRefusals(this.#context));
  }

  get withheld(): Withheld {
    return withheldOf(this.#context);
  }

  get unwritten(): UnwrittenWork {
    return this.#context.unwritten;
  }

  get files(): FileAccess | undefined {
    return this.#context.features.files;
  }

  get trash(): TrashAccess | undefined {
    return this.#context.trash;
  }
}
