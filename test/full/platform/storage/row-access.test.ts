/** An engine that works a row at a time equals one that works field by field. */
import { expect, test, vi } from 'vitest';
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { type Edit, Engine, PATHS_END } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import type { StoredRecord } from '../../../../crdts/records/record.ts';
import { editOf, editsOfInsert } from '../../../../crdts/rows/row-layout.ts';
import type { RowChange } from '../../../../crdts/records/records.ts';
import { receivedRowAt } from '../../../../crdts/rows/received-rows.ts';
import { fieldWritesAt } from '../../../../crdts/rows/row-edits.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { defaultTime } from '../../../../crdts/causality/timestamp.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { intentOf } from '../../../../src/browser/forwarded-writes/intent.ts';
import { bytesOf, decodePack } from '../../../../crdts/packed/pack.ts';
import { PackedStore } from '../../../../crdts/packed/packed-store.ts';
import { editedFlagOf } from '../../../../src/core/schema/row-changes.ts';
import { StoredSet } from '../../../../src/app/collections/indexes/stored-set.ts';
import { accessOf } from '../../../../src/api/access/contract.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs, SEED } from '../../../support/effort.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();
vi.mock('../../../../crdts/packed/pack.ts', { spy: true });
vi.mock('../../../../crdts/rows/received-rows.ts', { spy: true });

const ACTORS = [1, 2, 3].map((byte) => actorFrom(new Uint8Array(8).fill(byte)));
/** Equal causal contexts may be stored differently, so `causalContextOf` compares those. */
const textOf = ({ entries }: StoredRecord): string => toByteString(bytesOf({ entries, causalContext: null }));

const MAPS = ['a', 'ab', 'b', 'c', 'd', 'e'].map((id) => `0t/${id}\0m`);

function anyEdits(random: Random): Edit[] {
  const [map, field] = [random.pick(MAPS), `f${random.int(4)}`];
  const value = (): string => 'x'.repeat(random.int(40) === 0 ? 600 : random.int(4));
  const fields = Array.from({ length: random.pick([0, 4, 4, 4, 4, 40]) }, (_, i) => {
    return { field: `f${i}`, type: 'register', op: 'set', value: value(), isDefault: random.int(3) === 0 } as const;
  });
  return random.pick([
    editsOfInsert(map, 'id', fields),
    editsOfInsert(map, 'id', fields),
    [editOf(map, { field, type: 'register', op: 'set', value: value() }), editedFlagOf(map)],
    [editOf(map, { field, type: 'register', op: 'delete' })],
    [editOf(map, { field, type: 'counter', op: 'add', value: 1 })],
    [editOf(map, { field, type: 'set', op: 'add', value: random.int(3) })],
    [setRegister(`${map}0${field}\0r`, value(), random.pick([0, 99]))],
    [setRegister(`${map.slice(0, -1)}r`, value(), 0)],
  ]);
}

function write(engine: Engine, edits: Edit[], time: number, step: number): void {
  const nextTime = (): number => (time += step);
  engine.whole(edits, () => {
    for (let at = 0; at < edits.length; ) {
      const [fields, edit] = [fieldWritesAt(edits, at), edits[at]!];
      if (fields.length === 0) engine.apply(edit, edit.origin ? defaultTime(nextTime()) : nextTime());
      else engine.writeFields(fields, nextTime);
      at += fields.length || 1;
    }
  });
}

test('an engine that takes rows stores, reports and reads what one that takes single records does', () => {
  const rowCounts = { written: 0, received: 0 };
  for (let seed = 0; seed < runs(40); seed++) {
    const history = (newStore: () => OrderedStore, takesRows: boolean): string[] => {
      const random = Random.of(SEED, seed);
      const seen: string[] = [];
      let source: keyof typeof rowCounts;
      vi.mocked(receivedRowAt).mockReset();
      if (!takesRows)
        vi.mocked(receivedRowAt).mockImplementation((all, at) => ({ map: all[at]!.path, suffixes: [''] }));
      const engines = ACTORS.map((actor) => {
        const changed = ({ records }: RowChange): void => {
          if (records.length > 1) rowCounts[source]++;
          for (const { path, before, after } of records) seen.push(path + textOf(before) + textOf(after));
        };
        const engine = new Engine(newStore(), { changed });
        engine.begin(actor);
        return engine;
      });
      for (let step = 0; step < 50; step++) {
        const [engine, from] = [random.pick(engines), random.pick(engines)];
        source = engine === from || random.int(2) === 0 ? 'written' : 'received';
        if (source === 'written') {
          const edits = [...anyEdits(random), ...anyEdits(random)].map((edit) => (takesRows ? edit : { ...edit }));
          write(engine, edits, 1.8e15 + 1_000 * step, random.int(2));
        } else {
          const isRound = random.int(3) === 0;
          const records = [...from.records('', PATHS_END)]
            .filter(() => isRound || random.int(3) === 0)
            .sort(([, a], [, b]) => (a.entries[0]?.n ?? 0) - (b.entries[0]?.n ?? 0))
            .map(([path, row]) => ({ path, entries: row.entries, causalContext: from.causalContextOf(row, path) }));
          engine.receive(records, from.clock, from.clock.minus(engine.clock));
          if (isRound) engine.complete(from.clock);
        }
        const { store } = engine;
        if (random.int(2) === 0) {
          engine.closeBatch();
          if (store instanceof PackedStore) store.closeBatch();
          for (const [path, record] of engine.records('', PATHS_END)) {
            const coverage = engine.clock.clone();
            coverage.addAll(engine.causalContextOf(record, path) ?? engine.clock);
            coverage.forEach((...interval) => seen.push(path + interval.join()));
          }
          seen.push(JSON.stringify(engine.indexed(Infinity)));
        }
        const bound = (): string => random.pick(MAPS) + random.pick(['', '0f2', '\xff']);
        const range = engine.records(bound(), bound(), random.int(2) === 0, random.pick([1, 3, 8]));
        seen.push(Array.from(range, ([path, record]) => path + textOf(record)).join());
        const all =
          engine.wholeRows
            ?.page('', PATHS_END)
            .flatMap(({ map, suffixes, records }) =>
              records.map((each, i) => map + suffixes[i] + textOf(each as StoredRecord)),
            ) ?? Array.from(engine.records('', PATHS_END), ([path, record]) => path + textOf(record));
        seen.push(all.join());
      }
      return seen;
    };
    const expected = history(() => new MemoryStore(), false);
    for (const newStore of [() => new PackedStore(new MemoryStore()), () => new MemoryStore()])
      expect(history(newStore, true), `seed ${seed}`).toEqual(expected);
  }
  expect(Math.min(rowCounts.written, rowCounts.received)).toBeGreaterThan(runs(40));
});

test('a step takes only unchanged edits of different fields of one row', () => {
  const [id, title, order] = editsOfInsert(
    MAPS[0]!,
    'a',
    ['title', '~order'].map((field) => ({ field, type: 'register', op: 'set', value: '' })),
  ) as [Edit, Edit, Edit];
  const variants = [
    [id, title],
    [{ ...id }, title],
    [id, { ...title }],
    [id, order],
    [id, id],
    [id, ...editsOfInsert(MAPS[1]!, 'b', [])],
  ];
  expect(variants.map((edits) => fieldWritesAt(edits, 0).length)).toEqual([2, 0, 1, 1, 1, 1]);
});

test('a peer cannot put one dot into two fields of a row', () => {
  const engine = new Engine(new PackedStore(new MemoryStore()));
  const entries = [{ actor: ACTORS[0]!, n: 1, time: 1, kind: 'live', expires: 0, body: Uint8Array.of(0) } as const];
  const records = ['a', 'b'].map((name) => ({ path: `${MAPS[0]}0${name}\0r`, entries, causalContext: null }));
  engine.receive(records, engine.clock, engine.clock.clone());
  expect([...engine.records('', PATHS_END)]).toHaveLength(1);
});

test('a batch that edits one record twice and more rows than stay decoded loses neither edit', async () => {
  const store = await openStore({ dir: temporaryDir() });
  await store.spaces.enable();
  const space = await store.space('a');
  const counter = space.map('z').field('n').counter();
  await counter.add(1);
  await space.batch(() => {
    counter.add(10);
    counter.add(100);
    for (let i = 0; i < 5_100; i++) space.map(`r${i}`).set('a', 1);
  });
  expect(space.map('z').toObject()).toEqual({ n: 111 });
});

test('a follower tab can send a `FieldWrite`', () => {
  const intents = editsOfInsert(MAPS[0]!, 'a', []).map(intentOf);
  expect(structuredClone(intents).map(({ attributes }) => attributes)).toEqual([undefined]);
});

const TASKS = defineCollection('tasks', { title: '', rank: 0 }, { indexes: [['rank']] });

test.for(['member', 'leaf', 'space'] as const)(
  'a %s inserts, updates, indexes and reads a plain row without a key per field',
  async (role) => {
    const store = await openStore({ dir: temporaryDir(), role: role === 'leaf' ? role : 'member' });
    if (role === 'space') await store.spaces.enable();
    const tasks = collection(role === 'space' ? await store.space('a') : store, TASKS);
    await tasks.insert({ id: 'first' });
    const spies = [vi.spyOn(PackedStore.prototype, 'get'), vi.spyOn(PackedStore.prototype, 'put')];
    const apply = vi.spyOn(Engine.prototype, 'apply');
    later(() => vi.restoreAllMocks());
    const { dots } = await tasks.insert({ id: 'a', title: 'Tea' });
    await tasks.update('a', { rank: 1 });
    expect([dots.length, tasks.get('a')]).toEqual([3, { id: 'a', title: 'Tea', rank: 1 }]);
    const keys = spies.flatMap(({ mock }) => mock.calls.map(([key]) => key));
    expect([apply.mock.calls, keys.filter((key) => key.startsWith('r') && key.includes('tasks/'))]).toEqual([[], []]);
  },
);

test('a row is indexed once when it is inserted, and again only if an indexed field changes', async () => {
  const store = await openStore({ dir: temporaryDir() });
  const tasks = collection(
    store,
    defineCollection('tasks', { title: '', rank: 0 }, { indexes: [['rank']], isOrdered: true }),
  );
  await tasks.insert({ id: 'first' });
  await until(() => tasks.query({ where: { rank: 0 } }).get().length === 1);
  await store.flush();
  const setEntries = vi.spyOn(StoredSet.prototype, 'setEntries');
  later(() => setEntries.mockRestore());
  const counts: number[] = [];
  for (const write of [
    () => tasks.insert({ id: 'a' }),
    () => tasks.update('a', { title: 'Tea' }),
    () => store.batch(() => [1, 2, 3].forEach((rank) => void tasks.update('a', { rank }))),
  ]) {
    await write();
    counts.push(setEntries.mock.calls.filter(([name]) => name === 'a').length);
  }
  expect(counts).toEqual([1, 1, 2]);
  expect(tasks.count({ where: { rank: 3 } }).get()).toBe(1);
});

test('a row that is written field by field is indexed only when it is whole', async () => {
  const store = await openStore({ dir: temporaryDir() });
  const tasks = collection(store, TASKS);
  await tasks.insert({ id: 'first' });
  await until(() => tasks.query({ where: { rank: 0 } }).get().length === 1);
  await store.flush();
  const setEntries = vi.spyOn(StoredSet.prototype, 'setEntries');
  later(() => setEntries.mockRestore());
  const edits = editsOfInsert('0tasks/a\0m', 'a', [{ field: 'rank', type: 'register', op: 'set', value: 7 }]);
  await Promise.all(edits.map((edit) => accessOf(store).write([edit])));
  expect(setEntries.mock.calls.filter(([name]) => name === 'a')).toHaveLength(1);
  expect(tasks.count({ where: { rank: 7 } }).get()).toBe(1);
});

test('a batch of updates decodes each row once', async () => {
  const store = await openStore({ dir: temporaryDir() });
  const tasks = collection(store, TASKS);
  const ids = Array.from({ length: 100 }, (_, i) => `r${i}`);
  await store.batch(() => ids.forEach((id) => void tasks.insert({ id })));
  vi.mocked(decodePack).mockClear();
  const write = store.batch(() => ids.forEach((id) => void tasks.update(id, { rank: 1 })));
  // The last row that was inserted may still be decoded.
  expect([99, 100]).toContain(vi.mocked(decodePack).mock.calls.length);
  await write;
  expect(tasks.query({ where: { rank: 1 } }).get()).toHaveLength(100);
});

test('a collection on disk reads small and large rows across pages, and sees the writes of its batch', async () => {
  const store = await openStore({ dir: temporaryDir() });
  const tasks = collection(store, TASKS);
  const rows = Array.from({ length: 700 }, (_, rank) => ({
    id: `r${1_000 + rank}`,
    title: 'x'.repeat(rank % 5 ? 3 : 9_000),
    rank,
  }));
  await store.batch(() => {
    for (const row of rows) tasks.insert(row);
    expect(tasks.get('r1001')).toEqual(rows[1]);
    expect(codeThrown(() => tasks.insert({ id: 'r1002' }))).toBe('RowExists');
  });
  expect(tasks.query().get()).toEqual(rows);
});
