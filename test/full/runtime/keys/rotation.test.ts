/** Rotating and replacing the cluster key, with members, leaves and tabs in this process, over real sockets and disks. */
import 'fake-indexeddb/auto';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import type { ListedToken } from '../../../../src/api/client/index.ts';
import type { Finding } from '../../../../src/api/diagnosis/diagnosis.ts';
import { documentOf } from '../../../../src/api/http/openapi.ts';
import { ROUTES } from '../../../../src/api/http/routes.ts';
import { type RunningNode, runningNodeOf } from '../../../../src/api/types/running-node.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { Tokens } from '../../../../src/core/cluster/tokens.ts';
import {
  type ClusterKey,
  generateKey,
  issueToken,
  keyInUse,
  type KeyStatus,
  type OpenOptions,
  restore,
  saveKey,
  type Store,
} from '../../../../src/index.ts';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import { TokenUses } from '../../../../src/runtime/keys/token-uses.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { Contract, type Document } from '../../../support/api/contract.ts';
import { eventually } from '../../../support/eventually.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

const first = generateKey();
const contract = new Contract(documentOf(ROUTES) as unknown as Document);

/** A busy machine must not make a link look silent. */
const PATIENT = { pace: { roundDelayMs: 20, checkMs: 500 }, detector: 'wan' } as const;

interface Member {
  store: Store;
  readonly dir: string;
  readonly log: string[];
  /** Starts it again with the first key, on the same port. */
  start(): Promise<void>;
}

async function startMember(name: string, options: OpenOptions = {}): Promise<Member> {
  const dir = temporaryDir();
  const log: string[] = [];
  const note = (fields: object, text: string): void => void log.push(`${text} ${JSON.stringify(fields)}`);
  const logger = { debug: note, info: note, warn: note, error: note };
  const start = (port: number): Promise<Store> =>
    openStore({
      dir,
      name,
      key: first,
      durability: 'relaxed',
      logger,
      ...PATIENT,
      ...options,
      listen: { ...options.listen, port },
    });
  const store = await start(0);
  const member: Member = {
    store,
    dir,
    log,
    start: async () => void (member.store = await start(store.port as number)),
  };
  return member;
}

async function startCluster(): Promise<[Member, Member, Member]> {
  const ann = await startMember('ann');
  const bob = await startMember('bob', { join: [urlOf(ann)] });
  const cem = await startMember('cem', { join: [urlOf(ann), urlOf(bob)] });
  const isJoined = ({ store }: Member): boolean =>
    store.status().members.filter(({ status }) => status === 'up').length === 3 && store.status().links.length === 2;
  await until(() => [ann, bob, cem].every(isJoined));
  return [ann, bob, cem];
}

const urlOf = ({ store }: Member): string => store.address as string;

/** Also checks the response against the OpenAPI document. */
async function call<Answer = KeyStatus>(member: Member, route: string, body?: object, token?: string) {
  const method = body === undefined ? 'GET' : 'POST';
  const response = await fetch(`${urlOf(member)}/v1/${route}`, {
    method,
    headers: {
      'content-type': 'application/json',
      connection: 'close',
      ...(token && { authorization: `Bearer ${token}` }),
    },
    ...(body && { body: JSON.stringify(body) }),
  });
  const json = (await response.json()) as Answer & { readonly code?: string };
  const answered = { status: response.status, type: response.headers.get('content-type') ?? '', json };
  expect(contract.mismatchOf(contract.operationOf(method, `/v1/${route}`), answered)).toBeUndefined();
  return json;
}

const rotate = (member: Member) => call(member, 'cluster-key/rotate', {});
const retire = (member: Member, isForced = false) => call(member, 'cluster-key/retire', { isForced });
const lockedOut = async (member: Member): Promise<string[]> =>
  (await call(member, 'cluster-key')).lockedOut.map(({ kind, name }) => `${kind} ${name}`).toSorted();
const nobodyLockedOut = (member: Member) => eventually(async () => expect(await lockedOut(member)).toEqual([]));

function replace(member: Member, key: ClusterKey) {
  saveKey(join(member.dir, 'cluster.supplied'), key);
  return call<{ isChanged: boolean }>(member, 'cluster-key/replace', {});
}

const openLeaf = (member: Member, dir: string, token: OpenOptions['token']): Promise<Store> =>
  openStore({
    dir,
    role: 'leaf',
    durability: 'relaxed',
    token,
    ...(typeof token === 'function' && { user: 'u' }),
    join: [urlOf(member)],
  });

const bytesIn = (dir: string, except = /^$/): string =>
  readdirSync(dir)
    .filter((name) => !except.test(name) && statSync(join(dir, name)).isFile())
    .map((name) => readFileSync(join(dir, name), 'latin1'))
    .join();

/** The text of a key or token, and the last 32 of its bytes. */
const formsOf = (text: string): string[] => [
  text.slice(-40),
  Buffer.from(text.slice(4), 'base64url').subarray(-32).toString('latin1'),
];

test('two operators rotate at once, while writes reach all members and no link closes', async () => {
  const members = await startCluster();
  const [ann, bob, cem] = members;
  await ann.store.register('n').set(0);
  for (const { log } of members) log.length = 0;
  let isDone = false;
  let count = 0;
  const writing = (async () => {
    while (!isDone) await cem.store.with({ w: 'all', timeoutMs: 30_000 }).register('n').set(++count);
  })();
  for (let round = 0; round < 2; round++) {
    await Promise.all([rotate(ann), rotate(bob)]);
    expect(await rotate(cem)).toMatchObject({ phase: 'switched' });
    expect(await retire(bob)).toMatchObject({ phase: 'single' });
  }
  isDone = true;
  await writing;
  expect(count).toBeGreaterThan(1);
  const closes = members.flatMap(({ log }) => log.filter((line) => /^disconnected(?!.*Duplicate)/.test(line)));
  expect(closes).toEqual([]);
  const key = keyInUse(ann.dir, first);
  expect(members.map(({ dir }) => keyInUse(dir, first).id)).toEqual([key.id, key.id, key.id]);
  expect(key.id).not.toBe(first.id);

  const backup = await (await fetch(`${urlOf(ann)}/v1/backup`)).arrayBuffer();
  const seen = [
    Buffer.from(backup).toString('latin1'),
    ...members.flatMap(({ log, dir }) => [...log, bytesIn(dir, /^cluster\./)]),
  ].join();
  for (const form of formsOf(key.text())) expect(seen.includes(form)).toBe(false);
  expect(bytesIn(ann.dir).includes(first.text())).toBe(false);

  const stale = await startMember('stale', { join: [urlOf(ann)] });
  await until(() => stale.log.some((line) => line.includes('WrongKey')));
  await startMember('dan', { key, join: [urlOf(ann)] }).then(({ store }) => until(() => store.has('n')));
});

test('a rotation names a missing member, and another member resumes it after restarts with the first key', async () => {
  const [ann, bob, cem] = await startCluster();
  await cem.store.close();
  const begun = await rotate(ann);
  expect(begun.phase).toBe('spreading');
  expect(begun.members.filter(({ problem }) => problem !== null)).toMatchObject([{ name: 'cem', current: null }]);
  expect(await retire(ann, true)).toMatchObject({ code: 'KeyChangeRefused' });
  await ann.store.close();
  await Promise.all([ann.start(), cem.start()]);
  await eventually(async () => expect(await rotate(cem)).toMatchObject({ phase: 'switched', key: begun.key }));
  await eventually(async () => expect(await retire(cem)).toMatchObject({ phase: 'single', key: begun.key }));
  await bob.store.close();
  await bob.start();
  await bob.store.with({ w: 'all', timeoutMs: 30_000 }).register('after').set(1);
  expect(await call(bob, 'status', undefined, issueToken(first, { user: 'u', read: [''] }))).toMatchObject({
    code: 'TokenRefused',
  });
});

test('a sole member keeps its cluster id when another joins with the new key', async () => {
  // The node ids, which are random, would otherwise decide.
  for (let round = 0; round < 3; round++) {
    const ann = await startMember('ann');
    const reader = await openLeaf(ann, temporaryDir(), await ann.store.createToken({ name: 'sign', mode: 'read' }));
    await reader.synced();
    await rotate(ann);
    const bob = await startMember('bob', { key: keyInUse(ann.dir, first), join: [urlOf(ann)] });
    await bob.store.ready();
    expect(bob.store.status().cluster).toBe(reader.status().cluster);
  }
});

test('a member that has met nobody before a rotation founds the cluster of the new key', async () => {
  const ann = await startMember('ann');
  await rotate(ann);
  const leaf = await openLeaf(ann, temporaryDir(), await ann.store.createToken({ name: 'till', mode: 'write' }));
  await leaf.synced();
  expect(leaf.status().cluster).toBe(keyInUse(ann.dir, first).foundingId);
});

test('a member that cannot save the key holds the rotation up, and says why', async () => {
  const [ann, bob] = await startCluster();
  const obstacle = join(bob.dir, 'cluster.keyring');
  mkdirSync(obstacle);
  const { members } = await rotate(ann);
  expect(members.map(({ current }) => current)).toEqual([first.id, first.id, first.id]);
  expect(members.find(({ name }) => name === 'bob')?.problem).toContain('Cannot write the key');
  rmSync(obstacle, { recursive: true });
  expect(await rotate(ann)).toMatchObject({ phase: 'switched' });
});

test('a leaf keeps its exchanged token through restarts and rotations, and it can still be revoked', async () => {
  const ann = await startMember('ann');
  await ann.store.spaces.enable();
  const token = await ann.store.issueToken({ user: 'u', write: ['u/'], spaces: [{ name: 's', mode: 'write' }] });
  const dir = temporaryDir();
  for (const [round, given] of [token, () => token, token].entries()) {
    const leaf = await openLeaf(ann, dir, given);
    const space = await leaf.space('s');
    await Promise.all([leaf.synced(), space.synced()]);
    await rotate(ann);
    await nobodyLockedOut(ann);
    await retire(ann);
    await filesOf(leaf).put(`u/file${round}`, new Uint8Array(3));
    await Promise.all([space.register('k').set(round), filesOf(leaf).uploaded(), space.synced()]);
    await leaf.close();
  }
  const { id, expiresMs } = parseToken(token).claims;
  const leaf = await openLeaf(ann, dir, token);
  await leaf.synced();
  expect(leaf.status().signIn).toMatchObject({ tokenId: id, expiresMs, write: ['u/'], reason: null });
  await ann.store.revokeToken(id);
  await until(() => leaf.status().signIn?.reason === 'TokenRevoked');
});

test('retiring names whom it would lock out, and those devices lose nothing', async () => {
  const serve = temporaryDir();
  writeFileSync(join(serve, 'index.html'), '');
  const ann = await startMember('ann', { listen: { port: 0, serve } });
  const create = (name: string): Promise<string> => ann.store.createToken({ name, mode: 'write' });
  const [late, away, script, memory] = [
    await create('late'),
    await create('away'),
    await create('script'),
    await create('memory'),
  ];
  await ann.store.revokeToken(parseToken(await create('revoked')).claims.id);
  const [lateDir, awayDir] = [temporaryDir(), temporaryDir()];
  for (const [name, dir, token] of [
    ['late', lateDir, late],
    ['away', awayDir, away],
  ] as const) {
    const offline = await openStore({ dir, role: 'leaf', token });
    await offline.register(name).set(1);
    await offline.close();
  }
  const { code } = ann.store.createInvitation();
  await rotate(ann);
  await call(ann, 'status', undefined, script);
  await (await openStore({ storage: 'memory', role: 'leaf', token: memory, join: [urlOf(ann)] })).synced();
  await call(ann, 'status', undefined, issueToken(first, { user: 'u', read: [''] }));
  expect(await lockedOut(ann)).toEqual([
    'backend u',
    'device memory',
    'http script',
    'http u',
    'unseen away',
    'unseen late',
  ]);
  expect(await retire(ann)).toMatchObject({ code: 'KeyChangeRefused' });

  await openLeaf(ann, lateDir, late);
  const exchanged = (await call<{ token: string }>(ann, 'token-exchange', {}, script)).token;
  expect(parseToken(exchanged).claims).toEqual(parseToken(script).claims);
  await call(ann, 'status', undefined, exchanged);
  await eventually(async () =>
    expect(await lockedOut(ann)).toEqual(['backend u', 'device memory', 'http u', 'unseen away']),
  );
  const lateNow = (await call<{ token: string }>(ann, 'token-exchange', {}, late)).token;
  for (const form of [late, lateNow].flatMap(formsOf)) expect(bytesIn(lateDir).includes(form)).toBe(false);

  const invited = await call<{ token: string }>(ann, 'invitations/redeem', { code });
  await retire(ann, true);
  expect(await call(ann, 'status', undefined, script)).toMatchObject({ code: 'TokenRefused' });
  expect(await call(ann, 'status', undefined, exchanged)).toMatchObject({ name: 'ann' });
  const refused = await openLeaf(ann, awayDir, away);
  await until(() => refused.status().signIn?.reason === 'WrongKey');
  await refused.close();
  await openLeaf(ann, awayDir, invited.token);
  await until(() => ann.store.has('late') && ann.store.has('away'));
});

const endedOn = ({ store }: Member): string[] =>
  store
    .tokens()
    .flatMap(({ name, isEnded }) => (isEnded ? [name] : []))
    .toSorted();

/** Lists a token without a note of its key, as earlier releases do. */
function listAsEarlier({ store }: Member, name: string): Promise<string> {
  const spy = vi.spyOn(Tokens.prototype, 'note').mockImplementationOnce(function (this: Tokens, token, apply, wallMs) {
    spy.mockRestore();
    this.note(token, apply, wallMs);
  });
  return store.createToken({ name, mode: 'write' });
}

test('retiring ends the listed tokens that were not exchanged, and the next rotation ignores them', async () => {
  const ann = await startMember('ann');
  const create = (name: string): Promise<string> => ann.store.createToken({ name, mode: 'write' });
  const [device, script] = [await create('device'), await listAsEarlier(ann, 'script')];
  await create('lost');
  await listAsEarlier(ann, 'earlier');
  await rotate(ann);
  await create('new');
  const leaf = await openLeaf(ann, temporaryDir(), device);
  await eventually(async () =>
    expect(await lockedOut(ann)).toEqual(['unseen earlier', 'unseen lost', 'unseen script']),
  );
  await leaf.close();
  const exchanged = (await call<{ token: string }>(ann, 'token-exchange', {}, script)).token;
  await ann.store.close();
  await ann.start();
  expect(await lockedOut(ann)).toEqual(['unseen earlier', 'unseen lost', 'unseen script']);

  // This member never has the first key.
  const bob = await startMember('bob', { key: keyInUse(ann.dir, first), join: [urlOf(ann)] });
  await until(() => bob.store.tokens().length === 5 && ann.store.status().members.length === 2);
  expect([endedOn(ann), endedOn(bob)]).toEqual([[], []]);
  await retire(ann, true);
  await eventually(() => expect([endedOn(ann), endedOn(bob)]).toEqual(Array(2).fill(['earlier', 'lost'])));
  expect((await call<{ items: object[] }>(bob, 'tokens')).items).toContainEqual(
    expect.objectContaining({ name: 'lost', isEnded: true, isRevoked: false }),
  );
  expect(await call(bob, 'status', undefined, exchanged)).toMatchObject({ name: 'bob' });
  await rotate(bob);
  expect(await lockedOut(bob)).toEqual(['unseen device', 'unseen new', 'unseen script']);
});

test.each(['running', 'stopped'])('replacing the key of a %s member ends only the tokens so far', async (state) => {
  const ann = await startMember('ann');
  await ann.store.createToken({ name: 'noted', mode: 'read' });
  await listAsEarlier(ann, 'earlier');
  const key = generateKey();
  if (state === 'running') await replace(ann, key);
  else saveKey(join(ann.dir, 'cluster.supplied'), key);
  const restart = (): Promise<void> => ann.store.close().then(() => ann.start());
  await restart();
  await listAsEarlier(ann, 'later');
  await restart();
  expect(endedOn(ann)).toEqual(['earlier', 'noted']);
  await rotate(ann);
  expect(await lockedOut(ann)).toEqual(['unseen later']);
});

test('a member that is restored with a later key lists the tokens of the earlier one as refused', async () => {
  const ann = await startMember('ann');
  const lost = await ann.store.createToken({ name: 'lost', mode: 'read' });
  const script = await ann.store.createToken({ name: 'script', mode: 'read' });
  const [file, dir] = [join(temporaryDir(), 'backup'), temporaryDir()];
  await writeFile(file, ann.store.backup());
  await rotate(ann);
  const exchanged = (await call<{ token: string }>(ann, 'token-exchange', {}, script)).token;
  await retire(ann, true);
  await ann.store.close();

  await restore({ dir, files: [file] });
  const bob = await startMember('bob', { dir, key: keyInUse(ann.dir, first) });
  const refused = async (): Promise<string[]> =>
    (await call<{ items: ListedToken[] }>(bob, 'tokens')).items.flatMap(({ name, lacksKey }) =>
      lacksKey ? [name] : [],
    );
  await bob.store.createToken({ name: 'new', mode: 'read' });
  expect(await call(bob, 'status', undefined, lost)).toMatchObject({ code: 'TokenRefused' });
  expect((await refused()).toSorted()).toEqual(['lost', 'script']);
  // The backup is older than the exchange, so only the token's use can tell of that.
  expect(await call(bob, 'status', undefined, exchanged)).toMatchObject({ name: 'bob' });
  expect(await refused()).toEqual(['lost']);
  const { out } = await run(['token', 'list', '--url', urlOf(bob)]);
  expect(out).toMatch(/\tlost\t.*\trefused\n/);
  expect(out.match(/\tvalid\n/g)).toHaveLength(2);
});

test('all tabs of a page use the exchanged token, also after a reload with the old one', async () => {
  const ann = await startMember('ann');
  const token = await ann.store.createToken({ name: 'tablet', mode: 'write' });
  const newTab = async (): Promise<Store> => {
    const tab = await openPage({ name: 'rotation', join: [urlOf(ann)], token });
    later(() => tab.close());
    return tab;
  };
  for (const round of [1, 2, 3]) {
    const [leader, follower] = [await newTab(), await newTab()];
    await filesOf(follower).put(`before${round}`, new Uint8Array(round));
    await filesOf(follower).uploaded();
    await rotate(ann);
    await nobodyLockedOut(ann);
    await retire(ann);
    await filesOf(follower).put(`after${round}`, new Uint8Array(round + 10));
    await filesOf(follower).uploaded();
    await leader.close();
    await follower.register('round').set(round);
    await until(() => ann.store.register('round').get() === round);
    await follower.close();
  }
});

test('after a replacement, the old key and its tokens get nothing, and devices send their work with new tokens', async () => {
  const [ann, bob, stolen] = await startCluster();
  const token = await ann.store.createToken({ name: 'till', mode: 'write' });
  const dir = temporaryDir();
  const till = await openStore({ dir, role: 'leaf', token });
  await till.register('sale').set(1);
  const page = await openLeaf(ann, temporaryDir(), () => ann.store.issueToken({ user: 'u', write: ['u/'] }));
  await page.synced();
  await rotate(stolen);
  expect(await replace(ann, keyInUse(ann.dir, first))).toMatchObject({ code: 'KeyChangeRefused' });

  const key = generateKey();
  await bob.store.close();
  expect(await replace(ann, key)).toMatchObject({ isChanged: true });
  expect(await replace(ann, key)).toMatchObject({ isChanged: false });
  saveKey(join(bob.dir, 'cluster.supplied'), key);
  await bob.start();
  await ann.store.with({ w: 2, timeoutMs: 30_000 }).register('secret').set(1);
  expect((await rotate(stolen)).members.map(({ current }) => current !== null)).toEqual([true, false, false]);
  expect(stolen.store.has('secret')).toBe(false);
  expect(bytesIn(stolen.dir).includes(key.text())).toBe(false);
  expect(await call(ann, 'token-exchange', {}, token)).toMatchObject({ code: 'TokenRefused' });
  await stolen.store.close();

  till.join(urlOf(ann));
  await until(() => till.status().signIn?.reason === 'WrongKey');
  await till.close();
  await openLeaf(ann, dir, await ann.store.createToken({ name: 'till', mode: 'write' }));
  await page.register('u/note').set(1);
  await until(() => bob.store.has('sale') && bob.store.has('u/note'));
});

test('a replacement ends the streams, unfinished requests, tickets and invitations of the old key', async () => {
  const serve = temporaryDir();
  writeFileSync(join(serve, 'index.html'), '');
  const ann = await startMember('ann', { listen: { port: 0, serve } });
  const token = await ann.store.createToken({ name: 'admin', mode: 'admin' });
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  const { code } = ann.store.createInvitation();
  const { ticket } = await call<{ ticket: string }>(ann, 'backup-tickets', {}, token);
  const watch = await fetch(`${urlOf(ann)}/v1/watch`, { headers });
  const slow = request(`${urlOf(ann)}/v1/tokens`, { method: 'POST', headers: { ...headers, expect: '100-continue' } });
  await once(slow, 'continue');

  await replace(ann, generateKey());
  slow.end(JSON.stringify({ name: 'late', mode: 'admin' }));
  const [response] = (await once(slow, 'response')) as [IncomingMessage];
  expect(response.resume().statusCode).toBe(401);
  await watch.text();
  expect(await call(ann, 'invitations/redeem', { code })).toMatchObject({ code: 'InvitationRefused' });
  expect(await call(ann, `backup-download?ticket=${ticket}`)).toMatchObject({ code: 'TokenRefused' });
});

test('a replacement ends a rotation that is waiting for a slow member', async () => {
  const [ann, bob, cem] = await startCluster();
  const keysOf = ({ store }: Member) => runningNodeOf(store)?.keys as NonNullable<RunningNode['keys']>;
  // Only bob has the key of an interrupted rotation, so ann must fetch it. cem does not answer that request.
  const leaked = generateKey();
  keysOf(bob).keyring.apply({ type: 'add', key: { id: leaked.id, rank: 1 } }, leaked);
  const { connections } = keysOf(cem).keyring;
  const { onNotice } = connections;
  let isWaiting = false;
  connections.onNotice = (connection, bytes) => {
    if (Buffer.from(bytes).includes('wanted')) isWaiting = true;
    else onNotice(connection, bytes);
  };
  const rotating = rotate(ann);
  await until(() => isWaiting);
  // The answer of bob precedes this one on their link.
  await call(ann, 'cluster-key');
  const key = generateKey();
  await replace(ann, key);
  const answer = await rotating;
  expect(keysOf(ann).keyring.ring.keys.map(({ id }) => id)).toEqual([key.id]);
  expect(answer).toMatchObject({ code: 'KeyChangeRefused' });
});

test('concurrent calls start one rotation, and doctor shows it until the old key is retired', async () => {
  const [ann, bob, cem] = await startCluster();
  const findings = async (): Promise<string[]> =>
    (await call<{ items: Finding[] }>(bob, 'doctor')).items.flatMap(({ check, text }) =>
      check === 'keys' ? text : [],
    );
  await cem.store.close();
  const all = await Promise.all([1, 2, 3].map(async () => runningNodeOf(ann.store)?.keys?.rotation.rotate()));
  expect(all.map((status) => status?.members[0]?.accepted.length)).toEqual([2, 2, 2]);
  expect(await findings()).toEqual([expect.stringContaining('still uses the old key')]);
  await cem.start();
  await eventually(async () => expect(await rotate(ann)).toMatchObject({ phase: 'switched' }));
  expect(await findings()).toEqual([expect.stringContaining('the old key still works')]);
  expect(await call(bob, 'status')).toMatchObject({ keyRotation: 'switched' });
  await eventually(async () => expect(await retire(ann)).toMatchObject({ phase: 'single' }));
  expect(await findings()).toEqual([]);
});

test('a corrupt keyring stops the start, with an error that does not quote it', async () => {
  const ann = await startMember('ann');
  await rotate(ann);
  await ann.store.close();
  const file = join(ann.dir, 'cluster.keyring');
  writeFileSync(file, readFileSync(file, 'utf8').slice(0, -9));
  await expect(ann.start()).rejects.toMatchObject({
    code: 'KeyFileUnreadable',
    message: expect.not.stringContaining('hk1_'),
  });
});

test('the uses of many tokens are read in pages that fit into a message', () => {
  const uses = new TokenUses();
  const claims = { mode: 'read', expiresMs: 1, prefixes: [], user: '"'.repeat(255) } as const;
  for (let i = 0; i < 1_000; i++) uses.note('device', { ...claims, id: String(i) }, true);
  const ids = new Set<string>();
  for (let after: string | undefined = ''; after !== undefined; ) {
    const page = uses.page(after);
    expect(JSON.stringify(page).length).toBeLessThan(60_000);
    for (const { id } of page.items) ids.add(id);
    after = page.next;
  }
  expect(ids.size).toBe(1_000);
});
