/** What a member accepts from a leaf and sends to it, for honest leaves with tokens and for malicious ones. */
import { nodeRecordsOf } from '../../../support/replicas/node-records.ts';
import { type LinkId, unhex } from '../../../../src/core/protocol/terms.ts';
import { describe, expect, it } from 'vitest';
import { fromByteString, toByteString, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type Actor, actorFrom, NUMBERS_END } from '../../../../crdts/causality/dot.ts';
import { keyPrefix, keysPrefix, SYSTEM, typed } from '../../../../crdts/encoding/path.ts';
import { type Entry, type SentRecord, writeRecords } from '../../../../crdts/records/record.ts';
import { addToCounter } from '../../../../crdts/types/counter.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { withheldIn } from '../../../../src/api/store/space/withheld-items.ts';
import { type Grant, OPERATIONS, type Proven } from '../../../../src/core/cluster/grants.ts';
import { cutoffOf, isRevoked, setCutoff } from '../../../../src/core/cluster/revocations.ts';
import { decodeMessage, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import type { Begin, Hello, Message } from '../../../../src/core/protocol/messages.ts';
import { Operations } from '../../../../src/core/quorum/operations.ts';
import { encodeClock } from '../../../../src/core/sync/clocks/wire-clock.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

const CLUSTER = '11'.repeat(16);
const LEAF = 'ee'.repeat(16);
const OWN = actorFrom(new Uint8Array(8).fill(0xee));
const NONE = new Uint8Array(0);
const EIGHT = new Uint8Array(8);

const grantOf = (mode: 'read' | 'write', ...prefixes: string[]): Grant => ({
  id: '0123456789abcdef',
  mode,
  prefixes,
  expiresMs: null,
});
const WRITE = grantOf('write', 'app/');
const READ = grantOf('read', 'app/');

const registerPath = (key: string): string => typed(keyPrefix(key), 'register');

function clockOf(...dots: (readonly [Actor, number, number])[]): Clock {
  const clock = new Clock();
  for (const [actor, from, to] of dots) clock.add(actor, from, to);
  return clock;
}

const live = (actor: Actor, n: number, value: Value): Entry => ({
  actor,
  n,
  time: 1,
  kind: 'live',
  expires: 0,
  body: encodeValue(value),
});

const recordOf = (path: string, ...entries: Entry[]): SentRecord => ({ path, entries, causalContext: null });

/** A node record: that of a leaf which writes under `actors`. */
function nodeRecord(role: 'leaf' | 'member', ...actors: Actor[]): Value {
  const runs = new Writer();
  for (const actor of actors) {
    runs.byteString(actor);
    runs.varint(1);
    runs.varint(0);
  }
  return ['liar', role, runs.finish(), 1, 1, []];
}

const ownRecord = (n = 1): SentRecord => recordOf(`${SYSTEM}n${LEAF}`, live(OWN, n, nodeRecord('leaf', OWN)));

/** A peer that says what the test wants. */
class Liar {
  readonly heard: Message[] = [];
  readonly #member: WireNode;
  readonly #world: World;
  readonly #link: LinkId;
  #said = 0;

  constructor(world: World, member: WireNode, grant: Grant | undefined, hello: Partial<Hello> = {}, proven?: Proven) {
    this.#world = world;
    this.#member = member;
    this.#link = world.newLink();
    member.strangers.set(this.#link, (bytes) => this.#hear(bytes));
    member.replica.connect(this.#link, world.now(), false, proven ?? { node: LEAF, role: 'leaf', grant });
    this.say({
      type: 'hello',
      versionMin: 1,
      versionMax: 1,
      cluster: unhex(CLUSTER),
      node: unhex(LEAF),
      name: 'liar',
      role: 'leaf',
      actor: NONE,
      nonce: EIGHT,
      interests: interestsOf(grant),
      wallMs: world.now().wallMs,
      clockHash: EIGHT,
      isLone: false,
      floorsHash: EIGHT,
      ...hello,
    });
  }

  #hear(bytes: Uint8Array): void {
    const message = decodeMessage(bytes);
    if (message !== null) this.heard.push(message);
  }

  say(message: Message, isNumbered = true): void {
    const number = isNumbered ? ++this.#said : 0;
    this.#member.replica.receive(this.#link, encodeMessage(message, number), this.#world.now());
    this.#world.settle();
  }

  /** Asks for everything, and tells this clock and these floors as its own. */
  compare(clock: Clock = new Clock(), floors: Clock = new Clock()): this {
    this.say({ type: 'ask', clock: NONE, floors: NONE });
    this.say({
      type: 'entries',
      clockBuckets: NONE,
      clock: encodeClock(clock),
      floorsBuckets: NONE,
      floors: encodeClock(floors),
    });
    return this;
  }

  send(...records: SentRecord[]): void {
    const writer = new Writer();
    writeRecords(writer, records);
    const told = new Clock();
    for (const { entries } of records) for (const { actor, n } of entries) told.add(actor, n);
    this.say({ type: 'records', told: encodeClock(told), records: writer.finish() });
  }

  begin(told: Clock, actors: readonly Actor[] | null, options: Partial<Begin> = {}): void {
    const packed = new Writer();
    for (const actor of actors ?? []) packed.byteString(actor);
    this.say({
      type: 'begin',
      told: encodeClock(told),
      slow: false,
      acked: 0,
      actors: actors === null ? null : packed.finish(),
      ...options,
    });
  }

  complete(floors: Clock = new Clock()): void {
    this.say({ type: 'complete', floors: encodeClock(floors) });
  }
}

function interestsOf(grant: Grant | undefined): Uint8Array | null {
  if (grant === undefined) return null;
  return packed([...grant.prefixes.map((prefix) => keyPrefix(prefix).slice(0, -1)), SYSTEM]);
}

function packed(prefixes: readonly string[]): Uint8Array {
  const writer = new Writer();
  for (const prefix of prefixes) writer.byteStringBlob(prefix);
  return writer.finish();
}

/** Two members with something in them; the first one's code of the last link that it closed. */
function cluster(): { world: World; member: WireNode; other: WireNode; last: () => string | undefined } {
  const world = new World();
  const [member, other] = [world.node('member', { cluster: CLUSTER }), world.node('other', { cluster: CLUSTER })];
  member.data.register('app/x').set('in');
  member.data.register('secret').set('out');
  other.data.register('app/y').set('in');
  member.replica.admin.noteToken({ ...WRITE, name: 'phone', createdMs: 1 }, world.now());
  world.connect(member, other);
  world.run(1_000);
  return { world, member, other, last: () => member.closed.at(-1) };
}

/** Adds 100 to a counter, as a store does under an operation id. */
function addOnce(world: World, { replica }: WireNode, key: string, id: string): 'written' | 'repeated' {
  const operations = new Operations(replica.engine, replica.identity);
  const { wallMs } = world.now();
  const add = addToCounter(typed(keyPrefix(key), 'counter'), 100);
  if (operations.earlier(id, [add], wallMs) !== null) return 'repeated';
  replica.write(operations.remembered(id, [add], wallMs), world.now());
  world.run(1_000);
  return 'written';
}

const actorOf = ({ replica }: WireNode): Actor => replica.engine.actor as Actor;

describe('a hello', () => {
  it('[PROOF] with another node id or role than the authenticated one closes the link', () => {
    const { world, member, other, last } = cluster();
    const before = member.replica.node;
    new Liar(world, member, WRITE, { node: unhex('dd'.repeat(16)) });
    expect(last()).toBe('NotAsProven');
    new Liar(world, member, WRITE, { role: 'member', interests: null });
    // A token says nothing of ids: a leaf may claim a member's when it proves that, and still is none.
    for (const { replica } of [member, other]) {
      for (const nonce of [EIGHT, new Uint8Array(8).fill(255)]) {
        const proven: Proven = { node: replica.node, role: 'leaf', grant: WRITE };
        new Liar(world, member, WRITE, { node: unhex(replica.node), nonce }, proven);
      }
    }
    expect(member.closed).toEqual(Array.from({ length: 6 }, () => 'NotAsProven'));
    expect(member.replica.node).toBe(before);
  });

  it('[PROOF] of a member is accepted although a leaf has claimed its id, and the leaf is disconnected', () => {
    const { world, member, other } = cluster();
    const joining = world.node('joining', { cluster: CLUSTER });
    joining.data.register('new').set(1);
    const { node } = joining.replica;
    const forged = nodeRecord('leaf', OWN) as Value[];
    forged[3] = Number.MAX_SAFE_INTEGER;
    new Liar(world, member, READ, { node: unhex(node) }, { node, role: 'leaf', grant: READ })
      .compare()
      .send(recordOf(`${SYSTEM}n${node}`, live(OWN, 1, forged)));
    world.run(1_000);
    for (const each of [member, other]) world.connect(each, joining);
    world.run(10_000);
    expect(member.closed).toEqual(['NotAsProven']);
    expect(joining.replica.node).toBe(node);
    for (const { data, replica } of [member, other, joining]) {
      expect([data.register('new').get(), data.register('app/x').get()]).toEqual([1, 'in']);
      expect(replica.members().find((entry) => entry.node === node)).toMatchObject({ role: 'member', status: 'up' });
    }
  });

  it('[GRANT] of a leaf that asks for more than its token allows is refused', () => {
    const { world, member, last } = cluster();
    for (const interests of [null, packed(['']), packed([keyPrefix('secret')]), packed([`${SYSTEM}t`])]) {
      new Liar(world, member, READ, { interests });
      expect(last()).toBe('OutsideGrant');
    }
    expect(member.closed).toHaveLength(4);
    new Liar(world, member, READ, { interests: packed([keyPrefix('app/inner').slice(0, -1), SYSTEM]) });
    new Liar(world, member, grantOf('read', ''), { interests: null, nonce: new Uint8Array(8).fill(1) });
    expect(member.closed).toHaveLength(4);
  });

  it("[PROOF] that is accepted is reported with the peer's identity", () => {
    const { world, member } = cluster();
    new Liar(world, member, READ);
    expect(member.identified.at(-1)).toMatchObject({ node: LEAF, role: 'leaf' });
  });
});

describe('input from a leaf', () => {
  it('[GRANT] under its prefixes is accepted, with its node record', () => {
    const { world, member } = cluster();
    const liar = new Liar(world, member, WRITE).compare();
    liar.send(ownRecord(), recordOf(registerPath('app/mine'), live(OWN, 2, 1)));
    const told = clockOf([OWN, 1, 2]);
    liar.begin(told, [OWN]);
    liar.complete();
    expect(member.data.register('app/mine').get()).toBe(1);
    expect(member.replica.engine.clock.has(OWN, 2)).toBe(true);
    expect(member.closed).toEqual([]);
  });

  const outside: [what: string, grant: Grant, record: (member: WireNode) => SentRecord][] = [
    ['a record outside its prefixes', WRITE, () => recordOf(registerPath('secret'), live(OWN, 2, 'lie'))],
    ['any record, with a token for reading', READ, () => recordOf(registerPath('app/x'), live(OWN, 2, 'lie'))],
    ['the removal of a node', WRITE, ({ replica }) => recordOf(`${SYSTEM}x${replica.node}`, live(OWN, 2, [1]))],
    ['a revoked token', WRITE, () => recordOf(`${SYSTEM}t${'00'.repeat(8)}`, live(OWN, 2, [1]))],
    [
      "another node's record",
      WRITE,
      ({ replica }) => recordOf(`${SYSTEM}n${replica.node}`, live(OWN, 2, nodeRecord('leaf', OWN))),
    ],
    ['that it is a member', WRITE, () => recordOf(`${SYSTEM}n${LEAF}`, live(OWN, 2, nodeRecord('member', OWN)))],
    [
      "that a member's actor is its own",
      WRITE,
      (member) => recordOf(`${SYSTEM}n${LEAF}`, live(OWN, 2, nodeRecord('leaf', OWN, actorOf(member)))),
    ],
    [
      'its record under an actor that it does not name',
      WRITE,
      () => recordOf(`${SYSTEM}n${LEAF}`, live(actorFrom(EIGHT), 2, nodeRecord('leaf', OWN))),
    ],
    [
      'that its record has an end',
      READ,
      () => recordOf(`${SYSTEM}n${LEAF}`, { ...live(OWN, 2, nodeRecord('leaf', OWN)), expires: 10 }),
    ],
    [
      "another's operation",
      WRITE,
      (member) => recordOf(`${SYSTEM}oid`, { ...live(actorOf(member), 99, 1), expires: 10 }),
    ],
  ];
  it.each(outside)('[GRANT] is refused, and the link closed: %s', (_what, grant, record) => {
    const { world, member, last } = cluster();
    const before = member.replica.engine.clock.clone();
    const tokens = member.replica.admin.tokens();
    const liar = new Liar(world, member, grant).compare();
    liar.send(recordOf(registerPath('app/ok'), live(OWN, 3, 1)), record(member));
    expect(last()).toBe('NotPermitted');
    expect(member.count('link: closed, NotPermitted')).toBe(1);
    expect(member.replica.engine.clock.equals(before)).toBe(true);
    expect(member.data.register('secret').get()).toBe('out');
    expect(member.data.register('app/x').get()).toBe('in');
    expect(member.replica.admin.tokens()).toEqual(tokens);
    expect(liar.heard.at(-1)).toMatchObject({ type: 'bye', code: 'NotPermitted' });
  });

  it.each([
    ['with a token for writing', WRITE, 2],
    ['with a token for reading', READ, 1],
  ] as const)('[GRANT] can neither claim nor delete the operation ids of others: %s', (_what, grant, entryCount) => {
    const { world, member, other } = cluster();
    const once = (node: WireNode, id: string): string => addOnce(world, node, 'balance', id);
    const pathOf = (id: string): string => OPERATIONS + id;
    expect(once(other, 'a')).toBe('written');
    const liar = new Liar(world, member, grant).compare();
    liar.send(ownRecord());
    // It has seen everything, and holds nothing at `a` but its own; at `b` it is the first.
    const seen = member.replica.engine.clock.clone();
    seen.add(actorOf(other), 1, 1_000);
    liar.begin(seen, [OWN]);
    liar.send(recordOf(pathOf('a'), live(OWN, 2, 2)), recordOf(pathOf('b'), live(OWN, 3, 3)));
    expect(member.replica.engine.read(pathOf('a')).entries).toHaveLength(entryCount);
    liar.send(recordOf(pathOf('a')));
    world.run(1_000);
    expect(member.closed).toEqual([]);
    expect([once(member, 'a'), once(other, 'a'), once(other, 'b'), once(member, 'b')]).toEqual([
      'repeated',
      'repeated',
      'written',
      'repeated',
    ]);
    expect(member.data.counter('balance').get()).toBe(200);
  });

  it('[LIMITS] cannot make a record too large to read, but may resolve a large one', () => {
    const world = new World();
    const member = world.node('member', { cluster: CLUSTER });
    const path = registerPath('app/large');
    const large = (n: number): Entry => ({ ...live(OWN, n, 0), body });
    const body = encodeValue(new Uint8Array(1_000_000).fill(7));
    const before = Array.from({ length: 33 }, (_, i) => large(2 + i));
    member.replica.engine.receive([recordOf(path, ...before)], new Clock(), new Clock());
    const liar = new Liar(world, member, WRITE).compare();
    const beside = before.map((entry): Entry => ({ ...entry, kind: 'omitted' }));
    const count = (): number => member.replica.engine.read(path).entries.length;
    liar.send(recordOf(path, ...beside, large(50)));
    expect(count()).toBe(33);
    liar.send(recordOf(registerPath('app/many'), ...Array.from({ length: 20_001 }, (_, i) => live(OWN, 100 + i, 0))));
    expect(member.data.register('app/many').get()).toBeUndefined();
    expect(member.count('refused: record')).toBe(2);
    liar.send(recordOf(path, large(51)));
    expect(count()).toBe(1);
    expect(member.closed).toEqual([]);
  });

  it('[GRANT] completes rounds only for its own actors', () => {
    const { world, member, other, last } = cluster();
    const foreign = actorFrom(new Uint8Array(8).fill(7));
    for (const actor of [actorOf(other), foreign]) {
      const liar = new Liar(world, member, WRITE).compare();
      liar.begin(clockOf([actor, 1, 1_000]), [actor]);
      liar.complete();
      expect(last()).toBe('NotPermitted');
      expect(member.replica.engine.clock.has(actor, 1_000)).toBe(false);
    }
    new Liar(world, member, WRITE).compare().begin(clockOf([foreign, 1, 9]), null);
    expect(member.closed).toEqual(['NotPermitted', 'NotPermitted', 'NotPermitted']);
  });

  it('[GRANT] does not raise the GC watermarks of other actors', () => {
    const { world, member, other } = cluster();
    const high = clockOf([actorOf(other), 1, 1_000_000], [OWN, 1, 5]);
    const liar = new Liar(world, member, WRITE).compare(new Clock(), high);
    liar.send(ownRecord());
    liar.begin(clockOf([OWN, 1, 1]), [OWN]);
    liar.complete(high);
    expect(member.closed).toEqual([]);
    expect(member.replica.engine.watermarks.max(actorOf(other))).toBe(0);
    expect(member.replica.engine.watermarks.max(OWN)).toBe(5);
  });

  it.each([
    ['with a token for writing', WRITE, [undefined, 'out']],
    ['with a token for reading', READ, ['in', 'out']],
  ] as const)(
    '[GRANT] removes only writable records by omitting them from the list of live dots: %s',
    (_what, grant, left) => {
      const { world, member } = cluster();
      const all = member.replica.engine.clock.clone();
      const liar = new Liar(world, member, grant).compare(all);
      liar.send(ownRecord());
      liar.begin(clockOf([OWN, 1, 1]), [OWN], { slow: true });
      const own = clockOf([OWN, 1, 1]);
      all.addAll(own);
      liar.say({ type: 'alive', scope: encodeClock(all), held: encodeClock(own) });
      liar.complete();
      expect(member.closed).toEqual([]);
      expect(member.replica.engine.clock.has(OWN, 1)).toBe(true);
      expect([member.data.register('app/x').get(), member.data.register('secret').get()]).toEqual(left);
      expect(member.replica.admin.tokens()).toHaveLength(1);
      expect(member.replica.status(world.now()).members).toHaveLength(2);
    },
  );

  const membersOnly: Message[] = [
    { type: 'heard', told: NONE, heard: NONE },
    { type: 'stable', dots: NONE },
    { type: 'buckets', sums: new Uint8Array(4096), isAnswer: false },
    { type: 'copies', records: NONE },
    { type: 'trace', dots: NONE, context: NONE },
    { type: 'alive-range', start: NONE, end: NONE, scope: NONE, held: NONE, seen: NONE },
    { type: 'alive', scope: NONE, held: NONE, gone: NONE },
  ];
  it.each(membersOnly.map((message) => [message.type, message] as const))(
    '[GRANT] closes the link if it is a member-only message: %s',
    (_type, message) => {
      const { world, member, last } = cluster();
      new Liar(world, member, WRITE).compare().say(message);
      expect(last()).toBe('NotPermitted');
    },
  );

  const seat = { node: new Uint8Array(16), actor: EIGHT };
  it.each<Message>([
    { type: 'seat', ...seat },
    { type: 'seat-left', ...seat, isFree: true },
  ])('[GRANT] closes the link if it names a writer id that is not its own: $type', (message) => {
    const { world, member, last } = cluster();
    new Liar(world, member, WRITE).compare().say(message);
    expect(last()).toBe('NotPermitted');
  });

  it('[GRANT] cannot change the id or the membership of a member with a goodbye', () => {
    const { world, member } = cluster();
    const before = member.replica.node;
    for (const code of ['CloneSeen', 'Removed'])
      new Liar(world, member, WRITE).compare().say({ type: 'bye', code, reason: '' }, false);
    expect(member.replica.node).toBe(before);
    expect(member.replica.status(world.now()).isRemoved).toBe(false);
  });

  it("[GRANT] that claims a member's newest events does not make that member change its actor", () => {
    const { world, member, last } = cluster();
    const actor = actorOf(member);
    new Liar(world, member, WRITE).compare().say({ type: 'told', told: encodeClock(clockOf([actor, 1, 1_000_000])) });
    expect(last()).toBe('NotPermitted');
    expect(member.replica.engine.actor).toBe(actor);
  });

  it.each([
    ["the leaf's own member", 0],
    ['a member that receives it indirectly', 1],
  ])(
    "[GRANT] that forges a member's highest possible dot does not stop that member from writing: %s",
    (_which, victim) => {
      const { world, member, other, last } = cluster();
      const forged = live(actorOf([member, other][victim] as WireNode), NUMBERS_END - 1, 'lie');
      new Liar(world, member, WRITE).compare().send(recordOf(registerPath('app/lie'), forged));
      world.run(1_000);
      expect(last()).toBe(victim === 0 ? 'NotPermitted' : undefined);
      for (const { data } of [member, other]) data.register('app/x').set('still');
      world.run(1_000);
      expect(other.replica.engine.clock.equals(member.replica.engine.clock)).toBe(true);
      expect(other.count('actor: used by another')).toBe(victim);
    },
  );
});

describe('a leaf that has an event and does not send it', () => {
  it("[MARKS] does not overflow the member's stack, however long a reset tombstone waits for it", () => {
    const world = new World();
    const [member, other] = [world.node('member', { cluster: CLUSTER }), world.node('other', { cluster: CLUSTER })];
    world.connect(member, other);
    const phone = world.node('phone', { cluster: CLUSTER, role: 'leaf' });
    const link = world.connect(phone, member);
    phone.data.counter('today').add(1);
    world.run(1_000);
    world.cut(link);
    world.nodes.pop();
    // A mark that waits for the phone, and for whoever else may have heard of it.
    member.data.counter('today').reset();
    world.run(2_000);
    const leaf = new Liar(world, member, WRITE).compare(member.replica.engine.clock.clone());
    leaf.send(ownRecord());
    leaf.say({ type: 'told', told: encodeClock(clockOf([OWN, 2, 2])) });
    // Seven hours. What waits was once as deep as it was long, and then deeper than the stack.
    for (let i = 0; i < 25_000; i++) {
      world.monoMs += 1_000;
      for (const { replica } of world.nodes) replica.tick(world.now());
      world.settle();
      if (i % 5 === 0) leaf.say({ type: 'part-ack', byteCount: 0 }, false);
    }
    // What had waited is gone through now.
    leaf.send(recordOf(registerPath('app/x'), live(OWN, 2, 1)));
    world.run(3_000);
    expect(member.closed).toEqual([]);
    expect(member.data.register('app/x').get()).toBe(1);
  });
});

/** Of as many actors that never were, or of one with as many gaps. */
function invented(count: number, isOne = false, first = 1): Clock {
  const clock = new Clock();
  for (let i = 0; i < count; i++) {
    const actor = Uint8Array.of(1, 2, 3, 4, 5, i >> 16, i >> 8, i);
    if (isOne) clock.add(OWN, first + 4 * i);
    else clock.add(actorFrom(actor), first);
  }
  return clock;
}

describe('the clock that a leaf claims', () => {
  it('[LIMITS] closes the link if it is too large to process at once', () => {
    const { world, member, last } = cluster();
    for (const clock of [invented(50_000), invented(50_000, true)]) {
      new Liar(world, member, READ).compare(clock);
      expect(last()).toBe('ClockTooLarge');
      new Liar(world, member, READ).compare().say({ type: 'told', told: encodeClock(clock) });
      expect(last()).toBe('ClockTooLarge');
    }
    expect(member.closed).toHaveLength(4);
  });

  it("[LIMITS] may have as many gaps as an interrupted first sync leaves, within the member's clock", () => {
    const { world, member } = cluster();
    member.replica.engine.complete(clockOf([OWN, 1, 1_000_000]));
    new Liar(world, member, READ).compare(invented(200_000, true)).send(ownRecord(1));
    expect(member.closed).toEqual([]);
  });

  it('[LIMITS] closes the link once its increments exceed the limit per leaf', () => {
    const { world, member, last } = cluster();
    const liar = new Liar(world, member, READ).compare();
    for (const first of [1, 3]) {
      expect(last()).toBeUndefined();
      liar.say({ type: 'told', told: encodeClock(invented(6_000, true, first)) });
    }
    expect(last()).toBe('ClockTooLarge');
  });

  it('[LIMITS] leaves bounded causal context however often it is sent, and blocks no honest leaf', () => {
    const { world, member, other } = cluster();
    for (let i = 0; i < 5; i++) {
      const liar = new Liar(world, member, READ).compare(invented(4_000, false, 2 * i + 1));
      liar.send(ownRecord(i + 1));
      world.run(100);
    }
    expect(member.count('link: closed, ClockTooLarge')).toBe(3);
    for (const { replica } of [member, other]) expect(replica.engine.causalContext.intervalCount).toBeLessThan(10_000);
    const leaf = world.node('leaf', { cluster: CLUSTER, role: 'leaf', interests: ['app/'], grant: WRITE });
    leaf.data.register('app/mine').set(1);
    world.connect(leaf, member, WRITE);
    world.run(1_000);
    expect(other.data.register('app/mine').get()).toBe(1);
  });

  it('[LIMITS] closes the link once its lists of live dots exceed the limit', () => {
    const { world, member, last } = cluster();
    member.replica.engine.complete(clockOf([OWN, 1, 1_000_000]));
    const liar = new Liar(world, member, READ).compare();
    liar.begin(new Clock(), [], { slow: true });
    for (let i = 0; i < 3; i++) {
      expect(last()).toBeUndefined();
      const scope = encodeClock(invented(19_000, true, 1 + 100_000 * i));
      liar.say({ type: 'alive', scope, held: NONE });
    }
    expect(last()).toBe('ClockTooLarge');
  });

  it('[LIMITS] a leaf with too many prefixes is refused', () => {
    const { world, member, last } = cluster();
    const prefixes = Array.from({ length: 302 }, (_, i) => keyPrefix(`app/${i}`));
    new Liar(world, member, READ, { interests: packed(prefixes) });
    expect(last()).toBe('Malformed');
  });
});

describe('the data sent to a leaf', () => {
  it('[GRANT] in answer to a read names no key outside its prefixes, even in a list of live dots', () => {
    const { world, member } = cluster();
    // More than are read at a time, so that an answer about them all would end at one of them.
    for (let i = 0; i < 1_200; i++) member.data.register(`patients/${i}`).set(i);
    member.data.register('gone').set(1);
    world.run(1_000);
    member.data.delete('gone');
    world.run(5_000);
    const { clock, watermarks: floors } = member.replica.engine;
    const actor = actorOf(member);
    expect(floors.max(actor)).toBeGreaterThan(1_200);
    const liar = new Liar(world, member, READ).compare(clockOf([actor, 2, clock.max(actor)]));
    liar.say({ type: 'fetch', told: NONE, request: 1, start: NONE, end: Uint8Array.of(255) });
    world.run(100);
    const answers = liar.heard.filter((message) => message.type === 'alive-range');
    expect(answers).toHaveLength(1);
    for (const { start, end } of answers)
      for (const bound of [start, end]) expect(toByteString(bound).startsWith(keysPrefix('app/'))).toBe(true);
    expect(liar.heard).toContainEqual(expect.objectContaining({ type: 'fetched', request: 1 }));
  });

  it('[GRANT] is the records under its prefixes and the membership records', () => {
    const { world, member, other } = cluster();
    const gone = world.node('gone', { cluster: CLUSTER });
    world.connect(member, gone);
    world.run(1_000);
    member.replica.admin.remove(gone.replica.node, true, world.now());
    world.run(1_000);
    const leaf = world.node('leaf', { cluster: CLUSTER, role: 'leaf', interests: ['app/'], grant: READ });
    world.connect(leaf, member, READ);
    world.run(1_000);
    other.replica.admin.revoke('ab'.repeat(8), world.now());
    other.data.register('app/z').set('late');
    other.data.register('secret').set('still');
    world.run(1_000);
    const paths = [...leaf.replica.engine.records('', '\xff')].map(([path]) => path);
    expect([...leaf.data.keys()]).toEqual(['app/x', 'app/y', 'app/z']);
    expect(new Set(paths.filter((path) => path.startsWith(SYSTEM)).map((path) => path[1]))).toEqual(
      new Set(['n', 'x']),
    );
    expect(member.replica.status(world.now()).links.every(({ state }) => state === 'equal')).toBe(true);
    expect(leaf.closed).toEqual([]);
  });

  it('[GRANT] includes nothing about earlier leaves, however many there were', () => {
    const { world, member, other } = cluster();
    const visit = (): WireNode => {
      const leaf = world.node('visitor', { cluster: CLUSTER, role: 'leaf', interests: ['app/'], grant: WRITE });
      const link = world.connect(leaf, member, WRITE);
      world.run(200);
      leaf.data.register('app/x').set('seen');
      world.run(500);
      world.cut(link);
      return leaf;
    };
    const visitors = Array.from({ length: 5 }, visit);
    const nodesAt = ({ replica }: WireNode): string[] => nodeRecordsOf(replica).map(({ entry }) => entry.node);
    const members = [member, other].map(({ replica }) => replica.node);
    for (const leaf of visitors) expect(nodesAt(leaf)).toEqual([...members, leaf.replica.node].sort());
    // The members know who wrote what.
    const everyone = [...members, ...visitors.map(({ replica }) => replica.node)].sort();
    for (const node of [member, other]) {
      expect(nodesAt(node)).toEqual(everyone);
      for (const leaf of visitors) expect(node.replica.identity.nodeOf(actorOf(leaf))).toBe(leaf.replica.node);
    }
  });

  it('[GRANT] stays within its prefixes even if it requests everything or claims to lack it', () => {
    const { world, member } = cluster();
    const liar = new Liar(world, member, READ).compare();
    const end = Uint8Array.of(255);
    liar.say({ type: 'fetch', told: NONE, request: 1, start: NONE, end });
    world.run(2_000);
    const text = liar.heard
      .map((message) => (message.type === 'records' ? Buffer.from(message.records).toString('latin1') : ''))
      .join();
    expect(text).toContain('app/x');
    expect(text).not.toContain('secret');
    expect(text).not.toContain('phone');
  });
});

describe('a token', () => {
  const tokenOf = (id: string, expiresMs: number | null): Grant => ({ ...WRITE, id, expiresMs });

  it('[GRANT] that expires closes the link of its leaf, with the reason', () => {
    const { world, member } = cluster();
    const liar = new Liar(world, member, tokenOf('00'.repeat(8), world.now().wallMs + 5_000)).compare();
    world.run(4_000);
    expect(member.closed).toEqual([]);
    world.run(2_500);
    expect(member.closed).toEqual(['TokenExpired']);
    expect(liar.heard.at(-1)).toMatchObject({ type: 'bye', code: 'TokenExpired' });
  });

  it('[GRANT] that is revoked on any member closes the link of its leaf, and no other', () => {
    const { world, member, other } = cluster();
    new Liar(
      world,
      member,
      tokenOf('aa'.repeat(8), null),
      { node: unhex('dd'.repeat(16)) },
      {
        node: 'dd'.repeat(16),
        role: 'leaf',
        grant: tokenOf('aa'.repeat(8), null),
      },
    );
    new Liar(world, member, tokenOf('bb'.repeat(8), null)).compare();
    other.replica.admin.revoke('bb'.repeat(8), world.now());
    world.run(500);
    expect(member.closed).toEqual(['TokenRevoked']);
    expect(member.replica.admin.isRevoked('bb'.repeat(8))).toBe(true);
    expect(member.replica.admin.isRevoked('aa'.repeat(8))).toBe(false);
    new Liar(world, member, tokenOf('bb'.repeat(8), null));
    expect(member.closed).toEqual(['TokenRevoked', 'TokenRevoked']);
    expect(() => other.replica.admin.revoke('nonsense', world.now())).toThrow(
      expect.objectContaining({ code: 'InvalidToken' }),
    );
  });

  it('[GRANT] is listed on every member until a month after it expires', () => {
    const { world, member, other } = cluster();
    const { wallMs } = world.now();
    member.replica.admin.noteToken({ ...tokenOf('aa'.repeat(8), 1), name: 'old', createdMs: 0 }, world.now());
    member.replica.admin.revoke('aa'.repeat(8), world.now());
    world.run(500);
    expect(other.replica.admin.tokens().map(({ name, isRevoked }) => [name, isRevoked])).toEqual([
      ['old', true],
      ['phone', false],
    ]);
    other.replica.admin.noteToken({ ...tokenOf('cc'.repeat(8), wallMs), name: 'new', createdMs: wallMs }, world.now());
    world.run(500);
    expect(member.replica.admin.tokens()).toMatchObject([
      { name: 'phone' },
      { name: 'new', mode: 'write', prefixes: ['app/'] },
    ]);
    expect(member.replica.admin.isRevoked('aa'.repeat(8))).toBe(false);
  });
});

describe('a user token', () => {
  const userGrant = (issuedMs: number, user = 'ann'): Grant => ({
    ...grantOf('write', 'app/', 'own/'),
    id: 'ab'.repeat(12),
    writable: ['own/'],
    user,
    issuedMs,
  });
  const DAY_MS = 86_400_000;

  it('[GRANT] is refused a record under a prefix that it may only read', () => {
    const { world, member, last } = cluster();
    const liar = new Liar(world, member, userGrant(0)).compare();
    liar.send(ownRecord(), recordOf(registerPath('own/a'), live(OWN, 2, 'mine')));
    expect([member.data.register('own/a').get(), last()]).toEqual(['mine', undefined]);
    liar.send(recordOf(registerPath('app/x'), live(OWN, 3, 'changed')));
    expect([member.data.register('app/x').get(), last()]).toEqual(['in', 'NotPermitted']);
  });

  it('[GRANT] shares presence only where it may write', () => {
    const { world, member } = cluster();
    const liar = new Liar(world, member, userGrant(0)).compare();
    const passedOver = (key: string): number => {
      const path = fromByteString(keyPrefix(key));
      liar.say({ type: 'presence', path, author: EIGHT, number: 1, body: NONE }, false);
      return member.count('presence: passed over');
    };
    expect([passedOver('own/a'), passedOver('app/x')]).toEqual([0, 1]);
    expect(member.closed).toEqual([]);
  });

  it('[GRANT] ends on every member when its user is revoked, and the later of two concurrent cutoffs counts', () => {
    const { world, member, other } = cluster();
    const { wallMs } = world.now();
    new Liar(world, member, userGrant(wallMs + 5)).compare();
    other.replica.write([setCutoff('ann', wallMs + 5)], world.now());
    member.replica.write([setCutoff('ann', wallMs)], world.now());
    world.run(500);
    expect(member.closed).toEqual(['TokenRevoked']);
    for (const { replica } of [member, other]) expect(cutoffOf(replica.engine, 'ann')).toBe(wallMs + 5);
    new Liar(world, member, userGrant(wallMs + 5));
    expect(member.closed).toEqual(['TokenRevoked', 'TokenRevoked']);
    new Liar(world, member, userGrant(wallMs + 6)).compare();
    new Liar(world, other, userGrant(wallMs, 'an')).compare();
    expect([member.closed.length, other.closed.length]).toEqual([2, 0]);
  });

  it('[GRANT] leaves no revocation behind after 31 days, unlike a version 1 token', () => {
    const world = new World();
    const { replica } = world.node('member', { cluster: CLUSTER });
    const { wallMs } = world.now();
    const tokens = [{ ...userGrant(wallMs), id: 'cd'.repeat(12) }, userGrant(wallMs, 'bob'), WRITE];
    replica.write([setCutoff('ann', wallMs)], world.now());
    for (const id of ['ab'.repeat(12), WRITE.id]) replica.admin.revoke(id, world.now());
    const revokedAfter = (days: number): boolean[] => {
      world.beginMs += days * DAY_MS;
      world.run(120_000);
      return tokens.map((token) => isRevoked(replica.engine, token));
    };
    expect(revokedAfter(30.5)).toEqual([true, true, true]);
    expect(revokedAfter(1)).toEqual([false, false, true]);
    expect(replica.admin.tokens()).toEqual([]);
  });
});

describe('a leaf', () => {
  it('[GRANT] writes nothing that its token does not allow', () => {
    const world = new World();
    const leaf = world.node('leaf', { cluster: CLUSTER, role: 'leaf', grant: READ, interests: ['app/'] });
    expect(() => leaf.data.register('app/x').set(1)).toThrow(expect.objectContaining({ code: 'NotPermitted' }));
    expect(leaf.replica.isDirty).toBe(true);
    expect([...leaf.data.keys()]).toEqual([]);
  });

  it('[ONCE] has operation ids of its own', () => {
    const { world, member } = cluster();
    const leaf = world.node('leaf', { cluster: CLUSTER, role: 'leaf', grant: WRITE, interests: ['app/'] });
    world.connect(leaf, member, WRITE);
    world.run(1_000);
    const answers = [leaf, leaf, member, leaf, member].map((node) => addOnce(world, node, 'app/stock', 'a'));
    expect(answers).toEqual(['written', 'repeated', 'written', 'repeated', 'repeated']);
    expect([leaf, member].map(({ data }) => data.counter('app/stock').get())).toEqual([200, 200]);
    expect(leaf.closed.concat(member.closed)).toEqual([]);
  });

  it('[GRANT] withholds what it wrote under another token', () => {
    const { world, member } = cluster();
    const options = { cluster: CLUSTER, role: 'leaf', interests: ['app/'] } as const;
    const before = world.node('leaf', { ...options, grant: WRITE });
    before.data.register('app/mine').set('unsent');
    world.settle();
    const leaf = world.node('leaf', { ...options, grant: READ, store: before.store });
    world.connect(leaf, member, READ);
    world.run(3_000);
    expect(new Set(leaf.closed.concat(member.closed))).toEqual(new Set(['PrefixesChanged']));
    expect(leaf.data.register('app/y').get()).toBe('in');
    for (const { data } of [leaf, member]) expect(data.register('app/mine').get()).toBeUndefined();
    expect([...withheldIn(before.store)]).toMatchObject([{ key: 'app/mine', value: 'unsent' }]);
  });
});
