/** The option `authorize` and rights by key prefix, on running members: leaves, devices and HTTP. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { withheldWrites } from '../../../../src/app/accounts/index.ts';
import { presence } from '../../../../src/app/documents/presence.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { REVOKED } from '../../../../src/core/cluster/revocations.ts';
import {
  type Authorization,
  type Authorize,
  generateKey,
  type IssueOptions,
  issueToken,
  open,
  type OpenOptions,
  type Space,
  type Store,
} from '../../../../src/index.ts';
import { SharedNetwork } from '../../../../src/runtime/spaces/leaves/shared-network.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import {
  allSettled,
  type ClusterOptions,
  holdersOf,
  openCluster,
  openMember,
  PATIENT,
} from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();
afterEachTidy();

const key = generateKey();
const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);
const tokenOf = (more: Partial<IssueOptions> = {}): string => issueToken(key, { user: 'ann', ...more });
const clientOf = (member: Store, token = tokenOf()): Client => new Client(member.address as string, { token });
const withheldOf = (space: Space | Store): string[] =>
  withheldWrites(space)
    .get()
    .map((write) => write.key);

/** The app's table of rights, by `user space`. A function stands for a failure. */
function appWith(rights: Record<string, Authorization | (() => Promise<never>)>) {
  const asked: string[] = [];
  const authorize: Authorize = async ({ user, space }) => {
    const right = rights[`${user} ${space}`];
    asked.push(`${user} ${space}`);
    return typeof right === 'function' ? right() : right;
  };
  return { rights, asked, authorize };
}

const cluster = async (count: number, options: ClusterOptions): Promise<[Store, Store]> =>
  (await openCluster(count, { key, copies: 1, ...options })) as [Store, Store];

const openLeaf = (member: Store | null, options: OpenOptions = {}): Promise<Store> =>
  openStore({
    ...(options.dir === undefined && { storage: 'memory' }),
    role: 'leaf',
    join: member === null ? [] : [member.address as string],
    token: tokenOf(),
    pace: { roundDelayMs: 20, checkMs: 1_000, silenceMs: 10_000 },
    detector: PATIENT.detector,
    ...options,
  });

/** Members that advertise these can be reached only at the address that is joined. */
async function unreachable(): Promise<string[]> {
  await using closed = await openMember({ key });
  return [closed.address as string];
}

function nameOn(holder: Store): string {
  for (let i = 0; ; i++) if (holdersOf([holder], `team:${i}`).holders.length > 0) return `team:${i}`;
}

async function fill(member: Store, name: string, keys: readonly string[]): Promise<Space> {
  const space = await member.space(name);
  for (const each of keys) await space.register(each).set(each);
  return space;
}

test('a user without a space connects, adds nothing to the default space, and gets a team without a new token', async () => {
  const seen: unknown[] = [];
  const [member] = await cluster(1, {
    authorize: ({ user, claims, space }) => {
      seen.push({ user, claims, space });
      return claims['org'] === space ? 'write' : undefined;
    },
  });
  await member.register('shared').set(1);
  const clock = async (): Promise<unknown> => (await member.session()).token();
  // The member writes one record to say that it has `authorize` (app-marker.ts).
  await until(() => hostOf(member).entries(`${REVOKED}app`).length > 0);
  const before = await clock();
  const token = tokenOf({ claims: { org: 'acme' } });
  const device = await openLeaf(member, { token });
  await device.synced();
  expect([[...device.keys()], codeThrown(() => device.register('a').set(1))]).toEqual([[], 'OutsideInterests']);
  const team = await device.space('acme');
  await team.register('title').set('Plans');
  await device.device.saved();
  expect(await clientOf(member, token).space('acme').register('title').get()).toBe('Plans');
  expect(seen).toEqual([{ user: 'ann', claims: { org: 'acme' }, space: 'acme' }]);
  expect(await clock()).toBe(before);
  // The answer belongs to those claims.
  expect(await outcomeOf(clientOf(member).space('acme').register('title').get())).toBe('NotPermitted');
});

test('a relayed leaf gains and loses rights as the app changes them', async () => {
  const app = appWith({});
  const [holder, relay] = await cluster(2, { authorize: app.authorize, addresses: await unreachable() });
  const name = nameOn(holder);
  const team = await fill(holder, name, ['hr/pay', 'tasks/1']);
  const grant = async (right: Authorization): Promise<void> => {
    app.rights[`ann ${name}`] = right;
    const { acknowledged } = await holder.spaces.reauthorize({ user: 'ann', space: name });
    expect(acknowledged).toHaveLength(2);
  };
  await grant({ read: ['tasks/'], write: ['tasks/ann/'] });
  const leaf = await openLeaf(relay, { space: name });
  await leaf.synced();
  expect([...leaf.keys()]).toEqual(['tasks/1']);
  expect(leaf.status().signIn).toMatchObject({ read: ['tasks/'], write: ['tasks/ann/'] });
  expect(codeThrown(() => leaf.register('tasks/1').set(2))).toBe('NotPermitted');
  await leaf.register('tasks/ann/1').set(1);
  await until(() => team.register('tasks/ann/1').get() === 1);

  await grant('write');
  await until(() => leaf.register('hr/pay').get() !== undefined);
  await leaf.register('hr/pay').set('more');
  await until(() => team.register('hr/pay').get() === 'more');

  await grant(undefined);
  await until(() => leaf.status().space?.refusal?.code === 'NotPermitted');
  await until(() => [...leaf.keys()].length === 0);
  expect([...team.keys()]).toHaveLength(3);
});

test('a leaf writes offline before it knows its rights, gets the refused work back, and remembers them', async () => {
  const app = appWith({ 'ann team': { read: [''], write: ['ann/'] } });
  const [member] = await cluster(1, { authorize: app.authorize });
  const team = await fill(member, 'team', ['plan']);
  const options = { dir: temporaryDir(), space: 'team' };
  const [leaf, stranger] = [await openLeaf(null, options), await openLeaf(null, { space: 'other' })];
  for (const each of [leaf, stranger]) {
    await each.register('ann/draft').set(1);
    await each.register('plan').set('mine');
    each.join(member.address as string);
  }
  await eventually(() => expect(withheldOf(leaf)).toEqual(['plan']));
  await until(() => leaf.register('plan').get() === 'plan' && team.register('ann/draft').get() === 1);
  await eventually(() => expect(withheldOf(stranger).toSorted()).toEqual(['ann/draft', 'plan']));
  expect((await member.spaces.list()).names).toEqual(['team']);
  await leaf.close();

  const offline = await openLeaf(null, options);
  expect([...offline.keys()]).toEqual(['ann/draft', 'plan']);
  expect(codeThrown(() => offline.register('plan').set('again'))).toBe('NotPermitted');
});

test.each(['authorize', 'token'])('a closed space with rights from %s is removed when it is deleted', async (from) => {
  const { authorize } = appWith({ 'ann team': 'write' });
  const { holders, others } = holdersOf(await cluster(2, from === 'token' ? {} : { authorize }), 'team');
  const token = tokenOf(from === 'token' ? { spaces: [{ name: 'team', mode: 'write' }] } : {});
  const device = await openLeaf(others[0] as Store, { token });
  const lost: string[] = [];
  device.on('spaceLost', ({ reason }) => void lost.push(reason));
  const asking = vi.spyOn(SharedNetwork.prototype, 'lostSpaces');
  later(() => asking.mockRestore());
  const team = await device.space('team');
  await team.register('plan').set(1);
  await team.close();
  await device.device.saved();
  // Otherwise the device's own question would find the deletion.
  await until(() => asking.mock.calls.some(([names]) => names.includes('team')));
  await Promise.all(asking.mock.results.map(({ value }) => value));
  await holders[0]?.spaces.delete('team');
  await until(() => lost.length > 0);
  expect(lost).toEqual(['SpaceDeleted']);
});

test('a device keeps its data while the app fails, hangs, answers nonsense or is missing', async () => {
  const app = appWith({ 'ann team': 'write' });
  const options = { key, dir: temporaryDir(), authorize: app.authorize, authorizeTimeoutMs: 500 };
  const [member] = await cluster(1, options);
  await fill(member, 'team', ['plan']);
  const device = await openLeaf(member);
  const team = await device.space('team');
  await team.synced();
  const failures = [() => Promise.reject(new Error('secret')), () => new Promise<never>(() => {}), 'admin' as 'read'];
  for (const failure of failures) {
    app.rights['ann team'] = failure;
    await member.spaces.reauthorize();
    const error = await clientOf(member)
      .spaces.rights('team')
      .catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({
      code: 'AuthorizeFailed',
      status: 503,
      message: expect.not.stringContaining('secret'),
    });
    await until(() => team.status().space?.refusal?.code === 'AuthorizeFailed');
    expect(team.register('plan').get()).toBe('plan');
  }
  await team.register('draft').set(1);
  const listen = { port: member.port as number, console: false };
  await member.close();
  const without = await openMember({ ...options, listen, authorize: undefined });
  // No member has ever told the device about this space.
  const fresh = await device.space('fresh');
  await fresh.register('draft').set(2);
  expect(await outcomeOf(clientOf(without).spaces.rights('fresh'))).toBe('AuthorizeFailed');
  for (const space of [team, fresh])
    await until(() => space.status().space?.refusal?.message.includes('started without') === true);
  expect([[...team.keys()], withheldOf(team), withheldOf(fresh)]).toEqual([['draft', 'plan'], [], []]);

  await without.close();
  Object.assign(app.rights, { 'ann team': 'write', 'ann fresh': 'write' });
  const repaired = await openMember({ ...options, listen });
  await device.device.saved();
  for (const name of ['team', 'fresh']) expect((await repaired.space(name)).register('draft').get()).toBeDefined();
});

test.each([{ user: 'ann' }, { space: 'team' }, {}])(
  'reauthorize(%o) removes a closed space from a device',
  async (call) => {
    const app = appWith({ 'ann team': 'write', 'ann kept': 'read' });
    const [member] = await cluster(1, { authorize: app.authorize });
    const device = await openLeaf(member, { dir: temporaryDir() });
    for (const name of ['kept', 'team']) {
      await fill(member, name, ['plan']);
      await using space = await device.space(name);
      await space.synced();
    }
    const names = async (): Promise<string[]> => (await device.device.list()).map(({ name }) => name);
    // The first call leaves both, and the device must then wait for the next.
    const before = app.asked.length;
    await member.spaces.reauthorize(call);
    await until(() => app.asked.slice(before).includes('ann team'));
    expect(await names()).toEqual(['kept', 'team']);
    app.rights['ann team'] = undefined;
    await member.spaces.reauthorize(call);
    await eventually(async () => expect(await names()).toEqual(['kept']));
  },
);

test('a member that was partitioned during reauthorize asks again when it is back', async () => {
  const app = appWith({ 'ann team': 'read' });
  const options = { key, authorize: app.authorize, addresses: await unreachable() };
  const first = await openMember(options);
  const proxy = await startProxy(first.port as number);
  later(() => proxy.close());
  const second = await openMember({ ...options, join: [proxy.url] });
  await second.ready();
  await first.spaces.enable();
  await allSettled([first, second]);
  await fill(second, 'team', ['plan']);
  const leaf = await openLeaf(second, { space: 'team' });
  await leaf.synced();

  proxy.cut();
  app.rights['ann team'] = undefined;
  expect((await first.spaces.reauthorize({ space: 'team', timeoutMs: 100 })).missing).toEqual([second.status().node]);
  expect([leaf.register('plan').get(), app.asked]).toEqual(['plan', ['ann team']]);
  proxy.mend();
  await until(() => leaf.register('plan').get() === undefined);
});

test('over HTTP, key prefixes limit reads, writes, export and usage, also through another member', async () => {
  const app = appWith({});
  const members = await cluster(2, { authorize: app.authorize });
  const name = nameOn(members[0]);
  await members[0].agreement.init({ voters: [members[0].status().node] });
  await fill(members[0], name, ['ann/1', 'hr/pay', 'tasks/1', 'tasks/2']);
  app.rights[`ann ${name}`] = { read: ['tasks/'], write: ['ann/'] };
  const spaces = [
    { name, mode: 'read', keys: ['tasks/'] },
    { prefix: 'team:', mode: 'write', keys: ['ann/'] },
  ] as const;
  const exported = async (client: Client, prefix?: string): Promise<unknown[]> => {
    const chunks: Uint8Array[] = [];
    for await (const chunk of await client.space(name).export(prefix)) chunks.push(chunk);
    const lines = Buffer.concat(chunks).toString().trim().split('\n');
    return lines.flatMap((line) => (JSON.parse(line) as { key?: string }).key ?? []);
  };
  for (const member of members) {
    for (const more of [{}, { user: 'bob', spaces }]) {
      const client = clientOf(member, tokenOf({ quotaBytes: 1_000, ...more }));
      const space = client.space(name);
      const calls = [
        space.register('tasks/1').get(),
        space.register('ann/1').set('ann/1'),
        space.explain('tasks/1'),
        space.register('hr/pay').get(),
        space.register('tasks/1').set(1),
        space.keys().next(),
        space.digests(),
        space.explain('hr/pay'),
        space.request('GET', '/v1/find'),
        space.request('GET', '/v1/files/hr%2Fpay'),
        space.agreed('hr/pay').get(),
        space.backup(),
        client.spaces.reauthorize(),
      ];
      expect(await Promise.all(calls.map(outcomeOf))).toEqual(['ok', 'ok', 'ok', ...Array(10).fill('NotPermitted')]);
      expect(await client.spaces.rights(name)).toMatchObject({ prefixes: ['ann/', 'tasks/'], writable: ['ann/'] });
      expect(await exported(client)).toEqual(['ann/1', 'tasks/1', 'tasks/2']);
      expect(await exported(client, 't')).toEqual(['tasks/1', 'tasks/2']);
      expect(await outcomeOf(exported(client, 'hr/'))).toBe('NotPermitted');
      expect(await client.spaces.usage(name)).toMatchObject({ keys: 3, quota: { limitBytes: 1_000 } });
    }
  }
  const { keys, bytes, quota } = await new Client(members[1].address as string).spaces.usage(name);
  expect([keys, quota]).toEqual([4, null]);

  // `usedBytes` is what the quota compares.
  const usage = await clientOf(members[0], tokenOf({ quotaBytes: 0 })).spaces.usage(name);
  const { usedBytes = 0 } = usage.quota ?? {};
  expect([usedBytes < usage.bytes, usage.bytes < bytes]).toEqual([true, true]);
  const copyWith = (quotaBytes: number): PromiseLike<unknown> =>
    outcomeOf(clientOf(members[0], tokenOf({ quotaBytes })).space(name).register('ann/2').set('ann/2'));
  expect([await copyWith(2 * usedBytes - 1), await copyWith(2 * usedBytes)]).toEqual(['WriteRefused', 'ok']);
});

test('a forwarded watch ends when the right is lost', async () => {
  const app = appWith({});
  const [holder, other] = await cluster(2, { authorize: app.authorize });
  const name = nameOn(holder);
  app.rights[`ann ${name}`] = 'read';
  const team = await fill(holder, name, []);
  const keys: string[] = [];
  const stream = await clientOf(other).space(name).events('GET', '/v1/watch');
  const watching = (async () => {
    for await (const { event, data } of stream) if (event === 'change') keys.push((data as { key: string }).key);
  })();
  await team.register('before').set(1);
  await until(() => keys.length > 0);
  app.rights[`ann ${name}`] = null;
  await new Client(other.address as string).spaces.reauthorize({ user: 'ann' });
  await team.register('after').set(1);
  await watching;
  expect(keys).toEqual(['before']);
  expect(await outcomeOf(clientOf(other).space(name).watch().next())).toBe('NotPermitted');
});

test('a write whose body is still arriving when the right is lost is not applied', async () => {
  const app = appWith({ 'ann team': 'write' });
  const [member] = await cluster(1, { authorize: app.authorize });
  const team = await fill(member, 'team', ['plan']);
  const headers = { authorization: `Bearer ${tokenOf()}`, 'content-type': 'application/json' };
  const put = request(`http://127.0.0.1:${member.port}/v1/spaces/team/keys/late`, { method: 'PUT', headers });
  const answered = once(put, 'response');
  put.write('{"value":');
  await until(() => app.asked.length > 0);
  app.rights['ann team'] = 'read';
  await member.spaces.reauthorize();
  put.end('1}');
  const [response] = (await answered) as [IncomingMessage];
  expect([await json(response), [...team.keys()]]).toMatchObject([{ code: 'OutcomeUnknown' }, ['plan']]);
});

test('key prefixes limit the agreed keys, locks and queues of a device, and a lost right ends them', async () => {
  const app = appWith({});
  const [holder, relay] = await cluster(2, { authorize: app.authorize, addresses: await unreachable() });
  await holder.agreement.init({ voters: [holder.status().node] });
  const name = nameOn(holder);
  app.rights[`ann ${name}`] = { read: ['tasks/'], write: ['ann/'] };
  const team = await fill(holder, name, ['hr/pay', 'tasks/1']);
  for (const each of ['hr/k', 'tasks/k']) await team.agreed(each).set(each);
  const mine = await (await openLeaf(relay)).space(name);
  await mine.synced();
  const calls = (): PromiseLike<unknown>[] => [
    mine.agreed('tasks/k').get(),
    mine.queue('ann/q').add(1),
    mine.agreed('hr/k').get(),
    mine.agreed('tasks/k').set(1),
    mine.lock('tasks/l', () => {}),
  ];
  expect(await Promise.all(calls().map(outcomeOf))).toEqual(['ok', 'ok', ...Array(3).fill('NotPermitted')]);
  const exported: string[] = [];
  for await (const item of mine.export()) exported.push(item.key);
  expect([exported, (await mine.inspect().size()).keys]).toEqual([['tasks/1'], 1]);

  const seen: unknown[] = [];
  const watching = (async () => {
    for await (const { value } of mine.agreed('tasks/k').watch()) seen.push(value);
  })();
  const ending = outcomeOf(watching);
  const lease = await mine.lease('ann/l').acquire({ ttlMs: 1_000 });
  await until(() => seen.length > 0);
  app.rights[`ann ${name}`] = undefined;
  await relay.spaces.reauthorize({ space: name });
  await team.agreed('tasks/k').set('secret');
  expect([await ending, seen]).toEqual(['NotPermitted', ['tasks/k']]);
  await until(() => mine.status().space?.state === 'refused');
  expect(await Promise.all(calls().map(outcomeOf))).toEqual(Array(5).fill('NotPermitted'));
  expect(await team.lock('ann/l', () => lease.signal.aborted)).toBe(true);
});

test('presence follows the key prefixes of a relayed device, and ends with its right', async () => {
  const app = appWith({});
  const [holder, relay] = await cluster(2, { authorize: app.authorize, addresses: await unreachable() });
  const name = nameOn(holder);
  Object.assign(app.rights, { [`ann ${name}`]: { write: ['tasks/'] }, [`bob ${name}`]: 'write' });
  const anns = await (await openLeaf(relay)).space(name);
  const bobs = await (await openLeaf(relay, { token: tokenOf({ user: 'bob' }) })).space(name);
  await Promise.all([anns.synced(), bobs.synced()]);
  const heard: string[] = [];
  anns.on('presence', (event) => heard.push(Buffer.from(event.path).toString()));
  presence(bobs, 'hr/pay').set('bob');
  const [ann, bob] = [presence(anns, 'tasks/1'), presence(bobs, 'tasks/1')];
  ann.set('ann');
  bob.set('bob');
  await until(() => ann.others.size === 1 && bob.others.size === 1);
  expect([...new Set(heard)]).toEqual([expect.stringContaining('tasks/1')]);
  app.rights[`ann ${name}`] = undefined;
  await holder.spaces.reauthorize({ user: 'ann' });
  await until(() => ann.others.size === 0 && bob.others.size === 0);
});

test('one user reads 1,000 spaces with a short token', async () => {
  const [member] = await cluster(1, { authorize: ({ space }) => (Number(space) < 1_000 ? 'read' : undefined) });
  const client = clientOf(member);
  const outcomes: unknown[] = [];
  for (let at = 0; at <= 1_000; at++) outcomes.push(await outcomeOf(client.spaces.rights(`${at}`)));
  expect(outcomes).toEqual([...Array(1_000).fill('ok'), 'NotPermitted']);
});

test("one user's stalled exports are limited, and leave room for another user's", async () => {
  const [member] = await cluster(1, { authorize: () => 'read' });
  const team = await member.space('team');
  // More than the sockets buffer.
  for (let i = 0; i < 24; i++) await team.register(`${i}`).set('x'.repeat(1_000_000));
  const begin = async (user: string): Promise<unknown> => {
    const headers = { authorization: `Bearer ${tokenOf({ user })}` };
    const get = request(`http://127.0.0.1:${member.port}/v1/spaces/team/export`, { headers, agent: false }).end();
    later(() => void get.destroy());
    const [response] = (await once(get, 'response')) as [IncomingMessage];
    response.on('error', () => {});
    return response.statusCode;
  };
  const statuses: unknown[] = [];
  for (const user of [...Array(17).fill('cem'), 'bob']) statuses.push(await begin(user));
  expect(statuses).toEqual([...Array(16).fill(200), 503, 200]);
});

test('a device with several spaces is listed and counted as one leaf, with its rights in each', async () => {
  const app = appWith({});
  const [member, other] = await cluster(2, { authorize: app.authorize, addresses: await unreachable() });
  const [here, there] = [nameOn(member), nameOn(other)];
  Object.assign(app.rights, { [`ann ${here}`]: 'read', [`ann ${there}`]: { write: ['ann/'] } });
  const device = await openLeaf(member, { name: 'phone' });
  for (const name of [here, there]) await (await device.space(name)).synced();
  const admin = new Client(member.address as string);
  const { items } = await admin.leaves({ search: there });
  expect([items.length, (await admin.status()).leafCount]).toEqual([1, 1]);
  expect(items[0]).toMatchObject({ name: 'phone', token: { user: 'ann', prefixes: [] } });
  expect(items[0]?.spaces).toEqual(
    [
      { name: here, prefixes: [''], writable: [] },
      { name: there, prefixes: ['ann/'], writable: ['ann/'] },
    ].toSorted((a, b) => (a.name < b.name ? -1 : 1)),
  );
});

test('authorize needs a member with a key', async () => {
  const authorize = (): 'read' => 'read';
  for (const wrong of [{}, { key, authorize: 'yes' }, { role: 'leaf' }, { key, authorizeCacheMs: 0 }])
    expect(await outcomeOf(open({ storage: 'memory', authorize, ...wrong } as OpenOptions))).toBe('InvalidOption');
});
