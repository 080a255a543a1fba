/**
 * A shop, for `testApp`. Tickets are strict stocks, and goods allow a shortfall. The rules refuse Bob's large orders, so
 * their takes must return to the stock.
 */
import { refusedActions } from '../../../src/app/accounts/index.ts';
import { defineCollection, defineRules, defineSchema, stock } from '../../../src/app/collections/index.ts';
import type { AppAction, AppDevice, AppTestOptions } from '../../../src/testing/app/options.ts';
import { unlessMissing } from './unless-missing.ts';

const products = defineCollection('products', { name: '', left: stock() });
const orders = defineCollection('orders', { product: '', count: 0 });
const schema = defineSchema({ products, orders });

type Shop = typeof schema.collections;
type Device = AppDevice<Shop, undefined>;

const TICKETS = 12;
/** Nobody restocks, recounts or deletes the first, so the invariant knows its total. */
const PRODUCTS = ['ticket', 'voucher', 'teapot'];

const yes = (): true => true;
const rules = defineRules(schema, {
  products: { insert: yes, update: yes, delete: yes, restore: yes },
  orders: {
    insert: ({ user, after }) => user !== 'bob' || after.count < 3 || 'Bob may not order that many.',
    delete: yes,
  },
});

const anyStock = ({ collections, random }: Device, ids = PRODUCTS) =>
  collections.products.stock(random.pick(ids), 'left');

const order: AppAction<Shop, undefined> = ({ space, collections, random }) => {
  const [product, count] = [random.pick(PRODUCTS), random.between(1, 3)];
  return space.withStock(() => {
    collections.products.update(product, { left: { take: count } });
    collections.orders.insert({ product, count });
  });
};

const ACTIONS: Record<string, AppAction<Shop, undefined>> = {
  order,
  orderAgain: order,
  sell: ({ space, collections, random }) => {
    const [teapots, count] = [collections.products.stock('teapot', 'left'), random.between(1, 3)];
    if (!teapots.allowsShortfall) return undefined;
    return space.batch(() => {
      teapots.take(count, { hasHappened: true });
      collections.orders.insert({ product: 'teapot', count });
    });
  },
  take: (device) => anyStock(device, PRODUCTS.slice(1)).take(),
  restock: ({ collections, random }) =>
    unlessMissing(() =>
      collections.products.update(random.pick(PRODUCTS.slice(1)), { left: { add: random.between(1, 5) } }),
    ),
  recount: (device) => anyStock(device, PRODUCTS.slice(1)).recount(device.random.int(9)),
  reserve: (device) => anyStock(device).reserve(device.random.between(1, 4), { isStanding: device.random.chance(0.5) }),
  release: (device) => anyStock(device).release(),
  dismiss: ({ space }) => {
    const refused = refusedActions(space, schema);
    return Promise.all(refused.get().map(({ id }) => refused.dismiss(id)));
  },
};

/** Begins new generations of the stock, which offline sales then meet. */
const relist: AppAction<Shop, undefined> = ({ collections: { products }, random }) =>
  products.get('voucher') ? products.delete('voucher') : products.insert({ id: 'voucher', left: random.int(6) });

const SCRIPTS: AppTestOptions<Shop>['scripts'] = {
  take: ({ collections, random }) => collections.products.update('voucher', { left: { take: random.between(1, 4) } }),
};

export interface StockOptions
  extends Pick<AppTestOptions, 'tabs' | 'faults' | 'hasRedo' | 'space' | 'spaces' | 'members' | 'scenario'> {
  readonly hasRules?: boolean;
  readonly hasUndo?: boolean;
  readonly hasScripts?: boolean;
  /** With `deleted`, users also delete a product and list it again. */
  readonly stocks?: 'kept' | 'deleted';
}

export function stockApp({
  stocks,
  hasRules = true,
  hasUndo = true,
  hasScripts,
  ...options
}: StockOptions): AppTestOptions<Shop, undefined> {
  const isInDefaultSpace = (options.space ?? options.spaces) === undefined;
  return {
    ...options,
    collections: schema,
    rules: hasRules ? rules : undefined,
    users: { ann: {}, bob: {}, cat: isInDefaultSpace ? [{}, { read: [''] }] : {} },
    hasUndo,
    setup: ({ store, collections }) =>
      store.batch(() => {
        for (const id of PRODUCTS) collections.products.insert({ id, name: id, left: id === 'ticket' ? TICKETS : 6 });
        collections.products.stock('teapot', 'left').allowShortfall();
      }),
    actions: { ...ACTIONS, ...(stocks === 'deleted' && { relist }) },
    scripts: hasScripts ? SCRIPTS : undefined,
    invariant: ({ collections }) => {
      const all = collections.orders.query().get();
      const sold = all.reduce((sum, { product, count }) => sum + (product === 'ticket' ? count : 0), 0);
      const left = collections.products.get('ticket')?.left ?? 0;
      return sold + left === TICKETS || `${sold} tickets are sold, and ${left} are left`;
    },
  };
}
