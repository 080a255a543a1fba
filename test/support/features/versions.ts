/** A member with the rules of an app's newest version, a device that stays online, and one that can be cut off. */
import { expect } from 'vitest';
import { refusedActions } from '../../../src/app/accounts/index.ts';
import { collection, type Definition, rowRules, schemaRule } from '../../../src/app/collections/index.ts';
import { live } from '../../../src/app/live/index.ts';
import { generateKey, issueToken, type Store } from '../../../src/index.ts';
import { eventually } from '../eventually.ts';
import { openLeaf, openProxied } from './files.ts';

const yes = (): true => true;

/** What the view shows of the collection `jobs`. A query would also remove leftovers, which tests look for. */
const jobsIn = (store: Store): unknown => Array.from(store.keys('jobs/'), (key) => live(store.map(key)).get());

export async function openVersions(...validated: Definition[]) {
  const key = generateKey();
  let isLocked = false;
  const update = (): true | string => !isLocked || 'Locked.';
  const validate = validated.flatMap((each) => [
    schemaRule(each),
    rowRules(each, { insert: yes, update, delete: yes }),
  ]);
  const { member, proxy } = await openProxied({
    key,
    ...(validate.length > 0 && { validate }),
  });
  const as = (user: string) => ({ token: issueToken(key, { user, write: [''] }) });
  const online = await openLeaf(`ws://127.0.0.1:${member.port}`, as('ann'));
  const away = await openLeaf(proxy.url, as('bob'));
  const reconnect = async (leaves = [online, away]): Promise<void> => {
    proxy.mend();
    for (const store of leaves) await store.synced();
    for (const store of leaves) await eventually(() => expect(jobsIn(store)).toEqual(jobsIn(member)));
  };
  const disconnect = async (): Promise<void> => {
    await reconnect();
    proxy.cut();
  };
  const lock = (): void => void (isLocked = true);
  return { member, online, away, as, disconnect, reconnect, lock };
}

export const expectRows = (store: Store, definition: Definition, rows: readonly object[]) =>
  eventually(() => expect(collection(store, definition).query().get()).toEqual(rows));

/** Waits until exactly these values are handed back. */
export const expectRefused = (store: Store, definition: Definition, values: readonly object[]) =>
  eventually(() => {
    const actions = refusedActions(store, [definition]).get();
    expect(actions.map(({ rows }) => rows[0]?.values)).toEqual(values);
  });
