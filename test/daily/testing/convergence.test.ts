/** `testConvergence` as an app's author uses it: with the app's own functions, and with useful failure reports. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { collection, counter, defineCollection, set, stock } from '../../../src/app/collections/index.ts';
import { type AppStore, open } from '../../../src/index.ts';
import { type ConvergenceOptions, type Random, testConvergence, type TestStore } from '../../../src/testing/index.ts';
import { type ProfileName, PROFILES } from '../../../src/testing/core/profiles.ts';
import { isDefaultSeed, runs, SEED } from '../../support/effort.ts';

/** An app's own function. It was written for the store of `open`. */
const book = <W>(store: AppStore<W>, guest: string): W =>
  store.batch((batch) => {
    const seat = batch.set<string>('seat');
    if (seat.size > 0) return;
    seat.add(guest);
    // Inside a batch reads see what it has written.
    if (seat.has(guest)) batch.counter('booked').add(1);
  });

const booking = {
  actions: {
    book: (store, random) => book(store, random.pick(['ann', 'bob', 'eve'])),
  },
  read: (store) => ({ seated: [...store.set<string>('seat')], booked: store.counter('booked').get() }),
} satisfies ConvergenceOptions<{ seated: string[]; booked: number }>;

const orders = defineCollection(
  'orders',
  { item: '', lines: counter(), tags: set<string>() },
  { isOrdered: true, indexes: ['item'] },
);

const shop = {
  setup: (store: TestStore) => collection(store, orders).insert({ id: 'first', item: 'tea' }),
  actions: {
    order: (store: TestStore) =>
      store.batch(() => {
        const rows = collection(store, orders);
        const { id } = rows.insert({ item: 'cup' });
        rows.update(id, { lines: { add: 1 }, tags: ['new'] });
        expect(rows.get(id)).toEqual({ id, item: 'cup', lines: 1, tags: ['new'] });
      }),
    change: (store: TestStore, random: Random) => {
      const rows = collection(store, orders);
      const cups = rows.query({ where: { item: 'cup' } });
      const { length } = cups.get();
      if (length === 0) return;
      const { id } = random.pick(cups.get());
      if (random.chance(0.5)) return void rows.move(id, { after: null });
      rows.delete(id);
      expect(cups.get()).toHaveLength(length - 1);
    },
  },
  read: (store: TestStore) => collection(store, orders).query().get(),
};

const messageOf = (act: () => unknown): string => {
  try {
    act();
  } catch (error) {
    return (error as Error).message;
  }
  throw new Error('nothing was thrown');
};

describe('a vacuous test', () => {
  const actions = { add: (store: TestStore) => store.counter('n').add(1) };
  const read = (store: TestStore): number => store.counter('n').get();
  test.each([
    ['a misspelt option', { actions, read, invariants: () => false }],
    ['no runs', { actions, read, runs: 0 }],
    ['runs that are not a number', { actions, read, runs: Number.NaN }],
    ['a seed that is text', { actions, read, seed: '42' as never }],
    ['a seed that is a bigint', { actions, read, seed: 42n as never }],
    ['a misspelt profile', { actions, read, profile: 'partition' as never }],
    ['no function to read', { actions, read: undefined as never }],
    ['an action that is not a function', { actions: { add: 3 as never }, read }],
    ['an asynchronous set-up', { actions, read, setup: async () => {} }],
    ['a set-up that is not a function', { actions, read, setup: {} as never }],
    ['an asynchronous invariant', { actions, read, invariant: (async () => false) as never }],
    [
      'a read function that returns nothing',
      { actions, read: (store: TestStore) => store.register('none').get() as never, runs: 1 },
    ],
  ])('is refused: %s', (_what, options) => {
    expect(() => testConvergence(options)).toThrow(expect.objectContaining({ code: 'InvalidOption' }));
  });
});

describe('a shop that gets deliveries of 5', () => {
  const sell = (store: TestStore): void => {
    if (store.counter('teapots').get() > 0) store.counter('teapots').subtract(1);
  };

  test('oversells with a counter, within the default runs of any seed', () => {
    for (let i = 0; i < runs(2); i++) {
      const attempt = (): unknown =>
        testConvergence({
          actions: { deliver: (store) => store.counter('teapots').add(5), sell },
          read: (store) => store.counter('teapots').get(),
          invariant: (left) => left >= 0 || 'Oversold',
          seed: SEED + 1_000 * i,
        });
      expect(attempt).toThrow('Oversold');
    }
  });

  test('does not oversell with a stock', () => {
    const { idleActions } = testConvergence({
      actions: {
        deliver: (store) => store.batch(() => [store.stock('teapots').add(5), store.counter('left').add(5)]),
        sell: (store) =>
          store.stock('teapots').share > 0 &&
          store.batch(() => [store.stock('teapots').take(1), store.counter('left').subtract(1)]),
      },
      read: (store) => ({ stock: store.stock('teapots').get(), left: store.counter('left').get() }),
      invariant: ({ stock, left }) => stock === left,
      seed: SEED,
      runs: runs(30),
    });
    expect(idleActions).toEqual([]);
  });

  const sales: ConvergenceOptions<{ left: number; sold: number }> = {
    setup: (store) => store.stock('teapots').add(9),
    actions: {
      sell: (store) => store.withStock(() => [store.counter('sold').add(1), store.stock('teapots').take()]),
    },
    read: (store) => ({ left: store.stock('teapots').get(), sold: store.counter('sold').get() }),
  };

  // A disk can destroy the only copy of one record of a sale, so the two amounts may differ.
  test('runs a sale with withStock in the profile rot, and all replicas agree', () => {
    const { idleActions } = testConvergence({ ...sales, profile: 'rot', seed: SEED, runs: runs(2) });
    if (isDefaultSeed) expect(idleActions).toEqual([]);
  });

  test.each(Object.keys(PROFILES).filter((name) => !name.startsWith('aged') && name !== 'rot') as ProfileName[])(
    'runs a sale with withStock in the profile %s, and no order lacks its take',
    (profile) => {
      const { idleActions } = testConvergence({
        ...sales,
        // A disk that is rolled back or cloned can overdraw.
        invariant: ({ left, sold }) =>
          left + sold === 9 || (left === 0 && sold > 9 && 'restore' in PROFILES[profile].does),
        profile,
        seed: SEED,
        runs: runs(2),
      });
      if (isDefaultSeed) expect(idleActions).toEqual([]);
    },
  );

  test('sells from the shares that members have evened out', () => {
    const products = defineCollection('products', { left: stock() });
    const sellers = new Set<string>();
    let mostSellers = 0;
    testConvergence({
      setup(store) {
        sellers.clear();
        void collection(store, products).insert({ id: 'pot', left: 9 });
      },
      actions: {
        sell(store) {
          const { share, holder } = collection(store, products).stock('pot', 'left');
          if (share === 0) return;
          mostSellers = Math.max(mostSellers, sellers.add(holder).size);
          store.batch(() => [
            collection(store, products).update('pot', { left: { take: 1 } }),
            store.counter('sold').add(1),
          ]);
        },
      },
      read: (store) => store.counter('sold').get() + (collection(store, products).get('pot')?.left ?? 0),
      invariant: (total) => total === 9,
      seed: SEED,
      runs: runs(10),
    });
    if (isDefaultSeed) expect(mostSellers).toBeGreaterThan(1);
  });
});

describe('testConvergence', () => {
  test('runs collections, and every replica has the set-up before its first action', () => {
    const look = (store: TestStore): void => {
      expect(collection(store, orders).get('first')).toMatchObject({ item: 'tea' });
      store.counter('looks').add(1);
    };
    const report = testConvergence({ ...shop, actions: { ...shop.actions, look }, runs: 20, seed: SEED });
    expect(report).toEqual({ runs: 20, seed: SEED, idleActions: [] });
  });

  test('finishes the set-up on links so slow that a message is always under way', () => {
    expect(testConvergence({ ...shop, profile: 'slow', seed: 12, runs: 1 })).toMatchObject({ runs: 1 });
  });

  test('repeats a failure with the same generated ids', () => {
    const fail = (): unknown => testConvergence({ ...shop, invariant: (rows) => rows.length < 3, seed: 1 });
    const message = messageOf(fail);
    expect(message).toMatch(
      /A runs the set-up.+\n {2}1\. \w does "order".+\n {2}2\. \w does "order".+\n {2}All faults/,
    );
    expect(messageOf(fail)).toBe(message);
  });

  test('reports the actions that never wrote anything', () => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const { idleActions } = testConvergence({
      actions: {
        ...booking.actions,
        refund: (store) => store.counter('paid').get() > 0 && store.counter('paid').subtract(1),
        cancel: (store) => store.set('seat').remove('nobody'),
      },
      read: booking.read,
      runs: 10,
      seed: SEED,
    });
    expect(idleActions).toEqual(['refund', 'cancel']);
    expect(warn.mock.calls).toEqual([[expect.stringContaining('"refund", "cancel" wrote nothing in 10 runs')]]);
  });

  test('accepts the functions that an app uses with its store, including batches', async () => {
    const store = await open({ storage: 'memory' });
    await book(store, 'ann');
    await book(store.with({ w: 1 }), 'bob');
    expect(booking.read(store)).toEqual({ seated: ['ann'], booked: 1 });
    await store.close();
    expect(testConvergence({ ...booking, runs: 20, seed: SEED }).runs).toBe(20);
  });

  test('applies a batch atomically', () => {
    const half = (store: AppStore): unknown =>
      store.batch(() => {
        store.counter('half').add(1);
        throw new Error('no');
      });
    testConvergence({
      actions: { half: (store) => expect(() => half(store)).toThrow('no'), whole: (store) => book(store, 'ann') },
      read: (store) => ({
        half: store.has('half'),
        seated: store.set('seat').size,
        booked: store.counter('booked').get(),
      }),
      invariant: ({ half, seated, booked }) => !half && seated <= booked,
      runs: 20,
      seed: SEED,
    });
  });

  test('reports a failure with only the necessary steps, reproducibly', () => {
    const fail = (): unknown =>
      testConvergence({ ...booking, invariant: ({ seated }) => seated.length <= 1 || 'two on one seat', seed: 1 });
    const message = messageOf(fail);
    expect(message.split('\n')).toEqual([
      expect.stringMatching(/^two on one seat: all replicas read .+ \(seed \d+\)$/),
      expect.stringMatching(/^ {2}1\. [ABC] does "book", which writes set seat "\w+", counter booked$/),
      expect.stringMatching(/^ {2}2\. [ABC] does "book", which writes set seat "\w+", counter booked$/),
      '  All faults end and all nodes are connected.',
      expect.stringMatching(/^To reproduce: testConvergence\(\{ seed: \d+, runs: 1, … \}\)$/),
    ]);
    expect(messageOf(fail)).toBe(message);
    const seed = Number(/seed: (\d+)/.exec(message)?.[1]);
    const again = { ...booking, invariant: ({ seated }: { seated: string[] }) => seated.length <= 1, seed, runs: 1 };
    expect(messageOf(() => testConvergence(again))).toContain('all replicas read');
  });

  test("adds the same report to an error that the app's functions throw", () => {
    const error = new TypeError('no seat left');
    const invariant = ({ seated }: { seated: string[] }): undefined => {
      if (seated.length > 1) throw error;
    };
    expect(() => testConvergence({ ...booking, invariant, seed: 1 })).toThrow(error);
    expect(error.message.split('\n')).toEqual([
      expect.stringMatching(/^no seat left \(seed \d+\)$/),
      expect.stringMatching(/^ {2}1\. [ABC] does "book"/),
      expect.stringMatching(/^ {2}2\. [ABC] does "book"/),
      '  All faults end and all nodes are connected.',
      expect.stringMatching(/^To reproduce: /),
    ]);
    expect(error.stack).toContain(error.message);
  });

  test('reports a failure that depends on randomness outside the simulator', () => {
    let runs = 0;
    const message = messageOf(() =>
      testConvergence({ ...booking, invariant: () => ++runs !== 3 || 'the third run is unlucky', seed: 1 }),
    );
    expect(message).toContain('the third run is unlucky');
    expect(message).toContain('It did not fail again');
  });

  test('refuses a write that an action makes after an await', async () => {
    const late: Promise<unknown>[] = [];
    const buy = async (store: AppStore): Promise<void> => {
      await store.counter('a').add(1);
      await store.counter('b').add(1);
    };
    testConvergence({ actions: { buy: (store) => late.push(buy(store)) }, read: () => null, runs: 1, seed: 1 });
    expect(late).not.toEqual([]);
    for (const each of late) {
      await expect(each).rejects.toThrow(expect.objectContaining({ code: 'InvalidOption' }));
    }
  });

  test.each(Object.keys(PROFILES) as ProfileName[])(
    'passes a correct app under any disk and membership faults: %s',
    (profile) => {
      for (const replicas of [1, 3, 4]) testConvergence({ ...booking, profile, replicas, runs: runs(4), seed: SEED });
      testConvergence({ ...shop, profile, runs: runs(1), seed: SEED });
    },
  );

  test('a session misses no write while two parts of a new cluster first meet', () => {
    expect(() => testConvergence({ ...booking, profile: 'sessions', replicas: 4, runs: 1, seed: 484 })).not.toThrow();
  });
});
