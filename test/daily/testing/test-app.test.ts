/** `testApp` as a tool: its options, its reports, and what it leaves behind. app-laws.test.ts uses it on hearsay. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, expectTypeOf, test, vi } from 'vitest';
import { counter, defineCollection, defineRules, defineSchema } from '../../../src/app/collections/index.ts';
import { latest } from '../../../src/platform/system/row-ids.ts';
import { undoHistory } from '../../../src/app/live/index.ts';
import type { HearsayError, Space } from '../../../src/index.ts';
import { positions } from '../../../src/api/writes/positions.ts';
import { type AppTestOptions, testApp } from '../../../src/testing/index.ts';

const guests = defineCollection('guests', { seat: 0, visits: counter() }, { isOrdered: true });
type Options = AppTestOptions<{ guests: typeof guests }>;

const tally: Options = {
  collections: { guests },
  users: { ann: {}, bob: {} },
  actions: { count: ({ store }) => store.counter('count').add(1) },
  seed: 1,
  runs: 1,
  steps: 10,
};

/** Two users can take the one seat while they cannot see each other. */
const booking: Options = {
  ...tally,
  steps: 20,
  runs: 10,
  actions: {
    book: ({ collections }) => collections.guests.query().get().length > 0 || collections.guests.insert({ seat: 1 }),
  },
  invariant: ({ collections }) => collections.guests.query().get().length < 2 || 'two guests have one seat',
};

const failureOf = (options: Options): Promise<HearsayError> =>
  testApp(options).then(
    () => expect.unreachable('The test passed.'),
    (error: HearsayError) => error,
  );

describe('a run', () => {
  test('passes a correct app, and counts the faults that it met', async () => {
    const { runs, seed, counts } = await testApp({
      ...tally,
      steps: 150,
      users: { ann: {}, bob: [{}, { read: [''] }] },
    });
    expect([runs, seed]).toEqual([1, 1]);
    for (const name of ['batches accepted', 'times offline', 'crashes', 'changes of rights', 'errors NotPermitted'])
      expect(counts[name], name).toBeGreaterThan(0);
  });

  test('gives the app the same time, randomness and ids for the same seed', async () => {
    const observe = async (seed: number): Promise<unknown[]> => {
      const seen: unknown[] = [];
      const look: Options['actions'][string] = async ({ collections }) => {
        await delay(Math.random() * 100);
        seen.push(new Date(), performance.now(), crypto.randomUUID(), randomBytes(4));
        seen.push(await new Blob(['a']).text(), collections.guests.insert({}).id, positions.between(null, null));
      };
      await testApp({ ...tally, seed, members: 2, actions: { look } });
      return seen;
    };
    const first = await observe(1);
    expect(first.length).toBeGreaterThan(0);
    expect(await observe(1)).toEqual(first);
    expect(await observe(2)).not.toEqual(first);
  });

  test('takes a schema for its collections', async () => {
    const schema = defineSchema({ guests, name: { key: 'name' } });
    const { counts } = await testApp({
      collections: schema,
      rules: defineRules(schema, { guests: { insert: () => true }, name: () => true }),
      users: { ann: {} },
      actions: {
        book: ({ collections }) => {
          expectTypeOf<keyof typeof collections>().toEqualTypeOf<'guests'>();
          return collections.guests.insert({ seat: 1 });
        },
        count: ({ store }) => store.counter('count').add(1),
      },
      seed: 1,
      runs: 1,
      steps: 20,
    });
    expect(Math.min(counts['batches accepted'] ?? 0, counts['batches refused'] ?? 0)).toBeGreaterThan(0);
  });

  test('types the collections and the state of each version', async () => {
    await testApp({
      collections: { guests },
      users: { ann: {} },
      start: async () => ({ draft: '' }),
      actions: {
        add: ({ collections, state }) => {
          expectTypeOf(state).toEqualTypeOf<{ draft: string }>();
          expectTypeOf(collections.guests.get('a')?.seat).toEqualTypeOf<number | undefined>();
        },
      },
      previous: {
        collections: { guests: defineCollection('guests', { name: '' }) },
        actions: { add: ({ collections }) => collections.guests.insert({ name: 'Eve' }) },
      },
      seed: 1,
      runs: 1,
      steps: 3,
    });
  });
});

describe('several spaces', () => {
  const teams: Options = {
    ...tally,
    spaces: { red: { ann: 'write', bob: ['write', null] }, blue: { ann: ['write', 'read', null], bob: 'write' } },
    actions: { add: ({ space }) => space.counter('n').add(1) },
  };

  test('are closed, lost and signed out of, in the same way for the same seed', async () => {
    const { counts } = await testApp({ ...teams, seed: 4, runs: 2, steps: 40 });
    for (const name of [
      'spaces closed with unsent writes',
      'spaces lost while open',
      'spaces lost while closed',
      'sign-outs',
    ])
      expect(counts[name], name).toBeGreaterThan(0);
    expect((await testApp({ ...teams, seed: 4, runs: 2, steps: 40 })).counts).toEqual(counts);
  });

  test('each get their own setup, state and invariant', async () => {
    const nameOf = (space: object): string => (space as Space).name;
    const { message } = await failureOf({
      ...teams,
      replay: [1, 2, 3, 4],
      setup: ({ store }) => store.register('name').set(nameOf(store)),
      start: ({ space }) => nameOf(space),
      actions: { look: ({ space, state }) => expect(state).toBe(nameOf(space)) },
      invariant: ({ store }) => store.register('name').get() === 'red' || 'it is not red',
    });
    expect(message).toMatch(/^The invariant does not hold in blue: it is not red/);
  });

  test('end an undo history when its handle is closed', async () => {
    const error = vi.spyOn(console, 'error');
    const reopen: Options['actions'][string] = async ({ store, space }) => {
      const other = await store.space((space as Space).name);
      const history = undoHistory(other);
      other.counter('n').add(1);
      await other.close();
      space.counter('n').add(1);
      expect(history.canUndo.get()).toBe(false);
    };
    const { counts } = await testApp({
      ...teams,
      users: { ann: {} },
      spaces: { red: { ann: 'write' } },
      actions: { reopen },
    });
    expect(counts['batches accepted']).toBeGreaterThan(1);
    expect(error).not.toHaveBeenCalled();
    error.mockRestore();
  });
});

describe('a failure', () => {
  test('has a shrunk trace, which the printed options replay', async () => {
    const { code, message, facts } = await failureOf(booking);
    const { seed, replay } = facts as { seed: number; replay: number[] };
    expect([code, facts['violation']]).toEqual(['InvariantViolated', 'Invariant']);
    expect(replay.length).toBeLessThanOrEqual(3);
    expect(message).toMatch(/^The invariant does not hold: two guests have one seat\n/);
    expect(message).toMatch(/ann: book\n.*batch \d of ann: inserts guests\/\w+, seat = 1/);
    expect(message).toContain(`pass { seed: ${seed}, runs: 1, replay: [${replay.join(', ')}] }`);
    expect((await failureOf({ ...booking, seed, runs: 1, replay })).message).toBe(message);
  });

  const cause = new TypeError('no such guest');
  const fail = (): never => {
    throw cause;
  };

  test.each<[string, Partial<Options>]>([
    ['The action `fail` of', { actions: { fail: async () => delay(5).then(fail) } }],
    ['A task', { actions: { later: () => setTimeout(fail, 5) } }],
    ['`start`', { start: fail }],
    ['`setup`', { setup: fail }],
    ['`invariant`', { invariant: fail }],
  ])('names the code that threw: %s', async (who, options) => {
    const error = await failureOf({ ...tally, steps: 3, ...options });
    expect([error.facts['violation'], error.cause]).toEqual(['Threw', cause]);
    expect(error.message).toMatch(new RegExp(`^${who}.* threw TypeError: no such guest`));
  });

  test('names an action that never finishes', async () => {
    const error = await failureOf({
      ...tally,
      users: { ann: {} },
      replay: [1, 2, 3],
      actions: { hang: () => new Promise(() => {}) },
    });
    expect(error.message).toMatch(/^The action `hang` of ann has not finished/);
  });

  test('reports lost work that the app had shown as saved', async () => {
    const actions: Options['actions'] = {
      forget: ({ expectSaved }) => expectSaved('the draft', (member) => member.register('draft').get() !== undefined),
    };
    const { message, facts } = await failureOf({ ...tally, steps: 3, actions });
    expect(facts['violation']).toBe('Law5');
    expect(message).toMatch(/The app told \w+ that the draft was saved, but it is lost/);
  });

  test('reports an app whose writes are all forbidden, because it tests nothing', async () => {
    const error = await failureOf({ ...tally, steps: 200, users: { ann: { read: [''] } } });
    expect([error.code, error.message]).toEqual(['InvalidOption', expect.stringContaining('nothing was tested')]);
  });
});

describe('the process', () => {
  const globals = (): unknown[] => [
    ...[setTimeout, clearTimeout, setInterval, setImmediate, delay, randomBytes, Date, Date.now, Math.random],
    ...[performance, crypto, crypto.subtle, Blob.prototype, AbortSignal].map(Object.getOwnPropertyDescriptors),
    positions,
    { ...latest },
  ];

  test('gets its globals back, also after a failure and from calls that overlap', async () => {
    const before = globals();
    await Promise.all([testApp(tally), failureOf({ ...tally, steps: 1, invariant: () => false }), testApp(tally)]);
    expect(globals()).toEqual(before);
    expect(positions).toBe(before.at(-2));
  });

  test('keeps real time outside the simulation while it runs', async () => {
    const beforeMs = Date.now();
    let report: Promise<unknown> | undefined;
    await new Promise((start) => void (report = testApp({ ...tally, start })));
    expect(Math.abs(new Date().getTime() - beforeMs)).toBeLessThan(3_600_000);
    await report;
  });

  test('may have fake timers', async () => {
    vi.useFakeTimers();
    try {
      expect((await testApp(tally)).counts['batches accepted']).toBeGreaterThan(0);
    } finally {
      vi.useRealTimers();
    }
  });

  test('may run under node:test, and exits by itself', async () => {
    const file = fileURLToPath(new URL('../../support/test-app/app-node-test.ts', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', '--test-reporter=tap', file]);
    expect(stdout).toMatch(/# pass 2\n# fail 0/);
  });
});

test.each<[object, string]>([
  [{ scenario: 'members', members: 1, users: { ann: {}, bob: {} } }, 'a member for each user'],
  [{ scenario: 'members', tabs: 2 }, 'has no devices'],
  [{ user: {} }, 'testApp has no option user.'],
  [{ collections: [guests] }, 'needs `collections`'],
  [{ collections: { guests: {} } }, 'needs `collections`'],
  [{ actions: {} }, 'at least one action'],
  [{ actions: { add: 1 } }, 'The action `add` must be a function.'],
  [{ users: ['ann'] }, 'needs 1 to 8 `users`'],
  [{ users: { ann: [] } }, 'rights of ann is empty'],
  [{ users: { ann: { wirte: [''] } } }, 'The rights of ann are invalid.'],
  [{ users: { ann: { write: [''] } }, space: 'team:7' }, 'need `spaces`'],
  [{ space: '' }, '`space` is invalid.'],
  [{ spaces: ['red'] }, '`spaces` takes 1 to 8 spaces'],
  [{ spaces: { '': {} } }, '`spaces` has an invalid name.'],
  [{ spaces: { red: { eve: 'write' } } }, 'lists eve, who is not one of the `users`'],
  [{ spaces: { red: { ann: 'admin' } } }, 'A right of ann in red is invalid.'],
  [{ spaces: { red: { ann: [] } } }, 'rights of ann in red is empty'],
  [{ spaces: { red: {} }, space: 'red' }, 'either `space` or `spaces`'],
  [
    { spaces: { red: {} }, users: { ann: { spaces: [{ name: 'red', mode: 'read' }] } } },
    'The token of ann lists spaces.',
  ],
  [{ rules: ['no'] }, '`rules` is invalid.'],
  [{ previous: { collections: {}, actions: {} } }, '`previous` needs at least one action.'],
  [{ invariant: true }, '`invariant` must be a function.'],
  [{ runs: 0 }, '`runs` takes integers from 1'],
  [{ tabs: 0 }, '`tabs` takes integers from 1 to 4.'],
  [{ hasRedo: true, hasUndo: false }, '`hasRedo` needs `hasUndo`.'],
  [{ faults: ['fire'] }, '`faults` takes a list'],
  [{ faults: ['storage'] }, 'The fault `storage` needs `tabs`.'],
  [{ faults: ['deletedSpace'] }, 'The fault `deletedSpace` needs `spaces`.'],
  [{ members: 6 }, '`members` takes integers from 1 to 5.'],
  [{ replay: [11] }, '`replay` takes integers from 1 to 10.'],
  [{ replay: [1], seed: undefined }, '`replay` needs the `seed`'],
])('the options %j are refused', async (options, text) => {
  const { code, message } = await failureOf({ ...tally, ...options });
  expect([code, message]).toEqual(['InvalidOption', expect.stringContaining(text)]);
});
