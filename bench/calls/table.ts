/**
 * The calls that the group `calls` times. One entry serves all interfaces that have the call.
 *
 * A call is repeated with a new number `i` each time. It must leave the scene about as large as it was, so some entries
 * pair a call with its reverse. Whatever it returns is read to the end: a promise, a live value or an iterator.
 */
import type { Client } from '../../src/api/client/index.ts';
import type { Live } from '../../src/app/live/index.ts';
import type { Feed } from '../../src/index.ts';
import { BYTES, idOf, type Scene, type Varied } from './scene.ts';

/** What a store and a client have in common. Over HTTP, these are the client's handles, with the same arguments. */
export type Common = Pick<Scene, 'data' | 'projects' | 'tasks' | 'cards' | 'files' | 'kit' | 'definitions'>;

export interface Call {
  /** Through a store and through a client. */
  readonly both?: (scene: Common, i: number) => unknown;
  readonly store?: (scene: Scene, i: number) => unknown;
  readonly http?: (client: Client, i: number) => unknown;
  /** Arguments of `hearsay`, separated by spaces. `#` stands for `i`, and `;` separates commands. */
  readonly command?: string;
  /** A live value that has a subscriber meanwhile. */
  readonly showing?: (scene: Scene) => Live<unknown>;
  /** The variations that make the call's job larger. */
  readonly job?: readonly Varied[];
  /** `quorum`: to run on a member, with no other member switched off. `link`: that sync is not paused. */
  readonly needs?: 'member' | 'quorum' | 'link';
}

const PAGE = { limit: 20 } as const;
const ROW: readonly Varied[] = ['row-text', 'row-set'];
const ALL_ROWS: readonly Varied[] = ['rows', 'children', 'unsent', ...ROW];
const EVERYTHING: readonly Varied[] = [
  'keys',
  'elements',
  'tombstones',
  'trash',
  'edits',
  'files',
  'spaces',
  'jobs',
  ...ALL_ROWS,
];

/** The bound excludes nothing, and makes each query a new one. The large row has rank 0. */
const ranks = (i: number) => ({ rank: { gte: 1, lt: 1e6 + i } });
const firstTasks = (i: number) => ({ range: ranks(i), orderBy: 'rank', ...PAGE }) as const;
const rename = ({ tasks }: Common, i: number): unknown => tasks.update('z000001', { title: `Task ${i}` });

async function insertAndDelete({ tasks }: Common, i: number): Promise<void> {
  await tasks.insert({ id: `n${i}`, title: 'New', code: `n${i}`, project: 'main' });
  await tasks.delete(`n${i}`);
}

/** Reads the first item, after `cause` has run. */
async function first(items: AsyncIterable<unknown>, cause?: () => unknown): Promise<void> {
  const iterator = items[Symbol.asyncIterator]();
  await Promise.all([iterator.next(), cause?.()]);
  await iterator.return?.();
}

/** Reads and acknowledges the feed up to the write. */
async function follow(write: PromiseLike<unknown>, feed: Feed): Promise<void> {
  await write;
  for await (const batch of feed) if ((await batch.ack()) && batch.isCaughtUp) return;
}

export const CALLS: Readonly<Record<string, Call>> = {
  // Keys and data types
  'register.set': { both: ({ data }, i) => data.register('register').set(i), command: 'set register #' },
  'register.set with ttlMs': { both: ({ data }, i) => data.register('brief').set(i, { ttlMs: 1e7 }) },
  'register.get': { both: ({ data }) => data.register('key/z000001').get(), command: 'get key/z000001' },
  'counter.add, get': {
    both: async ({ data }) => (await data.counter('counter').add(1), data.counter('counter').get()),
    command: 'incr counter',
  },
  'flag.enable': { both: ({ data }) => data.flag('flag').enable() },
  'stock.take': { both: ({ data }) => data.stock('stock').take(1), needs: 'member', command: 'stock take stock' },
  'set.add, remove': {
    both: async ({ data }, i) => (await data.set('set').add(i), data.set('set').remove(i)),
    command: 'add set n#; remove set n#',
  },
  'set.has': { both: ({ data }) => data.set('set').has('z000001') },
  'set.size': { store: ({ data }) => data.set('set').size, job: ['elements'] },
  'set.values, a page': { both: ({ data }) => data.set('set').values(PAGE) },
  'set.values': { both: ({ data }) => data.set('set').values(), job: ['elements'], command: 'get set' },
  'map.set, delete': {
    both: async ({ data }, i) => (await data.map('map').set(`n${i}`, i), data.map('map').delete(`n${i}`)),
    command: 'set map # -f n',
  },
  'map.get': { both: ({ data }) => data.map('map').get('z000001') },
  'map.keys, a page': {
    store: ({ data }) => data.map('map').keys(PAGE),
    http: (client) => client.map('map').entries(PAGE),
  },
  'map.toObject': { store: ({ data }) => data.map('map').toObject(), job: ['elements'] },
  'list.push, delete': {
    both: async ({ data }, i) => (await data.list('list').push(i), data.list('list').delete(-1)),
    command: 'list push list #',
  },
  'list.insert, delete': {
    both: async ({ data }, i) => (await data.list('list').insert(9, i), data.list('list').delete(9)),
  },
  'list.move': { both: ({ data }) => data.list('list').move(2, 20), command: 'list move list 2 20' },
  'list.length, slice': { store: ({ data }) => data.list('list').slice(data.list('list').length - 20) },
  has: { store: ({ data }) => data.has('set') && data.has('map') && data.has('tasks/row') },
  delete: {
    both: async ({ data }, i) => (await data.register(`n${i}`).set(i), data.key(`n${i}`).delete()),
    command: 'set n# 1; del n#',
  },
  expire: { store: ({ kit, data }, i) => kit.expiringKey(data, 'map').expire(1e7 + i) },
  batch: {
    store: ({ data }, i) => data.batch(() => data.register('register').set(i)),
    http: (client, i) => client.batch([{ key: 'register', op: 'set', value: i }]),
  },
  'keys, a page': { both: ({ data }) => data.keys('key/', PAGE), command: 'ls key/ -n 20' },
  'keys, a page of rows': { both: ({ data }) => data.keys('tasks/', { limit: 1 }) },
  'keys of containers': { both: ({ data }) => data.keys('', { after: 'l', until: 't', limit: 3 }) },
  'scan, a page': {
    store: ({ data }) => Array.from(data.scan('key/', PAGE), ({ value }) => value()),
    http: (client) => client.keys('key/', { ...PAGE, hasValues: true }),
  },
  'export a prefix': {
    store: ({ data }) => data.export({ prefix: 'key/z' }),
    http: (client) => client.export('key/z'),
    command: 'export key/z',
  },
  refresh: { store: ({ data }) => data.refresh('key/z000001', { r: 1 }), needs: 'member' },
  session: {
    store: async ({ data }, i) => (await data.session()).register('register').set(i),
    http: (client, i) => client.session().register('register').set(i),
  },

  // Rows
  'row get': { both: ({ tasks }) => tasks.get('row'), job: ROW, command: 'get tasks/row' },
  getBy: { both: ({ tasks }) => tasks.getBy('code', 'z000002') },
  'row update': {
    both: ({ tasks }, i) => tasks.update('row', { title: `Unusual ${i}` }),
    command: 'set tasks/row t# -f title',
  },
  'row update, a counter': { both: ({ tasks }) => tasks.update('row', { votes: { add: 1 } }) },
  'row update, a set': {
    both: ({ tasks }, i) => tasks.update('row', { tags: { add: [`n${i}`], remove: [`n${i - 1}`] } }),
  },
  'row update, a unique field': { both: ({ tasks }, i) => tasks.update('z000003', { code: `u${i}` }) },
  'row update, a reference': { both: ({ tasks }, i) => tasks.update('z000004', { project: i % 2 ? 'main' : 'other' }) },
  'parent update': { both: ({ projects }, i) => projects.update('other', { name: `${i}` }) },
  'row insert, delete': { both: insertAndDelete },
  'row delete, restore': {
    both: async ({ tasks }) => (await tasks.delete('z000005'), tasks.restore('z000005')),
    command: 'del tasks/z000005; trash restore tasks/z000005',
  },
  'row insert, delete, purge': {
    both: async (s, i) => (await insertAndDelete(s, -1 - i), s.tasks.purge(`n${-1 - i}`, { force: true })),
  },
  'parent delete, restore': {
    both: async ({ projects }) => (await projects.delete('parent'), projects.restore('parent')),
    job: ['children'],
  },
  'ordered insert, in a chain': {
    both: ({ cards }, i) => cards.insert({ id: `n${i}`, above: i === 0 ? 'card' : `n${i - 1}` }),
  },
  'ordered move': { both: ({ cards }, i) => cards.move('card', { after: i % 2 ? null : 'n0' }) },
  seed: { store: ({ kit, data, definitions }) => kit.seed(data, definitions.projects, [{ id: 'seeded' }]) },
  conflicts: { store: ({ tasks }) => tasks.conflicts('row'), job: ROW },

  // Queries
  'query by an index': { both: ({ tasks }, i) => tasks.query(firstTasks(i)) },
  'page by an index': { both: ({ tasks }, i) => tasks.page({ ...firstTasks(i), where: { project: 'main' } }) },
  'query in the manual order': {
    both: ({ kit, cards }, i) => cards.query({ where: { title: kit.not(`${i}`) }, limit: 2 }),
  },
  'count by an index': { both: ({ tasks }, i) => tasks.count({ where: { project: 'main' }, range: ranks(i) }) },
  'sum by an index': { both: ({ tasks }, i) => tasks.sum('rank', { where: { project: 'main' }, range: ranks(i) }) },
  'search, a rare word': { both: ({ tasks }, i) => tasks.query({ search: 'z00001', limit: 20 + i }) },
  'search, a common word': { both: ({ tasks }, i) => tasks.query({ search: 'task', ...firstTasks(i) }) },
  'search, ranked': { both: ({ tasks }, i) => tasks.query({ search: 'z00001', isRanked: true, limit: 20 + i }) },
  'include a parent': {
    both: ({ kit, definitions, tasks }, i) =>
      tasks.query({ ...firstTasks(i), include: { of: kit.parent(definitions.projects) } }),
  },
  'include children': {
    both: ({ kit, definitions, projects }, i) =>
      projects.query({ include: { first: kit.children(definitions.tasks, { ...firstTasks(i), limit: 1 }) } }),
  },
  trashed: { store: ({ tasks }) => tasks.trashed, job: ['trash'], command: 'trash ls tasks' },

  // Live values and undo
  'live(register), a write': {
    showing: ({ kit, data }) => kit.live(data.register('register')),
    store: ({ data }, i) => data.register('register').set(i),
  },
  'live(set), a write': {
    showing: ({ kit, data }) => kit.live(data.set('set')),
    store: ({ data }, i) => data.set('set')[i % 2 ? 'remove' : 'add']('n'),
  },
  'live(map), a write': {
    showing: ({ kit, data }) => kit.live(data.map('map')),
    store: ({ data }, i) => data.map('map').set('n', i),
  },
  'live(list), a write': {
    showing: ({ kit, data }) => kit.live(data.list('list')),
    store: ({ data }, i) => data.list('list').set(3, i),
  },
  'live(prefix), a write': {
    showing: ({ kit, data }) => kit.live(data, 'key/'),
    store: ({ data }, i) => data.register('key/z000002').set(i),
  },
  'live row, an update': {
    showing: ({ tasks }) => tasks.row('row'),
    store: ({ tasks }, i) => tasks.update('row', { title: `${i}` }),
  },
  'live query, an update': {
    showing: ({ tasks }) => tasks.query({ ...firstTasks(0), where: { project: 'main' } }),
    store: rename,
  },
  'live search, an update': { showing: ({ tasks }) => tasks.query({ search: 'task', ...PAGE }), store: rename },
  'live count, an insert': { showing: ({ tasks }) => tasks.count(), store: (s, i) => insertAndDelete(s, i + 1e6) },
  'live childCount, an insert': {
    showing: ({ kit, definitions, projects }) =>
      projects.query({ include: { count: kit.childCount(definitions.tasks) } }),
    store: (s, i) => insertAndDelete(s, i + 2e6),
  },
  'live trashed, a delete': { showing: ({ tasks }) => tasks.trashed, store: (s, i) => insertAndDelete(s, i + 3e6) },
  'unsentRows, an update': {
    showing: ({ kit, data, definitions }) => kit.unsentRows(data, definitions.tasks),
    store: rename,
  },
  'refusedActions, an update': {
    showing: ({ kit, data, definitions }) => kit.refusedActions(data, [definitions.tasks]),
    store: rename,
  },
  'liveStatus, an update': { showing: ({ kit, data }) => kit.liveStatus(data), store: rename },
  subscribe: { store: ({ tasks }, i) => tasks.row(`z${idOf(i % 30)}`).subscribe(() => {})() },
  'undo, redo': {
    async store({ kit, data, tasks }, i) {
      const history = kit.undoHistory(data);
      await tasks.update('row', { title: `Undone ${i}` });
      await history.undo();
      await history.redo();
      history.close();
    },
  },

  // Documents and files
  'document edit': { store: ({ text, provider }) => (text.insert(0, 'x'), provider.saved()) },
  'document open': {
    store: ({ kit, data }) => new kit.HearsayProvider(data, 'note', new kit.Doc()).destroy(),
    http: (client) => client.key('note').documents(),
    job: ['edits'],
  },
  'files.put, delete': {
    both: async ({ files }, i) => (await files.put(`n${i}`, BYTES), files.delete(`n${i}`)),
    needs: 'link',
  },
  'files.get': { both: ({ files }) => files.get('file'), needs: 'link' },
  'files.list': { both: ({ files }) => files.list('files/'), job: ['files'], command: 'files ls files/' },
  'files.live, a put': {
    showing: ({ files }) => files.live('files/'),
    store: ({ files }) => files.put('files/n', BYTES),
    needs: 'link',
  },

  // Watches, feeds, spaces and agreement
  'watch, a change': { store: ({ data }, i) => first(data.watch('watched'), () => data.register('watched').set(i)) },
  'watch, a listing': { both: ({ data }) => first(data.watch('key/z', { since: 'start' })) },
  'feed, a change': {
    store: ({ store, space, data }, i) =>
      follow(data.register('fed').set(i), store.feed('feed', { prefix: 'fed', ...(space && { spaces: space.name }) })),
    http: (client, i) => follow(client.register('fed').set(i), client.feed('feed', { prefix: 'fed' })),
    needs: 'quorum',
  },
  'space, a write': {
    store: async ({ store }, i) => {
      await using space = await store.space('visited');
      await space.register('key').set(i);
    },
    http: (client, i) => client.space('visited').register('key').set(i),
  },
  'spaces.list, a page': {
    store: ({ store }) => store.spaces.list({ limit: 5 }),
    needs: 'quorum',
    command: 'spaces list',
    job: ['spaces'],
  },
  'agreed.set': {
    both: ({ data }, i) => data.agreed('agreed').set(i),
    needs: 'quorum',
    command: 'agreed set agreed #',
  },
  lock: { both: ({ data }) => data.lock('lock', () => {}), needs: 'quorum' },
  'queue.add, discard': {
    both: async ({ data }, i) => data.queue('queue').discard((await data.queue('queue').add(i)).id),
    needs: 'quorum',
  },
  'queue.counts': { both: ({ data }) => data.queue('queue').counts(), needs: 'quorum' },

  // Status
  status: { store: ({ store }) => store.status(), http: (client) => client.status(), command: 'status' },
  metrics: { store: ({ store }) => store.metrics(), http: (client) => client.metrics(), needs: 'member' },
  copies: { both: ({ data }) => data.copies('key/z000001') },
  explain: {
    store: ({ data }) => data.inspect().explain('register'),
    http: (client) => client.explain('register'),
    needs: 'member',
    command: 'explain register',
  },
  'pending, a page': {
    store: ({ data }) => data.inspect().pending(PAGE),
    http: (client) => client.pending(PAGE),
    needs: 'member',
  },
  clock: { store: ({ data }) => data.inspect().clock(), http: (client) => client.clock(), needs: 'member' },
  doctor: { http: (client) => client.doctor(), command: 'doctor' },
  usage: { http: (client) => client.usage(), job: EVERYTHING },

  // These come last, because they leave all rows in memory.
  'query without an index': { both: ({ tasks }, i) => tasks.query({ orderBy: 'title', limit: 20 + i }), job: ALL_ROWS },
  'query by id': { both: ({ tasks }, i) => tasks.query({ orderBy: ['id', 'desc'], limit: 20 + i }), job: ALL_ROWS },
  'live query without an index, an update': {
    showing: ({ tasks }) => tasks.query({ orderBy: 'title', ...PAGE }),
    store: rename,
  },
  'live problems, an update': { showing: ({ tasks }) => tasks.problems, store: rename },
  'live duplicates, an update': {
    showing: ({ tasks }) => tasks.duplicates,
    store: (s, i) => s.tasks.update('z000003', { code: `d${i}` }),
  },
};
