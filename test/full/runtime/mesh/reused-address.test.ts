/** Without a cluster key, the port of a member that is down may go to another store. */
import { expect, test } from 'vitest';
import type { OpenOptions, Store } from '../../../../src/index.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();
afterEachTidy();

const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;
const keysOf = (store: Store): string[] => [...store.keys()];
const isRefusing = (store: Store): boolean =>
  store.status().peers.targets.some(({ refusal }) => refusal?.includes('An unrelated store answers') === true);

/** A store that has written `key`, if one is given, before it listens. */
async function storeWith(key: string | null, options: OpenOptions = {}): Promise<Store> {
  const dir = temporaryDir();
  const first = await openStore({ dir });
  if (key !== null) await first.register(key).set(1);
  await first.close();
  return openStore({ dir, listen: { port: 0 }, ...options });
}

/** Two members, one of which has stopped. `isJoin`: the survivor was told to join that one, not the other way round. */
async function survivorOfTwo(isJoin: boolean) {
  const gone = await storeWith('gone');
  const options = { dir: temporaryDir(), listen: { port: 0 }, join: isJoin ? [urlOf(gone)] : [] };
  const survivor = await openStore(options);
  if (!isJoin) gone.join(urlOf(survivor));
  await until(() => keysOf(survivor).length === 1);
  await until(() => survivor.status().members.filter(({ addresses }) => addresses.length > 0).length === 2);
  const listen = { port: gone.port as number };
  await gone.close();
  return { survivor, options, listen };
}

test.each([
  { key: 'other', isJoin: false, isRestarted: false },
  { key: null, isJoin: false, isRestarted: false },
  { key: 'other', isJoin: true, isRestarted: false },
  { key: 'other', isJoin: true, isRestarted: true },
])('an unrelated store is not merged, and keeps its own cluster: %j', async ({ key, isJoin, isRestarted }) => {
  const { options, listen, ...first } = await survivorOfTwo(isJoin);
  if (isRestarted) await first.survivor.close();
  const other = await storeWith(key, { listen });
  const survivor = isRestarted ? await openStore(options) : first.survivor;
  await until(() => isRefusing(survivor) || keysOf(other).includes('gone'));
  expect(keysOf(other)).toEqual(key === null ? [] : [key]);
  expect(keysOf(survivor)).toEqual(['gone']);
  expect(other.status().cluster).not.toBe(survivor.status().cluster);
  expect(survivor.status().members).toHaveLength(2);
});

test('a store that was refused at the address of a member can join by itself', async () => {
  const { survivor, listen } = await survivorOfTwo(false);
  const other = await storeWith('other', { listen });
  await until(() => isRefusing(survivor));
  other.join(urlOf(survivor));
  await until(() => keysOf(survivor).length === 2 && keysOf(other).length === 2);
  expect(other.status().cluster).toBe(survivor.status().cluster);
});

test('a member that is told to join a store with keys of its own brings it into the cluster', async () => {
  const { survivor } = await survivorOfTwo(false);
  const other = await storeWith('other');
  survivor.join(urlOf(other));
  await until(() => keysOf(survivor).length === 2 && keysOf(other).length === 2);
  expect(other.status().cluster).toBe(survivor.status().cluster);
});

test('an empty store at an address to join replaces the member that was wiped', async () => {
  const { survivor, listen } = await survivorOfTwo(true);
  const wiped = await storeWith(null, { listen });
  await until(() => keysOf(wiped).length === 1);
  expect(wiped.status().cluster).toBe(survivor.status().cluster);
});
