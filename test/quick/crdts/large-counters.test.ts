/** A split counter must behave exactly like the same counter in one row. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { checkRecord } from '../../../crdts/records/check.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { type Actor, actorFrom } from '../../../crdts/causality/dot.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import { keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import { type Entry, readRecords, type SentRecord, writeRecords } from '../../../crdts/records/record.ts';
import { eventsOf } from '../../../crdts/records/origin.ts';
import { restoreCounter, takeBack } from '../../../crdts/records/restore.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { addToCounter, counterValue, isCounterPresent, resetCounter } from '../../../crdts/types/counter.ts';

const PATH = typed(keyPrefix('visits'), 'counter');
const actorOf = (i: number): Actor => actorFrom(Uint8Array.of(1, 2, 3, 4, 5, 6, i >> 8, i & 0xff));
const sorted = (entries: readonly Entry[]): string[] =>
  entries.map(({ actor, n, kind, body }) => `${actor}${n} ${kind} ${body.length}`).toSorted();
const partKeys = ({ store }: Engine): string[] => Array.from(store.range('n', 'o'), ([key]) => key);

function engineWith(splitMin: number, store = new MemoryStore()): Engine {
  const engine = new Engine(store);
  engine.counters.splitMin = splitMin;
  return engine;
}

/** A counter to which `count` actors have added 1. */
function counterOf(count: number, splitMin: number): Engine {
  const engine = engineWith(splitMin);
  for (let i = 0; i < count; i++) {
    engine.begin(actorOf(i));
    engine.apply(addToCounter(PATH, 1), 1);
  }
  engine.closeBatch();
  return engine;
}

function undo(engine: Engine, edits: readonly Edit[]): void {
  for (const edit of edits)
    for (const event of eventsOf(edit, 1, () => engine.read(PATH).entries)) engine.apply(...event);
}

const at = fc.nat(2);
const step = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.tuple(fc.constant('add'), at, fc.oneof(fc.integer({ min: -9, max: 9 }), fc.maxSafeInteger())),
  },
  { weight: 4, arbitrary: fc.tuple(fc.constantFrom('push', 'sync'), at, at) },
  { weight: 3, arbitrary: fc.tuple(fc.constantFrom('reset', 'restart', 'drop'), at, at) },
  { weight: 3, arbitrary: fc.tuple(fc.constantFrom('restore', 'take back'), at, at) },
);

describe('a split counter', () => {
  it('has the dots and the value of an unsplit one after every step', () => {
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: 'max' }), fc.integer({ min: 1, max: 3 }), (steps, splitMin) => {
        const worlds = [splitMin, Infinity].map((min) => [0, 1, 2].map(() => engineWith(min)));
        for (const [i, [what, who, other]] of steps.entries()) {
          const [split, plain] = worlds.map((engines) => {
            const [mine, theirs] = [engines[who], engines[other]] as [Engine, Engine];
            if (mine.actor === null || what === 'restart') mine.begin(actorOf(i));
            if (what === 'add') mine.apply(addToCounter(PATH, other), 1);
            if (what === 'reset') mine.apply(resetCounter(PATH), 1);
            if (what === 'restore') undo(mine, [resetCounter(PATH), ...restoreCounter(PATH, mine.read(PATH).entries)]);
            if (what === 'take back') {
              const dot = mine.apply(addToCounter(PATH, 3), 1)!;
              undo(mine, [takeBack(PATH, 3, mine.storedEntry(PATH, dot)!)]);
            }
            if (what === 'drop') for (const { actor, n } of mine.tombstones(1)) mine.dropTombstone(actor, n);
            if (what === 'push' || what === 'sync') {
              const row = theirs.read(PATH);
              const record = { path: PATH, entries: row.entries, causalContext: theirs.causalContextOf(row, PATH) };
              mine.receive([record], theirs.clock, theirs.clock.minus(mine.clock));
              if (what === 'sync') mine.complete(theirs.clock);
            }
            return mine;
          }) as [Engine, Engine];
          const [row, { entries }] = [split.read(PATH), plain.read(PATH)];
          expect(sorted(row.entries)).toEqual(sorted(entries));
          expect(counterValue(row.summary ?? row.entries)).toBe(counterValue(entries));
          expect(isCounterPresent(row.summary ?? row.entries)).toBe(isCounterPresent(entries));
          expect(split.indexed(100)).toEqual(plain.indexed(100));
          expect(split.causalContextOf(row, PATH)).toEqual(plain.causalContextOf(plain.read(PATH), PATH));
          expect(partKeys(split).length > 0).toBe(row.head !== undefined);
        }
      }),
    );
  });

  it('stays split after two restores, with the head that an earlier release computes', () => {
    const [mine, theirs] = [40, 41].map((i) => {
      const engine = counterOf(40, 32);
      engine.begin(actorOf(i));
      undo(engine, [resetCounter(PATH), ...restoreCounter(PATH, engine.read(PATH).entries)]);
      return engine;
    }) as [Engine, Engine];
    mine.merge([{ path: PATH, entries: theirs.read(PATH).entries, causalContext: null }], theirs.clock);
    const row = mine.storedRecord(PATH);
    expect([row?.head?.value, counterValue(row?.summary ?? [])]).toEqual([80n, 40n]);
  });

  it('is made from the row of an earlier release by the next addition', () => {
    const engine = engineWith(32, counterOf(300, Infinity).store as MemoryStore);
    expect(counterValue(engine.read(PATH).summary ?? [])).toBe(300n);
    expect(partKeys(engine)).toEqual([]);
    engine.begin(actorOf(300));
    const edits = [addToCounter(PATH, 2), addToCounter(PATH, 3)];
    engine.whole(edits, () => edits.map((edit) => engine.apply(edit, 1)));
    expect(partKeys(engine).length).toBe(301);
    expect(counterValue(engine.read(PATH).summary ?? [])).toBe(305n);
  });

  it.each(['lost', 'garbled'])('is corrupt if one of its keys is %s, and recovery removes the others', (how) => {
    const engine = counterOf(40, 32);
    const key = partKeys(engine)[7] as string;
    if (how === 'lost') engine.store.delete(key);
    else engine.store.put(key, Uint8Array.of(0xff));
    expect(() => engine.read(PATH).entries).toThrow(expect.objectContaining({ code: 'RecordDamaged' }));
    expect(engine.storedRecord(PATH)).toBeNull();
    engine.repairs.shrinkToHeld(() => {});
    expect([partKeys(engine), engine.clock.isEmpty]).toEqual([[], true]);
  });
});

describe('a partial record', () => {
  const { entries } = counterOf(2, 32).read(PATH);
  const record: SentRecord = { path: PATH, entries, causalContext: null, isPartial: true };

  it('is read only where it is expected', () => {
    const writer = new Writer();
    writeRecords(writer, [record]);
    const bytes = writer.finish();
    expect(readRecords(new Reader(bytes), 100, true)).toEqual([record]);
    expect(() => readRecords(new Reader(bytes), 100)).toThrow(expect.objectContaining({ code: 'Malformed' }));
  });

  it('is refused with a tombstone, or for another type', () => {
    const ghost: Entry = { actor: actorOf(9), n: 1, time: 1, kind: 'ghost', expires: 0, body: new Uint8Array(0) };
    const flag = { ...record, path: typed(keyPrefix('on'), 'flag'), entries: [{ ...ghost, kind: 'live' as const }] };
    for (const bad of [{ ...record, entries: [...entries, ghost] }, flag]) {
      checkRecord({ path: bad.path, entries: bad.entries, causalContext: new Clock() });
      expect(() => checkRecord(bad)).toThrow(expect.objectContaining({ code: 'Malformed' }));
    }
  });
});
