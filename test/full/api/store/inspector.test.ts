/** `store.inspect()` on real stores, for the cases that users ask about. */
import { describe, expect, test, vi } from 'vitest';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { type ExplainedRecord, type OpenOptions, openReadOnly, type Store } from '../../../../src/index.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, codeOf, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const DAY_MS = 86_400_000;

const named = (name: string, options: Partial<OpenOptions> = {}): Promise<Store> =>
  openStore({ ...(options.dir === undefined && { storage: 'memory' }), name, listen: { port: 0 }, ...options });

const idOf = (store: Store): string => store.status().node;

/** Members of one cluster, connected and equal. */
async function cluster(...names: string[]): Promise<Store[]> {
  const stores: Store[] = [];
  for (const name of names) {
    const join = stores[0]?.address ?? undefined;
    stores.push(await named(name, join === undefined ? {} : { join: [join] }));
  }
  await until(() =>
    stores.every((store) => store.status().members.filter(({ status }) => status === 'up').length === names.length),
  );
  await allEqual(stores);
  return stores;
}

const allEqual = (stores: readonly Store[]): Promise<void> =>
  until(() => {
    const all = stores.map((store) => store.status());
    return all.every(
      ({ clock, fingerprint, hasResidue }) =>
        clock === all[0]?.clock && fingerprint === all[0]?.fingerprint && !hasResidue,
    );
  });

async function theRecord(store: Store, key: string): Promise<ExplainedRecord> {
  const { items } = await store.inspect().explain(key);
  expect(items.length).toBe(1);
  return items[0] as ExplainedRecord;
}

describe('explain', () => {
  test('[EXPLAIN] concurrent writes: names the winner and its margin', async () => {
    const cellar = await named('cellar');
    await cellar.register('colour').set('blue');
    const written = Date.now();
    await until(() => Date.now() > written);
    const kitchen = await named('kitchen');
    await kitchen.register('colour').set('red');
    kitchen.join(cellar.address as string);
    await allEqual([kitchen, cellar]);
    for (const store of [kitchen, cellar]) {
      const record = await theRecord(store, 'colour');
      expect(record).toMatchObject({
        key: 'colour',
        type: 'register',
        isPresent: true,
        value: 'red',
        dots: [
          { outcome: 'wins', value: 'red', name: 'kitchen' },
          { outcome: 'loses', value: 'blue', name: 'cellar' },
        ],
      });
      expect(record.dots[0]?.why).toMatch(
        /^concurrent with 1 other write, and its timestamp is the latest, by \d+ ms$/,
      );
      expect(record.dots[1]?.why).toMatch(/^concurrent with the winner, and its timestamp is \d+ ms earlier$/);
      await until(() => store.copies('colour').missing.length === 0);
      const { holders } = (await theRecord(store, 'colour')).dots[0] ?? {};
      expect(holders?.toSorted()).toEqual([idOf(kitchen), idOf(cellar)].toSorted());
    }
    await kitchen.register('colour').set('green');
    expect(await theRecord(kitchen, 'colour')).toMatchObject({
      dots: [{ outcome: 'wins', why: 'the only value' }],
    });
  });

  test('[EXPLAIN] a node whose clock is a day ahead wins, and the reason is given', async () => {
    const cellar = await named('cellar');
    const dayAhead = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + DAY_MS);
    cellar.register('colour').set('blue');
    dayAhead.mockRestore();
    await cellar.flush();
    const kitchen = await named('kitchen');
    await kitchen.register('colour').set('red');
    kitchen.join(cellar.address as string);
    await allEqual([kitchen, cellar]);
    const record = await theRecord(kitchen, 'colour');
    expect(record).toMatchObject({ value: 'blue', dots: [{ isAhead: true, name: 'cellar' }, { name: 'kitchen' }] });
    expect(record.dots[0]?.why).toMatch(
      /by (1 d|23 h 59 min); the clock of cellar was (1 d|23 h 59 min) ahead of this node's$/,
    );
    expect(record.dots[1]?.isAhead).toBeUndefined();
    // A later write wins, whatever the clocks say.
    await kitchen.register('colour').set('green');
    expect(await theRecord(kitchen, 'colour')).toMatchObject({ value: 'green', dots: [{ value: 'green' }] });
  });

  test('[EXPLAIN] a reset concurrent with additions: shows what the reset had seen and what still counts', async () => {
    const [kitchen, cellar] = (await cluster('kitchen', 'cellar')) as [Store, Store];
    await cellar.counter('visits').add(5);
    await allEqual([kitchen, cellar]);
    // In one turn of the event loop neither hears of the other.
    kitchen.counter('visits').reset();
    cellar.counter('visits').add(2);
    await Promise.all([kitchen.flush(), cellar.flush()]);
    await until(() => [kitchen, cellar].every((store) => store.counter('visits').get() === 2));
    const record = await theRecord(kitchen, 'visits');
    expect(record).toMatchObject({
      type: 'counter',
      value: 2,
      dots: [
        { kind: 'value', name: 'cellar', outcome: 'counts', value: 2, added: 7, subtracted: 0 },
        { kind: 'mark', name: 'kitchen', outcome: 'remembered', seen: [{ name: 'cellar', added: 5, subtracted: 0 }] },
      ],
    });
    expect(record.dots.map(({ why }) => why)).toEqual([
      '7 added; a reset cancelled 5, which leaves 2',
      'a reset: it cancels the additions that kitchen had seen; concurrent ones still count',
    ]);
    const { items } = await kitchen.inspect().pending();
    expect(items).toMatchObject([{ key: 'visits', kind: 'reset', name: 'kitchen' }]);
    expect(items[0]?.waitsFor?.map(({ why }) => why)).toContain(
      'the counter still holds additions by cellar that the reset cancels',
    );
  });

  test('[EXPLAIN] remove-wins and add-wins: shows the outcome of a removal that is concurrent with an add', async () => {
    const [kitchen, cellar, attic] = (await cluster('kitchen', 'cellar', 'attic')) as [Store, Store, Store];
    for (const wins of ['on', 'off'] as const) kitchen.set('guests', { wins }).add('ann');
    await allEqual([kitchen, cellar, attic]);
    // For its sake the delete is remembered.
    await attic.close();
    for (const wins of ['on', 'off'] as const) {
      kitchen.set('guests', { wins }).remove('ann');
      cellar.set('guests', { wins }).add('ann');
    }
    await Promise.all([kitchen.flush(), cellar.flush()]);
    await until(() => [kitchen, cellar].every((store) => store.copies('guests').events === 4));
    const { items } = await kitchen.inspect().explain('guests');
    expect(items).toMatchObject([
      {
        type: 'set-remove-wins',
        element: 'ann',
        isPresent: false,
        dots: [
          { outcome: 'wins', value: false, name: 'kitchen' },
          {
            outcome: 'loses',
            value: true,
            name: 'cellar',
            why: 'concurrent with 1 removal, and a removal wins for this type',
          },
        ],
      },
      {
        type: 'set',
        element: 'ann',
        isPresent: true,
        dots: [
          { outcome: 'wins', value: true, name: 'cellar', why: 'an add that no removal has seen' },
          {
            kind: 'ghost',
            name: 'kitchen',
            why: expect.stringContaining(
              'it removed what kitchen had seen; the remaining values were written concurrently',
            ),
          },
        ],
      },
    ]);
  });

  test('[EXPLAIN] fields of nested maps, filtered by type and paged', async () => {
    const store = await openStore();
    const user = store.map('user:1');
    user.set('name', 'Ann');
    user.field('address').map().set('city', 'Graz');
    await user.field('address').map().field('visits').counter().add(3);
    const all = await store.inspect().explain('user:1');
    expect(all.items.map(({ fields, value }) => [fields, value])).toEqual([
      [['address', 'city'], 'Graz'],
      [['address', 'visits'], 3],
      [['name'], 'Ann'],
    ]);
    const first = await store.inspect().explain('user:1', { fields: ['address'], limit: 1 });
    expect(first.items).toMatchObject([{ fields: ['address', 'city'] }]);
    const second = await store.inspect().explain('user:1', { fields: ['address'], limit: 1, after: first.next ?? '' });
    expect(second).toMatchObject({ items: [{ fields: ['address', 'visits'] }], next: null });
    const counters = await store.inspect().explain('user:1', { fields: ['address', 'visits'], type: 'counter' });
    expect(counters.items).toMatchObject([{ value: 3 }]);
    expect((await store.inspect().explain('nobody')).items).toEqual([]);
  });

  test('[EXPLAIN] a record whose time to live has ended', async () => {
    const store = await openStore({ storage: 'memory', pace: { expiryGraceMs: 60_000 } });
    await store.register('code').set(1234, { ttlMs: 5 });
    await until(() => store.register('code').get() === undefined);
    const record = await theRecord(store, 'code');
    expect(record).toMatchObject({ isPresent: false, dots: [{ outcome: 'expired', value: 1234 }] });
    expect(record.expiresMs).toBeLessThanOrEqual(Date.now());
    expect(record.dots[0]?.why).toMatch(/^expired \d+ ms ago, so reads do not return it$/);
  });

  test("[EXPLAIN] a leaf's write that no member has yet", async () => {
    const kitchen = await named('kitchen');
    const address = kitchen.address as string;
    const phone = await openStore({ storage: 'memory', name: 'phone', role: 'leaf', join: [address] });
    await until(() => phone.status().links[0]?.state === 'equal');
    await kitchen.close();
    await phone.register('draft').set('unsent');
    await until(() => phone.status().links.length === 0);
    expect((await theRecord(phone, 'draft')).dots).toMatchObject([
      { name: 'phone', holders: [], missing: [idOf(kitchen)], unknown: [] },
    ]);
  });

  test('[EXPLAIN] nothing is reported before it is durable', async () => {
    const storage = memoryStorage();
    let release = (): void => {};
    const commit = storage.commit.bind(storage);
    const store = await openStore({ storage });
    await store.flush();
    const held = new Promise<void>((resolve) => (release = resolve));
    storage.commit = async () => held.then(commit);
    store.register('x').set(1);
    let isTold = false;
    const told = store
      .inspect()
      .explain('x')
      .then((answer) => {
        isTold = true;
        return answer;
      });
    // Many a turn of the event loop, in which it could have been told.
    for (let i = 0; i < 100; i++) await new Promise((resolve) => setImmediate(resolve));
    expect(isTold).toBe(false);
    release();
    expect((await told).items).toMatchObject([{ value: 1 }]);
  });
});

describe('pending', () => {
  test('[PENDING] a delete names the down member that it waits for, until that member has synced', async () => {
    const dir = temporaryDir();
    const kitchen = await named('kitchen');
    const cellar = await named('cellar', { dir, join: [kitchen.address as string] });
    await kitchen.register('x').set(1);
    await allEqual([kitchen, cellar]);
    const id = idOf(cellar);
    await cellar.close();
    await kitchen.delete('x');
    await until(() => kitchen.status().links.length === 0);
    const { items, count } = await kitchen.inspect().pending();
    expect(count).toBe(1);
    expect(items).toMatchObject([
      {
        key: 'x',
        type: 'register',
        kind: 'delete',
        name: 'kitchen',
        hasResidue: false,
        waitsFor: [{ for: 'member', node: id, name: 'cellar' }],
      },
    ]);
    expect(items[0]?.waitsFor?.[0]?.why).toMatch(
      /^cellar is not known to have it: it is (not connected|suspect|down), silent for /,
    );
    await named('cellar', { dir, join: [kitchen.address as string] });
    await until(() => kitchen.status().counts['ghost: dropped'] === 1);
    expect(await kitchen.inspect().pending()).toEqual({ items: [], next: null, count: 0, isMore: false });
  });

  test('[PENDING] after a restart, a member that was not contacted yet is distinguished from one that lacks the delete', async () => {
    const dir = temporaryDir();
    const cellar = await named('cellar');
    const kitchen = await named('kitchen', { dir, join: [cellar.address as string] });
    await kitchen.register('x').set(1);
    await allEqual([kitchen, cellar]);
    await cellar.close();
    await kitchen.delete('x');
    await kitchen.close();
    const again = await named('kitchen', { dir });
    const { items } = await again.inspect().pending();
    expect(items[0]?.waitsFor?.map(({ why }) => why)).toEqual([
      'cellar has not been reached since this node started, so its state is unknown',
    ]);
    expect((await again.inspect().explain('x')).items[0]?.dots).toMatchObject([{ unknown: [idOf(cellar)] }]);
  });

  test("[PENDING] a reset of a removed member's additions", async () => {
    const [kitchen, cellar, attic] = (await cluster('kitchen', 'cellar', 'attic')) as [Store, Store, Store];
    await attic.counter('n').add(5);
    await allEqual([kitchen, cellar, attic]);
    await attic.close();
    await cellar.close();
    await until(() => kitchen.status().links.length === 0);
    await kitchen.counter('n').reset();
    await kitchen.remove(idOf(attic));
    const { items } = await kitchen.inspect().pending();
    const reset = items.find(({ kind }) => kind === 'reset');
    expect(reset).toMatchObject({ key: 'n', name: 'kitchen' });
    expect(reset?.waitsFor?.map(({ for: what, name }) => [what, name])).toEqual([
      ['member', 'cellar'],
      ['actor', 'attic'],
    ]);
    expect(reset?.waitsFor?.[1]?.why).toBe(
      'attic was removed, but not every member has seen the removal and forwarded its writes',
    );
    const record = await theRecord(kitchen, 'n');
    expect(record.dots[0]).toMatchObject({ kind: 'mark', seen: [{ name: 'attic', added: 5 }] });
  });
});

describe('differences', () => {
  test('[DIFF] between two members, both ways, and none once they are equal', async () => {
    const kitchen = await named('kitchen');
    const cellar = await named('cellar', { join: [kitchen.address as string] });
    await kitchen.register('old').set(1);
    await allEqual([kitchen, cellar]);
    const clockOf = async (store: Store): Promise<string> => (await store.inspect().clock()).clock;
    const before = await clockOf(cellar);
    expect(await kitchen.inspect().differences(before)).toMatchObject({ items: [], events: 0, mayMissDeletes: false });
    await kitchen.register('new').set('tea');
    await kitchen.delete('old');
    const { items, events } = await kitchen.inspect().differences(before);
    expect(events).toBe(2);
    expect(items).toMatchObject([
      { key: 'new', isDeleted: false, dots: [{ value: 'tea', name: 'kitchen' }] },
      { key: 'old', isDeleted: true, dots: [{ kind: 'ghost' }] },
    ]);
    expect(await cellar.inspect().differences(await clockOf(kitchen))).toMatchObject({ items: [], events: 0 });
    await expect(kitchen.inspect().differences('nonsense')).rejects.toMatchObject({ code: 'InvalidClock' });
    await expect(kitchen.inspect().differences(before, { after: 'x' })).rejects.toMatchObject({
      code: 'InvalidCursor',
    });
    await expect(kitchen.inspect().differences(before, { limit: 0 })).rejects.toMatchObject({ code: 'InvalidOption' });
  });

  test('[DIFF] digests of equal stores are equal, and a signal ends the reading', async () => {
    const [kitchen, cellar] = (await cluster('kitchen', 'cellar')) as [Store, Store];
    for (let i = 0; i < 1_000; i++) kitchen.register(`k${i}`).set(i);
    await kitchen.flush();
    await allEqual([kitchen, cellar]);
    const [a, b] = await Promise.all([kitchen.inspect().digests(), cellar.inspect().digests()]);
    expect(a).toEqual(b);
    expect(a.before).toBe(a.after);
    const aborted = AbortSignal.abort(new Error('enough'));
    await expect(kitchen.inspect().digests({ signal: aborted })).rejects.toThrow('enough');
    await expect(kitchen.inspect().recordDigests([256])).rejects.toMatchObject({ code: 'InvalidOption' });
  });
});

describe('a directory that is opened read-only', () => {
  test('[EXPLAIN] reports everything except what only a running node knows', async () => {
    const dir = temporaryDir();
    // It forgets no delete meanwhile.
    const pace = { sweepMs: 60_000 };
    const store = await openStore({ dir, name: 'kitchen', journal: { entries: 10 }, pace });
    store.register('x').set('tea');
    await store.register('x').set('coffee');
    await store.delete('x');
    const looking = await openReadOnly({ dir });
    later(() => looking.close());
    const { items, journal } = await looking.inspect().explain('x');
    expect(journal).toMatchObject({ entries: 2 });
    expect(items).toMatchObject([
      {
        dots: [{ kind: 'ghost', name: 'kitchen', holders: null, missing: null, unknown: null }],
        replaced: [{ value: 'coffee' }, { value: 'tea' }],
      },
    ]);
    expect((await looking.inspect().pending()).items).toMatchObject([{ key: 'x', waitsFor: null }]);
    const { clock } = await looking.inspect().clock();
    expect((await store.inspect().differences(clock)).events).toBe(0);
  });

  test('[JOURNAL] is erased when the store is opened without a journal', async () => {
    const dir = temporaryDir();
    const store = await openStore({ dir, journal: { entries: 10 } });
    store.register('x').set('tea');
    await store.register('x').set('coffee');
    await store.close();
    const kept = await openStore({ dir, journal: { entries: 10 } });
    expect((await theRecord(kept, 'x')).replaced).toMatchObject([{ value: 'tea' }]);
    await kept.close();
    await (await openStore({ dir })).close();
    const again = await openStore({ dir, journal: { entries: 10 } });
    expect((await theRecord(again, 'x')).replaced).toEqual([]);
  });
});

test('[INSPECT] a closed or failed store throws an error', async () => {
  const store = await openStore();
  await store.close();
  await expect(store.inspect().explain('x')).rejects.toMatchObject({ code: 'StorageClosed' });
  const closing = await openStore();
  const ended = closing.close();
  const asked: Promise<unknown>[] = [];
  for (let i = 0; i < 20; i++) {
    asked.push(
      closing
        .inspect()
        .explain('x')
        .then(({ key }) => key, codeOf),
    );
    await new Promise((resolve) => setImmediate(resolve));
  }
  await ended;
  // Each is answered or refused, whenever it was asked.
  expect(['x', 'StorageClosed']).toEqual(expect.arrayContaining([...new Set(await Promise.all(asked))]));
  await expect(store.inspect().find({ what: 'large' })).rejects.toSatisfy((error) => codeOf(error) === 'StorageClosed');
});

test.each([{ entries: 0 }, { entries: 100_001 }, { entries: 1, bytes: 10 }, {}, 5])(
  '[OPTIONS] a journal of %j is refused',
  async (journal) => {
    await expect(openStore({ storage: 'memory', journal: journal as never })).rejects.toMatchObject({
      code: 'InvalidOption',
      facts: { option: 'journal' },
    });
  },
);

describe('the clock of an idle leaf', () => {
  /** The member has written outside the leaf's prefixes since it parked their link. */
  async function parked(): Promise<{ member: Store; leaf: Store; proxy: Proxy }> {
    const pace = { ...QUICK, silenceMs: 60_000 };
    const proxy = await startProxy(0);
    const member = await named('member', { pace, addresses: [proxy.url] });
    proxy.targetPort = member.port as number;
    const leaf = await named('leaf', { role: 'leaf', interests: ['user:'], join: [proxy.url], pace });
    later(() => proxy.close());
    await leaf.synced();
    // A write may find the link awake, and then reaches the leaf's clock.
    do {
      await until(() => member.status().links[0]?.state === 'equal');
      await member.register('elsewhere').set(1);
    } while (member.status().links[0]?.state !== 'equal');
    expect(leaf.status().clock).not.toBe(member.status().clock);
    return { member, leaf, proxy };
  }

  test('is up to date in the first answer over HTTP, so writes to other keys are no difference', async () => {
    const { member, leaf } = await parked();
    const { clock } = (await (await fetch(`${leaf.address}/v1/clock`)).json()) as { clock: string };
    expect(await member.inspect().differences(clock)).toMatchObject({ items: [], events: 0 });
  });

  test('is up to date in the first digests', async () => {
    const { member, leaf } = await parked();
    expect((await leaf.inspect().digests()).before).toBe((await member.inspect().digests()).before);
  });

  test('is reported as it is if the member does not answer, or the leaf is offline', async () => {
    const { leaf, proxy } = await parked();
    const before = leaf.status().clock;
    proxy.freeze();
    expect((await leaf.inspect().clock()).hash).toBe(before);
    expect(leaf.status().counts['quorum: not reached in time']).toBe(1);
    proxy.cut();
    await until(() => leaf.status().links.every(({ role }) => role !== 'member'));
    await leaf.inspect().clock();
    expect(leaf.status().counts['quorum: not reached in time']).toBe(1);
  }, 15_000);
});
