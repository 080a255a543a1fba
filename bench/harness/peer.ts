/** A node in a child process: one open store, driven by calls. The functions run in the child. */
import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { WebSocket } from 'ws';
import type { Durability, OpenOptions, Pace, Store } from '../../src/index.ts';
import type { Level } from '../../src/core/quorum/levels.ts';
import { checked, timeReplacing, VALUE } from '../backend/agreement-clients.ts';
import { outstanding, randomKeys, randomValues, type Shape } from './data.ts';
import { open } from './shipped.ts';

export const PEER = import.meta.url;

const PORTION = 50_000;

let opened: Store | undefined;

/** The store of this process. */
export function theStore(): Store {
  if (opened === undefined) throw new Error('no store is open in this process');
  return opened;
}

export interface PeerOptions {
  readonly dir: string;
  readonly durability?: Durability;
  readonly join?: readonly string[];
  readonly pace?: Partial<Pace>;
  /** The cluster key, which makes links encrypted. */
  readonly key?: string | undefined;
  readonly name?: string;
  /** The addresses that it advertises; see `ONLY_THE_RELAY`. */
  readonly addresses?: readonly string[];
  /** The directory of a web app, whose pages may sync with it. */
  readonly serve?: string;
}

/** An address without a listener. Nodes that advertise it can connect only through a relay that one of them joins. */
export const ONLY_THE_RELAY: readonly string[] = ['http://127.0.0.1:1'];

/** Preloads the code that `start` would load. A store loads its listener and the HTTP API on first use. */
export async function load(): Promise<void> {
  await import('lmdb');
  const empty = await open({ storage: 'memory', listen: { port: 0 } });
  await empty.close();
}

/** Opens the store with a listener, and returns its address. */
export async function start({ serve, ...options }: PeerOptions): Promise<string> {
  opened = await open({ ...options, listen: { port: 0, serve } });
  return opened.address as string;
}

/** Opens the store, and returns its port for Redis clients. */
export async function startRedisPort(dir: string): Promise<number> {
  opened = await open({ dir, listen: { port: 0, redis: { port: 0 } } });
  return opened.redisPort as number;
}

/** Opens the store without a listener. */
export async function startHidden(options: OpenOptions): Promise<void> {
  opened = await open(options);
}

export function join(address: string): void {
  theStore().join(address);
}

export async function stop(): Promise<void> {
  await theStore().close();
  opened = undefined;
}

/**
 * The ms until it and its peers have exchanged their data. Returns once they are equal, which includes their later node
 * records.
 */
export async function synced(): Promise<number> {
  const store = theStore();
  const beginMs = performance.now();
  await store.synced();
  const ms = performance.now() - beginMs;
  for await (const { links } of store.watchStatus()) if (links.every(({ state }) => state === 'equal')) break;
  return ms;
}

/** Writes `count` records under random keys that begin with `prefix`, in batches; returns the keys. */
export async function fill(count: number, shape: Shape, prefix = ''): Promise<string[]> {
  const store = theStore();
  const keys = randomKeys(count, shape).map((key) => prefix + key.slice(prefix.length));
  const values = randomValues(count, shape);
  const perBatch = Math.min(1_000, Math.ceil(4_000_000 / (shape.keyBytes + shape.valueBytes)));
  for (let from = 0; from < count; from += perBatch) {
    await store.batch(() => {
      for (let i = from; i < Math.min(from + perBatch, count); i++) {
        void store.register(keys[i] as string).set(values[i] as Uint8Array);
      }
    });
  }
  return keys;
}

/** Writes `count` records under new keys from `width` callers, each write on `w` members; returns how long that took, ms. */
export async function writeOutstanding(w: Level, count: number, width: number, shape: Shape): Promise<number> {
  const store = theStore().with({ w, timeoutMs: 60_000 });
  const keys = randomKeys(count, shape);
  const values = randomValues(count, shape);
  const beginMs = performance.now();
  await outstanding(count, width, (i) => store.register(keys[i] as string).set(values[i] as Uint8Array));
  return performance.now() - beginMs;
}

export const initAgreement = (): Promise<void> => theStore().agreement.init();

export const agreementStatus = () => ({ ...theStore().agreement.status(), node: theStore().status().node });

/** Times compare-and-set through the library. */
export const replaceHere = (width: number, forMs: number) =>
  timeReplacing(async (key, at) => checked(await theStore().agreed(key).compareAndSet(at, VALUE)), width, forMs);

/** Reads one key from `r` members `count` times in sequence. Returns the duration of each read in ms. */
export async function refreshRepeatedly(key: string, r: Level, count: number): Promise<number[]> {
  const timesMs: number[] = [];
  for (let i = 0; i < count; i++) {
    const beginMs = performance.now();
    await theStore().refresh(key, { r });
    timesMs.push(performance.now() - beginMs);
  }
  return timesMs;
}

/** A summary of its state, for comparing nodes. */
export function digest(): { fingerprint: string; clock: string; linkCount: number; memberCount: number } {
  const { fingerprint, clock, links, members } = theStore().status();
  const linkCount = links.filter(({ state }) => state === 'equal').length;
  return { fingerprint, clock, linkCount, memberCount: members.filter(({ isCurrent }) => isCurrent).length };
}

/** Starts counting the WebSocket payload of this process in both directions, including encryption overhead. */
export function watchSockets(): void {
  const send = Reflect.get(WebSocket.prototype, 'send') as (this: WebSocket, ...args: unknown[]) => void;
  WebSocket.prototype.send = function (this: WebSocket, data: Uint8Array, ...rest: unknown[]) {
    socketBytes += data.length;
    return send.call(this, data, ...rest);
  };
  WebSocket.prototype.emit = function (this: WebSocket, name: string, ...args: unknown[]) {
    if (name === 'message') socketBytes += (args[0] as Uint8Array).length;
    return EventEmitter.prototype.emit.call(this, name, ...args);
  };
}

let socketBytes = 0;

/** The CPU time since the process began, and the bytes since `watchSockets`. */
export function usage(): { cpuMs: number; socketBytes: number; atMs: number } {
  const { user, system } = process.cpuUsage();
  return { cpuMs: (user + system) / 1_000, socketBytes, atMs: performance.now() };
}

/** Makes a store of `count` records, and closes it; returns one of the keys. `replacedShare` of them are written twice. */
export async function fillNew(dir: string, count: number, shape: Shape, replacedShare = 0): Promise<string> {
  await start({ dir });
  let key: string | undefined;
  // Write in portions, to limit the keys and values in memory.
  for (let left = count; left > 0; left -= PORTION) {
    const keys = await fill(Math.min(left, PORTION), shape);
    await overwrite(
      keys.filter(() => Math.random() < replacedShare),
      shape,
    );
    [key] = keys;
  }
  await stop();
  return key ?? '';
}

/** Writes a new value to each of `keys`. */
export async function overwrite(keys: readonly string[], shape: Shape): Promise<void> {
  const values = randomValues(keys.length, shape);
  await Promise.all(
    keys.map((key, i) =>
      theStore()
        .register(key)
        .set(values[i] as Uint8Array),
    ),
  );
}

export async function remove(keys: readonly string[]): Promise<void> {
  await Promise.all(keys.map((key) => theStore().delete(key)));
}

/** Deletes the keys, and resolves once their tombstones are dropped. */
export async function removeForGood(keys: readonly string[]): Promise<void> {
  const dropped = (): number => theStore().status().counts['ghost: dropped'] ?? 0;
  const before = dropped();
  await remove(keys);
  while (dropped() < before + keys.length) await setTimeout(10);
}

/** Adds 1 to a counter `count` times; returns how long it took, ms. */
export async function addUp(key: string, count: number, width: number): Promise<number> {
  const counter = theStore().counter(key);
  const beginMs = performance.now();
  await outstanding(count, width, () => counter.add(1));
  return performance.now() - beginMs;
}

export const counted = (key: string): number => theStore().counter(key).get();

/** The WebSocket payload of all open links, as the transport counts it. */
export function linkBytes(): { sent: number; received: number } {
  const { links } = theStore().status();
  return {
    sent: links.reduce((sum, link) => sum + link.bytesSent, 0),
    received: links.reduce((sum, link) => sum + link.bytesReceived, 0),
  };
}

export interface Memory {
  /** What JavaScript holds after garbage collection, buffers included. */
  readonly heapBytes: number;
  /** The resident memory of the process, without mapped files. 0 if the system does not report it. */
  readonly residentBytes: number;
}

let watched: Memory = { heapBytes: 0, residentBytes: 0 };
let watching: NodeJS.Timeout | undefined;

/**
 * Repeatedly collects garbage and records the peak memory, until `memoryPeak` is called. This slows the process down.
 */
export function watchMemory(): Memory {
  const first = memory();
  watched = first;
  watching = setInterval(() => {
    const { heapBytes, residentBytes } = memory();
    watched = {
      heapBytes: Math.max(watched.heapBytes, heapBytes),
      residentBytes: Math.max(watched.residentBytes, residentBytes),
    };
  }, 100);
  return first;
}

export function memoryPeak(): Memory {
  clearInterval(watching);
  return watched;
}

function memory(): Memory {
  globalThis.gc?.();
  const { heapUsed, external } = process.memoryUsage();
  return { heapBytes: heapUsed + external, residentBytes: anonymousBytes() };
}

/** Linux reports file mappings separately. A store's pages are mapped, and may all be resident. */
export function anonymousBytes(pid = process.pid): number {
  try {
    const kilobytes = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1];
    return 1024 * Number(kilobytes ?? 0);
  } catch {
    return 0;
  }
}
