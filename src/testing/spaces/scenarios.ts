/**
 * Orders of events that random faults rarely produce. Each aims at the rules that it names, and must pass with them.
 *
 * All use one slot. Membership does not spread by itself here, so a member acts on a change only once the
 * scenario tells it. A member that is added later is a better owner.
 *
 * A name before a colon, such as `same-list`, is a rule in docs/internals/RULES.md. docs/internals/SPACES.md explains
 * holder lists and their states. A *newcomer* is a member that is becoming a holder, and its *witness* is a holder that
 * knows of it. A *guest* is a member with a guest copy.
 *
 * Most scenarios assert little themselves: ledger.ts checks each write and read, and rest.ts the final state. The names
 * in `SCRIPTS` are public profiles (simulate.ts). test/support/mutants/spaces-mutants.ts names scenarios that must fail
 * without a rule, so a changed scenario must still reach its situation.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { ownersOf } from '../../core/cluster/placement.ts';
import { ROWS_MAX } from '../../core/protocol/spaces.ts';
import { hex } from '../../core/protocol/terms.ts';
import { stateOf } from '../../core/spaces/holder-list.ts';
import { LISTS, SETTINGS } from '../../core/spaces/keys.ts';
import type { NamesPage } from '../../core/spaces/operations.ts';
import type { Backup } from '../core/disk.ts';
import { failure } from '../kit/failure.ts';
import { cheapHash } from '../kit/random.ts';
import type { Operation } from './copy.ts';
import type { Write } from './ledger.ts';
import type { Member, Opened } from './member.ts';
import { settle } from './rest.ts';
import type { World } from './world.ts';

export const SPACE = 's';
/** Long enough for a hand-over or a sync among connected members. */
export const STEP_MS = 120;

export const set: Operation = (store) => store.register('x').set(1);
const remove: Operation = (store) => store.register('x').delete();

type Five = [Member, Member, Member, Member, Member];

/** Returns `copies` holders, and after them members that know the holder list but have not joined yet. */
export async function begin(world: World, copies: number, total: number, founders = copies): Promise<Five> {
  const placed = Array.from({ length: total }, () => ({ id: hex(world.random.bytes(16)), weight: 1, zone: '' }));
  const nodes = ownersOf(0, placed, total, cheapHash).toReversed();
  world.copies = copies;
  for (const node of nodes.slice(0, founders)) world.addMember(node);
  await world.enable();
  await settle(world);
  world.gossipShare = 0;
  for (const node of nodes.slice(founders)) world.addMember(node);
  await world.sleep(STEP_MS);
  return [...world.members] as Five;
}

/** A scenario that does not reach its situation tests nothing. */
export async function must(what: string, isTrue: boolean | Promise<boolean>): Promise<void> {
  if (!(await isTrue)) failure('Stuck', `The scenario expected this: ${what}.`);
}

export const becomes = (world: World, member: Member, state: string): Promise<void> =>
  must(
    `${member.name} becomes ${state}`,
    world.until(() => stateOf(world.listOn(member, 0), member.node) === state, 2_000),
  );

export const isWritten = (world: World, member: Member, operation: Operation, level: 'quorum' | 'all'): Promise<void> =>
  must(`a write on ${member.name} is acknowledged`, world.write(member, SPACE, operation, level));

const hasNoTombstone = (world: World, { copy }: Pick<Opened, 'copy'>): Promise<void> =>
  must(
    'the tombstone is dropped',
    world.until(() => copy.replica.engine.tombstones(1).length === 0, 2_000),
  );

const open = (member: Member): Opened => member.open(SPACE) ?? failure('Stuck', `${member.name} cannot open a space.`);

/** same-list: two newcomers become ready while a holder hears only from a member that stays quiet about them. */
async function outdatedWriter(world: World): Promise<void> {
  const [a, b, c, x, y] = await begin(world, 3, 5);
  world.partition([
    [a, b, x, y],
    [a, c],
  ]);
  // The channel is either open already, or opened under the old list.
  if (world.random.chance(0.5)) await isWritten(world, c, set, 'quorum');
  for (const newcomer of [x, y]) newcomer.mergeMembers(a);
  for (const newcomer of [x, y]) await becomes(world, newcomer, 'ready');
  world.partition([[a, c]]);
  await world.write(c, SPACE, set, 'quorum');
}

/** list-durable, write-all-but: the witness of a newcomer loses power, and then meets a holder that knows nothing. */
async function forgetfulWitness(world: World): Promise<void> {
  const [a, b, c, x] = await begin(world, 3, 4);
  a.machine.isRelaxed = true;
  world.partition([[a, b, x]]);
  x.mergeMembers(a);
  await becomes(world, x, 'ready');
  world.partition([[a, c]]);
  world.crash(a, 'power cut');
  a.start();
  await world.write(c, SPACE, set, 'quorum');
}

/** write-serving: two newcomers meet each other, but not the founder. */
async function loneFounder(world: World): Promise<void> {
  const [a, x, y] = await begin(world, 3, 3, 1);
  world.partition([[x, y]]);
  for (const newcomer of [x, y]) newcomer.mergeMembers(a);
  await world.sleep(STEP_MS);
  await world.write(x, SPACE, set, 'quorum');
  await must('the founder reads alone', world.read(a, SPACE));
}

/** catch-up, read-serving: a newcomer reaches only the holder that has missed a write. */
async function laggingSource(world: World): Promise<void> {
  const [a, b, c, x] = await begin(world, 3, 4);
  world.partition([
    [a, b],
    [c, x],
  ]);
  await isWritten(world, a, set, 'quorum');
  x.mergeMembers(c);
  await world.sleep(STEP_MS);
  await world.read(c, SPACE);
}

/** drain-first: two holders each learn of a better owner, and each takes the other to stay. */
async function bothStepDown(world: World): Promise<void> {
  const [a, b, x] = await begin(world, 1, 3);
  b.mergeMembers(a);
  await becomes(world, b, 'ready');
  await world.sleep(STEP_MS);
  await isWritten(world, a, set, 'quorum');
  world.partition([]);
  a.mergeMembers(b);
  x.mergeMembers(b);
  b.mergeMembers(x);
  await world.sleep(STEP_MS);
}

/** removal-noted: one witness of a newcomer dies, and a second newcomer takes its place elsewhere. */
async function deadWitness(world: World): Promise<void> {
  const [a, b, c, x, y] = await begin(world, 3, 5);
  world.partition([
    [a, b, x],
    [c, y],
  ]);
  x.mergeMembers(a);
  await becomes(world, x, 'ready');
  world.remove(a, c);
  y.mergeMembers(c);
  await world.sleep(STEP_MS);
  await world.write(c, SPACE, set, 'quorum');
}

/** erase-covered, erase-n, copy-actor: a guest writes while it reaches no holder, one holder, and all. */
async function hints(world: World): Promise<void> {
  const [a, , , guest] = await begin(world, 3, 4);
  const freeMs = world.limits.idleMs + 400;
  world.partition([[a, guest]]);
  await must('a sloppy write is acknowledged', world.write(guest, SPACE, set, 'quorum', true));
  await world.sleep(freeMs + 10 * 10 * world.limits.retryMs);
  world.partition([]);
  await world.write(guest, SPACE, set);
  await world.sleep(freeMs + world.limits.idleMs);
  world.network.heal();
  await must(
    'the guest copy is erased',
    world.until(() => guest.machine.disk.rowOf(SPACE) === undefined, 2_000),
  );
  await world.write(guest, SPACE, set);
}

/** stable-listed: a draining holder is cut off, and the others make a session token. */
async function drainingAlone(world: World): Promise<void> {
  const [a, b, c, x] = await begin(world, 3, 4);
  a.setStatus(x.node, 'up');
  await world.sleep(STEP_MS);
  await becomes(world, a, 'draining');
  world.partition([[b, c]]);
  await isWritten(world, b, set, 'quorum');
  world.takeSession(b, SPACE);
}

/**
 * tombstone-round: a holder has a delete but not the deleted value when it begins a long round to a guest. The
 * tombstone could be dropped before the round reaches it. The guest then meets a newcomer that has the value.
 */
async function slowGuest(world: World): Promise<void> {
  const [a, b, guest, x] = await begin(world, 2, 4);
  const leaf = world.addLeaf(SPACE);
  const opened = [open(a), open(guest), open(x)] as const;
  const [atA, atGuest] = opened;
  leaf.isOnline = false;
  world.partition([[b, x, leaf]]);
  await world.write(b, SPACE, set);
  leaf.attach(b);
  await world.sleep(2 * STEP_MS);
  world.partition([[a, leaf]]);
  const [removal] = leaf.copy.write(remove) as [Write];
  leaf.attach(a);
  await world.sleep(STEP_MS);
  for (let i = 0; i < 10; i++) atA.copy.write((store) => store.register(`large ${i}`).set(new Uint8Array(30_000)));
  const { clock } = atGuest.copy.replica.engine;
  world.partition([[a, guest]]);
  await must(
    'the round begins',
    world.until(() => !clock.isEmpty, 2_000, 0.2),
  );
  world.partition(
    [
      [a, b],
      [a, guest],
    ],
    false,
  );
  world.network.stall(guest.machine, a.machine);
  await world.until(() => atA.copy.replica.engine.tombstones(1).length === 0, 1_000);
  world.partition([[a, guest]], false);
  await must(
    'the guest gets the delete',
    world.until(() => clock.has(removal.actor, removal.n), 2_000, 0.2),
  );
  world.partition([[guest, x]]);
  x.mergeMembers(a);
  await world.sleep(3 * STEP_MS);
  for (const { release } of opened) release();
}

/** floors-travel: a leaf sleeps through a delete and a move. */
async function sleepingLeaf(world: World): Promise<void> {
  const [a, b] = await begin(world, 1, 2);
  const [leaf, atA] = [world.addLeaf(SPACE), open(a)];
  await isWritten(world, a, set, 'all');
  await world.sleep(3 * STEP_MS);
  leaf.isOnline = false;
  leaf.detach();
  await isWritten(world, a, remove, 'all');
  await hasNoTombstone(world, atA);
  atA.release();
  b.mergeMembers(a);
  a.mergeMembers(b);
  await becomes(world, a, 'released');
  leaf.isOnline = true;
  await world.sleep(3 * STEP_MS);
}

/** leaf-serving: a leaf could tell an empty newcomer of a forgotten delete, and a guest then of the deleted value. */
async function forgottenDelete(world: World): Promise<void> {
  const [a, guest, b] = await begin(world, 1, 3);
  const [leaf, atGuest] = [world.addLeaf(SPACE), open(guest)];
  await isWritten(world, a, set, 'all');
  await world.sleep(4 * STEP_MS);
  world.partition([[a, leaf]]);
  leaf.copy.write(remove);
  await hasNoTombstone(world, leaf);
  world.partition([[b, leaf]]);
  b.mergeMembers(a);
  await becomes(world, b, 'pending');
  leaf.attach(b);
  await world.sleep(2 * STEP_MS);
  world.partition([[b, guest]]);
  await world.sleep(3 * STEP_MS);
  atGuest.release();
}

/** slot-verified: a holder loses a write in a rollback, and the other holder that has it is slow to answer. */
async function rolledBack(world: World): Promise<void> {
  const [a, b, c] = await begin(world, 3, 3);
  const backup = a.machine.disk.backup();
  const sides = [
    [a, b],
    [a, c],
  ];
  world.partition(sides.slice(0, 1));
  await isWritten(world, a, set, 'quorum');
  world.rollBack(a, backup);
  world.partition(sides);
  a.start();
  for (const other of [b, c]) world.link(a, other);
  world.network.stall(b.machine, a.machine);
  world.timeline.after(200, () => world.partition(sides));
  const atA = open(a);
  await must('a quorum read succeeds', world.read(a, SPACE));
  if (atA.copy.replica.engine.clock.isEmpty) failure('Stale', `${a.name} counted itself after a rollback.`);
  atA.release();
}

/** leave-spaces: a member wants to leave while it has the only copy of a write. */
async function earlyLeaver(world: World): Promise<void> {
  const [other, a, guest] = await begin(world, 1, 3, 2);
  world.partition([[guest, other]]);
  guest.setStatus(a.node, 'up');
  await world.write(guest, SPACE, set);
  await world.sleep(10);
  await must('the guest drains', world.leave(guest));
  await world.sleep(STEP_MS);
}

/** reload-durable: a space is unloaded and loaded again while its last batch waits for the disk. */
async function earlyReload(world: World): Promise<void> {
  world.limits = { ...world.limits, loadedMax: 1 };
  const [a, b] = await begin(world, 2, 2);
  await isWritten(world, a, set, 'all');
  b.machine.isDiskHeld = true;
  const writing = world.write(a, SPACE, set, 'all');
  await world.sleep(20);
  const other = b.open('other');
  await must('the space is unloaded', other !== null);
  other?.copy.parts.fail(new HearsayError('StorageFailed', 'A simulated failure.'));
  await writing;
}

/** guest-heard: a guest adds to a counter that the holder has reset meanwhile. */
async function countingGuest(world: World): Promise<void> {
  const [a, guest] = await begin(world, 1, 2);
  const [atA, atGuest] = [open(a), open(guest)];
  await isWritten(world, guest, (store) => store.counter('n').add(5), 'all');
  world.partition([]);
  atA.copy.write((store) => store.counter('n').reset());
  atGuest.copy.write((store) => store.counter('n').add(2));
  await world.sleep(5 * STEP_MS);
  for (const opened of [atA, atGuest]) opened.release();
}

/** A slot with more spaces than fit a page of rows or the memory is listed, fetched and handed over. */
async function longDirectory(world: World): Promise<void> {
  world.limits = { ...world.limits, loadedMax: 6 };
  const [a, b] = await begin(world, 1, 2);
  const names = Array.from({ length: ROWS_MAX + 10 }, (_, i) => `space ${1_000 + i}`);
  for (const name of names) await must('a write is acknowledged', world.write(a, name, set, 'all'));
  const listed: string[] = [];
  for (let after: string | null = ''; after !== null; ) {
    let page: NamesPage | undefined;
    const from: string = after;
    b.drive((spaces, now) => spaces.list('space', from, now, (_, result) => (page = result)));
    await must(
      'a page is listed',
      world.until(() => page !== undefined, STEP_MS),
    );
    listed.push(...(page?.names ?? []));
    after = page?.next ?? null;
  }
  await must('all spaces are listed', listed.join() === names.join());
}

/** Two members enable spaces at about the same time. Only one may write the first holder lists. */
async function twoFounders(world: World): Promise<void> {
  const members = [world.addMember(), world.addMember(), world.addMember()];
  await world.sleep(4 * STEP_MS);
  for (const [i, member] of members.slice(1).entries())
    world.timeline.after(world.random.next() * 4, () =>
      member.drive((spaces, now) => spaces.enable(2 + i, now, () => {})),
    );
  await world.sleep(3 * world.limits.stallMs);
  const [copies = null, ...others] = new Set(members.map(({ spaces }) => spaces?.copies));
  const founders = members.filter(({ spaces }) => {
    const { 'slot: ready': readyCount = 0, 'slot: pending': pendingCount = 0 } = spaces?.local().counts ?? {};
    return readyCount > pendingCount;
  });
  await must('at most one member enables spaces', others.length === 0 && founders.length <= 1);
  if (copies === null) await world.enable();
  else world.copies = copies;
}

/** A backup reads a space on a guest whose channel is open, but has stalled. */
async function stalledBackup(world: World): Promise<void> {
  const [a, guest] = await begin(world, 1, 2);
  const atGuest = open(guest);
  await world.sleep(STEP_MS);
  world.network.stall(a.machine, guest.machine);
  await isWritten(world, a, set, 'quorum');
  world.borrow(guest, SPACE);
  await world.sleep(STEP_MS);
  world.network.heal();
  await must(
    'the space is borrowed',
    world.until(() => world.timeline.counts.has('spaces borrowed'), STEP_MS),
  );
  atGuest.release();
}

/** guest-round: a guest learns of a delete from a read, and then meets a newcomer that has the overwritten value. */
async function readingGuest(world: World): Promise<void> {
  const [a, outdated, reader, remover, x] = await begin(world, 1, 5);
  const opened = [open(a), open(reader), open(outdated), open(remover)] as const;
  const [atA, atReader] = opened;
  const syncing = async (...members: Member[]): Promise<void> => {
    world.partition([members]);
    await world.sleep(2 * STEP_MS);
  };
  atA.copy.write(set);
  await syncing(a, outdated, reader);
  await syncing(a, reader);
  atA.copy.write(set);
  await world.sleep(STEP_MS);
  await syncing(a, remover);
  await isWritten(world, remover, remove, 'quorum');
  await hasNoTombstone(world, atA);
  // These keep the round busy until the read is answered.
  for (let i = 0; i < 30; i++) atA.copy.write((store) => store.register(`z ${i}`).set(new Uint8Array(30_000)));
  const { path } = world.ledgerOf(SPACE).writes[0] as Write;
  world.partition([[a, reader]]);
  const read = world.read(reader, SPACE);
  await must(
    'the answer removes the value',
    world.until(() => atReader.copy.replica.engine.read(path).entries.length === 0, 2_000, 0.2),
  );
  world.partition([]);
  x.mergeMembers(a);
  await syncing(x, outdated);
  await syncing(x, reader);
  await read;
  for (const { release } of opened) release();
}

/** late-record: a newcomer gets a deleted value from a guest while the holder's answer to its read is on its way. */
async function lateRecord(world: World): Promise<void> {
  const [a, guest, x] = await begin(world, 1, 3);
  const [atA, atGuest] = [open(a), open(guest)];
  await isWritten(world, a, set, 'quorum');
  await world.sleep(2 * STEP_MS);
  world.partition([]);
  await isWritten(world, a, remove, 'quorum');
  await hasNoTombstone(world, atA);
  x.mergeMembers(a);
  await becomes(world, x, 'pending');
  const atX = open(x);
  const { engine } = atX.copy.replica;
  const { actor, n } = world.ledgerOf(SPACE).writes[0] as Write;
  const read = world.read(x, SPACE);
  world.partition([[a, x]]);
  await must(
    'the clocks are compared',
    world.until(() => !engine.watermarks.isEmpty, 2_000, 0.05),
  );
  world.partition(
    [
      [a, x],
      [guest, x],
    ],
    false,
  );
  world.network.stall(a.machine, x.machine);
  await must(
    'the guest sends the value',
    world.until(() => engine.clock.has(actor, n), 3 * STEP_MS),
  );
  world.network.heal();
  await must('the read succeeds', read);
  for (const { release } of [atA, atGuest, atX]) release();
}

/** Two holders fetch different spaces from each other, and their own transfers fill the room that users leave. */
async function crossedFetches(world: World): Promise<void> {
  world.limits = { ...world.limits, loadedMax: world.random.pick([2, 3, 8]) };
  const [a, b] = await begin(world, 2, 2);
  world.partition([]);
  for (const member of [a, b])
    for (let i = 0; i < 4; i++) {
      await must('a write is accepted', world.write(member, `${member.name} ${i}`, set));
      await world.sleep(10);
    }
  await world.sleep(2 * world.limits.idleMs);
  const opened = [a, b].flatMap((member) =>
    Array.from({ length: world.limits.loadedMax - 1 }, (_, i) => member.open(`open ${i}`)),
  );
  await must('the spaces are open', !opened.includes(null));
  world.network.heal();
  await settle(world);
  for (const each of opened) each?.release();
}

/** The faults end while a leaf's removal is not committed. After a rollback, nothing waits for its tombstone. */
async function lastRemoval(world: World): Promise<void> {
  const [a] = await begin(world, 1, 1);
  const backup = a.machine.disk.backup();
  await isWritten(world, a, set, 'quorum');
  world.rollBack(a, backup);
  a.start();
  const leaf = world.addLeaf(SPACE);
  await world.sleep(2 * STEP_MS);
  leaf.copy.write(set);
  await world.sleep(2 * STEP_MS);
  leaf.copy.write(remove);
}

/** The only member that knew of a leaver's release is rolled back. The slot moves on once the leaver is removed. */
async function forgottenLeaver(world: World): Promise<void> {
  const [a, b] = await begin(world, 1, 2, 2);
  world.gossipShare = 1;
  await isWritten(world, b, set, 'quorum');
  const backup = a.machine.disk.backup();
  await must('the holder leaves', world.leave(b) && world.until(() => world.members.length === 1, 5_000));
  world.rollBack(a, backup);
  await must('the leaver is listed again', world.stranded.has(b.node));
}

/** The only holder is rolled back to before a write and the deletion of its space. Nothing can bring the write back. */
async function lostDeletion(world: World): Promise<void> {
  const [a] = await begin(world, 1, 1);
  const backup = a.machine.disk.backup();
  await isWritten(world, a, set, 'quorum');
  world.deleteSpace(a, SPACE);
  await world.sleep(STEP_MS);
  world.rollBack(a, backup);
}

/** The only holder is rolled back to before a leaf's write and its removal. The leaf has neither record any more. */
async function lostRemoval(world: World): Promise<void> {
  const [a] = await begin(world, 1, 1);
  const leaf = world.addLeaf(SPACE);
  leaf.copy.write(set);
  await world.sleep(2 * STEP_MS);
  const backup = a.machine.disk.backup();
  leaf.copy.write((store) => store.register('x').set(2));
  await world.sleep(2 * STEP_MS);
  await isWritten(world, a, remove, 'quorum');
  await world.sleep(2 * STEP_MS);
  await hasNoTombstone(world, leaf);
  world.rollBack(a, backup);
  a.start();
  const { actor, n } = world.ledgerOf(SPACE).writes[1] as Write;
  await must(
    'the leaf completes its round',
    world.until(() => a.machine.disk.clockOf(SPACE).has(actor, n), 2_000),
  );
}

/** Ends a cluster with one write. Returns the write, and a restored disk: it has no settings and no holder lists. */
async function loseCluster(world: World): Promise<[Write, Backup]> {
  const [only] = await begin(world, 1, 1);
  await isWritten(world, only, set, 'quorum');
  only.halt(false);
  world.members.pop();
  world.gossipShare = 1;
  const kept = [...only.machine.disk.backup()].filter(([key]) => key !== SETTINGS && !key.startsWith(LISTS));
  return [world.ledgerOf(SPACE).writes[0] as Write, new Map(kept)];
}

/** Spaces are enabled while one member has a restored copy. No holder serves the slot without it. */
async function restoredPart(world: World): Promise<void> {
  const { random } = world;
  const [write, backup] = await loseCluster(world);
  world.copies = random.pick([1, 2, 3, 'all'] as const);
  const count = random.between(3, 5);
  const restored = random.int(count);
  for (let index = 0; index < count; index++) world.addMember(undefined, index === restored ? backup : undefined);
  write.isEverywhere = true;
  await world.enable();
  await world.sleep(random.int(STEP_MS));
  const victim = random.pick(world.members);
  if (random.chance(0.5)) world.crash(victim);
  await world.sleep(STEP_MS);
}

/** A member with a restored copy joins as an owner. When it is ready, the other owners have the copy. */
async function restoredOwner(world: World): Promise<void> {
  const [write, backup] = await loseCluster(world);
  write.isOnQuorum = false;
  write.promisedCount = 0;
  world.copies = world.random.pick([4, 'all'] as const);
  for (let count = 0; count < 3; count++) world.addMember();
  await world.enable();
  await settle(world);
  await becomes(world, world.addMember(undefined, backup), 'ready');
  write.isEverywhere = true;
  world.checkDisks();
}

export const SCRIPTS = {
  'outdated-writer': outdatedWriter,
  'forgetful-witness': forgetfulWitness,
  'lone-founder': loneFounder,
  'lagging-source': laggingSource,
  'both-step-down': bothStepDown,
  'dead-witness': deadWitness,
  hints,
  'draining-alone': drainingAlone,
  'slow-guest': slowGuest,
  'reading-guest': readingGuest,
  'sleeping-leaf': sleepingLeaf,
  'forgotten-delete': forgottenDelete,
  'rolled-back': rolledBack,
  'early-leaver': earlyLeaver,
  'early-reload': earlyReload,
  'counting-guest': countingGuest,
  'stalled-backup': stalledBackup,
  'long-directory': longDirectory,
  'two-founders': twoFounders,
  'forgotten-leaver': forgottenLeaver,
  'lost-deletion': lostDeletion,
  'lost-removal': lostRemoval,
  'restored-part': restoredPart,
  'restored-owner': restoredOwner,
  'late-record': lateRecord,
  'crossed-fetches': crossedFetches,
  'last-removal': lastRemoval,
};
