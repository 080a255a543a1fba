/**
 * The store survives any arguments to its API. A call with invalid ones may throw or reject with a specific code, and
 * has no other effect. Methods are found by reflection, so new ones are covered automatically.
 */
import 'fake-indexeddb/auto';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { open as openPage } from '../../../../src/browser/index.ts';
import type { Store } from '../../../../src/index.ts';
import { runs } from '../../../support/effort.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** Those that end the store, by design, and what TypeScript keeps from programs. */
const LEFT_OUT = new Set(['close', 'leave', 'constructor', 'write']);

/** The names of all methods of `object`, those that it has from its classes included. */
function methodsOf(object: object): string[] {
  const names = new Set<string>();
  for (let at = object; at !== Object.prototype && at !== null; at = Object.getPrototypeOf(at) as object)
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(at)))
      if (typeof value === 'function' && !LEFT_OUT.has(name)) names.add(name);
  return [...names].sort();
}

const nonsense = fc.oneof(
  fc.constantFrom(undefined, null, Number.NaN, -1, 0.5, Number.POSITIVE_INFINITY, 2 ** 60, 0n, '', 'k', '\ud800', true),
  fc.constantFrom([], {}, () => {}, Symbol('x'), new Date(Number.NaN), new Uint8Array(5_000), new Map(), /x/),
  fc.anything({ maxDepth: 2, withBigInt: true, withDate: true, withMap: true, withSet: true, withTypedArray: true }),
  fc.record(
    {
      path: fc.anything(),
      author: fc.anything(),
      number: fc.anything(),
      body: fc.anything(),
      w: fc.anything(),
      r: fc.anything(),
      timeoutMs: fc.constantFrom(1, -1, 'x'),
      ttlMs: fc.anything(),
      since: fc.anything(),
      signal: fc.anything(),
      token: fc.anything(),
    },
    { requiredKeys: [] },
  ),
);

/** Calls whatever there is of `store` with nonsense; `others` are open beside it, and have to go on like it. */
async function tryAll(store: Store, others: readonly Store[]): Promise<void> {
  const failures: unknown[] = [];
  for (const each of [store, ...others]) each.on('error', (error) => failures.push(error));
  const subjects = {
    store,
    register: store.register('register'),
    counter: store.counter('counter'),
    set: store.set('set'),
    flag: store.flag('flag'),
    map: store.map('map'),
    list: store.list('list'),
    view: store.with({}),
    session: await store.session(),
    inspect: store.inspect(),
  };
  const calls = Object.entries(subjects).flatMap(([name, subject]) =>
    methodsOf(subject).map((method) => ({ name: `${name}.${method}`, subject, method })),
  );
  let count = 0;
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...calls), fc.array(nonsense, { maxLength: 4 }), async (call, given) => {
      try {
        const subject = call.subject as unknown as Record<string, (...given: unknown[]) => unknown>;
        const result = subject[call.method]?.(...given);
        void Promise.resolve(result).catch(() => {});
        // A page's stand-in for an agreed key, lease or queue has every method, and rejects if its name is invalid.
        void Promise.resolve((result as { return?: () => unknown } | undefined)?.return?.()).catch(() => {});
        // Any list of strings is a valid argument here, and a leaf refuses writes outside of what it holds.
        if (call.name === 'store.hold') await Promise.resolve(result).then(() => store.hold(['']));
      } catch {}
      const after = await store
        .register('after')
        .set(++count)
        .then(() => 'it goes on')
        .catch((error: unknown) => error);
      expect([call.name, after, failures]).toEqual([call.name, 'it goes on', []]);
    }),
    // A store that has failed fails for all that comes after.
    { numRuns: runs(1_000), endOnFailure: true },
  );
  for (const other of others) await expect.poll(() => other.register('after').get()).toBe(count);
}

test('a node survives any call with any arguments', async () => {
  const peer = await openStore({ storage: 'memory', alone: true, listen: { port: 0 } });
  const store = await openStore({ storage: 'memory', join: [peer.address as string] });
  await store.synced();
  await tryAll(store, [peer]);
});

test.each(['leads', 'follows'])('a tab that %s survives any call with any arguments', async (role) => {
  const tabs = [await openPage({ name: role }), await openPage({ name: role })] as const;
  for (const tab of tabs) later(() => tab.close());
  const [store, other] = role === 'leads' ? tabs : ([tabs[1], tabs[0]] as const);
  await tryAll(store, [other]);
});
