/** Who wrote a key, as the members know it. The rules are in src/core/cluster/authors.ts. */
import { describe, expect, test } from 'vitest';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { endOfPrefix, keyPrefix, SYSTEM, typed } from '../../../../crdts/encoding/path.ts';
import { byPrecedence, decodeValue, setRegister } from '../../../../crdts/types/register.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import type { FeedWriter } from '../../../../src/core/feed/change.ts';
import { writersIn } from '../../../../src/core/feed/writers.ts';
import type { ReplicaOptions } from '../../../../src/core/replica/contract.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import type { Observed, SpaceContext } from '../../../../src/api/store/space/context.ts';
import { generateKey, issueToken, type Space, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { holdersOf, openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

afterEachTidy();

/** Undefined if the key has no record. */
function writerOf(engine: Engine, key: string): FeedWriter | undefined {
  const rows = [...engine.records(keyPrefix(key), endOfPrefix(keyPrefix(key)))];
  const all = rows.flatMap(([path, { entries }]) => entries.map((entry) => ({ path, entry })));
  const [latest] = all.sort((a, b) => byPrecedence(a.entry, b.entry));
  return latest && writersIn(engine)(latest.path, latest.entry);
}

const userAt = ({ replica }: WireNode, key: string): string | null | undefined => writerOf(replica.engine, key)?.user;

const notesAt = ({ replica }: WireNode): unknown[] =>
  [`${SYSTEM}u`, `${SYSTEM}vu`].flatMap((prefix) =>
    [...replica.engine.records(prefix, endOfPrefix(prefix))].flatMap(([, { entries }]) =>
      entries.filter(({ kind }) => kind === 'live').map(({ body }) => decodeValue(body)),
    ),
  );

const grantOf = (user?: string): Grant => ({
  id: 'aa'.repeat(8),
  mode: 'write',
  prefixes: [''],
  expiresMs: null,
  ...(user !== undefined && { user }),
});

function cluster(options: Partial<ReplicaOptions> = {}) {
  const world = new World();
  const [a, b] = [world.node('a', options), world.node('b', options)];
  const between = world.connect(a, b);
  world.run(1_000);
  const leafOf = (user: string | undefined, more: Partial<ReplicaOptions> = {}) => {
    const leaf = world.node(`${user}'s phone`, { role: 'leaf', grant: grantOf(user), ...more });
    const link = world.connect(leaf, a, grantOf(user));
    world.run(1_000);
    return { leaf, link };
  };
  return { world, a, b, between, leafOf };
}

describe('a write of a leaf', () => {
  test.each([undefined, 0])(
    'names its user on every member, with one note for the actor (history: %s)',
    (historyBytes) => {
      const { world, a, b, leafOf } = cluster();
      const { leaf } = leafOf('ann', { historyBytes });
      const other = leafOf('bob').leaf;
      for (let i = 0; i < 20; i++) {
        leaf.data.map(`row${i}`).field('title').register().set(i);
        world.run(10);
      }
      a.data.register('own').set(1);
      world.run(1_000);
      for (const member of [a, b]) {
        expect(writerOf(member.replica.engine, 'row0')).toMatchObject({ node: leaf.replica.node, name: "ann's phone" });
        expect(['row0', 'row19', 'own'].map((key) => userAt(member, key))).toEqual(['ann', 'ann', null]);
        expect(notesAt(member)).toHaveLength(1);
      }
      expect([leaf, other].flatMap(notesAt)).toEqual([]);
      expect(world.sent.filter(({ to, bytes }) => to === other.name && Buffer.from(bytes).includes('ann'))).toEqual([]);
    },
  );

  test('[author-first] has its user after every message that a member receives while it catches up', () => {
    const { world, a, b, between, leafOf } = cluster();
    world.cut(between);
    const users = Array.from({ length: 6 }, (_, i) => `user${i}`);
    for (const user of users) {
      const { leaf } = leafOf(user);
      for (let i = 0; i < 4; i++) leaf.data.register(`${user}/${i}`).set('x'.repeat(30_000));
      const path = typed(keyPrefix(`${user}/request`), 'register');
      a.replica.write([setRegister(path, 'x'.repeat(70_000), 0)], world.now(), undefined, `user ${user}`);
      world.run(500);
    }
    const keys = users.flatMap((user) => [`${user}/0`, `${user}/3`, `${user}/request`]);
    const seen = new Set<string>();
    world.tap = ({ bytes }) => {
      for (const key of keys) if (userAt(b, key) !== undefined) seen.add(`${key} by ${userAt(b, key)}`);
      return bytes;
    };
    world.connect(a, b);
    world.run(3_000);
    expect(seen).toEqual(new Set(keys.map((key) => `${key} by ${key.split('/')[0]}`)));
  });

  test.each(['mallory', undefined])('[author-sole] has no user if %s sends it under the actor of ann', (sender) => {
    const { world, a, b, leafOf } = cluster();
    const { leaf: ann, link } = leafOf('ann');
    ann.data.register('before').set(1);
    const { leaf: forger, link: forgerLink } = leafOf(sender);
    world.cut(link);
    world.cut(forgerLink);
    // A member cannot tell a forgery from a write that is forwarded.
    const path = typed(keyPrefix('forwarded'), 'register');
    ann.replica.write([setRegister(path, 1, 0)], world.now());
    const { entries } = ann.replica.engine.read(path);
    const none = ann.replica.engine.clock.minus(ann.replica.engine.clock);
    forger.replica.engine.receive([{ path, entries, causalContext: null }], none, none);
    world.connect(forger, b, grantOf(sender));
    world.run(2_000);
    world.connect(ann, a, grantOf('ann'));
    ann.data.register('after').set(1);
    world.run(2_000);
    for (const member of [a, b])
      expect(['before', 'forwarded', 'after'].map((key) => userAt(member, key))).toEqual(['ann', null, 'ann']);
  });

  test.each([
    [undefined, 'ann', [null, 'ann']],
    ['ann', undefined, ['ann', null]],
    ['ann', 'bob', ['ann', null]],
  ])('[author-sole] is never wrong if the device changes from %s to %s', (first, second, expected) => {
    const { world, a, b, leafOf } = cluster();
    const { leaf, link } = leafOf(first);
    leaf.data.register('first').set(1);
    world.run(1_000);
    world.cut(link);
    world.connect(leaf, b, grantOf(second));
    for (const key of ['second', 'third']) {
      leaf.data.register(key).set(1);
      world.run(1_000);
    }
    expect([userAt(a, 'first'), userAt(a, 'second')]).toEqual(expected);
    expect(userAt(a, 'third')).toBe(expected[1]);
  });

  test('keeps its user across the runs of a device that was offline', () => {
    const { world, a, b, leafOf } = cluster();
    const store = new MemoryStore();
    const { leaf: first, link } = leafOf('ann', { store });
    let leaf = first;
    world.cut(link);
    for (const key of ['first', 'second']) {
      leaf.data.register(key).set(1);
      world.settle();
      leaf = world.node('again', { role: 'leaf', grant: grantOf('ann'), store });
    }
    world.connect(leaf, a, grantOf('ann'));
    world.run(2_000);
    expect([userAt(b, 'first'), userAt(b, 'second')]).toEqual(['ann', 'ann']);
  });

  test('keeps a note small, however often its actor changes hands', () => {
    const { world, a, leafOf } = cluster();
    const { leaf, link: first } = leafOf('ann');
    let link = first;
    for (let i = 0; i < 30; i++) {
      leaf.data.register(`key${i}`).set(1);
      world.run(300);
      world.cut(link);
      link = world.connect(leaf, a, grantOf(`user${i}`));
    }
    expect((notesAt(a)[0] as unknown[]).length).toBeLessThanOrEqual(8);
    expect(userAt(a, 'key29')).toBeNull();
  });

  test('keeps its user when a rule refuses the write of another', () => {
    const { world, b, leafOf } = cluster({ makeRole: roleInNodeWith([({ newValue }) => newValue !== 'bad']) });
    leafOf('ann').leaf.data.register('title').set('good');
    leafOf('bob').leaf.data.register('title').set('bad');
    world.run(2_000);
    expect([b.data.register('title').get(), userAt(b, 'title')]).toEqual(['good', 'ann']);
  });
});

test('a request leaves one note for each key, which expires', () => {
  const { world, a, b } = cluster();
  const write = (client: string | undefined, ...keys: string[]): void => {
    const edits = keys.map((key) => setRegister(typed(keyPrefix(key), 'register'), 1, 0));
    expect(a.replica.write(edits, world.now(), undefined, client)).toHaveLength(keys.length);
    world.run(500);
  };
  write('user ann', 'w', 'x', 'y', 'z');
  write('user bob', 'x');
  write(undefined, 'y');
  write('token 0123', 'z');
  expect(['w', 'x', 'y', 'z'].map((key) => userAt(b, key))).toEqual(['ann', 'bob', null, null]);
  expect(notesAt(b)).toHaveLength(4);
  world.monoMs += 32 * 86_400_000;
  world.run(20_000);
  if (a.links.size === 0) world.connect(a, b);
  world.run(200_000);
  expect([a, b].flatMap(notesAt)).toEqual([]);
});

test('running members name the users of leaves and of HTTP clients, in a named space and the default space', async () => {
  const key = generateKey();
  const members = await openCluster(3, { key, copies: 2 });
  const { holders, others } = holdersOf(members, 'team');
  const url = others[0]?.address as string;
  const tokenOf = (user: string): string =>
    issueToken(key, { user, write: [''], spaces: [{ name: 'team', mode: 'write' }] });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', token: tokenOf('ann'), join: [url] });
  await using team = await leaf.space('team');
  for (const space of [leaf, team]) await space.map('row').field('title').register().set('tea');
  const client = new Client(url, { token: tokenOf('bob') });
  for (const space of [client, client.space('team')]) await space.register('note').set('milk');
  const usersIn = (space: Store | Space): unknown[] =>
    ['row', 'note'].map(
      (name) => writerOf(((hostOf(space).context as SpaceContext).observed as Observed).engine, name)?.user,
    );
  for (const holder of holders) {
    await using copy = await holder.space('team');
    await eventually(() => expect([holder, copy].flatMap(usersIn)).toEqual(['ann', 'bob', 'ann', 'bob']));
  }
});
