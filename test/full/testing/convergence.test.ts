/** `testConvergence` as an app's author uses it: with the app's own functions, and with useful failure reports. */
import { describe, expect, test } from 'vitest';
import { type AppStore, open } from '../../../src/index.ts';
import { type ConvergenceOptions, testConvergence, type TestStore } from '../../../src/testing/index.ts';
import { type ProfileName, PROFILES } from '../../../src/testing/core/profiles.ts';
import { runs, SEED } from '../../support/effort.ts';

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
    look: (store) => store.set('seat').size,
  },
  read: (store) => ({ seated: [...store.set<string>('seat')], booked: store.counter('booked').get() }),
} satisfies ConvergenceOptions<{ seated: string[]; booked: number }>;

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
    ['an asynchronous invariant', { actions, read, invariant: (async () => false) as never }],
    [
      'a read function that returns nothing',
      { actions, read: (store: TestStore) => store.register('none').get() as never, runs: 1 },
    ],
  ])('is refused: %s', (_what, options) => {
    expect(() => testConvergence(options)).toThrow(expect.objectContaining({ code: 'InvalidOption' }));
  });
});

describe('testConvergence', () => {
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
    },
  );

  test('a session misses no write while two parts of a new cluster first meet', () => {
    expect(() => testConvergence({ ...booking, profile: 'sessions', replicas: 4, runs: 1, seed: 484 })).not.toThrow();
  });
});
