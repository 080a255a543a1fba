/** State that is stored under an actor survives a restart, whichever bytes the actor has. */
import { describe, expect, test } from 'vitest';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { Cancelled } from '../../../../src/browser/forwarded-writes/cancelled.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import { World } from '../../../support/replicas/wire.ts';

const set = (key: string, value: string) => setRegister(typed(keyPrefix(key), 'register'), value, 0);

describe.each([0, 0x7f, 0xff])('with an actor that starts with the byte %i', (byte) => {
  function setUp() {
    const world = new World();
    const member = world.node('member', { makeRole: roleInNodeWith([({ newValue }) => newValue !== 'bad']) });
    const randomBytes = (length: number) =>
      Uint8Array.from({ length }, (_, i) => (i < 4 ? byte : world.random.int(256)));
    const leaf = world.node('leaf', { role: 'leaf', randomBytes });
    const restartAndSync = (): void => {
      world.settle();
      world.connect(world.node('restarted', { role: 'leaf', store: leaf.store }), member);
      world.run(3_000);
    };
    return { world, member, leaf, restartAndSync };
  }

  test('a write that depends on a refused one is refused', () => {
    const { world, member, leaf, restartAndSync } = setUp();
    const dependsOn = leaf.replica.write([set('refused', 'bad')], world.now());
    leaf.replica.write([{ ...set('dependent', 'good'), dependsOn }], world.now());
    leaf.data.register('other').set('good');
    restartAndSync();
    expect([...member.data.keys()]).toEqual(['other']);
  });

  test("a refused write leaves another writer's value that only it had seen", () => {
    const { world, member, leaf, restartAndSync } = setUp();
    member.data.register('k').set('theirs');
    leaf.data.register('k').set('own');
    world.tap = ({ bytes, message }) => (message?.type === 'upload' ? null : bytes);
    const link = world.connect(leaf, member);
    world.run(100);
    world.cut(link);
    world.tap = ({ bytes }) => bytes;
    expect([leaf, member].map(({ data }) => data.register('k').conflicts().length)).toEqual([2, 1]);
    leaf.data.register('k').set('bad');
    restartAndSync();
    expect(new Set(member.data.register('k').conflicts())).toEqual(new Set(['own', 'theirs']));
  });

  test("a new leader tab knows what another tab's reset has cancelled", () => {
    const store = new MemoryStore();
    const chain = { actor: actorFrom(Uint8Array.of(byte, 1, 2, 3, 4, 5, 6, 7)), begin: 1, plus: 7, minus: 0 };
    const earlier = new Cancelled(store);
    earlier.add(chain, { plus: 3, minus: 0 }, []);
    earlier.save();
    expect(new Cancelled(store).add(chain, { plus: 1, minus: 0 }, [])).toEqual({ plus: 3, minus: 0 });
  });
});
