/** The store, and those of its spaces that have refused or withheld work. It opens them, so that closed and lost ones show too. */
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import type { OutboxEntry } from '../../api/access/features.ts';
import { OpenSpaces } from '../binding/open-spaces.ts';
import { liveStatus } from '../live/status.ts';
import { sourceOf } from '../live/source.ts';
import { followOutbox } from './outbox.ts';

export type Place = Store | Space;

/** Further spaces are opened as the work of these is dismissed. */
const SPACES_MAX = 10;

export class Places {
  readonly #store: Store;
  readonly #spaces: OpenSpaces;
  readonly #stop: () => void;
  readonly #outboxes = new Map<Place, { uploads: readonly OutboxEntry[]; readonly stop: () => void }>();
  #release = (): void => {};
  /** Only the result of the latest listing applies. */
  #listCount = 0;

  constructor(store: Store) {
    this.#store = store;
    this.#spaces = new OpenSpaces(store);
    let known = '';
    this.#stop = liveStatus(store).subscribe(({ device }) => {
      const counts = device?.spaces ? [device.refused, device.withheld, device.spaces].join() : '';
      if (counts === known) return;
      known = counts;
      // It fails if the store is closing.
      this.#list().catch(() => {});
    });
  }

  /** Returns each place with the files in its outbox. Those of a new place are empty until they are read. */
  read(): [Place, readonly OutboxEntry[]][] {
    const outcomes = [...this.#spaces.outcomes.get().values()];
    this.#followOutboxes([this.#store, ...outcomes.flatMap((outcome) => ('space' in outcome ? outcome.space : []))]);
    return Array.from(this.#outboxes, ([place, { uploads }]) => [place, uploads]);
  }

  #followOutboxes(places: readonly Place[]): void {
    for (const [place, { stop }] of this.#outboxes) {
      if (places.includes(place)) continue;
      stop();
      this.#outboxes.delete(place);
    }
    for (const place of places.filter((each) => !this.#outboxes.has(each))) {
      const stop = followOutbox(sourceOf(place), (uploads) => (this.#outboxes.get(place)!.uploads = uploads));
      this.#outboxes.set(place, { uploads: [], stop });
    }
  }

  async #list(): Promise<void> {
    const number = ++this.#listCount;
    const spaces = await this.#store.device.list();
    if (number !== this.#listCount) return;
    const names = spaces.flatMap(({ name, refused, withheld }) => (refused + withheld > 0 ? name : []));
    this.#release();
    this.#release = this.#spaces.hold(names.slice(0, SPACES_MAX));
    this.#spaces.open(names.slice(0, SPACES_MAX));
  }

  end(): void {
    this.#listCount++;
    this.#stop();
    this.#release();
    this.#followOutboxes([]);
  }
}
