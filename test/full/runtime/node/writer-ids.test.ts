/** Leaves that close hand back their writer id, so that many visits add one actor. test/quick/core/replica has the rules. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { open as openPage } from '../../../../src/browser/index.ts';
import { generateKey, issueToken, open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, temporaryDir, until } from '../../../support/stores.ts';

vi.stubGlobal('WebSocket', WebSocket);
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

const key = generateKey();
const VISITS = 6;
/** The actors of a space after the first visit: the leaf's, and that of the member, which has noted the leaf's user. */
const LATER_ACTORS = Array(VISITS - 1).fill(2);

type Device = (options: OpenOptions) => Promise<Store>;

let pageCount = 0;
const DEVICES: Readonly<Record<string, () => Device>> = {
  'a leaf in memory': () => (options) => open({ storage: 'memory', role: 'leaf', ...options }),
  'a leaf on disk': () => {
    const dir = temporaryDir();
    return (options) => open({ dir, role: 'leaf', ...options });
  },
  'a page in memory': () => (options) => openPage({ storage: 'memory', ...options }),
  'a page with IndexedDB': () => {
    const name = `visitor ${++pageCount}`;
    return (options) => openPage({ name, ...options });
  },
};

/** Adds 1 to a counter in each visit. Returns the number of actors that each visit ended with. */
async function visit(device: Device, options: OpenOptions): Promise<number[]> {
  const actors: number[] = [];
  for (let count = 0; count < VISITS; count++) {
    await using leaf = await device(options);
    await leaf.synced();
    leaf.counter('visits').add(1);
    await leaf.synced();
    actors.push(leaf.status().actors);
  }
  return actors;
}

describe.each(Object.entries(DEVICES))('%s', (_, newDevice) => {
  test('adds one actor in all its visits', async () => {
    const member = await openMember({ key, alone: true });
    const token = await member.createToken({ name: 'page', mode: 'write' });
    expect(await visit(newDevice(), { token, join: [member.address as string] })).toEqual(Array(VISITS).fill(2));
    expect(member.counter('visits').get()).toBe(VISITS);
  });

  test('adds one actor to a space in all its visits', async () => {
    const stores = await openCluster(2, { key, copies: 1, limits: { idleMs: 60_000 } });
    const [holder] = holdersOf(stores, 'team').holders as [Store];
    const token = issueToken(key, { user: 'ann', spaces: [{ name: 'team', mode: 'write' }] });
    const actors = await visit(newDevice(), { token, space: 'team', join: [holder.address as string] });
    expect(actors.slice(1)).toEqual(LATER_ACTORS);
    await using team = await holder.space('team');
    expect(team.counter('visits').get()).toBe(VISITS);
  });
});

test('a leaf hands back its writer id while other writes keep arriving', async () => {
  const member = await openMember({ key, alone: true, pace: { roundDelayMs: 1 } });
  const token = await member.createToken({ name: 'page', mode: 'write' });
  let isOver = false;
  const writing = (async () => {
    for (let n = 0; !isOver; n++) await member.register('busy').set(n);
  })();
  const device = (DEVICES['a leaf on disk'] as () => Device)();
  const actors = await visit(device, { token, join: [member.address as string] }).finally(() => (isOver = true));
  await writing;
  expect(actors).toEqual(Array(VISITS).fill(2));
});

test('a space that was unloaded between two visits still has the writer id', async () => {
  const [member] = (await openCluster(1, { key, copies: 1, limits: { idleMs: 20 } })) as [Store];
  const token = issueToken(key, { user: 'ann', spaces: [{ name: 'team', mode: 'write' }] });
  const device: Device = async (options) => {
    await until(() => member.spaces.placement().local.loaded === 0);
    return open({ storage: 'memory', role: 'leaf', ...options });
  };
  const actors = await visit(device, { token, space: 'team', join: [member.address as string] });
  expect(actors.slice(1)).toEqual(LATER_ACTORS);
});
