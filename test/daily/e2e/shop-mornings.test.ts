/** The shop template's schema, products and sales, on members of which only some come on each day. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type * as Hearsay from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { PATIENT } from '../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir } from '../../support/stores.ts';
import { load, newShop } from '../../support/templates/till.ts';

afterEachTidy();

type Store = Hearsay.Store;
type Stock = ReturnType<Store['stock']>;

/** The template's app/shop.js, with the copy of the library that it imports. */
interface Template extends Pick<typeof Hearsay, 'open'> {
  PRODUCTS: unknown;
  collection(store: Store, definition: unknown): { insert(row: object): unknown };
  prefixOf(day: string): string;
  dayOf(date: Date): string;
  stockOf(store: Store, product: string): Stock;
  sell(store: Store, lines: readonly object[], till: string, now: Date): Promise<unknown>;
}

const EVERYONE = ['ann', 'bob', 'cem'];
/** On most mornings, the tills know more than the members that are on. */
const DAYS = [EVERYONE, ['ann'], ['cem'], ['bob'], ['ann', 'cem'], ['bob'], EVERYONE];
const TILLS = ['front', 'back'];

const lineOf = (product: string): object => ({
  product,
  name: product,
  cents: 100,
  count: 1,
  isStrict: product === 'ticket',
});
const countOf = (store: Store, prefix: string): number =>
  [...store.keys()].filter((key) => key.startsWith(prefix)).length;

test('tills get in sync and save their orders at members that have missed days', async () => {
  const root = temporaryDir();
  const project = join(root, 'shop');
  const { loads } = await newShop(project);
  const entry = join(project, 'entry.js');
  writeFileSync(
    entry,
    "export { open } from 'hearsay'; export { collection } from 'hearsay/collections'; export * from './app/shop.js';",
  );
  const shop = (await import(entry)) as Template;
  const open = async (name: string, members: readonly Store[], options: Hearsay.OpenOptions): Promise<Store> => {
    const addresses = members.map(({ address }) => address as string);
    const common = { name, dir: join(root, name), discovery: 'none', join: addresses, ...PATIENT } as const;
    const store = await shop.open({ ...common, ...options });
    later(() => store.close().catch(() => {}));
    return store;
  };

  for (const [day, names] of DAYS.entries()) {
    const now = new Date(2030, 0, 1 + day, 12);
    const prefix = shop.prefixOf(shop.dayOf(now));
    const members: Store[] = [];
    for (const name of names) members.push(await open(name, members, { listen: { port: 0, console: false } }));
    const office = members[0] as Store;
    await eventually(() =>
      expect(members.map((each) => each.status().links.length + 1)).toEqual(names.map(() => names.length)),
    );
    if (day === 0) await load(project, loads, office.port as number);
    // The tills still have yesterday's price from another member. This one cannot tell it from a compensating write.
    await office.map('products/cup').set('price', 7 + day);
    await shop.stockOf(office, 'ticket').add(4);
    const novelty = `novelty${day}`;
    await shop.collection(office, shop.PRODUCTS).insert({ id: novelty, name: novelty, price: 1, left: 5 });
    await shop.stockOf(office, novelty).allowShortfall();

    const interests = ['products/', 'tills/', prefix];
    const tills = await Promise.all(TILLS.map((name) => open(name, members, { role: 'leaf', interests })));
    const areInSync = (): Promise<void> =>
      eventually(() =>
        expect(
          tills.map((till) => till.status().sync),
          `day ${day}`,
        ).toEqual(['in sync', 'in sync']),
      );
    await areInSync();
    for (const till of tills) {
      await eventually(() => expect(till.map('products/cup').get('price')).toBe(7 + day));
      await eventually(() => expect(shop.stockOf(till, novelty).allowsShortfall).toBe(true));
      await shop.sell(till, [lineOf('cup'), lineOf('ticket')], 'till', now);
      // Tomorrow's ticket comes from a gift that tomorrow's member may not know.
      await shop.stockOf(till, 'ticket').reserve(1);
    }
    await eventually(() => expect(members.map((member) => countOf(member, prefix))).toEqual(names.map(() => 2)));
    await areInSync();

    if (day === DAYS.length - 1) {
      const sold = TILLS.length * DAYS.length;
      const booksOf = (store: Store): number[] => [
        countOf(store, 'sales/'),
        shop.stockOf(store, 'cup').get(),
        shop.stockOf(store, 'ticket').get(),
      ];
      const books = [2 * sold - TILLS.length, 24 - sold, 3 + 4 * DAYS.length - sold];
      await eventually(() => expect(members.map(booksOf)).toEqual([books, books, books]));
    }
    for (const member of members) await member.close();
    for (const till of tills) {
      // Tomorrow's member gets this order, and may never have heard of the product.
      await shop.sell(till, [lineOf(novelty)], 'till', now);
      await till.close();
    }
  }
});
