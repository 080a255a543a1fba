/**
 * The data that live values show, and the steps in which it changes. There is one source per store.
 */
import type { Edit } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { endOfPrefix, type Path } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import type { Write } from '../node/write.ts';
import type { Observer, ObserverSlot } from '../store/observer.ts';
import type { Store } from '../store/store.ts';
import type { WritingHost } from '../store/store-host.ts';

/** `paths` is null if any path may have changed. It is empty if only `isLoading` or `isSettled` has. */
export type StepListener = (paths: readonly Path[] | null) => void;

/** `before` has the records that a local write or batch touched, as the store held them before it. */
export type WriteListener = (before: ReadonlyMap<Path, readonly Entry[]>) => void;

export const hostOf = (owner: object): WritingHost => (owner as { host: WritingHost }).host;

/** Returns the source of a store, or of one of its views or handles. Throws `InvalidOption` for anything else. */
export function sourceOf(owner: object): Source {
  const slot: ObserverSlot | undefined = hostOf(owner ?? {})?.slot;
  if (slot?.store === undefined)
    throw new HearsayError('InvalidOption', 'Expected a store from open(), or one of its views or handles.');
  return (slot.observer ??= new Source(slot.store)) as Source;
}

export class Source implements Observer {
  readonly store: Store;
  readonly #host: WritingHost;
  readonly #stepListeners = new Set<StepListener>();
  readonly #writeListeners = new Set<WriteListener>();
  /** The records that the running write has touched. Null outside a write. */
  #before: Map<Path, readonly Entry[]> | null = null;

  constructor(store: Store) {
    this.store = store;
    this.#host = hostOf(store);
  }

  /** True while the data may be incomplete, as during a first sync. */
  readonly isLoading: boolean = false;

  /** True if the store itself lacks no cause of anything that it holds, and the view equals the store. */
  readonly isSettled: boolean = true;

  /** True during a local write or batch. Reads then show edits that may never be applied, so do not cache them. */
  get isWriting(): boolean {
    return this.#before !== null;
  }

  /** Reads a record of the view. */
  entries(path: Path): readonly Entry[] {
    return this.#host.entries(path);
  }

  /** Reads a range of the view, like `Host.scan`. */
  scan(start: Path, end: Path, reverse?: boolean): Iterable<readonly [Path, readonly Entry[]]> {
    return this.#host.scan(start, end, reverse);
  }

  /** Calls `listener` after each step of the view. Returns a function that stops it. */
  onStep(listener: StepListener): () => void {
    this.#stepListeners.add(listener);
    return () => void this.#stepListeners.delete(listener);
  }

  /** Calls `listener` after each local write or batch of this tab, before its step. Returns a function that stops it. */
  onWrite(listener: WriteListener): () => void {
    this.#writeListeners.add(listener);
    return () => void this.#writeListeners.delete(listener);
  }

  aroundWrite(what: readonly Edit[] | Path | null, run: () => Write): Write {
    const isOutermost = this.#before === null;
    const before = (this.#before ??= new Map<Path, readonly Entry[]>());
    let write: Write;
    try {
      if (typeof what === 'string') {
        for (const [path, entries] of this.#host.scan(what, endOfPrefix(what)))
          if (!before.has(path)) before.set(path, entries);
      } else for (const { path } of what ?? []) if (!before.has(path)) before.set(path, this.#host.entries(path));
      write = run();
    } finally {
      if (isOutermost) this.#before = null;
    }
    if (isOutermost) {
      for (const listener of [...this.#writeListeners]) listener(before);
      this.pathsChanged([...before.keys()]);
    }
    return write;
  }

  pathsChanged(paths: readonly Path[] | null): void {
    for (const listener of [...this.#stepListeners]) listener(paths);
  }
}
