/** Random stories of leaves whose history overflows, with restarts, broken links and two members with rules. */
import { expect, test } from 'vitest';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { addToCounter } from '../../../../crdts/types/counter.ts';
import { removeRecord, setRegister } from '../../../../crdts/types/register.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs, SEED } from '../../../support/effort.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const makeRole = roleInNodeWith([({ newValue }) => newValue !== 'bad']);
const LEAF = { role: 'leaf', historyBytes: 1_500 } as const;
const KEYS = ['x', 'y', 'z'];
/** The node records of more runs would take half of this small history. A leaf then sends records, not batches (F65). */
const RESTARTS_MAX = 4;

const pathOf = (key: string) => typed(keyPrefix(key), 'register');
const shownBy = ({ data }: WireNode): unknown[] => [
  [...data.keys()],
  data.counter('n').get(),
  KEYS.map((key) => data.register(key).conflicts()),
];

const SEEDS = Array.from({ length: runs(8) }, (_, at) => 1_000 * SEED + at);

test.each(SEEDS)('replicas converge, and each batch has the verdict of its own mark (seed %i)', (seed) => {
  const [world, random] = [new World(), new Random(seed)];
  const members = ['a', 'b'].map((name) => world.node(name, { makeRole })) as [WireNode, WireNode];
  world.connect(...members);
  let leaf = world.node('leaf', LEAF);
  const meet = (ms: number): void => {
    const links = random.pick([[members[0]], [members[1]], members]).map((member) => world.connect(leaf, member));
    world.run(ms);
    for (const link of links) world.cut(link);
  };
  meet(1_000);
  const expected = new Map<string, boolean>();
  let overflowCount = 0;
  let restartCount = 0;
  let last = { dots: [] as Dot[], isBad: false };
  for (let step = 0; step < 150; step++) {
    const [isBad, isDependent, path] = [random.chance(0.1), random.chance(0.2), pathOf(random.pick(KEYS))];
    const mark = {
      ...setRegister(pathOf(`m${step}`), isBad ? 'bad' : 'good', 0),
      ...(isDependent && { dependsOn: last.dots }),
    };
    const edit = random.pick([
      setRegister(path, step, 0),
      removeRecord(path),
      addToCounter(typed(keyPrefix('n'), 'counter'), 1),
    ]);
    const dots = leaf.replica.write(
      random.pick([
        [mark, edit],
        [edit, mark],
      ]),
      world.now(),
    );
    last = { dots, isBad: isBad || (isDependent && last.isBad) };
    // In doubt, a dependent batch may be refused.
    if (last.isBad || !isDependent) expected.set(`m${step}`, !last.isBad);
    if (random.chance(0.05)) random.pick(members).data.register(random.pick(KEYS)).set(-step);
    if (random.chance(0.02)) {
      const { tap } = world;
      let left = random.int(40);
      world.tap = ({ from, to, bytes }) => ([from, to].includes('leaf') && left-- <= 0 ? null : bytes);
      meet(500);
      world.tap = tap;
    }
    if (random.chance(0.02) && restartCount < RESTARTS_MAX) {
      restartCount++;
      world.settle();
      overflowCount += leaf.count('upload: history full');
      leaf = world.node('leaf', { ...LEAF, store: leaf.store });
    }
  }
  meet(20_000);
  expect(overflowCount + leaf.count('upload: history full')).toBeGreaterThan(0);
  for (const member of members) {
    expect(shownBy(member)).toEqual(shownBy(leaf));
    expect([...expected].filter(([key, isStored]) => member.data.key(key).has() !== isStored)).toEqual([]);
    expect(member.replica.engine.clock.equals(leaf.replica.engine.clock)).toBe(true);
  }
});
