/** Agreement in the tabs of a page, over an IndexedDB in memory. In Chromium: test/daily/e2e/browser/agreement.test.ts. */
import 'fake-indexeddb/auto';
import { expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { open } from '../../../../src/browser/open.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { answered } from '../../../../src/platform/storage/indexeddb/indexeddb-frames.ts';
import type { SpaceContext } from '../../../../src/api/store/space/context.ts';
import { eventually } from '../../../support/eventually.ts';
import { openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, codeOf, later, temporaryDir } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const PATIENT = { timeoutMs: 20_000 };
const LOCAL = { isLocal: true };
let pageCount = 0;

async function setUp(options: OpenOptions = {}) {
  const { member, proxy } = await openProxied({ dir: temporaryDir(), pace: 'lan', detector: 'lan', ...options });
  await member.agreement.init();
  const name = `agreement ${++pageCount}`;
  const newTab = async (given: OpenOptions = {}): Promise<Store> => {
    const tab = await open({ name, join: [proxy.url], ...given });
    later(() => tab.close());
    return tab;
  };
  /** Null if there is no database. */
  const savedKeys = async (): Promise<IDBValidKey[] | null> => {
    const own = `hearsay agreed: ${name}`;
    if (!(await indexedDB.databases()).some((each) => each.name === own)) return null;
    const database = await answered(indexedDB.open(own));
    return answered(database.transaction('views').objectStore('views').getAllKeys()).finally(() => database.close());
  };
  return { member, proxy, newTab, savedKeys };
}

test('keys, watches, locks and workers work in the leader tab, a follower, and a store in memory', async () => {
  const { member, newTab } = await setUp();
  const tabs = [await newTab(), await newTab(), await newTab({ storage: 'memory' })];
  for (const [i, tab] of tabs.entries()) {
    expect(await tab.agreement.init().catch(codeOf)).toBe('NotPermitted');
    expect(await tab.agreed('name').create(i, PATIENT)).toBe(i === 0);
    for await (const { value } of tab.agreed('name').watch()) if (value === 0) break;
    expect(await tab.lock('l', ({ isHeld }) => isHeld())).toBe(true);
    const values: unknown[] = [];
    const worker = tab.queue('q').work(({ value }) => void values.push(value));
    await member.queue('q').add(i);
    await eventually(() => expect(values).toEqual([i]));
    await worker.stop();
  }
  for (const tab of tabs.toReversed()) {
    await tab.lease('held').acquire({ ttlMs: 600_000 });
    await tab.close();
    expect([await member.lease('held').holder(), await tab.agreed('name').get().catch(codeOf)]).toEqual([
      null,
      'StorageClosed',
    ]);
  }
});

test('a tab that has not heard of a sign-out does not bring the saved view back', async () => {
  const { member, newTab, savedKeys } = await setUp();
  const [other, late] = [await newTab(), await newTab()];
  await member.agreed('name').set('ann');
  await eventually(async () => expect((await late.agreed('name').get(LOCAL)).value).toBe('ann'));
  await eventually(async () => expect(await savedKeys()).toHaveLength(1));
  const real = Reflect.get(BroadcastChannel.prototype, 'postMessage');
  const posting = vi.spyOn(BroadcastChannel.prototype, 'postMessage');
  posting.mockImplementation(function (this: BroadcastChannel, message) {
    if (!['destroy', 'answer'].includes((message as { type?: string } | null)?.type ?? '')) real.call(this, message);
  });
  await other.destroy({ isForced: true });
  const opening = vi.spyOn(indexedDB, 'open');
  later(() => [posting, opening].forEach((spy) => spy.mockRestore()));
  await member.agreed('name').set('bob');
  await eventually(() => expect(opening.mock.calls.join()).toContain('hearsay agreed'));
  const [database] = opening.mock.calls.find(([name]) => name.startsWith('hearsay agreed')) ?? [''];
  // This request is answered after the one with which the tab saves the view.
  const request = indexedDB.open(database);
  request.onupgradeneeded = () => request.transaction?.abort();
  (await answered(request).catch(() => {}))?.close();
  await eventually(async () => expect(await savedKeys()).toBeNull());
});

test('the view is shared and works offline, and is removed with a lost right and by destroy', async () => {
  const { member, proxy, newTab, savedKeys } = await setUp({ key: generateKey() });
  const tokenFor = (...read: string[]) => member.issueToken({ user: 'u', read });
  const token = await tokenFor('a/', 'b/');
  const tabs = [await newTab({ token }), await newTab({ token })];
  for (const [i, name] of ['a/1', 'b/1'].entries()) {
    await member.agreed(name).set(name);
    await eventually(async () => expect((await tabs[i]!.agreed(name).get(LOCAL)).value).toBe(name));
  }
  for (const tab of tabs) await tab.close();
  await eventually(async () => expect(await savedKeys()).toEqual(['k=a/1', 'k=b/1']));
  proxy.cut();
  let tab = await newTab({ token });
  expect((await tab.agreed('b/1').get(LOCAL)).value).toBe('b/1');
  await tab.close();

  tab = await newTab({ token: await tokenFor('a/') });
  await eventually(async () => expect(await savedKeys()).toEqual(['k=a/1']));
  expect((await tab.agreed('a/1').get(LOCAL)).value).toBe('a/1');
  await tab.destroy();
  expect([await savedKeys(), await tab.agreed('a/1').get(LOCAL).catch(codeOf)]).toEqual([null, 'StorageClosed']);
});

test.each([
  ['of the same user learns its outcome', true],
  ['without a user does not run it again', 'OutcomeUnknown'],
])('after a lost write, a new token %s', async (_, outcome) => {
  const { member, newTab } = await setUp({ key: generateKey() });
  const token = () =>
    outcome === true ? member.issueToken({ user: 'u', write: [''] }) : member.createToken({ name: 't', mode: 'write' });
  const tab = await newTab({ token, user: 'u' });
  await tab.agreed('k').get(PATIENT);
  const { context } = (member as unknown as { spaceHost: { context: SpaceContext } }).spaceHost;
  const gateway = await context.features.agreement!.gateway();
  const submit = gateway.submit.bind(gateway);
  const { tokenId } = tab.status().signIn!;
  vi.spyOn(gateway, 'submit').mockImplementationOnce(async (...call) => {
    const answer = await submit(...call);
    await member.revokeToken(tokenId!);
    return answer;
  });
  expect(await tab.agreed('k').create(1, PATIENT).catch(codeOf)).toBe(outcome);
  expect(tab.status().signIn?.tokenId).not.toBe(tokenId);
});
