/**
 * A member in a process of its own, for member-processes.ts. It opens a store with the library that it
 * is given. `[number, name, ...args]` calls a task, and `[number, result]` or `[number, null, error]` answers.
 * `['event', event]` reports to the recorder.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Hearsay from '../../../src/index.ts';

export type Event =
  /** `holder` had a valid lease at `atNs`, on the monotonic clock that all processes of a machine share. */
  | { readonly type: 'held'; readonly token: number; readonly holder: string; readonly atNs: number }
  | { readonly type: 'added' | 'done'; readonly job: string }
  | { readonly type: 'error'; readonly text: string };

const [library, options] = process.argv.slice(2) as [string, string];
const { open } = (await import(library)) as typeof Hearsay;
const store = await open(JSON.parse(options) as Hearsay.OpenOptions);

const TTL_MS = 600;
const QUORUM_MS = 1_500;
const EXPECTED = new Set<unknown>(['NoMajority', 'OutcomeUnknown', 'LeaseLost']);
let isAdding = true;
let isKeeping = false;

/** Resolves once the event would survive this process. */
const report = (event: Event): Promise<void> =>
  new Promise((resolve) => void process.send?.(['event', event], () => resolve()));

function failed(error: unknown): void {
  if (!EXPECTED.has((error as { code?: unknown }).code)) void report({ type: 'error', text: String(error) });
}

async function repeat(step: () => Promise<unknown>): Promise<never> {
  for (;;) {
    await step().catch(failed);
    await sleep(25);
  }
}

async function hold({ token, isHeld }: Hearsay.HeldLock): Promise<void> {
  const holder = randomUUID();
  for (let i = 0; i < 5 || isKeeping; i++) {
    // Read the time first: a lease that is valid later was valid then, however long this process pauses in between.
    const atNs = Number(process.hrtime.bigint());
    if (!isHeld()) return;
    void report({ type: 'held', token, holder, atNs });
    await sleep(10);
  }
}

async function add(): Promise<void> {
  if (!isAdding) return;
  const { id } = await store.queue('jobs').add(null, { attempts: 1_000 });
  await report({ type: 'added', job: id });
}

export const tasks = {
  port: () => store.port as number,
  look() {
    const { node, members } = store.status();
    return { node, up: members.filter(({ status }) => status === 'up').length };
  },
  agreement: () => store.agreement.status(),
  init: () => store.agreement.init(),
  /** Competes for a lock, adds jobs and works on them, until the process ends. */
  compete(): void {
    void repeat(() => store.lock('lock', hold, { ttlMs: TTL_MS }));
    void repeat(add);
    const done = ({ id }: { id: string }): Promise<void> => report({ type: 'done', job: id });
    store.queue('jobs').work(done, { visibilityMs: TTL_MS, concurrency: 2, backoff: 0, onError: failed });
  },
  /** Resolves when this process holds the lock. It then keeps it for as long as the lease is valid. */
  async keepLock(): Promise<void> {
    const lease = await store.lease('lock').acquire({ ttlMs: TTL_MS });
    isKeeping = true;
    void hold(lease).then(() => {
      isKeeping = false;
      return lease.release();
    });
  },
  stopAdding: (): void => void (isAdding = false),
  async write(key: string): Promise<void> {
    await store.with({ w: 'all', timeoutMs: 20_000 }).register(key).set(key);
  },
  read: (key: string) => store.register(key).get(),
  agree: (key: string) => store.agreed(key).create(true, { timeoutMs: 20_000 }),
  enableSpaces: (copies: number) => store.spaces.enable({ copies }),
  setCopies: (copies: number) => store.spaces.setCopies(copies),
  /** Adds an element to a space's set, or removes one, on a quorum. */
  async change(name: string, element: number, isAdded: boolean): Promise<void> {
    await using space = await store.space(name);
    if (!isAdded) await space.refresh('set', { r: 'quorum', timeoutMs: QUORUM_MS });
    const set = space.with({ w: 'quorum', timeoutMs: QUORUM_MS }).set('set');
    await (isAdded ? set.add(element) : set.remove(element));
  },
  async elements(name: string): Promise<unknown[]> {
    await using space = await store.space(name);
    await space.refresh('set', { r: 'quorum', timeoutMs: QUORUM_MS });
    return [...space.set('set').values()];
  },
  placement: () => store.spaces.placement(),
  where: (name: string) => store.spaces.where(name),
  remove: (node: string) => store.remove(node, { isForced: true }),
  leave: () => store.leave({ timeoutMs: 120_000 }),
  close: () => store.close(),
  refusals: () => Object.keys(store.status().counts).filter((name) => /^refused|^bug|Malformed/.test(name)),
};

type Call = [number, keyof typeof tasks, ...unknown[]];

async function answer([number, name, ...args]: Call): Promise<void> {
  try {
    process.send?.([number, (await (tasks[name] as (...values: unknown[]) => unknown)(...args)) ?? null]);
  } catch (error) {
    process.send?.([number, null, `${(error as { code?: string }).code}: ${(error as Error).message}`]);
  }
}

process.on('message', (call: Call) => void answer(call));
process.on('disconnect', () => process.exit());
process.send?.([0, null]);
