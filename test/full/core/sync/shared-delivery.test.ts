/** A member that lacks much receives each record once, from however many members, and does not depend on any one of them. */
import { expect, test } from 'vitest';
import { Reader } from '../../../../crdts/encoding/bytes.ts';
import { readRecords } from '../../../../crdts/records/record.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const RECORDS = 6_000;

/** Four members in a mesh. The records were written by two of them, or by two leaves that have gone. */
function cluster(writers: 'members' | 'leaves') {
  const world = new World();
  const members = Array.from({ length: 4 }, (_, i) => world.node(`m${i}`));
  for (const [i, member] of members.entries()) for (const other of members.slice(0, i)) world.connect(member, other);
  for (const [i, member] of members.slice(0, 2).entries()) {
    const writer = writers === 'members' ? member : world.node(`leaf${i}`, { role: 'leaf' });
    const link = writer === member ? null : world.connect(writer, member);
    for (let n = 0; n < RECORDS / 2; n++) writer.data.register(`key ${i} ${n}`).set('x'.repeat(200));
    world.run(3_000);
    if (link !== null) world.cut(link);
  }
  world.sent.length = 0;
  return { world, members, newcomer: world.node('new') };
}

const copiesTo = (world: World, { name }: WireNode): number =>
  world.sent
    .flatMap(({ to, message }) =>
      to === name && message?.type === 'records' ? readRecords(new Reader(message.records), 1024) : [],
    )
    .filter(({ path }) => path.includes('key ')).length;

const keysAt = (node: WireNode): number => [...node.data.keys('key ')].length;

test.each(['members', 'leaves'] as const)(
  'records of %s are sent once, although the newcomer reports late',
  (writers) => {
    const { world, members, newcomer } = cluster(writers);
    for (const member of members) world.connect(newcomer, member);
    world.settle();
    // A replica advertises only what is durable.
    world.isDiskStalled = true;
    world.run(700);
    world.isDiskStalled = false;
    world.run(5_000);
    expect(keysAt(newcomer)).toBe(RECORDS);
    expect(copiesTo(world, newcomer)).toBeLessThan(1.05 * RECORDS);
  },
);

test('one other member takes over when a sender fails', () => {
  const { world, members, newcomer } = cluster('members');
  world.tap = ({ from, message, bytes }) => (from === 'm0' && message?.type === 'records' ? null : bytes);
  for (const member of members) world.connect(newcomer, member);
  world.run(4_000);
  expect(keysAt(newcomer)).toBe(RECORDS);
  const takers = members.slice(1).filter(({ name }) => {
    const own = world.sent.filter(({ from, to }) => from === name && to === 'new');
    return own.some(
      ({ message }) => message?.type === 'records' && Buffer.from(message.records).includes('key 0 1500'),
    );
  });
  expect(takers).toHaveLength(1);
});

test('a newcomer that reaches one member gets everything from it', () => {
  const { world, members, newcomer } = cluster('members');
  world.connect(newcomer, members[3] as WireNode);
  world.run(4_000);
  expect([keysAt(newcomer), copiesTo(world, newcomer)]).toEqual([RECORDS, RECORDS]);
});
