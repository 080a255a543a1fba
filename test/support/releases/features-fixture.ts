/**
 * The fixture of the features that give ordinary records a meaning, or keep records of their own: deadlines, the values of Redis
 * clients, stocks, the trash, published schemas, retries and seeds. make-fixtures.ts includes it in each release.
 *
 * A list of records would not show that a later release misreads them. So `featuresIn` asks each feature's own reader. It also runs on
 * the stores of earlier releases, so add to its keys and requests, but never change one.
 */
import { z } from 'zod';
import { formatDot } from '../../../crdts/causality/dot.ts';
import { isEntered } from '../../../crdts/causality/timestamp.ts';
import { endOfPrefix, keyPrefix, nameAt, type Path, typed } from '../../../crdts/encoding/path.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { Place } from '../../../crdts/handles/handles.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import { editsOfInsert, PURGED_SUFFIX, suffixOf, TRASHED, TRASHED_SUFFIX } from '../../../crdts/rows/row-layout.ts';
import { editsOfNewStock } from '../../../crdts/stocks/stock-records.ts';
import { addToCounter } from '../../../crdts/types/counter.ts';
import { decodeValue, setRegister } from '../../../crdts/types/register.ts';
import { turnOff, turnOn } from '../../../crdts/types/toggle.ts';
import { requestDigestOf } from '../../../src/api/http/request-digest.ts';
import { Query } from '../../../src/api/http/request.ts';
import { TEXT } from '../../../src/api/http/schema.ts';
import { Cell } from '../../../src/api/redis/data/cell.ts';
import { counter, defineCollection, ref, set, stock, unique } from '../../../src/app/collections/index.ts';
import { describeCollection } from '../../../src/app/collections/schema-description/describe.ts';
import { expiringKey } from '../../../src/app/expiry/index.ts';
import { latestTakes } from '../../../src/core/inspect/stock/take-notes.ts';
import { attemptIn, isRepeatOf, MEMBER_ATTEMPTS, type RequestDigest } from '../../../src/core/quorum/attempt-notes.ts';
import { Operations } from '../../../src/core/quorum/operations.ts';
import type { ReplicaOptions } from '../../../src/core/replica/contract.ts';
import { evictionNumberIn } from '../../../src/core/replica/leaves/holding.ts';
import { refusalsIn } from '../../../src/core/replica/outcomes/stored-refusals.ts';
import { reportOf, reportsIn } from '../../../src/core/replica/retries/reports.ts';
import { StockIndex } from '../../../src/core/replica/stock/stock-index.ts';
import { collectionsIn, publish, publishedEntry, SCHEMA_SOURCES } from '../../../src/core/schema/published.ts';
import { shownItems } from '../../../src/runtime/backup/export.ts';
import { LastContact } from '../../../src/runtime/leaves/last-contact.ts';
import { dump, type FeaturesFixture, load } from './release.ts';
import { type WireNode, World } from '../replicas/wire.ts';

const DAY_MS = 86_400_000;
const SEED_ADDRESS = 'http://192.0.2.2:7717';
const RESTOCKED_ROW = 'stock:products/pot';
const LEAF = { role: 'leaf', interests: ['stock:', 'order:'] } as const;
/** Only a cluster without a key has seeds. */
const KEYLESS = { cluster: undefined } as const;

const mapOf = (key: string): Path => typed(keyPrefix(key), 'map');

/** The digest of an update over HTTP, which sets a title and adds `votes`. */
const requestOf = (votes: number): RequestDigest =>
  requestDigestOf({
    method: 'POST',
    part: 'tasks/dig',
    query: new Query(new Map([['field', ['a']]]), { field: { schema: TEXT, description: '' } }),
    body: {
      op: 'update',
      edits: [
        { field: 'title', type: 'register', op: 'set', value: 'Dig deep' },
        { field: 'votes', type: 'counter', op: 'add', value: votes },
      ],
    },
  });

// ---------------------------------------------------------------- writing

/** `optionsOf` gives a node its fixed randomness. */
export function makeFeaturesFixture(
  beginMs: number,
  optionsOf: (name: string) => Partial<ReplicaOptions>,
): FeaturesFixture {
  const world = new World();
  world.beginMs = beginMs;
  const member = world.node('mu', { ...optionsOf('mu'), ...KEYLESS });
  const seed = world.node('nu', { ...optionsOf('nu'), ...KEYLESS });
  const leaf = world.node('xi', { ...optionsOf('xi'), ...KEYLESS, ...LEAF, interests: [...LEAF.interests, 'redis:'] });
  formCluster(world, member, leaf, seed);
  writeRedisValues(member);
  writeStocks(world, member, leaf);
  evictRedisValues(world, member, leaf);
  writeRows(world, member);
  writeRetries(world, member);
  writeDeadlines(world, member);
  writeLateAddition(world, member, leaf);
  world.run(1_000);
  const stored = { atMs: world.now().wallMs + 120_000, member: dump(member.store), leaf: dump(leaf.store) };
  return { ...stored, reads: featuresIn(stored), exported: [...shownItems(Place.hostOf(member.data.key('')), {})] };
}

/** The member founds a cluster with the leaf, because its seed starts later. */
function formCluster(world: World, member: WireNode, leaf: WireNode, seed: WireNode): void {
  const { identity, admin } = member.replica;
  identity.join(SEED_ADDRESS);
  admin.standAlone(world.now());
  identity.lineage.raise(2);
  world.connect(leaf, member);
  world.run(3_000);
  // The seed ends the first connection when it takes the cluster's id.
  dialSeed(world, member, seed);
  dialSeed(world, member, seed);
}

function dialSeed(world: World, member: WireNode, seed: WireNode): void {
  const link = world.newLink();
  member.links.set(link, seed);
  seed.links.set(link, member);
  member.replica.connect(link, world.now(), true, null, { nodes: [], join: SEED_ADDRESS });
  seed.replica.connect(link, world.now());
  world.run(3_000);
}

function writeRedisValues({ data }: WireNode): void {
  const host = Place.hostOf(data.key(''));
  for (const [key, text] of [
    ['redis:text', '007'],
    ['redis:integer', '5'],
  ] as const)
    host.write(new Cell(host, keyPrefix(key)).replacement(text));
  new Cell(host, keyPrefix('redis:integer')).add(5n, 2n);
}

function writeStocks(world: World, member: WireNode, leaf: WireNode): void {
  const { data } = member;
  data.stock('stock:strict').add(12);
  data.stock('stock:strict').take(2);
  data.stock('stock:recounted').add(9);
  data.stock('stock:recounted').recount(4);
  data.stock('stock:again').add(9);
  data.stock('stock:again').take(1);
  member.replica.write(
    member.replica.stocks.ledgerOf(mapOf('stock:again')).openPaths.map((path) => turnOff(path)),
    world.now(),
  );
  data.stock('stock:again').add(2);
  data.stock('stock:short').add(1);
  data.stock('stock:short').allowShortfall();
  world.run(2_000);
  const { stocks, node } = leaf.replica;
  leaf.replica.withStocks(world.now(), () => stocks.reserve(mapOf('stock:strict'), 3, true));
  const order = setRegister(typed(keyPrefix('order:18'), 'register'), 3, 0);
  leaf.replica.write([...stocks.ledgerOf(mapOf('stock:short')).takeHappened(node, 3), order], world.now());
  world.run(3_000);
}

function evictRedisValues(world: World, member: WireNode, leaf: WireNode): void {
  leaf.replica.hold(LEAF.interests, world.now());
  world.run(1_000);
  if (leaf.links.size === 0) world.connect(leaf, member);
  world.run(3_000);
  const contact = new LastContact(leaf.store);
  contact.metMs = world.now().wallMs;
  contact.savedOn = [member.replica.node];
  contact.save();
}

function writeRows(world: World, { replica }: WireNode): void {
  const projects = defineCollection(
    'projects',
    { name: unique(z.string().min(1).max(80).regex(/^\S/)) },
    { trash: { retentionMs: 30 * DAY_MS } },
  );
  const tasks = defineCollection('tasks', {
    title: '',
    size: z.enum(['small', 'large']).default('small'),
    project: ref(projects, { onDelete: 'cascade' }),
    votes: counter(),
    tags: set(),
    left: stock(),
  });
  const ruled = [projects, tasks].map((each) => describeCollection(each, { isClosed: true }).description);
  const pushed = describeCollection(projects, { spaces: 'team:', isUnderAnyPrefix: true }).description;
  const write = (...edits: Edit[]): unknown => replica.write(edits, world.now());
  write(publish('rules', ruled), publish('push', [pushed]));
  const text = (field: string, value: string) => ({ field, type: 'register', op: 'set', value }) as const;
  write(...editsOfInsert(mapOf('projects/garden'), 'garden', [text('name', 'Garden')]));
  const fields = [text('project', 'garden'), { ...text('size', 'small'), isDefault: true }];
  write(...editsOfInsert(mapOf('tasks/dig'), 'dig', fields));
  write(setRegister(mapOf('projects/garden') + TRASHED_SUFFIX, world.now().wallMs, 0));
  write(turnOn(mapOf('projects/cellar') + PURGED_SUFFIX, 0));
}

function writeRetries(world: World, { replica }: WireNode): void {
  const { wallMs } = world.now();
  const edits = [
    setRegister(mapOf('tasks/dig') + suffixOf('title', 'register'), 'Dig deep', 0),
    addToCounter(mapOf('tasks/dig') + suffixOf('votes', 'counter'), 2),
  ];
  const operations = new Operations(replica.engine, replica.identity);
  replica.write(operations.remembered('update-1', edits, wallMs, { request: requestOf(2) }), world.now());
  const duplicate = { reason: 'stock-addition', space: 'shop', key: 'teapot', amount: 5, atMs: wallMs } as const;
  replica.write([reportOf(duplicate, wallMs, `${replica.node}1`)], world.now());
}

function writeDeadlines(world: World, { data }: WireNode): void {
  const longMs = Date.UTC(2100, 0) - world.now().wallMs;
  const ttls = { coming: longMs, passed: 60_000, persisted: 60_000, replaced: 60_000 };
  for (const [name, ttlMs] of Object.entries(ttls)) {
    const key = expiringKey(data, `deadline:${name}`);
    key.counter().add(2);
    key.map().set('name', 'Ann');
    key.expire(ttlMs);
  }
  expiringKey(data, 'deadline:persisted').persist();
  data.register('deadline:replaced').set('lasting');
}

/** The leaf ends offline, with an addition to a row that the member has deleted and inserted again. */
function writeLateAddition(world: World, member: WireNode, leaf: WireNode): void {
  const { replica } = member;
  const map = mapOf(RESTOCKED_ROW);
  const insert = (amount: number): void => {
    const seals = editsOfNewStock(Place.hostOf(member.data.key('')), restockedIn(member).path, 0);
    replica.write([...editsOfInsert(map, 'pot', []), ...seals], world.now());
    restockedIn(member).add(amount);
  };
  insert(20);
  world.run(2_000);
  for (const link of [...leaf.links.keys()]) world.cut(link);
  restockedIn(leaf).add(5);
  member.data.map(RESTOCKED_ROW).clear();
  insert(100);
}

const restockedIn = ({ data }: WireNode) => data.map(RESTOCKED_ROW).field('left').stock();

// ---------------------------------------------------------------- reading

/** What the features of the current code read in these stores, as JSON. */
export function featuresIn({ atMs, ...stores }: Pick<FeaturesFixture, 'atMs' | 'member' | 'leaf'>): object {
  const world = new World();
  world.beginMs = atMs;
  const opened = (name: string, entries: FeaturesFixture['member'], options = {}): WireNode => {
    const store = new MemoryStore();
    load(store, entries);
    return world.node(name, { ...KEYLESS, ...options, store });
  };
  const [member, leaf] = [opened('mu', stores.member), opened('xi', stores.leaf, LEAF)];
  const { engine } = member.replica;
  const { metMs, savedOn } = new LastContact(leaf.store);
  const reads = {
    deadlines: byName(['coming', 'passed', 'persisted', 'replaced'], (name) => {
      const key = expiringKey(member.data, `deadline:${name}`);
      const ttlMs = key.ttlMs();
      return {
        endMs: ttlMs === undefined ? null : atMs + ttlMs,
        count: key.counter().get(),
        fields: key.map().toObject(),
      };
    }),
    redis: byName(['text', 'integer'], (name) =>
      new Cell(Place.hostOf(member.data.key('')), keyPrefix(`redis:${name}`)).get(),
    ),
    stocks: byName(['strict', 'recounted', 'again', 'short'], (name) => stockIn(member, `stock:${name}`, atMs)),
    schemas: byName(SCHEMA_SOURCES, (source) => collectionsIn(source, publishedEntry(engine, source)!)),
    rows: rowsIn(member),
    retries: retriesIn(member, atMs),
    seeds: seedsIn(member),
    leaf: {
      reservation: new StockIndex(leaf.store).reservationOf(mapOf('stock:strict')),
      share: leaf.data.stock('stock:strict').share,
      evictionNumber: evictionNumberIn(leaf.store),
      contact: { metMs, savedOn },
    },
    // This connects the two stores, so it comes last.
    lateAddition: lateAdditionIn(world, member, leaf),
  };
  return JSON.parse(JSON.stringify(reads)) as object;
}

const byName = <Name extends string>(names: readonly Name[], read: (name: Name) => unknown): object =>
  Object.fromEntries(names.map((name) => [name, read(name)]));

function stockIn({ data, replica }: WireNode, key: string, atMs: number): object {
  const handle = data.stock(key);
  const { shortfall, allowsShortfall } = handle;
  const takes = latestTakes(replica.engine, handle.path, shortfall, atMs);
  return { amount: handle.get(), shares: handle.shares(), allowsShortfall, shortfall, takes };
}

function lateAdditionIn(world: World, member: WireNode, leaf: WireNode): object {
  world.connect(leaf, member);
  world.run(3_000);
  const handedBack = [...refusalsIn(leaf.store)].filter(({ type }) => type === 'counter');
  return {
    amounts: [member, leaf].map((node) => restockedIn(node).get()),
    handedBack: handedBack.map(({ value }) => decodeValue(value)),
  };
}

function rowsIn({ data, replica: { engine, trashNotes } }: WireNode): object {
  return {
    trashedMs: data.map('projects/garden').get(TRASHED),
    notes: trashNotes!.page('', 10).map((map) => ({ key: nameAt(map, 0), seenMs: trashNotes!.get(map)?.seenMs })),
    isDefault: !engine.read(mapOf('tasks/dig') + suffixOf('size', 'register')).entries.some(isEntered),
  };
}

function retriesIn({ replica: { engine, identity } }: WireNode, atMs: number): object {
  const notes = [...engine.records(MEMBER_ATTEMPTS, endOfPrefix(MEMBER_ATTEMPTS))];
  const earlier = new Operations(engine, identity).earlier('update-1', [], atMs, requestOf(2));
  return {
    dots: earlier?.dots.map(({ actor, n }) => formatDot(actor, n)),
    attempts: notes
      .flatMap(([path, record]) => attemptIn(path, record) ?? [])
      .map(({ node, first, time, request, effects }) => ({
        node,
        first,
        time,
        request,
        acceptsOtherRequest: isRepeatOf(requestOf(3), request),
        additions: effects?.additions.map(({ path, amount }) => ({ path, amount })),
        values: effects?.values,
      })),
    duplicates: reportsIn(engine, atMs),
  };
}

function seedsIn({ replica: { identity, node } }: WireNode): object {
  const { generation, reachedSeeds } = identity.lineage;
  return { generation, reached: reachedSeeds, listed: identity.nodes().get(node)?.seeds };
}
