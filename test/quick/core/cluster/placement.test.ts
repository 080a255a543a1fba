/** Laws of placement: who owns a shard, and what a change of members moves. */
import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ownersOf, type Placed, shardOf } from '../../../../src/core/cluster/placement.ts';

const sha256 = (bytes: Uint8Array): Uint8Array => createHash('sha256').update(bytes).digest();

const placed = fc.record({
  id: fc.string({ minLength: 1, maxLength: 6 }),
  weight: fc.constantFrom(0, 0.5, 1, 1, 1, 3),
  zone: fc.constantFrom('', 'x', 'y', 'z'),
});
const clusters = fc.uniqueArray(placed, { selector: ({ id }) => id, maxLength: 12 });
const shards = fc.nat(1_000);
const counts = fc.integer({ min: 1, max: 6 });

const member = (id: string, weight = 1, zone = ''): Placed => ({ id, weight, zone });
const owners = (shard: number, members: readonly Placed[], count: number): string[] =>
  ownersOf(shard, members, count, sha256);

describe('owners of a shard', () => {
  test('[placement] are distinct members with a weight: the requested number, or all if there are fewer', () => {
    fc.assert(
      fc.property(shards, clusters, counts, (shard, members, count) => {
        const able = members.filter(({ weight }) => weight > 0).map(({ id }) => id);
        const chosen = owners(shard, members, count);
        expect(new Set(chosen).size).toBe(chosen.length);
        expect(chosen).toHaveLength(Math.min(count, able.length));
        for (const id of chosen) expect(able).toContain(id);
      }),
    );
  });

  test('[placement] do not depend on the order of the members', () => {
    fc.assert(
      fc.property(shards, clusters, counts, fc.infiniteStream(fc.nat()), (shard, members, count, luck) => {
        const shuffled = members
          .map((each) => ({ each, at: luck.next().value as number }))
          .toSorted((a, b) => a.at - b.at)
          .map(({ each }) => each);
        expect(owners(shard, shuffled, count)).toEqual(owners(shard, members, count));
      }),
    );
  });

  test('[placement] are spread over zones as evenly as the members allow', () => {
    fc.assert(
      fc.property(shards, clusters, counts, (shard, members, count) => {
        const zoneOf = new Map(members.map(({ id, zone }) => [id, zone]));
        const room = new Map<string, number>();
        for (const { zone, weight } of members) if (weight > 0) room.set(zone, (room.get(zone) ?? 0) + 1);
        const used = new Map<string, number>();
        for (const id of owners(shard, members, count)) {
          const zone = zoneOf.get(id) as string;
          used.set(zone, (used.get(zone) ?? 0) + 1);
        }
        // A zone holds two more than another only if the other has no member left.
        const most = Math.max(0, ...used.values());
        for (const [zone, there] of room) {
          const here = used.get(zone) ?? 0;
          expect(here >= most - 1 || here === there).toBe(true);
        }
      }),
    );
  });

  test('[placement] a new member replaces at most one owner, and the others stay', () => {
    fc.assert(
      fc.property(shards, clusters, placed, counts, (shard, members, joining, count) => {
        fc.pre(members.every(({ id }) => id !== joining.id));
        const before = owners(shard, members, count);
        const after = owners(shard, [...members, joining], count);
        const gained = after.filter((id) => !before.includes(id));
        const lost = before.filter((id) => !after.includes(id));
        expect(gained.every((id) => id === joining.id)).toBe(true);
        expect(lost.length).toBeLessThanOrEqual(gained.length);
      }),
      { numRuns: 1_000 },
    );
  });

  test('[placement] do not change when a member that is not an owner is removed', () => {
    fc.assert(
      fc.property(shards, clusters, counts, (shard, members, count) => {
        const chosen = owners(shard, members, count);
        for (const { id } of members) {
          if (chosen.includes(id)) continue;
          expect(
            owners(
              shard,
              members.filter((each) => each.id !== id),
              count,
            ),
          ).toEqual(chosen);
        }
      }),
    );
  });

  test('[placement] a member whose weight is not a positive number owns nothing', () => {
    const members = [
      member('a', Number.NaN),
      member('b', -1),
      member('c', Infinity),
      member('d', 1),
      member('e', 1e308),
    ];
    expect(owners(1, members, 5).toSorted()).toEqual(['d', 'e']);
  });
});

describe('shares', () => {
  const SHARDS = 4_000;
  const all = Array.from({ length: SHARDS }, (_, shard) => shard);

  /** Five standard deviations of a binomial: a right share fails once in millions, and nothing here is drawn anew. */
  const near = (observed: number, share: number, of: number): void => {
    expect(Math.abs(observed - share * of)).toBeLessThan(5 * Math.sqrt(of * share * (1 - share)));
  };

  test('[placement] a new member takes about 1 / M of the shards', () => {
    for (const m of [2, 3, 5, 8, 20]) {
      const members = Array.from({ length: m }, (_, i) => member(`node-${i}`));
      const moved = all.filter(
        (shard) => owners(shard, members.slice(1), 1)[0] !== owners(shard, members, 1)[0],
      ).length;
      near(moved, 1 / m, SHARDS);
    }
  });

  test('[placement] a member owns in proportion to its weight', () => {
    const members = [member('a', 1), member('b', 2), member('c', 5), member('d', 0.5)];
    const total = 8.5;
    for (const { id, weight } of members) {
      near(all.filter((shard) => owners(shard, members, 1)[0] === id).length, weight / total, SHARDS);
    }
  });

  test('[placement] keys spread evenly over the shards, and a key always maps to the same shard', () => {
    const perShard = new Array<number>(16).fill(0);
    for (let i = 0; i < 8_000; i++) {
      const shard = shardOf(`user:${i}`, 16, sha256);
      expect(shardOf(`user:${i}`, 16, sha256)).toBe(shard);
      perShard[shard] = (perShard[shard] as number) + 1;
    }
    for (const count of perShard) near(count, 1 / 16, 8_000);
  });

  test('[placement] the extremes of the hash are in range', () => {
    for (const byte of [0x00, 0xff]) {
      const hash = (): Uint8Array => new Uint8Array(32).fill(byte);
      for (const shards of [1, 2, 3, 5, 1_000, 2 ** 20 + 1]) {
        expect(shardOf('k', shards, hash)).toBe(byte === 0 ? 0 : shards - 1);
      }
      expect(ownersOf(0, [member('b'), member('a')], 2, hash)).toEqual(['a', 'b']);
    }
  });
});
