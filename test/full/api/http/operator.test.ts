/** The routes behind the console's Health and Devices pages, on real nodes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { Client, type Finding, type LeafPage } from '../../../../src/api/client/index.ts';
import { createApi } from '../../../../src/api/http/api.ts';
import { OWNER } from '../../../../src/api/http/server/callers.ts';
import { Downloads } from '../../../../src/api/http/downloads.ts';
import { setRunningNode } from '../../../../src/api/types/running-node.ts';
import { generateKey, open, type Store } from '../../../../src/index.ts';

const dir = mkdtempSync(join(tmpdir(), 'hearsay-operator-'));
let store: Store;
let client: Client;

beforeAll(async () => {
  store = await open({ dir, name: 'ann', key: generateKey(), listen: { port: 0 }, alone: true });
  client = new Client(store.address ?? '');
});

afterAll(async () => {
  await store.close();
  rmSync(dir, { recursive: true });
});

const linkOf = (link: number) =>
  ({
    link,
    state: 'equal',
    node: link.toString(16).padStart(32, '0'),
    name: `Leaf ${link}`,
    role: 'leaf',
    eventsToSend: 0,
    eventsToReceive: 0,
    bytesSent: 0,
    bytesReceived: 0,
    clockSkewMs: 5_000,
  }) as const;
const CROWD = Array.from({ length: 5_000 }, (_, i) => linkOf(i + 1));

/** Returns an API whose store reports 5,000 leaves. */
function crowdedApi<Json>(): (url: string) => Promise<Json> {
  const crowded = { tokens: () => [], status: () => ({ ...store.status(), links: CROWD }) } as unknown as Store;
  const arrival = { sinceMs: 1, address: '127.0.0.1:1', grant: null };
  setRunningNode(crowded, { links: () => CROWD, arrivalOf: () => arrival, isRevoked: () => false });
  const api = createApi(crowded);
  return async (url) => ((await api.ask({ url })).answer as { json: Json }).json;
}

describe('GET /v1/doctor', () => {
  test('reports the node and its disk', async () => {
    const { items, omitted } = await client.doctor();
    expect(items.map(({ check }) => check)).toEqual(['open files', 'directory', 'node', 'clocks', 'members']);
    expect(items[1]?.text).toMatch(/^The disk has .* free of /);
    expect(items[2]).toMatchObject({ state: 'good', text: expect.stringMatching(/^ann .* runs as a member/) });
    expect(omitted).toBe(0);
  });

  test('lists 50 findings of one check and counts the rest', async () => {
    const { items, omitted } = await crowdedApi<{ items: Finding[]; omitted: number }>()('/v1/doctor');
    expect(items.filter(({ check }) => check === 'clocks')).toHaveLength(50);
    expect(items.find(({ check }) => check === 'clocks')).toMatchObject({ state: 'bad' });
    expect(omitted).toBe(4_950);
  });
});

describe('GET /v1/leaves', () => {
  test('names the token or user of each leaf, until it disconnects', async () => {
    const listed = await client.createToken({ name: 'kiosk', mode: 'read', prefixes: ['menu/'] });
    const issued = await client.issueToken({ user: 'u1', write: ['u1/'] });
    const beforeMs = Date.now();
    const options = { storage: 'memory', role: 'leaf', join: [store.address ?? ''] } as const;
    await using one = await open({ ...options, name: 'one', token: listed.token });
    await using two = await open({ ...options, name: 'two', token: issued.token });
    await vi.waitFor(async () => expect((await client.leaves()).total).toBe(2), 10_000);
    const [first] = (await client.leaves({ search: 'KIOSK' })).items;
    expect(first).toMatchObject({ name: one.status().name, address: expect.stringContaining('127.0.0.1') });
    expect(first?.token).toEqual({
      id: listed.id,
      name: 'kiosk',
      user: null,
      mode: 'read',
      prefixes: ['menu/'],
      writable: [],
    });
    expect(first?.sinceMs).toBeGreaterThanOrEqual(beforeMs);
    expect((await client.leaves({ search: 'u1/' })).items).toMatchObject([{ name: 'two', token: { user: 'u1' } }]);
    await two.close();
    await vi.waitFor(async () => expect((await client.leaves()).items).toMatchObject([{ name: 'one' }]), 10_000);
  });

  test('pages through 5,000 leaves and searches all of them', async () => {
    const ask = crowdedApi<LeafPage>();
    const seen: number[] = [];
    for (let after: string | null = '0'; after !== null; ) {
      const page: LeafPage = await ask(`/v1/leaves?limit=1000&after=${after}`);
      expect(page.total).toBe(5_000);
      seen.push(...page.items.map(({ link }) => link));
      after = page.next;
    }
    expect(seen).toEqual(CROWD.map(({ link }) => link));
    expect(await ask('/v1/leaves?search=leaf%204999')).toMatchObject({
      items: [{ link: 4_999 }],
      next: null,
      total: 1,
    });
    expect(await ask('/v1/leaves?after=x')).toMatchObject({ code: 'InvalidRequest' });
  });
});

describe('backup tickets', () => {
  test('a ticket works once', async () => {
    const url = await client.backupUrl();
    const response = await fetch(url);
    expect(response.headers.get('content-disposition')).toMatch(/^attachment; filename="hearsay-[\w-]+\.backup"$/);
    expect((await response.arrayBuffer()).byteLength).toBeGreaterThan(0);
    expect(await (await fetch(url)).json()).toMatchObject({ code: 'TokenRefused' });
  });

  test('revoking a token ends its tickets', async () => {
    const { token, id } = await client.createToken({ name: 'operator', mode: 'admin' });
    const url = await new Client(client.url, { token }).backupUrl();
    await client.revokeToken(id);
    expect(await (await fetch(url)).json()).toMatchObject({ code: 'TokenRefused' });
  });

  test('a backup that fails midway is a failed download', async () => {
    const backup = vi.spyOn(store, 'backup').mockImplementationOnce(async function* () {
      yield new Uint8Array(2 ** 21);
      throw new Error('The disk failed.');
    });
    await expect(fetch(await client.backupUrl()).then((response) => response.arrayBuffer())).rejects.toThrow();
    expect(backup).toHaveBeenCalledOnce();
  });

  test('tickets expire, and tickets and downloads are limited', async () => {
    let nowMs = 0;
    const downloads = new Downloads(
      () => false,
      () => nowMs,
    );
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield Uint8Array.of(1);
    }
    const create = (): string => downloads.createTicket(OWNER).ticket;
    const start = (ticket = create()) => downloads.start(ticket, () => false, chunks);
    const old = create();
    nowMs = 60_000;
    await expect(start(old).next()).rejects.toMatchObject({ code: 'TokenRefused' });
    const [dropped, ...kept] = Array.from({ length: 101 }, create);
    await expect(start(dropped).next()).rejects.toMatchObject({ code: 'TokenRefused' });
    const running = kept.slice(0, 4).map((ticket) => start(ticket));
    for (const download of running) await download.next();
    await expect(start(kept[4]).next()).rejects.toMatchObject({ code: 'Overloaded' });
    await running[0]?.return(undefined);
    expect((await start(kept[4]).next()).value).toEqual(Uint8Array.of(1));
  });
});
