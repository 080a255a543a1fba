/** Random reads and writes on all members and leaves: registers, sets, and counters with resets. */
import type { Random } from '../kit/random.ts';
import type { Operation } from './copy.ts';
import type { Leaf } from './leaf.ts';
import type { World } from './world.ts';

function operationOf(random: Random): Operation {
  const key = random.pick(['x', 'y']);
  const amount = random.between(1, 9);
  const operations = {
    set: (store) => store.register(key).set(amount),
    delete: (store) => store.register(key).delete(),
    add: (store) => store.set('s').add(key),
    remove: (store) => store.set('s').remove(key),
    count: (store) => store.counter('n').add(amount),
    reset: (store) => store.counter('n').reset(),
  } satisfies Record<string, Operation>;
  return operations[random.weighted({ set: 4, delete: 3, add: 2, remove: 2, count: 4, reset: 1 })];
}

/** Starts the load, with pauses of up to `gapMs`. Returns the function that ends it. */
export function startWorkload(world: World, spaces: readonly string[], gapMs: number): () => void {
  const random = world.newRandom();
  let isOver = false;
  const act = (): void => {
    const [member, space] = [random.pick(world.members), random.pick(spaces)];
    const operation = operationOf(random);
    const action = random.weighted({
      one: 3,
      quorum: 6,
      all: 1,
      sloppy: 2,
      read: 5,
      borrow: 1,
      session: 3,
      pin: 1,
      leaf: 3,
    });
    if (action === 'read') void world.read(member, space);
    else if (action === 'borrow') world.borrow(member, space);
    else if (action === 'session') world.takeSession(member, space);
    else if (action === 'sloppy') void world.write(member, space, operation, 'quorum', true);
    else if (action === 'pin') {
      const opened = member.open(space);
      world.timeline.after(random.int(2_000), () => opened?.release());
    } else if (action !== 'leaf') void world.write(member, space, operation, action);
    else if (world.leaves.length > 0) actOnLeaf(random.pick(world.leaves), operation);
  };
  const actOnLeaf = (leaf: Leaf, operation: Operation): void => {
    const action = random.weighted({ one: 4, quorum: 3, all: 1, read: 2 });
    if (action === 'one') leaf.copy.write(operation);
    else void (action === 'read' ? world.readOnLeaf(leaf) : world.writeOnLeaf(leaf, operation, action));
  };
  const next = (): void => {
    if (isOver) return;
    // A long pause lets spaces be unloaded.
    world.timeline.after(random.chance(0.02) ? 1_200 : random.int(gapMs), next);
    act();
  };
  next();
  return () => {
    isOver = true;
  };
}
