/** This leaf, with a member of the previous release. */
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import * as collections from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { History } from '../../../../src/core/sync/upload/history.ts';
import { generateKey, type KeyStatus, type open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const FIELDS = { title: z.string(), state: z.string().default('open') };
const tasksOf = ({ defineCollection }: typeof collections) => defineCollection('tasks', FIELDS, { isOrdered: true });

function overflowHistory(leaf: Store): void {
  const spy = vi.spyOn(History.prototype, 'byteCount', 'get').mockReturnValue(2 ** 30);
  for (const value of [1, 2]) void leaf.register('filler').set(value);
  spy.mockRestore();
}

describe.skipIf(!hasRelease(PREVIOUS))(`a member of ${PREVIOUS}`, () => {
  let released: typeof collections & { open: typeof open };
  beforeAll(async () => {
    released = await buildRelease(PREVIOUS).load('hearsay', 'hearsay/collections');
  }, 180_000);

  async function setUp(validate: OpenOptions['validate']): Promise<{ member: Store; leaf: Store }> {
    const listen = { port: 0, host: '127.0.0.1' };
    const member = await released.open({ storage: 'memory', listen, discovery: 'none', validate });
    later(() => member.close());
    const leaf = await openStore({
      storage: 'memory',
      role: 'leaf',
      appVersion: 2,
      join: [member.address as string],
    });
    await leaf.register('value').set(0);
    await leaf.synced();
    return { member, leaf };
  }

  test.each([true, false])('accepts an insert with defaults (with the history: %s)', async (hasHistory) => {
    const tasks = tasksOf(released);
    const { member, leaf } = await setUp(released.rowRules(tasks, { insert: () => true }));
    for (const id of 'ba') void collections.collection(leaf, tasksOf(collections)).insert({ id, title: id });
    const written = leaf.map('tasks/a').toObject();
    if (!hasHistory) overflowHistory(leaf);
    await leaf.synced();
    expect(member.map('tasks/a').toObject()).toEqual({ ...written, state: 'open' });
    expect(refusedWrites(leaf).get()).toEqual([]);
  });

  test('takes part in a key rotation, and so does a leaf of its release', async () => {
    const key = generateKey().text();
    const member = await openStore({ dir: temporaryDir(), key, listen: { port: 0 } });
    const peers = [member.address as string];
    const post = async (step: string, body = {}): Promise<KeyStatus> => {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
      return (await (await fetch(`${member.address}/v1/cluster-key/${step}`, request)).json()) as KeyStatus;
    };
    const old = await released.open({ dir: temporaryDir(), key, join: peers });
    later(() => old.close());
    const token = await member.createToken({ name: 'till', mode: 'write' });
    const leaf = await released.open({ dir: temporaryDir(), role: 'leaf', token, join: peers });
    later(() => leaf.close());
    await old.register('a').set(1);
    await until(() => leaf.has('a') && member.status().members.filter(({ status }) => status === 'up').length >= 2);
    expect(await post('rotate')).toMatchObject({ phase: 'switched', members: [{ problem: null }, { problem: null }] });
    await eventually(async () => expect(await post('retire')).toMatchObject({ phase: 'single' }));
    await leaf.register('c').set(1);
    await until(() => member.has('c') && old.has('c'));
  });

  test('refuses the undo that restores a refused value, without the history', async () => {
    const { member, leaf } = await setUp(({ newValue }) => newValue !== 'bad');
    const [value, { undo }] = [leaf.register('value'), undoHistory(leaf, { groupMs: 0 })];
    void [leaf.batch(() => [leaf.register('mark').set('bad'), value.set(1)]), value.set(2), undo()];
    overflowHistory(leaf);
    await leaf.synced();
    expect(member.register('value').get()).toBe(0);
  });
});
