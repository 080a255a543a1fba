/** A leaf uploads its batches: what that costs, its bound, and input that no honest leaf sends. The laws are in testing/rules.test.ts. */
import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type Actor, actorFrom } from '../../../../crdts/causality/dot.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { addToCounter } from '../../../../crdts/types/counter.ts';
import { encodeValue, setRegister } from '../../../../crdts/types/register.ts';

import { decodeFrame, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import type { ReplicaOptions } from '../../../../src/core/replica/contract.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import { READS_MAX } from '../../../../src/core/replica/rules/validation/reader.ts';
import type { ReadingRule, Rule } from '../../../../src/core/replica/rules/validation/rule.ts';
import { diff, patch } from '../../../../src/core/sync/upload/diff.ts';
import { type Batch, BatchWriter, readBatches } from '../../../../src/core/sync/upload/format.ts';
import { encodeClock } from '../../../../src/core/sync/clocks/wire-clock.ts';
import { findingsIn } from '../../../support/storage/findings.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const pathOf = (key: string) => typed(keyPrefix(key), 'register');

/** A member, and a leaf that has synced once and is offline now. `seen` has the values that the rule was asked about. */
function offline(rule: Rule | null, options: Partial<ReplicaOptions> = {}) {
  const world = new World();
  const seen: unknown[] = [];
  const noting: Rule = (write) => seen.push(write.newValue) > 0 && (rule as Rule)(write);
  const member = world.node('member', { makeRole: roleInNodeWith(rule === null ? [] : [noting]) });
  const leaf = world.node('leaf', { role: 'leaf', ...options });
  const link = world.connect(leaf, member);
  world.run(1_000);
  world.cut(link);
  world.sent.length = 0;
  const upload = (from = leaf): number => {
    world.connect(from, member);
    world.run(5_000);
    return world.sent.reduce((sum, sent) => sum + (sent.from === from.name ? sent.bytes.length : 0), 0);
  };
  return { world, member, leaf, seen, upload };
}

const historyBytesOf = ({ store }: WireNode): number =>
  [...store.range('h\0\0o', 'h\0\0q')].reduce((sum, [key, value]) => sum + key.length + value.length, 0);

/** Types into the middle of a text of 2,000 characters, and returns each version. */
function type(leaf: WireNode, count: number): string[] {
  return Array.from({ length: count }, (_, at) => {
    const text = `${'a'.repeat(1_000)}${'b'.repeat(at + 1)}${'c'.repeat(1_000)}`;
    leaf.data.register('note').set(text);
    return text;
  });
}

describe('offline typing', () => {
  test('is sent as its last value to a member without rules', () => {
    const { member, leaf, upload } = offline(null);
    const texts = type(leaf, 1_000);
    expect(upload()).toBeLessThan(4_000);
    expect(member.data.register('note').get()).toBe(texts.at(-1));
  });

  test('is validated key by key, and each takes a few bytes on the disk and on the wire', () => {
    const { world, member, leaf, seen, upload } = offline(() => true);
    const texts = type(leaf, 1_000);
    world.settle();
    expect(historyBytesOf(leaf)).toBeLessThan(120 * texts.length);
    expect(upload()).toBeLessThan(30 * texts.length);
    expect(seen).toEqual(texts);
    expect(member.replica.engine.clock.equals(leaf.replica.engine.clock)).toBe(true);
  });
});

test('a device that is lost during its upload leaves whole batches, with the total that they add up to', () => {
  const { world, member, leaf, upload } = offline(null);
  for (let sale = 0; sale < 1_500; sale++) {
    const edits = ['order', 'line'].map((kind) => setRegister(pathOf(`${kind}/${sale}`), 'x'.repeat(60), 0));
    leaf.replica.write([...edits, addToCounter(typed(keyPrefix('total'), 'counter'), 1)], world.now());
  }
  let left = 3;
  world.tap = ({ from, bytes, message }) =>
    from === 'leaf' && (left -= Number(message?.type === 'upload')) < 0 ? null : bytes;
  upload();
  const total = member.data.counter('total').get();
  expect(['order/', 'line/'].map((prefix) => [...member.data.keys(prefix)].length)).toEqual([total, total]);
  expect(total).toBeGreaterThan(0);
  expect(total).toBeLessThan(1_500);
  expect(member.replica.engine.hasCausalContext).toBe(false);
});

test('a member with rules receives at most 500 unacknowledged keystrokes', () => {
  const { world, member, leaf, seen } = offline(() => true);
  for (let at = 0; at < 1_200; at++) leaf.data.register('k').set(at);
  world.tap = ({ bytes, message }) => {
    world.isDiskStalled ||= seen.length === 0 && (message?.type === 'upload' || message?.type === 'part');
    return bytes;
  };
  world.connect(leaf, member);
  world.run(1_000);
  // The first batch is the leaf's node record.
  expect(seen).toHaveLength(499);
  world.isDiskStalled = false;
  world.run(1_000);
  expect(seen).toHaveLength(1_200);
});

describe('a rule that scans its space', () => {
  const [ROWS, WRITES] = [10_000, 50];

  /** `reads.most` is the greatest number of records that the rule has read at one time of the clock. */
  function scanning(options: Partial<ReplicaOptions> = {}) {
    const world = new World();
    const reads = { atMs: 0, count: 0, most: 0 };
    const rule: ReadingRule = ({ key }, reader) => {
      if (reads.atMs !== world.monoMs) Object.assign(reads, { atMs: world.monoMs, count: 0 });
      // These reads are quicker than a scan, and count the same.
      const count = key.startsWith('k') ? ROWS : 0;
      reader.countReads(count);
      reads.most = Math.max(reads.most, (reads.count += count));
      return true;
    };
    const member = world.node('member', { makeRole: roleInNodeWith([rule]) });
    const leaf = world.node('leaf', { role: 'leaf', ...options });
    const write = (): void => {
      for (let at = 0; at < WRITES; at++) leaf.data.register(`k${at}`).set(at);
    };
    return { world, member, leaf, reads, write, held: () => [...member.data.keys('k')].length };
  }

  test.each([
    ['an upload', {}],
    ['a round', { historyBytes: 0 }],
  ])('gets a bounded number of reads at a time from %s, and every batch arrives', (_, options) => {
    const { world, member, leaf, reads, write, held } = scanning(options);
    const other = world.node('other', { role: 'leaf' });
    write();
    for (const each of [leaf, other]) world.connect(each, member);
    world.run(500);
    other.data.register('k of another').set(1);
    world.settle();
    expect(member.data.register('k of another').get()).toBe(1);
    expect(held()).toBeLessThan(WRITES);
    world.run(30_000);
    expect(held()).toBe(WRITES + 1);
    expect(reads.most).toBeLessThanOrEqual(READS_MAX + ROWS);
    expect([member.count('rules: refused'), leaf.count('upload: stalled')]).toEqual([0, 0]);
  });

  test('gets a bounded number of reads for deletes whose tombstones are gone. The rest are refused', () => {
    const { world, member, leaf, reads, held } = scanning();
    for (let at = 0; at < WRITES; at++) member.data.register(`k${at}`).set(at);
    const link = world.connect(leaf, member);
    world.run(1_000);
    world.cut(link);
    for (let at = 0; at < WRITES; at++) leaf.data.register(`k${at}`).delete();
    const { engine } = leaf.replica;
    for (const { actor, n } of engine.tombstones(WRITES)) engine.dropTombstone(actor, n);
    world.connect(leaf, member);
    world.run(30_000);
    expect(reads.most).toBeLessThanOrEqual(READS_MAX + ROWS);
    expect(held()).toBe(WRITES - 21);
    expect([[...leaf.data.keys('k')].length, member.count('rules: refused')]).toEqual([held(), held()]);
  });
});

describe('the history', () => {
  test('is erased at the next connection, if the last run ended before its sweep', () => {
    const { world, member, leaf } = offline(() => true);
    type(leaf, 5);
    const link = world.connect(leaf, member);
    // The acknowledgement is lost.
    world.tap = ({ from, bytes }) => (from === 'member' && member.data.key('note').has() ? null : bytes);
    world.run(100);
    world.cut(link);
    world.tap = ({ bytes }) => bytes;
    expect(historyBytesOf(leaf)).toBeGreaterThan(0);
    world.connect(leaf, member);
    world.settle();
    expect(historyBytesOf(leaf)).toBe(0);
  });

  test('survives a restart, and is erased once the member has it', () => {
    const { world, member, leaf, seen, upload } = offline(() => true);
    const texts = type(leaf, 5);
    world.settle();
    const again = world.node('again', { role: 'leaf', store: leaf.store });
    again.data.register('note').set('last');
    upload(again);
    expect(seen).toEqual([...texts, 'last']);
    expect([historyBytesOf(again), historyBytesOf(member)]).toEqual([0, 0]);
    expect(findingsIn(again.store)).toEqual([]);
  });

  test('is empty while the leaf only adds records, or overwrites what a member has', () => {
    const { world, leaf, member } = offline(null);
    const link = world.connect(leaf, member);
    leaf.data.register('old').set(1);
    world.run(2_000);
    world.cut(link);
    leaf.data.register('old').set(2);
    for (let at = 0; at < 100; at++) leaf.data.register(`new/${at}`).set(at);
    expect(historyBytesOf(leaf)).toBe(0);
  });

  test('stays within its bound. Beyond it every last value arrives, and later batches are uploaded again', () => {
    const { world, member, leaf, seen, upload } = offline(() => true, { historyBytes: 10_000 });
    for (let at = 0; at < 1_000; at++) {
      leaf.data.register(`k${at % 10}`).set(at);
      expect(historyBytesOf(leaf)).toBeLessThanOrEqual(10_000);
    }
    upload();
    expect(leaf.count('upload: history full')).toBeGreaterThan(0);
    expect([...member.data.keys()].map((key) => member.data.register(key).get())).toEqual(
      Array.from({ length: 10 }, (_, at) => 990 + at),
    );
    seen.length = 0;
    const texts = type(leaf, 3);
    world.run(1_000);
    expect(seen).toEqual(texts);
  });

  test('that is corrupt loses no write', () => {
    const { world, member, leaf, upload } = offline(() => true);
    const texts = type(leaf, 5);
    world.settle();
    for (const [key, value] of [...leaf.store.range('h\0\0o', 'h\0\0p')]) leaf.store.put(key, value.toReversed());
    upload();
    expect(member.data.register('note').get()).toBe(texts.at(-1));
    expect(leaf.closed).toEqual([]);
  });

  test('keeps no value that the token has stopped covering', () => {
    const { world, leaf } = offline(null);
    for (const value of ['first secret', 'second secret', 'last']) leaf.data.register('a/x').set(value);
    leaf.replica.regrant({ id: '0'.repeat(16), mode: 'write', prefixes: ['b/'], expiresMs: null }, world.now());
    world.settle();
    const stored = [...leaf.store.range('', '\u0100')].map(([, value]) => Buffer.from(value).toString('latin1'));
    expect(stored.filter((text) => text.includes('secret'))).toEqual([]);
  });
});

describe('a leaf falls back to pushes and rounds', () => {
  test('for a member that takes no uploads', () => {
    const { world, member, leaf, upload } = offline(null);
    world.tap = ({ bytes, message }) => {
      if (message?.type !== 'hello') return bytes;
      const { readsUploads: _, ...older } = message;
      return encodeMessage(older, decodeFrame(bytes).number);
    };
    const texts = type(leaf, 3);
    upload();
    expect(member.data.register('note').get()).toBe(texts.at(-1));
    expect(world.sent.filter(({ message }) => message?.type === 'upload')).toEqual([]);
  });

  test('if a batch is refused again and again, so that the later ones arrive', () => {
    const { world, member, leaf, upload } = offline(null);
    world.tap = ({ bytes, message }) => {
      if (message?.type !== 'upload') return bytes;
      const unreadable = batchOf(leaf.replica.engine.actor as Actor, 1, '\x02', Uint8Array.of(1));
      return encodeMessage({ ...message, ...packed([unreadable]) }, decodeFrame(bytes).number);
    };
    leaf.data.register('k').set(1);
    upload();
    expect(member.data.register('k').get()).toBeUndefined();
    world.run(20_000);
    expect(member.data.register('k').get()).toBe(1);
    expect(world.sent.filter(({ message }) => message?.type === 'upload').length).toBeLessThan(30);
  });
});

const entryOf = (actor: Actor, n: number, body: Uint8Array): Entry => ({
  actor,
  n,
  time: n,
  kind: 'live',
  expires: 0,
  body,
});

function batchOf(actor: Actor, n: number, path: string, body: Uint8Array): Batch {
  return {
    actor,
    from: n,
    to: n,
    isSplit: false,
    records: [{ path, entries: [entryOf(actor, n, body)], causalContext: null }],
  };
}

function packed(batches: readonly Batch[]) {
  const writer = new BatchWriter(Infinity);
  for (const batch of batches) writer.add(batch);
  return writer.finish();
}

describe('a member', () => {
  /** Replaces the content of each further upload of an honest leaf, and returns the member. */
  function sending(forge: (leaf: WireNode, member: WireNode) => object): WireNode {
    const { world, member, leaf, upload } = offline(null);
    member.data.register('theirs').set(0);
    leaf.data.register('k').set(0);
    upload();
    world.tap = ({ bytes, message }) =>
      message?.type === 'upload'
        ? encodeMessage({ ...message, ...forge(leaf, member) }, decodeFrame(bytes).number)
        : bytes;
    leaf.data.register('k').set(1);
    world.run(1_000);
    return member;
  }

  test("does not add a range of another node's events to its clock", () => {
    const stranger = actorFrom(Uint8Array.of(7, 7, 7, 7, 7, 7, 7, 7));
    for (const from of [1, 5]) {
      const member = sending(() => packed([{ actor: stranger, from, to: 100, isSplit: false, records: [] }]));
      expect(member.replica.engine.clock.max(stranger)).toBe(0);
    }
  });

  test('closes the link of a leaf that uploads to a path outside its grant', () => {
    const member = sending((leaf) =>
      packed([batchOf(leaf.replica.engine.actor as Actor, 3, '\x01tforged', encodeValue(1))]),
    );
    expect(member.closed).toEqual(['NotPermitted']);
  });

  test('does not let a record outgrow its limit through dots that the leaf calls unsent', () => {
    const member = sending((leaf) => {
      const { engine } = leaf.replica;
      const many = (actor: Actor): Entry[] =>
        Array.from({ length: 15_000 }, (_, at) => entryOf(actor, 10 + at, encodeValue(1)));
      const actors = [8, 9].map((byte) => actorFrom(new Uint8Array(8).fill(byte)));
      const claimed = new Clock();
      for (const actor of actors) claimed.add(actor, 1, 20_000);
      const batches = actors.map((actor, at) => ({
        ...batchOf(engine.actor as Actor, 3 + at, '', encodeValue(1)),
        records: [{ path: pathOf('wide'), entries: many(actor), causalContext: null }],
      }));
      return { ...packed(batches), told: encodeClock(claimed), unsent: encodeClock(claimed) };
    });
    expect(member.replica.engine.read(pathOf('wide')).entries).toHaveLength(15_000);
    expect(member.count('refused: record')).toBeGreaterThan(0);
  });

  const repeatedAt = (
    leaf: WireNode,
    count: number,
    recordOf: (entry: Entry) => Batch['records'],
    body = encodeValue(1),
  ) =>
    packed(
      Array.from({ length: count }, (_, at) => {
        const batch = batchOf(leaf.replica.engine.actor as Actor, 3 + at, '', body);
        return { ...batch, records: recordOf(batch.records[0]?.entries[0] as Entry) };
      }),
    );

  test('does not read a record once for each repetition of its path', () => {
    let readCount = () => 0;
    const member = sending((leaf, { replica }) => {
      const read = vi.spyOn(replica.engine, 'read');
      readCount = () => read.mock.calls.filter(([path]) => path === pathOf('theirs')).length;
      return repeatedAt(leaf, 1, () => Array(1_000).fill({ path: pathOf('theirs'), entries: [], causalContext: null }));
    });
    expect(member.closed).toEqual(['Malformed']);
    expect(readCount()).toBeLessThan(10);
  });

  test('charges for changes of a large record, although a difference makes their payloads look large', () => {
    const member = sending((leaf) => {
      const actor = actorFrom(new Uint8Array(8).fill(8));
      const many = Array.from({ length: 5_000 }, (_, at) => entryOf(actor, 1 + at, encodeValue(1)));
      const recordOf = (entry: Entry) => [
        { path: pathOf('wide'), entries: entry.n === 3 ? [entry, ...many] : [entry], causalContext: null },
      ];
      const unsent = new Clock();
      unsent.add(leaf.replica.engine.actor as Actor, 3, 102);
      return { ...repeatedAt(leaf, 100, recordOf, encodeValue('x'.repeat(20_000))), unsent: encodeClock(unsent) };
    });
    expect(member.count('refused: large record changed too often')).toBeGreaterThan(0);
  });

  test("charges for the copy of a leaf's wide clock that each batch stores", () => {
    const member = sending((leaf) => {
      const claimed = new Clock();
      for (let at = 1; at <= 9_000; at++) claimed.add(actorFrom(new Uint8Array(8).fill(8)), 2 * at);
      const recordOf = (entry: Entry) => [{ path: pathOf(`k${entry.n}`), entries: [entry], causalContext: null }];
      return { ...repeatedAt(leaf, 100, recordOf), told: encodeClock(claimed) };
    });
    expect(member.count('refused: too many causal contexts')).toBeGreaterThan(0);
  });

  test('accepts no upload from another member', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    world.run(1_000);
    world.tap = ({ bytes, message }) =>
      message?.type === 'records'
        ? encodeMessage(
            { ...message, type: 'upload', acked: 0, unsent: new Uint8Array(), ...packed([]) },
            decodeFrame(bytes).number,
          )
        : bytes;
    a.replica.write([setRegister(pathOf('k'), 1, 0)], world.now());
    world.settle();
    expect(b.closed).toEqual(['Malformed']);
  });
});

describe('the format', () => {
  const bytes = fc.uint8Array({ maxLength: 12, max: 2 });
  const actor = actorFrom(new Uint8Array(8).fill(1));

  test('a payload is restored from its difference', () => {
    fc.assert(
      fc.property(bytes, bytes, (base, payload) => {
        expect(patch(base, diff(base, payload))).toEqual(payload);
      }),
      { seed: 1 },
    );
  });

  test('batches round-trip', () => {
    const written = fc.array(fc.tuple(fc.constantFrom('a', 'b', 'c'), bytes), { maxLength: 30 });
    const check = (writes: [string, Uint8Array][]): void => {
      const batches = writes.map(([key, body], at) => batchOf(actor, 2 * at + 1, pathOf(key), body));
      expect(readBatches(packed(batches)).batches).toEqual(batches);
    };
    fc.assert(fc.property(written, check), { seed: 1 });
  });

  describe('a repeated record that begins with an omitted dot', () => {
    const omitted: Entry = { ...entryOf(actor, 9, new Uint8Array()), kind: 'omitted', time: 0 };
    const batches = [1, 2].map((n): Batch => {
      const batch = batchOf(actor, n, pathOf('k'), Uint8Array.of(n));
      return { ...batch, records: batch.records.map((each) => ({ ...each, entries: [omitted, ...each.entries] })) };
    });

    test('keeps its path', () => {
      const read = readBatches(packed(batches));
      expect([read.batches, read.shortened.size]).toEqual([batches, 0]);
    });

    test('is read if a leaf of 0.4.0 has shortened it', () => {
      const [first, second] = batches as [Batch, Batch];
      const shortened = { ...second, records: second.records.map((each) => ({ ...each, path: '\xff\x01' })) };
      expect(readBatches(packed([first, shortened])).batches).toEqual(batches);
    });
  });

  test('any other bytes are read or refused as malformed', () => {
    const { heads, records } = packed([1, 2, 3].map((n) => batchOf(actor, n, pathOf('k'), Uint8Array.of(1, 2, n))));
    const changed = (original: Uint8Array) =>
      fc.tuple(fc.nat(original.length - 1), fc.nat(255)).map(([at, byte]) => original.with(at, byte));
    const check = (message: { heads: Uint8Array; records: Uint8Array }): void => {
      try {
        readBatches(message);
      } catch (error) {
        expect(error).toMatchObject({ code: 'Malformed' });
      }
    };
    fc.assert(fc.property(fc.record({ heads: changed(heads), records: changed(records) }), check), {
      seed: 1,
      numRuns: 2_000,
    });
  });

  test('a small message cannot expand without limit', () => {
    const large = new Uint8Array(2 ** 20);
    const first = batchOf(actor, 1, pathOf('k'), large);
    const repeated = { path: '\xff\x01', entries: [entryOf(actor, 2, diff(large, large))], causalContext: null };
    const message = packed([{ ...first, records: [...first.records, ...Array(100).fill(repeated)] }]);
    expect(() => readBatches(message)).toThrow(expect.objectContaining({ code: 'Malformed' }));
  });
});
