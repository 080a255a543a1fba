/**
 * Tests an app's rule that only one guest can book a seat.
 *
 * Each replica checks that the seat is free before booking it. Two disconnected replicas both find it free, so the seat
 * has two guests after they sync. `testConvergence` finds this bug and prints the steps that cause it.
 *
 *     npx tsx examples/04-test-convergence.ts
 */
import type { AppStore } from 'hearsay';
import { testConvergence } from 'hearsay/testing';

const guests = ['ann', 'bob', 'eve'];

/** The app's code. `AppStore` accepts both a real store and a simulated one. */
function book<W>(store: AppStore<W>, guest: string): W {
  return store.batch(() => {
    const seat = store.set<string>('seat 12');
    if (seat.size === 0) seat.add(guest);
  });
}

try {
  testConvergence({
    actions: { book: (store, random) => book(store, random.pick(guests)) },
    read: (store) => [...store.set<string>('seat 12')],
    invariant: (seated) => seated.length <= 1 || `${seated.join(' and ')} sit on one seat`,
    seed: 1,
  });
  console.log('nothing found');
} catch (error) {
  // The message lists the actions and syncs, and the seed that reproduces them.
  console.log((error as Error).message);
}

// A register has one winner. `conflicts()` also returns the losers, so the app can notify them.
const { runs } = testConvergence({
  actions: {
    book: (store, random) => {
      const seat = store.register<string>('seat 12');
      if (seat.get() === undefined) seat.set(random.pick(guests));
    },
  },
  read: (store) => store.register<string>('seat 12').get() ?? null,
  seed: 1,
  runs: 50,
});
console.log(`one guest on the seat, in each of ${runs} histories`);
