/**
 * Replaces the timers, clocks and random generators of Node while a simulation runs. A store, an app and its libraries
 * all take these from globals, so they cannot be passed in.
 *
 * test/quick/testing/timers.test.ts checks that a store uses no other timer.
 *
 * A replacement acts only inside a simulated process. All other code, such as the test runner, gets the original.
 *
 * Known limit: a library that has saved such a function before the run keeps the real one. Yjs does so for `clientID`.
 */
import nodeCrypto from 'node:crypto';
import type { Abortable } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import timerPromises from 'node:timers/promises';
import { latest } from '../../platform/system/row-ids.ts';
import { positions, replacePositions } from '../../api/writes/positions.ts';
import { remotePositions } from '../../app/collections/remote/remote-collection.ts';
import { currentProcess, outside, type Process, Task } from './scheduler.ts';

type Callback = (...values: unknown[]) => unknown;

const OF_TABS = ['indexedDB', 'IDBKeyRange', 'navigator', 'localStorage', 'BroadcastChannel', 'WebSocket'];

/** Returns a function that restores everything. */
export function replaceGlobals(hasTabs = false): () => void {
  const restorers: (() => void)[] = [];
  const set = (owner: object, name: string, value: unknown): void => {
    const before = Object.getOwnPropertyDescriptor(owner, name);
    Object.defineProperty(owner, name, {
      value,
      configurable: true,
      writable: true,
      enumerable: before?.enumerable ?? false,
    });
    restorers.push(() => (before ? Object.defineProperty(owner, name, before) : Reflect.deleteProperty(owner, name)));
  };
  /** `real` calls the original with the same arguments. A proxy keeps the original's properties. */
  const replace = (
    owner: object,
    name: string,
    simulated: (process: Process, values: never, real: () => never) => unknown,
  ): void => {
    const original: unknown = Reflect.get(owner, name);
    if (typeof original !== 'function') return;
    const apply = (target: Callback, self: unknown, values: unknown[]): unknown => {
      const process = currentProcess();
      const real = (): never => Reflect.apply(target, self, values) as never;
      return process === undefined ? real() : simulated(process, values as never, real);
    };
    set(owner, name, new Proxy(original as Callback, { apply }));
  };

  replace(globalThis, 'setTimeout', (process, [callback, ms, ...values]: [Callback, number?]) =>
    process.after(delayOf(ms), () => callback(...values)),
  );
  replace(globalThis, 'setImmediate', (process, [callback, ...values]: [Callback]) =>
    process.after(0, () => callback(...values)),
  );
  replace(globalThis, 'setInterval', (process, [callback, ms, ...values]: [Callback, number?]) => {
    const task: Task = process.after(delayOf(ms), () => {
      process.scheduler.add(task, delayOf(ms));
      callback(...values);
    });
    return task;
  });
  for (const name of ['clearTimeout', 'clearImmediate', 'clearInterval'])
    replace(globalThis, name, (_, [timer]: [unknown], real) => (timer instanceof Task ? timer.cancel() : real()));
  replace(globalThis, 'queueMicrotask', ({ scheduler: { microtasks } }, [callback]: [Callback], real) =>
    microtasks === undefined ? real() : void microtasks.push(callback),
  );
  replace(timerPromises, 'setTimeout', (process, [ms, value, options]: [number?, unknown?, Abortable?]) =>
    sleep(process, delayOf(ms), value, options),
  );
  replace(timerPromises, 'setImmediate', (process, [value, options]: [unknown?, Abortable?]) =>
    sleep(process, 0, value, options),
  );
  replace(AbortSignal, 'timeout', (process, [ms]: [number]) => {
    const controller = new AbortController();
    process.after(ms, () => controller.abort(new DOMException('The operation timed out.', 'TimeoutError')));
    return controller.signal;
  });

  replace(performance, 'now', ({ scheduler }) => scheduler.nowMs);
  replace(Date, 'now', ({ scheduler }) => scheduler.wallMs);
  const construct: ProxyHandler<DateConstructor>['construct'] = (target, values, newTarget) =>
    Reflect.construct(target, values.length === 0 ? [Date.now()] : values, newTarget);
  set(globalThis, 'Date', new Proxy(Date, { construct }));

  replace(Math, 'random', ({ random }) => random.next());
  replace(nodeCrypto, 'randomBytes', ({ random }, [count, callback]: [number, Callback?], real) =>
    callback === undefined ? Buffer.from(random.bytes(count)) : real(),
  );
  replace(crypto, 'getRandomValues', ({ random }, [view]: [ArrayBufferView]) => {
    new Uint8Array(view.buffer, view.byteOffset, view.byteLength).set(random.bytes(view.byteLength));
    return view;
  });
  for (const owner of [crypto, nodeCrypto])
    replace(owner, 'randomUUID', ({ random }) =>
      'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replaceAll('x', () => random.int(16).toString(16)),
    );

  // Files use these, and they finish on other threads.
  replace(crypto.subtle, 'digest', (process, _, real) => process.adopt(outside(real)));
  for (const name of ['arrayBuffer', 'bytes', 'text'])
    replace(Blob.prototype, name, (process, _, real) => process.adopt(outside(real)));

  for (const name of hasTabs ? OF_TABS : []) {
    const real = Object.getOwnPropertyDescriptor(globalThis, name);
    const get = (): unknown => currentProcess()?.globals?.[name] ?? real?.get?.call(globalThis) ?? real?.value;
    set(globalThis, name, undefined);
    Object.defineProperty(globalThis, name, { get });
  }

  const before = { positions, latest: { ...latest }, writer: remotePositions.writer };
  remotePositions.writer = undefined;
  // Each simulated process has its own randomness, so none is drawn ahead.
  Object.assign(latest, { ms: 0, count: 0, random: '', idsPerCall: 1 });
  syncBuiltinESMExports();
  return () => {
    for (const restore of restorers.reverse()) restore();
    syncBuiltinESMExports();
    replacePositions(before.positions);
    remotePositions.writer = before.writer;
    Object.assign(latest, before.latest);
  };
}

/** As in `node:timers/promises`, the signal ends the wait with an `AbortError`. */
function sleep(process: Process, ms: number, value: unknown, { signal }: Abortable = {}): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(new DOMException('The operation was aborted', 'AbortError'));
    if (signal?.aborted) return abort();
    signal?.addEventListener('abort', abort, { once: true });
    process.after(ms, () => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    });
  });
}

/** As in Node, a timer waits at least 1 ms. */
const delayOf = (ms: number | undefined): number => (ms !== undefined && ms >= 1 ? Math.ceil(ms) : 1);
