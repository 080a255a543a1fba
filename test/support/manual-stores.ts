/** In-memory stores that support `hearsay/live` and sync only when the test says so. A batch is not rolled back. */
import { actorFrom } from '../../crdts/dot.ts';
import type { Edit } from '../../crdts/records.ts';
import { Replica } from '../../crdts/replica.ts';
import type { Write } from '../../src/node/write.ts';
import type { AppStore } from '../../src/store/app-store.ts';
import { observed, type ObserverSlot } from '../../src/store/observer.ts';
import { removalsUnder } from '../../crdts/host.ts';

const DONE = Promise.resolve() as unknown as Write;

class ManualReplica extends Replica {
  readonly #slot: ObserverSlot = { store: this as never };

  constructor(number: number) {
    super({ actor: actorFrom(new Uint8Array(8).fill(number)), nowMs: () => 1_000 });
    const { host } = this;
    const apply = host.write.bind(host);
    const write = (edits: readonly Edit[]): Write => observed(this.#slot, edits, () => (apply(edits), DONE));
    Object.assign(host, {
      slot: this.#slot,
      write,
      removeUnder: (prefix: string) => write(removalsUnder(host, prefix)),
      batch: (compose: () => unknown) => observed(this.#slot, null, () => (compose(), DONE)),
    });
  }

  batch(compose: (store: unknown) => unknown): Write {
    return observed(this.#slot, null, () => (compose(this), DONE));
  }

  pull(other: Replica): void {
    this.merge(other.changesSince(this.clock));
    this.#slot.observer?.pathsChanged(null);
  }
}

export type ManualStore = AppStore<Write> & { pull(other: ManualStore): void };

/** `number` is from 1 to 254, and different for each store of a test. */
export const manualStore = (number: number): ManualStore => new ManualReplica(number) as unknown as ManualStore;

export function syncAll(...stores: readonly ManualStore[]): void {
  for (const store of stores) for (const other of stores) if (other !== store) store.pull(other);
}
