/** Syncing counters with many chains: the cost of an addition, resets, and the simulator. */
import { describe, expect, it } from 'vitest';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, PATH_BYTES_MAX, typed } from '../../../../crdts/encoding/path.ts';
import { type Entry, readRecords, type SentRecord, writeRecords } from '../../../../crdts/records/record.ts';
import type { Key, RangeOptions } from '../../../../crdts/ordered/store.ts';
import { CauseWait } from '../../../../src/app/live/cause-wait.ts';
import { decodeFrame, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import { Replica } from '../../../../src/core/replica/replica.ts';
import { simulate } from '../../../../src/testing/core/simulate.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const PATH = typed(keyPrefix('visits'), 'counter');

/** Counts the bytes of records that are read and written. */
class MeteredStore extends MemoryStore {
  bytes = 0;

  #note(key: Key, value: Uint8Array | undefined): void {
    if (key.includes(PATH)) this.bytes += key.length + (value?.length ?? 0);
  }

  override get(key: Key): Uint8Array | undefined {
    const value = super.get(key);
    this.#note(key, value);
    return value;
  }

  override put(key: Key, value: Uint8Array): void {
    this.#note(key, value);
    super.put(key, value);
  }

  override *range(start: Key, end: Key, options?: RangeOptions): ReturnType<MemoryStore['range']> {
    for (const entry of super.range(start, end, options)) {
      this.#note(...entry);
      yield entry;
    }
  }
}

/** Two members and a leaf, in sync, with a counter to which `chains` earlier runs have added 1. */
function cluster(chains: number, tap?: World['tap'], historyBytes?: number) {
  const world = new World();
  if (tap !== undefined) world.tap = tap;
  const stores = [new MeteredStore(), new MeteredStore(), new MeteredStore()] as const;
  const [a, b] = [world.node('a', { store: stores[0] }), world.node('b', { store: stores[1] })];
  const leaf = world.node('leaf', { role: 'leaf', store: stores[2], historyBytes });
  const clock = new Clock();
  const entries = Array.from({ length: chains }, (_, i): Entry => {
    const actor = actorFrom(Uint8Array.of(9, 9, 9, 9, 9, 9, i >> 8, i & 0xff));
    clock.add(actor, 1);
    return { actor, n: 1, time: 1, kind: 'live', expires: 0, body: Uint8Array.of(1, 1, 0) };
  });
  a.replica.engine.receive([{ path: PATH, entries, causalContext: null }], clock, clock);
  world.connect(a, b);
  const link = world.connect(leaf, a);
  world.run(1_000);
  const values = (): number[] => [a, b, leaf].map(({ data }) => data.counter('visits').get());
  return { world, a, b, leaf, link, stores, values };
}

const add = ({ data }: WireNode, amount = 1): unknown => data.counter('visits').add(amount);

const sentTo = (world: World, name: string): SentRecord[] =>
  world.sent
    .flatMap(({ to, message }) =>
      to === name && message?.type === 'records' ? readRecords(new Reader(message.records), PATH_BYTES_MAX, true) : [],
    )
    .filter(({ path }) => path === PATH);

describe('a large counter', () => {
  it('takes the additions of a leaf at 10,500 chains, online and offline', () => {
    const { world, a, leaf, link, values } = cluster(10_500);
    add(leaf);
    world.run(500);
    world.cut(link);
    add(leaf);
    add(a);
    world.connect(leaf, a);
    world.run(500);
    expect(values()).toEqual([10_503, 10_503, 10_503]);
    expect(a.count('refused: record')).toBe(0);
  });

  it.each([false, true])('costs the same per addition at 50 and 1,000 chains (after a reset: %s)', (isReset) => {
    const [small, large] = [50, 1_000].map((chains) => {
      const { world, b, leaf, stores } = cluster(chains);
      if (isReset) leaf.data.counter('visits').reset();
      for (const node of [leaf, b]) add(node);
      world.run(1_000);
      world.sent.length = 0;
      for (const store of stores) store.bytes = 0;
      for (const node of [leaf, b, leaf, b]) {
        add(node);
        world.settle();
      }
      return { wire: world.bytes, stored: stores.reduce((sum, { bytes }) => sum + bytes, 0) };
    }) as [Record<'wire' | 'stored', number>, Record<'wire' | 'stored', number>];
    expect(large.wire).toBeLessThan(1.2 * small.wire);
    expect(large.stored).toBeLessThan(1.2 * small.stored);
  });

  it('keeps the additions that are concurrent with the reset of a leaf', () => {
    const { world, a, b, leaf, link, values } = cluster(200);
    add(b, 5);
    world.run(500);
    world.cut(link);
    leaf.data.counter('visits').reset();
    add(leaf, 30);
    add(b, 2);
    add(a, 400);
    world.run(500);
    world.connect(leaf, a);
    world.run(3_000);
    expect(values()).toEqual([432, 432, 432]);
  });

  it('refuses a leaf that sends more than 20,000 new chains at once', () => {
    const { world, a, leaf } = cluster(40, undefined, 0);
    const actor = actorFrom(Uint8Array.of(7, 7, 7, 7, 7, 7, 7, 7));
    const entries = Array.from(
      { length: 20_001 },
      (_, i): Entry => ({ actor, n: i + 1, time: 1, kind: 'live', expires: 0, body: Uint8Array.of(1, 1, 0) }),
    );
    const writer = new Writer();
    writeRecords(writer, [{ path: PATH, entries, causalContext: null, isPartial: true }]);
    world.tap = ({ from, bytes, message }) =>
      from === 'leaf' && message?.type === 'records'
        ? encodeMessage({ ...message, records: writer.finish() }, decodeFrame(bytes).number)
        : bytes;
    add(leaf);
    world.settle();
    expect(a.count('refused: record')).toBeGreaterThan(0);
    expect(a.data.counter('visits').get()).toBe(40);
  });

  it('makes every replica that an addition is relayed to wait for the rest of its batch', () => {
    const { world, a, b, leaf, link, values } = cluster(200, undefined, 0);
    const reader = world.node('reader', { role: 'leaf' });
    world.connect(reader, b);
    world.run(1_000);
    const mayShow = (): boolean[] =>
      [a, b, reader].map(({ replica }) => new CauseWait().mayShow(replica.engine, false, false, world.monoMs));
    // The large value needs a message of its own, and the connection breaks before that.
    let isBroken = false;
    world.tap = ({ from, bytes, message }) => {
      if (from !== 'leaf') return bytes;
      if (isBroken) return null;
      isBroken = message?.type === 'records';
      return bytes;
    };
    add(leaf);
    leaf.data.register('receipt').set(new Uint8Array(100_000));
    world.settle();
    world.cut(link);
    world.tap = ({ bytes }) => bytes;
    world.run(1_000);
    expect([...values(), reader.data.counter('visits').get()]).toEqual([201, 201, 201, 201]);
    expect(sentTo(world, 'reader').at(-1)).toMatchObject({ isPartial: true });
    expect(mayShow()).toEqual([false, false, false]);
    world.connect(leaf, a);
    world.run(1_000);
    expect(reader.data.register('receipt').get()).toHaveLength(100_000);
    expect(mayShow()).toEqual([true, true, true]);
  });

  it('holds every invariant when counters are split from the first chain', () => {
    const { failures } = simulate({
      seed: 1,
      runs: 25,
      profile: 'counters',
      kept: [],
      create(options) {
        const replica = new Replica(options);
        if (options.name !== 'C') replica.engine.counters.splitMin = 1;
        return replica;
      },
    });
    expect(failures.map(({ message }) => message)).toEqual([]);
  });
});
