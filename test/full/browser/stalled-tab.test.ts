/** A tab that is stalled while another destroys the store and the next user signs in. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { Mirror } from '../../../src/browser/follower/mirror.ts';
import { open } from '../../../src/browser/open.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { PageDatabase, resultOf } from '../../../src/app/files/page-database.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../src/index.ts';
import { Database } from '../../../src/platform/storage/indexeddb/indexeddb-frames.ts';
import { openMember } from '../../support/features/files.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { enter, Scope, stallingGlobals } from '../../support/browser/stalling-tabs.ts';
import { afterEachTidy, later, until } from '../../support/stores.ts';

Object.assign(globalThis, stallingGlobals());
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

const key = generateKey();
/** Both users may write the same keys, so that no missing right hides a leak. */
const tokenOf = (user: string): string => issueToken(key, { user, write: ['team/'] });

test.each(['leader', 'follower'])("a frozen %s changes nothing in the next user's store", async (role) => {
  const member = await openMember({ key });
  const newTab = async (options: OpenOptions, scope?: Scope): Promise<Store> => {
    enter(scope);
    const tab = await open({ name: `stalled ${role}`, join: [member.address as string], ...options });
    enter(undefined);
    later(() => tab.close().catch(() => {}));
    return tab.on('error', () => {});
  };
  const [scope, token] = [new Scope(), tokenOf('a')];
  const first = await newTab({ token }, role === 'leader' ? scope : undefined);
  const second = await newTab({ token }, role === 'leader' ? undefined : scope);
  const [stalled, active] = role === 'leader' ? [first, second] : [second, first];
  await stalled.synced();

  Object.assign(scope, { incoming: [], outgoing: [] });
  const calls: PromiseLike<unknown>[] = [];
  const call = (work: PromiseLike<unknown>): void => void calls.push(work.then(null, () => {}));
  call(stalled.register('team/before').set('of a'));
  if (role === 'follower') call(stalled.hold(['team/only/']));
  scope.fire('freeze');
  await active.destroy({ isForced: true });
  const next = await newTab({ token: tokenOf('b') });
  await next.synced();

  // The tab runs and sends before it reads the news.
  scope.fire('resume');
  call(stalled.register('team/after').set('of a'));
  scope.release('outgoing');
  await until(() => (scope.incoming?.length ?? 0) > 0);
  // This tab's messages reach the leader after those of the stalled tab.
  const last = await newTab({});
  await last.register('team/next').set('of b');
  scope.release('incoming');
  await Promise.all(calls);
  await stalled.close().catch(() => {});
  await next.synced();
  expect([[...next.keys()], [...member.keys()]]).toEqual([['team/next'], ['team/next']]);
  expect(next.status()).toMatchObject({ state: 'open', signIn: { user: 'b' } });
  expect([...stalled.keys()]).toEqual([]);
});

test.each(['leader', 'follower'])('a %s that opens a space during the sign-out leaves no database', async (role) => {
  const name = `opening ${role}`;
  const token = issueToken(key, { user: 'a', spaces: [{ name: 'team', mode: 'write' }] });
  const newTab = async (): Promise<Store> => {
    const tab = await open({ name, token });
    later(() => tab.close().catch(() => {}));
    return tab.on('error', () => {});
  };
  const tabs = [await newTab(), await newTab()];
  const [late, other] = (role === 'leader' ? tabs : tabs.toReversed()) as [Store, Store];
  await late.device.list();
  // The tab stalls just before it opens the space's database.
  const [prototype, method] = role === 'leader' ? [Database.prototype, 'takeOver'] : [Mirror.prototype, 'catchUp'];
  const real = Reflect.get(prototype, method) as () => Promise<void>;
  const opened: Promise<unknown>[] = [];
  let resume: (() => void) | undefined;
  const spy = vi.spyOn(prototype as Mirror, method as 'catchUp').mockImplementationOnce(async function (this: Mirror) {
    await new Promise<void>((resolve) => (resume = resolve));
    const result = real.call(this);
    opened.push(result.catch(() => {}));
    return result;
  });
  later(() => spy.mockRestore());
  const opening = late.space('team').catch(() => {});
  await until(() => resume !== undefined);
  await other.destroy({ isForced: true });
  resume?.();
  await until(() => opened.length > 0);
  await Promise.all([opening, ...opened]);
  expect((await indexedDB.databases()).filter((each) => each.name?.includes(name))).toEqual([]);
});

test("a frozen tab does not reconnect to the next user's file database", async () => {
  const store = await open({ name: 'stalled files' });
  later(() => store.close());
  const scope = new Scope();
  enter(scope);
  const stalled = new PageDatabase('stalled files');
  enter(undefined);
  const write = (database: PageDatabase): Promise<unknown> => database.run('write', ({ blocks }) => blocks.put(1, 'k'));
  await write(stalled);
  scope.fire('freeze');
  await write(stalled);
  scope.fire('freeze');
  await resultOf(indexedDB.deleteDatabase('hearsay files: stalled files'));
  const next = new PageDatabase('stalled files');
  later(() => [stalled, next].forEach((database) => database.close()));
  const count = (): Promise<number> => next.run('read', ({ blocks }) => resultOf(blocks.count()));
  await count();
  await expect(write(stalled)).rejects.toMatchObject({ code: 'StorageCleared' });
  expect(await count()).toBe(0);
});

describe.each(['leader', 'follower'])('a %s that finds its database deleted', (role) => {
  async function setUp(name: string) {
    const scope = new Scope();
    const newTab = async (isLate: boolean): Promise<Store> => {
      enter(isLate ? scope : undefined);
      const tab = await open({ name });
      enter(undefined);
      later(() => tab.close().catch(() => {}));
      return tab.on('error', () => {});
    };
    const tabs = [await newTab(role === 'leader'), await newTab(role !== 'leader')];
    const [late, other] = (role === 'leader' ? tabs : tabs.toReversed()) as [Store, Store];
    const reports: string[] = [];
    late.on('error', ({ code }) => reports.push(code));
    late.on('status', ({ failure }) => failure && reports.push(failure.code));
    return { scope, late, other, reports };
  }

  test('before it hears of the sign-out reports no failure', async () => {
    const { scope, late, other, reports } = await setUp(`late ${role}`);
    const destroyed = new Promise<void>((resolve) => late.once('destroyed', resolve));
    scope.incoming = [];
    await other.destroy({ isForced: true });
    const write = (async () => late.register('k').set(1))().catch(() => {});
    if (role === 'leader') await write;
    // This request is answered after the one with which the tab looks for its database.
    await resultOf(indexedDB.deleteDatabase(`hearsay: late ${role}`));
    expect(late.status().failure).toBeNull();
    scope.release('incoming');
    await Promise.all([destroyed, write, late.close()]);
    expect([late.status(), reports]).toMatchObject([{ state: 'closed', failure: null }, []]);
  });

  test('and first uses files before it hears of the sign-out leaves no database', async () => {
    const name = `first file ${role}`;
    const { scope, late, other } = await setUp(name);
    scope.incoming = [];
    await other.destroy({ isForced: true });
    const running = vi.spyOn(PageDatabase.prototype, 'run');
    later(() => running.mockRestore());
    filesOf(late);
    await Promise.allSettled(running.mock.results.map(({ value }) => value));
    scope.release('incoming');
    expect((await indexedDB.databases()).filter((each) => each.name?.includes(name))).toEqual([]);
  });

  test('with a commit in flight at the sign-out reports no failure', async () => {
    const { late, other, reports } = await setUp(`busy ${role}`);
    const destroyed = new Promise<void>((resolve) => late.once('destroyed', resolve));
    const writes = Promise.allSettled([1, 2, 3].map((value) => late.register('k').set(value)));
    await other.destroy({ isForced: true });
    await Promise.all([destroyed, writes, late.close()]);
    expect([late.status(), reports]).toMatchObject([{ state: 'closed', failure: null }, []]);
  });

  test('without a sign-out reports `StorageCleared`', async () => {
    const { late, reports } = await setUp(`evicted ${role}`);
    await resultOf(indexedDB.deleteDatabase(`hearsay: evicted ${role}`));
    await until(() => reports.length >= 2);
    expect(late.status()).toMatchObject({ state: 'failed', failure: { code: 'StorageCleared' } });
  });
});
