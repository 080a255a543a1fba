/**
 * An isolated LAN for tests with real processes. Each node has a network namespace, and all connect to one bridge in a
 * further namespace without an uplink. Tests can cut links, drop or refuse packets in one direction, and change
 * addresses.
 *
 *     test ── holder (unshare: network, mounts, processes) ── bridge ── cables ── node-1, node-2, …
 *
 * The holder is a `cat` that reads from the test, and owns all namespaces. However the test ends, the holder reads EOF
 * and exits. The kernel then kills all processes in its PID namespace, including stopped ones, and the networks
 * disappear with them. No other process sees any of this, so names need not be unique and no cleanup is needed.
 */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';

const run = promisify(execFile);

const isRoot = process.getuid?.() === 0;
const HOLDER = ['--mount', '--net', '--pid', '--fork', '--kill-child', ...(isRoot ? [] : ['--map-root-user'])];
const ENTER = ['--mount', '--net', '--pid', ...(isRoot ? [] : ['--user', '--preserve-credentials'])];

/** The kernel kills the process when the test exits, even if it is stopped. */
const MORTAL = ['--pdeathsig', 'KILL'];

/** A probe, run in a namespace that ends at once. */
const TRIAL = `mount -t tmpfs tmpfs /run && ip netns add probe && ip link add bridge0 type bridge &&
  ip link add cable0 type veth peer name eth0 netns probe &&
  ip netns exec probe iptables -A INPUT -m statistic --mode random --probability 0.5 -j DROP`;

/** Why this machine cannot provide such a LAN, or null if it can. */
export function lanProblem(): string | null {
  if (process.platform !== 'linux') return 'network namespaces are of Linux';
  try {
    execFileSync('setpriv', [...MORTAL, 'unshare', ...HOLDER, 'sh', '-ec', TRIAL], { stdio: 'pipe', timeout: 10_000 });
    return null;
  } catch (error) {
    const { stderr, message } = error as { stderr?: Buffer; message: string };
    const reason = stderr?.toString().trim() || message;
    return `needs root or user namespaces, util-linux, iproute2, iptables: ${reason.split('\n').at(-1)}`;
  }
}

export class Lan {
  readonly #holder: ChildProcess;
  readonly #pid: number;
  readonly #addresses = new Map<string, string>();

  private constructor(holder: ChildProcess, pid: number) {
    this.#holder = holder;
    this.#pid = pid;
  }

  /** `names`: of the nodes, at most 200, each up to 8 characters. They have the addresses 10.77.0.1, .2, …. */
  static async start(names: readonly string[]): Promise<Lan> {
    const script =
      'mount -t tmpfs tmpfs /run && ip link add bridge0 type bridge && ip link set bridge0 up && echo up && exec cat';
    const holder = spawn('unshare', [...HOLDER, 'sh', '-ec', script], { stdio: ['pipe', 'pipe', 'inherit'] });
    await once(holder.stdout, 'data');
    const { pid } = holder;
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8');
    const lan = new Lan(holder, Number.parseInt(children, 10));
    for (const [i, name] of names.entries()) {
      await lan.#inside(`ip netns add ${name}
        ip link add c-${name} type veth peer name eth0 netns ${name}
        ip link set c-${name} master bridge0 up
        ip -n ${name} link set lo up`);
      await lan.setAddress(name, `10.77.0.${i + 1}`);
    }
    return lan;
  }

  async #inside(script: string): Promise<void> {
    await run('nsenter', ['--target', String(this.#pid), ...ENTER, 'sh', '-ec', script]);
  }

  addressOf(name: string): string {
    return this.#addresses.get(name) ?? '';
  }

  /** Replaces the node's address. */
  async setAddress(name: string, address: string): Promise<void> {
    this.#addresses.set(name, address);
    await this.#inside(`ip -n ${name} address flush dev eth0
      ip -n ${name} address add ${address}/24 dev eth0
      ip -n ${name} link set eth0 up`);
  }

  /** Pulls the cable out at the bridge, or puts it back. */
  async plug(name: string, isIn: boolean): Promise<void> {
    await this.#inside(`ip link set c-${name} ${isIn ? 'up' : 'down'}`);
  }

  /** Drops the packets from `from` to `to`, but not those in the other direction. */
  async cutOneWay(from: string, to: string): Promise<void> {
    await this.#inside(`ip netns exec ${to} iptables -A INPUT -s ${this.addressOf(from)} -j DROP`);
  }

  /** This share of the packets that arrive at a node is lost. */
  async lose(name: string, share: number): Promise<void> {
    await this.#inside(
      `ip netns exec ${name} iptables -A INPUT -i eth0 -m statistic --mode random --probability ${share} -j DROP`,
    );
  }

  /** Removes all packet loss and cuts at `name`. */
  async mend(name: string): Promise<void> {
    await this.#inside(`ip netns exec ${name} iptables -F INPUT`);
  }

  /** Returns the command line that runs `words` in the namespace of `name`, with a mount namespace of its own. */
  commandOn(name: string, words: readonly string[]): [string, ...string[]] {
    // nsenter stops when its program is stopped. It would then outlive the test, and keep the namespaces alive.
    return [
      'setpriv',
      ...MORTAL,
      'nsenter',
      '--target',
      String(this.#pid),
      ...ENTER,
      'ip',
      'netns',
      'exec',
      name,
      ...words,
    ];
  }

  /** Runs a program in the namespace of `name` to its end, and returns its output. Rejects if it fails. */
  async run(name: string, words: readonly string[]): Promise<string> {
    const [program, ...args] = this.commandOn(name, words);
    return (await run(program, args)).stdout;
  }

  /** Runs a Node.js program in the namespace of `name`, with a channel for messages. */
  fork(name: string, args: readonly string[], env: Readonly<Record<string, string>> = {}): ChildProcess {
    const variables = Object.entries(env).map(([key, value]) => `${key}=${value}`);
    const [program, ...words] = this.commandOn(name, ['env', ...variables, process.execPath, ...args]);
    return spawn(program, words, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  }

  /** Ends every process in it, and the networks. */
  async stop(): Promise<void> {
    const ended = once(this.#holder, 'close');
    this.#holder.stdin?.end();
    await ended;
  }
}
