/**
 * Real processes on a LAN of network namespaces (support/network/lan.ts), with faults of links, packets, processes, disks and
 * wall clocks during writes. After each fault, no write that a majority acknowledged is lost, and all clocks and
 * fingerprints are equal.
 *
 * It uses the `fast` detector and short faults, so that it fits into CI. `npm run soak` uses `lan` and the full
 * durations.
 */
import { cpSync, existsSync, lstatSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import type { ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { beforeAll, describe, expect, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { Lan, lanProblem } from '../../../support/network/lan.ts';
import { ON_BUNDLE } from '../../../support/processes/compile-child.ts';
import type { tasks } from '../../../support/processes/lan-child.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';
import { hasTool, needs } from '../../../support/tools.ts';

afterEachTidy();

const isSoak = process.env['npm_lifecycle_event'] === 'soak';
const PRESET = isSoak ? 'lan' : 'fast';
/** Beyond what either detector needs for *down*: 6.6 s and 14.4 s. */
const LONG_MS = isSoak ? 30_000 : 9_000;
/** Long enough to be suspected, too short for *down*. */
const PAUSE_MS = 3_000;
/** After a fault is over, until all are equal. */
const SECONDS_MS = 5_000;
/** Also on a machine that has other things to do. */
const PATIENCE_MS = 30_000;
/** In its namespace a node has all ports for itself. */
const PORT = 7717;

const FAKETIME = ['/usr/lib/x86_64-linux-gnu', '/usr/lib/aarch64-linux-gnu', '/usr/lib64', '/usr/lib']
  .map((dir) => `${dir}/faketime/libfaketimeMT.so.1`)
  .find((file) => existsSync(file));

type Tasks = typeof tasks;
type Look = ReturnType<Tasks['look']>;

/** One node: its namespace, its directory, and the process that runs or not. */
class LanNode {
  readonly name: string;
  readonly dir: string;
  readonly #cluster: LanCluster;
  #process: ChildProcess | null = null;
  #pid = 0;
  #calls = 0;
  readonly #answers = new Map<number, (answer: readonly [unknown, string | undefined]) => void>();

  constructor(cluster: LanCluster, name: string, dir: string) {
    this.#cluster = cluster;
    this.name = name;
    this.dir = dir;
  }

  /** Opens its store, and joins the first of the others; resolves when it takes connections. */
  async start(env: Readonly<Record<string, string>> = {}): Promise<void> {
    const { lan, key, nodes, script } = this.#cluster;
    const join = nodes.filter((node) => node !== this).map((node) => `http://${lan.addressOf(node.name)}:${PORT}`);
    const options = {
      ...{ dir: this.dir, name: this.name, key, pace: PRESET, detector: PRESET },
      ...{ join: this === nodes[0] && !existsSync(this.dir) ? [] : join, listen: { host: '0.0.0.0', port: PORT } },
    };
    const child = lan.fork(this.name, [script, JSON.stringify(options)], env);
    this.#process = child;
    await new Promise<void>((resolve, reject) => {
      child.once('exit', (code, signal) => reject(new Error(`${this.name} ended: ${code ?? signal}`)));
      child.on('message', ([what, ...rest]: [string | number, ...unknown[]]) => {
        if (what === 'ready') {
          this.#pid = rest[0] as number;
          return resolve();
        }
        if (what === 'acknowledged') return void this.#cluster.acknowledged.set(rest[0] as string, rest[1] as number);
        this.#answers.get(what as number)?.([rest[0], rest[1] as string | undefined]);
        this.#answers.delete(what as number);
      });
    });
  }

  async call<Name extends keyof Tasks>(
    name: Name,
    ...args: Parameters<Tasks[Name]>
  ): Promise<Awaited<ReturnType<Tasks[Name]>>> {
    const number = ++this.#calls;
    const answered = new Promise<readonly [unknown, string | undefined]>((resolve) =>
      this.#answers.set(number, resolve),
    );
    this.#process?.send([number, name, ...args]);
    const [result, code] = await answered;
    if (code !== undefined) throw new Error(`${this.name} could not ${name}: ${code}`);
    return result as Awaited<ReturnType<Tasks[Name]>>;
  }

  async kill(): Promise<void> {
    const child = this.#process as ChildProcess;
    const ended = new Promise((resolve) => child.once('close', resolve));
    process.kill(this.#pid, 'SIGKILL');
    await ended;
    this.#process = null;
  }

  async stop(): Promise<void> {
    const ended = new Promise((resolve) => this.#process?.once('close', resolve));
    await this.call('close');
    await ended;
    this.#process = null;
  }

  pause(): void {
    process.kill(this.#pid, 'SIGSTOP');
  }

  resume(): void {
    // Whoever entered the namespaces for it has stopped as well, as a shell does.
    process.kill(this.#process?.pid as number, 'SIGCONT');
    process.kill(this.#pid, 'SIGCONT');
  }
}

class LanCluster {
  readonly lan: Lan;
  readonly key = generateKey().text();
  readonly script: string;
  readonly nodes: readonly LanNode[];
  /** What writers were told is on a majority. */
  readonly acknowledged = new Map<string, number>();

  private constructor(lan: Lan, script: string, names: readonly string[]) {
    this.lan = lan;
    this.script = script;
    const dir = temporaryDir();
    this.nodes = names.map((name) => new LanNode(this, name, join(dir, name)));
  }

  /** So many members that know each other, each on its own machine as far as it can tell. */
  static async start(count: number): Promise<LanCluster> {
    const names = Array.from({ length: count }, (_, i) => `node-${i + 1}`);
    const lan = await Lan.start(names);
    later(() => lan.stop());
    const cluster = new LanCluster(lan, compiled, names);
    for (const node of cluster.nodes) await node.start();
    await cluster.whenAll(PATIENCE_MS, (looks) => areEqual(looks) && looks.every((look) => isInMesh(look, count)));
    return cluster;
  }

  looks(nodes = this.nodes): Promise<Look[]> {
    return Promise.all(nodes.map((node) => node.call('look')));
  }

  /** ms until what all `nodes` say of themselves is as it should be; fails with it when that takes too long. */
  async whenAll(limitMs: number, isSo: (looks: readonly Look[]) => boolean, nodes = this.nodes): Promise<number> {
    const beginMs = performance.now();
    for (;;) {
      const looks = await this.looks(nodes);
      const ms = performance.now() - beginMs;
      if (isSo(looks)) return ms;
      if (ms > limitMs) throw new Error(`not so after ${limitMs} ms: ${JSON.stringify(looks, null, 1)}`);
      await sleep(20);
    }
  }

  async write(w: 'one' | 'quorum' = 'quorum', nodes = this.nodes): Promise<void> {
    await Promise.all(nodes.map((node) => node.call('write', w, 2_000)));
  }

  /** Nobody writes any more; how many writes were refused or timed out, by code. */
  async rest(nodes = this.nodes): Promise<Record<string, number>[]> {
    return Promise.all(nodes.map((node) => node.call('rest')));
  }

  /** The acknowledged writes reach `count` more: proof that the cluster is at work. */
  async acknowledges(count: number): Promise<void> {
    const goal = this.acknowledged.size + count;
    const beginMs = performance.now();
    while (this.acknowledged.size < goal) {
      if (performance.now() - beginMs > PATIENCE_MS)
        throw new Error(`${goal - this.acknowledged.size} of ${count} writes were not acknowledged`);
      await sleep(10);
    }
  }

  /** ⚑ All have the same, and all that was acknowledged is there. Returns the ms that it took them. */
  async expectEqual(limitMs: number, nodes = this.nodes): Promise<number> {
    const ms = await this.whenAll(limitMs, areEqual, nodes);
    for (const node of nodes) expect(await node.call('lacks', [...this.acknowledged])).toEqual([]);
    expect(this.acknowledged.size).toBeGreaterThan(0);
    return ms;
  }
}

const areEqual = (looks: readonly Look[]): boolean =>
  looks.every((look) => !look.hasResidue) &&
  new Set(looks.map(({ clock, fingerprint }) => `${clock} ${fingerprint}`)).size === 1;

const isInMesh = ({ node, members }: Look, count: number): boolean => {
  const current = members.filter(({ isCurrent }) => isCurrent);
  return current.length === count && current.every((member) => member.node === node || member.link === 'equal');
};

/** While nodes write, their links are all equal only by chance. */
const isLinked = ({ members }: Look, count: number): boolean =>
  members.filter(({ isCurrent, link }) => isCurrent && (link === 'equal' || link === 'syncing')).length === count - 1;

const holdsForDown = (look: Look, name: string): boolean =>
  look.members.some((member) => member.name === name && member.state === 'down');

const downs = (looks: readonly Look[]): string[] =>
  looks.flatMap(({ name, verdicts }) =>
    verdicts.filter((verdict) => verdict.endsWith(' down')).map((v) => `${name}: ${v}`),
  );

const suspects = (looks: readonly Look[]): number =>
  looks.flatMap(({ verdicts }) => verdicts.filter((verdict) => verdict.endsWith(' suspect'))).length;

const addressesIn = ({ members }: Look, name: string): readonly string[] =>
  members.find((member) => member.name === name && member.isCurrent)?.addresses ?? [];

const problem = hasTool('ip') && hasTool('iptables') ? lanProblem() : 'iproute2 or iptables is not installed';
if (problem !== null) console.log(`test/daily/e2e/processes/lan.test.ts is skipped: ${problem}`);

let compiled: string;
beforeAll(async () => {
  if (problem !== null) return;
  const dir = join(
    fileURLToPath(new URL('../../../../node_modules/.cache/hearsay', import.meta.url)),
    String(process.pid),
  );
  compiled = join(dir, 'lan-child.mjs');
  await build({
    entryPoints: [fileURLToPath(new URL('../../../support/processes/lan-child.ts', import.meta.url))],
    plugins: [ON_BUNDLE],
    ...{ outfile: compiled, bundle: true, platform: 'node', format: 'esm', target: 'node20', packages: 'external' },
  });
  return () => rmSync(dir, { recursive: true, force: true });
});

const told = (text: string): void => console.log(`   ${text}`);

describe.skipIf(problem !== null)('a cluster on a LAN', { timeout: 240_000 }, () => {
  test('[LAN] during a partition both sides keep working, and they converge within seconds afterwards', async () => {
    const cluster = await LanCluster.start(3);
    const [a, b, c] = cluster.nodes as [LanNode, LanNode, LanNode];
    await cluster.write('quorum', [a, b]);
    await cluster.write('one', [c]);
    await cluster.acknowledges(20);
    const beginMs = performance.now();
    await cluster.lan.plug(c.name, false);
    await cluster.whenAll(PATIENCE_MS, (looks) => looks.every((look) => holdsForDown(look, c.name)), [a, b]);
    await cluster.whenAll(PATIENCE_MS, ([look]) => look?.sync === 'cut off', [c]);
    await cluster.acknowledges(50);
    await sleep(Math.max(0, LONG_MS - (performance.now() - beginMs)));
    await cluster.rest();
    const apart = new Set((await cluster.looks()).map(({ clock }) => clock)).size;
    expect(apart).toBeGreaterThan(1);
    await cluster.lan.plug(c.name, true);
    told(`cable: equal ${Math.round(await cluster.expectEqual(SECONDS_MS))} ms after it was back`);
  });

  test('[LAN] with a link cut in one direction, writes flow through the third node, and no member is marked down', async () => {
    const cluster = await LanCluster.start(3);
    const [a, , c] = cluster.nodes as [LanNode, LanNode, LanNode];
    await cluster.lan.cutOneWay(a.name, c.name);
    await cluster.write();
    await cluster.acknowledges(50);
    // The cut lasts at least this long, so that a wrong verdict has time to appear.
    await sleep(LONG_MS);
    await cluster.whenAll(PATIENCE_MS, (looks) => suspects(looks) > 0);
    const failures = await cluster.rest();
    // By way of b, since a and c have no connection that works.
    await cluster.expectEqual(SECONDS_MS);
    const looks = await cluster.looks();
    expect(downs(looks)).toEqual([]);
    await cluster.lan.mend(c.name);
    const ms = await cluster.whenAll(PATIENCE_MS, (all) => areEqual(all) && all.every((look) => isInMesh(look, 3)));
    told(
      `one way: ${suspects(looks)} suspected, writes that failed: ${JSON.stringify(failures)}, mesh again after ${Math.round(ms)} ms`,
    );
  });

  test('[LAN] with 20 % packet loss writes continue, no member is marked down, and all converge', async () => {
    const cluster = await LanCluster.start(3);
    for (const node of cluster.nodes) await cluster.lan.lose(node.name, 0.2);
    await cluster.write();
    await cluster.acknowledges(50);
    await sleep(LONG_MS);
    const failures = await cluster.rest();
    const underLoss = await cluster.expectEqual(PATIENCE_MS);
    for (const node of cluster.nodes) await cluster.lan.mend(node.name);
    const looks = await cluster.looks();
    expect(downs(looks)).toEqual([]);
    told(
      `loss: ${cluster.acknowledged.size} writes, failed ${JSON.stringify(failures)}, ${suspects(looks)} suspected, equal ${Math.round(underLoss)} ms after the last`,
    );
    await cluster.expectEqual(SECONDS_MS);
  });

  test('[LAN] kill -9 of one and then of two of five during writes loses nothing that a majority had', async () => {
    const cluster = await LanCluster.start(5);
    const [a, b, c, d, e] = cluster.nodes as [LanNode, LanNode, LanNode, LanNode, LanNode];
    await cluster.write();
    await cluster.acknowledges(100);
    await d.kill();
    await cluster.acknowledges(100);
    await e.kill();
    await cluster.acknowledges(100);
    // A majority that was asked has everything, whichever it is.
    const before = [...cluster.acknowledged];
    await c.call('readAll');
    expect(await c.call('lacks', before)).toEqual([]);
    await d.start();
    await e.start();
    await cluster.write('quorum', [d, e]);
    await cluster.acknowledges(50);
    // Both at once, in the middle of it all.
    await Promise.all([a.kill(), b.kill()]);
    await cluster.acknowledges(50);
    await a.start();
    await b.start();
    await cluster.rest();
    told(
      `kill -9: equal after ${Math.round(await cluster.expectEqual(PATIENCE_MS))} ms, ${cluster.acknowledged.size} writes`,
    );
  });

  test('[LAN] a process that pauses for 3 s is not marked down, and marks no other member down', async () => {
    const cluster = await LanCluster.start(3);
    const [, , c] = cluster.nodes as [LanNode, LanNode, LanNode];
    await cluster.write();
    await cluster.acknowledges(30);
    c.pause();
    await sleep(PAUSE_MS);
    c.resume();
    await cluster.acknowledges(30);
    await cluster.rest();
    await cluster.expectEqual(SECONDS_MS);
    const looks = await cluster.looks();
    expect(downs(looks)).toEqual([]);
    told(`pause of 3 s: ${suspects(looks)} suspected`);
  });

  test('[LAN] a process that pauses for long is marked down, marks no other member down when it resumes, and converges within seconds', async () => {
    const cluster = await LanCluster.start(3);
    const [a, b, c] = cluster.nodes as [LanNode, LanNode, LanNode];
    await cluster.write();
    await cluster.acknowledges(30);
    c.pause();
    const paused = sleep(LONG_MS);
    await cluster.whenAll(PATIENCE_MS, (looks) => looks.every((look) => holdsForDown(look, c.name)), [a, b]);
    await paused;
    await cluster.acknowledges(30);
    c.resume();
    await cluster.rest();
    const ms = await cluster.expectEqual(SECONDS_MS);
    await cluster.whenAll(PATIENCE_MS, (looks) => looks.every((look) => isInMesh(look, 3)));
    expect(downs(await cluster.looks([c]))).toEqual([]);
    told(`long pause: equal ${Math.round(ms)} ms after it`);
  });

  test('[LAN] a node that moves to another address is found again, with or without a restart', async () => {
    const cluster = await LanCluster.start(3);
    const [a, b, c] = cluster.nodes as [LanNode, LanNode, LanNode];
    const ids = (looks: readonly Look[]): string => looks.map(({ node }) => node).join();
    const before = ids(await cluster.looks());
    await cluster.write('quorum', [a, b]);
    await c.stop();
    await cluster.lan.setAddress(c.name, '10.77.0.103');
    await c.start();
    const isBackAt = (address: string) => (looks: readonly Look[]) =>
      looks.every((look) => isLinked(look, 3) && addressesIn(look, c.name).includes(`http://${address}:${PORT}`));
    const whenBackAt = async (address: string): Promise<number> => {
      const ms = await cluster.whenAll(PATIENCE_MS, isBackAt(address));
      await cluster.acknowledges(30);
      const written = [...cluster.acknowledged];
      await expect.poll(() => c.call('lacks', written), { timeout: PATIENCE_MS }).toEqual([]);
      await cluster.rest();
      await cluster.expectEqual(SECONDS_MS);
      await cluster.whenAll(PATIENCE_MS, (looks) => looks.every((look) => isInMesh(look, 3)));
      return ms;
    };
    const started = await whenBackAt('10.77.0.103');
    await cluster.write('quorum', [a, b]);
    // While it runs: DHCP gave it another one.
    await cluster.lan.setAddress(c.name, '10.77.0.203');
    const moved = await whenBackAt('10.77.0.203');
    expect(ids(await cluster.looks())).toBe(before);
    told(`another address: linked ${Math.round(started)} ms after the start, ${Math.round(moved)} ms after the move`);
  });

  test('[LAN] a wiped disk comes back as a new member, and the old one is removed', async () => {
    const cluster = await LanCluster.start(3);
    const [a, b, c] = cluster.nodes as [LanNode, LanNode, LanNode];
    await cluster.write();
    await cluster.acknowledges(100);
    const [{ node: old }] = (await cluster.looks([c])) as [Look];
    await c.kill();
    rmSync(c.dir, { recursive: true });
    await c.start();
    await cluster.acknowledges(50);
    // Four members until somebody says that the old one will not come back: its copy counts as one that may.
    const counts = (count: number) => (looks: readonly Look[]) =>
      looks.every(({ members }) => members.filter(({ isCurrent }) => isCurrent).length === count);
    await cluster.whenAll(PATIENCE_MS, counts(4));
    await a.call('remove', old);
    await cluster.whenAll(PATIENCE_MS, counts(3));
    await cluster.write('quorum', [c]);
    await cluster.acknowledges(50);
    await cluster.rest([a, b, c]);
    const ms = await cluster.expectEqual(SECONDS_MS);
    const looks = await cluster.whenAll(PATIENCE_MS, (all) => all.every((look) => isInMesh(look, 3)));
    const [{ node, members }] = (await cluster.looks([c])) as [Look];
    expect(node).not.toBe(old);
    expect(members.find((member) => member.node === old)?.status).toBe('removed');
    told(`wiped disk: equal ${Math.round(ms)} ms after the last write, in the mesh ${Math.round(looks)} ms later`);
  });

  test('[LAN] a node restored from a backup fetches what it lost, and reports the rollback', async () => {
    const cluster = await LanCluster.start(3);
    const [a, b, c] = cluster.nodes as [LanNode, LanNode, LanNode];
    await cluster.write();
    await cluster.acknowledges(50);
    await c.kill();
    // But for the socket by which its process had locked it.
    cpSync(c.dir, `${c.dir}-backup`, { recursive: true, filter: (file) => !lstatSync(file).isSocket() });
    await c.start();
    await cluster.write('quorum', [c]);
    await cluster.acknowledges(100);
    await c.kill();
    rmSync(c.dir, { recursive: true });
    renameSync(`${c.dir}-backup`, c.dir);
    await c.start();
    await cluster.write('quorum', [c]);
    await cluster.acknowledges(50);
    await cluster.rest();
    const ms = await cluster.expectEqual(SECONDS_MS);
    expect((await cluster.looks([a, b, c])).map(({ wentBack }) => wentBack)).toEqual([false, false, true]);
    told(`backup: equal ${Math.round(ms)} ms after the last write`);
  });

  test('[LAN] a wall clock that jumps an hour ahead and back marks no member down', async (context) => {
    needs('libfaketime', FAKETIME !== undefined);
    if (FAKETIME === undefined) return context.skip('libfaketime is not installed');
    const cluster = await LanCluster.start(3);
    const [, , c] = cluster.nodes as [LanNode, LanNode, LanNode];
    const file = `${c.dir}-time`;
    const set = (offset: string): void => writeFileSync(file, `${offset}\n`);
    set('+0');
    await c.stop();
    await c.start({
      ...{ LD_PRELOAD: FAKETIME, FAKETIME_TIMESTAMP_FILE: file, FAKETIME_NO_CACHE: '1' },
      ...{ FAKETIME_DONT_FAKE_MONOTONIC: '1', FAKETIME_DONT_RESET: '1' },
    });
    await cluster.write();
    for (const [offset, aheadMs] of [
      ['+1h', 3_600_000],
      ['-1h', -3_600_000],
      ['+0', 0],
    ] as const) {
      set(offset);
      await cluster.acknowledges(50);
      const [{ wallMs }] = (await cluster.looks([c])) as [Look];
      expect(Math.abs(wallMs - Date.now() - aheadMs)).toBeLessThan(60_000);
      await sleep(LONG_MS / 3);
    }
    await cluster.rest();
    await cluster.expectEqual(SECONDS_MS);
    expect(downs(await cluster.looks())).toEqual([]);
  });
});
