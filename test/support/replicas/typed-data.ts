/** Seeded data of every type, nested and with expiry times, for tests that read it and write it back. */
import type { ExportedItem, Store, Value } from '../../../src/index.ts';
import type { Random } from '../../../src/testing/kit/random.ts';

type Place = ReturnType<Store['key']>;

export const KINDS = ['register', 'counter', 'flag', 'set', 'map', 'list'] as const;

/** Many of them read like a value of another type. */
const VALUES: readonly Value[] = [
  ...[0, 12, -1.5, Number.NaN, 2n ** 70n, true, false, null, new Date(0), Uint8Array.of(0, 255)],
  ...['', '12', 'true', ' tea\n', '=1+1', '[1]', 'a,"b"', [], [2, 1, 1], {}, { b: 1, $date: [1n] }],
];
const NAMES = ['a', 'b', 'a (register)', 'b (set)', '', '$c', '__proto__', '7', 'é'];

/** Writes one type at `place`. Below it, a field may get several types, and a map may also get a list. */
export function fill(place: Place, random: Random, kind: (typeof KINDS)[number], depth = 2): void {
  const ttl = () => (random.chance(0.3) ? { ttlMs: random.between(1e7, 1e8) } : {});
  const bias = { wins: random.pick(['on', 'off'] as const) };
  const fillInner = (inner: Place) => fill(inner, random, random.pick(KINDS.slice(0, depth > 0 ? 6 : 4)), depth - 1);
  for (let count = random.between(1, 5); count > 0; count--) {
    if (kind === 'register') place.register().set(random.pick(VALUES), ttl());
    else if (kind === 'counter') place.counter().add(random.pick([0, 3, -20, Number.MAX_SAFE_INTEGER]));
    else if (kind === 'flag') place.flag(bias).enable(ttl());
    else if (kind === 'set') place.set(bias).add(random.pick(VALUES), ttl());
    else if (kind === 'map') fillInner(place.map().field(random.pick(NAMES)));
    else fillInner(place.list().add());
  }
  if (kind === 'list' && random.chance(0.5)) place.list().move(-1, 0);
}

/** Every record under `prefix`, with its type and expiry time. */
export async function recordsOf(store: Pick<Store, 'export'>, prefix = ''): Promise<ExportedItem[]> {
  const items = [];
  for await (const item of store.export({ prefix })) items.push(item);
  return items;
}
