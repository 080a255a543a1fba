/** A store that is opened with another token, in Node and in the tabs of a page. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { WITHHELD_LISTED_MAX, withheldWrites } from '../../../../src/app/accounts/withheld.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { sourceOf } from '../../../../src/app/live/source.ts';
import { eventually } from '../../../support/eventually.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';
import { viewOf } from '../../../support/features/live-view.ts';

vi.stubGlobal('WebSocket', WebSocket);
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

/** Opens the same leaf each time that it is called. */
type Device = (options?: OpenOptions) => Promise<Store>;

function inNode(): Device {
  const dir = temporaryDir();
  return (options) => openStore({ dir, role: 'leaf', ...options });
}

let pageCount = 0;
function inPage(): Device {
  const name = `withheld ${++pageCount}`;
  return async (options) => {
    const tab = await openPage({ name, ...options });
    later(() => tab.close());
    return tab;
  };
}

async function cluster(where: OpenOptions = { dir: temporaryDir(), key: generateKey() }) {
  const member = await openStore({ ...where, alone: true, listen: { port: 0 } });
  const tokenFor = (prefixes: string[], mode: 'read' | 'write' = 'write'): Promise<string> =>
    member.createToken({ name: 'device', mode, prefixes });
  return { member, join: [member.address as string], tokenFor, where };
}

const listed = (store: Store): unknown[] =>
  withheldWrites(store)
    .get()
    .map(({ key, value }) => [key, value]);

describe.each([
  ['Node', inNode],
  ['a page', inPage],
])('a leaf in %s', (_, newDevice) => {
  test('opens with a prefix token after it was opened empty without one', async () => {
    const [{ member, join, tokenFor }, device] = [await cluster(), newDevice()];
    await member.register('user:1/name').set('there');
    await (await device()).close();
    const leaf = await device({ join, token: await tokenFor(['user:1/']) });
    await leaf.synced();
    expect([[...leaf.keys()], listed(leaf)]).toEqual([['user:1/name'], []]);
  });

  test('lists only the entered values of an insert, and removes its defaults too', async () => {
    const [{ join, tokenFor }, device] = [await cluster(), newDevice()];
    let leaf = await device();
    await collection(leaf, defineCollection('days', { text: '', mood: 0 })).insert({ id: 'a', mood: 4 });
    await leaf.close();
    leaf = await device({ join, token: await tokenFor(['user:1/']) });
    await leaf.synced();
    expect([...leaf.keys(), ...listed(leaf)]).toEqual([
      ['days/a', 'a'],
      ['days/a', 4],
    ]);
  });

  test('sends what it wrote before sign-in where the token allows it, and lists the rest until dismissed', async () => {
    const [{ member, join, tokenFor }, device] = [await cluster(), newDevice()];
    let leaf = await device();
    await leaf.counter('user:1/n').add(2);
    await leaf.batch(() => {
      leaf.register('user:1/half').set('of a batch');
      leaf.map('other').set('title', 'kept');
      leaf.set('tags').add('x');
      leaf.flag('done').enable();
      leaf.counter('n').add(-3);
    });
    await leaf.close();
    const options = { join, token: await tokenFor(['user:1/']) };
    leaf = await device(options);
    await leaf.synced();
    // A batch is whole or absent, so the member refuses the part that the token allows.
    await expect.poll(() => refusedWrites(leaf).get()).toMatchObject([{ key: 'user:1/half', value: 'of a batch' }]);
    for (const store of [leaf, member]) expect([...store.keys()]).toEqual(['user:1/n']);
    const common = { isDelete: false, isSum: false, isFinal: true, reason: 'NotPermitted' };
    const items = withheldWrites(leaf).get();
    expect(items).toMatchObject([
      { ...common, key: 'other', fields: ['title'], type: 'register', value: 'kept' },
      { ...common, key: 'tags', type: 'set', value: 'x' },
      { ...common, key: 'done', type: 'flag', value: true },
      { ...common, key: 'n', type: 'counter', value: -3 },
    ]);
    expect(withheldWrites(leaf).get()).toBe(items);
    await expect(withheldWrites(leaf).dismiss('x')).rejects.toMatchObject({ code: 'InvalidOption' });
    await withheldWrites(leaf).dismiss(items[0]?.id as string);
    await leaf.close();
    expect(withheldWrites(await device(options)).get()).toEqual(items.slice(1));
  });

  test('loses a prefix offline, lists only its unsent writes there, and syncs the rest', async () => {
    const device = newDevice();
    const { tokenFor, where, ...first } = await cluster();
    let { member, join } = first;
    const [wide, narrow] = [await tokenFor(['user:1/', 'team:7/']), await tokenFor(['user:1/'])];
    let leaf = await device({ join, token: wide });
    await member.register('team:7/a').set('theirs');
    await leaf.register('team:7/b').set('sent');
    await leaf.synced();
    await leaf.close();
    await member.close();
    leaf = await device({ token: wide });
    await leaf.register('team:7/a').set('unsent');
    await leaf.register('user:1/a').set('mine');
    await leaf.close();

    leaf = await device({ token: narrow });
    expect([[...leaf.keys()], listed(leaf)]).toEqual([['user:1/a'], [['team:7/a', 'unsent']]]);
    ({ member, join } = await cluster(where));
    leaf.join(join[0] as string);
    await leaf.synced();
    expect([member.register('user:1/a').get(), member.register('team:7/a').get()]).toEqual(['mine', 'theirs']);
    await eventually(() => expect(leaf.status()).toMatchObject({ sync: 'in sync', leaf: { onlyHere: 0 } }));
    await eventually(() => expect(member.status().hasResidue).toBe(false));
    expect(withheldWrites(leaf).get()).toMatchObject([{ key: 'team:7/a', isFinal: true }]);
    await leaf.close();

    leaf = await device({ join, token: wide });
    await leaf.synced();
    expect([leaf.register('team:7/a').get(), leaf.register('team:7/b').get()]).toEqual(['theirs', 'sent']);
  });

  test('shows the value of the members after sync when its token has become read-only', async () => {
    const [{ member, join, tokenFor, where }, device] = [await cluster(), newDevice()];
    await member.register('a').set('theirs');
    const token = await tokenFor(['']);
    let leaf = await device({ join, token });
    await leaf.synced();
    await leaf.close();
    await member.close();
    leaf = await device({ token });
    await leaf.register('a').set('unsent');
    await leaf.close();
    const again = await cluster(where);
    leaf = await device({ join: again.join, token: await again.tokenFor([''], 'read') });
    await leaf.synced();
    expect([leaf.register('a').get(), listed(leaf)]).toEqual(['theirs', [['a', 'unsent']]]);
    await eventually(() =>
      expect([viewOf(leaf).register('a').get(), sourceOf(leaf).isSettled]).toEqual(['theirs', true]),
    );
  });

  test('refuses interests that the token does not cover', async () => {
    const token = await (await cluster()).tokenFor(['user:1/']);
    await expect(newDevice()({ token, interests: ['team:7/'] })).rejects.toMatchObject({ code: 'NotPermitted' });
  });
});

test('every tab loses the data, sees the withheld writes and can dismiss them', async () => {
  const [{ tokenFor }, device] = [await cluster(), inPage()];
  const tabs = [await device(), await device()];
  const follower = tabs[1] as Store;
  await follower.register('team:7/a').set('unsent');
  const views = tabs.map(viewOf);
  const lengths: number[] = [];
  later(withheldWrites(tabs[0] as Store).subscribe((items) => lengths.push(items.length)));
  tabs.push(await device({ token: await tokenFor(['user:1/']) }));
  await eventually(() => expect(tabs.map(listed)).toEqual(tabs.map(() => [['team:7/a', 'unsent']])));
  expect(tabs.map((tab) => [...tab.keys()])).toEqual([[], [], []]);
  await eventually(() =>
    expect([views.map((view) => view.register('team:7/a').get()), lengths]).toEqual([
      [undefined, undefined],
      [0, 1],
    ]),
  );
  await withheldWrites(follower).dismiss(withheldWrites(follower).get()[0]?.id as string);
  expect(listed(follower)).toEqual([]);
  await eventually(() => expect(lengths).toEqual([0, 1, 0]));
});

test('writes beyond the length of the list appear as others are dismissed', async () => {
  const [{ tokenFor }, device] = [await cluster(), inNode()];
  let leaf = await device();
  await leaf.batch(() => {
    for (let i = 0; i <= WITHHELD_LISTED_MAX; i++) leaf.set('s').add(i);
  });
  await leaf.close();
  leaf = await device({ token: await tokenFor(['user:1/']) });
  const { get, dismiss } = withheldWrites(leaf);
  expect(get()).toHaveLength(WITHHELD_LISTED_MAX);
  await dismiss(get()[0]?.id as string);
  expect(get().at(-1)?.value).toBe(WITHHELD_LISTED_MAX);
});
