/**
 * The laws of the join over reachable states, and the encoding of records.
 *
 * The laws hold only if coverage is truthful: a replica that covers a dot has seen its event. So the states are not
 * arbitrary. They are snapshots of replicas of one path under random events and joins.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Reader } from '../../../crdts/encoding/bytes.ts';
import { checkRecord } from '../../../crdts/records/check.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { type Actor, formatDot, NUMBERS_END } from '../../../crdts/causality/dot.ts';
import { keyPrefix, parsePath, PATH_BYTES_MAX, typed, type TypeName } from '../../../crdts/encoding/path.ts';
import {
  type Entry,
  type EntryKind,
  expiryOf,
  isExpired,
  join,
  liveEntries,
  NO_BYTES,
  readRecords,
  readStoredRecord,
  type StoredRecord,
  type SentRecord,
  writeRecords,
  writeStoredRecord,
} from '../../../crdts/records/record.ts';
import { decodeValue, encodeValue } from '../../../crdts/types/register.ts';
import {
  ACTORS,
  actors,
  clocks,
  clockText,
  codeOf,
  damaged,
  encoded,
  readOrRefuse,
  values,
} from '../../support/arbitraries.ts';

/** One replica's record and what it covers. Here all of its coverage is its clock. */
interface State {
  readonly entries: readonly Entry[];
  readonly clock: Clock;
}

type Step =
  | { readonly type: 'event'; readonly at: number; readonly keep: number; readonly kind: 'live' | 'ghost' }
  | { readonly type: 'join'; readonly at: number; readonly from: number };

const REPLICA_COUNT = 3;
const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    fc.record({
      type: fc.constant('event' as const),
      at: fc.nat(REPLICA_COUNT - 1),
      keep: fc.nat(15),
      kind: fc.constantFrom('live' as const, 'live' as const, 'ghost' as const),
    }),
    fc.record({ type: fc.constant('join' as const), at: fc.nat(REPLICA_COUNT - 1), from: fc.nat() }),
  ),
  { minLength: 3, maxLength: 30 },
);

const joined = (mine: State, theirs: State): State => {
  const clock = mine.clock.clone();
  clock.addAll(theirs.clock);
  return { entries: join(mine.entries, theirs.entries, mine.clock, mine.clock, theirs.clock), clock };
};

/** Every state that any replica was ever in. A join takes any of them, the old ones too: messages are late. */
function statesOf(history: readonly Step[]): State[] {
  const now: State[] = Array.from({ length: REPLICA_COUNT }, () => ({ entries: [], clock: new Clock() }));
  const all = [...now];
  for (const step of history) {
    const mine = now[step.at] as State;
    let next: State;
    if (step.type === 'join') {
      next = joined(mine, all[step.from % all.length] as State);
    } else {
      const actor = ACTORS[step.at] as Actor;
      const clock = mine.clock.clone();
      const n = clock.max(actor) + 1;
      clock.add(actor, n);
      // Which of the dots seen an event replaces is the type's affair: here luck decides.
      const kept = mine.entries.filter((_, i) => (step.keep >> i) % 2 === 1);
      next = { entries: [...kept, { actor, n, time: n, kind: step.kind, body: NO_BYTES, expires: 0 }], clock };
    }
    now[step.at] = next;
    all.push(next);
  }
  return all;
}

const dotsOf = (entries: readonly Entry[], kind: EntryKind): string[] =>
  entries
    .filter((entry) => entry.kind === kind)
    .map(({ actor, n }) => formatDot(actor, n))
    .sort();
const live = (state: State): string[] => dotsOf(state.entries, 'live');

const histories = fc.tuple(steps, fc.nat(), fc.nat(), fc.nat()).map(([history, ...picks]) => {
  const states = statesOf(history);
  return picks.map((pick) => states[pick % states.length]) as [State, State, State];
});

describe('the join, on live dots', () => {
  test('[join] is commutative', () => {
    fc.assert(
      fc.property(histories, ([a, b]) => {
        expect(live(joined(a, b))).toEqual(live(joined(b, a)));
      }),
      { numRuns: 3_000 },
    );
  });

  test('[join] is associative', () => {
    fc.assert(
      fc.property(histories, ([a, b, c]) => {
        expect(live(joined(joined(a, b), c))).toEqual(live(joined(a, joined(b, c))));
      }),
      { numRuns: 3_000 },
    );
  });

  test('[join] is idempotent, and returns the same record object', () => {
    fc.assert(
      fc.property(histories, ([a, b]) => {
        const once = joined(a, b);
        expect(joined(a, a).entries).toBe(a.entries);
        expect(joined(once, b).entries).toBe(once.entries);
        expect(live(joined(b, once))).toEqual(live(once));
      }),
      { numRuns: 3_000 },
    );
  });

  test('[join] leaves no duplicate dot, and keeps every local tombstone', () => {
    fc.assert(
      fc.property(histories, ([a, b]) => {
        const { entries } = joined(a, b);
        const dots = entries.map(({ actor, n }) => formatDot(actor, n));
        expect(new Set(dots).size).toBe(dots.length);
        for (const ghost of dotsOf(a.entries, 'ghost')) expect(dotsOf(entries, 'ghost')).toContain(ghost);
      }),
      { numRuns: 1_000 },
    );
  });
});

describe('the join, case by case', () => {
  const [actor, other] = ACTORS as [Actor, Actor];
  const dot = (n: number, kind: EntryKind = 'live'): Entry => ({ actor, n, time: n, kind, body: NO_BYTES, expires: 0 });
  const clock = (...ns: number[]): Clock => {
    const made = new Clock();
    for (const n of ns) made.add(actor, n);
    return made;
  };
  const none = clock();

  test.each<[string, Entry[], Entry[], Clock, Clock, Clock, string[]]>([
    ['a dot that both sides hold stays', [dot(1)], [dot(1)], clock(1), clock(1), clock(1), ['live 1']],
    ['a local dot that the peer covers and lacks is removed', [dot(1)], [], clock(1), clock(1), clock(1), []],
    ['a local dot that the peer has not seen stays', [dot(1)], [], clock(1), clock(1), none, ['live 1']],
    ['a remote dot that is covered here is not added', [], [dot(1)], clock(1), clock(1), clock(1), []],
    ['a remote dot that only the causal context covers is not added', [], [dot(1)], none, clock(1), clock(1), []],
    ['an unseen remote dot is added', [], [dot(1)], none, none, clock(1), ['live 1']],
    [
      'a local tombstone that the peer has dropped stays',
      [dot(1, 'ghost')],
      [],
      clock(1),
      clock(1),
      clock(1),
      ['ghost 1'],
    ],
    ['a remote tombstone that is not in the clock is added', [], [dot(1, 'ghost')], none, none, clock(1), ['ghost 1']],
    [
      'a remote tombstone that is only in the causal context is added',
      [],
      [dot(1, 'ghost')],
      none,
      clock(1),
      clock(1),
      ['ghost 1'],
    ],
    [
      'a remote tombstone that was dropped here is not added again',
      [],
      [dot(1, 'ghost')],
      clock(1),
      clock(1),
      clock(1),
      [],
    ],
    ['an omitted dot that is held here stays', [dot(1)], [dot(1, 'omitted')], clock(1), clock(1), clock(1), ['live 1']],
    ['an omitted dot that is not held here is never added', [], [dot(1, 'omitted')], none, none, clock(1), []],
  ])('[join] %s', (_, mine, theirs, myClock, myCoverage, theirCoverage, expected) => {
    const result = join(mine, theirs, myClock, myCoverage, theirCoverage);
    expect(result.map(({ kind, n }) => `${kind} ${n}`)).toEqual(expected);
  });

  test('[join] dots of different actors with the same number are different dots', () => {
    const theirs = [{ ...dot(1), actor: other }];
    expect(join([dot(1)], theirs, clock(1), clock(1), none)).toHaveLength(2);
  });
});

describe('the time to live of a record', () => {
  const entry = (expires: number, kind: EntryKind = 'live'): Entry => ({
    actor: ACTORS[0] as Actor,
    n: expires + 1,
    time: 1,
    kind,
    body: NO_BYTES,
    expires,
  });

  test('[ttl] is the longest among its live dots, and unlimited if one dot has none', () => {
    expect(expiryOf([])).toBe(0);
    expect(expiryOf([entry(5), entry(9), entry(7)])).toBe(9);
    expect(expiryOf([entry(5), entry(0)])).toBe(0);
    expect(expiryOf([entry(5), entry(9, 'ghost'), entry(0, 'ghost')])).toBe(5);
  });

  test('[ttl] hides the whole record when it ends', () => {
    const entries = [entry(5), entry(9), entry(3, 'ghost')];
    expect(liveEntries(entries, 8)).toHaveLength(2);
    expect(isExpired(entries, 8)).toBe(false);
    expect(liveEntries(entries, 9)).toEqual([]);
    expect(isExpired(entries, 9)).toBe(true);
    expect(isExpired([], 9)).toBe(false);
  });
});

const numbers = fc.oneof(fc.integer({ min: 1, max: 200 }), fc.integer({ min: 1, max: NUMBERS_END - 1 }));
const entriesOf = (kinds: EntryKind[]): fc.Arbitrary<Entry[]> =>
  fc.uniqueArray(
    fc.record({
      actor: actors,
      n: numbers,
      time: numbers,
      kind: fc.constantFrom(...kinds),
      body: fc.uint8Array({ maxLength: 5 }),
      expires: fc.oneof(fc.constant(0), numbers),
    }),
    { selector: ({ actor, n }) => formatDot(actor, n), maxLength: 5 },
  );
const rows: fc.Arbitrary<StoredRecord> = fc.record({
  entries: entriesOf(['live', 'ghost']),
  causalContext: fc.oneof(fc.constant(null), numbers, clocks),
});
const byteStrings = fc.uint8Array({ maxLength: 6 }).map((bytes) => String.fromCharCode(...bytes));
const sentRecords: fc.Arbitrary<SentRecord> = fc.record({
  path: byteStrings,
  entries: entriesOf(['live', 'ghost', 'omitted']),
  causalContext: fc.oneof(fc.constant(null), clocks),
});

const plainRow = ({ entries, causalContext: residue }: StoredRecord) => ({
  entries,
  causalContext: residue instanceof Clock ? clockText(residue) : residue,
});
const plainRecord = ({ path, entries, causalContext: residue }: SentRecord) => ({
  path,
  entries,
  causalContext: residue === null ? null : clockText(residue),
});
/** What is told of an omitted dot is its name alone. */
const asSent = (record: SentRecord): SentRecord => ({
  ...record,
  entries: record.entries.map((entry) =>
    entry.kind === 'omitted' ? { ...entry, time: 0, expires: 0, body: NO_BYTES } : entry,
  ),
});

describe('the encoding of rows and records', () => {
  test('[record] a stored row round-trips', () => {
    fc.assert(
      fc.property(rows, (row) => {
        const bytes = encoded((writer) => writeStoredRecord(writer, row));
        expect(plainRow(readStoredRecord(new Reader(bytes)))).toEqual(plainRow(row));
      }),
      { numRuns: 1_000 },
    );
  });

  test('[record] records round-trip on the wire, and their payloads are copies', () => {
    fc.assert(
      fc.property(fc.array(sentRecords, { maxLength: 5 }), (records) => {
        const bytes = encoded((writer) => writeRecords(writer, records));
        const back = readRecords(new Reader(bytes), PATH_BYTES_MAX);
        bytes.fill(0);
        expect(back.map(plainRecord)).toEqual(records.map(asSent).map(plainRecord));
      }),
      { numRuns: 1_000 },
    );
  });

  test('[record] a record of one dot costs about 10 bytes plus its path and payload', () => {
    const records = Array.from(
      { length: 1_000 },
      (_, i): SentRecord => ({
        path: typed(keyPrefix(`key ${i}`), 'flag'),
        entries: [
          { actor: ACTORS[0] as Actor, n: i + 1, time: 1.7e15 + 1_000 * i, kind: 'live', body: NO_BYTES, expires: 0 },
        ],
        causalContext: null,
      }),
    );
    const pathBytes = records.reduce((sum, { path }) => sum + path.length, 0);
    const bytes = encoded((writer) => writeRecords(writer, records));
    expect((bytes.length - pathBytes) / records.length).toBeLessThanOrEqual(10);
  });

  test('[record] a path that is too long is refused', () => {
    const records = [{ path: 'x'.repeat(11), entries: [], causalContext: null }];
    const bytes = encoded((writer) => writeRecords(writer, records));
    expect(codeOf(() => readRecords(new Reader(bytes), 10))).toBe('Malformed');
    expect(readRecords(new Reader(bytes), 11)).toHaveLength(1);
  });

  test('[record] an arbitrary row throws Malformed, or can be encoded again', () => {
    const honest = rows.map((row) => encoded((writer) => writeStoredRecord(writer, row)));
    fc.assert(
      fc.property(damaged(honest), (bytes) => {
        const row = readOrRefuse(() => readStoredRecord(new Reader(bytes)));
        if (row === undefined) return;
        const again = readStoredRecord(new Reader(encoded((writer) => writeStoredRecord(writer, row))));
        expect(plainRow(again)).toEqual(plainRow(row));
      }),
      { numRuns: 3_000 },
    );
  });

  test('[record] a causal context of 2^53 events round-trips as one interval', () => {
    const residue = new Clock();
    residue.add(ACTORS[0] as Actor, 1, Number.MAX_SAFE_INTEGER);
    const record: SentRecord = { path: 'x', entries: [], causalContext: residue };
    const bytes = encoded((writer) => writeRecords(writer, [record]));
    expect(bytes.length).toBeLessThan(40);
    expect(readRecords(new Reader(bytes), PATH_BYTES_MAX).map(plainRecord)).toEqual([plainRecord(record)]);
  });

  test('[record] arbitrary records throw Malformed, or can be encoded again', () => {
    const honest = fc
      .array(sentRecords, { maxLength: 3 })
      .map((records) => encoded((writer) => writeRecords(writer, records)));
    fc.assert(
      fc.property(damaged(honest), (bytes) => {
        const records = readOrRefuse(() => readRecords(new Reader(bytes), PATH_BYTES_MAX));
        if (records === undefined) return;
        const again = readRecords(new Reader(encoded((writer) => writeRecords(writer, records))), PATH_BYTES_MAX);
        expect(again.map(plainRecord)).toEqual(records.map(plainRecord));
        for (const { entries } of records) {
          for (const { n, time } of entries)
            expect(n >= 1 && n < NUMBERS_END && time >= 0 && time < NUMBERS_END).toBe(true);
        }
      }),
      { numRuns: 5_000 },
    );
  });
});

describe('validation of received records', () => {
  const entry = (more: Partial<Entry> = {}): Entry => ({
    actor: ACTORS[0] as Actor,
    n: 1,
    time: 1,
    kind: 'live',
    body: NO_BYTES,
    expires: 0,
    ...more,
  });
  const record = (type: TypeName, ...entries: Entry[]): SentRecord => ({
    path: typed(keyPrefix('key'), type),
    entries,
    causalContext: null,
  });
  const mark = Uint8Array.from([...new Array<number>(8).fill(7), 1, 5, 0]);
  const ghost = (body: Uint8Array): Entry => entry({ kind: 'ghost', body });

  test.each<[string, SentRecord]>([
    ['a register', record('register', entry({ body: encodeValue({ a: 1 }) }))],
    ['a removed register', record('register', ghost(NO_BYTES))],
    ['a counter', record('counter', entry({ body: Uint8Array.of(1, 5, 0) }))],
    ['a counter that was reset', record('counter', ghost(mark))],
    ['a counter with an empty reset tombstone', record('counter', ghost(NO_BYTES))],
    ['a flag', record('flag', entry())],
    ['a disable-wins flag that is off', record('flag-disable-wins', entry({ body: Uint8Array.of(0) }))],
    ['omitted dots, whatever the type', record('counter', entry({ kind: 'omitted' }))],
    ['a system record', { ...record('flag'), path: '\x01actor', entries: [entry({ body: encodeValue('a') })] }],
  ])('[check] accepts: %s', (_, sent) => {
    expect(codeOf(() => checkRecord(sent))).toBeUndefined();
  });

  test.each<[string, SentRecord]>([
    ['an empty path', { ...record('flag'), path: '' }],
    ['a path without a type', { ...record('flag'), path: keyPrefix('key') }],
    ['a path with trailing bytes', { ...record('flag'), path: `${typed(keyPrefix('key'), 'flag')}x` }],
    ['a map as a record', record('map', entry())],
    ['a register without a value', record('register', entry())],
    ['a register with more than a value', record('register', entry({ body: Uint8Array.of(2, 2) }))],
    ['a removed register with a payload', record('register', ghost(Uint8Array.of(2)))],
    ['a counter without totals', record('counter', entry())],
    ['a counter with more than totals', record('counter', entry({ body: Uint8Array.of(1, 5, 0, 0) }))],
    ['a counter with a time to live', record('counter', entry({ body: Uint8Array.of(1, 5, 0), expires: 9 }))],
    ['a truncated reset tombstone', record('counter', ghost(mark.subarray(0, 9)))],
    ['a flag with a payload', record('flag', entry({ body: Uint8Array.of(0, 0) }))],
    ['a removed flag with a payload', record('flag', ghost(Uint8Array.of(0)))],
    ['a duplicate dot', record('flag', entry(), entry({ kind: 'ghost' }))],
  ])('[check] refuses: %s', (_, sent) => {
    expect(codeOf(() => checkRecord(sent))).toBe('Malformed');
  });

  test.each([
    ['text', 0x30],
    ['bytes', 0x31],
  ])('[check] accepts a payload of %s exactly if it can be decoded', (_, tag) => {
    const few = fc.array(fc.constantFrom(0, 1, 2, 3, 0x7f, 0x80, 0xa9, 0xc3), { maxLength: 6 });
    fc.assert(
      fc.property(few, (bytes) => {
        const body = Uint8Array.from([tag, ...bytes, 0]);
        const isReadable = codeOf(() => decodeValue(body)) === undefined;
        expect(codeOf(() => checkRecord(record('register', entry({ body }))))).toBe(
          isReadable ? undefined : 'Malformed',
        );
      }),
      { numRuns: 1_000 },
    );
  });

  test('[check] accepts a path exactly if it can be decoded', () => {
    const few = fc.array(fc.constantFrom(0, 1, 2, 3, 0x30, 0x6d, 0x72, 0x7f, 0xc3, 0xa9), { maxLength: 6 });
    fc.assert(
      fc.property(few, (bytes) => {
        const path = `0${String.fromCharCode(...bytes)}\0r`;
        const body = encodeValue('x');
        const isReadable = codeOf(() => parsePath(path)) === undefined && parsePath(path).type === 'register';
        const taken = codeOf(() => checkRecord({ path, entries: [entry({ body })], causalContext: null }));
        expect([path, taken]).toEqual([path, isReadable ? undefined : 'Malformed']);
      }),
      { numRuns: 2_000 },
    );
  });

  test('[check] every value that can be stored can be sent', () => {
    fc.assert(
      fc.property(values, (value) => {
        checkRecord(record('register', entry({ body: encodeValue(value) })));
      }),
      { numRuns: 300 },
    );
  });
});
