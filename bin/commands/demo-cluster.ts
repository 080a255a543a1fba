/**
 * The members of the demo and the links between them.
 *
 * Members gossip their addresses, so a cut holds only if no gossiped address leads to a peer. Each member therefore
 * joins each other member through a proxy of its own (demo-link.ts), and join addresses are not gossiped. The address
 * that a member advertises is on the demo's server, which passes on HTTP requests but no peer connections.
 */
import { join } from 'node:path';
import { open, type Store } from '../../src/index.ts';
import { DemoLink } from './demo-link.ts';

/** The members' ids in URLs, and their default names. */
export const DEMO_IDS = ['alpha', 'beta', 'gamma'] as const;
export type DemoId = (typeof DEMO_IDS)[number];

export interface DemoClusterOptions {
  /** An existing directory for the members' data. */
  readonly dir: string;
  /** The origin of the demo's server. */
  readonly origin: string;
  readonly names?: Partial<Record<DemoId, string>> | undefined;
}

export interface DemoState {
  readonly nodes: readonly { readonly id: DemoId; readonly name: string; readonly isRunning: boolean }[];
  readonly links: readonly { readonly from: DemoId; readonly to: DemoId; readonly isCut: boolean }[];
}

export class DemoCluster {
  readonly #options: DemoClusterOptions;
  readonly #stores = new Map<DemoId, Store>();
  readonly #links = DEMO_IDS.flatMap((from) =>
    DEMO_IDS.filter((to) => to !== from).map((to) => ({ from, to, link: new DemoLink(() => this.portOf(to)) })),
  );
  /** Starts and stops run one at a time, because a directory can be open only once. */
  #queue: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(options: DemoClusterOptions) {
    this.#options = options;
  }

  /** Resolves when all members know each other and have the sample data. */
  async begin(): Promise<void> {
    await Promise.all(this.#links.map(({ link }) => link.listen()));
    const founder = await this.#open('alpha', true);
    await writeSamples(founder);
    for (const id of DEMO_IDS.slice(1)) await (await this.#open(id)).ready();
    await Promise.all([...this.#stores.values()].map((store) => store.synced()));
  }

  state(): DemoState {
    return {
      nodes: DEMO_IDS.map((id) => ({ id, name: this.#nameOf(id), isRunning: this.#stores.has(id) })),
      links: this.#links
        .filter(({ from, to }) => from < to)
        .map(({ from, to, link }) => ({ from, to, isCut: link.isCut })),
    };
  }

  /** Returns null if the member is stopped. */
  portOf(id: DemoId): number | null {
    return this.#stores.get(id)?.port ?? null;
  }

  /** Cuts or restores both directions. */
  setCut(one: DemoId, other: DemoId, isCut: boolean): void {
    for (const { from, to, link } of this.#links) {
      const isMatch = (from === one && to === other) || (from === other && to === one);
      if (isMatch && isCut) link.cut();
      else if (isMatch) link.restore();
    }
  }

  /** Starts or stops a member. Resolves to false, and does nothing, if that would stop the last running member. */
  setRunning(id: DemoId, isRunning: boolean): Promise<boolean> {
    return this.#inTurn(async () => {
      const store = this.#stores.get(id);
      if (this.#isClosed || isRunning === (store !== undefined)) return true;
      if (store === undefined) await this.#open(id);
      else if (this.#stores.size === 1) return false;
      else {
        this.#stores.delete(id);
        await store.close();
      }
      return true;
    });
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#inTurn(async () => {
      for (const { link } of this.#links) link.close();
      await Promise.allSettled([...this.#stores.values()].map((store) => store.close()));
      this.#stores.clear();
    });
  }

  #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.#queue.then(work);
    this.#queue = result.catch(() => {});
    return result;
  }

  #nameOf(id: DemoId): string {
    return this.#options.names?.[id] ?? id;
  }

  async #open(id: DemoId, isFounder = false): Promise<Store> {
    const { dir, origin } = this.#options;
    const store = await open({
      dir: join(dir, id),
      name: this.#nameOf(id),
      listen: { host: '127.0.0.1', port: 0 },
      addresses: [`${origin}/${id}`],
      join: this.#links.filter(({ from }) => from === id).map(({ link }) => link.url),
      alone: isFounder ? true : undefined,
      pace: 'fast',
      journal: { entries: 1_000 },
    });
    this.#stores.set(id, store);
    // A member can also leave through its API.
    store.on('left', () => void this.setRunning(id, false).catch(() => {}));
    return store;
  }
}

/** The demo panel shows the keys under `shop:`. The others give the Data page one value of each type. */
async function writeSamples(store: Store): Promise<void> {
  await store.batch(() => {
    store.counter('shop:visits').add(3);
    store.set('shop:cart').add('tea');
    store.register('shop:sign').set('open');
    store.flag('settings:maintenance').enable();
    store.register('settings:opening-hours').set({ from: '09:00', to: '18:00', days: ['Mon', 'Tue', 'Wed'] });
    for (const [item, price, stock] of [
      ['bread', 3.2, 14],
      ['milk', 1.1, 30],
      ['tea', 4.5, 22],
    ] as const) {
      store.map(`product:${item}`).field('price').register().set(price);
      store.map(`product:${item}`).field('stock').counter().add(stock);
    }
    for (const task of ['Order flour', 'Clean the oven']) store.list('tasks').push(task);
  });
}
