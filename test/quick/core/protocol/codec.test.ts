import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { decodeMessage, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import type { Message } from '../../../../src/core/protocol/messages.ts';
import { runs } from '../../../support/effort.ts';

const bytes = (length?: number) =>
  fc.uint8Array(length === undefined ? { maxLength: 300 } : { minLength: length, maxLength: length });
const bytesOrNone = (length: number) => fc.oneof(bytes(length), fc.constant(new Uint8Array(0)));
const count = fc.maxSafeNat();
const type = <T extends string>(name: T) => fc.constant(name);

/** Messages of these items, some of them with `more` behind. */
function perhapsWith<Items extends object, More extends object>(
  more: More,
  items: { [Name in keyof Items]: fc.Arbitrary<Items[Name]> },
): fc.Arbitrary<Items | (Items & More)> {
  return fc.tuple(fc.record(items), fc.boolean()).map(([all, isMore]) => (isMore ? { ...all, ...more } : all));
}

/** Byte strings, one behind the other. */
const joined = (parts: readonly Uint8Array[]): Uint8Array => Uint8Array.from(parts.flatMap((part) => [...part]));

const ask = { type: type('ask'), clock: fc.option(bytes()), floors: fc.option(bytes()) };
const entries = {
  type: type('entries'),
  clockBuckets: fc.option(bytes()),
  clock: bytes(),
  floorsBuckets: fc.option(bytes()),
  floors: bytes(),
};

/** One of every message there is: the record's keys are checked against the union by the compiler. */
const messages: { readonly [K in Message['type']]: fc.Arbitrary<Extract<Message, { type: K }>> } = {
  hello: perhapsWith(
    { returns: true as const },
    {
      type: type('hello'),
      versionMin: count,
      versionMax: count,
      cluster: bytesOrNone(16),
      node: bytes(16),
      name: fc.string({ maxLength: 32 }),
      role: fc.constantFrom('member' as const, 'leaf' as const),
      actor: bytesOrNone(8),
      nonce: bytes(8),
      interests: fc.option(bytes()),
      wallMs: count,
      clockHash: bytes(8),
      floorsHash: bytes(8),
      isLone: fc.boolean(),
    },
  ),
  ask: fc.record(ask),
  entries: fc.record(entries),
  offer: fc.record({
    type: type('offer'),
    entries: fc.record({ ...entries, sketches: fc.nat(3) }),
    ask: fc.record(ask),
  }),
  told: fc.record({ type: type('told'), told: bytes() }),
  records: fc.record({ type: type('records'), told: bytes(), records: bytes() }),
  upload: perhapsWith({ awaitsAuthors: true } as const, {
    type: type('upload'),
    told: bytes(),
    acked: count,
    unsent: bytes(),
    heads: bytes(),
    records: bytes(),
  }),
  begin: perhapsWith({ awaitsAuthors: true } as const, {
    type: type('begin'),

    told: bytes(),
    slow: fc.boolean(),
    acked: count,
    actors: fc.option(bytes()),
  }),
  alive: perhapsWith({ gone: new Uint8Array([1, 2]) }, { type: type('alive'), scope: bytes(), held: bytes() }),
  complete: fc.record({ type: type('complete'), floors: bytes() }),
  ack: fc.record({ type: type('ack'), upTo: count, told: bytes(), refused: fc.boolean() }),
  named: fc.record({ type: type('named'), dots: bytes() }),
  check: fc.record({ type: type('check'), clockHash: bytes(8), fingerprint: bytesOrNone(16) }),
  heard: fc.record({ type: type('heard'), told: bytes(), heard: bytes() }),
  'ask-stable': fc.record({ type: type('ask-stable'), dots: bytes() }),
  stable: fc.record({ type: type('stable'), dots: bytes() }),
  refusal: fc.record({ type: type('refusal'), dots: bytes() }),
  buckets: fc.record({ type: type('buckets'), sums: bytes(4096), isAnswer: fc.boolean() }),
  copies: fc.record({ type: type('copies'), records: bytes() }),
  fetch: perhapsWith(
    { copies: 2 },
    { type: type('fetch'), told: bytes(), request: count, start: bytes(), end: bytes() },
  ),
  fetched: perhapsWith({ members: new Uint8Array(32) }, { type: type('fetched'), told: bytes(), request: count }),
  postponed: fc.record({ type: type('postponed'), dots: bytes(), members: bytesOrNone(32) }),
  unsettled: fc.record({ type: type('unsettled'), dots: bytes() }),
  recovery: fc.record({ type: type('recovery'), window: bytes(8) }),
  returned: fc.record({ type: type('returned'), window: bytes(8), recordCount: count, isDone: fc.boolean() }),
  declined: fc.record({ type: type('declined'), dots: bytes() }),
  keeping: fc.record({ type: type('keeping'), dots: bytes(), isHidden: fc.boolean(), alsoHeld: bytes() }),
  held: fc.record({ type: type('held'), dots: bytes(), replaced: bytes() }),
  'given-up': fc.record({ type: type('given-up'), window: bytes(8) }),
  'rights-notes': fc.record({ type: type('rights-notes'), notes: bytes() }),
  holds: fc.oneof(
    fc.record({ type: type('holds'), dots: bytes(), node: bytesOrNone(16) }),
    fc.record({
      type: type('holds'),
      dots: bytes(),
      node: bytesOrNone(16),
      route: bytesOrNone(32),
      members: bytesOrNone(16),
    }),
  ),
  'alive-range': fc.record({
    type: type('alive-range'),
    start: bytes(),
    end: bytes(),
    scope: bytes(),
    held: bytes(),
    seen: bytes(),
  }),
  presence: fc.record({ type: type('presence'), path: bytes(), author: bytes(8), number: count, body: bytes() }),
  arrived: fc.record({ type: type('arrived'), upTo: fc.nat() }),
  want: fc.record({
    type: type('want'),
    request: count,
    path: bytes(),
    total: count,
    sinceMs: count,
    origin: bytes(16),
    hops: count,
    isReserving: fc.boolean(),
  }),
  gave: fc.record({ type: type('gave'), request: count, written: count, taken: count }),
  reclaim: fc.record({ type: type('reclaim'), request: count, holder: fc.string({ maxLength: 16 }) }),
  horizon: fc.record({ type: type('horizon'), told: bytes(), rows: bytes() }),
  staying: fc.record({ type: type('staying') }),
  stopping: fc.record({ type: type('stopping') }),
  consent: fc.record({
    type: type('consent'),
    request: count,
    isReachable: fc.boolean(),
    isClaiming: fc.boolean(),
  }),
  linked: fc.record({ type: type('linked'), members: bytes(32) }),
  seat: fc.record({ type: type('seat'), node: bytes(16), actor: bytes(8) }),
  'seat-left': fc.record({
    type: type('seat-left'),
    node: bytes(16),
    actor: bytes(8),
    isFree: fc.boolean(),
  }),
  trace: fc.record({ type: type('trace'), dots: bytes(), context: bytes(26) }),
  beat: fc.record({
    type: type('beat'),
    wallMs: count,
    sent: count,
    suspects: fc.array(bytes(16), { maxLength: 3 }).map(joined),
  }),
  part: fc.record({ type: type('part'), bytes: bytes(), isLast: fc.boolean() }),
  'part-ack': fc.record({ type: type('part-ack'), byteCount: count }),
  bye: fc.record({ type: type('bye'), code: fc.string({ maxLength: 64 }), reason: fc.string({ maxLength: 200 }) }),
};

const anyMessage: fc.Arbitrary<Message> = fc.oneof(...Object.values(messages as Record<string, fc.Arbitrary<Message>>));

/** Buffers and typed arrays with the same bytes are the same here. */
const plain = (message: object | null): unknown =>
  message === null
    ? null
    : Object.fromEntries(
        Object.entries(message).map(([key, value]) => [
          key,
          value instanceof Uint8Array ? [...value] : typeof value === 'object' ? plain(value) : value,
        ]),
      );

const outcome = (frame: Uint8Array): string => {
  try {
    return decodeMessage(frame)?.type ?? 'ignored';
  } catch (error) {
    if (error instanceof HearsayError && error.code === 'Malformed') return 'Malformed';
    throw error;
  }
};

describe('the codec of messages', () => {
  it.each(Object.keys(messages))('[PROTOCOL] round-trips: %s', (name) => {
    const arbitrary = messages[name as Message['type']] as fc.Arbitrary<Message>;
    fc.assert(
      fc.property(arbitrary, (message) => {
        expect(plain(decodeMessage(encodeMessage(message)))).toEqual(plain(message));
      }),
      { numRuns: 200 },
    );
  });

  it('[LIMITS] decodes arbitrary bytes to a message or to nothing, or throws Malformed', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), (frame) => void outcome(frame)),
      { numRuns: 20_000 },
    );
  });

  it('[LIMITS] survives any mutation of a valid message', () => {
    const damage = fc.array(fc.tuple(fc.nat(1_000), fc.nat(255)), { minLength: 1, maxLength: 4 });
    fc.assert(
      fc.property(anyMessage, damage, fc.nat(50), (message, changes, cut) => {
        const frame = new Uint8Array(encodeMessage(message));
        for (const [at, byte] of changes) frame[at % frame.length] = byte;
        outcome(frame);
        outcome(frame.subarray(0, Math.max(0, frame.length - cut)));
      }),
      { numRuns: runs(2_000) },
    );
  });

  it('[LIMITS] refuses a length that exceeds the frame', () => {
    for (const tag of [0xc6, 0xdb, 0xdd, 0xdf, 0xc9]) {
      expect(outcome(Uint8Array.of(0x93, 4, 1, tag, 0xff, 0xff, 0xff, 0xff))).toBe('Malformed');
    }
  });

  it('[LIMITS] refuses nesting and extensions before they are decoded', () => {
    for (const nested of [
      [0x92, 4, 0x91, 1],
      [0x92, 4, 0x81, 1, 1],
      [0x92, 4, 0xd4, 1, 1],
      [0x92, 4, 0xc7, 1, 1, 1],
    ]) {
      expect(outcome(Uint8Array.from(nested))).toBe('Malformed');
    }
  });

  it('[CHANGE] ignores unknown message types and unknown trailing items', () => {
    expect(outcome(Uint8Array.of(0x93, 99, 1, 7))).toBe('ignored');
    expect(outcome(Uint8Array.of(0x94, 19, 0, 5, 0xc3))).toBe('part-ack');
  });
});
