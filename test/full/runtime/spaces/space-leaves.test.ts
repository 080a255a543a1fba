/** Leaves that are opened with `space`, against running members: admission, relaying, moves, rights and deletion. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { withheldWrites } from '../../../../src/app/accounts/index.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { presence } from '../../../../src/app/documents/presence.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, type IssueOptions, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { encodeRequest, SPACE_QUERY } from '../../../../src/core/protocol/space-preamble.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { attachSyncServer, dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { eventually } from '../../../support/eventually.ts';
import {
  allSettled,
  type ClusterOptions,
  holdersOf,
  openCluster,
  openMember,
  PATIENT,
} from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);
const tokenFor = (name: string, more: Partial<IssueOptions> = {}): string =>
  issueToken(key, { user: 'ann', spaces: [{ name, mode: 'write' }], ...more });

const cluster = async (count = 1, options: ClusterOptions = {}): Promise<[Store, Store]> =>
  (await openCluster(count, { key, copies: 1, ...options })) as [Store, Store];

const openLeaf = ({ address }: Pick<Store, 'address'>, space: string, options: OpenOptions = {}): Promise<Store> =>
  openStore({
    ...(options.dir === undefined && { storage: 'memory' }),
    role: 'leaf',
    space,
    join: [address as string],
    token: tokenFor(space),
    pace: { roundDelayMs: 20, checkMs: 1_000, silenceMs: 10_000 },
    detector: PATIENT.detector,
    ...options,
  });

const refusalOf = async (leaf: Store): Promise<string | undefined> => {
  await until(() => leaf.status().space?.state === 'refused');
  return leaf.status().space?.refusal?.code;
};

/** Members that advertise these can be reached only at the address that a leaf joins. */
async function unreachable(): Promise<string[]> {
  await using closed = await openMember({ key });
  return [closed.address as string];
}

const idOf = (store: Store): string => store.status().node;
const NAMES = Array.from({ length: 200 }, (_, i) => `team:${i}`);

test('with a space per user, a new device receives no more bytes as users are added, and the default space does not grow', async () => {
  const [member] = await cluster();
  await member.register('shared').set('default');
  const clock = async (): Promise<unknown> => (await member.session()).token();
  const before = await clock();
  const received: number[] = [];
  for (let i = 10; i < 18; i++) {
    const space = `user:${i}`;
    const first = await openLeaf(member, space, { token: tokenFor(space, { user: `${i}` }) });
    await first.register('note').set(`of ${i}`);
    await first.synced();
    await first.close();
    const second = await openLeaf(member, space, { token: tokenFor(space, { user: `${i}` }) });
    await second.synced();
    expect([[...second.keys()], second.register('note').get()]).toEqual([['note'], `of ${i}`]);
    received.push(Number(/^hearsay_\w*received_bytes\w* (\d+)/m.exec(await second.metrics())?.[1]));
    await second.close();
  }
  // An acknowledgement more or less may have arrived. Each further user in one space would add about 60 bytes.
  expect(Math.min(...received.slice(-3))).toBeLessThan(Math.max(...received.slice(0, 3)) + 50);
  expect(await clock()).toBe(before);
  expect([...member.keys()]).toEqual(['shared']);
});

test('a token opens only the spaces that it names, with their modes', async () => {
  const [member] = await cluster();
  await using team = await member.space('team:7');
  await team.register('plan').set('secret');
  const listed = await member.createToken({ name: 'all keys', mode: 'write' });
  for (const token of [tokenFor('team:8'), listed]) {
    const stranger = await openLeaf(member, 'team:7', { token });
    expect(await refusalOf(stranger)).toBe('NotPermitted');
    expect([...stranger.keys()]).toEqual([]);
    expect(codeThrown(() => stranger.register('plan').set('mine'))).toBe('OutsideInterests');
  }
  const token = issueToken(key, { user: 'bob', spaces: [{ prefix: 'team:', mode: 'read' }] });
  const reader = await openLeaf(member, 'team:7', { token });
  await reader.synced();
  expect(reader.register('plan').get()).toBe('secret');
  expect(codeThrown(() => reader.register('plan').set('mine'))).toBe('NotPermitted');
  expect(await outcomeOf(filesOf(reader).put('logo', new Uint8Array(3)))).toBe('NotPermitted');
  expect(await outcomeOf(reader.agreed('a').get())).toBe('AgreementOff');
  const outside = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string], token });
  await outside.synced();
  expect([...outside.keys('')]).toEqual([]);
});

test('a member creates at most spacesMax spaces for a user, also after a restart', async () => {
  const options = { key, dir: temporaryDir() };
  const [first] = await cluster(1, options);
  const token = issueToken(key, { user: 'ann', spaces: [{ prefix: 'ann/', mode: 'write' }], spacesMax: 2 });
  for (const name of ['ann/1', 'ann/2']) {
    await using leaf = await openLeaf(first, name, { token });
    await leaf.register('a').set(1);
    await leaf.synced();
  }
  await first.close();
  const member = await openMember(options);
  await (await openLeaf(member, 'ann/1', { token })).synced();
  const refused = await openLeaf(member, 'ann/3', { token });
  expect(await refusalOf(refused)).toBe('TooManySpaces');
  // Its next attempt would take the free place.
  await refused.close();
  await member.spaces.delete('ann/2');
  await (await openLeaf(member, 'ann/4', { token })).synced();
});

test('a member that is not a holder relays, and the holder enforces the quota and a revocation', async () => {
  const [holder, relay] = await cluster(2, { addresses: await unreachable() });
  const name = NAMES.find((each) => holdersOf([holder], each).holders.length > 0) as string;
  const leaf = await openLeaf(relay, name, { token: tokenFor(name, { quotaBytes: 2_000_000 }) });
  for (let i = 0; i < 30; i++) void leaf.register(`large ${i}`).set('x'.repeat(50_000));
  await leaf.with({ w: 'quorum', timeoutMs: 30_000 }).register('last').set(1);
  await leaf.synced();
  await using space = await holder.space(name);
  expect([...space.keys()]).toHaveLength(31);
  expect([holder.status().spaceLeaves, relay.status().spaceLeaves]).toEqual([
    { attached: 1, relayed: 0 },
    { attached: 0, relayed: 1 },
  ]);
  expect(relay.spaces.placement().local.stored).toBe(0);
  const { items } = await new Client(holder.address as string).leaves();
  expect(items).toMatchObject([{ node: idOf(leaf), space: name, token: { user: 'ann' } }]);

  await leaf.register('too large').set('x'.repeat(600_000));
  await until(() => leaf.register('too large').get() === undefined);
  expect(space.register('too large').get()).toBeUndefined();

  const tokenId = leaf.status().signIn?.tokenId as string;
  await expect(leaf.revokeToken(tokenId)).rejects.toMatchObject({ code: 'NotPermitted' });
  await holder.revokeToken(tokenId);
  expect(await refusalOf(leaf)).toBe('TokenRevoked');
  await until(() => relay.status().spaceLeaves?.relayed === 0 && holder.status().spaceLeaves?.attached === 0);
});

test('presence and writes reach a leaf of another holder, also while the space is idle', async () => {
  const members = await cluster(2, { copies: 2, addresses: await unreachable() });
  const [ann, bob] = (await Promise.all(members.map((member) => openLeaf(member, 'team:7')))) as [Store, Store];
  await ann.register('plan').set('first');
  await until(() => bob.register('plan').get() === 'first');
  await using team = await members[0].space('team:7');
  await until(() => team.status().links.every(({ role }) => role === 'leaf'));
  let heardCount = 0;
  bob.on('presence', () => heardCount++);
  const here = presence(ann, 'plan');
  const timer = setInterval(() => here.set(Math.random()), 20);
  later(() => clearInterval(timer));
  await until(() => heardCount > 0);
  expect(bob.status().links).toHaveLength(1);
});

test('a leaf follows its space to a new holder without a warning, and loses no write', async () => {
  const [first] = await cluster();
  const warnings: unknown[] = [];
  const warn = (_: object, text: string): void => void warnings.push(text);
  const logger = { debug() {}, info() {}, warn, error: warn };
  const leaves = await Promise.all(NAMES.slice(0, 3).map((name) => openLeaf(first, name, { logger })));
  let count = 0;
  const timer = setInterval(() => {
    count++;
    for (const leaf of leaves) void leaf.counter('n').add(1);
  }, 20);
  later(() => clearInterval(timer));
  const second = await openMember({ key }, [first]);
  await allSettled([first, second]);
  await first.leave({ timeoutMs: 50_000 });
  clearInterval(timer);
  for (const [i, leaf] of leaves.entries()) {
    await leaf.with({ w: 'quorum', timeoutMs: 30_000 }).counter('n').add(1);
    await leaf.synced();
    await using space = await second.space(NAMES[i] as string);
    expect(space.counter('n').get()).toBe(count + 1);
    expect(leaf.status().members.map(({ node }) => node)).toEqual([idOf(second)]);
  }
  expect(warnings).toEqual([]);
});

test('a leaf that was offline while every member that it used has left finds the cluster again', async () => {
  const [first, second] = await cluster(2);
  const name = NAMES.find((each) => holdersOf([first], each).holders.length > 0) as string;
  const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name, mode: 'write' }] });
  const settings = [name, undefined].map((space) => ({ space, token, dir: temporaryDir() }));
  const start = { address: first.address };
  for (const options of settings) {
    await using leaf = await openLeaf(start, name, options);
    await leaf.register('plan').set('before');
    await leaf.synced();
  }
  await first.leave({ timeoutMs: 50_000 });
  for (const options of settings) {
    const leaf = await openLeaf(start, name, options);
    const { acknowledged } = await leaf.with({ w: 'quorum', timeoutMs: 50_000 }).register('plan').set('after');
    expect(acknowledged).toEqual([idOf(second)]);
  }
});

test('a directory is bound to its space, keeps offline writes, and can be destroyed', async () => {
  const [member] = await cluster();
  const dir = temporaryDir();
  const offline = await openLeaf(member, 'team:7', { dir, join: [] });
  await offline.register('draft').set('offline');
  expect(offline.status().space).toEqual({ name: 'team:7', state: 'connecting', refusal: null });
  await offline.close();
  expect(await outcomeOf(openLeaf(member, 'team:8', { dir }))).toBe('SpaceMismatch');
  expect(await outcomeOf(openStore({ dir, role: 'leaf' }))).toBe('SpaceMismatch');

  const leaf = await openLeaf(member, 'team:7', { dir });
  await leaf.synced();
  await using team = await member.space('team:7');
  expect(team.register('draft').get()).toBe('offline');
  await leaf.destroy();
  await (await openStore({ dir, role: 'leaf' })).close();
  expect(await outcomeOf(openLeaf(member, 'team:7', { dir }))).toBe('SpaceMismatch');
});

test('a leaf that loses its right evicts the space, and withholds its unsent write', async () => {
  const [member] = await cluster();
  await using team = await member.space('team:7');
  await team.register('plan').set('secret');
  const dir = temporaryDir();
  const first = await openLeaf(member, 'team:7', { dir });
  await first.synced();
  await first.close();
  let token = tokenFor('team:7');
  const leaf = await openLeaf(member, 'team:7', { dir, join: [], user: 'ann', token: () => token });
  await leaf.register('draft').set('unsent');
  token = tokenFor('team:8');
  await leaf.renewToken();
  leaf.join(member.address as string);
  expect(await refusalOf(leaf)).toBe('NotPermitted');
  expect([...leaf.keys()]).toEqual([]);

  token = issueToken(key, { user: 'ann', spaces: [{ name: 'team:7', mode: 'read' }] });
  await leaf.renewToken();
  await eventually(() =>
    expect(
      withheldWrites(leaf)
        .get()
        .map((write) => write.key),
    ).toEqual(['draft']),
  );
  await eventually(() => expect([...leaf.keys()]).toEqual(['plan']));
  expect([...team.keys()]).toEqual(['plan']);
});

test('after the deletion of its space, a leaf stops dialling and can export its data', async () => {
  const [member] = await cluster();
  const leaf = await openLeaf(member, 'team:7');
  await leaf.register('plan').set('kept');
  await leaf.synced();
  const states: unknown[] = [];
  leaf.on('status', ({ space }) => states.push(space?.state));
  await member.spaces.delete('team:7');
  await until(() => states.includes('deleted'));
  expect(leaf.status().peers.targets).toEqual([]);
  expect(await outcomeOf(leaf.synced())).toBe('SpaceDeleted');
  expect((await leaf.export().next()).value).toMatchObject({ key: 'plan' });
  expect(await outcomeOf((await openLeaf(member, 'team:7')).ready())).toBe('SpaceDeleted');
});

test('a directory keeps a deleted space, with its unsent writes, through restarts and new tokens', async () => {
  const [member] = await cluster();
  const options = { dir: temporaryDir(), user: 'ann', token: () => tokenFor('team:7') };
  const first = await openLeaf(member, 'team:7', options);
  await first.register('plan').set('sent');
  await first.synced();
  await first.pauseSync();
  await first.register('draft').set('unsent');
  await member.spaces.delete('team:7');
  await first.resumeSync();
  await until(() => first.status().space?.state === 'deleted');
  await first.close();

  const leaf = await openLeaf(member, 'team:7', options);
  await until(() => leaf.status().space?.state === 'deleted');
  const keys: string[] = [];
  for await (const item of leaf.export()) keys.push(item.key);
  expect(keys).toEqual(['draft', 'plan']);
  expect(leaf.status().unsaved).toEqual({ unsent: 1, withheld: 0, refused: 0 });
});

test('signInNeeded has the rights in the space, not those in the default space', async () => {
  const [member] = await cluster();
  let token: string | null = tokenFor('team:7', { write: ['ann/'] });
  const leaf = await openLeaf(member, 'team:7', { token: () => token });
  await leaf.synced();
  const needed = new Promise((resolve) => leaf.on('signInNeeded', resolve));
  token = null;
  await leaf.renewToken();
  expect(await needed).toMatchObject({ reason: 'SignedOut', read: [''], write: [''] });
});

test('the status says that spaces are off, or that only one side has a key', async () => {
  const member = await openMember({ key });
  expect(await refusalOf(await openLeaf(member, 'team:7'))).toBe('SpacesOff');
  expect(await refusalOf(await openLeaf(member, 'team:7', { token: undefined }))).toBe('KeyRequired');
  const [keyless] = await cluster(1, { key: undefined });
  expect(await refusalOf(await openLeaf(keyless, 'team:7'))).toBe('KeyUnexpected');
  const leaf = await openLeaf(keyless, 'team:7', { token: undefined });
  await leaf.with({ w: 'quorum' }).register('a').set(1);
  expect(leaf.status().space?.state).toBe('connected');
});

test('a member that says hello at once receives nothing but the request', async () => {
  const received: Uint8Array[] = [];
  const server = createServer();
  const sync = attachSyncServer(server, {
    accept: (connection) => {
      connection.onMessage = (bytes) => void received.push(Uint8Array.from(bytes));
      connection.send(Uint8Array.of(0x92, 0, 1));
    },
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  later(() => (sync.close(), server.close()));
  const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const leaf = await openLeaf({ address }, 'team:7', { token: undefined });
  await leaf.register('a').set(1);
  // The second request shows that the leaf has given up the first connection.
  await until(() => received.length > 1);
  for (const bytes of received)
    expect(bytes).toEqual(encodeRequest({ name: 'team:7', cluster: null, linked: [], readsMembers: true }));
});

test('a member closes a connection with an invalid request', async () => {
  const [member] = await cluster(1, { key: undefined });
  const requestOf = (name: string, cluster: string | null = null): Uint8Array =>
    encodeRequest({ name, cluster, linked: [] });
  const codeAfter = (bytes: Uint8Array): Promise<string> =>
    new Promise((resolve, reject) =>
      dialWebSocket(
        `${syncUrl(member.address as string)}?${SPACE_QUERY}`,
        (connection) => {
          connection.onClose = resolve;
          connection.send(bytes);
        },
        reject,
      ),
    );
  expect(await codeAfter(requestOf('team:7').slice(0, 7))).toBe('Malformed');
  expect(await codeAfter(requestOf('..'))).toBe('InvalidSpace');
  expect(await codeAfter(requestOf('team:7', 'a'.repeat(32)))).toBe('ClusterMismatch');
  expect(member.spaces.placement().local.loaded).toBe(0);
});

test('a space that was only read stops counting against spacesMax when its leaf disconnects', async () => {
  const [member] = await cluster();
  const token = issueToken(key, { user: 'ann', spaces: [{ prefix: 'ann/', mode: 'write' }], spacesMax: 1 });
  const leaf = await openLeaf(member, 'ann/typo', { token });
  await leaf.synced();
  const write = () => new Client(member.address as string, { token }).space('ann/1').register('a').set(1);
  expect(await outcomeOf(write())).toBe('TooManySpaces');
  await leaf.close();
  await until(() => member.status().spaceLeaves?.attached === 0);
  expect(await outcomeOf(write())).toBe('ok');
});
