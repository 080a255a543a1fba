/**
 * A node in its own process, for test/daily/e2e/processes/lan.test.ts. It opens a store, and runs the test's calls over IPC.
 * `[number, 'name', ...args]` is a call, and `[number, result]` or `[number, null, code]` is its answer. It also sends
 * `['acknowledged', key, value]` as soon as a write is acknowledged.
 */
import { readlinkSync } from 'node:fs';
import { type OpenOptions, open } from '../../../src/index.ts';

const store = await open(JSON.parse(process.argv[2] as string) as OpenOptions);

let isWriting = false;
let writers: Promise<void>[] = [];
let written = 0;
const failures: Record<string, number> = {};
/** Every state that a peer was seen in, in order. */
const verdicts: string[] = [];
const lastOf = new Map<string, string>();

setInterval(() => {
  for (const { name, peer } of store.status().members) {
    const state = peer?.state ?? null;
    if (state === null || state === lastOf.get(name)) continue;
    lastOf.set(name, state);
    verdicts.push(`${name} ${state}`);
  }
}, 20);

async function writeOn(w: 'one' | 'quorum', timeoutMs: number): Promise<void> {
  const view = store.with({ w, timeoutMs });
  while (isWriting) {
    const value = ++written;
    const key = `${store.status().name}-${process.pid}-${value}`;
    try {
      await view.register(key).set(value);
      process.send?.(['acknowledged', key, value]);
    } catch (error) {
      const { code } = error as { code: string };
      failures[code] = (failures[code] ?? 0) + 1;
    }
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

export const tasks = {
  /** Keeps two writers busy until `rest`. */
  write(w: 'one' | 'quorum', timeoutMs: number): void {
    isWriting = true;
    writers = [writeOn(w, timeoutMs), writeOn(w, timeoutMs)];
  },
  /** Stops writing, and returns the number of failed writes by code. */
  async rest(): Promise<Record<string, number>> {
    isWriting = false;
    await Promise.all(writers);
    return failures;
  },
  look() {
    const { node, name, clock, fingerprint, hasResidue, members, sync, wentBack, isReturning } = store.status();
    return {
      ...{ node, name, clock, fingerprint, hasResidue, sync, wentBack, isReturning, verdicts, wallMs: Date.now() },
      members: members.map((member) => ({
        ...{ node: member.node, name: member.name, status: member.status, isCurrent: member.isCurrent },
        ...{ addresses: member.addresses, state: member.peer?.state ?? null, link: member.peer?.link ?? null },
      })),
    };
  },
  /** The entries that this node lacks. */
  lacks(entries: readonly (readonly [string, number])[]): string[] {
    return entries.filter(([key, value]) => store.register(key).get() !== value).map(([key]) => key);
  },
  remove: (node: string): Promise<void> => store.remove(node),
  /** Reads locally and from a majority, which also updates the local copy. */
  async readAll(): Promise<void> {
    await store.refresh('', { isPrefix: true, r: 'quorum', timeoutMs: 20_000 });
  },
  close: (): Promise<void> => store.close(),
};

process.on('message', ([number, name, ...args]: [number, keyof typeof tasks, ...unknown[]]) => {
  void (async () => {
    try {
      const task = tasks[name] as (...args: unknown[]) => unknown;
      process.send?.([number, (await task(...args)) ?? null]);
    } catch (error) {
      process.send?.([number, null, (error as { code?: string }).code ?? String(error)]);
    }
    if (name === 'close') process.disconnect();
  })();
});
process.on('disconnect', () => process.exit());

// Report the pid that the test sees. /proc belongs to the test's PID namespace.
process.send?.(['ready', Number(readlinkSync('/proc/self'))]);
