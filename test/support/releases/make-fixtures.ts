/**
 * Creates this version's folder in test/fixtures, with the contents that release.ts describes:
 *
 *     npx tsx test/support/releases/make-fixtures.ts [DIR]
 *
 * With DIR, it writes there instead, for a trial. Otherwise run it once per release (docs/internals/RELEASING.md), with the
 * code of that release. An existing folder is never rewritten, because it records what that release wrote. Actors, times
 * and randomness are fixed, so two runs give the same bytes, except for the nonce of the challenge, the headers of backups
 * and the LMDB file.
 */
import { age } from '../storage/ageing.ts';
import { hex, unhex } from '../../../src/core/protocol/terms.ts';
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { fromByteString, toByteString, Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { type Actor, actorFrom } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { Replica as Changing } from '../../../crdts/replica.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { Handles } from '../../../crdts/handles/handles.ts';
import { keysPrefix, elementPath, endOfPrefix, keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import { NO_BYTES, type SentRecord, writeRecords } from '../../../crdts/records/record.ts';
import { addToCounter, resetCounter } from '../../../crdts/types/counter.ts';
import { setRegister } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { piecesOf } from '../../../src/runtime/backup/pieces.ts';
import type { Grant } from '../../../src/core/cluster/grants.ts';
import { hostOf, SERVICE_NAME, textOf, readPacket } from '../../../src/platform/discovery/dns-sd.ts';
import { type BackupSince, BackupWriter } from '../../../src/runtime/backup/format.ts';
import { writeView } from '../../../src/runtime/agreement/saved-view.ts';
import { openLmdb } from '../../../src/platform/storage/lmdb/lmdb.ts';
import type { Connection } from '../../../src/platform/transport/contract.ts';
import { type Credentials, sealAsDialer, SealListener } from '../../../src/platform/transport/seal.ts';
import { ClusterKey } from '../../../src/platform/auth/key.ts';
import { createToken } from '../../../src/platform/auth/issuer.ts';
import { sha256 } from '../../../src/platform/system/hash.ts';
import { encodeMessage } from '../../../src/core/protocol/codec.ts';
import type { Message } from '../../../src/core/protocol/messages.ts';
import { BatchWriter } from '../../../src/core/sync/upload/format.ts';
import { Operations } from '../../../src/core/quorum/operations.ts';
import { encodeSession } from '../../../src/core/quorum/session.ts';
import type { ReplicaOptions } from '../../../src/core/replica/contract.ts';
import { encodePosition } from '../../../src/core/replica/data/feed.ts';
import { encodeSeen } from '../../../src/core/sync/clocks/seen-lists.ts';
import { encodeClock } from '../../../src/core/sync/clocks/wire-clock.ts';
import { randomSchedule } from '../../../src/testing/core/random-schedule.ts';
import { formatSchedule } from '../../../src/testing/core/schedule.ts';
import {
  clockJson,
  type ConversationFixture,
  dump,
  type FilesFixture,
  FIXTURES,
  holdingsOf,
  load,
  type MessageFixture,
  messageJson,
  type Opened,
  type Release,
  type StoreFixture,
  toJson,
  valuesOf,
} from './release.ts';
import { textOf as textOfCursor } from '../../../src/api/store/space/cursor.ts';
import { writeDevice } from './device-fixture.ts';
import { makeFeaturesFixture } from './features-fixture.ts';
import { makeSpacesFixture } from './spaces-fixture.ts';
import { type WireNode, World } from '../replicas/wire.ts';
import { STAMP_KEY } from '../../../src/core/schema/index-keys.ts';

const BEGIN_MS = Date.UTC(2025, 9, 9, 8);
const CLUSTER = '0c1d5e7a0c1d5e7a0c1d5e7a0c1d5e7a';
const KEY = new ClusterKey(Uint8Array.from({ length: 32 }, (_, i) => 7 * i + 1));
const GRANT: Grant = {
  id: '00c0ffee00c0ffee',
  mode: 'write',
  prefixes: ['shared:', 'leaf:'],
  expiresMs: null,
};

/** Deterministic pseudo-random bytes. */
function luck(name: string): (count: number) => Uint8Array {
  let drawn = 0;
  return (count) => new Uint8Array(createHash('sha256').update(`${name} ${drawn++}`).digest().subarray(0, count));
}

const actorOf = (name: string): Actor => actorFrom(luck(name)(8));

const clockFrom = (...intervals: (readonly [Actor, number, number])[]): Clock => {
  const clock = new Clock();
  for (const [actor, from, to] of intervals) clock.add(actor, from, to);
  return clock;
};

const register = (key: string): string => typed(keyPrefix(key), 'register');
const counter = (key: string): string => typed(keyPrefix(key), 'counter');

// ---------------------------------------------------------------- messages

const ADA = actorOf('ada');
const BEA = actorOf('bea');
const CY = actorOf('cy');

/** The entry that `edit` creates on an empty record, or on `seen`. */
function entryOf(edit: Edit, actor: Actor, n: number, seen: SentRecord['entries'] = []): SentRecord['entries'][number] {
  const decision = edit.decide(seen, { actor, n });
  if (decision === null) throw new Error('nothing was decided');
  const { kind, body, expires } = decision;
  return { actor, n, time: 1_000 * (BEGIN_MS + n), kind, expires, body };
}

function someRecords(): SentRecord[] {
  const text = register('text');
  const visits = counter('visits');
  const added = entryOf(addToCounter(visits, 5), ADA, 4);
  return [
    {
      path: text,
      entries: [
        entryOf(setRegister(text, 'tea', 0), ADA, 1),
        entryOf(setRegister(text, { sweet: [1, 2.5, null] }, 0), BEA, 300),
      ],
      causalContext: null,
    },
    {
      path: register('brief'),
      entries: [entryOf(setRegister('', true, BEGIN_MS + 90_000), ADA, 2)],
      causalContext: null,
    },
    {
      path: elementPath(typed(keyPrefix('tags'), 'set'), 'admin'),
      entries: [{ ...entryOf(setRegister('', 0, 0), ADA, 3), body: NO_BYTES }],
      causalContext: clockFrom([CY, 2, 3]),
    },
    { path: visits, entries: [added], causalContext: null },
    {
      path: counter('reset'),
      entries: [entryOf(resetCounter(visits), BEA, 301, [added])],
      causalContext: null,
    },
    {
      path: register('gone'),
      entries: [{ ...entryOf(setRegister('', 0, 0), BEA, 302), kind: 'ghost', body: NO_BYTES }],
      causalContext: null,
    },
    {
      path: register('known'),
      entries: [{ ...entryOf(setRegister('', 0, 0), CY, 9), kind: 'omitted', time: 0, body: NO_BYTES }],
      causalContext: null,
    },
    { path: register('empty'), entries: [], causalContext: clockFrom([CY, 4, 4]) },
  ];
}

function encodeRecords(records: readonly SentRecord[]): Uint8Array {
  const writer = new Writer();
  writeRecords(writer, records);
  return writer.finish();
}

function encodeHeard(mark: Actor, n: number, actors: readonly Actor[]): Uint8Array {
  const writer = new Writer();
  writer.byteString(mark);
  writer.varint(n);
  writer.varint(actors.length);
  for (const actor of actors) writer.byteString(actor);
  return writer.finish();
}

function encodePrefixes(prefixes: readonly string[]): Uint8Array {
  const writer = new Writer();
  for (const prefix of prefixes) writer.byteStringBlob(prefix);
  return writer.finish();
}

/** Every message type, with each combination of its optional items. */
function someMessages(): { name: string; number: number; message: Message }[] {
  const bytes = luck('messages');
  const told = encodeClock(clockFrom([ADA, 1, 4], [BEA, 300, 302], [BEA, 310, 310], [CY, 1, 1_000_000]));
  const dots = encodeClock(clockFrom([ADA, 2, 2], [CY, 7, 9]));
  const seen = encodeSeen([{ prefixes: [keysPrefix('a/')], dots: clockFrom([BEA, 300, 302]) }]);
  const start = fromByteString(keyPrefix('user:1'));
  const end = fromByteString(endOfPrefix(keyPrefix('user:1')));
  const none = NO_BYTES;
  const upload = new BatchWriter(Infinity);
  upload.add({ actor: ADA, from: 1, to: 4, isSplit: false, records: someRecords() });
  const hello = {
    type: 'hello',
    versionMin: 1,
    versionMax: 2,
    cluster: unhex(CLUSTER),
    node: bytes(16),
    name: 'kitchen – Küche',
    role: 'member',
    actor: fromByteString(ADA),
    nonce: bytes(8),
    interests: null,
    wallMs: BEGIN_MS,
    clockHash: bytes(8),
    floorsHash: bytes(8),
    isLone: false,
  } as const satisfies Message;
  const leaf = { ...hello, role: 'leaf', interests: encodePrefixes([keyPrefix('cart'), '\x01']) } as const;
  const messages: (readonly [string, Message])[] = [
    ['hello of a member', hello],
    ['hello of a store that is new and alone', { ...hello, cluster: none, actor: none, isLone: true }],
    ['hello of a leaf', leaf],
    ['hello of a member after a merge', { ...hello, generation: 37 }],
    ['hello of a member with quiet links and offers', { ...hello, restsWithMembers: true, offers: true }],
    ['ask that states the release', { type: 'ask', clock: null, floors: null, release: '0.6.0' }],
    ['ask for nothing', { type: 'ask', clock: null, floors: null }],
    ['ask for everything', { type: 'ask', clock: none, floors: none }],
    [
      'ask with a digest',
      { type: 'ask', clock: Buffer.concat(Array.from({ length: 16 }, () => bytes(32))), floors: null },
    ],
    ['entries, all', { type: 'entries', clockBuckets: none, clock: told, floorsBuckets: null, floors: none }],
    ['entries of buckets', { type: 'entries', clockBuckets: bytes(8), clock: told, floorsBuckets: none, floors: dots }],
    ['told', { type: 'told', told }],
    ['records', { type: 'records', told, records: encodeRecords(someRecords()) }],
    ['records, none', { type: 'records', told: none, records: encodeRecords([]) }],
    ['begin', { type: 'begin', told, slow: false, acked: 17, actors: null }],
    ['begin of a leaf, slow', { type: 'begin', told: none, slow: true, acked: 0, actors: fromByteString(ADA + BEA) }],
    ['alive', { type: 'alive', scope: told, held: dots }],
    ['complete', { type: 'complete', floors: dots }],
    ['ack', { type: 'ack', upTo: 70_000, told, refused: false }],
    ['ack, refused', { type: 'ack', upTo: 3, told: none, refused: true }],
    ['named', { type: 'named', dots }],
    ['check', { type: 'check', clockHash: bytes(8), fingerprint: bytes(16) }],
    ['check with residue', { type: 'check', clockHash: bytes(8), fingerprint: none }],
    ['heard', { type: 'heard', told, heard: encodeHeard(BEA, 301, [ADA, CY]) }],
    ['ask-stable', { type: 'ask-stable', dots }],
    ['stable', { type: 'stable', dots }],
    ['refusal', { type: 'refusal', dots }],
    ['upload', { type: 'upload', told, acked: 3, unsent: dots, ...upload.finish() }],
    ['buckets', { type: 'buckets', sums: Buffer.concat(Array.from({ length: 128 }, () => bytes(32))), isAnswer: true }],
    ['copies', { type: 'copies', records: encodeRecords(someRecords().slice(0, 2)) }],
    ['fetch', { type: 'fetch', told, request: 5, start, end }],
    ['fetched', { type: 'fetched', told: none, request: 5 }],
    ['fetch for a quorum', { type: 'fetch', told, request: 5, start, end, copies: 2 }],
    ['fetched from a quorum', { type: 'fetched', told: none, request: 5, members: bytes(32) }],
    ['holds', { type: 'holds', dots, node: bytes(16) }],
    ['postponed', { type: 'postponed', dots, members: bytes(32) }],
    ['declined', { type: 'declined', dots }],
    ['keeping', { type: 'keeping', dots, isHidden: true, alsoHeld: dots }],
    ['held', { type: 'held', dots, replaced: dots }],
    ['given-up', { type: 'given-up', window: bytes(8) }],
    ['rights-notes', { type: 'rights-notes', notes: bytes(40) }],
    ['recovery', { type: 'recovery', window: bytes(8) }],
    ['returned', { type: 'returned', window: bytes(8), recordCount: 12, isDone: true }],
    [
      'begin of a return',
      {
        type: 'begin',
        told,
        slow: true,
        acked: 3,
        actors: bytes(8),
        returned: { pending: dots, seen, forgotten: seen },
      },
    ],
    ['unsettled', { type: 'unsettled', dots }],
    ['alive-range', { type: 'alive-range', start, end, scope: told, held: dots, seen: none }],
    ['presence', { type: 'presence', path: bytes(9), author: bytes(8), number: 7, body: bytes(20) }],
    ['arrived', { type: 'arrived', upTo: 12 }],
    [
      'want',
      {
        type: 'want',
        request: 7,
        path: start,
        total: 3,
        sinceMs: 1_000,
        origin: new Uint8Array(16),
        hops: 2,
        isReserving: false,
      },
    ],
    ['gave', { type: 'gave', request: 7, written: 12, taken: 5 }],
    ['horizon', { type: 'horizon', told: new Uint8Array(0), rows: Uint8Array.of(...new Uint8Array(16), 9, 7, 9, 2) }],
    [
      'offer',
      {
        type: 'offer',
        entries: {
          type: 'entries',
          clockBuckets: none,
          clock: none,
          floorsBuckets: none,
          floors: none,
          sketches: 0,
        },
        ask: { type: 'ask', clock: none, floors: null },
      },
    ],
    ['staying', { type: 'staying' }],
    ['stopping', { type: 'stopping' }],
    ['reclaim', { type: 'reclaim', request: 8, holder: 'ab'.repeat(16) }],
    ['consent', { type: 'consent', request: 8, isReachable: false, isClaiming: true }],
    ['linked', { type: 'linked', members: bytes(32) }],
    ['seat', { type: 'seat', node: bytes(16), actor: bytes(8) }],
    ['seat, a question', { type: 'seat', node: bytes(16), actor: none }],
    ['seat-left', { type: 'seat-left', node: bytes(16), actor: bytes(8), isFree: true }],
    ['trace', { type: 'trace', dots, context: bytes(26) }],
    ['beat', { type: 'beat', wallMs: BEGIN_MS, sent: 12, suspects: none }],
    ['beat with suspects', { type: 'beat', wallMs: BEGIN_MS, sent: 12, suspects: bytes(32) }],
    ['part', { type: 'part', bytes: bytes(32), isLast: false }],
    ['part, the last', { type: 'part', bytes: bytes(3), isLast: true }],
    ['part-ack', { type: 'part-ack', byteCount: 65_000 }],
    ['bye', { type: 'bye', code: 'Closing', reason: 'this node is shutting down' }],
  ];
  return messages.map(([name, message], i) => ({ name, number: OVERTAKING.has(message.type) ? 0 : i + 1, message }));
}

const OVERTAKING: ReadonlySet<Message['type']> = new Set(['arrived', 'linked', 'beat', 'part', 'part-ack', 'bye']);

const messageFixtures = (): MessageFixture[] =>
  someMessages().map(({ name, number, message }) => ({
    name,
    number,
    bytes: hex(encodeMessage(message, number)),
    message: messageJson(message),
  }));

// ---------------------------------------------------------------- stores

function openedAs(name: string, more: Partial<Opened> = {}): Opened {
  return { name, role: 'member', cluster: CLUSTER, ...more };
}

const JOURNAL = { entries: 10, bytes: 10_000 };
const LEAF = { role: 'leaf', interests: GRANT.prefixes, grant: GRANT } as const;

function optionsOf({ name, ...opened }: Opened, luckName = name): Partial<ReplicaOptions> {
  return { ...opened, randomBytes: luck(luckName), random: () => 0.5 };
}

/** Writes every kind of value and every type. Some writes are concurrent with those of another replica. */
function writeAll(data: Handles<unknown>): void {
  const values: Record<string, Value> = {
    null: null,
    true: true,
    integer: -1_234_567,
    double: 2.5,
    'not a number': Number.NaN,
    bigint: 2n ** 80n,
    text: 'Grüße, 世界 \0 😀',
    bytes: Uint8Array.of(0, 1, 2, 255),
    date: new Date(BEGIN_MS),
    list: [1, 'two', [3n, null]],
    object: { z: 1, a: { b: false }, ['__proto__']: 3 },
  };
  for (const [name, value] of Object.entries(values)) data.register(`value:${name}`).set(value);
  data.register(`long:${'x'.repeat(200)}`).set('a key of 205 bytes');
  data.register('overwritten').set(1);
  data.register('overwritten').set(2);
  data.register('deleted').set('x');
  data.register('deleted').delete();
  data.register('ttl:long').set('until 2100', { ttlMs: Date.UTC(2100, 0) - BEGIN_MS });
  data.register('ttl:short').set('for a minute', { ttlMs: 60_000 });
  data.counter('counter').add(40);
  data.counter('counter').subtract(3);
  data.counter('counter:huge').add(Number.MAX_SAFE_INTEGER);
  data.counter('counter:huge').add(Number.MAX_SAFE_INTEGER);
  data.counter('counter:reset').add(5);
  data.flag('flag').enable();
  data.flag('flag:off').enable();
  data.flag('flag:off').disable();
  data.flag('flag:disable-wins', { wins: 'off' }).enable();
  for (const element of ['a', 'b', 3, [4], null]) data.set('set').add(element);
  data.set('set').remove('b');
  data.set('set').add('brief', { ttlMs: 60_000 });
  data.set('set:remove-wins', { wins: 'off' }).add('x');
  data.set('set:remove-wins', { wins: 'off' }).add('y');
  const user = data.map('user:1');
  user.set('name', 'Ann');
  user.field('logins').counter().add(2);
  user.field('is admin').flag().enable();
  user.field('roles').set().add('editor');
  user.field('address').map().set('city', 'Vienna');
  user.field('address').map().set('zip', 1010);
  user.field('removed').map().set('field', 1);
  user.delete('removed');
  data.register('both').set('a register');
  data.counter('both').add(1);
  data.register('shared:note').set('by a member');
}

function writeConcurrently(mine: Handles<unknown>, theirs: Handles<unknown>): void {
  mine.register('conflict').set('mine');
  theirs.register('conflict').set('theirs');
  mine.register('ttl:prolonged').set('mine', { ttlMs: 60_000 });
  theirs.register('ttl:prolonged').set('theirs');
  mine.counter('counter:reset').add(2);
  theirs.counter('counter:reset').reset();
  theirs.counter('counter').add(100);
  mine.flag('flag').disable();
  theirs.flag('flag').enable();
  mine.flag('flag:disable-wins', { wins: 'off' }).disable();
  theirs.flag('flag:disable-wins', { wins: 'off' }).enable();
  mine.set('set').remove('a');
  theirs.set('set').add('a');
  mine.set('set:remove-wins', { wins: 'off' }).remove('x');
  theirs.set('set:remove-wins', { wins: 'off' }).add('x');
  mine.map('user:1').delete('address');
  theirs.map('user:1').field('address').map().set('city', 'Graz');
  mine.register('deleted too').set(1);
  mine.register('deleted too').delete();
}

interface Made {
  readonly world: World;
  readonly member: WireNode;
  readonly leaf: WireNode;
  /** The member's backups: a full one from midway, and an incremental one from the end. */
  readonly backups: readonly Uint8Array[];
}

/**
 * A member and a leaf with every kind of stored data: synced values, conflicts, and state that waits for other members.
 */
function makeStores(): Made {
  const world = new World();
  world.beginMs = BEGIN_MS;
  const [alpha, beta, gamma, epsilon] = ['alpha', 'beta', 'gamma', 'epsilon'].map((name) =>
    world.node(name, { ...optionsOf(openedAs(name)), ...(name === 'alpha' && { journal: JOURNAL }) }),
  ) as [WireNode, WireNode, WireNode, WireNode];
  const delta = world.node('delta', optionsOf(openedAs('delta', LEAF)));
  alpha.replica.admin.standAlone(world.now());
  alpha.replica.admin.announce(['http://192.0.2.1:7717', 'http://[2001:db8::1]:7717'], world.now());
  const members = [alpha, beta, gamma, epsilon];
  const links = members.flatMap((a, i) => members.slice(i + 1).map((b) => world.connect(a, b)));
  let leafLink = world.connect(delta, alpha, GRANT);
  world.run(3_000);
  // All members drop this tombstone, which leaves a GC watermark.
  for (const { data } of [alpha, beta]) data.register('forgotten').set(1);
  world.run(1_000);
  alpha.data.register('forgotten').delete();
  world.run(5_000);
  if (alpha.replica.engine.watermarks.isEmpty) throw new Error('nothing was forgotten');
  writeAll(alpha.data);
  alpha.data.register('forgotten between backups').set(1);
  delta.data.register('leaf:draft').set('by a leaf');
  delta.data.register('shared:note').set('by the leaf');
  world.run(2_000);
  const full = backup(alpha, null);
  alpha.data.register('forgotten between backups').delete();
  world.run(5_000);
  for (const link of [...links, leafLink]) world.cut(link);
  writeConcurrently(alpha.data, beta.data);
  delta.data.register('leaf:draft').set('by a leaf, in the train');
  delta.data.register('shared:lost').set(1);
  delta.data.register('shared:lost').delete();
  world.run(500);
  // Gamma stays offline, so tombstones wait for it. Epsilon is removed.
  world.connect(alpha, beta);
  leafLink = world.connect(delta, alpha, GRANT);
  alpha.replica.admin.remove(epsilon.replica.node, true, world.now());
  noteTokens(alpha, world);
  alpha.replica.write(
    new Operations(alpha.replica.engine, alpha.replica.identity).remembered(
      'order-4711',
      [setRegister(register('order'), 4711, 0), addToCounter(counter('orders'), 1)],
      world.now().wallMs,
    ),
    world.now(),
  );
  world.run(3_000);
  world.cut(leafLink);
  delta.data.register('leaf:unsent').set('nobody has it yet');
  knowInPieces(alpha);
  world.settle();
  alpha.data.register('last').set('beside the clock that was folded');
  world.settle();
  // A large removal is in progress, and its records are gone already.
  alpha.replica.removeUnder(keyPrefix('deleted'), world.now());
  const incremental = backup(alpha, full.header);
  return { world, member: alpha, leaf: delta, backups: [full.bytes, incremental.bytes] };
}

/** A member that has seen so many leaves that it stores the index of its membership table. */
function makeOldMember(): WireNode {
  const world = new World();
  world.beginMs = BEGIN_MS;
  const member = world.node('kappa', optionsOf(openedAs('kappa')));
  member.replica.admin.standAlone(world.now());
  member.data.register('first').set(1);
  age(world, member, 260);
  const row = { kind: 'key', name: 'seat', version: 3, value: Uint8Array.of(1) } as const;
  writeView(member.store, 0, Uint8Array.of(2), [{ kind: 'key', name: 'seat', row }]);
  // The stamp that remains of dropped indexes. Indexes are derived, so a release may rebuild those of another.
  member.store.put(STAMP_KEY, new Uint8Array(24));
  return member;
}

/** A leaf that added one prefix and dropped another while it was offline. */
function makeMovedLeaf(): { leaf: WireNode; opened: Opened } {
  const world = new World();
  world.beginMs = BEGIN_MS;
  const opened = openedAs('iota', { role: 'leaf', interests: ['list:2', 'list:3'] });
  const member = world.node('alpha', optionsOf(openedAs('alpha')));
  const leaf = world.node('iota', optionsOf({ ...opened, interests: ['list:1', 'list:2'] }));
  for (const list of [1, 2, 3]) member.data.set(`list:${list}`).add('milk');
  const link = world.connect(leaf, member);
  world.run(3_000);
  world.cut(link);
  leaf.data.set('list:2').remove('milk');
  leaf.replica.hold(['list:2', 'list:3'], world.now());
  world.run(1_000);
  return { leaf, opened };
}

/** Backs up the durable state. */
function backup({ store }: WireNode, since: BackupSince | null): { bytes: Uint8Array; header: BackupSince } {
  const writer = new BackupWriter();
  const pieces = [...piecesOf(store, since, sha256)].filter((piece) => piece !== null);
  const [first] = pieces;
  if (first?.type !== 'header') throw new Error('a backup begins with its header');
  return { bytes: Buffer.concat(pieces.map((piece) => writer.bytesOf(piece))), header: first.header };
}

function noteTokens({ replica }: WireNode, world: World): void {
  const createdMs = world.now().wallMs;
  replica.admin.noteToken({ ...GRANT, name: 'the shop', createdMs }, world.now());
  const revoked = { id: '00000000deadbeef', mode: 'read', prefixes: [''], expiresMs: createdMs + 86_400_000 } as const;
  replica.admin.noteToken({ ...revoked, name: 'lost', createdMs }, world.now());
  replica.admin.revoke(revoked.id, world.now());
}

/**
 * Receives records ahead of the clock, which leaves causal context: per record, shared by many records, and in
 * otherwise empty rows.
 */
function knowInPieces({ replica: { engine } }: WireNode): void {
  const record = (key: string, n: number): SentRecord => ({
    path: register(key),
    entries: [entryOf(setRegister('', n, 0), CY, n)],
    causalContext: null,
  });
  const told = clockFrom([CY, 1, 12]);
  engine.receive([record('piece:1', 3)], told, told);
  engine.receive(
    [4, 5, 6, 7].map((n) => record(`piece:${n}`, n)),
    told,
    told.minus(engine.clock),
  );
  engine.receive([{ path: register('piece:none'), entries: [], causalContext: null }], told, told.minus(engine.clock));
  // A counter that is large enough to be split.
  const visits = counter('counter:large');
  const runs = Array.from({ length: 40 }, (_, i) => entryOf(addToCounter(visits, i), actorOf(`run ${i}`), 1));
  engine.receive([{ path: visits, entries: runs, causalContext: null }], new Clock(), new Clock());
  // Many old runs without live records, so that the clock is compacted into one value.
  const ended = new Clock();
  for (let i = 0; i < 80; i++) ended.add(actorOf(`run ${i}`), 1, 1 + i);
  engine.complete(ended);
}

function storeFixture(name: string, node: WireNode, opened: Opened, atMs: number): StoreFixture {
  return { name, opened, atMs, entries: dump(node.store), holds: holdingsOf(node.replica, atMs) };
}

function withoutLongLists(fixture: StoreFixture): StoreFixture {
  const { records: _records, members: _members, runs: _runs, ...holds } = fixture.holds;
  return { ...fixture, holds };
}

// ---------------------------------------------------------------- conversations

/** The messages that a node with this store sends to an empty one, from its hello until both are in sync. */
function conversation(name: string, from: StoreFixture, to: Opened): ConversationFixture {
  const world = new World();
  world.beginMs = from.atMs;
  const store = new MemoryStore();
  load(store, from.entries);
  const speaker = world.node(from.opened.name, { ...optionsOf(from.opened, `${name}: speaker`), store });
  const listener = world.node(to.name, optionsOf(to, `${name}: listener`));
  const frames: [number, string][] = [];
  world.tap = (sent) => {
    if (sent.from === speaker.name) frames.push([world.monoMs, hex(sent.bytes)]);
    return sent.bytes;
  };
  world.connect(speaker, listener, from.opened.grant ?? to.grant);
  world.run(4_000);
  return {
    name,
    speaker: { ...from.opened, node: speaker.replica.node },
    listener: to,
    atMs: world.beginMs,
    frames,
    values: valuesOf(listener.replica, world.now().wallMs),
  };
}

// ---------------------------------------------------------------- what users keep

function filesFixture(made: Made): FilesFixture {
  const { engine } = made.member.replica;
  const user = {
    mode: 'write',
    prefixes: ['user:bob/'],
    writable: ['user:bob/'],
    user: 'bob',
    issuedMs: Date.UTC(2025, 10, 30),
    expiresMs: Date.UTC(2025, 11, 20),
  } as const;
  const tokens = [
    createToken(KEY, { mode: 'write', prefixes: [...GRANT.prefixes], expiresMs: null }, GRANT.id),
    createToken(KEY, { mode: 'read', prefixes: [''], expiresMs: Date.UTC(2100, 0) }, '0123456789abcdef'),
    createToken(KEY, { mode: 'admin', prefixes: [''], expiresMs: null }, 'fedcba9876543210'),
    createToken(
      KEY,
      {
        mode: 'write',
        prefixes: ['team:7/', 'user:ann/'],
        writable: ['user:ann/'],
        expiresMs: Date.UTC(2025, 11, 20),
        user: 'ann',
        issuedMs: Date.UTC(2025, 10, 30),
        quotaBytes: 1_000_000,
      },
      '0123456789abcdef01234567',
    ),
    createToken(KEY, { ...user, claims: { role: 'editor' } }, '0123456789abcdef00000003'),
    createToken(
      KEY,
      { ...user, spaces: [{ name: 'team:7', mode: 'write', keys: ['tasks/'] }], spacesMax: 5 },
      '0123456789abcdef00000004',
    ),
  ];
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');
  const clocks = [new Clock(), clockFrom([ADA, 1, 4], [BEA, 300, 302], [BEA, 310, 310])];
  return {
    cluster: CLUSTER,
    key: { text: `${KEY.text()}\n`, discoveryTag: hex(KEY.discoveryTag) },
    tokens: tokens.map((token) => ({ text: token.text(), claims: token.claims })),
    sessions: clocks.map((clock) => ({ token: text(encodeSession(clock, CLUSTER)), clock: clockJson(clock) })),
    positions: [...clocks, engine.clock].map((clock) => ({
      text: text(encodePosition(clock)),
      clock: clockJson(clock),
    })),
    cursors: clocks.map((position) => ({
      text: textOfCursor({ tag: '', position, evictionNumber: 2 }),
      clock: clockJson(position),
      evictionNumber: 2,
    })),
    changes: changesFixture(),
    seal: sealFixture(),
    announcement: announcementFixture(),
  };
}

function changesFixture(): FilesFixture['changes'] {
  const a = new Changing({ actor: ADA, nowMs: () => BEGIN_MS });
  const b = new Changing({ actor: BEA, nowMs: () => BEGIN_MS });
  const bytes: Uint8Array[] = [];
  const told = (changes: Uint8Array, to: Changing): void => {
    bytes.push(changes);
    to.merge(changes);
  };
  writeAll(a);
  a.register('forgotten').set(1);
  told(a.changesSince(), b);
  writeConcurrently(a, b);
  b.register('forgotten').delete();
  told(b.changesSince(a.clock), a);
  const before = a.clock;
  told(a.changesSince(b.clock), b);
  a.forget([a.clock, b.clock]);
  a.register('last').set('below a floor');
  bytes.push(a.changesSince(before), a.changesSince());
  const values = Array.from(a.scan(), ({ key, type, value }) => ({ key, type, value: toJson(value()) }));
  return { bytes: bytes.map(hex), values };
}

const NODE = luck('seal')(16);

/** The two unencrypted handshake messages. Later ones contain fresh keys, so the test with two builds covers them. */
function sealFixture(): FilesFixture['seal'] {
  const token = createToken(KEY, { mode: 'write', prefixes: [...GRANT.prefixes], expiresMs: null }, GRANT.id);
  const challenge = challengeOf(KEY);
  const openPart = (credentials: Credentials, sealedBytes: number): string => {
    const proof = proofOf(challenge, credentials);
    return hex(proof.subarray(0, proof.length - sealedBytes));
  };
  const sealedBytes = 32 + 16 + 16;
  return {
    node: hex(NODE),
    challenge: hex(challenge),
    member: openPart({ kind: 'member', key: KEY }, sealedBytes),
    leaf: openPart({ kind: 'leaf', token }, sealedBytes),
  };
}

const selfOf = () => ({ node: NODE, cluster: unhex(CLUSTER) });

/** The listener's first message. */
function challengeOf(key: ClusterKey): Uint8Array {
  const { connection, said } = silentConnection();
  const nothing = (): void => {};
  const listener = new SealListener({
    ...{ key, self: selfOf, isRevoked: () => false, nowMs: () => BEGIN_MS, opened: nothing, refused: nothing },
  });
  listener.accept(connection);
  connection.close('Closing', '');
  return said[0] as Uint8Array;
}

/** A dialer's answer to a challenge. Its last 64 bytes are random. */
export function proofOf(challenge: Uint8Array, credentials: Credentials): Uint8Array {
  const { connection, said } = silentConnection();
  const nothing = (): void => {};
  const dial = sealAsDialer(connection, { credentials, self: selfOf }, nothing, nothing);
  connection.onMessage(challenge);
  dial.cancel();
  const [proof] = said;
  if (proof === undefined) throw new Error('the challenge was not answered');
  return proof;
}

/** A connection that only records what is sent. */
function silentConnection(): { connection: Connection; said: Uint8Array[] } {
  const said: Uint8Array[] = [];
  const connection: Connection = {
    remote: 'nowhere',
    bufferedBytes: 0,
    onMessage() {},
    onClose() {},
    send: (bytes) => void said.push(bytes),
    close() {},
  };
  return { connection, said };
}

function announcementFixture(): FilesFixture['announcement'] {
  const node = hex(NODE);
  const name = `${node}.${SERVICE_NAME}`;
  const ttl = 120;
  const text = textOf({ port: 7717, isTls: true, tag: hex(KEY.discoveryTag), node, name: 'Küche', version: 1 });
  const data = Object.entries(text).map(([key, value]) => `${key}=${value}`);
  const packet = {
    type: 'response',
    answers: [{ name: SERVICE_NAME, type: 'PTR', ttl, data: name }],
    additionals: [
      { name, type: 'SRV', ttl, data: { port: 7717, target: hostOf(node) } },
      { name, type: 'TXT', ttl, data },
      { name: hostOf(node), type: 'A', ttl, data: '192.0.2.7' },
    ],
  };
  const from = '192.0.2.7';
  return { packet, from, sighting: readPacket(packetOf(packet), from).sightings[0] };
}

/** The strings of a TXT record are bytes; JSON has them as text. */
export function packetOf(json: unknown): unknown {
  return JSON.parse(JSON.stringify(json), function (this: { type?: string }, key, value: unknown) {
    return key === 'data' && this.type === 'TXT' ? (value as string[]).map((text) => Buffer.from(text)) : value;
  });
}

// ---------------------------------------------------------------- the folder

/** The contents of a release's folder for the current code, except for the LMDB file. */
export function makeRelease(): Omit<Release, 'version' | 'storeDir'> {
  const made = makeStores();
  // Some records have expired by then.
  const atMs = made.world.now().wallMs + 120_000;
  const member = storeFixture('a member', made.member, openedAs('alpha'), atMs);
  const leaf = storeFixture('a leaf', made.leaf, openedAs('delta', LEAF), atMs);
  const moved = makeMovedLeaf();
  return {
    messages: messageFixtures(),
    stores: [
      member,
      leaf,
      storeFixture('a leaf that is to hold other keys', moved.leaf, moved.opened, atMs),
      withoutLongLists(storeFixture('an old member', makeOldMember(), openedAs('kappa'), atMs)),
    ],
    conversations: [
      conversation('a member to a new member', member, openedAs('zeta')),
      conversation('a member to a new leaf', member, openedAs('eta', LEAF)),
      conversation('a leaf to a new member', leaf, openedAs('theta')),
    ],
    files: filesFixture(made),
    backups: [
      { name: 'a full one, and what has changed since', files: made.backups.map(hex), values: member.holds.values },
    ],
    spaces: [makeSpacesFixture(BEGIN_MS), makeSpacesFixture(BEGIN_MS, true)],
    features: [makeFeaturesFixture(BEGIN_MS, (name) => ({ randomBytes: luck(name) }))],
    schedule: formatSchedule(randomSchedule(4711)),
  };
}

async function writeLmdb(dir: string, { entries }: StoreFixture): Promise<void> {
  const scratch = mkdtempSync(join(tmpdir(), 'hearsay-fixtures-'));
  const storage = await openLmdb({ dir: scratch });
  for (const [key, value] of entries) storage.put(toByteString(unhex(key)), unhex(value));
  await storage.close();
  mkdirSync(dir, { recursive: true });
  cpSync(join(scratch, 'data.mdb'), join(dir, 'data.mdb'));
  rmSync(scratch, { recursive: true });
}

async function main(): Promise<void> {
  const { version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as {
    version: string;
  };
  const dir = process.argv[2] ?? join(FIXTURES, `v${version}`);
  if (existsSync(join(dir, 'stores.json'))) {
    throw new Error(`${dir} is there: what a release has written stays as it is (is package.json still of the last?)`);
  }
  const { schedule, ...files } = makeRelease();
  mkdirSync(dir, { recursive: true });
  for (const [name, contents] of Object.entries(files))
    writeFileSync(join(dir, `${name}.json`), `${JSON.stringify(contents, null, 1)}\n`);
  writeFileSync(join(dir, 'schedule.json'), schedule);
  await writeLmdb(join(dir, 'store'), files.stores[0] as StoreFixture);
  await writeDevice(dir);
  process.stdout.write(`${dir}\n`);
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) await main();
