/** Collections over HTTP: the same rows, records and errors as in a store, and what only a network can do to them. */
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { rolldown } from 'rolldown';
import { beforeEach, describe, expect, expectTypeOf, test, vi } from 'vitest';
import { keyPrefix } from '../../../../crdts/encoding/path.ts';
import { deletionsHiding } from '../../../../src/core/schema/deleting.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { z } from 'zod';
import { Client, type ClientOptions, type Fetch } from '../../../../src/api/client/index.ts';
import {
  asInput,
  childCount,
  children,
  collection,
  counter,
  defineCollection,
  field,
  has,
  isEmpty,
  not,
  oneOf,
  parent,
  type Problem,
  type QueryOptions,
  ref,
  type RowOf,
  rowRules,
  set,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store, type Value } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, openStore } from '../../../support/stores.ts';

afterEachTidy();
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

const fields = {
  title: storedAs('name', z.string().min(1)),
  done: false,
  price: z
    .number()
    .default(5)
    .transform((euros) => euros * 100),
  extra: field<Value | undefined>(undefined),
  votes: counter(),
  tags: set(z.string().toLowerCase()),
};
const tasks = defineCollection('tasks', fields);
const ordered = defineCollection('tasks', fields, { isOrdered: true });

const openNode = (options: OpenOptions = {}): Promise<Store> =>
  openStore({ storage: 'memory', listen: { port: 0 }, ...options });
const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;
const clientOf = (store: Store, options?: ClientOptions): Client => new Client(urlOf(store), options);

/** A `fetch` that lets a test act around each write. */
const aroundWrites =
  (around: (send: () => ReturnType<Fetch>) => ReturnType<Fetch>): Fetch =>
  (url, init) => {
    const send = (): ReturnType<Fetch> => (fetch as unknown as Fetch)(url, init);
    return init.method === 'POST' ? around(send) : send();
  };

/** Every record. Positions differ between writers, so only their presence counts. */
async function recordsOf(store: Store): Promise<unknown[]> {
  const items = [];
  for await (const item of store.export()) items.push(item.fields?.[0] === '~order' ? { ...item, value: '' } : item);
  return items;
}

const unplaced = (problem: Problem): Problem => ({ ...problem, stored: { ...problem.stored, '~order': '' } });

/** Only a store keeps an update of such a row. */
const isDeleted = (store: Store, key: string): boolean => deletionsHiding(hostOf(store), keyPrefix(key)).length > 0;

async function outcomeOf(action: () => PromiseLike<{ dots: readonly string[] }>): Promise<unknown> {
  try {
    return (await action()).dots.length;
  } catch (error) {
    const { code, message, facts } = error as { code: string; message: string; facts: object };
    return { code, message, facts };
  }
}

test.each([1, 2])('random calls give the records, rows and errors of a store (seed %i)', async (seed) => {
  let state = seed;
  const pick = <T>(choices: readonly T[]): T =>
    choices[((state = (state * 48_271) % 2_147_483_647) >> 4) % choices.length]!;
  const definition = seed % 2 === 0 ? ordered : tasks;
  const [store, node] = [await openStore(), await openNode()];
  const [local, remote] = [collection(store, definition), collection(clientOf(node), definition)];
  const ids = ['a', 'b', '..', '~%?é', '\u{1f600}', '\uff5e'];
  const values = {
    title: ['tea', 'Milk', 'tea', 'jam', ''],
    done: [true, false, undefined],
    price: [7, 500, 700, undefined],
    extra: [new Date(0), 12n, { $date: [Uint8Array.of(1), Number.NaN] }, null, undefined],
    votes: [3, 0, -2, 1.5],
    tags: [['a', 'B'], ['b'], [], undefined],
  };
  const changes = {
    ...values,
    price: [...values.price, asInput(500)],
    votes: [...values.votes, { add: 2 }],
    tags: [...values.tags, { add: ['C'], remove: ['b'] }],
  };
  const some = (from: Record<string, readonly unknown[]>): object =>
    Object.fromEntries(
      Object.entries(from).flatMap(([name, each]) => (pick([true, false]) ? [[name, pick(each)]] : [])),
    );
  // What other versions of an app leave in a map.
  const strays: readonly ((map: ReturnType<Store['map']>) => unknown)[] = [
    (map) => map.set('votes', 9),
    (map) => map.set('done', 'yes'),
    (map) => map.set('name', 4),
    (map) => map.field('tags').set().add(4),
    (map) => map.field('notes').map().set('a', 1),
  ];
  const queries: readonly QueryOptions<typeof fields>[] = [
    {},
    { limit: 5 },
    { where: { done: false }, limit: 2 },
    { orderBy: ['id', 'desc'], limit: 1 },
    { where: ({ votes }) => votes >= 0, orderBy: [['price', 'desc'], 'title'], limit: 3 },
  ];
  const outcomes = new Set<unknown>();
  for (let step = 0; step < 120; step++) {
    const [id, after] = [pick(ids), pick([...ids, null, undefined])];
    const [row, patch, stray] = [{ id, title: 'x', ...some(values) }, some(changes), pick(strays)];
    const kind = pick(['insert', 'insert', 'insert', 'update', 'update', 'save', 'move', 'delete', 'stray'] as const);
    if ((kind === 'update' || kind === 'save') && isDeleted(store, `tasks/${id}`)) continue;
    const act = async (rows: typeof local | typeof remote): Promise<{ dots: readonly string[] }> => {
      if (kind === 'insert') return rows.insert(row);
      if (kind === 'update') return rows.update(id, patch);
      if (kind === 'save') return rows.update(id, { ...(await rows.get(id)), title: 'saved' });
      if (kind === 'move' && definition.isOrdered && (!after || local.get(after))) return rows.move(id, { after });
      return kind === 'delete' ? rows.delete(id) : { dots: [] };
    };
    if (kind === 'stray') for (const each of [store, node]) await stray(each.map(`tasks/${id}`));
    const expected = await outcomeOf(() => act(local));
    expect(await outcomeOf(() => act(remote)), `step ${step}: ${kind}`).toEqual(expected);
    outcomes.add(codeOf(expected) ?? (expected === 0 ? 'nothing' : 'written'));
    expect(await recordsOf(node)).toEqual(await recordsOf(store));
    expect(await remote.get(id)).toEqual(local.get(id));
    const query = pick(queries);
    expect(await remote.query(query)).toEqual(local.query(query).get());
    if (kind === 'stray') expect((await remote.problems()).map(unplaced)).toEqual(local.problems.get().map(unplaced));
  }
  expect(outcomes).toEqual(new Set(['InvalidRow', 'NotFound', 'RowExists', 'nothing', 'written']));
});

describe('with references, search and unique fields', () => {
  const projects = defineCollection('projects', { name: '' });
  const cardFields = {
    title: '',
    slug: unique(''),
    rank: field<Value>(0),
    tags: set<string>(),
    project: ref(projects, { onDelete: 'clear' }),
  };
  const cardOptions = { search: ['title'], documents: ['body'], files: ['files'], isOrdered: true } as const;
  const cards = defineCollection('cards', cardFields, { ...cardOptions, indexes: ['rank', 'title', ['tags', 'rank']] });
  const notes = defineCollection('notes', {
    card: ref(cards, { onDelete: 'cascade' }),
    replyTo: ref('self', { onDelete: 'cascade' }),
    votes: 0,
  });
  const allow = { insert: () => true, update: () => true, delete: () => true };
  const validate = [rowRules(projects, allow), rowRules(cards, allow), rowRules(notes, allow)];
  const others = defineCollection(
    'cards',
    { ...cardFields, rank: field<Value>(9), project: '' },
    { indexes: ['rank'] },
  );

  test.each([
    ['the same schema', { validate }],
    ['another schema', { validate: rowRules(others, allow) }],
    ['no schema', {}],
  ])('random calls give the records, rows and errors of a store, on a member with %s', async (name, options) => {
    let state = name.length;
    const pick = <T>(choices: readonly T[]): T =>
      choices[((state = (state * 48_271) % 2_147_483_647) >> 4) % choices.length]!;
    const [store, node] = [await openStore(), await openNode(options)];
    const client = clientOf(node);
    const ids = ['a', 'b', 'c', '\u{1f600}', '\uff5e'];
    const rowsOf = {
      projects: () => ({ name: pick(['x', 'y']) }),
      cards: () => ({
        title: pick(['Green tea', 'tea kettle', 'Café']),
        slug: pick(['', '', 's', 't', 'u']),
        rank: pick([1, 2, 'z', { no: 'entry' }]),
        tags: pick([[], ['x'], ['x', 'y']]),
        project: pick([undefined, 'a', 'b']),
      }),
      notes: () => ({ card: pick(ids), replyTo: pick([undefined, undefined, 'a']), votes: pick([1, 2]) }),
    };
    const include = {
      home: parent(projects),
      count: childCount(notes),
      top: children(notes, { orderBy: 'votes', limit: 1, include: { of: parent(cards) } }),
    };
    const reads = [
      [cards, 'query', { include }],
      [cards, 'query', { search: 'te', limit: 2 }],
      [cards, 'query', { search: 'tea k', orderBy: ['id', 'desc'], limit: 1 }],
      [cards, 'query', { where: { project: isEmpty() } }],
      [cards, 'query', { where: { project: oneOf(['a', 'b']), id: not('c') }, orderBy: 'title', limit: 2 }],
      [cards, 'query', { where: ({ slug }: { slug: string }) => slug !== '', orderBy: ['rank', 'desc'], limit: 1 }],
      [cards, 'query', { where: { id: oneOf(['a', 'c', 'x/y']) } }],
      [cards, 'page', { where: { tags: has('x') }, orderBy: 'rank', limit: 1, include }],
      [cards, 'count', { where: { project: 'a' } }],
      [cards, 'count', { search: 'cafe' }],
      [notes, 'query', { where: { card: 'a' } }],
      [notes, 'count', {}],
    ] as const;
    // Neither side checks these.
    const strays: readonly ((each: Store, id: string) => unknown)[] = [
      (each, id) => each.map(`${pick(['cards', 'projects'])}/${id}`).clear(),
      (each, id) => each.has(`cards/${id}`) && each.map(`cards/${id}`).set('slug', 's'),
      (each, id) =>
        each.batch(() => ['body', 'files/f', 'other'].map((rest) => each.register(`cards/${id}/${rest}`).set(1))),
    ];
    const outcomes = new Set<unknown>();
    for (let step = 0; step < 90; step++) {
      const [which, id, after] = [
        pick(['projects', 'cards', 'cards', 'notes', 'notes'] as const),
        pick(ids),
        pick([null, 'a', undefined]),
      ];
      const [definition, row] = [{ projects, cards, notes }[which] as typeof cards, rowsOf[which]() as object];
      const kind = pick(['insert', 'insert', 'insert', 'update', 'update', 'move', 'delete', 'stray'] as const);
      const [local, remote] = [collection(store, definition), collection(client, definition)];
      const act = async (rows: typeof local | typeof remote): Promise<{ dots: readonly string[] }> => {
        if (kind === 'insert') return rows.insert({ id, ...row });
        if (kind === 'update') return rows.update(id, row);
        if (kind === 'move' && which === 'cards') return rows.move(id, { after });
        return kind === 'delete' ? rows.delete(id) : { dots: [] };
      };
      if (kind === 'update' && isDeleted(store, `${definition.name}/${id}`)) continue;
      const [stray, before] = [pick(strays), state];
      if (kind === 'stray') for (const each of [store, node]) await ((state = before), stray(each, id));
      const expected = await outcomeOf(() => act(local));
      expect(await outcomeOf(() => act(remote)), `step ${step}: ${kind} ${which}`).toEqual(expected);
      outcomes.add(codeOf(expected));
      expect(await recordsOf(node), `step ${step}`).toEqual(await recordsOf(store));
      expect(await remote.get(id)).toEqual(local.get(id));
      for (const [of, method, query] of [pick(reads), pick(reads)]) {
        const [here, there] = [collection(store, of as typeof cards), collection(client, of as typeof cards)];
        // A cursor has the position, which differs between writers.
        const shown = (result: unknown): unknown => (method === 'page' ? (result as { rows: unknown }).rows : result);
        const wanted = shown(here[method](query as never).get());
        expect(
          shown(await there[method](query as never)),
          `step ${step}: ${method} ${Object.keys(query).join()}`,
        ).toEqual(wanted);
      }
      if (step % 5 > 0) continue;
      const [here, there] = [collection(store, cards), collection(client, cards)];
      expect([await there.getBy('slug', 's'), await there.duplicates()]).toEqual([
        here.getBy('slug', 's'),
        here.duplicates.get(),
      ]);
      expect(await collection(client, notes).problems()).toEqual(collection(store, notes).problems.get());
    }
    expect([...outcomes]).toEqual(expect.arrayContaining(['InvalidRow', 'RowExists', undefined]));
  });

  test('a member with the schema sends only the rows that a call needs, also from a named space on another member', async () => {
    const members = await openCluster(2, { copies: 1, validate });
    const team = await members[0]!.space('team');
    const [here, hereNotes] = [collection(team, cards), collection(team, notes)];
    await team.batch(() => {
      for (let i = 100; i < 500; i++)
        here.insert({ id: `c${i}`, title: `w${i % 100} all`, slug: `s${i}`, rank: i % 200 });
      for (let i = 100; i < 200; i++) hereNotes.insert({ card: `c${100 + (i >> 2)}`, votes: i });
    });
    await team.synced();
    let rowCount = 0;
    const counting: Fetch = async (url, init) => {
      const response = await fetch(url, init as RequestInit);
      const { items = [] } = (await response.clone().json()) as { items?: unknown[] };
      rowCount += items.length;
      return response as never;
    };
    for (const member of members) {
      const session = clientOf(member, { fetch: counting }).space('team').session();
      const rows = collection(session, cards);
      const expectRead = async (
        countMax: number,
        read: () => Promise<unknown>,
        expected: () => unknown,
      ): Promise<void> => {
        rowCount = 0;
        expect(await read()).toEqual(expected());
        expect(rowCount).toBeLessThanOrEqual(countMax);
      };
      await eventually(() =>
        expectRead(
          0,
          () => rows.count(),
          () => 400,
        ),
      );
      const top = { orderBy: ['rank', 'desc'], limit: 5 } as const;
      const after = here.page(top).get().next;
      await expectRead(
        6,
        () => rows.page({ ...top, after }),
        () => here.page({ ...top, after }).get(),
      );
      for (const [countMax, query] of [
        [3, { orderBy: 'title', limit: 3 }],
        [4, { search: 'w42 all', orderBy: 'rank', limit: 3 }],
        [4, { search: 'all', orderBy: 'id', limit: 3 }],
        [70, { where: ({ id }: { id: string }) => id.endsWith('0'), orderBy: 'rank', limit: 4 }],
        [10, { where: { rank: 130 }, include: { count: childCount(notes), all: children(notes) } }],
      ] as const)
        await expectRead(
          countMax,
          () => rows.query(query),
          () => here.query(query).get(),
        );
      const low = { range: { rank: { lt: 50 } } };
      await expectRead(
        0,
        () => rows.sum('rank', low),
        () => here.sum('rank', low).get(),
      );
      await expectRead(
        1,
        () => rows.getBy('slug', 's321'),
        () => here.get('c321'),
      );
      await expectRead(
        1,
        async () => (await rows.toInsert({ slug: 'new' })).positions?.length,
        () => 1,
      );
      await expectRead(
        1,
        async () => (await rows.toInsert({}, { after: 'c300' })).positions?.length,
        () => 1,
      );
    }
  });

  test('an index that was built with another default is not used', async () => {
    const withRank = (rank: number) => defineCollection('ranks', { rank }, { indexes: ['rank'] });
    const node = await openNode({ validate: rowRules(withRank(0), allow) });
    await node.map('ranks/a').set('id', 'a');
    const countOf = (rank: number): Promise<number> =>
      collection(clientOf(node), withRank(rank)).count({ where: { rank } });
    expect([await countOf(0), await countOf(9)]).toEqual([1, 1]);
  });

  test('a row that moves between the two requests of a query leaves no gap', async () => {
    const node = await openNode({ validate });
    const here = collection(node, cards);
    for (const rank of [1, 2, 3, 4]) await here.insert({ id: `c${rank}`, rank });
    const moving: Fetch = async (url, init) => {
      if (init.method === 'POST' && `${url}`.includes('/v1/rows')) await here.update('c1', { rank: 9 });
      return (fetch as unknown as Fetch)(url, init);
    };
    const found = await collection(clientOf(node, { fetch: moving }), cards).query({ orderBy: 'rank', limit: 2 });
    expect(found.map(({ id }) => id)).toEqual(['c2', 'c3']);
  });

  test('the operations of a batch are checked with those before them, and a cascade is never cut short', async () => {
    const node = await openNode();
    const client = clientOf(node);
    const [homes, rows, replies] = [collection(client, projects), collection(client, cards), collection(client, notes)];
    const earlier = [await homes.toInsert({ id: 'p' })];
    earlier.push(await rows.toInsert({ id: 'a', slug: 's', project: 'p' }, { earlier }));
    for (const call of [() => replies.toInsert({ card: 'a' }), () => rows.toInsert({ slug: 's' }, { earlier })])
      await expect(call()).rejects.toMatchObject({ code: 'InvalidRow' });
    await client.batch([...earlier, await replies.toInsert({ card: 'a' }, { earlier })]);
    await filesOf(node).put('cards/a/files/photo', Uint8Array.of(1));
    // The reference changes before the clearing arrives.
    const clearing = await homes.toCascade('p');
    await homes.insert({ id: 'q' });
    await rows.update('a', { project: 'q' });
    await client.batch(clearing);
    expect((await rows.get('a'))?.project).toBe('q');
    await client.batch([rows.toDelete('a')]);
    expect([...node.keys('')]).toEqual(['projects/q']);
    const here = collection(node, notes);
    await collection(node, cards).insert({ id: 'b' });
    await node.batch(() => Array.from({ length: 1_000 }, () => here.insert({ card: 'b' })));
    await rows.delete('b');
    expect([...node.keys('')]).toEqual(['projects/q']);
  });

  test('a parent that the token may not read is not missing, and neither its index nor its rows are sent', async () => {
    const key = generateKey();
    const node = await openNode({ key, validate });
    await collection(node, cards).insert({ id: 'a' });
    await collection(node, notes).insert({ id: 'n', card: 'a' });
    await node.map('cards/a').delete('id');
    await collection(node, cards).insert({ id: 'b' });
    const client = clientOf(node, { token: issueToken(key, { user: 'ann', write: ['notes/'] }) });
    expect(await collection(client, notes).query({ include: { of: parent(cards) } })).toMatchObject([
      { id: 'n', of: undefined },
    ]);
    expect(await client.rows.several(['cards/b'])).toEqual([undefined]);
    for (const query of [{ orderBy: 'rank', limit: 1 }, { where: { id: 'b' } }] as const)
      await expect(collection(client, cards).query(query)).rejects.toMatchObject({ code: 'NotPermitted' });
  });
});

test('a row cannot be moved below itself, also on a member without rules', async () => {
  const tree = defineCollection('tree', { up: ref('self', { onDelete: 'cascade' }) });
  const node = await openNode();
  const rows = collection(clientOf(node), tree);
  for (const [id, up] of [['a'], ['b', 'a'], ['c', 'b']] as const) await rows.insert({ id, up });
  for (const up of ['a', 'b', 'c']) await expect(rows.update('a', { up })).rejects.toThrow('cannot be below itself');
  await expect(rows.toUpdate('a', { up: 'c' })).rejects.toThrow('cannot be below itself');
  const earlier = [await rows.toUpdate('c', { up: null })];
  earlier.push(await rows.toUpdate('a', { up: 'c' }, { earlier }));
  await expect(rows.toUpdate('c', { up: 'a' }, { earlier })).rejects.toThrow('cannot be below itself');
  await clientOf(node).batch(earlier);
  expect((await rows.query()).map(({ up }) => up)).toEqual(['c', 'a', undefined]);
});

test('types follow from the schema, and mistakes reject as in a store', async () => {
  const client = clientOf(await openNode());
  const rows = collection(client, tasks);
  expect(collection(client, tasks)).toBe(rows);
  const { id } = await rows.insert({ title: 'tea' });
  expectTypeOf(await rows.get(id)).toEqualTypeOf<RowOf<typeof tasks> | undefined>();
  const mistakes = {
    InvalidRow: [
      // @ts-expect-error
      () => rows.insert({}),
      // @ts-expect-error
      () => rows.update(id, { colour: 1 }),
      () => rows.insert({ id: 'a/b', title: 'x' }),
    ],
    InvalidOption: [
      // @ts-expect-error
      () => rows.query({ orderBy: 'colour' }),
      () => rows.move(id, {}),
      () => rows.insert({ title: 'x' }, { after: null }),
      () => rows.insert({ title: 'x' }, { idempotencyKey: 'k' }),
    ],
    ItemUnknown: [() => collection(client, ordered).move(id, { after: 'none' })],
    InvalidValue: [() => rows.update(id, { extra: new Map() as never })],
    ValueTooLarge: [() => rows.update(id, { extra: 'x'.repeat(9 << 20) })],
    PathTooLong: [() => rows.get('x'.repeat(2_000))],
  };
  for (const [code, calls] of Object.entries(mistakes))
    for (const call of calls) await expect(call()).rejects.toMatchObject({ code });
  expect(await rows.get(`${id}/nested`)).toBeUndefined();
  expect(await rows.query()).toHaveLength(1);
});

test('the node refuses edits that would break a row', async () => {
  const client = clientOf(await openNode());
  const edit = { field: 'a', type: 'register', op: 'set', value: 1 };
  const bodies = [
    { edits: [{ ...edit, field: 'id' }] },
    { edits: [{ ...edit, field: '~order' }] },
    { edits: [{ ...edit, op: 'add' }] },
    { edits: [{ ...edit, value: undefined }] },
    { edits: [{ ...edit, type: 'counter', op: 'add', value: '1' }] },
    { edits: [], positions: [{ id: 'a', position: 'first' }] },
  ];
  for (const body of bodies)
    await expect(client.request('POST', '/v1/rows/t/a', { body: { op: 'insert', ...body } })).rejects.toMatchObject({
      code: 'InvalidRequest',
    });
  await expect(client.rows.insert('no-slash', [])).rejects.toMatchObject({ code: 'InvalidRequest' });
  expect(await client.rows.get('t/a')).toEqual({ key: 't/a', fields: [] });
});

describe('a change between the read and the write of an update', () => {
  async function updateDuring(change: (store: Store) => PromiseLike<unknown>) {
    const store = await openNode();
    await collection(store, tasks).insert({ id: 'a', title: 'tea', tags: ['x'] });
    const client = clientOf(store, { fetch: aroundWrites(async (send) => (await change(store), send())) });
    const result = await collection(client, tasks).update('a', { title: 'milk', votes: { add: 1 }, tags: [] });
    return { store, result };
  }

  test('merges with it', async () => {
    const { store } = await updateDuring((each) =>
      collection(each, tasks).update('a', { done: true, votes: 5, tags: { add: ['y'] } }),
    );
    expect(collection(store, tasks).get('a')).toMatchObject({ title: 'milk', done: true, votes: 6, tags: ['y'] });
  });

  test('wins if it is a delete', async () => {
    const update = updateDuring((each) => collection(each, tasks).delete('a'));
    await expect(update).rejects.toMatchObject({ code: 'NotFound' });
  });
});

test('what an edit of a deleted row has left is no row, and an insert replaces it', async () => {
  const store = await openNode();
  const map = store.map('tasks/a');
  await store.batch(() => [
    map.set('name', 'old'),
    map.field('votes').counter().add(4),
    map.field('~edited').flag().enable(),
  ]);
  const rows = collection(clientOf(store), tasks);
  expect([await rows.get('a'), await rows.query(), await rows.problems()]).toEqual([undefined, [], []]);
  await expect(rows.update('a', { done: true })).rejects.toMatchObject({ code: 'NotFound' });
  await rows.insert({ id: 'a', title: 'new' });
  expect(map.toObject()).toEqual({ id: 'a', name: 'new', done: false, price: 5 });
});

test('of concurrent inserts with one id, one succeeds, and concurrent additions all count', async () => {
  const rows = collection(clientOf(await openNode()), ordered);
  const inserts = await Promise.allSettled(['x', 'y', 'z'].map((title) => rows.insert({ id: 'a', title })));
  expect(inserts.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
  await Promise.all(Array.from({ length: 10 }, () => rows.update('a', { votes: { add: 1 } })));
  expect((await rows.get('a'))?.votes).toBe(10);
});

test('saving a row that was read earlier does not transform its values again', async () => {
  const store = await openNode();
  const rows = collection(clientOf(store), tasks);
  await rows.insert({ id: 'a', title: 'tea', price: 2 });
  const row = await rows.get('a');
  await collection(store, tasks).update('a', { price: 3 });
  // After this read, the old price counts as a change.
  await rows.get('a');
  await rows.update('a', { ...row });
  expect((await rows.get('a'))?.price).toBe(200);
});

test('an update that names only a conflicting field resolves the conflict', async () => {
  const [a, b] = (await openCluster(2)) as [Store, Store];
  await collection(a.with({ w: 'all' }), tasks).insert({ id: 'a', title: 'tea' });
  await Promise.all(
    [a, b].map((each, i) => collection(each.with({ w: 'all' }), tasks).update('a', { title: `v${i}` })),
  );
  const conflicts = (): unknown[] => a.map('tasks/a').field('name').register().conflicts();
  expect(conflicts()).toHaveLength(2);
  const rows = collection(clientOf(a), tasks);
  await rows.update('a', { title: (await rows.get('a'))!.title });
  expect(conflicts()).toHaveLength(1);
});

test('placing a row gives positions to the older rows that must follow it', async () => {
  const store = await openNode();
  for (const id of 'abcd') await collection(store, tasks).insert({ id, title: id });
  const rows = collection(clientOf(store), ordered);
  await rows.insert({ id: 'x', title: 'x' }, { after: 'b' });
  await rows.move('d', { after: null });
  expect(collection(store, ordered).query().ids.get().join('')).toBe('dabxc');
});

test('queries cross pages, skip nested keys, and stop at the limit if the order is by id', async () => {
  const store = await openNode();
  const local = collection(store, tasks);
  await store.batch(() => {
    for (let i = 1_000; i < 2_200; i++) local.insert({ id: `${i}`, title: 't', votes: i % 7 });
    collection(store, tasks.under('tasks/1000/')).insert({ title: 'nested' });
    store.register('tasks/1001').set('not a map');
  });
  const counted = vi.fn<Fetch>(fetch as unknown as Fetch);
  const rows = collection(clientOf(store, { fetch: counted }), tasks);
  for (const query of [{}, { where: { votes: 3 }, limit: 170 }, { orderBy: ['votes', 'desc'], limit: 9 }] as const)
    expect(await rows.query(query)).toEqual(local.query(query).get());
  counted.mockClear();
  expect((await rows.query({ orderBy: ['id', 'desc'], limit: 2 })).map(({ id }) => id)).toEqual(['2199', '2198']);
  expect(counted).toHaveBeenCalledTimes(1);
});

test('rows that exceed a page or a response are read whole', async () => {
  const store = await openNode();
  const local = collection(store, tasks);
  for (const id of 'abc') await local.insert({ id, title: id, extra: id.repeat(600_000) });
  for (const half of 'xy')
    await local.update('a', { tags: { add: Array.from({ length: 5_100 }, (_, i) => half + i) } });
  const rows = collection(clientOf(store), tasks);
  expect(await rows.query()).toEqual(local.query().get());
  await rows.update('a', { tags: { remove: ['y99'] } });
  expect(local.get('a')?.tags).toHaveLength(10_199);
});

describe('with a user token', () => {
  const key = generateKey();

  test('only rows under its prefixes are read and written', async () => {
    const store = await openNode({ key });
    await collection(store, tasks.under('all/')).insert({ id: 'a', title: 'tea' });
    const client = clientOf(store, {
      token: issueToken(key, { user: 'ann', write: ['ann/', 'all/tasks/x'], read: ['all/'] }),
    });
    const [own, shared, foreign] = [tasks.under('ann/'), ordered.under('all/'), tasks.under('bob/')].map((each) =>
      collection(client, each),
    );
    await own!.insert({ id: 'a', title: 'mine' });
    await own!.update('a', { done: true });
    expect([await own!.query(), await shared!.query()]).toMatchObject([[{ done: true }], [{ title: 'tea' }]]);
    const calls = [
      () => shared!.update('a', { done: true }),
      () => shared!.delete('a'),
      // It would give the row `a` a position.
      () => shared!.insert({ id: 'x', title: 'x' }, { after: null }),
      () => foreign!.get('a'),
      () => foreign!.query(),
      () => foreign!.insert({ title: 'x' }),
    ];
    for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'NotPermitted' });
  });

  test('row rules validate each write as a whole', async () => {
    const rule = rowRules(tasks, {
      insert: ({ after }) => !after.done || 'A new task is open.',
      update: ({ changed }) => !changed.includes('price') || 'The price is fixed.',
      delete: () => 'Tasks stay.',
    });
    const store = await openNode({ key, validate: rule });
    const rows = collection(clientOf(store, { token: issueToken(key, { user: 'ann', write: [''] }) }), tasks);
    await rows.insert({ id: 'a', title: 'tea' });
    await rows.update('a', { done: true });
    const refused = {
      'A new task is open.': () => rows.insert({ title: 'x', done: true }),
      'The price is fixed.': () => rows.update('a', { title: 'cheap tea', price: 1 }),
      'Tasks stay.': () => rows.delete('a'),
    };
    for (const [reason, call] of Object.entries(refused))
      await expect(call()).rejects.toMatchObject({ code: 'WriteRefused', message: expect.stringContaining(reason) });
    expect(await rows.query()).toMatchObject([{ title: 'tea', done: true, price: 500 }]);
    await expect(rows.update('b', { done: true }, { idempotencyKey: 'u' })).rejects.toMatchObject({ code: 'NotFound' });
    await expect(rows.insert({ id: 'a', title: 'x' }, { idempotencyKey: 'i' })).rejects.toMatchObject({
      code: 'RowExists',
    });
  });
});

describe('retries and failover', () => {
  test('a write whose response was lost is applied once, if it is repeated with its key', async () => {
    const store = await openNode();
    let count = 0;
    const losing = aroundWrites(async (send) => {
      const response = await send();
      if (count++ % 2 === 0) throw new TypeError('fetch failed');
      return response;
    });
    const rows = collection(clientOf(store, { fetch: losing }), tasks);
    const insert = () => rows.insert({ id: 'a', title: 'tea', votes: 1 }, { idempotencyKey: 'i' });
    const update = () => rows.update('a', { votes: { add: 1 } }, { idempotencyKey: 'u' });
    for (const write of [insert, update]) {
      await expect(write()).rejects.toMatchObject({ code: 'Unreachable' });
      expect((await write()).dots).not.toEqual([]);
    }
    expect((await rows.get('a'))?.votes).toBe(2);
    await rows.delete('a');
    count = 1;
    await insert();
    expect(store.has('tasks/a')).toBe(false);
  });

  test('a write in doubt is not sent to another member, and later calls are', async () => {
    const [a, b] = (await openCluster(2)) as [Store, Store];
    let isFirst = true;
    const failing = aroundWrites(async (send) => {
      const response = await send();
      if (!isFirst) return response;
      isFirst = false;
      await a.close();
      throw new TypeError('fetch failed');
    });
    await collection(a.with({ w: 'all' }), tasks).insert({ id: 'a', title: 'tea' });
    const rows = collection(new Client([urlOf(a), urlOf(b)], { fetch: failing }), tasks);
    await expect(rows.update('a', { votes: { add: 1 } }, { w: 'all' })).rejects.toMatchObject({
      code: 'OutcomeUnknown',
    });
    await rows.update('a', { votes: { add: 10 } });
    await eventually(async () => expect((await rows.get('a'))?.votes).toBe(11));
  });

  test('an update is not dropped by a member that has yet to receive the row', async () => {
    const key = generateKey();
    const [a, b] = [await openNode({ key }), await openNode({ key })];
    await collection(a, tasks).insert({ id: 'a', title: 'tea' });
    // A load balancer, which sends reads and writes to different members.
    const balancing: Fetch = (url, init) =>
      (fetch as unknown as Fetch)(init.method === 'POST' ? url.replace(urlOf(a), urlOf(b)) : url, init);
    const rows = collection(clientOf(a, { fetch: balancing }), tasks);
    await expect(rows.update('a', { done: true }, { timeoutMs: 50 })).rejects.toMatchObject({ code: 'Timeout' });
  });
});

test('a bundle with a client and a collection has no replica, storage or transport', async () => {
  const path = (name: string): string =>
    JSON.stringify(fileURLToPath(new URL(`../../../../src/${name}/index.ts`, import.meta.url)));
  const entry = `export { Client } from ${path('api/client')}; export { collection, defineCollection } from ${path('app/collections')};`;
  const plugin = {
    name: 'entry',
    resolveId: (id: string) => (id === 'entry' ? id : null),
    load: (id: string) => (id === 'entry' ? entry : null),
  };
  await using bundle = await rolldown({ input: 'entry', platform: 'browser', plugins: [plugin] });
  const all = (await bundle.generate({ minify: true })).output;
  // Only a client that must encrypt its requests loads this chunk.
  const sealed = all.find((chunk) => chunk.type === 'chunk' && chunk.facadeModuleId?.endsWith('sealed-http/fetch.ts'));
  expect(sealed).toMatchObject({ isDynamicEntry: true });
  expect(gzipSync((sealed as { code: string }).code).length).toBeLessThan(28_000);
  const output = all.filter((chunk) => chunk !== sealed);
  const modules = output.flatMap((chunk) =>
    chunk.type === 'chunk'
      ? Object.entries(chunk.modules).flatMap(([id, { renderedLength }]) => (renderedLength > 0 ? [id] : []))
      : [],
  );
  expect(modules.some((id) => id.endsWith('remote-collection.ts'))).toBe(true);
  const heavy =
    /crdts\/(engine\/engine|replica)\.ts|replica\/replica\.ts|src\/runtime\/(node\/(?!limits)|mesh)|platform\/(storage|transport(?!\/sealed-http\/contract))|node_modules(?!\/@exodus)|node:/;
  expect(modules.filter((id) => heavy.test(id))).toEqual([]);
  const bytes = output.reduce((sum, chunk) => sum + ('code' in chunk ? gzipSync(chunk.code).length : 0), 0);
  expect(bytes).toBeLessThan(125_000);
});

test('a query that cannot match throws over HTTP as in a store', async () => {
  const lists = defineCollection('lists', {});
  const items = defineCollection(
    'items',
    { n: 0, due: z.date(), list: ref(lists, { onDelete: 'clear' }) },
    { search: ['n'] },
  );
  const store = await openNode();
  for (const rows of [collection(store, items), collection(clientOf(store), items)]) {
    const query = rows.query.bind(rows) as (options: object) => unknown;
    for (const ask of [
      async () => query({ where: { n: '1' } }),
      async () => query({ range: { due: { gt: '2030' } } }),
      async () => query({ search: '1' }),
      async () => query({ include: { owner: parent(lists, { by: 'n' }) } }),
      async () => rows.sum('due' as never),
    ])
      await expect(ask()).rejects.toMatchObject({ code: 'InvalidOption' });
  }
});
