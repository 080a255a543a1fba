/** Cursors and session tokens in a store that has seen thousands of writer runs. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { restore, type Store } from '../../../../src/index.ts';
import { encodeSession } from '../../../../src/core/quorum/session.ts';
import { toBase64Url } from '../../../../src/platform/system/base64.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, openStore, QUICK, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const MEMBER = { listen: { port: 0 }, pace: QUICK };

/** Opens a member with the keys `k/old` and `k/new`, whose clock has 5,000 more actors. */
async function aged(dir = temporaryDir()): Promise<Store> {
  const store = await openStore({ dir, ...MEMBER });
  const closing = vi.spyOn(Engine.prototype, 'closeBatch');
  await store.register('k/old').set(0);
  const engine = closing.mock.contexts.at(-1) as Engine;
  closing.mockRestore();
  const clock = new Clock();
  for (let i = 0; i < 5_000; i++) clock.add(`r${String(i).padStart(7, '0')}` as Actor, 1, 3);
  engine.complete(clock);
  await store.register('k/new').set(0);
  return store;
}

async function joined(to: Store, role: 'member' | 'leaf'): Promise<Store> {
  const options = role === 'leaf' ? { role, interests: ['k/'], pace: QUICK } : MEMBER;
  const store = await openStore({ storage: 'memory', join: [to.address as string], ...options });
  await store.synced();
  return store;
}

function cursorOf(store: Store): string {
  const watch = store.watch('k/');
  watch.end();
  return watch.clock;
}

/** Returns the items that a resumed watch yields before the change to `k/new`. */
async function repeatedAt(store: Store, since: string): Promise<unknown[]> {
  const items: unknown[] = [];
  for await (const item of store.watch('k/', { since })) {
    if ('key' in item && item.key === 'k/new') break;
    items.push(item);
  }
  return items;
}

const tokenOf = async (store: Store): Promise<string> => (await store.session()).token();

describe('a store with thousands of actors', () => {
  test('issues small cursors and tokens that work on every member and leaf', async () => {
    const a = await aged();
    const stores = [a, await joined(a, 'member'), await joined(a, 'leaf')];
    const cursors = stores.map(cursorOf);
    await a.register('k/new').set(1);
    const tokens = await Promise.all(stores.map(tokenOf));
    for (const text of [...cursors, ...tokens]) expect(text.length).toBeLessThan(200);
    for (const store of stores) {
      for (const token of tokens) await store.session({ token });
      expect(store.register('k/new').get()).toBe(1);
      for (const since of cursors) expect(await repeatedAt(store, since)).toEqual([]);
    }
  });

  test('resumes a watch over HTTP', async () => {
    const a = await aged();
    const since = cursorOf(a);
    await a.register('k/new').set(1);
    for await (const item of new Client(a.address as string).watch('k/', { since })) {
      expect(item).toMatchObject({ key: 'k/new', value: 1 });
      expect(item.clock?.length).toBeLessThan(200);
      break;
    }
  });

  test('resumes from a cursor that lists the whole clock', async () => {
    const a = await aged();
    const { clock } = await a.inspect().clock();
    expect(clock.length).toBeGreaterThan(50_000);
    await a.register('k/new').set(1);
    expect(await repeatedAt(a, clock)).toEqual([]);
  });

  test('accepts and issues tokens after a restart with its peer down, but not partial ones', async () => {
    const dir = temporaryDir();
    const a = await aged(dir);
    const b = await joined(a, 'member');
    await a.synced();
    const [token, since, { cluster }] = [await tokenOf(a), cursorOf(a), a.status()];
    await b.close();
    await a.close();
    expect(await findingsInDir(dir)).toEqual([]);
    const again = await openStore({ dir, ...MEMBER });
    await again.session({ token });
    await again.register('k/new').set(1);
    expect((await tokenOf(again)).length).toBeLessThan(200);
    expect(await repeatedAt(again, since)).toEqual([]);
    const partial = toBase64Url(encodeSession(new Clock(), cluster as string));
    await expect(again.session({ token: partial, timeoutMs: 20 })).rejects.toMatchObject({ code: 'Timeout' });
  });

  test('keeps its cursors and tokens through a backup', async () => {
    const a = await aged();
    const [token, since] = [await tokenOf(a), cursorOf(a)];
    await a.register('k/new').set(1);
    const [file, dir] = [join(temporaryDir(), 'backup'), temporaryDir()];
    await writeFile(file, a.backup());
    await restore({ dir, files: [file] });
    const restored = await openStore({ dir, pace: QUICK });
    await restored.session({ token });
    expect(await repeatedAt(restored, since)).toEqual([]);
  });
});
