/**
 * The writes of test/daily/e2e/processes/upgrade.test.ts. Each type has a first write, and a later change or delete that
 * mostly runs on another node, each with its expected result. Every write has its own key, and runs in a session that
 * has seen the earlier writes. The final state is therefore known exactly.
 */
import type { Session, Store, Write } from '../../../src/index.ts';

export interface Writer {
  readonly session: Session;
  readonly store: Store;
  readonly demand: { readonly w: 'quorum'; readonly timeoutMs: number };
}

export interface Kind {
  readonly first: (writer: Writer, key: string) => Write;
  readonly second: (writer: Writer, key: string) => Write;
  /** The expected values by type. Empty if the key must not exist. */
  readonly afterFirst: Readonly<Record<string, unknown>>;
  readonly afterSecond: Readonly<Record<string, unknown>>;
}

const DAY_MS = 86_400_000;
const OFF = { wins: 'off' } as const;

const once = ({ store, demand }: Writer, key: string): Write =>
  store
    .with({ ...demand, operationId: `once ${key}` })
    .counter(key)
    .add(1);

export const KINDS = {
  register: {
    first: ({ session }, key) => session.register(key).set('first'),
    second: ({ session }, key) => session.register(key).set({ changed: [1, 2.5, null] }),
    afterFirst: { register: 'first' },
    afterSecond: { register: { changed: [1, 2.5, null] } },
  },
  deleted: {
    first: ({ session }, key) => session.register(key).set('to be deleted'),
    second: ({ session }, key) => session.delete(key),
    afterFirst: { register: 'to be deleted' },
    afterSecond: {},
  },
  counter: {
    first: ({ session }, key) => session.counter(key).add(5),
    second: ({ session }, key) => session.counter(key).subtract(7),
    afterFirst: { counter: 5 },
    afterSecond: { counter: -2 },
  },
  reset: {
    first: ({ session }, key) => session.counter(key).add(5),
    second: ({ session }, key) => session.counter(key).reset(),
    afterFirst: { counter: 5 },
    afterSecond: {},
  },
  once: { first: once, second: once, afterFirst: { counter: 1 }, afterSecond: { counter: 1 } },
  flag: {
    first: ({ session }, key) => session.flag(key).enable(),
    second: ({ session }, key) => session.flag(key).disable(),
    afterFirst: { flag: true },
    afterSecond: {},
  },
  'flag, disable wins': {
    first: ({ session }, key) => session.flag(key, OFF).enable(),
    second: ({ session }, key) => session.flag(key, OFF).disable(),
    afterFirst: { 'flag-disable-wins': true },
    afterSecond: {},
  },
  set: {
    first: ({ session }, key) =>
      session.batch(() => {
        session.set(key).add('stays');
        session.set(key).add('goes');
      }),
    second: ({ session }, key) => session.set(key).remove('goes'),
    afterFirst: { set: ['goes', 'stays'] },
    afterSecond: { set: ['stays'] },
  },
  'set, remove wins': {
    first: ({ session }, key) =>
      session.batch(() => {
        session.set(key, OFF).add(1);
        session.set(key, OFF).add(2);
      }),
    second: ({ session }, key) => session.set(key, OFF).remove(1),
    afterFirst: { 'set-remove-wins': [1, 2] },
    afterSecond: { 'set-remove-wins': [2] },
  },
  map: {
    first: ({ session }, key) =>
      session.batch(() => {
        const map = session.map(key);
        map.set('name', 'Ann');
        map.field('logins').counter().add(3);
        map.field('address').map().set('city', 'Vienna');
      }),
    second: ({ session }, key) => session.map(key).delete('address'),
    afterFirst: { map: { address: { city: 'Vienna' }, logins: 3, name: 'Ann' } },
    afterSecond: { map: { logins: 3, name: 'Ann' } },
  },
  'a long time to live': {
    first: ({ session }, key) => session.register(key).set('until tomorrow', { ttlMs: DAY_MS }),
    second: ({ session }, key) => session.register(key).set('for ever'),
    afterFirst: { register: 'until tomorrow' },
    afterSecond: { register: 'for ever' },
  },
  'a short time to live': {
    first: ({ session }, key) => session.register(key).set('for ever'),
    second: ({ session }, key) => session.register(key).set('gone at once', { ttlMs: 1 }),
    afterFirst: { register: 'for ever' },
    afterSecond: {},
  },
} as const satisfies Record<string, Kind>;

export type KindName = keyof typeof KINDS;
export const KIND_NAMES = Object.keys(KINDS) as KindName[];
