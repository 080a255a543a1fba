/**
 * A rolling upgrade. Three processes of the previous release are replaced one by one with this build during writes.
 * No acknowledged write is lost, nothing deleted returns, and all three converge. Spaces, files and agreement are in use
 * throughout, also by a leaf of that release.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { beforeAll, describe, expect, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';
import type { tasks } from '../../../support/processes/upgrade-child.ts';
import { Features, FILE_PREFIX, votersNamed } from '../../../support/processes/upgrade-features.ts';
import { KIND_NAMES, type KindName, KINDS } from '../../../support/processes/upgrade-writes.ts';

afterEachTidy();

const KEY = generateKey().text();
/** Checks come soon, and who is gone is noticed soon. */
const QUICK = {
  pace: { roundDelayMs: 20, checkMs: 500, silenceMs: 5_000, sweepMs: 200, expiryGraceMs: 50 },
  detector: { heartbeatS: 0.5, deviationMinS: 0.15 },
} as const;
const WRITERS = 3;
/** Writes of each writer that wait for their second step: some have it in another phase, at another build. */
const WAITING_MAX = 40;
/** Acknowledged in each phase, at least: else it would prove little. */
const WRITES_MIN = 40;

type Tasks = typeof tasks;
type Look = ReturnType<Tasks['look']>;
type Reply = [number | 'open' | 'refused', unknown, string?];

/** A node: its directory, and the process that runs, or not. */
class Node {
  readonly name: string;
  readonly dir: string;
  isUp = false;
  url = '';
  /** Its address for leaves, which stays the same over restarts. */
  entrance: Proxy | undefined;
  #child: ChildProcess | undefined;
  #asked = 0;
  readonly #replies = new Map<number, { resolve: (value: unknown) => void; reject: (error: Error) => void }>();

  constructor(name: string, dir: string) {
    this.name = name;
    this.dir = dir;
  }

  /** Resolves when the store is open; rejects with the code with which it was refused. */
  async start(script: string, library: string, join: readonly string[]): Promise<void> {
    const listen = { port: 0, host: '127.0.0.1' };
    const options = { dir: this.dir, name: this.name, key: KEY, listen, join, ...QUICK };
    const child = fork(script, [library, JSON.stringify(options)], { stdio: ['ignore', 'inherit', 'pipe', 'ipc'] });
    let errors = '';
    child.stderr?.on('data', (data: Buffer) => (errors += data.toString()));
    later(() => child.kill('SIGKILL'));
    this.#child = child;
    await new Promise<void>((resolve, reject) => {
      child.on('message', ([what, result, code]: Reply) => {
        if (what === 'open') return resolve();
        if (what === 'refused') return reject(new Error(String(result)));
        const reply = this.#replies.get(what);
        this.#replies.delete(what);
        if (code === undefined) reply?.resolve(result);
        else reply?.reject(new Error(code));
      });
      child.once('exit', () => {
        reject(new Error(`${this.name} has ended: ${errors}`));
        for (const reply of this.#replies.values()) reply.reject(new Error('it has ended'));
        this.#replies.clear();
      });
    });
    this.url = await this.ask('url');
    const port = Number(new URL(this.url).port);
    if (this.entrance === undefined) later(() => this.entrance?.close());
    this.entrance ??= await startProxy(port);
    this.entrance.targetPort = port;
    this.entrance.mend();
  }

  ask<Name extends keyof Tasks>(
    name: Name,
    ...args: Parameters<Tasks[Name]>
  ): Promise<Awaited<ReturnType<Tasks[Name]>>> {
    return new Promise((resolve, reject) => {
      const number = ++this.#asked;
      this.#replies.set(number, { resolve: resolve as (value: unknown) => void, reject });
      this.#child?.send([number, name, ...args], (error) => error !== null && reject(error));
    });
  }

  /** A clean end, or none. */
  async stop(how: 'close' | 'SIGKILL'): Promise<void> {
    const child = this.#child as ChildProcess;
    const ended = new Promise((resolve) => child.once('close', resolve));
    this.isUp = false;
    if (how === 'close') await this.ask('close');
    else child.kill(how);
    await ended;
    // Another process may get its port.
    this.entrance?.cut();
  }
}

/** What must be there in the end, as told by those who wrote. */
class Ledger {
  /** By key, what was acknowledged last. */
  readonly expected = new Map<string, Readonly<Record<string, unknown>>>();
  /** Written without an answer: either state is right. */
  readonly doubtful = new Set<string>();
  acknowledged = 0;
  readonly failures: Record<string, number> = {};
}

/**
 * Writes at whichever node is up, in one session that goes from node to node.
 *
 * A node that is killed, or an old one that closes, can take along events that a token covers: writes of others that
 * were still on their way. The session then rightly waits for that node. Until it is back, the writer makes only first
 * steps, which need no session. Then it resumes the session, with the tokens of those steps too.
 */
async function writeOn(writer: number, nodes: readonly Node[], ledger: Ledger, isOver: () => boolean): Promise<void> {
  /** A node's token covers its earlier ones. */
  const tokens = new Map<Node, string>();
  let isSuspended = false;
  const areAllUp = (): boolean => nodes.every(({ isUp }) => isUp);
  const waiting: { key: string; kind: KindName }[] = [];
  const write = async (kind: KindName, step: 'first' | 'second', key: string, at: number): Promise<boolean> => {
    const up = nodes.filter(({ isUp }) => isUp);
    const node = up[at % up.length];
    if (node === undefined) return false;
    try {
      const token = await node.ask('write', kind, step, key, isSuspended ? [] : [...tokens.values()]);
      if (!isSuspended) tokens.clear();
      tokens.set(node, token);
      ledger.acknowledged++;
      ledger.expected.set(key, step === 'first' ? KINDS[kind].afterFirst : KINDS[kind].afterSecond);
      return true;
    } catch (error) {
      ledger.doubtful.add(key);
      const { message } = error as Error;
      ledger.failures[message] = (ledger.failures[message] ?? 0) + 1;
      if (message === 'Timeout' && !areAllUp()) isSuspended = true;
      await new Promise((resolve) => setTimeout(resolve, 20));
      return false;
    }
  };
  for (let i = 0; !isOver(); i++) {
    if (areAllUp()) isSuspended = false;
    const kind = KIND_NAMES[i % KIND_NAMES.length] as KindName;
    const key = `${kind} ${writer}-${i}`;
    if (await write(kind, 'first', key, i)) waiting.push({ key, kind });
    if (waiting.length > WAITING_MAX && !isSuspended) {
      const { key: earlier, kind: its } = waiting.shift() as { key: string; kind: KindName };
      await write(its, 'second', earlier, i + 1);
    }
  }
}

async function until(holds: () => boolean | Promise<boolean>, what: () => unknown, limitMs = 20_000): Promise<void> {
  const endMs = performance.now() + limitMs;
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`waited in vain: ${JSON.stringify(what())}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

const THIS_BUILD = new URL('../../../../dist/node/index.js', import.meta.url).href;

describe('a cluster of the previous release', { timeout: 480_000 }, () => {
  let script = '';
  beforeAll(async () => {
    // Inside of the project, so that it finds packages; and not in a directory that git looks at.
    const cache = fileURLToPath(new URL('../../../../node_modules/.cache/hearsay', import.meta.url));
    script = join(cache, String(process.pid), 'upgrade-child.mjs');
    mkdirSync(dirname(script), { recursive: true });
    const entryPoint = fileURLToPath(new URL('../../../support/processes/upgrade-child.ts', import.meta.url));
    await build({
      ...{ entryPoints: [entryPoint], outfile: script, bundle: true, platform: 'node', format: 'esm' },
      target: 'node20',
      packages: 'external',
    });
    return () => rmSync(dirname(script), { recursive: true, force: true });
  });

  test.skipIf(!hasRelease(PREVIOUS))(
    '[UPGRADE] is upgraded node by node under writes: nothing is lost, and nothing deleted returns',
    async () => {
      const thatBuild = buildRelease(PREVIOUS).url;
      const nodes = ['a', 'b', 'c'].map((name) => new Node(name, temporaryDir()));
      const [a, b, c] = nodes as [Node, Node, Node];
      const looks = (): Promise<Look[]> => Promise.all(nodes.map((node) => node.ask('look')));
      let seen: unknown;
      const start = async (node: Node, library: string): Promise<void> => {
        await node.start(
          script,
          library,
          nodes.filter(({ isUp }) => isUp).map(({ url }) => url),
        );
        await node.ask('ready');
        node.isUp = true;
      };
      for (const node of nodes) await start(node, thatBuild);
      await until(
        async () => (seen = await looks()) && (seen as Look[]).every(({ up }) => up === 3),
        () => seen,
      );

      const setting = { key: KEY, join: nodes.map(({ entrance }) => entrance?.url as string), released: thatBuild };
      const features = await Features.enable(a, setting);

      const ledger = new Ledger();
      let isOver = false;
      later(() => (isOver = true));
      const writers = Array.from({ length: WRITERS }, (_, writer) => writeOn(writer, nodes, ledger, () => isOver));
      const phases: string[] = [];
      /** Lets the writers write, and notes how many writes that were. */
      const phase = async (name: string): Promise<void> => {
        const before = ledger.acknowledged;
        const up = nodes.filter(({ isUp }) => isUp);
        await features.step(up[phases.length % up.length] as Node);
        await until(
          () => ledger.acknowledged >= before + WRITES_MIN,
          () => [name, ledger.acknowledged - before, ledger.failures],
        );
        phases.push(`${name}: ${ledger.acknowledged - before}`);
      };
      const replace = async (node: Node, how: 'close' | 'SIGKILL'): Promise<void> => {
        const others = nodes.filter((other) => other !== node);
        const token = await node.ask('token');
        await Promise.all(others.map((other) => other.ask('resume', token)));
        await node.stop(how);
        // A session whose data the others have never waits for the node that is away.
        await Promise.all(others.map((other) => other.ask('resume', token)));
        await phase(`${node.name} is away`);
        await start(node, THIS_BUILD);
        await votersNamed(node);
        await phase(`${node.name} is new`);
      };
      await phase('all are old');
      await replace(a, 'close');
      await replace(b, 'SIGKILL');
      await replace(c, 'close');
      isOver = true;
      await Promise.all(writers);
      await features.expectWhole(nodes);

      await until(
        async () => {
          const all = (await looks()) as [Look, Look, Look];
          seen = all;
          const digests = new Set(all.map(({ clock, fingerprint }) => `${clock} ${fingerprint}`));
          return digests.size === 1 && all.every(({ hasResidue, sync }) => !hasResidue && sync === 'in sync');
        },
        () => seen,
      );
      for (const { counts, wentBack, state } of seen as Look[]) {
        expect({ wentBack, state }).toEqual({ wentBack: false, state: 'open' });
        const isWrong = /^(refused|bug|guard: alarm|.*unknown type)/;
        const wrong = Object.keys(counts).filter((name) => isWrong.test(name));
        expect(wrong).toEqual([]);
      }
      const contents = await Promise.all(nodes.map((node) => node.ask('contents')));
      expect(contents[1]).toEqual(contents[0]);
      expect(contents[2]).toEqual(contents[0]);
      const isRight = [...ledger.expected].filter(([key]) => !ledger.doubtful.has(key));
      const wanted = Object.fromEntries(isRight.filter(([, things]) => Object.keys(things).length > 0));
      const isCertain = (key: string): boolean => !ledger.doubtful.has(key) && !key.startsWith(FILE_PREFIX);
      const there = Object.fromEntries(Object.entries(contents[0] ?? {}).filter(([key]) => isCertain(key)));
      expect(there).toEqual(wanted);
      for (const node of nodes) {
        await node.stop('close');
        expect(await findingsInDir(node.dir)).toEqual([]);
      }
      console.log(`   from ${PREVIOUS}: ${phases.join(', ')}; without an answer: ${JSON.stringify(ledger.failures)}`);
      // Of every kind, most were written, and half of those changed.
      for (const kind of KIND_NAMES) {
        const after = isRight.filter(([key]) => key.startsWith(`${kind} `)).map(([, things]) => things);
        expect([kind, after.includes(KINDS[kind].afterSecond), after.length > 20]).toEqual([kind, true, true]);
      }
    },
  );
});
