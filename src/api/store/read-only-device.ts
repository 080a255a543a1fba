/** The named spaces in the directory of a leaf, for a read-only store. Each is a store of its own, opened on first use. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { checkSpaceName } from '../../core/cluster/space-name.ts';
import type { Replica } from '../../core/replica/replica.ts';
import { spaceDirectory } from '../../platform/storage/lmdb/space-directories.ts';
import { listedIn, uncheckedIn } from '../../runtime/leaves/space-list.ts';
import { UnsentWrites } from '../../runtime/leaves/unsent-writes.ts';
import type { DeviceStatus } from '../types/device.ts';
import { type Entry, entryOf } from './device/entries.ts';
import { deviceStatusOf, listedAsUnsavedIn } from './device/tally.ts';

export class ReadOnlyDevice<Store extends { close(): Promise<void> }> {
  readonly #dir: string;
  readonly #open: (dir: string) => Promise<Store>;
  readonly #entries: ReadonlyMap<string, Entry>;
  readonly #opened = new Map<string, Promise<Store>>();

  constructor(dir: string, snapshot: OrderedStore, open: (dir: string) => Promise<Store>) {
    this.#dir = dir;
    this.#open = open;
    const entries = Array.from(listedIn(snapshot), ([name, bytes]) => [name, entryOf(bytes)] as const);
    this.#entries = new Map(entries.filter(([, { isErasing }]) => isErasing !== true));
  }

  /** In the order of their UTF-8 bytes. */
  get names(): string[] {
    return [...this.#entries.keys()];
  }

  /** The spaces that a running leaf has loaded, or that a crash has left open, are `uncounted`. */
  status({ engine, identity, removals }: Replica): DeviceStatus {
    const unsent = new UnsentWrites(engine, (actor) => identity.isOwn(actor)).count + removals.notes.size;
    const unchecked = new Set(uncheckedIn(engine.store));
    const tallies = Array.from(this.#entries, ([name, { tally }]) =>
      tally?.unsent === 0 && unchecked.has(name) ? { ...tally, unsent: 1 } : tally,
    );
    return deviceStatusOf([{ unsent, ...listedAsUnsavedIn(engine.store, 'held') }, ...tallies], tallies.length);
  }

  /** Throws `InvalidSpace`, or like `openReadOnly`. */
  async space(name: string): Promise<Store> {
    checkSpaceName(name);
    if (!this.#entries.has(name)) {
      const text = `The leaf in ${this.#dir} does not have the space ${JSON.stringify(name)}. Ask a member.`;
      throw new HearsayError('StorageMissing', text, { dir: this.#dir, space: name });
    }
    const opening = this.#opened.get(name) ?? this.#open(spaceDirectory(this.#dir, name));
    this.#opened.set(name, opening);
    return opening;
  }

  async close(): Promise<void> {
    await Promise.allSettled(Array.from(this.#opened.values(), async (store) => (await store).close()));
  }
}
