/**
 * `hearsay doctor`: looks for what is wrong before somebody has to wonder: this machine, the data directory, the port, the
 * network, and the node with its members where it runs. Each finding says what to do.
 *
 * Findings are `good`, `bad` (something does not work, or will not), `warning` (it works, and somebody should know) or `skipped`
 * (could not be looked at, and why). Exit code 1 when one is bad. Nothing is changed: the one file it writes it takes away.
 * Multicast is sent only if the node uses LAN discovery, or with `--lan`.
 */
import type { NodeOptions } from '../source.ts';
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { existsSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { createServer, connect as connectTcp } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join, resolve } from 'node:path';
import type { Status } from '../../src/client/index.ts';
import { HearsayError, loadKey, nearby } from '../../src/index.ts';
import { connect } from '../client.ts';
import { keyFileOf } from '../credentials.ts';
import { EXIT, type Failure, failureOf } from '../failure.ts';
import { bytesText } from '../format.ts';
import { oneLine, paint, print, printJson } from '../output.ts';
import { isLoopbackHost } from '../platform.ts';
import { clockTroubleOf, problemsOf, SKEW_MS } from './status.ts';

export interface DoctorOptions extends NodeOptions {
  readonly dir: string;
  /** Test multicast and look for nodes on the LAN, whether or not a node uses LAN discovery. */
  readonly lan?: boolean;
}

export type State = 'good' | 'warning' | 'bad' | 'skipped';

export interface Finding {
  readonly check: string;
  readonly state: State;
  readonly text: string;
  /** What to do about it; null: nothing. */
  readonly todo: string | null;
}

type Found = Omit<Finding, 'check'>;

const good = (text: string): Found => ({ state: 'good', text, todo: null });
const bad = (text: string, todo: string): Found => ({ state: 'bad', text, todo });
const warning = (text: string, todo: string): Found => ({ state: 'warning', text, todo });
const skipped = (text: string): Found => ({ state: 'skipped', text, todo: null });

export async function doctor({ json, dir, lan, ...options }: DoctorOptions, version: string): Promise<void> {
  const { status, refusal } = await statusOf(options);
  const isHere = isLoopbackHost(connect(options).url.hostname);
  // A node that runs here says itself where its data is.
  const home = (isHere ? status?.storage.dir : null) ?? resolve(dir);
  const isLanWanted = lan === true || (status !== null && status.peers.discovery !== null);
  const noLan = skipped(
    `${status === null ? 'no node is known to use' : 'the node does not use'} LAN discovery: --lan tests it anyway`,
  );
  const checks: readonly (readonly [name: string, check: () => Promise<readonly Found[]> | readonly Found[]])[] = [
    ['versions', () => checkVersions(version)],
    ['packages', () => checkPackages()],
    ['open files', () => [checkOpenFiles()]],
    ['directory', () => checkDirectory(home)],
    ['keys', () => checkKeys(home)],
    ['node', () => (refusal === null ? checkNode(status, options.url) : [refusalFinding(refusal)])],
    ['clocks', () => [...checkOwnClock(status), ...checkClocks(status)]],
    ['members', () => checkMembers(status)],
    ['multicast', () => (isLanWanted ? checkMulticast() : [noLan])],
    ['LAN', () => (isLanWanted ? checkLan(status) : [noLan])],
  ];
  let isWell = true;
  for (const [check, look] of checks) {
    for (const found of await look()) {
      isWell &&= found.state !== 'bad';
      const finding: Finding = { check, ...found };
      if (json) await printJson(finding);
      else for (const line of linesOf(finding)) await print(line);
    }
  }
  if (!isWell) process.exitCode = EXIT.failed;
}

const MARKS = { good: ['ok', 'green'], warning: ['!', 'yellow'], bad: ['!!', 'red'], skipped: ['-', 'dim'] } as const;

function linesOf({ check, state, text, todo }: Finding): string[] {
  const [mark, colour] = MARKS[state];
  const line = `${paint(mark.padEnd(2), colour)}  ${paint(check.padEnd(10), 'dim')}  ${oneLine(text)}`;
  return todo === null ? [line] : [line, `${' '.repeat(16)}${todo}`];
}

/** A node that takes longer is in trouble. */
const ANSWER_MS = 5_000;

/** Both null: no node answers there. `refusal`: why it, or what is there instead, does not tell. */
async function statusOf(options: NodeOptions): Promise<{ status: Status | null; refusal: Failure | null }> {
  const impatience = AbortSignal.timeout(ANSWER_MS);
  try {
    return { status: await connect(options).status({ signal: impatience }), refusal: null };
  } catch (error) {
    const failure = failureOf(error);
    const isAbsent = impatience.aborted || failure.code === 'Unreachable';
    return { status: null, refusal: isAbsent ? null : failure };
  }
}

// ---------------------------------------------------------------- this machine

const NODE_LEAST = [20, 19] as const;

export function checkVersions(version: string, node = process.versions.node): Found[] {
  const [major = 0, minor = 0] = node.split('.').map(Number);
  const text = `hearsay ${version} on Node ${node}, ${process.platform} ${process.arch}`;
  const isEnough = major > NODE_LEAST[0] || (major === NODE_LEAST[0] && minor >= NODE_LEAST[1]);
  return [isEnough ? good(text) : bad(text, `hearsay needs Node ${NODE_LEAST.join('.')} or later: install that.`)];
}

/** What is loaded only when it is needed, so that it would fail only then. */
async function checkPackages(): Promise<Found[]> {
  const found: Found[] = [];
  try {
    await import('lmdb');
    found.push(good('lmdb can be loaded'));
  } catch (error) {
    const why = oneLine((error as Error).message.split('\n', 1)[0] ?? '');
    found.push(bad(`lmdb cannot be loaded: ${why}`, 'Install it anew on this machine: npm rebuild lmdb'));
  }
  for (const [name, purpose] of OPTIONAL) {
    const isThere = isInstalled(name);
    found.push(
      isThere
        ? good(`${name} is there: ${purpose}`)
        : skipped(`without ${name}, which is not installed, no ${purpose}`),
    );
  }
  return found;
}

/** Found, not loaded: loading some takes a second. */
function isInstalled(name: string): boolean {
  try {
    return import.meta.resolve(name) !== '';
  } catch {
    return false;
  }
}

const OPTIONAL = [
  ['prom-client', 'metrics'],
  ['hyperswarm', 'peers behind NAT (--swarm)'],
] as const;

/** Each connection is a file; a node may have 10,000, and a store a few dozen. */
const OPEN_FILES_LEAST = 4_096;

function checkOpenFiles(): Found {
  const limit = openFilesLimit();
  if (limit === null) return skipped('this system does not tell how many files a process may have open');
  const text = `a process may have ${limit === Number.POSITIVE_INFINITY ? 'any number of' : limit} files open`;
  if (limit >= OPEN_FILES_LEAST) return good(text);
  return warning(text, 'Each connection is one: ulimit -n 65536, or LimitNOFILE= of the systemd unit.');
}

function openFilesLimit(): number | null {
  // Not the addresses of the other ends, whose names would be looked up.
  const { report } = process as { report?: NodeJS.ProcessReport & { excludeNetwork?: boolean } };
  if (report === undefined) return null;
  report.excludeNetwork = true;
  const { userLimits } = report.getReport() as { userLimits?: { open_files?: { soft?: number | string } } };
  const soft = userLimits?.open_files?.soft;
  if (soft === 'unlimited') return Number.POSITIVE_INFINITY;
  return soft === undefined || !Number.isFinite(Number(soft)) ? null : Number(soft);
}

// ---------------------------------------------------------------- the directory

/** A store that has no room fails, and goes on only when there is some. */
const FREE_BYTES_LEAST = 1_000_000_000;

function checkDirectory(dir: string): Found[] {
  if (!existsSync(dir)) {
    return [skipped(`${dir} is not there: a node that is started makes it (--dir looks at another one)`)];
  }
  const found: Found[] = [];
  const probe = join(dir, `doctor-${randomBytes(4).toString('hex')}.tmp`);
  try {
    writeFileSync(probe, 'hearsay doctor');
    found.push(good(`${dir} can be written`));
  } catch (error) {
    found.push(
      bad(
        `${dir} cannot be written: ${(error as Error).message}`,
        'Give it to the user that runs the node, or choose another one with --dir.',
      ),
    );
  } finally {
    rmSync(probe, { force: true });
  }
  const { bavail, bsize, blocks } = statfsSync(dir);
  const free = bavail * bsize;
  const text = `${bytesText(free)} of ${bytesText(blocks * bsize)} are free on its disk`;
  found.push(free >= FREE_BYTES_LEAST ? good(text) : bad(text, 'Make room: a store on a full disk takes no writes.'));
  return found;
}

function checkKeys(dir: string): Found[] {
  const file = keyFileOf(dir);
  const found: Found[] = [];
  if (existsSync(file)) {
    try {
      loadKey({ file });
      found.push(good(`${file} holds a key, and nobody else may read it`));
    } catch (error) {
      const isExposed = error instanceof HearsayError && error.code === 'KeyFileExposed';
      const todo = isExposed
        ? `chmod 600 ${file}`
        : 'Put the key of the cluster there again: hearsay invite, elsewhere, shows it.';
      found.push(bad((error as Error).message, todo));
    }
  }
  for (const name of ['HEARSAY_KEY', 'HEARSAY_TOKEN']) {
    if ((process.env[name] ?? '') === '') continue;
    const todo = 'It is needed at the first start only; a file (--key-file, --token-file) is seen by fewer.';
    found.push(warning(`${name} is set here: every program that is started from here can read it`, todo));
  }
  return found.length === 0 ? [skipped('no key here: without one a node listens to its own machine only')] : found;
}

// ---------------------------------------------------------------- the node

const refusalFinding = ({ code, message, hint }: Failure): Found =>
  bad(`${message} [${code}]`, hint ?? 'docs/reference/ERRORS.md says what the code means.');

async function checkNode(status: Status | null, url: string): Promise<Found[]> {
  if (status === null) return [await checkPort(url)];
  const { name, node, role, listening, sync } = status;
  const problems = problemsOf(status).map((text) => {
    const [what = '', ...todo] = text.split(/(?<=\.) (?=[A-Z])/);
    return bad(what, todo.length === 0 ? 'See: hearsay status' : todo.join(' '));
  });
  const where = listening === null ? 'does not listen' : `listens at ${listening.host}, port ${listening.port}`;
  const found = [good(`${oneLine(name)} (${node.slice(0, 8)}) runs, ${role}, ${sync}; ${where}`), ...problems];
  const others = status.members.filter(({ isSelf, isCurrent }) => isCurrent && !isSelf);
  if (others.length > 0 && listening !== null && isLoopbackHost(listening.host)) {
    const isReachedFromAfar = others.some(({ addresses }) =>
      addresses.some((each) => !isLoopbackHost(new URL(each).hostname)),
    );
    if (isReachedFromAfar) {
      const text = 'it listens to its own machine only, and has members on others: they cannot connect to it';
      found.push(warning(text, 'Start it with --lan, or with --host 0.0.0.0.'));
    }
  }
  return found;
}

/** Nobody answers: may a node be started at that port? */
function checkPort(url: string): Promise<Found> {
  const { hostname, port } = connect({ url }).url;
  if (!isLoopbackHost(hostname)) {
    return Promise.resolve(
      bad(
        `no node answers at ${url}`,
        'Is it running, and does it listen there? hearsay doctor, on its machine, says more.',
      ),
    );
  }
  return new Promise((settle) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => {
      const isTaken = error.code === 'EADDRINUSE';
      const text = isTaken
        ? `port ${port} is taken, by something that is no node (or speaks https)`
        : `port ${port} cannot be listened on: ${error.message}`;
      settle(bad(text, 'Start a node on another one with --port, or any free one with --port 0.'));
    });
    server.listen({ host: '127.0.0.1', port: Number(port) }, () => {
      server.close(() => settle(skipped(`no node runs at ${url}; port ${port} is free for one: hearsay start`)));
    });
  });
}

const USE_NTP = 'Let all machines ask a time server: timedatectl set-ntp true, or the like.';

/** Trouble that may be over already is a warning. */
function checkOwnClock(status: Status | null): Found[] {
  if (status === null) return [];
  const finding = status.clockTrouble?.kind === 'unset' ? bad : warning;
  return clockTroubleOf(status).map((text) => finding(text, USE_NTP));
}

function checkClocks(status: Status | null): Found[] {
  if (status === null) return [skipped('of other nodes nothing is known while none runs here')];
  const skews = status.links.flatMap(({ name, clockSkewMs }) => (clockSkewMs === null ? [] : [{ name, clockSkewMs }]));
  if (skews.length === 0) return [skipped('no other node is connected to compare clocks with')];
  // Those that are far off are among the problems of the node.
  const most = Math.max(...skews.map(({ clockSkewMs }) => Math.abs(clockSkewMs)));
  if (most < SKEW_MS)
    return [
      good(
        `${skews.length === 1 ? 'the clock of 1 connected node is' : `the clocks of ${skews.length} connected nodes are`} within ${Math.ceil(most)} ms of this one`,
      ),
    ];
  const text = `clocks are up to ${(most / 1_000).toFixed(1)} s apart: of concurrent writes the wrong one may win`;
  return [bad(text, USE_NTP)];
}

/** For a member to answer at one of its addresses. */
const CONNECT_MS = 2_000;

async function checkMembers(status: Status | null): Promise<Found[]> {
  if (status === null) return [];
  const others = status.members.filter(({ isSelf, isCurrent }) => isCurrent && !isSelf);
  const newer = status.counts['ignored: unknown type of message'] ?? 0;
  const found: Found[] = [];
  if (newer > 0) {
    const text = `a peer speaks of things that this build does not know (${newer} messages): it is newer`;
    found.push(warning(text, 'Upgrade this node, one node at a time.'));
  }
  const reached = await Promise.all(
    others.map(async ({ name, addresses }) => {
      if (addresses.length === 0) return skipped(`${oneLine(name)} takes no connections: it connects to others`);
      const open = await Promise.all(addresses.map(canConnect));
      const at = addresses[open.indexOf(true)];
      if (at !== undefined) return good(`${oneLine(name)} takes connections at ${oneLine(at)}`);
      const text = `${oneLine(name)} takes no connection from here at ${addresses.map(oneLine).join(', ')}`;
      return warning(text, 'Is it running? Does a firewall stand between? Nodes can also connect the other way round.');
    }),
  );
  found.push(...reached);
  return found.length === 0 ? [skipped('the node has no other members')] : found;
}

function canConnect(address: string): Promise<boolean> {
  const url = URL.canParse(address) ? new URL(address) : null;
  if (url === null) return Promise.resolve(false);
  return new Promise((settle) => {
    const port = Number(url.port) || (url.protocol === 'https:' ? 443 : 80);
    const socket = connectTcp({ host: url.hostname.replace(/^\[|\]$/g, ''), port, timeout: CONNECT_MS });
    const end = (isOpen: boolean): void => {
      socket.destroy();
      settle(isOpen);
    };
    socket.once('connect', () => end(true));
    socket.once('timeout', () => end(false));
    socket.once('error', () => end(false));
  });
}

// ---------------------------------------------------------------- the network

const MDNS_GROUP = '224.0.0.251';
const MDNS_PORT = 5353;
/** Multicast on one machine takes no time; this is patience with a busy one. */
const HEAR_MS = 1_500;

/** Sends a question to the group of multicast DNS from each address of this machine, and listens whether it comes. */
async function checkMulticast(): Promise<Found[]> {
  const addresses = Object.values(networkInterfaces())
    .flatMap((each) => each ?? [])
    .filter(({ internal, family }) => !internal && family === 'IPv4')
    .map(({ address }) => address);
  if (addresses.length === 0) return [skipped('this machine is on no network')];
  return Promise.all(addresses.map(async (address) => heardFinding(address, await isHeard(address))));
}

function heardFinding(address: string, heard: boolean | Error): Found {
  if (heard === true)
    return good(`what is sent to the network from ${address} is heard (multicast, UDP port ${MDNS_PORT})`);
  const why = heard === false ? 'nothing is heard' : heard.message;
  return warning(
    `what is sent to the network from ${address} is not heard: ${why}`,
    `Nodes do not find each other there: allow UDP port ${MDNS_PORT} and multicast in the firewall, or name nodes with --join.`,
  );
}

function isHeard(address: string): Promise<boolean | Error> {
  const name = `hearsay-doctor-${randomBytes(6).toString('hex')}`;
  return new Promise((settle) => {
    const listener = createSocket({ type: 'udp4', reuseAddr: true });
    const sender = createSocket('udp4');
    const end = (heard: boolean | Error): void => {
      clearTimeout(timer);
      for (const socket of [listener, sender])
        socket
          .removeAllListeners()
          .on('error', () => {})
          .close();
      settle(heard);
    };
    const timer = setTimeout(() => end(false), HEAR_MS);
    for (const socket of [listener, sender]) socket.once('error', end);
    listener.on('message', (bytes) => {
      if (bytes.includes(name)) end(true);
    });
    listener.bind(MDNS_PORT, () => {
      try {
        listener.addMembership(MDNS_GROUP, address);
      } catch (error) {
        return end(error as Error);
      }
      sender.bind(0, address, () => {
        sender.setMulticastInterface(address);
        sender.setMulticastLoopback(true);
        sender.send(questionOf(name), MDNS_PORT, MDNS_GROUP);
      });
    });
  });
}

/** One question of DNS, for the record TXT of a name that nobody has. */
function questionOf(name: string): Buffer {
  const header = Buffer.alloc(12);
  header.writeUInt16BE(1, 4);
  const labels = [name, 'local'].map((label) => Buffer.concat([Buffer.from([label.length]), Buffer.from(label)]));
  return Buffer.concat([header, ...labels, Buffer.from([0, 0, 16, 0, 1])]);
}

async function checkLan(status: Status | null): Promise<Found[]> {
  const discovery = status?.peers.discovery ?? null;
  if (discovery !== null) {
    const ours = discovery.sightings.filter(({ isOurs }) => isOurs).length;
    const text = `the node hears ${ours} of its cluster on the LAN, ${discovery.sightings.length - ours} of others`;
    return [discovery.warning === null ? good(text) : warning(oneLine(discovery.warning), 'Name nodes with --join.')];
  }
  const { nodes, warning: why } = await nearby();
  if (why !== null) return [warning(`nodes on the LAN may not be heard: ${oneLine(why)}`, 'Name nodes with --join.')];
  const names = nodes.map(({ name }) => oneLine(name)).slice(0, 5);
  return [good(nodes.length === 0 ? 'no node announces itself on the LAN' : `on the LAN: ${names.join(', ')}`)];
}
