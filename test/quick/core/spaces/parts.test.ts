/** The parts of a member's spaces that need no second member: the codec, a copy's store, the directory, holder lists. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { shardOf } from '../../../../src/core/cluster/placement.ts';
import {
  CHANNEL_KINDS,
  decodeSpacesMessage,
  encodeSpacesMessage,
  HOLDER_STATES,
  type HolderEntry,
  type HolderList,
  type HolderState,
  LIST_GROUPS,
  SLOTS,
  type SpacesMessage,
} from '../../../../src/core/protocol/spaces.ts';
import { Context } from '../../../../src/core/spaces/context.ts';
import type { RunningCopy, SpacesOptions } from '../../../../src/core/spaces/contract.ts';
import { CopyStore } from '../../../../src/core/spaces/copy-store.ts';
import { Directory, NO_WORK, type Row } from '../../../../src/core/spaces/directory.ts';
import { isSameList, listedOf, mergeLists, Quorums } from '../../../../src/core/spaces/holder-list.ts';
import { COPIES, endOf, prefixOfCopy } from '../../../../src/core/spaces/keys.ts';
import { Spaces } from '../../../../src/core/spaces/spaces.ts';
import { cheapHash, Random } from '../../../../src/testing/kit/random.ts';
import { runs, SEED } from '../../../support/effort.ts';

const NODES = Array.from('abcdef', (letter) => letter.repeat(32));
const [A, B, C, D, E] = NODES as [string, string, string, string, string];
const NAMES = ['a', 'ab', 'b', 'é', '🦉', 'ÿ'];

const IDLE_COPY: RunningCopy = {
  attach: () => {},
  holdersChanged: () => {},
  hasCaughtUpWith: () => false,
  isContainedBy: () => false,
  isDirty: false,
  isWaiting: false,
  scrub: () => true,
  end: () => {},
};

function optionsOf(store: MemoryStore): SpacesOptions {
  const random = new Random(SEED);
  return {
    store,
    hash: cheapHash,
    random: () => random.next(),
    randomBytes: (count) => random.bytes(count),
    now: { monoMs: 0, wallMs: 1 },
    node: A,
    load: () => IDLE_COPY,
    wake: () => {},
  };
}

const version = fc.oneof({ weight: 9, arbitrary: fc.nat(3) }, { weight: 1, arbitrary: fc.constant(2 ** 53 - 1) });
const lists: fc.Arbitrary<HolderList> = fc
  .uniqueArray(
    fc.record({
      node: fc.constantFrom(...NODES),
      version,
      state: fc.constantFrom(...HOLDER_STATES),
      noted: fc.subarray(NODES.slice(4)),
    }),
    { selector: ({ node }) => node },
  )
  .map((list) => list.toSorted((a, b) => (a.node < b.node ? -1 : 1)));

describe('messages', () => {
  const id = fc.nat(8);
  const hash = fc.bigInt(0n, 2n ** 64n - 1n);
  const name = fc.constantFrom(...NAMES, '', '..', '\0');
  const slot = fc.constantFrom(...NAMES.map((each) => shardOf(each, SLOTS, cheapHash)).slice(0, 2), SLOTS - 1);
  const fence = { slot, list: lists };
  const rows = fc.array(fc.record({ name, digest: hash, isDeleted: fc.boolean() }), { maxLength: 3 });
  const bytes = fc.uint8Array({ maxLength: 8 });
  const fields: Record<SpacesMessage['type'], Record<string, fc.Arbitrary<unknown>>> = {
    data: { id, bytes },
    credit: { count: fc.nat() },
    open: { id, ...fence, name, kind: fc.constantFrom(...CHANNEL_KINDS) },
    tunnel: { id, header: bytes },
    close: { id, code: fc.constantFrom('Idle', 'SpaceDeleted', ''), reason: fc.string() },
    summary: {
      copies: fc.constantFrom(1, 3, 'all'),
      participants: fc.array(fc.record({ node: fc.constantFrom(...NODES), version, isDraining: fc.boolean() })),
      lists: fc.array(hash, { minLength: LIST_GROUPS, maxLength: LIST_GROUPS }),
      sums: hash,
    },
    lists: { isAsked: fc.boolean(), lists: fc.array(fc.record(fence), { maxLength: 3 }) },
    sums: { sums: fc.array(fc.tuple(slot, hash)) },
    propose: { id },
    'ask-rows': { id, ...fence, after: name },
    offer: { id, ...fence, rows },
    'ask-names': { id, prefix: name, after: name },
    answer: { id, isAccepted: fc.boolean(), isVerified: fc.boolean(), rows, slots: fc.array(slot) },
  };
  const messages = fc.oneof(
    ...Object.entries(fields).map(([type, each]) => fc.record({ type: fc.constant(type), ...each })),
  ) as fc.Arbitrary<SpacesMessage>;

  test('survive encoding', () => {
    fc.assert(
      fc.property(messages, (message) => {
        expect(decodeSpacesMessage(encodeSpacesMessage(message))).toEqual(message);
      }),
      { numRuns: runs(300), seed: SEED },
    );
  });

  test('a member survives any message, intact or corrupt, and its store opens afterwards', () => {
    const store = new MemoryStore();
    const spaces = new Spaces(optionsOf(store));
    const members = NODES.map((node) => ({ node, status: node === E ? 'removed' : 'up' }) as const);
    const now = { monoMs: 0, wallMs: 1 };
    let link = 1;
    spaces.setMembers(A, members, now);
    spaces.opened(link, B, now);
    const damage = fc.option(fc.tuple(fc.nat(), fc.nat(255), fc.nat(2)), { freq: 2 });
    fc.assert(
      fc.property(messages, damage, (message, change) => {
        const whole = encodeSpacesMessage(message);
        const [at, byte, cut] = change ?? [0, whole[0] as number, 0];
        now.monoMs += 20;
        spaces.received(link, whole.with(at % whole.length, byte).subarray(0, whole.length - cut), now);
        if (spaces.isDirty) spaces.durable(spaces.closeBatch().batch, now);
        spaces.tick(now);
        for (const effect of spaces.takeEffects()) {
          if (effect.type === 'send') expect(decodeSpacesMessage(effect.bytes)).not.toBeNull();
          if (effect.type !== 'close') continue;
          expect(effect.code).toBe('Malformed');
          spaces.closed(link, now);
          spaces.opened(++link, B, now);
        }
      }),
      { numRuns: runs(1_000), seed: SEED, endOnFailure: true },
    );
    expect(link).toBeGreaterThan(10);
    expect(new Spaces(optionsOf(store)).placement().unknownSlots).toBe(spaces.placement().unknownSlots);
  });
});

describe("a copy's store", () => {
  const key = fc.string({ unit: fc.constantFrom('\0', 'a', '\xff'), minLength: 1, maxLength: 2 });
  const bound = fc.oneof(key, fc.constantFrom('', '\u0100'));
  const step = fc.record({
    action: fc.constantFrom('put', 'put', 'put', 'delete', 'delete', 'flush', 'discard'),
    key,
    start: bound,
    end: bound,
    reverse: fc.boolean(),
    limit: fc.constantFrom(0, 1, 2, Number.POSITIVE_INFINITY),
  });

  test('behaves like a map, and leaves the neighbouring copies alone', () => {
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: 'max' }), fc.constantFrom(1, 255), (steps, copy) => {
        const shared = new MemoryStore();
        const neighbours = [`${prefixOfCopy(copy - 1)}\xff`, `${prefixOfCopy(copy + 1)}\0`];
        for (const each of neighbours) shared.put(each, Uint8Array.of(0));
        const store = new CopyStore(shared, null);
        let [model, flushed] = [new Map<string, Uint8Array>(), new Map<string, Uint8Array>()];
        for (const [i, { action, key: at, start, end, reverse, limit }] of steps.entries()) {
          if (action === 'put') store.put(at, model.set(at, Uint8Array.of(i)).get(at) as Uint8Array);
          else if (action === 'delete') for (const each of [store, model]) each.delete(at);
          else if (action === 'flush') {
            store.prefix = prefixOfCopy(copy);
            store.flush();
            flushed = new Map(model);
          } else {
            store.discard();
            model = new Map(flushed);
          }
          const sorted = [...model].filter(([k]) => k >= start && k < end).sort(([a], [b]) => (a < b ? -1 : 1));
          const expected = (reverse ? sorted.toReversed() : sorted).slice(0, limit);
          expect([...store.range(start, end, { reverse, limit })]).toEqual(expected);
          expect(store.get(at)).toEqual(model.get(at));
          expect(shared.size).toBe(flushed.size + neighbours.length);
        }
      }),
      { numRuns: runs(100), seed: SEED },
    );
  });
});

describe('the directory', () => {
  const step = fc.record({
    action: fc.constantFrom('put', 'put', 'put', 'erase', 'delete'),
    name: fc.constantFrom(...NAMES),
    state: fc.integer({ min: 1, max: 3 }),
    dueMs: fc.nat(3),
  });

  test('keeps its sums, pages and due times in step with its rows, and never reuses a copy number', () => {
    fc.assert(
      fc.property(fc.array(step, { maxLength: 25, size: 'max' }), (steps) => {
        const store = new MemoryStore();
        const context = new Context({ ...optionsOf(store), slotCount: 2 });
        const live = new Directory(context);
        const [model, numbers] = [new Map<string, Row>(), [] as number[]];
        for (const { action, name, state, dueMs } of steps) {
          const before = model.get(name);
          if (action === 'delete') {
            live.markDeleted(name);
            model.set(name, live.deletionOf(name));
          } else if (action === 'erase' && before !== undefined) {
            live.erase(before);
            model.delete(name);
          } else if (before?.isDeleted !== true) {
            if (before === undefined) numbers.push(live.newCopy(name));
            const copy = before?.copy ?? (numbers.at(-1) as number);
            const digest = live.digestOf(name, Uint8Array.of(state));
            const row = { ...NO_WORK, name, copy, digest, isDeleted: false, dueMs };
            store.put(`${prefixOfCopy(copy)}r`, Uint8Array.of(state));
            live.put(row, before);
            model.set(name, row);
          }
        }
        expect(new Set(numbers).size).toBe(numbers.length);
        const rows = [...model.values()].sort((a, b) => Buffer.compare(Buffer.from(a.name), Buffer.from(b.name)));
        for (const directory of [live, new Directory(context)]) {
          for (const name of NAMES) expect(directory.get(name)).toEqual(model.get(name));
          for (const slot of [0, 1]) {
            const inSlot = rows.filter(({ name }) => context.slotOf(name) === slot);
            expect(directory.sums[slot]).toBe(inSlot.reduce((sum, { digest }) => sum ^ digest, 0n));
            expect(directory.counts[slot]).toBe(inSlot.length);
            const page = directory.page(slot, inSlot[0]?.name ?? '', 2);
            expect(page.map(({ name }) => name)).toEqual(inSlot.slice(1, 3).map(({ name }) => name));
          }
          const [first] = rows.filter(({ dueMs }) => dueMs > 0).sort((a, b) => a.dueMs - b.dueMs);
          expect(directory.firstDue()).toEqual(first && { name: first.name, dueMs: first.dueMs });
        }
        const reopened = new Directory(context);
        while (reopened.isErasing) reopened.eraseSome();
        const stored = new Set(Array.from(store.range(COPIES, endOf(COPIES)), ([key]) => key.slice(0, 7)));
        expect(stored).toEqual(
          new Set(rows.filter(({ isDeleted }) => !isDeleted).map(({ copy }) => prefixOfCopy(copy))),
        );
      }),
      { numRuns: runs(60), seed: SEED },
    );
  });
});

describe('holder lists', () => {
  const entry = (node: string, state: HolderState, noted: string[] = []): HolderEntry => ({
    node,
    version: 1,
    state,
    noted,
  });

  test('merge to the same list in any order, even if a version was used twice', () => {
    fc.assert(
      fc.property(lists, lists, lists, (a, b, c) => {
        const merged = mergeLists(mergeLists(a, b), c);
        expect(mergeLists(c, mergeLists(b, a))).toEqual(merged);
        expect(mergeLists(a, mergeLists(b, c))).toEqual(merged);
        for (const each of [a, b, c]) expect(mergeLists(merged, each)).toBe(merged);
        expect(isSameList(a, b)).toBe(JSON.stringify(a) === JSON.stringify(b));
      }),
      { numRuns: runs(200), seed: SEED },
    );
  });

  test('[removal-noted] list a removed holder until all the others have noted the removal', () => {
    const listed = (...list: HolderEntry[]): string[] => listedOf(list).map(({ node }) => node);
    expect(listed(entry(A, 'ready'), entry(B, 'ready', [A]), entry(C, 'pending'))).toEqual([A, B, C]);
    expect(listed(entry(A, 'ready'), entry(B, 'ready', [A]), entry(C, 'released'))).toEqual([B]);
  });

  test('[write-all-but] need 2 of 3 holders at rest, and 3 of 4 during a move', () => {
    const rest = [A, B, C].map((node) => entry(node, 'ready'));
    expect(new Quorums(rest, 3).writeCount('quorum')).toBe(2);
    expect(new Quorums([...rest, entry(D, 'pending')], 3).writeCount('quorum')).toBe(3);
    expect(new Quorums(rest, 3).writeCount(4)).toBe(Number.POSITIVE_INFINITY);
  });

  test('give write and read quorums that overlap', () => {
    fc.assert(
      fc.property(
        lists,
        fc.constantFrom(1, 2, 3, 4, 5, 'all' as const),
        fc.subarray(NODES),
        (list, copies, written) => {
          const quorums = new Quorums(list, copies);
          const others = new Set(NODES.filter((node) => !written.includes(node)));
          expect(quorums.isWritten('quorum', new Set(written)) && quorums.isRead('quorum', others)).toBe(false);
        },
      ),
      { numRuns: runs(1_000), seed: SEED },
    );
  });
});
