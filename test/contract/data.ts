/** The contract of the data API. A client's reads are asynchronous and a store's are not, so each is awaited. */
import { expect } from 'vitest';
import { expiringKey } from '../../src/app/expiry/index.ts';
import { eventually } from '../support/eventually.ts';
import { all, awaited, bothRead, type Feature, failureOf, NEEDS_REPLICA, type Scene } from './feature.ts';

const keysOf = async ({ local, remote, p }: Scene, options = {}): Promise<string[]> =>
  local ? [...local.keys(p, options)] : (await all(remote.keys(p, options))).map(({ key }) => key);

export const DATA: readonly Feature[] = [
  {
    name: 'Registers',
    async check(scene) {
      const { here, witness, p } = scene;
      const value = { text: 'té/🍵', big: 2n ** 70n, when: new Date(5), bytes: Uint8Array.of(0, 255), none: null };
      await here.register(`${p}a/../b`).set(value);
      expect(await Promise.resolve(here.register(`${p}a/../b`).get())).toEqual(value);
      await bothRead(scene, (space) => space.register(`${p}a/../b`).get(), value);
      await witness.register(`${p}a/../b`).set(2);
      await bothRead(scene, (space) => space.register(`${p}a/../b`).conflicts(), [2]);
      await here.register(`${p}a/../b`).delete();
      await bothRead(scene, (space) => space.register(`${p}a/../b`).get(), undefined);
      expect(await failureOf(() => here.register(p).set((() => {}) as never))).toBe('InvalidValue');
      expect(await failureOf(() => here.register('k'.repeat(5_000)).set(1))).toBe('PathTooLong');
    },
  },
  {
    name: 'Counters and flags',
    async check(scene) {
      const { here, witness, p } = scene;
      await Promise.all([here.counter(p).add(5), witness.counter(p).subtract(2), here.flag(p).enable()]);
      await bothRead(scene, (space) => awaited(space.counter(p).get(), space.flag(p).get()), [3, true]);
      await Promise.all([here.counter(p).reset(), here.flag(p).disable()]);
      await bothRead(scene, (space) => awaited(space.counter(p).exact(), space.flag(p).get()), [0n, false]);
    },
  },
  {
    name: '[Expiring keys](../apps/EXPIRY.md)',
    gaps: [NEEDS_REPLICA],
    async check(scene) {
      const { here, witness, p, place } = scene;
      const key = expiringKey(here, p);
      await key.counter().add(2);
      await bothRead(scene, (space) => space.counter(p).get(), 2);
      // These members have rules, so a leaf may set no deadline.
      await (place.kind === 'member' ? key : expiringKey(witness, p)).expire(1);
      await bothRead(scene, (space) => expiringKey(space, p).has(), false);
      await key.counter().add(1);
      await bothRead(scene, (space) => expiringKey(space, p).counter().get(), 1);
      // Plain handles honour a deadline too.
      await expiringKey(witness, p).expire(1);
      await bothRead(scene, (space) => space.counter(p).get(), 0);
      await here.counter(p).add(3);
      await bothRead(scene, (space) => space.counter(p).get(), 3);
    },
  },
  {
    name: 'Stock',
    async check(scene) {
      const { here, witness, p } = scene;
      await witness.stock(p).add(4);
      await bothRead(scene, (space) => space.stock(p).get(), 4);
      await here.stock(p).take(3);
      expect(await failureOf(() => here.stock(p).take(2))).toBe('SoldOut');
      await here.stock(p).add(2);
      await bothRead(scene, (space) => space.stock(p).get(), 3);
      await witness.stock(p).take(3);
      await bothRead(scene, (space) => space.stock(p).get(), 0);
    },
  },
  {
    name: 'Sets',
    async check(scene) {
      const { here, witness, p } = scene;
      await Promise.all([here.set(p).add('a'), here.set(p).add('b'), witness.set(p).add('c')]);
      await here.set(p).remove('a');
      await bothRead(scene, (space) => all(space.set(p).values()), ['b', 'c']);
      await here.set(p).clear();
      await bothRead(scene, (space) => space.set(p).has('c'), false);
    },
  },
  {
    name: 'Maps',
    async check(scene) {
      const { here, witness, p } = scene;
      await Promise.all([here.map(p).set('title', 'Tea'), witness.map(p).set('done', true)]);
      await here.map(p).field('stats').map().field('votes').counter().add(2);
      await bothRead(scene, (space) => space.map(p).toObject(), { title: 'Tea', done: true, stats: { votes: 2 } });
      await here.map(p).delete('stats');
      await bothRead(scene, (space) => space.map(p).toObject(), { title: 'Tea', done: true });
    },
  },
  {
    name: 'Lists',
    async check({ here, remote, witness, p }) {
      for (const value of 'abc') await here.list(p).push(value);
      await here.list(p).insert(1, 'x');
      await here.list(p).move(0, 3);
      await here.list(p).delete(1);
      expect(remote ? await remote.list(p).get() : [...here.list(p)]).toEqual(['x', 'c', 'a']);
      await eventually(() => expect([...witness.list(p)]).toEqual(['x', 'c', 'a']));
    },
  },
  {
    name: 'Listing and deleting keys',
    async check(scene) {
      const { here, remote, witness, p } = scene;
      for (const name of 'cab') await here.register(p + name).set(name);
      await here.counter(`${p}b`).add(1);
      await (remote ? remote.key(`${p}b`).delete() : here.delete(`${p}b`));
      expect(await keysOf(scene)).toEqual([`${p}a`, `${p}c`]);
      expect(await keysOf(scene, { reverse: true, limit: 1 })).toEqual([`${p}c`]);
      expect(await keysOf(scene, { until: `${p}c` })).toEqual([`${p}a`]);
      expect(await keysOf(scene, { until: `${p}a`, reverse: true })).toEqual([`${p}c`]);
      expect(await keysOf(scene, { after: `${p}c`, until: `${p}a` })).toEqual([]);
      const values = remote
        ? (await all(remote.keys(p, { hasValues: true }))).map(({ value }) => value)
        : Array.from(here.scan(p), ({ value }) => value());
      expect(values).toEqual(['a', 'c']);
      await eventually(() => expect([...witness.keys(p)]).toEqual([`${p}a`, `${p}c`]));
    },
  },
  {
    name: 'Batches',
    async check(scene) {
      const { here, remote, p } = scene;
      const write = (amount: number, key: string): unknown =>
        remote?.batch([
          { key: p, type: 'counter', op: 'add', amount },
          { key, op: 'set', value: 1 },
        ]) ?? here.batch(() => [here.counter(p).add(amount), here.register(key).set(here.counter(p).get())]);
      await write(1, p);
      const failing = (): unknown => write(5, p + 'k'.repeat(5_000));
      expect(await failureOf(failing)).toBe('PathTooLong');
      await bothRead(scene, (space) => awaited(space.register(p).get(), space.counter(p).get()), [1, 1]);
    },
  },
  {
    name: 'Watches',
    async check({ here, witness, p }) {
      const next = async (since: string, isLast: (item: Record<string, unknown>) => boolean) => {
        const items: Record<string, unknown>[] = [];
        for await (const item of here.watch(p, { since })) {
          if (items.push({ ...item }) && isLast({ ...item })) break;
        }
        return items;
      };
      await here.register(`${p}a`).set(1);
      const listed = await next('start', ({ type, event }) => (event ?? type) === 'listing-ends');
      expect(listed.filter(({ key }) => key)).toMatchObject([{ key: `${p}a`, value: 1 }]);
      const changes = next(listed.at(-1)?.['clock'] as string, ({ key }) => key === `${p}b`);
      await witness.register(`${p}b`).set(2);
      expect((await changes).at(-1)).toMatchObject({ type: 'register', isPresent: true, value: 2 });
    },
  },
  {
    name: 'Expiry',
    async check(scene) {
      const { here, p } = scene;
      await here.register(`${p}brief`).set(1, { ttlMs: 30 });
      await here.register(`${p}lasting`).set(2, { ttlMs: 3_600_000 });
      const read = (space: Scene['here']) =>
        awaited(...['brief', 'lasting'].map((name) => space.register(p + name).get()));
      await bothRead(scene, read, [undefined, 2]);
    },
  },
  {
    name: 'Quorums',
    async check({ here, remote, witness, p }) {
      const write = (w: 'all' | 9) => (remote ? remote.register(p).set(w, { w }) : here.with({ w }).register(p).set(w));
      expect((await write('all')).acknowledged).toContain(witness.status().node);
      expect(witness.register(p).get()).toBe('all');
      await witness.register(p).set('newer');
      if (!remote) await here.refresh(p, { r: 'all' });
      expect(remote ? await remote.register(p).get({ r: 'all' }) : here.register(p).get()).toBe('newer');
      expect(await failureOf(() => write(9))).toBe('QuorumImpossible');
    },
  },
  {
    name: 'Sessions',
    async check({ here, remote, witness, p }) {
      const there = await witness.session();
      await there.counter(p).add(1);
      const token = await there.token();
      const session = remote ? remote.session(token) : await here.session({ token });
      expect(await session.counter(p).get()).toBe(1);
      await session.counter(p).add(1);
      const back = typeof session.token === 'function' ? await session.token() : session.token;
      expect((await witness.session({ token: back })).counter(p).get()).toBe(2);
    },
  },
  {
    name: 'Conflicts',
    async check(scene) {
      const { here, place, holder, witness, p } = scene;
      // A client's node and a follower's leader apply the write later, so it may replace the witness's instead.
      const writer = place.kind === 'client' || place.name.startsWith('follower') ? holder : here;
      await Promise.all([writer.register(p).set('mine'), witness.register(p).set('theirs')]);
      const versions = async (space: Scene['here']) => new Set(await Promise.resolve(space.register(p).conflicts()));
      await bothRead(scene, versions, new Set(['mine', 'theirs']));
      await bothRead(scene, (space) => space.register(p).get(), witness.register(p).get());
      await here.register(p).set('both');
      await bothRead(scene, versions, new Set(['both']));
    },
  },
];
