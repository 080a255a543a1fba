/**
 * In-memory stores that support `hearsay/live` and sync only when the test says so. A sync brings everything at once,
 * so their source shows the store as it is. A batch that throws is not rolled back.
 */
import { actorFrom } from '../../../crdts/causality/dot.ts';
import { type Host, removalsUnder } from '../../../crdts/handles/host.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { Replica } from '../../../crdts/replica.ts';
import type { StepListener, WriteListener } from '../../../src/app/live/source.ts';
import type { Write } from '../../../src/runtime/node/write.ts';
import { Skipped } from '../../../src/api/store/space/relied-on.ts';
import type { AppStore } from '../../../src/api/store/app-store.ts';

/** Its entries never change their dots, so it need not know them. */
const DONE = Object.assign(Promise.resolve(), { hasMade: () => false, currentDots: [] }) as unknown as Write;

class ManualReplica extends Replica {
  readonly #stepListeners = new Set<StepListener>();
  readonly #writeListeners = new Set<WriteListener>();
  #before: Map<Path, readonly Entry[]> | null = null;

  constructor(number: number) {
    super({ actor: actorFrom(new Uint8Array(8).fill(number)), nowMs: () => 1_000 });
    const { host } = this;
    const apply = host.write.bind(host);
    const write = (edits: readonly Edit[]): Write =>
      this.batch(() => {
        for (const { path } of edits) if (!this.#before?.has(path)) this.#before?.set(path, host.entries(path));
        apply(edits);
      });
    const removeUnder = (prefix: Path): Write => write(removalsUnder(host, prefix));
    Object.assign(host, {
      context: { space: this, notes: {}, skipped: new Skipped(), observer: this.#sourceOver(host) },
      write,
      removeUnder,
    });
  }

  #sourceOver(host: Host<void>): object {
    const isWriting = (): boolean => this.#before !== null;
    const listen =
      <Listener>(listeners: Set<Listener>) =>
      (listener: Listener) => (listeners.add(listener), () => listeners.delete(listener));
    return {
      store: this,
      isLoading: false,
      takeBypassed: () => [],
      isSettled: true,
      get isWriting() {
        return isWriting();
      },
      entries: host.entries.bind(host),
      scan: host.scan.bind(host),
      onStep: listen(this.#stepListeners),
      onWrite: listen(this.#writeListeners),
    };
  }

  /** A manual store is not a leaf, and has no token. */
  status(): object {
    return {};
  }

  batch(compose: (store: unknown) => unknown): Write {
    if (this.#before !== null) return (compose(this), DONE);
    const before = (this.#before = new Map());
    try {
      compose(this);
    } finally {
      this.#before = null;
    }
    for (const listener of [...this.#writeListeners]) listener(before, DONE);
    for (const listener of [...this.#stepListeners]) listener([...before.keys()]);
    return DONE;
  }

  pull(other: Replica): void {
    this.merge(other.changesSince(this.clock));
    for (const listener of [...this.#stepListeners]) listener(null);
  }
}

export type ManualStore = AppStore<Write> & { pull(other: ManualStore): void };

/** `number` is from 1 to 254, and different for each store of a test. */
export const manualStore = (number: number): ManualStore => new ManualReplica(number) as unknown as ManualStore;

export function syncAll(...stores: readonly ManualStore[]): void {
  for (const store of stores) for (const other of stores) if (other !== store) store.pull(other);
}
