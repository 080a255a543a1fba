import { describe, expect, it } from 'vitest';
import fc from 'fast-check';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type Actor, actorFrom } from '../../../../crdts/causality/dot.ts';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { hashOf } from '../../../../crdts/causality/hashed-clock.ts';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, type Path, PATH_BYTES_MAX, SYSTEM, typed } from '../../../../crdts/encoding/path.ts';
import { type Entry, readRecords, writeRecords } from '../../../../crdts/records/record.ts';
import { encodeValue, setRegister } from '../../../../crdts/types/register.ts';
import { decodeFrame, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import { encodeClock } from '../../../../src/core/sync/clocks/wire-clock.ts';
import { FRAME_BYTES_MAX, WINDOW_BYTES_MAX } from '../../../../src/core/protocol/messages.ts';
import { runs } from '../../../support/effort.ts';
import { ScriptedPeer } from '../../../support/replicas/scripted-peer.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

const status = (world: World, index: number) => {
  const node = world.nodes[index];
  if (node === undefined) throw new Error('no such node');
  return node.replica.status(world.now());
};

const areEqual = (world: World): boolean => {
  const all = world.nodes.map((_, i) => status(world, i));
  return all.every(({ clock, fingerprint }) => clock === all[0]?.clock && fingerprint === all[0]?.fingerprint);
};

/** As a bug would that lost a record in every account of it: row, index and fingerprint. */
function loseRecord({ replica: { engine } }: WireNode, key: string): void {
  const lost = new Clock();
  for (const [, { entries }] of engine.records(`0${key}`, `0${key}\xff`))
    for (const { actor, n } of entries) lost.add(actor, n);
  engine.removeDead(lost, new Clock());
}

const horizonBytes = ({ sent }: World): number =>
  sent.reduce((sum, { message, bytes }) => sum + (message?.type === 'horizon' ? bytes.length : 0), 0);

/** Horizons have a limit of their own, because their size does not depend on the data. */
const syncBytes = (world: World): number => world.bytes - horizonBytes(world);

describe('two replicas', () => {
  it('[SYNC] converge, whatever each wrote before they met', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    a.data.register('x').set('from a');
    b.data.register('y').set('from b');
    b.data.counter('n').add(3);
    world.connect(a, b);
    world.run(500);
    expect(a.data.register('y').get()).toBe('from b');
    expect(b.data.register('x').get()).toBe('from a');
    expect(a.data.counter('n').get()).toBe(3);
    expect(areEqual(world)).toBe(true);
  });

  it('[PUSH] a write arrives without a round', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    world.run(1_000);
    const before = world.sent.length;
    a.data.register('x').set(1);
    world.settle();
    expect(b.data.register('x').get()).toBe(1);
    expect(world.sent.slice(before).map(({ message }) => message?.type)).toEqual(['records', 'ack']);
    expect(areEqual(world)).toBe(true);
  });

  it('[DURABLE] send nothing before it is durable', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    world.run(1_000);
    world.isDiskStalled = true;
    a.data.register('x').set(1);
    const before = world.sent.length;
    world.run(50);
    expect(world.sent.slice(before).filter(({ message }) => message?.type !== 'beat')).toEqual([]);
    world.isDiskStalled = false;
    world.settle();
    expect(b.data.register('x').get()).toBe(1);
  });

  it('[AE6] an idle pair exchanges at most 70 bytes per check, and at most 300 to reconnect in sync, plus 160 for horizons', () => {
    const world = new World();
    const [a, b] = [world.node('anna'), world.node('berta')];
    a.data.register('x').set(1);
    const link = world.connect(a, b);
    world.run(10_000);
    const checks = world.sent.filter(({ message }) => message?.type === 'check');
    expect(checks.length).toBeGreaterThan(1);
    expect(Math.max(...checks.map(({ bytes }) => bytes.length))).toBeLessThanOrEqual(35);
    world.cut(link);
    const [before, horizonsBefore] = [syncBytes(world), horizonBytes(world)];
    world.connect(a, b);
    world.settle();
    expect(syncBytes(world) - before).toBeLessThanOrEqual(300);
    expect(horizonBytes(world) - horizonsBefore).toBeLessThanOrEqual(160);
    expect(areEqual(world)).toBe(true);
  });

  it('[AE6] one changed record among many transfers only that record', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    for (let i = 0; i < 2_000; i++) a.data.register(`key ${i}`).set(i);
    let link = world.connect(a, b);
    world.run(2_000);
    world.cut(link);
    a.data.register('key 7').set('changed');
    const before = syncBytes(world);
    link = world.connect(a, b);
    world.run(400);
    expect(b.data.register('key 7').get()).toBe('changed');
    expect(syncBytes(world) - before).toBeLessThan(500);
  });

  it('[LIMITS] a record much larger than a frame is sent in parts, within the window, and its link stays alive', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    world.run(1_000);
    const large = new Uint8Array(1_000_000).fill(7);
    a.data.register('large').set(large);
    world.run(1_000);
    expect(Buffer.compare(b.data.register('large').get() as Uint8Array, large)).toBe(0);
    expect(Math.max(...world.sent.map(({ bytes }) => bytes.length))).toBeLessThanOrEqual(FRAME_BYTES_MAX);
    expect(areEqual(world)).toBe(true);
  });

  it('[LIMITS] a record that exceeds one message reaches a new member in several', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    const body = encodeValue(new Uint8Array(1_000_000).fill(7));
    const path = typed(keyPrefix('large'), 'register');
    const entries = Array.from(
      { length: 20 },
      (_, i): Entry => ({
        actor: actorFrom(new Uint8Array(8).fill(i + 1)),
        n: 1,
        time: 1,
        kind: 'live',
        expires: 0,
        body,
      }),
    );
    a.replica.engine.receive([{ path, entries, causalContext: null }], new Clock(), new Clock());
    a.data.register('z').set('behind it');
    world.connect(a, b);
    world.run(1_000);
    expect(b.replica.engine.read(path).entries.length).toBe(entries.length);
    expect(b.data.register('z').get()).toBe('behind it');
    const ends = world.sent.filter(({ message }) => message?.type === 'part' && message.isLast);
    expect(ends.length).toBe(2);
    expect(a.closed.concat(b.closed)).toEqual([]);
    expect(areEqual(world)).toBe(true);
  });

  it('[LIMITS] received data frees the window before it is durable, up to a limit', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    const link = world.connect(a, b);
    world.run(1_000);
    world.cut(link);
    for (let i = 0; i < 120; i++) a.data.register(`large ${i}`).set(new Uint8Array(56_000).fill(7));
    world.settle();
    let flight = 0;
    world.tap = ({ from, bytes, message }) => {
      if (from === 'a' && message?.type === 'records') {
        world.isDiskStalled = true;
        flight += message.records.length;
      }
      return bytes;
    };
    world.connect(a, b);
    world.run(1_000);
    expect(flight).toBeGreaterThan(4 * WINDOW_BYTES_MAX);
    expect(flight).toBeLessThanOrEqual(2 ** 21);
    world.tap = ({ bytes }) => bytes;
    world.isDiskStalled = false;
    world.run(5_000);
    expect(areEqual(world)).toBe(true);
  });

  it.each(['pushed', 'in a round', 'changed ahead of a round'])(
    '[LIMITS] records that do not fit one frame together are sent in separate frames, within the window: %s',
    (how) => {
      const world = new World();
      const [a, b] = [world.node('a'), world.node('b')];
      const write = (from: number, to: number, fill: number): void => {
        for (let i = from; i < to; i++) a.data.register(`large ${i}`).set(new Uint8Array(56_000).fill(fill));
      };
      let flight = 0;
      world.tap = ({ from, bytes, message }) => {
        if (from === 'a' && message?.type === 'records' && message.records.length > 50_000) {
          // Nothing is acknowledged from now on.
          world.isDiskStalled = true;
          flight += message.records.length;
          if (how === 'changed ahead of a round' && flight === message.records.length) write(10, 20, 8);
        }
        return message?.type === 'arrived' ? null : bytes;
      };
      if (how !== 'pushed') write(0, 20, 7);
      world.settle();
      world.connect(a, b);
      world.run(1_000);
      if (how === 'pushed') write(0, 20, 7);
      world.run(1_000);
      expect(flight).toBeGreaterThan(50_000);
      expect(flight).toBeLessThanOrEqual(WINDOW_BYTES_MAX);
      world.tap = ({ bytes }) => bytes;
      world.isDiskStalled = false;
      world.run(5_000);
      expect(areEqual(world)).toBe(true);
      expect(b.data.register('large 19').get()).toEqual(a.data.register('large 19').get());
      expect(world.sent.filter(({ message }) => message?.type === 'part')).toEqual([]);
      expect(Math.max(...world.sent.map(({ bytes }) => bytes.length))).toBeLessThanOrEqual(FRAME_BYTES_MAX);
    },
  );

  it('[LIMITS] records of about one frame, mixed with small ones, arrive and are sent once', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    const lengths = Array.from({ length: 30 }, (_, i) => FRAME_BYTES_MAX - 4_800 + 200 * i);
    for (const length of lengths) {
      a.data.register(`large ${length}`).set(Uint8Array.from({ length }, () => 2 + world.random.int(254)));
      for (let i = 0; i < 100; i++) a.data.register(`small ${length} ${i}`).set(i);
    }
    world.settle();
    world.connect(a, b);
    world.run(10_000);
    expect(areEqual(world)).toBe(true);
    for (const length of lengths) expect(b.data.register(`large ${length}`).get()).toHaveLength(length);
    expect(world.sent.some(({ message }) => message?.type === 'part')).toBe(true);
    const sentBytes = world.sent.reduce((sum, { from, bytes }) => sum + (from === 'a' ? bytes.length : 0), 0);
    expect(sentBytes).toBeLessThan(1.1 * lengths.reduce((sum, length) => sum + length, 0));
  });

  it('[DELETE] a delete leaves nothing behind once every member has it', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    a.data.register('x').set(1);
    world.run(500);
    const rows = (): number =>
      [...a.replica.engine.records('0', '1')].length + [...b.replica.engine.records('0', '1')].length;
    expect(rows()).toBe(2);
    b.data.delete('x');
    world.run(5_000);
    expect(rows()).toBe(0);
  });

  it('[DELETE] a replica that missed a delete whose tombstone was dropped learns of it, and restores nothing', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    a.data.register('x').set(1);
    a.data.register('y').set(1);
    world.connect(a, b);
    world.run(500);
    // A third one, which no member counts: it has no record of its own.
    const away = world.node('away', { role: 'leaf' });
    const link = world.connect(away, a);
    world.run(500);
    expect([...away.data.keys()]).toEqual(['x', 'y']);
    world.cut(link);
    b.data.delete('x');
    world.run(5_000);
    expect(a.count('ghost: dropped')).toBe(1);
    world.connect(away, b);
    world.run(2_000);
    expect(b.count('round: slow')).toBe(1);
    expect([...away.data.keys()]).toEqual(['y']);
    expect([...a.data.keys()]).toEqual(['y']);
  });

  it('[DELETE] a member sends a delete to a leaf as a list of removed dots', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    const away = world.node('away', { role: 'leaf' });
    for (const key of ['x', 'y']) a.data.register(key).set(1);
    world.connect(a, b);
    const link = world.connect(away, a);
    world.run(500);
    world.cut(link);
    b.data.delete('x');
    world.run(5_000);
    world.connect(away, b);
    world.run(2_000);
    const told = world.sent.flatMap(({ to, message }) => (to === 'away' && message?.type === 'alive' ? [message] : []));
    expect(told.length).toBeGreaterThan(0);
    for (const { held, gone } of told) expect([held.length > 0, gone !== undefined]).toEqual([false, true]);
    expect([...away.data.keys()]).toEqual(['y']);
  });

  it('[CLUSTER] of different clusters never merge', () => {
    const world = new World();
    const [a, b] = [world.node('a', { cluster: '11'.repeat(16) }), world.node('b', { cluster: '22'.repeat(16) })];
    a.data.register('x').set(1);
    world.connect(a, b);
    world.run(500);
    expect([...a.closed, ...b.closed]).toContain('ClusterMismatch');
    expect(b.data.has('x')).toBe(false);
  });

  it('[CLUSTER] without a cluster found one, in any order of meeting', () => {
    // A and B meet, and before B has heard of it, C: what B then says to C must not found another.
    for (const meets of [
      [0, 1, 0, 2, 1, 2],
      [1, 2, 0, 1, 0, 2],
      [0, 2, 1, 2, 0, 1],
    ]) {
      const world = new World();
      const nodes = ['a', 'b', 'c'].map((name) => world.node(name, { cluster: undefined }));
      for (let round = 0; round < 4; round++) {
        for (let i = 0; i < meets.length; i += 2) {
          const [one, other] = [nodes[meets[i] as number], nodes[meets[i + 1] as number]] as [WireNode, WireNode];
          if (![...one.links.values()].includes(other)) world.connect(one, other);
        }
        world.run(2_000);
      }
      expect(nodes.flatMap(({ closed }) => closed)).not.toContain('ClusterMismatch');
      expect(new Set(nodes.map((_, i) => status(world, i).cluster)).size).toBe(1);
      expect(status(world, 0).cluster).not.toBeNull();
    }
  });

  it('[LINK] keep one link when both dial at once', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    world.connect(b, a);
    world.run(500);
    expect(status(world, 0).links.length).toBe(1);
    expect(status(world, 1).links.length).toBe(1);
    a.data.register('x').set(1);
    world.settle();
    expect(b.data.register('x').get()).toBe(1);
  });

  it('[LINK] close a silent link', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    world.run(500);
    world.tap = () => null;
    world.run(20_000);
    expect(a.closed).toContain('Silence');
  });
});

describe('a replica', () => {
  it('[LIMITS] survives arbitrary bytes from a peer at any point of the protocol, with its state unchanged', () => {
    fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.nat(40), fc.uint8Array({ maxLength: 200 })), { minLength: 1, maxLength: 5 }),
        (inserts) => {
          const world = new World();
          const [a, b] = [world.node('a'), world.node('b')];
          b.data.register('x').set(1);
          const link = world.connect(a, b);
          world.run(300);
          for (const [, bytes] of inserts) a.replica.receive(link, bytes, world.now());
          a.data.register('y').set(2);
          world.run(300);
          expect(a.data.register('x').get()).toBe(1);
          expect(a.data.register('y').get()).toBe(2);
          if (!a.links.has(link)) world.connect(a, b);
          world.run(2_000);
          expect(areEqual(world)).toBe(true);
        },
      ),
      { numRuns: 200 },
    );
  });

  it('[LIMITS] survives any corruption of a message, and converges after reconnecting', () => {
    fc.assert(
      fc.property(fc.nat(30), fc.nat(400), fc.nat(255), (which, at, byte) => {
        const world = new World();
        const [a, b] = [world.node('a'), world.node('b')];
        for (let i = 0; i < 5; i++) b.data.set('s').add(i);
        a.data.counter('c').add(2);
        let seen = 0;
        world.tap = ({ bytes }) => {
          if (seen++ !== which) return bytes;
          const damaged = new Uint8Array(bytes);
          damaged[at % damaged.length] = byte;
          return damaged;
        };
        const link = world.connect(a, b);
        world.run(3_000);
        world.tap = ({ bytes }) => bytes;
        world.cut(link);
        world.connect(a, b);
        world.run(3_000);
        // What the damage turned into other valid data may differ in value; but both hold the same, and the guard is quiet.
        expect(status(world, 0).clock).toBe(status(world, 1).clock);
      }),
      { numRuns: runs(30) },
    );
  });

  it('[LIMITS] keeps a bounded number of counters for the codes that peers send', () => {
    const world = new World();
    const a = world.node('a');
    for (let i = 0; i < 1_000; i++) {
      const link = world.newLink();
      a.replica.connect(link, world.now());
      a.replica.receive(link, encodeMessage({ type: 'bye', code: `Invented${i}`, reason: '' }), world.now());
    }
    const counts = Object.entries(status(world, 0).counts);
    expect(counts.length).toBeLessThanOrEqual(257);
    expect(counts.reduce((sum, [, count]) => sum + count, 0)).toBe(1_000);
  });

  it('[LIMITS] refuses a record that is invalid for its type, and accepts the others in the frame', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    world.run(1_000);
    world.tap = ({ bytes, message }) => {
      if (message?.type !== 'records') return bytes;
      const records = new Uint8Array(message.records);
      const at = records.lastIndexOf('!'.charCodeAt(0));
      if (at >= 0) records[at] = 0xff;
      return encodeMessage({ ...message, records }, decodeFrame(bytes).number);
    };
    a.data.register('bad').set('never read!');
    a.data.register('good').set('read');
    world.settle();
    expect(b.data.register('good').get()).toBe('read');
    expect(b.data.has('bad')).toBe(false);
    expect(b.count('refused: record')).toBe(1);
    world.tap = ({ bytes }) => bytes;
    world.run(1_000);
    expect(b.data.register('bad').get()).toBe('never read!');
    expect(areEqual(world)).toBe(true);
  });

  it('[READ] ignores a list of live dots if it refused any record before it', () => {
    const world = new World();
    const a = world.node('a');
    a.data.register('x').set(1);
    world.run(100);
    const peer = new ScriptedPeer(world, a, 'member').ready();
    const [mine] = a.replica.engine.read(typed(keyPrefix('x'), 'register')).entries as [Entry];
    const actor = actorFrom(new Uint8Array(8).fill(7));
    const send = (n: number, body: Uint8Array): void => {
      const [told, writer] = [new Clock(), new Writer()];
      told.add(actor, n, n);
      const path = typed(keyPrefix(`y${n}`), 'register');
      writeRecords(writer, [{ path, entries: [{ ...mine, actor, n, body }], causalContext: null }]);
      peer.say({ type: 'records', told: encodeClock(told), records: writer.finish() });
    };
    const scope = new Clock();
    scope.add(mine.actor, mine.n, mine.n);
    const none = new Uint8Array(0);
    const nothingAlive = (): void =>
      peer.say({
        type: 'alive-range',
        start: none,
        end: Uint8Array.of(255),
        scope: encodeClock(scope),
        held: none,
        seen: none,
      });
    // The first of the two is garbage: perhaps what has replaced x.
    send(1, Uint8Array.of(255, 255));
    send(2, encodeValue('good'));
    nothingAlive();
    expect(['x', 'y1', 'y2'].map((key) => a.data.has(key))).toEqual([true, false, true]);
    send(3, encodeValue('good'));
    nothingAlive();
    expect(a.data.has('x')).toBe(false);
  });

  it('[ROUND] doubles the retry delay for a peer that refuses its records, whatever their number', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    world.run(1_000);
    world.tap = ({ bytes, message }) => {
      if (message?.type !== 'records') return bytes;
      const records = new Uint8Array(message.records);
      for (let at = records.indexOf(0x21); at >= 0; at = records.indexOf(0x21, at)) records[at] = 0xff;
      return encodeMessage({ ...message, records }, decodeFrame(bytes).number);
    };
    for (let i = 0; i < 12; i++) a.data.register(`bad ${i}`).set(`${'x'.repeat(40_000)}!`);
    world.run(4_000);
    expect(b.data.has('bad 11')).toBe(false);
    world.tap = ({ bytes }) => bytes;
    world.run(5_000);
    expect(b.data.has('bad 11')).toBe(true);
    expect(areEqual(world)).toBe(true);
  });

  it('[ACTOR] takes a new actor at its first write after every start, and attributes the earlier ones to its node', () => {
    const world = new World();
    const store = new MemoryStore();
    const first = world.node('a', { store });
    first.data.register('x').set(1);
    world.settle();
    const before = first.replica.status(world.now());
    world.nodes.pop();
    const again = world.node('a', { store });
    expect(again.replica.status(world.now()).actor).toBeNull();
    again.data.register('x').set(2);
    const after = again.replica.status(world.now());
    expect(after.node).toBe(before.node);
    expect(after.actor).not.toBe(before.actor);
    const runs = again.replica.identity.nodes().get(after.node)?.runs ?? [];
    expect(runs.map(({ ended }) => ended)).toEqual([2, 0]);
  });

  it('[CLONE] two copies of one directory that meet continue under different ids', () => {
    const world = new World();
    const a = world.node('a');
    a.data.register('x').set(1);
    world.settle();
    const copy = new MemoryStore();
    for (const [key, value] of a.store.range('', '\xff\xff')) copy.put(key, value);
    const b = world.node('b', { store: copy });
    world.connect(a, b);
    world.run(500);
    expect(status(world, 0).node).not.toBe(status(world, 1).node);
    world.connect(a, b);
    b.data.register('x').set(2);
    world.run(1_000);
    expect(a.data.register('x').get()).toBe(2);
    expect(areEqual(world)).toBe(true);
  });

  it('[AMNESIA] a restored store fetches what it lost, and reports the rollback', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    a.data.register('x').set(1);
    const link = world.connect(a, b);
    world.run(500);
    const backup = new MemoryStore();
    for (const [key, value] of a.store.range('', '\xff\xff')) backup.put(key, value);
    a.data.register('y').set(2);
    world.run(500);
    world.cut(link);
    world.nodes.splice(0, 1);
    const restored = world.node('a', { store: backup });
    world.connect(restored, b);
    world.run(1_000);
    expect(restored.data.register('y').get()).toBe(2);
    expect(restored.replica.status(world.now()).wentBack).toBe(true);
  });

  it('[BACKUP] reports a rollback even if it lost a whole run', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    a.data.register('x').set(1);
    const first = world.connect(a, b);
    world.run(500);
    const backup = new MemoryStore();
    for (const [key, value] of a.store.range('', '\xff\xff')) backup.put(key, value);
    world.cut(first);
    world.nodes.splice(0, 1);
    const next = world.node('a', { store: a.store });
    next.data.register('y').set(2);
    const second = world.connect(next, b);
    world.run(500);
    expect(next.replica.status(world.now()).wentBack).toBe(false);
    world.cut(second);
    world.nodes.splice(world.nodes.indexOf(next), 1);
    const restored = world.node('a', { store: backup });
    world.connect(restored, b);
    world.run(1_000);
    expect(restored.data.register('y').get()).toBe(2);
    expect(restored.replica.status(world.now()).wentBack).toBe(true);
  });

  it('[LEAF] keeps the role of its store, and its prefixes unless others are given', () => {
    const world = new World();
    const store = new MemoryStore();
    world.node('l', { store, role: 'leaf', interests: ['a'] });
    expect(() => world.node('l', { store, role: 'member' })).toThrow(expect.objectContaining({ code: 'RoleChanged' }));
    expect(world.node('l', { store, role: 'leaf' }).replica.interests).toEqual(['a']);
    expect(world.node('l', { store, role: 'leaf', interests: ['b'] }).replica.interests).toEqual(['b']);
    const grant = { id: '00c0ffee00c0ffee', mode: 'write', prefixes: ['c/'], expiresMs: null } as const;
    expect(world.node('l', { store, role: 'leaf', grant }).replica.interests).toEqual([]);
    expect(world.node('l', { store, role: 'leaf', grant, interests: ['c/'] }).replica.interests).toEqual(['c/']);
  });

  it('[LEAF] holds and offers only its prefixes, and refuses writes outside them', () => {
    const world = new World();
    const [member, leaf] = [world.node('m'), world.node('l', { role: 'leaf', interests: ['mine/'] })];
    member.data.register('mine/x').set(1);
    member.data.register('other').set(1);
    world.connect(leaf, member);
    leaf.data.register('mine/y').set(2);
    world.run(1_000);
    expect([...leaf.data.keys()]).toEqual(['mine/x', 'mine/y']);
    expect(member.data.register('mine/y').get()).toBe(2);
    expect(() => leaf.data.register('other').set(3)).toThrow(expect.objectContaining({ code: 'OutsideInterests' }));
    expect(status(world, 0).members.length).toBe(1);
  });
});

/** Counts the entries that are read. */
class CountingStore extends MemoryStore {
  readCount = 0;

  override get(key: string): Uint8Array | undefined {
    this.readCount++;
    return super.get(key);
  }

  override *range(...range: Parameters<MemoryStore['range']>): Generator<readonly [string, Uint8Array]> {
    for (const entry of super.range(...range)) {
      this.readCount++;
      yield entry;
    }
  }
}

describe('a leaf that holds few keys of many', () => {
  /** The most that the node reads before others have a turn. */
  function watchTurns({ replica }: WireNode, store: CountingStore): () => number {
    let most = 0;
    for (const name of ['tick', 'receive', 'durable'] as const) {
      const act = replica[name].bind(replica) as (...given: unknown[]) => unknown;
      Object.assign(replica, {
        [name]: (...given: unknown[]) => {
          const before = store.readCount;
          const result = act(...given);
          most = Math.max(most, store.readCount - before);
          return result;
        },
      });
    }
    return () => most;
  }

  function filled(store: CountingStore, world: World): WireNode {
    const member = world.node('m', { store });
    for (let i = 0; i < 2_000; i++) member.data.register(`mine/${i}`).set(i);
    for (let i = 0; i < 30_000; i++) member.data.register(`other/${i}`).set(i);
    world.settle();
    return member;
  }

  it('[LEAF] costs a member work only for the keys under its prefixes', () => {
    const world = new World();
    const store = new CountingStore();
    const member = filled(store, world);
    const before = store.readCount;
    const leaf = world.node('l', { role: 'leaf', interests: ['mine/1'] });
    world.connect(leaf, member);
    world.run(1_000);
    expect([...leaf.data.keys()]).toHaveLength(1_111);
    expect(store.readCount - before).toBeLessThan(5_000);
  });

  it('[LEAF] does not block other work while a member scans all that the leaf missed', () => {
    const world = new World();
    const store = new CountingStore();
    const member = filled(store, world);
    const leaf = world.node('l', { role: 'leaf', interests: ['mine/'] });
    const link = world.connect(leaf, member);
    world.run(1_000);
    world.cut(link);
    for (let i = 0; i < 30_000; i++) member.data.register(`other/${i}`).set(-i);
    member.data.register('mine/7').set('seven');
    world.settle();
    const mostInATurn = watchTurns(member, store);
    world.connect(leaf, member);
    world.run(2_000);
    expect(leaf.data.register('mine/7').get()).toBe('seven');
    expect(leaf.replica.engine.clock.equals(member.replica.engine.clock)).toBe(true);
    expect(mostInATurn()).toBeLessThan(12_000);
  });
});

describe('a leaf that has dropped its tombstones, at a member that never received them', () => {
  it('retries periodically, and its writes are accepted once no other peer can supply more', () => {
    const world = new World();
    const lost = world.node('lost');
    lost.replica.admin.standAlone(world.now());
    const leaf = world.node('leaf', { role: 'leaf' });
    const link = world.connect(lost, leaf);
    world.run(500);
    for (let i = 0; i < 10; i++) {
      lost.data.register(`by the member ${i}`).set(i);
      leaf.data.register(`by the leaf ${i}`).set(i);
    }
    world.run(1_000);
    for (let i = 0; i < 5; i++) for (const who of ['leaf', 'member']) leaf.data.delete(`by the ${who} ${i}`);
    world.run(5_000);
    // Its disk is replaced; whoever takes its place does not know yet that there is nobody else.
    world.cut(link);
    world.nodes.splice(world.nodes.indexOf(lost), 1);
    const next = world.node('next');
    world.connect(next, leaf);
    world.run(20_000);
    // It is tried again, later each time.
    const count = next.count('round: leaf ahead of members');
    expect(count).toBeGreaterThanOrEqual(1);
    expect(count).toBeLessThan(10);
    const before = world.bytes;
    world.run(60_000);
    expect(world.bytes - before, 'checks and heartbeats, and the round a few times').toBeLessThan(8_000);
    expect(next.count('round: leaf ahead of members') - count).toBeLessThan(4);
    next.replica.admin.standAlone(world.now());
    world.run(60_000);
    const actor = leaf.replica.engine.actor as Actor;
    expect(next.replica.engine.clock.intervalsOf(actor)).toEqual(leaf.replica.engine.clock.intervalsOf(actor));
    expect([...next.data.keys()].sort()).toEqual([...leaf.data.keys()].sort());
    expect([next.closed, leaf.closed]).toEqual([[], []]);
  });
});

describe('a leaf that never returns', () => {
  /** It has counted faster than its pushes went out: of the addition between two of them, members know from that record alone. */
  function afterwards(): { world: World; members: [WireNode, WireNode] } {
    const world = new World();
    const members: [WireNode, WireNode] = [world.node('a'), world.node('b')];
    world.connect(...members);
    // An upload would leave no causal context.
    const tab = world.node('tab', { role: 'leaf', historyBytes: 0 });
    const link = world.connect(tab, members[0]);
    world.run(1_000);
    world.isDiskStalled = true;
    tab.data.counter('likes').add(1);
    world.settle();
    tab.data.counter('likes').add(1);
    tab.data.counter('likes').add(1);
    // The tab ends between its last push and the round that follows it.
    world.tap = ({ from, bytes, message }) =>
      from === 'tab' && /^(begin|complete)$/.test(message?.type ?? '') ? null : bytes;
    world.isDiskStalled = false;
    world.settle();
    world.cut(link);
    world.nodes.pop();
    world.run(10_000);
    return { world, members };
  }

  it('[RESIDUE] blocks no session on any member with the events that it never sent', () => {
    const { world, members } = afterwards();
    expect(members.map(({ data }) => data.counter('likes').get())).toEqual([3, 3]);
    expect(members.map((_, i) => status(world, i).hasResidue)).toEqual([true, true]);
    const token = members[0].replica.seenHere();
    for (const { replica } of members) replica.awaitClock(token, false, world.monoMs + 1_000, world.now());
    world.run(2_000);
    expect(members.map(({ outcomes }) => outcomes.at(-1)?.isReached)).toEqual([true, true]);
  });

  it('[RESIDUE] does not keep the rows of later deletes from being removed', () => {
    const { world, members } = afterwards();
    const [a, b] = members;
    for (let i = 0; i < 300; i++) a.data.register(`k${i}`).set(i);
    const late = world.node('late');
    world.connect(late, a);
    world.connect(late, b);
    world.run(5_000);
    for (let i = 0; i < 300; i++) late.data.delete(`k${i}`);
    world.run(30_000);
    const rowsOf = ({ replica }: WireNode): number => [...replica.engine.records('0', '\xff')].length;
    expect([a, b, late].map(rowsOf)).toEqual([1, 1, 1]);
  });

  it('[RESIDUE] does not keep members from noticing that one has lost a record', () => {
    const { world, members } = afterwards();
    const [a, b] = members;
    a.data.register('x').set('here');
    world.run(1_000);
    loseRecord(b, 'x');
    expect(b.data.has('x')).toBe(false);
    world.run(30_000);
    expect([a, b].map(({ data }) => data.register('x').get())).toEqual(['here', 'here']);
  });
});

describe('a counter that is reset repeatedly while a replica is offline', () => {
  it('[MARKS] does not block the collection of other reset tombstones', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    world.connect(a, b);
    const phone = world.node('phone', { role: 'leaf' });
    const link = world.connect(phone, a);
    phone.data.counter('today').add(1);
    world.run(1_000);
    world.cut(link);
    world.nodes.pop();
    for (let i = 0; i < 1_100; i++) {
      const [adder, resetter] = i % 2 === 0 ? [a, b] : [b, a];
      adder.data.counter('today').add(1);
      world.run(700);
      resetter.data.counter('today').reset();
      world.run(800);
    }
    b.data.counter('other').add(1);
    world.run(2_000);
    a.data.counter('other').reset();
    world.run(60_000);
    // Only the last mark of what the phone has counted is left.
    expect([a, b].map(({ replica }) => replica.engine.tombstones(10).length)).toEqual([1, 1]);
  });
});

describe('two replicas that both have what a third lacks', () => {
  it('[AE6] each sends its own writes, and leaves the rest to the other while that one delivers', () => {
    const world = new World();
    const [a, b, c] = [world.node('a'), world.node('b'), world.node('c')];
    const value = new Uint8Array(100);
    for (const node of [a, b]) for (let i = 0; i < 3_000; i++) node.data.register(`${node.name} ${i}`).set(value);
    world.connect(a, b);
    world.run(2_000);
    // From b to c records get through one message at a time.
    const slow: (() => void)[] = [];
    const seen = new Set<string>();
    let again = 0;
    world.tap = ({ from, to, bytes, message }) => {
      if (to !== 'c') return bytes;
      if (message?.type === 'records')
        for (const { entries } of readRecords(new Reader(message.records), PATH_BYTES_MAX))
          for (const { actor, n } of entries) {
            if (seen.has(`${actor} ${n}`)) again++;
            seen.add(`${actor} ${n}`);
          }
      if (from === 'a' || (slow.length === 0 && message?.type !== 'records')) return bytes;
      slow.push(() => c.replica.receive(link, bytes, world.now()));
      return null;
    };
    world.connect(a, c);
    const link = world.connect(b, c);
    for (let i = 0; i < 60; i++) {
      slow.shift()?.();
      world.run(30);
    }
    expect(slow).toEqual([]);
    expect(areEqual(world)).toBe(true);
    // But for who they are, which each of them says.
    expect(seen.size).toBeGreaterThan(6_000);
    expect(again).toBeLessThan(10);
  });

  it('[AE6] one sends everything if the other falls silent', () => {
    const world = new World();
    const [a, b, c] = [world.node('a'), world.node('b'), world.node('c')];
    for (const node of [a, b]) for (let i = 0; i < 300; i++) node.data.register(`${node.name} ${i}`).set(i);
    world.connect(a, b);
    world.run(2_000);
    world.connect(b, c);
    world.tap = ({ from, to, bytes, message }) =>
      message?.type === 'records' && from === 'b' && to === 'c' ? null : bytes;
    world.connect(a, c);
    world.run(1_000);
    expect(c.data.register('b 299').get()).toBe(299);
  });
});

describe('the consistency guard', () => {
  const damaged = (): World => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    for (let i = 0; i < 20; i++) a.data.register(`k${i}`).set(i);
    world.connect(a, b);
    world.run(1_000);
    expect(areEqual(world)).toBe(true);
    return world;
  };
  const keyOf = (store: MemoryStore, text: string): string =>
    [...store.range('r', 's')].map(([key]) => key).find((key) => key.includes(text)) ?? '';

  it('[GUARD] a record that vanished from a disk is noticed and fetched again', () => {
    const world = damaged();
    const b = world.nodes[1];
    if (b === undefined) throw new Error('no node');
    b.store.delete(keyOf(b.store as MemoryStore, 'k7'));
    expect(b.data.has('k7')).toBe(false);
    alarm(world);
    world.run(1_000);
    expect(b.count('guard: events lost here')).toBe(1);
    expect(b.closed).toContain('Recovering');
    world.connect(world.nodes[0] ?? b, b);
    world.run(1_000);
    expect(b.data.register('k7').get()).toBe(7);
    expect(areEqual(world)).toBe(true);
  });

  it('[GUARD] the scrub finds a record that vanished without raising an alarm', () => {
    const world = damaged();
    const [a, b] = world.nodes;
    if (a === undefined || b === undefined) throw new Error('no nodes');
    b.store.delete(keyOf(b.store as MemoryStore, 'k7'));
    world.run(3_000);
    expect(b.count('guard: alarm')).toBe(0);
    expect(b.count('guard: events lost here')).toBe(1);
    world.connect(a, b);
    world.run(1_000);
    expect(b.data.register('k7').get()).toBe(7);
    expect(areEqual(world)).toBe(true);
  });

  it('[GUARD] a pass of the scrub handles writes before and after its position', () => {
    const world = new World();
    const a = world.node('a');
    for (let i = 0; i < 1_000; i++) a.data.register(`k${i}`).set(i);
    for (let i = 0; i < 400; i++) {
      world.run(50);
      a.data.register(`k${(i * 37) % 1_000}`).set(`again ${i}`);
      if (i % 3 === 0) a.data.delete(`k${(i * 91) % 1_000}`);
    }
    expect(a.count('scrub: all records read')).toBeGreaterThan(0);
    expect(a.count('guard: events lost here')).toBe(0);
  });

  it('[GUARD] a lost record that remains only in the index, such as a tombstone, is detected too', () => {
    const world = damaged();
    const [a, b] = world.nodes;
    if (a === undefined || b === undefined) throw new Error('no nodes');
    // Nobody forgets the delete while this third member is away.
    const c = world.node('c');
    const link = world.connect(a, c);
    world.run(1_000);
    world.cut(link);
    a.data.delete('k7');
    world.run(500);
    b.store.delete(keyOf(b.store as MemoryStore, 'k7'));
    world.run(3_000);
    expect(b.count('guard: record damaged')).toBe(1);
    expect(b.count('guard: events lost here')).toBe(1);
    world.connect(a, b);
    world.connect(b, c);
    world.run(1_000);
    expect([a, b, c].map(({ data }) => data.has('k7'))).toEqual([false, false, false]);
    expect(areEqual(world)).toBe(true);
  });

  it('[GUARD] a corrupt record refuses reads and writes until it is fetched from a peer', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    for (let i = 0; i < 20; i++) a.data.register(`k${i}`).set(i);
    let link = world.connect(a, b);
    world.run(1_000);
    world.cut(link);
    b.store.put(keyOf(b.store as MemoryStore, 'k7'), Uint8Array.of(0, 0xff, 1));
    const damage = expect.objectContaining({ code: 'RecordDamaged' });
    expect(() => b.data.register('k7').get()).toThrow(damage);
    expect(() => b.data.register('k7').set('over it')).toThrow(damage);
    expect(() => [...b.data.keys()]).toThrow(damage);
    expect(b.data.register('k8').get()).toBe(8);
    // Without a peer nothing gives way, and nothing is given up.
    world.run(10_000);
    expect(() => b.data.register('k7').get()).toThrow(damage);
    expect(b.count('guard: record damaged')).toBe(1);
    a.data.register('k7').set('meanwhile');
    link = world.connect(a, b);
    world.run(1_000);
    expect(b.closed).toContain('Recovering');
    world.connect(a, b);
    world.run(1_000);
    expect(b.data.register('k7').get()).toBe('meanwhile');
    expect([...b.data.keys()]).toHaveLength(20);
    expect(areEqual(world)).toBe(true);
  });

  it('[GUARD] a store whose identity record is corrupt opens, writes and syncs', () => {
    const world = new World();
    const a = world.node('a');
    a.data.register('x').set(1);
    const key = keyOf(a.store as MemoryStore, '\x01n');
    a.store.put(key, Uint8Array.of(3));
    const again = world.node('again', { store: a.store });
    expect(() => again.data.register('x').set(2)).toThrow(expect.objectContaining({ code: 'RecordDamaged' }));
    world.run(100);
    again.data.register('x').set(2);
    const b = world.node('b');
    world.connect(again, b);
    world.run(1_000);
    expect(b.data.register('x').get()).toBe(2);
    expect(status(world, 1).members).toHaveLength(2);
  });

  it('[GUARD] if both sides are internally consistent, missing records are copied and nothing is removed', () => {
    const world = damaged();
    const [a, b] = world.nodes;
    if (a === undefined || b === undefined) throw new Error('no nodes');
    loseRecord(b, 'k3');
    expect(b.data.has('k3')).toBe(false);
    world.run(30_000);
    expect(b.data.register('k3').get()).toBe(3);
    expect(a.data.register('k3').get()).toBe(3);
    expect(areEqual(world)).toBe(true);
    expect(a.count('guard: alarm') + b.count('guard: alarm')).toBeGreaterThan(0);
  });

  /** The second node is told of a fingerprint that is not its own. */
  function alarm(world: World): void {
    const [a, b] = world.nodes;
    const link = [...(b?.links.keys() ?? [])][0];
    if (a === undefined || b === undefined || link === undefined) throw new Error('no link');
    const clockHash = new Uint8Array(8);
    const view = new DataView(clockHash.buffer);
    hashOf(b.replica.engine.clock).forEach((lane, i) => view.setUint32(4 * i, lane));
    b.replica.receive(link, encodeMessage({ type: 'check', clockHash, fingerprint: new Uint8Array(16) }), world.now());
  }
});

describe('ten thousand ended actors', () => {
  const oldClock = (): Clock => {
    const clock = new Clock();
    for (let i = 0; i < 10_000; i++) clock.add(actorOf(i), 1, 1 + (i % 5_000));
    return clock;
  };
  const actorOf = (i: number): Actor => {
    const view = new DataView(new ArrayBuffer(8));
    view.setUint32(0, ((i * 2_654_435_761) % 2 ** 32) + 1);
    view.setUint32(4, i);
    return actorFrom(new Uint8Array(view.buffer));
  };
  const storeWith = (clock: Clock): MemoryStore => {
    const store = new MemoryStore();
    const engine = new Engine(store);
    engine.complete(clock);
    engine.closeBatch();
    return store;
  };

  it('[ACTORS] cost at most 14 bytes each on disk', () => {
    let bytes = 0;
    for (const [key, value] of storeWith(oldClock()).range('', '\xff\xff')) bytes += key.length + value.length;
    expect(bytes / 10_000).toBeLessThanOrEqual(14);
  });

  it('[ACTORS] cost nothing per commit, nothing per reconnect in sync, and little when something differs', () => {
    const world = new World();
    const [a, b] = [
      world.node('a', { store: storeWith(oldClock()) }),
      world.node('b', { store: storeWith(oldClock()) }),
    ];
    let link: number;
    // A node redials if a sketch was too short.
    do {
      link = world.connect(a, b);
      world.run(1_000);
    } while (a.links.size === 0 && world.monoMs < 5_000);
    const written = new Map<string, number>();
    const put = a.store.put.bind(a.store);
    a.store.put = (key, value) => {
      written.set(key, value.length);
      put(key, value);
    };
    a.data.register('x').set(1);
    world.run(1_000);
    expect([...written].reduce((sum, [key, bytes]) => sum + key.length + bytes, 0)).toBeLessThan(400);
    world.cut(link);
    let before = syncBytes(world);
    link = world.connect(a, b);
    world.settle();
    expect(syncBytes(world) - before).toBeLessThanOrEqual(300);
    world.cut(link);
    a.data.register('x').set(2);
    before = world.bytes;
    world.connect(a, b);
    world.run(500);
    expect(b.data.register('x').get()).toBe(2);
    expect(world.bytes - before).toBeLessThan(8_000);
  });
});

describe('records with a time to live', () => {
  const pace = { expiryGraceMs: 100 };
  const registerPath = (key: string): Path => typed(keyPrefix(key), 'register');
  const isLive = ({ replica }: WireNode, key: string): boolean =>
    replica.engine.read(registerPath(key)).entries.some(({ kind }) => kind === 'live');

  it('[TTL] are removed even behind many expired records that must stay', () => {
    const world = new World();
    const node = world.node('a', { pace });
    const own = Array.from({ length: 1_200 }, (_, i) => setRegister(`${SYSTEM}n${i}`, 'node', 1 + i));
    node.replica.write(own, world.now());
    node.data.register('brief').set(1, { ttlMs: 1_000 });
    node.data.register('kept').set(1);
    world.run(10_000);
    expect(isLive(node, 'brief')).toBe(false);
    expect(isLive(node, 'kept')).toBe(true);
  });

  it('[TTL] are removed even while another record is corrupt and no peer is connected', () => {
    const world = new World();
    const node = world.node('a', { pace });
    node.data.register('damaged').set(1, { ttlMs: 1_000 });
    node.data.register('brief').set(1, { ttlMs: 2_000 });
    world.settle();
    node.store.put(`r\0\0${registerPath('damaged')}`, Uint8Array.of(0xff));
    world.run(10_000);
    expect(node.count('guard: record damaged')).toBe(1);
    expect(isLive(node, 'brief')).toBe(false);
  });
});
