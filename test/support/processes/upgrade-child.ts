/**
 * A node of either build in its own process, for test/daily/e2e/processes/upgrade.test.ts. It opens a store with the given
 * library, and runs the test's calls over IPC. `[number, 'name', ...args]` is a call, and `[number, result]` or
 * `[number, null, code]` is its answer.
 */
import { createHash } from 'node:crypto';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import type * as Files from '../../../src/app/files/index.ts';
import type * as Hearsay from '../../../src/index.ts';
import type { OpenOptions } from '../../../src/index.ts';
import { KINDS, type KindName } from './upgrade-writes.ts';

const [library, options] = process.argv.slice(2) as [string, string];
const { open } = (await import(library)) as typeof Hearsay;

const store = await open(JSON.parse(options) as OpenOptions).catch((error: unknown) => {
  process.send?.(['refused', String(error)]);
  process.disconnect();
  throw error;
});

const DEMAND = { w: 'quorum', timeoutMs: 5_000 } as const;
const WAIT = { timeoutMs: 60_000 } as const;

/** `hearsay/files` of the same build, wherever that keeps it. */
async function files(): Promise<ReturnType<typeof Files.filesOf>> {
  const url = pathToFileURL(createRequire(library).resolve('hearsay/files')).href;
  return ((await import(url)) as typeof Files).filesOf(store);
}

export const tasks = {
  /** Writes on a quorum, in a session that has seen all `tokens`. Returns the session's token. */
  async write(kind: KindName, step: 'first' | 'second', key: string, tokens: string[]): Promise<string> {
    for (const token of tokens) await store.session({ ...DEMAND, token });
    const session = await store.session(DEMAND);
    await KINDS[kind][step]({ session, store, demand: DEMAND }, key);
    return session.token();
  },
  token: async (): Promise<string> => (await store.session()).token(),
  async resume(token: string): Promise<void> {
    await store.session({ token, ...WAIT });
  },
  /** Resolves when it has compared clocks with a member, or need not. */
  ready: (): Promise<void> => store.ready({ timeoutMs: 20_000 }),
  look() {
    const { clock, fingerprint, hasResidue, sync, members, wentBack, counts, state } = store.status();
    const up = members.filter(({ status }) => status === 'up').length;
    return { clock, fingerprint, hasResidue, sync, up, wentBack, counts, state };
  },
  /** All keys, each with its values by type. */
  contents(): Record<string, Record<string, unknown>> {
    const keys: Record<string, Record<string, unknown>> = {};
    for (const { key, type, value } of store.scan()) (keys[key] ??= {})[type] = value();
    return keys;
  },
  async enableFeatures(): Promise<void> {
    await store.agreement.init();
    await store.spaces.enable({ copies: 3, ...WAIT });
  },
  voters: (): string[] => store.agreement.status().voters.map(({ state }) => state),
  setCopies: (copies: number): Promise<void> => store.spaces.setCopies(copies),
  /** The set `steps` of a space, at a quorum. */
  async steps(name: string): Promise<string[]> {
    await using space = await store.space(name);
    await space.refresh('steps', { r: 'quorum', ...WAIT });
    return [...space.set('steps').values()] as string[];
  },
  putFile: async (key: string, base64: string) => (await files()).put(key, Buffer.from(base64, 'base64')),
  async digest(key: string): Promise<string | undefined> {
    const bytes = await (await (await files()).get(key))?.arrayBuffer();
    return bytes && createHash('sha256').update(new Uint8Array(bytes)).digest('hex');
  },
  agree: (key: string) => store.agreed(key).create(true, WAIT),
  isAgreed: async (key: string): Promise<boolean> => (await store.agreed(key).get(WAIT))?.value === true,
  url: (): string => `http://127.0.0.1:${store.status().listening?.port}`,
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

process.send?.(['open']);
