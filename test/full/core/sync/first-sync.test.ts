/** A first sync is compressed for peers that can read it, and goes on where it was interrupted. */
import { describe, expect, test } from 'vitest';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { type SentRecord, writeRecords } from '../../../../crdts/records/record.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { decodeFrame, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import { compress } from '../../../../src/core/protocol/compression.ts';
import { WINDOW_BYTES_MAX } from '../../../../src/core/protocol/messages.ts';
import { RoundCompressor } from '../../../../src/core/sync/rounds/compressed-rounds.ts';
import type { Link } from '../../../../src/core/sync/link.ts';
import { type Sent, type WireNode, World } from '../../../support/replicas/wire.ts';

const ROWS = 3_000;

function filled(): { world: World; member: WireNode } {
  const world = new World();
  const member = world.node('member');
  for (let i = 0; i < ROWS; i++) member.data.register(`tasks/${i}`).set(`Task number ${i}`);
  world.run(100);
  return { world, member };
}

const recordsIn = (world: World, to: string): Sent[] =>
  world.sent.filter((sent) => sent.to === to && sent.message?.type === 'records');

const bytesOf = (sent: readonly Sent[]): number => sent.reduce((sum, { bytes }) => sum + bytes.length, 0);

const inflatedBytesOf = (sent: readonly Sent[]): number =>
  sent.reduce((sum, { message }) => sum + (message?.type === 'records' ? message.records.length : 0), 0);

/** Syncs a new node, and returns the messages that brought it records. */
function firstSync(world: World, member: WireNode, name: string, role: 'leaf' | 'member' = 'leaf'): Sent[] {
  const node = world.node(name, { role });
  const link = world.connect(node, member);
  world.run(2_000);
  expect([...node.data.keys('')]).toEqual([...member.data.keys('')]);
  world.cut(link);
  return recordsIn(world, name);
}

describe('compression', () => {
  test.each(['leaf', 'member'] as const)('a new %s gets rows in a quarter of their size', (role) => {
    const { world, member } = filled();
    const sent = firstSync(world, member, 'new', role);
    expect(bytesOf(sent)).toBeLessThan(inflatedBytesOf(sent) / 4);
  });

  test('is taken up again after random values', () => {
    const world = new World();
    const member = world.node('member');
    const random = (): Uint8Array => Uint8Array.from({ length: 40_000 }, () => world.random.int(256));
    for (let i = 0; i < 50; i++) member.data.register(`key ${i}`).set(i < 10 ? random() : 'x'.repeat(40_000));
    const sent = firstSync(world, member, 'new');
    expect(sent.filter(({ bytes }) => decodeFrame(bytes).isCompressed).length).toBeGreaterThan(30);
  });

  const SECRET = 'The code of the safe is 4-8-15-16-23-42, says Ann.';
  const WRONG = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWX';

  /** A leaf gets no system record of others, so the secret and the guess are neighbours in its message. */
  function bytesWith(guess: string, isByOther: boolean, users: readonly string[] = []): number {
    const world = new World();
    const [member, other] = [world.node('member'), world.node('other')];
    const link = world.connect(member, other);
    const write = (node: WireNode, key: string, value: string, user?: string): unknown =>
      node.replica.write([setRegister(typed(keyPrefix(key), 'register'), value, 0)], world.now(), undefined, user);
    write(member, 'a', 'x'.repeat(2_000) + SECRET, users[0]);
    write(isByOther ? other : member, 'b', guess, users[1]);
    world.run(2_000);
    world.cut(link);
    const leaf = world.node('leaf', { role: 'leaf', interests: ['a', 'b'] });
    world.connect(leaf, member);
    world.run(2_000);
    expect(leaf.data.register('b').get()).toBe(guess);
    const sent = recordsIn(world, 'leaf');
    return bytesOf(sent) - inflatedBytesOf(sent);
  }

  const gainOf = (isByOther: boolean, users?: readonly string[]): number =>
    bytesWith(WRONG, isByOther, users) - bytesWith(SECRET, isByOther, users);

  test("a right guess shortens only its own user's secret", () => {
    expect(gainOf(false)).toBeGreaterThan(SECRET.length / 2);
    // Random ids change the size a little.
    expect(gainOf(true)).toBeLessThan(SECRET.length / 4);
    expect(gainOf(false, ['user ann', 'user bob'])).toBeLessThan(SECRET.length / 4);
  });

  test('records of two actors share no section, even if their numbers are consecutive', () => {
    const sizeWith = (actor: string): number | undefined => {
      const records = ['aaaaaaaa', actor].map((each, i): SentRecord => {
        const body = Buffer.from('x'.repeat(600) + SECRET);
        const entry = { actor: each as Actor, n: 1 + i, time: 1, kind: 'live', expires: 0, body } as const;
        return { path: `${i}`, entries: [entry], causalContext: null };
      });
      const [writer, starts] = [new Writer(), [] as number[]];
      writeRecords(writer, records, starts);
      return new RoundCompressor(
        () => false,
        () => {},
      ).compress({ records, bytes: writer.view(), starts }, {} as Link)?.length;
    };
    expect(sizeWith('aaaaaaaa')).toBeLessThan(2 * SECRET.length);
    expect(sizeWith('bbbbbbbb')).toBeGreaterThan(2 * SECRET.length);
  });

  test('the send window counts the size before compression', () => {
    const world = new World();
    const member = world.node('member');
    for (let i = 0; i < 200; i++) member.data.register(`key ${i}`).set('x'.repeat(10_000));
    world.tap = ({ from, message, bytes }) =>
      from === 'new' && ['ack', 'arrived'].includes(message?.type ?? '') ? null : bytes;
    world.connect(world.node('new'), member);
    world.run(500);
    expect(inflatedBytesOf(recordsIn(world, 'new'))).toBeGreaterThan(0);
    expect(inflatedBytesOf(recordsIn(world, 'new'))).toBeLessThanOrEqual(WINDOW_BYTES_MAX);
  });

  test('a member closes the link of a leaf that sends compressed records', () => {
    const world = new World();
    const [member, leaf] = [world.node('member'), world.node('leaf', { role: 'leaf', historyBytes: 0 })];
    world.tap = ({ from, message, bytes }) =>
      from === 'leaf' && message?.type === 'records'
        ? encodeMessage({ ...message, compressed: compress(message.records, []) }, decodeFrame(bytes).number)
        : bytes;
    leaf.data.register('a').set(1);
    world.connect(leaf, member);
    world.run(1_000);
    expect([member.closed, member.data.register('a').get()]).toEqual([['NotPermitted'], undefined]);
  });
});

test('a heartbeat that has waited behind the records of a first sync is not taken for a wrong clock', () => {
  const { world, member } = filled();
  const leaf = world.node('leaf', { role: 'leaf' });
  const link = world.connect(leaf, member);
  let sent = 0;
  const skewAfterLateBeat = (): number | null | undefined => {
    const beat = { type: 'beat', wallMs: world.now().wallMs - 3_000, sent, suspects: new Uint8Array(0) } as const;
    leaf.replica.receive(link, encodeMessage(beat, 0), world.now());
    return leaf.replica.status(world.now()).links[0]?.clockSkewMs;
  };
  let duringSync: number | null | undefined;
  world.tap = ({ to, message, bytes }) => {
    if (to !== 'leaf') return bytes;
    if (message?.type === 'records') duringSync ??= skewAfterLateBeat();
    sent = Math.max(sent, decodeFrame(bytes).number);
    return bytes;
  };
  world.run(2_000);
  expect(duringSync).toBeGreaterThan(-100);
  expect(skewAfterLateBeat()).toBe(-3_000);
});

describe('an interrupted first sync', () => {
  test.each([
    ['leaf', undefined],
    ['leaf', ['tasks/']],
    ['member', undefined],
  ] as const)('of a %s with prefixes %j sends only the rest, also after a restart', (role, interests) => {
    const { world, member } = filled();
    const first = world.node('new', { role, interests });
    const link = world.connect(first, member);
    world.tap = ({ bytes }) => {
      if ([...first.data.keys('')].length < ROWS / 3) return bytes;
      world.cut(link);
      return null;
    };
    world.run(1_000);
    const keptCount = [...first.data.keys('')].length;
    expect(keptCount).toBeLessThan(ROWS);

    world.tap = ({ bytes }) => bytes;
    world.sent.length = 0;
    const second = world.node('new', { role, interests, store: first.store });
    world.connect(second, member);
    world.run(2_000);
    expect([...second.data.keys('')]).toHaveLength(ROWS);
    const resumedBytes = inflatedBytesOf(recordsIn(world, 'new'));
    const wholeBytes = inflatedBytesOf(firstSync(world, member, 'other', role));
    expect(resumedBytes / wholeBytes).toBeLessThan(1.05 - keptCount / ROWS);
  });
});
