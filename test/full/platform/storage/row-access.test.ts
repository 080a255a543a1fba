/** An engine that works a row at a time equals one that works field by field. */
import { expect, test, vi } from 'vitest';
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { type Edit, Engine, PATHS_END } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import type { StoredRecord } from '../../../../crdts/records/record.ts';
import { editOf, editsOfInsert } from '../../../../crdts/rows/row-layout.ts';
import { rowEditsAt } from '../../../../crdts/rows/row-edits.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { defaultTime } from '../../../../crdts/causality/timestamp.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { intentOf } from '../../../../src/browser/forwarded-writes/intent.ts';
import { bytesOf, decodePack } from '../../../../src/platform/storage/packed/pack.ts';
import { PackedStore } from '../../../../src/platform/storage/packed/packed-store.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs, SEED } from '../../../support/effort.ts';
import { afterEachTidy, codeThrown, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();
vi.mock('../../../../src/platform/storage/packed/pack.ts', { spy: true });

const ACTORS = [1, 2, 3].map((byte) => actorFrom(new Uint8Array(8).fill(byte)));
const textOf = (value: StoredRecord | Uint8Array): string => toByteString(bytesOf(value));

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
    [editOf(map, { field, type: 'register', op: 'delete' })],
    [editOf(map, { field, type: 'counter', op: 'add', value: 1 })],
    [editOf(map, { field, type: 'set', op: 'add', value: random.int(3) })],
    [setRegister(`${map}0${field}\0r`, value(), random.pick([0, 99]))],
    [setRegister(`${map.slice(0, -1)}r`, value(), 0)],
  ]);
}

/** Returns the number of rows that were added whole. */
function write(engine: Engine, edits: Edit[], time: number, step: number): number {
  const nextTime = (): number => (time += step);
  return engine.whole(edits, () => {
    let rowCount = 0;
    for (let at = 0; at < edits.length; ) {
      const [run, edit] = [engine.newRowAt(edits, at), edits[at]!];
      if (run === undefined) engine.apply(edit, edit.origin ? defaultTime(nextTime()) : nextTime());
      else engine.addRow(run, nextTime, []);
      rowCount += run === undefined ? 0 : 1;
      at += run?.edits.length ?? 1;
    }
    return rowCount;
  });
}

test('an engine on packs stores, reports and reads what one on plain records does', () => {
  let rowCount = 0;
  for (let seed = 0; seed < runs(40); seed++) {
    const history = (newStore: () => OrderedStore): string[] => {
      const random = Random.of(SEED, seed);
      const seen: string[] = [];
      const engines = ACTORS.map((actor) => {
        const changed = (path: string, ...records: StoredRecord[]) => seen.push(path + records.map(textOf).join());
        const engine = new Engine(newStore(), { changed });
        engine.begin(actor);
        return engine;
      });
      for (let step = 0; step < 50; step++) {
        const [engine, from] = [random.pick(engines), random.pick(engines)];
        if (engine === from || random.int(2) === 0)
          rowCount += write(engine, [...anyEdits(random), ...anyEdits(random)], 1.8e15 + 1_000 * step, random.int(2));
        else {
          const isRound = random.int(3) === 0;
          const records = [...from.records('', PATHS_END)]
            .filter(() => isRound || random.int(3) === 0)
            .map(([path, row]) => ({ path, entries: row.entries, causalContext: from.causalContextOf(row, path) }));
          engine.receive(records, from.clock, from.clock.minus(engine.clock));
          if (isRound) engine.complete(from.clock);
        }
        const { store } = engine;
        if (random.int(2) === 0) {
          engine.closeBatch();
          if (store instanceof PackedStore) store.closeBatch();
          seen.push(Array.from(store.range('', '\u0100'), ([key, value]) => key + textOf(value)).join());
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
    expect(
      history(() => new PackedStore(new MemoryStore())),
      `seed ${seed}`,
    ).toEqual(history(() => new MemoryStore()));
  }
  expect(rowCount).toBeGreaterThan(runs(40));
});

test('dropping or replacing an edit of a `RowEdits` ends the shortcut', () => {
  const [id, title] = editsOfInsert(MAPS[0]!, 'a', [{ field: 'title', type: 'register', op: 'set', value: '' }]) as [
    Edit,
    Edit,
  ];
  const variants = [[id, title], [id], [{ ...id }, title], [id, { ...title }]];
  expect(variants.map((edits) => rowEditsAt(edits, 0) !== undefined)).toEqual([true, false, false, false]);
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

test('a follower tab can send the edits of a `RowEdits`', () => {
  const intents = editsOfInsert(MAPS[0]!, 'a', []).map(intentOf);
  expect(structuredClone(intents).map(({ attributes }) => attributes)).toEqual([undefined]);
});

const TASKS = defineCollection('tasks', { title: '', rank: 0 }, { indexes: [['rank']] });

test.for(['member', 'leaf'] as const)(
  'a %s inserts, indexes and reads a plain row without a key per field',
  async (role) => {
    const store = await openStore({ dir: temporaryDir(), role });
    const tasks = collection(store, TASKS);
    await tasks.insert({ id: 'first' });
    const spies = [vi.spyOn(PackedStore.prototype, 'get'), vi.spyOn(PackedStore.prototype, 'put')];
    const apply = vi.spyOn(Engine.prototype, 'apply');
    later(() => vi.restoreAllMocks());
    const { dots } = await tasks.insert({ id: 'a', title: 'Tea' });
    expect([dots.length, tasks.get('a')]).toEqual([3, { id: 'a', title: 'Tea', rank: 0 }]);
    const keys = spies.flatMap(({ mock }) => mock.calls.map(([key]) => key));
    expect([apply.mock.calls, keys.filter((key) => key.startsWith('r') && key.includes('tasks/'))]).toEqual([[], []]);
  },
);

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
