/**
 * Restarts the development node when a file of its server code is saved, and then reloads the pages.
 *
 *     save ──▶ close the node ──▶ load the code, open the node ──▶ reload the pages, unless another save has come
 *
 * A file such as schema.ts belongs to both the page and the node. Vite's server stays up when it is saved, because its
 * restart is slower and interrupts the pages that are loading (interrupted-loads.ts).
 */
import { setTimeout as delay } from 'node:timers/promises';
import { normalizePath } from 'vite';
import type { Store } from '../../index.ts';

/** Vite's watcher drops a second change of a file within 50 ms, so the code is read only after that. */
const SETTLE_MS = 100;

const MODULE = /\.([cm]?[jt]sx?|json)$/;
/** Vite writes such a module each time it loads its configuration. */
const TEMPORARY = /\.timestamp-[^/]*$/;

/** The files from which the node's server code was loaded. */
export class ServerFiles {
  /** By the module that an option names: that module and its imports. */
  readonly #loaded = new Map<string, readonly string[]>();
  /** The modules that are loading, or have failed to. Their imports are unknown, so any module may be one. */
  readonly #unknown = new Set<string>();

  noteLoading(entry: string): void {
    this.#unknown.add(entry);
  }

  noteLoaded(entry: string, imports: readonly string[]): void {
    this.#loaded.set(entry, [entry, ...imports]);
    this.#unknown.delete(entry);
  }

  has(file: string): boolean {
    const path = normalizePath(file);
    if (this.#unknown.size > 0 && MODULE.test(path) && !TEMPORARY.test(path)) return true;
    return [...this.#loaded.values()].some((files) => files.includes(path));
  }
}

/** None of them rejects. */
interface Steps {
  /** Resolves to undefined if the node cannot start. */
  open(): Promise<Store | undefined>;
  close(store: Store): Promise<void>;
}

/** Runs one node at a time. */
export class NodeRunner {
  readonly #steps: Steps;
  #store: Promise<Store | undefined> = Promise.resolve(undefined);
  #isRunning = false;
  /** Of several restarts that wait, only the last one opens a node. */
  #restartCount = 0;

  constructor(steps: Steps) {
    this.#steps = steps;
  }

  /** During a restart, it resolves to the next node. So a page with a new schema never meets the old rules. */
  async store(): Promise<Store | undefined> {
    const awaited = this.#store;
    const store = await awaited;
    return awaited === this.#store ? store : this.store();
  }

  start(): void {
    this.#isRunning = true;
    this.#store = this.#steps.open();
  }

  /** Calls `onDone` also if the node cannot start, but not if a later restart or `stop` has overtaken this one. */
  restart(onDone: () => void): void {
    if (!this.#isRunning) return;
    this.#restartCount += 1;
    const own = this.#restartCount;
    const isLast = (): boolean => this.#isRunning && own === this.#restartCount;
    this.#store = Promise.all([this.#close(), delay(SETTLE_MS)]).then(async () => {
      const store = isLast() ? await this.#steps.open() : undefined;
      if (isLast()) onDone();
      return store;
    });
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#close();
  }

  async #close(): Promise<void> {
    const store = await this.#store;
    if (store !== undefined) await this.#steps.close(store);
  }
}
