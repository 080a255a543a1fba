/**
 * Measures the store in a real browser, against hand-written IndexedDB code: writing, opening, the first sync, the
 * latency of a keystroke between pages, and reconnecting after a month.
 *
 * A node in its own process serves the pages and syncs with them. Each measurement has a new tab, and its data is
 * generated before the timer starts. Functions that run in a page are marked. They cannot see this file's scope, only
 * what `prepare` has left in the page.
 */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import type { BrowserContext, Page } from 'playwright-core';
import { WebSocketServer } from 'ws';
import type { OpenOptions, Store } from '../../src/index.ts';
import { findWholeBrowser, Profile } from '../../test/support/browser/browser.ts';
import { USUAL } from '../harness/data.ts';
import { Child, type Effort, type Group, inTurns, median, type Row, withDirectory } from '../harness/harness.ts';
import { fill, overwrite, PEER, removeForGood, start, synced, usage, watchSockets } from '../harness/peer.ts';

/** The number of writes that are awaited together, or that the hand-written page puts in one transaction. */
const AWAITED = 100;
/** The transaction size of the hand-written page for a large store. It equals the batch size of our nodes. */
const BATCH = 1_000;
const PREFIX = 'list:';

export const pages: Group = { name: 'pages', run };

async function* run(effort: Effort): AsyncGenerator<Row> {
  const command = findWholeBrowser();
  if (command === undefined) {
    process.stderr.write('pages: not measured, there is no Chromium here. CHROMIUM may name one.\n');
    return;
  }
  yield* await withDirectory(async (dir) => {
    writeFileSync(`${dir}/index.html`, '<!doctype html><title>x</title><script type=module src=app.js></script>');
    writeFileSync(`${dir}/app.js`, "import * as all from '/hearsay/index.js'; window.hearsay = all;");
    const node = new Child(PEER);
    const [profile, other] = [new Profile(command), new Profile(command)];
    try {
      const origin = await node.call(start, { dir: `${dir}/store`, serve: dir });
      const site: Site = { node, origin, context: await profile.start() };
      return [
        ...(await writing(site, effort)),
        ...(await large(site, effort)),
        ...(await keystrokes(site, () => other.start(), effort)),
      ];
    } finally {
      await Promise.all([node.end(), profile.end(), other.end()]);
    }
  });
}

interface Site {
  readonly node: Child;
  readonly origin: string;
  readonly context: BrowserContext;
}

/** A tab for one measurement. */
async function inTab<Result>(site: Site, measure: (page: Page) => Promise<Result>): Promise<Result> {
  const page = await site.context.newPage();
  try {
    await page.goto(site.origin);
    await page.waitForFunction(() => 'hearsay' in window);
    return await measure(page);
  } finally {
    await page.close();
  }
}

// ---------------------------------------------------------------- what runs in a page

/** A function cannot be passed to a page. */
type PlainOptions = Omit<OpenOptions, 'token' | 'authorize' | 'oidc'>;
declare const hearsay: { open(options: OpenOptions): Promise<Store> };
declare let store: Store;
declare let records: readonly (readonly [string, Uint8Array<ArrayBuffer>])[];
declare let database: IDBDatabase;
declare let seen: Promise<number[]>;

/** In a page: generates the data, and opens a database for the hand-written code. */
async function prepare({
  name,
  count,
  valueBytes,
}: {
  name: string;
  count: number;
  valueBytes: number;
}): Promise<void> {
  const made = Array.from({ length: count }, () => [
    crypto.randomUUID().slice(0, 16),
    // Each value has its own buffer, because IndexedDB copies the whole buffer behind a view.
    crypto.getRandomValues(new Uint8Array(valueBytes)),
  ]);
  const request = indexedDB.open(`by hand: ${name}`);
  request.onupgradeneeded = () => request.result.createObjectStore('records');
  await new Promise((resolve) => (request.onsuccess = resolve));
  Object.assign(globalThis, { records: made, database: request.result });
}

/** In a page. */
async function writeAwaited({ name, width }: { name: string; width: number }): Promise<number> {
  const written = await hearsay.open({ name });
  const beginMs = performance.now();
  for (let from = 0; from < records.length; from += width) {
    await Promise.all(records.slice(from, from + width).map(([key, value]) => written.register(key).set(value)));
  }
  const ms = performance.now() - beginMs;
  await written.close();
  return ms;
}

/** In a page: the hand-written writer, with one transaction per `width` writes. */
async function putAwaited(width: number): Promise<number> {
  const beginMs = performance.now();
  for (let from = 0; from < records.length; from += width) {
    const transaction = database.transaction('records', 'readwrite', { durability: 'strict' });
    const table = transaction.objectStore('records');
    for (const [key, value] of records.slice(from, from + width)) table.put(value, key);
    await new Promise((resolve) => (transaction.oncomplete = resolve));
  }
  return performance.now() - beginMs;
}

/** In a page: the hand-written reader, which reads everything that `putAwaited` wrote, by key. */
async function readAll(): Promise<number> {
  const beginMs = performance.now();
  const table = database.transaction('records').objectStore('records');
  const [keys, values] = [table.getAllKeys(), table.getAll()];
  await new Promise((resolve) => (values.onsuccess = resolve));
  const all = new Map(keys.result.map((key, i) => [key, values.result[i] as Uint8Array]));
  if (all.size === 0) throw new Error('there is nothing');
  return performance.now() - beginMs;
}

/** In a page: waits until all of the node's data is stored locally. */
async function fetchAll(options: PlainOptions): Promise<number> {
  const beginMs = performance.now();
  store = await hearsay.open(options);
  await store.synced();
  await store.flush();
  return performance.now() - beginMs;
}

/** In a page. */
async function openAndRead({ name, key }: { name: string; key: string }): Promise<number> {
  const beginMs = performance.now();
  store = await hearsay.open({ name });
  const value = store.register(key).get();
  const ms = performance.now() - beginMs;
  if (value === undefined) throw new Error('the record that was fetched is not there');
  return ms;
}

interface Typing {
  readonly own: string;
  readonly other: string;
  readonly count: number;
  readonly isFirst: boolean;
}

/** In a page: answers each keystroke of the other page with its own, and records the latency of each. */
function answerKeystrokes({ own, other, count, isFirst }: Typing): void {
  const nowMs = (): number => performance.timeOrigin + performance.now();
  const watch = store.watch(other);
  seen = (async () => {
    const agesMs: number[] = [];
    for await (const item of watch) {
      const [number, atMs] = ('value' in item ? item.value : [-1, 0]) as [number, number];
      // The same state may be reported twice.
      if (number !== agesMs.length) continue;
      agesMs.push(nowMs() - atMs);
      if (agesMs.length < count || !isFirst) void store.register(own).set([agesMs.length - (isFirst ? 0 : 1), nowMs()]);
      if (agesMs.length === count) break;
    }
    return agesMs;
  })();
}

/**
 * In a page: the hand-written equivalent. It stores each keystroke in IndexedDB, and then sends it to other tabs or
 * through `url`.
 */
async function answerByHand({ own, count, isFirst, url }: Typing & { readonly url: string | null }): Promise<void> {
  const nowMs = (): number => performance.timeOrigin + performance.now();
  const channel = url === null ? new BroadcastChannel('by hand') : new WebSocket(url);
  if (channel instanceof WebSocket) await new Promise((resolve) => (channel.onopen = resolve));
  const type = async (): Promise<void> => {
    const atMs = nowMs();
    const transaction = database.transaction('records', 'readwrite', { durability: 'strict' });
    transaction.objectStore('records').put(atMs, own);
    await new Promise((resolve) => (transaction.oncomplete = resolve));
    if (channel instanceof WebSocket) channel.send(String(atMs));
    else channel.postMessage(String(atMs));
  };
  Object.assign(globalThis, { type });
  seen = new Promise((resolve) => {
    const agesMs: number[] = [];
    channel.onmessage = ({ data }: MessageEvent) => {
      agesMs.push(nowMs() - Number(data));
      if (agesMs.length < count || !isFirst) void type();
      if (agesMs.length === count) resolve(agesMs);
    };
  });
}

// ---------------------------------------------------------------- writing

async function writing(site: Site, { isQuick, rounds }: Effort): Promise<Row[]> {
  const count = isQuick ? 1_000 : 10_000;
  let round = 0;
  const measured = (measure: (page: Page, name: string) => Promise<number>) => () =>
    inTab(site, async (page) => {
      const name = `written ${++round}`;
      await page.evaluate(prepare, { name, count, valueBytes: USUAL.valueBytes });
      return { ms: await measure(page, name) };
    });
  const { ours, byHand } = await inTurns(rounds, {
    ours: measured((page, name) => page.evaluate(writeAwaited, { name, width: AWAITED })),
    byHand: measured((page) => page.evaluate(putAwaited, AWAITED)),
  });
  return [
    {
      name: `page: ${count} writes, ${AWAITED} awaited at a time`,
      unit: 'ms',
      ours: ours['ms'] ?? Number.NaN,
      reference: { name: 'IndexedDB by hand', value: byHand['ms'] ?? Number.NaN },
      limit: { atMost: 3 },
    },
  ];
}

// ---------------------------------------------------------------- a large store

async function large(site: Site, { isQuick, rounds }: Effort): Promise<Row[]> {
  const count = isQuick ? 10_000 : 100_000;
  const keys = await site.node.call(fill, count, USUAL, PREFIX);
  const [key = ''] = keys;
  const made = { name: 'large', count, valueBytes: USUAL.valueBytes };
  const putMs = await inTab(site, async (page) => {
    await page.evaluate(prepare, made);
    return page.evaluate(putAwaited, BATCH);
  });
  let round = 0;
  const options = (): PlainOptions => ({ name: `fetched ${round}`, join: [site.origin], interests: [PREFIX] });
  const times = await inTurns(rounds, {
    ours: async () => {
      round++;
      const fetchMs = await inTab(site, (page) => page.evaluate(fetchAll, options()));
      const openMs = await inTab(site, (page) => page.evaluate(openAndRead, { name: `fetched ${round}`, key }));
      return { fetchMs, openMs };
    },
    byHand: () =>
      inTab(site, async (page) => {
        await page.evaluate(prepare, { ...made, count: 0 });
        return { openMs: await page.evaluate(readAll) };
      }),
  });
  const row = (name: string, ours: number | undefined): Row => ({ name, unit: 'ms', ours: ours ?? Number.NaN });
  return [
    { ...row(`page: opening to the first read, ${count} records`, times.ours['openMs']), limit: { atMost: 1_000 } },
    row(`page by hand: reading ${count} records from IndexedDB`, times.byHand['openMs']),
    { ...row(`page: fetch of ${count} records, until they are kept`, times.ours['fetchMs']), limit: { atMost: 4_000 } },
    row(`page by hand: putting ${count} records into IndexedDB`, putMs),
    ...(await backAfterAMonth(site, options(), keys)),
  ];
}

/** The bytes that a page receives after it was closed while the node kept writing. */
async function backAfterAMonth(site: Site, options: PlainOptions, keys: readonly string[]): Promise<Row[]> {
  const { node } = site;
  const some = keys.length / 100;
  // Use another order than that of the writes, because consecutive dots would encode more compactly.
  const mixed = keys.toSorted((a, b) => (a.slice(-6) < b.slice(-6) ? -1 : 1));
  await node.call(watchSockets);
  const back = async (): Promise<number> => {
    const { socketBytes: before } = await node.call(usage);
    return inTab(site, async (page) => {
      await page.evaluate(fetchAll, options);
      await node.call(synced);
      const { socketBytes } = await node.call(usage);
      await page.evaluate(() => store.close());
      return socketBytes - before;
    });
  };
  const unchanged = await back();
  await node.call(removeForGood, mixed.slice(0, some));
  const removed = await back();
  await node.call(overwrite, mixed.slice(some, 2 * some), USUAL);
  const changed = await back();
  await node.call(removeForGood, mixed.slice(2 * some, 3 * some));
  const removedAfter = await back();
  return [
    { name: 'page: back after a month, nothing has changed', unit: 'bytes', ours: unchanged },
    {
      name: `page: back after a month, ${some} of ${keys.length} changed`,
      unit: 'bytes',
      ours: changed,
      reference: { name: 'keys and values', value: some * (USUAL.keyBytes + USUAL.valueBytes) },
      limit: { atMost: 1.35 },
    },
    {
      name: `page: back after a month, ${some} of ${keys.length} deleted`,
      unit: 'bytes',
      ours: removed,
      reference: { name: 'deletes', value: some },
      limit: { atMost: 2 },
    },
    {
      name: `page: the same, when ${2 * some} were gone before`,
      unit: 'bytes',
      ours: removedAfter,
      reference: { name: 'deletes', value: some },
    },
  ];
}

// ---------------------------------------------------------------- keystrokes

async function keystrokes(site: Site, startOther: () => Promise<BrowserContext>, effort: Effort): Promise<Row[]> {
  const count = effort.isQuick ? 50 : 300;
  const forwarder = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  forwarder.on('connection', (socket) => {
    socket.on('message', (data) => {
      for (const each of forwarder.clients) if (each !== socket) each.send(data as Buffer, { binary: false });
    });
  });
  await once(forwarder, 'listening');
  const url = `ws://127.0.0.1:${(forwarder.address() as AddressInfo).port}`;
  try {
    const sameBrowser = await between(site, site, count, null);
    const otherBrowser = await between(site, { ...site, context: await startOther() }, count, url);
    const row = (name: string, ours: number): Row => ({ name, unit: 'ms', ours });
    return [
      { ...row('page: a keystroke seen in another tab, p50', sameBrowser.ours), limit: { atMost: 10 } },
      row('page by hand: the same with IndexedDB and a channel, p50', sameBrowser.byHand),
      { ...row('page: a keystroke seen in another browser, p50', otherBrowser.ours), limit: { atMost: 20 } },
      row('page by hand: the same with IndexedDB and a relay, p50', otherBrowser.byHand),
    ];
  } finally {
    for (const socket of forwarder.clients) socket.terminate();
    forwarder.close();
  }
}

/** Two pages answer each other. The mean of both directions cancels the offset between their clocks. */
function between(
  one: Site,
  two: Site,
  count: number,
  url: string | null,
): Promise<{ readonly ours: number; readonly byHand: number }> {
  return inTab(one, (first) =>
    inTab(two, async (second) => {
      const both = [first, second];
      const typing = { own: 'key:1', other: 'key:2', count, isFirst: true };
      const answering = { own: 'key:2', other: 'key:1', count, isFirst: false };
      const p50 = async (): Promise<number> => {
        const agesMs = await Promise.all(both.map((page) => page.evaluate(() => seen)));
        // Skip the first keystrokes as a warm-up.
        return (median(agesMs[0]!.slice(count / 5)) + median(agesMs[1]!.slice(count / 5))) / 2;
      };
      for (const page of both)
        await page.evaluate(fetchAll, { name: 'typed', join: [one.origin], interests: ['key:'] });
      await second.evaluate(answerKeystrokes, answering);
      await first.evaluate(answerKeystrokes, typing);
      await first.evaluate(() => void store.register('key:1').set([0, performance.timeOrigin + performance.now()]));
      const ours = await p50();
      for (const page of both) await page.evaluate(() => store.close());

      for (const page of both) await page.evaluate(prepare, { name: 'typed', count: 0, valueBytes: 0 });
      await second.evaluate(answerByHand, { ...answering, url });
      await first.evaluate(answerByHand, { ...typing, url });
      await first.evaluate(() => (globalThis as unknown as { type: () => Promise<void> }).type());
      return { ours, byHand: await p50() };
    }),
  );
}
