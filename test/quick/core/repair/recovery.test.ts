/** What a member that recovers from a corrupt record does to the other records. */
import { expect, test } from 'vitest';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { World } from '../../../support/replicas/wire.ts';

const ROW = `r\0\0${typed(keyPrefix('victim'), 'register')}`;

const FAULTS: Record<string, (store: OrderedStore) => void> = {
  'cannot be decoded': (store) => store.put(ROW, Uint8Array.of(0xff)),
  'has vanished': (store) => store.delete(ROW),
  'has another value': (store) =>
    store.put(ROW, fromByteString(toByteString(store.get(ROW) as Uint8Array).replace('intact', 'broken'))),
};

test.each(Object.entries(FAULTS))('[forget-lost] a record that %s undoes no delete of another key', (_, corrupt) => {
  const world = new World();
  const [before, away] = [world.node('member'), world.node('away')];
  const link = world.connect(before, away);
  before.data.register('victim').set('intact');
  before.data.register('deleted').set('old');
  world.run(1_000);
  world.cut(link);
  before.data.register('deleted').delete();
  world.settle();

  corrupt(before.store);
  const member = world.node('member', { store: before.store });
  world.run(3_000);
  for (let i = 0; i < 3; i++) {
    // A member that starts to recover closes its links.
    if (member.links.size === 0) world.connect(member, away);
    world.run(10_000);
  }
  expect(member.count('guard: events lost here')).toBe(1);
  for (const { data } of [member, away]) {
    expect(data.register('victim').get()).toBe('intact');
    expect(data.register('deleted').get()).toBeUndefined();
  }
});
