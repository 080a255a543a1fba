/** Whole stores over a simulated line. The test file must mock ws.ts with `overCurrentLine`, and call `inSimulatedTime`. */
import { randomBytes } from 'node:crypto';
import { afterEach, beforeEach, expect, vi } from 'vitest';
import { open as openInPage } from '../../../src/browser/open.ts';
import { generateKey, open, type OpenOptions, type Store } from '../../../src/index.ts';
import { current, SimulatedLine, webSocketOver } from './simulated-line.ts';
import { unlessUnsent } from '../stores.ts';

export const URL = 'http://127.0.0.1:1';

const stores: Store[] = [];

export function inSimulatedTime(): void {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(async () => {
    await settled(Promise.all(stores.splice(0).map((store) => store.close().catch(unlessUnsent))));
    vi.useRealTimers();
    vi.unstubAllGlobals();
  });
}

/** Lets simulated time pass until the promise settles. Opening and closing wait for real I/O as well as for timers. */
export async function settled<Result>(promise: Promise<Result>): Promise<Result> {
  const state = { isOver: false };
  void Promise.allSettled([promise]).then(() => (state.isOver = true));
  while (!state.isOver) await vi.advanceTimersByTimeAsync(1);
  return promise;
}

export async function opened(opening: Promise<Store>): Promise<Store> {
  const store = await settled(opening);
  stores.push(store);
  return store;
}

interface Setup {
  readonly bytesPerS: number;
  readonly roundTripMs: number;
  readonly isPage?: boolean;
  readonly hasKey?: boolean;
  readonly validate?: OpenOptions['validate'];
}

/** No leaf has joined yet. `newLeaf` opens another one, which shares the line. */
export async function hubAndLeaf({ bytesPerS, roundTripMs, isPage = true, hasKey = true, validate }: Setup) {
  const line = (current.line = new SimulatedLine(bytesPerS, roundTripMs));
  vi.stubGlobal('WebSocket', webSocketOver(line));
  const key = hasKey ? generateKey() : undefined;
  const listening = { listen: { port: 0 }, addresses: [URL], ...(hasKey && { key, alone: true }) };
  const hub = await opened(open({ storage: 'memory', validate, ...listening }));
  const token = hasKey ? await settled(hub.createToken({ name: 'leaf', mode: 'write' })) : undefined;
  const newLeaf = () => opened((isPage ? openInPage : open)({ storage: 'memory', role: 'leaf', token }));
  return { hub, leaf: await newLeaf(), line, key, newLeaf };
}

/** Lets simulated time pass until it holds. Fails after `limitS`. */
export async function within(limitS: number, holds: () => boolean): Promise<void> {
  for (let seconds = 0; seconds < limitS && !holds(); seconds += 0.5) await vi.advanceTimersByTimeAsync(500);
  expect(holds(), `after ${limitS} simulated seconds`).toBe(true);
}

/** The values are random, so that compression does not shorten them. */
export function writeRows(store: Store, prefix: string, count: number): void {
  for (let i = 0; i < count; i++) store.register(`${prefix}${i}`).set(randomBytes(375).toString('base64'));
}

export const countOf = (store: Store, prefix: string): number => [...store.keys(prefix)].length;

export async function connect(hub: Store, leaf: Store): Promise<void> {
  hub.register('first').set(1);
  leaf.join(URL);
  await within(90, () => leaf.register('first').get() === 1);
}
