/** Agreement on real stores and connections in one process: its files, its lane, its operator's calls and its view. */
import { createWriteStream, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { open as openFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { describe, expect, test, vi } from 'vitest';
import { LANE_BYTE } from '../../../../src/core/agreement/contract.ts';
import { backupSince, compact, type OpenOptions, openReadOnly, restore, type Store } from '../../../../src/index.ts';
import { CALLS_MAX } from '../../../../src/runtime/agreement/gateway.ts';
import { Lanes } from '../../../../src/runtime/mesh/lanes.ts';
import { VIEW_KEY } from '../../../../src/runtime/agreement/view-keys.ts';
import { VOTING_FILE, VotingFile } from '../../../../src/runtime/agreement/voting-file.ts';
import type { Node } from '../../../../src/runtime/node/node.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import type { SpaceContext } from '../../../../src/api/store/space/context.ts';
import type { Connection } from '../../../../src/platform/transport/contract.ts';
import { eventually } from '../../../support/eventually.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** Long enough for elections on a busy machine. */
const PATIENT = { timeoutMs: 20_000 };
const LOCAL = { isLocal: true };
/** Links must outlast the pauses of a busy machine. */
const STEADY = { pace: { roundDelayMs: 20, checkMs: 500, sweepMs: 100 }, detector: undefined };

const idOf = (store: Store): string => store.status().node;
const dirOf = (store: Store): string => store.status().storage.dir as string;
const statesOf = (store: Store) => Object.fromEntries(store.agreement.status().voters.map((v) => [v.node, v.state]));
const gatewayOf = (store: Store) =>
  (store as unknown as { spaceHost: { context: SpaceContext } }).spaceHost.context.features.agreement!.gateway();

const member = (options: OpenOptions, ...peers: Store[]): Promise<Store> =>
  openStore({ ...STEADY, listen: { port: 0 }, join: peers.map(({ address }) => address as string), ...options });

async function cluster(count: number, options: OpenOptions = {}): Promise<[Store, Store, Store, Store]> {
  const stores: Store[] = [];
  for (const name of 'abcd'.slice(0, count))
    stores.push(await member({ name, dir: temporaryDir(), ...options }, ...stores));
  await eventually(() => {
    for (const store of stores)
      expect(store.status().members.filter(({ status }) => status === 'up')).toHaveLength(count);
  });
  return stores as [Store, Store, Store, Store];
}

async function alone(options: OpenOptions = {}): Promise<Store> {
  const store = await openStore({ dir: temporaryDir(), ...options });
  await store.agreement.init();
  return store;
}

function recordingLogger() {
  const errors: string[] = [];
  const ignore = (): void => {};
  const error = (_: unknown, message: string): void => void errors.push(message);
  return { errors, logger: { debug: ignore, info: ignore, warn: ignore, error } };
}

describe('while agreement is off', () => {
  test('members store and send nothing for it, and calls name the command', async () => {
    const send = vi.spyOn(Lanes.prototype, 'send');
    later(() => send.mockRestore());
    const [a, b] = await cluster(2);
    await expect(b.agreed('x').get()).rejects.toMatchObject({
      code: 'AgreementOff',
      message: expect.stringContaining('agreement init'),
    });
    await expect(b.agreed('x').get(LOCAL)).rejects.toMatchObject({ code: 'AgreementOff' });
    await expect(b.agreement.setVoters([idOf(a)])).rejects.toMatchObject({ code: 'AgreementOff' });
    expect(a.agreement.status()).toMatchObject({ state: 'off', voters: [], leases: [], queues: [], failure: null });
    await a.close();
    expect(send).not.toHaveBeenCalled();
    expect(readdirSync(dirOf(a)).filter((name) => name.startsWith('agreement'))).toEqual([]);
  });

  test('init checks its options, and names the member that is missing', async () => {
    const [a, b, c] = await cluster(3);
    for (const options of [{ voters: [] }, { voters: ['b'] }, { trustDisks: 1 }, { other: 1 }, null])
      await expect(a.agreement.init(options as never)).rejects.toMatchObject({ code: 'InvalidOption' });
    await expect(a.agreement.init({ voters: ['0'.repeat(32)] })).rejects.toThrow('is not a current member');
    await c.close();
    await eventually(() => expect(a.status().links).toHaveLength(1));
    const stranded = await openStore({ storage: 'memory', alone: false });
    const [error, unknown] = await Promise.all(
      [a, stranded].map((store) => store.agreement.init().catch((e: Error) => e)),
    );
    expect(String(unknown)).toContain('may not know all members');
    expect(error).toMatchObject({ code: 'AgreementRefused', facts: { missing: [idOf(c)] } });
    expect(String(error)).toContain(`c (${idOf(c)}) is not connected`);
    expect(b.agreement.status().state).toBe('off');
  });

  test("a leaf cannot run the operator's commands", async () => {
    const leaf = await openStore({ storage: 'memory', role: 'leaf', interests: [''] });
    await expect(leaf.agreement.init()).rejects.toMatchObject({ code: 'NotPermitted' });
  });
});

describe('members with agreement on', () => {
  test('grant a name to exactly one member, report leases and queues, and inform a new member at once', async () => {
    const [a, b, c] = await cluster(3, { dir: undefined, storage: 'memory' });
    await a.agreement.init();
    await expect(b.agreement.init()).rejects.toMatchObject({ code: 'AgreementRefused' });
    const won = await Promise.all([a, b, c].map((store, i) => store.agreed('name').create(i, PATIENT)));
    expect(won.filter(Boolean)).toHaveLength(1);
    const { token } = await b.lease('report').acquire({ owner: 'b', ttlMs: 60_000 });
    await c.queue('mail').add(1, PATIENT);
    await c.queue('mail').add(2, { ...PATIENT, delayMs: 60_000 });
    await eventually(() =>
      expect(a.agreement.status()).toMatchObject({
        state: 'available',
        leases: [{ name: 'report', owner: 'b', token, ttlMs: 60_000 }],
        queues: [{ name: 'mail', ready: 1, delayed: 1, claimed: 0, dead: 0 }],
        queueCount: 1,
      }),
    );
    const d = await member({ storage: 'memory' }, a);
    expect((await d.agreed('name').get(PATIENT)).value).toBe(won.indexOf(true));
  });

  test('a leaving voter hands over its vote, and a voter cannot be removed while it can be replaced', async () => {
    const [a, b, c, d] = await cluster(4);
    await a.agreement.init({ voters: [a, b, c].map(idOf) });
    await eventually(() => expect(c.agreement.status().voters).toHaveLength(3));
    await c.leave();
    const named = Object.fromEntries([a, b, d].map((store) => [idOf(store), 'named']));
    await eventually(() => expect(statesOf(a)).toEqual(named));
    await d.close();
    await a.agreed('x').set(1, PATIENT);
    await expect(a.remove(idOf(d), { isForced: true })).rejects.toMatchObject({ code: 'AgreementRefused' });
    await a.agreement.setVoters([a, b].map(idOf));
    await eventually(() => a.remove(idOf(d), { isForced: true }));
  });

  test.each([
    ['two voters', 3, [0, 1]],
    ['two voters beside a spare member', 4, [1, 2]],
    ['a voter and its successor', 4, [2, 3]],
  ])('%s leave at once, and exactly the others remain as voters', async (_, count, leaving) => {
    const stores = await cluster(count, { dir: undefined, storage: 'memory' });
    await stores[0].agreement.init({ voters: stores.slice(0, 3).map(idOf) });
    const staying = stores.filter((__, i) => !leaving.includes(i));
    await Promise.all(leaving.map((i) => stores[i]!.leave(PATIENT)));
    await staying[0]!.agreed('x').set(1, PATIENT);
    expect(statesOf(staying[0]!)).toEqual(Object.fromEntries(staying.map((store) => [idOf(store), 'named'])));
  });

  test('without a majority a voter cannot leave, and the survivor recovers with higher versions', async () => {
    const [a, b, c] = await cluster(3);
    await a.agreement.init();
    const before = await a.agreed('x').set('kept', PATIENT);
    await eventually(async () => expect((await a.agreed('x').get(LOCAL)).value).toBe('kept'));
    await Promise.all([b.close(), c.close()]);
    await expect(a.leave({ timeoutMs: 100 })).rejects.toMatchObject({
      code: 'LeaveFailed',
      message: expect.stringMatching(/its vote.*hearsay agreement voters/),
    });
    await expect(a.agreement.recover({ absent: [idOf(a)] })).rejects.toMatchObject({ code: 'AgreementRefused' });
    await a.agreement.recover({ absent: [idOf(b), idOf(c)] });
    const { value, version } = await a.agreed('x').get(PATIENT);
    expect([value, version > before]).toEqual(['kept', true]);
  });

  test('a broken voting file stops one member’s agreement, but not its data or the others', async () => {
    const { errors, logger } = recordingLogger();
    const [a, b, c] = await cluster(3, { logger });
    await a.agreement.init();
    await a.agreed('x').set(0, PATIENT);
    const write = Reflect.get(VotingFile.prototype, 'write');
    const broken = vi.spyOn(VotingFile.prototype, 'write').mockImplementation(function (this: VotingFile, ...values) {
      if (values[0] !== idOf(c)) return write.apply(this, values);
      return Promise.reject(Object.assign(new Error('i/o error'), { code: 'EIO' }));
    });
    later(() => broken.mockRestore());
    await a.agreed('x').set(1, PATIENT);
    await eventually(() => expect(c.agreement.status().failure?.code).toBe('StorageFailed'));
    expect(errors).toEqual(['agreement has stopped on this member']);
    await expect(c.agreed('x').get({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'NoMajority' });
    await expect(c.leave()).rejects.toThrow('hearsay agreement voters');
    await b.agreed('x').set(2, PATIENT);
    await eventually(() => expect(statesOf(a)[idOf(c)]).toBe('absent'));
    await c
      .with({ w: 'all', ...PATIENT })
      .register('ordinary')
      .set(1);
  });
});

describe('the vote', () => {
  test('is fsynced before a request is answered, even with relaxed durability', async () => {
    const store = await alone({ durability: 'relaxed' });
    await store.agreed('x').set(0);
    await using file = await openFile(join(dirOf(store), VOTING_FILE));
    let finish: (() => void) | undefined;
    const datasync = vi.spyOn(Object.getPrototypeOf(file) as typeof file, 'datasync');
    later(() => datasync.mockRestore());
    datasync.mockImplementationOnce(() => new Promise((resolve) => (finish = resolve)));
    const answered = vi.fn();
    const set = store.agreed('x').set(1, PATIENT).then(answered);
    await eventually(() => expect(finish).toBeDefined());
    await store.register('ordinary').set(1);
    expect(answered).not.toHaveBeenCalled();
    finish?.();
    await set;
  });

  test('survives a restart and compaction', async () => {
    const store = await alone({ durability: 'relaxed' });
    const version = await store.agreed('x').set('kept');
    await store.close();
    await compact({ dir: dirOf(store) });
    const again = await openStore({ dir: dirOf(store) });
    expect(await again.agreed('x').get(PATIENT)).toMatchObject({ value: 'kept', version });
  });

  test.each(['corrupt', 'restore'] as const)('is lost by: %s', async (how) => {
    const store = await alone();
    await store.agreed('x').set('kept');
    const file = join(temporaryDir(), 'backup');
    await pipeline(store.backup(), createWriteStream(file));
    await store.close();
    const dir = how === 'restore' ? join(temporaryDir(), 'restored') : dirOf(store);
    if (how === 'restore') await restore({ dir, files: [file], keepId: true });
    if (how === 'corrupt') writeFileSync(join(dir, VOTING_FILE), readFileSync(join(dir, VOTING_FILE)).fill(7, 60, 64));
    const { errors, logger } = recordingLogger();
    const again = await openStore({ dir, logger, alone: true });
    expect((await again.agreed('x').get(LOCAL)).value).toBe('kept');
    await eventually(() => expect(readdirSync(dir)).not.toContain(VOTING_FILE));
    expect(statesOf(again)).toEqual({ [idOf(store)]: 'wiped' });
    expect(errors).toEqual(how === 'corrupt' ? [expect.stringContaining('voting state is corrupt')] : []);
    await again.agreement.recover({ absent: [] });
    expect((await again.agreed('x').get(PATIENT)).value).toBe('kept');
  });

  test('is lost by rejoining under a new id', async () => {
    const [a, b] = await cluster(2);
    await a.agreement.init({ voters: [idOf(b)] });
    await b.close();
    await eventually(() => a.remove(idOf(b), { isForced: true }));
    const removed = await member({ dir: dirOf(b) }, a);
    await eventually(() => expect(removed.status().isRemoved).toBe(true));
    await removed.close();
    const again = await member({ dir: dirOf(b), rejoin: true }, a);
    expect(statesOf(again)).toEqual({ [idOf(b)]: 'absent' });
    await eventually(() => expect(readdirSync(dirOf(b))).not.toContain(VOTING_FILE));
  });

  test('that cannot be read stops agreement, and is not discarded', async () => {
    const dir = temporaryDir();
    mkdirSync(join(dir, VOTING_FILE));
    const store = await openStore({ dir });
    await expect(store.agreement.init()).rejects.toMatchObject({ code: 'StorageFailed' });
    await store.register('x').set(1);
    expect(readdirSync(dir)).toContain(VOTING_FILE);
  });
});

describe('the view', () => {
  test('is on the disk before a local read returns, and steps add no commits of their own', async () => {
    const store = await alone();
    const commits = async (): Promise<number> =>
      Number(/^hearsay_commit\w*_count\S* (\d+)/m.exec(await store.metrics())?.[1]);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    later(() => vi.useRealTimers());
    await store.flush();
    const before = await commits();
    for (let i = 1; i <= 20; i++) await store.agreed('x').set(i);
    expect((await commits()) - before).toBeLessThan(5);
    expect((await store.agreed('x').get(LOCAL)).value).toBe(20);
    vi.useRealTimers();
    const { revision } = store.agreement.status();
    await using reader = await openReadOnly({ dir: dirOf(store) });
    expect(reader.agreement.status()).toMatchObject({ revision, keyCount: 1, leader: null });
    await expect(reader.agreement.init()).rejects.toMatchObject({ code: 'StorageReadOnly' });
  });

  test('returns from an incremental backup without the rows deleted since, and passes verify', async () => {
    const store = await alone();
    const files = ['full', 'next'].map((name) => join(temporaryDir(), name)) as [string, string];
    await store.agreed('gone').set(1);
    await pipeline(store.backup(), createWriteStream(files[0]));
    await store.agreed('gone').delete();
    await store.queue('Küche').add('job');
    await pipeline(store.backup({ since: await backupSince(files[0]) }), createWriteStream(files[1]));
    const dir = join(temporaryDir(), 'restored');
    expect(await restore({ dir, files })).toMatchObject({ hasAgreementView: true });
    expect(await findingsInDir(dir)).toEqual([]);
    await using reader = await openReadOnly({ dir });
    expect(reader.agreement.status()).toMatchObject({ keyCount: 0, queues: [{ name: 'Küche', ready: 1 }] });
  });

  test('that lacks a row is fetched again', async () => {
    const store = await alone();
    for (const key of ['x', 'y']) await store.agreed(key).set(key);
    await store.close();
    const dir = dirOf(store);
    const storage = await openLmdb({ dir });
    storage.delete(`${VIEW_KEY}kx\0`);
    await storage.close();
    const { errors, logger } = recordingLogger();
    const again = await openStore({ dir, logger });
    expect((await again.agreed('x').get({ ...LOCAL, ...PATIENT })).value).toBe('x');
    expect(errors).toEqual([expect.stringContaining('saved view')]);
    await again.close();
    await using reader = await openReadOnly({ dir });
    expect(reader.agreement.status()).toMatchObject({ keyCount: 2, failure: null });
  });
});

describe('the gateway', () => {
  test('refuses requests beyond its limit, and ends its watches and waits on closing', async () => {
    const store = await alone({ dir: undefined, storage: 'memory' });
    const gateway = await gatewayOf(store);
    const signal = (): AbortSignal => new AbortController().signal;
    const request = { id: '1'.repeat(32), since: await gateway.since(signal()) };
    const operation = { type: 'read', kind: 'key', name: 'x' } as const;
    const submit = () => gateway.submit({ ...request, operation }, signal());
    const answers = await Promise.all(Array.from({ length: CALLS_MAX + 1 }, submit));
    expect(answers.at(-1)).toMatchObject({ type: 'refused', code: 'Overloaded' });
    expect((await submit()).type).toBe('outcome');

    const watch = gateway.watch({ kind: 'key', name: 'p', isPrefix: true }, signal())[Symbol.asyncIterator]();
    expect((await watch.next()).value.rows).toEqual([]);
    const next = watch.next();
    await store.agreed('other').set(1);
    await store.agreed('p1').set(1);
    expect((await next).value.rows).toMatchObject([{ name: 'p1' }]);
    const ended = Promise.allSettled([watch.next(), gateway.wait('job', 'q', request.since, signal())]);
    await store.close();
    expect(await ended).toMatchObject([{ reason: { code: 'StorageClosed' } }, { reason: { code: 'StorageClosed' } }]);
  });
});

describe('a lane', () => {
  const MESSAGE = Uint8Array.of(LANE_BYTE, 1);

  function lane(status = 'up') {
    const seen: string[] = [];
    const entry = { status };
    const identity = { nodes: () => new Map([['peer', { entry }]]) };
    const node = { meter: { bytesReceived: 0 }, hasLink: () => true, subject: () => ({ identity }) };
    const note = (what: string) => (): void => void seen.push(what);
    const events = { opened: note('opened'), received: note('received'), closed: note('closed') };
    const lanes = new Lanes(node as unknown as Node, LANE_BYTE, events);
    const connection = {
      onMessage: note('replica'),
      onClose: () => {},
      close: note('refused'),
    } as unknown as Connection;
    lanes.add(1, connection);
    return { lanes, connection, seen, entry };
  }

  test('never opens to a leaf', async () => {
    const { lanes, connection, seen } = lane();
    connection.onMessage(MESSAGE);
    lanes.identified(1, { node: 'peer', role: 'leaf' });
    await Promise.resolve();
    connection.onMessage(MESSAGE);
    expect(seen).toEqual(['replica']);
  });

  test('holds the messages of a member that has left until it is back, up to a limit', async () => {
    const { lanes, connection, seen, entry } = lane('left');
    lanes.identified(1, { node: 'peer', role: 'member' });
    connection.onMessage(MESSAGE);
    await Promise.resolve();
    expect(seen).toEqual([]);
    entry.status = 'up';
    lanes.membersChanged();
    await Promise.resolve();
    expect(seen).toEqual(['opened', 'received']);

    const early = lane();
    for (let i = 0; i <= 1_000; i++) early.connection.onMessage(MESSAGE);
    expect(early.seen).toEqual(['refused']);
  });
});
