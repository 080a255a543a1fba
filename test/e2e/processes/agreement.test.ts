/**
 * Agreement between real processes. Three members compete for a lock and work on a queue while they are killed, paused,
 * partitioned and started from an old copy of their directory. They report to one recorder, which checks that the lock
 * never had two valid holders and that every acknowledged job was done. A second test mixes in a build without agreement.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, lstatSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import { describe, expect, test } from 'vitest';
import { generateKey } from '../../../src/auth/key.ts';
import type { Event, tasks } from '../../support/agreement-child.ts';
import { eventually } from '../../support/eventually.ts';
import { type Proxy, startProxy } from '../../support/proxy.ts';
import { buildRelease, hasCommit } from '../../support/released.ts';
import { afterEachTidy, later, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const THIS_BUILD = new URL('../../../dist/src/index.js', import.meta.url).href;
/** The last release without agreement. It runs on the packages that are installed. A shallow clone skips its test. */
const WITHOUT_AGREEMENT = '5fd3495fe77b0c721d24803901ee07e886cb438f';
const KEY = generateKey().text();

type Tasks = typeof tasks;
type Held = Extract<Event, { type: 'held' }>;

class Recorder {
  readonly held: Held[] = [];
  readonly added = new Set<string>();
  readonly done = new Set<string>();
  readonly errors: string[] = [];

  take(event: Event): void {
    if (event.type === 'held') this.held.push(event);
    else if (event.type === 'error') this.errors.push(event.text);
    else this[event.type].add(event.job);
  }

  /** Resolves when the lock has changed hands a few more times, and more jobs were added and done. */
  async progress(): Promise<void> {
    const counts = (): number[] => [new Set(this.held.map(({ token }) => token)).size, this.added.size, this.done.size];
    const before = counts();
    await eventually(() => {
      for (const [i, count] of counts().entries()) expect(count).toBeGreaterThan((before[i] as number) + 3);
    });
  }
}

/** Returns the moments at which a lease was valid although a later one had begun, or another holder had its token. */
function overlapsIn(held: readonly Held[]): Held[] {
  const inOrder = held.toSorted((one, other) => one.atNs - other.atNs);
  return inOrder.filter(({ token, holder }, i) => {
    const before = inOrder[i - 1];
    return before !== undefined && (token < before.token || (token === before.token && holder !== before.holder));
  });
}

/** A member that reaches the others only through proxies, one for each pair. */
class Member {
  readonly name: string;
  readonly dir = temporaryDir();
  readonly inbound: Proxy[] = [];
  readonly outbound: Proxy[] = [];
  id = '';
  readonly #setting: Setting;
  #child!: ChildProcess;
  #askedCount = 0;
  readonly #answers = new Map<number, (result: unknown, error?: string) => void>();

  constructor(name: string, setting: Setting) {
    this.name = name;
    this.#setting = setting;
  }

  async start(library = THIS_BUILD): Promise<void> {
    const { script, recorder, nowhere } = this.#setting;
    const peers = { join: this.outbound.map(({ url }) => url), addresses: [nowhere] };
    const options = { dir: this.dir, name: this.name, key: KEY, listen: { port: 0, host: '127.0.0.1' }, ...peers };
    const child = fork(script, [
      library,
      JSON.stringify({ ...options, discovery: 'none', pace: { roundDelayMs: 20 } }),
    ]);
    this.#child = child;
    later(() => child.kill('SIGKILL'));
    child.on('message', ([number, result, error]: [number | 'event', unknown, string?]) => {
      if (number === 'event') recorder.take(result as Event);
      else this.#answers.get(number)?.(result, error);
    });
    child.on('exit', (code) => {
      if (code !== null) recorder.errors.push(`${this.name} exited with ${code}`);
      for (const answer of this.#answers.values()) answer(null, `${this.name} has ended`);
    });
    await this.#answer(0);
    const port = await this.ask('port');
    for (const proxy of this.inbound) proxy.targetPort = port;
    this.mend();
    this.id = (await this.ask('look')).node;
  }

  ask<Name extends keyof Tasks>(name: Name, ...args: Parameters<Tasks[Name]>) {
    this.#child.send([++this.#askedCount, name, ...args]);
    return this.#answer(this.#askedCount) as Promise<Awaited<ReturnType<Tasks[Name]>>>;
  }

  #answer(number: number): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#answers.set(number, (result, error) => (error === undefined ? resolve(result) : reject(new Error(error))));
    });
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.kill(signal);
  }

  async kill(): Promise<void> {
    const ended = once(this.#child, 'close');
    this.#child.kill('SIGKILL');
    await ended;
    // Another process may get its port.
    for (const proxy of this.inbound) proxy.cut();
  }

  mend(): void {
    for (const proxy of this.inbound) proxy.mend();
  }
}

interface Setting {
  readonly script: string;
  readonly recorder: Recorder;
  /** The address that members advertise. It refuses every connection. */
  readonly nowhere: string;
}

async function cutProxy(): Promise<Proxy> {
  const proxy = await startProxy(0);
  later(() => proxy.close());
  proxy.cut();
  return proxy;
}

async function startMembers(recorder: Recorder, libraries: readonly string[]): Promise<[Member, Member, Member]> {
  const script = join(temporaryDir(), 'agreement-child.mjs');
  const entryPoints = [fileURLToPath(new URL('../../support/agreement-child.ts', import.meta.url))];
  buildSync({ entryPoints, outfile: script, platform: 'node', format: 'esm' });
  const setting = { script, recorder, nowhere: (await cutProxy()).url };
  const members = ['a', 'b', 'c'].map((name) => new Member(name, setting));
  for (const [i, member] of members.entries()) {
    for (const earlier of members.slice(0, i)) {
      const proxy = await cutProxy();
      earlier.inbound.push(proxy);
      member.outbound.push(proxy);
    }
  }
  for (const [i, member] of members.entries()) await member.start(libraries[i]);
  for (const member of members) await eventually(async () => expect((await member.ask('look')).up).toBe(3));
  return members as [Member, Member, Member];
}

const copy = (from: string, to: string): void =>
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });

describe.skipIf(process.platform === 'win32')('agreement between processes', { timeout: 180_000 }, () => {
  test('the recorder notices two holders', () => {
    const at = (atNs: number, token: number, holder: string): Held => ({ type: 'held', atNs, token, holder });
    expect(overlapsIn([at(3, 2, 'b'), at(1, 1, 'a'), at(2, 1, 'a')])).toEqual([]);
    expect(overlapsIn([at(1, 1, 'a'), at(3, 1, 'a'), at(2, 2, 'b')])).toHaveLength(1);
    expect(overlapsIn([at(1, 1, 'a'), at(2, 1, 'b')])).toHaveLength(1);
  });

  test('kills, pauses, partitions and an old directory give no two holders and lose no job', async () => {
    const recorder = new Recorder();
    const members = await startMembers(recorder, []);
    await members[0].ask('init');
    for (const member of members) await member.ask('compete');
    const restart = async (member: Member): Promise<void> => {
      await member.start();
      await member.ask('compete');
    };
    /** Waits until the table names all three runs, and returns the leader. */
    const healed = async (): Promise<Member> => {
      await recorder.progress();
      return eventually(async () => {
        const reports = await Promise.all(members.map((member) => member.ask('agreement')));
        const leader = members.find(({ id }) => id === reports[0]?.leader) as Member;
        const voters = members.map(() => ({ state: 'named' }));
        for (const report of reports)
          expect(report).toMatchObject({ leader: leader.id, isChangingVoters: false, voters });
        return leader;
      });
    };
    /** Each fault hits a leader that also holds the lock. */
    const victim = async (): Promise<Member> => {
      const leader = await healed();
      await eventually(() => leader.ask('keepLock'));
      return leader;
    };

    const killed = await victim();
    await killed.kill();
    await recorder.progress();
    await restart(killed);

    const paused = await victim();
    paused.signal('SIGSTOP');
    await recorder.progress();
    const old = temporaryDir();
    copy(paused.dir, old);
    paused.signal('SIGCONT');

    // The partition is silent at first, so the old leader keeps its links.
    const isolated = await victim();
    const cables = [...isolated.inbound, ...isolated.outbound];
    for (const cable of cables) cable.freeze();
    await recorder.progress();
    for (const cable of cables) cable.cut();
    for (const cable of cables) cable.mend();

    await healed();
    await paused.kill();
    rmSync(paused.dir, { recursive: true });
    copy(old, paused.dir);
    await restart(paused);

    await victim();
    await Promise.all(members.map((member) => member.kill()));
    for (const member of members) await restart(member);
    await recorder.progress();

    for (const member of members) await member.ask('stopAdding');
    await eventually(() => expect([...recorder.added].filter((job) => !recorder.done.has(job))).toEqual([]));
    expect(overlapsIn(recorder.held)).toEqual([]);
    expect(recorder.errors).toEqual([]);
  });

  test.skipIf(!hasCommit(WITHOUT_AGREEMENT))(
    'an older build syncs data, blocks init, and is an absent voter',
    async () => {
      const dir = temporaryDir();
      buildRelease({ commit: WITHOUT_AGREEMENT }, dir);
      const older = pathToFileURL(join(dir, 'dist', 'src', 'index.js')).href;
      const recorder = new Recorder();
      const members = await startMembers(recorder, [THIS_BUILD, THIS_BUILD, older]);
      const [a, b, c] = members;
      const expectSyncing = async (phase: string): Promise<void> => {
        for (const writer of members) {
          await writer.ask('write', phase + writer.name);
          for (const reader of members) expect(await reader.ask('read', phase + writer.name)).toBe(phase + writer.name);
        }
        for (const member of members) expect(await member.ask('refusals')).toEqual([]);
      };
      await expectSyncing('mixed');
      await expect(a.ask('init')).rejects.toThrow(
        new RegExp(`^AgreementRefused.* c \\(${c.id}\\) runs a version without`),
      );

      await c.kill();
      await c.start();
      await c.ask('write', 'upgraded');
      await a.ask('init');
      expect(await c.ask('agree', 'first')).toBe(true);

      await c.kill();
      await c.start(older);
      await expectSyncing('downgraded');
      expect(await b.ask('agree', 'second')).toBe(true);
      expect((await a.ask('agreement')).voters).toContainEqual({ node: c.id, state: 'absent' });
      expect(recorder.errors).toEqual([]);
    },
  );
});
