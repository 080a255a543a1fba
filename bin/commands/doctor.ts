/**
 * `hearsay doctor`: checks this machine, the data directory, the port and the network, and also the node and its
 * members if a node is running. Problems come first, the likeliest cause on top, and each has a suggested fix.
 *
 * A finding is `good`, `bad` (something does not or will not work), `warning` (it works but needs attention) or
 * `skipped` (the check could not run). The exit code is 1 if any finding is bad. The command changes nothing: it writes
 * one temporary file and removes it. It sends multicast only if the node uses LAN discovery, or with `--lan`.
 *
 * The checks that `GET /v1/doctor` also runs are in `diagnose` (src/api/diagnosis/diagnosis.ts). Those here test this
 * machine or send packets from it. A check of `diagnose` is shown only if the list in `doctor` asks for it by name. The
 * names are public: `--json` prints them as `check`.
 */
import type { NodeOptions } from '../access/source.ts';
import { randomBytes } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { existsSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { createConnection, createServer, isIPv4 } from 'node:net';
import { join, resolve } from 'node:path';
import { isConnected, othersOf } from '../../src/api/diagnosis/contact.ts';
import type { Member, Status } from '../../src/api/client/index.ts';
import { calmText, diagnose, type NodeFacts } from '../../src/api/diagnosis/diagnosis.ts';
import { bad, type Finding, type Found, good, skipped, warning } from '../../src/api/diagnosis/finding.ts';
import { isCutOff } from '../../src/api/diagnosis/network.ts';
import { shownStatus } from '../../src/api/diagnosis/shown-status.ts';
import { listInterfaces, networkAddressesOf } from '../../src/platform/discovery/addresses.ts';
import { diskSpaceIn, isFull, shortageAt } from '../../src/platform/storage/disk-space.ts';
import { incompatibilityOf } from '../../src/platform/transport/hyperswarm-package.ts';
import { HearsayError, loadKey, nearby } from '../../src/index.ts';
import { connect } from '../access/client.ts';
import { keyFileOf } from '../access/credentials.ts';
import { cannotEncrypt, EXIT, Failure, failureOf, isTlsFailure } from '../output/failure.ts';
import { oneLine, paint, print, printJson } from '../output/output.ts';
import { isLoopbackHost } from '../system/platform.ts';
import { keyStatusOf, summaryOf } from './key.ts';
import { withOwnCommands } from '../formats/suggested.ts';

export interface DoctorOptions extends NodeOptions {
  readonly dir: string;
  /** Test multicast and look for nodes on the LAN, whether or not a node uses LAN discovery. */
  readonly lan?: boolean;
  readonly verbose?: boolean;
}

export type { Finding };

export async function doctor({ json, dir, lan, verbose, ...options }: DoctorOptions, version: string): Promise<void> {
  const { status, refusal } = await statusOf(options);
  const isHere = isLoopbackHost(connect(options).url.hostname);
  // A local node reports its own data directory.
  const home = (isHere ? status?.storage.dir : null) ?? resolve(dir);
  const hasDiscovery = status !== null && status.peers.discovery !== null;
  const isLanWanted = lan === true || hasDiscovery;
  const noLan = skipped(
    `${status === null ? 'No node is known to use' : 'The node does not use'} LAN discovery. Add --lan to test it anyway.`,
  );
  const diagnosis = diagnose({ status, disk: diskOf(home), openFilesMax: openFilesLimit() }, oneLine);
  const diagnosed = (name: string): Found[] => diagnosis.filter(({ check }) => check === name);
  const checks: readonly (readonly [name: string, check: () => Promise<readonly Found[]> | readonly Found[]])[] = [
    ['versions', () => checkVersions(version)],
    ['packages', () => checkPackages()],
    ['open files', () => diagnosed('open files')],
    ['directory', () => [...checkDirectory(home), ...diagnosed('directory')]],
    [
      'keys',
      async () => [
        ...checkKeys(home, status),
        ...(status === null ? [] : await checkRotation(options, diagnosed('keys'))),
      ],
    ],
    ['TLS', () => diagnosed('TLS')],
    ['tokens', () => diagnosed('tokens')],
    ['swarm', () => diagnosed('swarm')],
    ['node', async () => (status === null ? [await checkAbsence(refusal, options.url)] : diagnosed('node'))],
    ['clocks', () => diagnosed('clocks')],
    ['members', async () => [...diagnosed('members'), ...(status && isHere ? await checkPorts(status) : [])]],
    ['agreement', () => diagnosed('agreement')],
    ['spaces', () => diagnosed('spaces')],
    ['backups', () => diagnosed('backups')],
    ['recovery', () => diagnosed('recovery')],
    ['stock', () => diagnosed('stock')],
    ['sign-in', () => diagnosed('sign-in')],
    ['app', () => diagnosed('app')],
    ['multicast', () => (isLanWanted ? checkMulticast(status) : [noLan])],
    ['LAN', () => (hasDiscovery ? diagnosed('LAN') : isLanWanted ? checkLan() : [noLan])],
  ];
  const findings: Finding[] = [];
  for (const [check, look] of checks) for (const found of await look()) findings.push({ check, ...found });
  if (findings.some(({ state }) => state === 'bad')) process.exitCode = EXIT.failed;
  if (json) for (const finding of findings) await printJson(finding);
  else for (const line of reportOf(findings, calmText(status, oneLine), options, verbose === true)) await print(line);
}

/** The problems of the swarm and the node come first, because they explain those of agreement, spaces and the app. */
const rankOf = ({ check, state }: Finding): number =>
  (state === 'bad' ? 0 : 2) + (check === 'swarm' || check === 'node' ? 0 : 1);

/** Lists the problems, or begins with `calm` if there are none. Checks that pass would only distract from one that fails. */
function reportOf(findings: readonly Finding[], calm: string, node: NodeOptions, isVerbose: boolean): string[] {
  const problems = findings
    .filter(({ todo }) => todo !== null)
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .map((problem) => ({ ...problem, todo: withOwnCommands(problem.todo ?? '', node) }));
  const lead = problems.length === 0 ? [calm] : problems.flatMap(linesOf);
  if (problems[0]?.state === 'bad' && !isVerbose)
    return [...lead, '', paint('Add --verbose to list the other checks.', 'dim')];
  return [...lead, '', ...findings.filter(({ todo, text }) => todo === null && text !== lead[0]).flatMap(linesOf)];
}

const MARKS = { good: ['ok', 'green'], warning: ['!', 'yellow'], bad: ['!!', 'red'], skipped: ['-', 'dim'] } as const;

function linesOf({ check, state, text, todo }: Finding): string[] {
  const [mark, colour] = MARKS[state];
  const line = `${paint(mark.padEnd(2), colour)}  ${paint(check.padEnd(10), 'dim')}  ${oneLine(text)}`;
  return todo === null ? [line] : [line, `${' '.repeat(16)}${todo}`];
}

const ANSWER_MS = 5_000;

function noAnswer(url: string): Failure {
  const hint = isLoopbackHost(connect({ url }).url.hostname)
    ? 'The node is frozen or overloaded, or another program has its port. Check the process, and restart it if it hangs.'
    : 'Check that its machine is on and that no firewall blocks the port. Run "hearsay doctor" there for details.';
  return new Failure(EXIT.unreachable, 'Unreachable', `No node answers at ${url} within ${ANSWER_MS / 1_000} s.`, {
    hint,
  });
}

/** Both fields are null if the connection fails at once. `refusal` is set if there is no status for another reason. */
async function statusOf(options: NodeOptions): Promise<{ status: Status | null; refusal: Failure | null }> {
  const timeout = AbortSignal.timeout(ANSWER_MS);
  try {
    return { status: await connect(options).status({ signal: timeout }), refusal: null };
  } catch (error) {
    const failure = failureOf(error);
    if (isTlsFailure(error)) {
      const text = `A server responds at ${options.url}, but TLS fails: ${((error as Error).cause as Error).message}`;
      return { status: null, refusal: new Failure(failure.exitCode, failure.code, text, { hint: failure.hint ?? '' }) };
    }
    if (timeout.aborted) return { status: null, refusal: noAnswer(options.url) };
    return { status: null, refusal: failure.code === 'Unreachable' && !cannotEncrypt(error) ? null : failure };
  }
}

// ---------------------------------------------------------------- this machine

const NODE_LEAST = [20, 19] as const;

export function checkVersions(version: string, node = process.versions.node): Found[] {
  const [major = 0, minor = 0] = node.split('.').map(Number);
  const text = `hearsay ${version} on Node ${node}, ${process.platform} ${process.arch}`;
  const isEnough = major > NODE_LEAST[0] || (major === NODE_LEAST[0] && minor >= NODE_LEAST[1]);
  return [isEnough ? good(text) : bad(text, `Install Node ${NODE_LEAST.join('.')} or later.`)];
}

/** Checks the packages that are loaded on demand, which would otherwise fail only when first used. */
async function checkPackages(): Promise<Found[]> {
  const found: Found[] = [];
  try {
    await import('lmdb');
    found.push(good('lmdb can be loaded.'));
  } catch (error) {
    const why = oneLine((error as Error).message.split('\n', 1)[0] ?? '');
    found.push(bad(`lmdb cannot be loaded: ${why}`, 'Rebuild it on this machine: npm rebuild lmdb'));
  }
  for (const [name, purpose] of OPTIONAL) {
    const problem = name === 'hyperswarm' ? incompatibilityOf() : undefined;
    if (problem !== undefined) found.push(bad(problem.text, problem.todo));
    else if (isInstalled(name)) found.push(good(`${name} is installed (needed for ${purpose}).`));
    else found.push(skipped(`${name} is not installed (needed for ${purpose}).`));
  }
  return found;
}

/** Resolves the package without loading it, because loading can take a second. */
function isInstalled(name: string): boolean {
  try {
    return import.meta.resolve(name) !== '';
  } catch {
    return false;
  }
}

const OPTIONAL = [
  ['prom-client', 'metrics'],
  ['hyperswarm', 'finding peers behind NAT with --swarm'],
] as const;

function openFilesLimit(): number | null {
  // Exclude sockets from the report, because it would look up their host names.
  const { report } = process as { report?: NodeJS.ProcessReport & { excludeNetwork?: boolean } };
  if (report === undefined) return null;
  report.excludeNetwork = true;
  const { userLimits } = report.getReport() as { userLimits?: { open_files?: { soft?: number | string } } };
  const soft = userLimits?.open_files?.soft;
  if (soft === 'unlimited') return Number.POSITIVE_INFINITY;
  return soft === undefined || !Number.isFinite(Number(soft)) ? null : Number(soft);
}

// ---------------------------------------------------------------- the directory

function checkDirectory(dir: string): Found[] {
  if (!existsSync(dir)) {
    return [
      skipped(`${dir} does not exist. A node creates it at its first start. Use --dir to check another directory.`),
    ];
  }
  const found: Found[] = [];
  const probe = join(dir, `doctor-${randomBytes(4).toString('hex')}.tmp`);
  try {
    writeFileSync(probe, 'hearsay doctor');
    found.push(good(`${dir} is writable.`));
  } catch (error) {
    const { problem, remedy } = shortageAt(dir, error) ?? { problem: 'is full', remedy: 'Free some space on it' };
    found.push(
      isFull(error)
        ? bad(`${dir} is not writable, because its disk ${problem}.`, `${remedy}.`)
        : bad(
            `${dir} is not writable (${(error as Error).message}).`,
            'Give write access to the user that runs the node, or choose another directory with --dir.',
          ),
    );
  } finally {
    rmSync(probe, { force: true });
  }
  return found;
}

function diskOf(dir: string): NodeFacts['disk'] {
  return existsSync(dir) ? diskSpaceIn(statfsSync(dir)) : null;
}

function checkKeys(dir: string, status: Status | null): Found[] {
  const file = keyFileOf(dir);
  const found: Found[] = [];
  if (existsSync(file)) {
    try {
      loadKey({ file });
      found.push(good(`${file} holds a valid key that other users cannot read.`));
    } catch (error) {
      const isExposed = error instanceof HearsayError && error.code === 'KeyFileExposed';
      const todo = isExposed
        ? `chmod 600 ${file}`
        : 'Restore the cluster key to this file. "hearsay invite" on another node prints it.';
      found.push(bad((error as Error).message, todo));
    }
  }
  for (const name of ['HEARSAY_KEY', 'HEARSAY_TOKEN']) {
    if ((process.env[name] ?? '') === '') continue;
    const todo = 'A key is needed only at the first start. A file (--key-file, --token-file) is safer than a variable.';
    found.push(warning(`${name} is set, so every program started from this shell can read it.`, todo));
  }
  if (found.length > 0) return found;
  if (status?.role === 'leaf') return [skipped('A leaf has no cluster key.')];
  // The status does not say whether the node has a key, but `refusedProofs` is null without one.
  if (status?.peers.refusedProofs) return [skipped(`The node has a cluster key, which is not in ${file}.`)];
  return [skipped('No cluster key found. Without one, a node listens only on loopback.')];
}

/** Reports an unfinished rotation. Only `admin` may ask all members, so other tokens get the node's `own` findings. */
async function checkRotation(options: NodeOptions, own: Found[]): Promise<Found[]> {
  const status = await keyStatusOf(connect(options)).catch(() => undefined);
  if (status === undefined) return own;
  if (status.phase === 'single') return [];
  const { text, todo } = summaryOf(status);
  return [warning(text, todo ?? 'See: hearsay key status')];
}

// ---------------------------------------------------------------- the node

/** Explains why there is no status. */
async function checkAbsence(refusal: Failure | null, url: string): Promise<Found> {
  if (refusal === null) return checkPort(url);
  return bad(
    `${refusal.message} [${refusal.code}]`,
    refusal.hint ?? 'See docs/reference/ERRORS.md for this error code.',
  );
}

/** No node responds, so check whether one could listen on that port. */
function checkPort(url: string): Promise<Found> {
  const { hostname, port } = connect({ url }).url;
  if (!isLoopbackHost(hostname)) {
    return Promise.resolve(
      bad(
        `No node responds at ${url}.`,
        'Check that it is running and listens on that address. Run "hearsay doctor" on its machine for details.',
      ),
    );
  }
  return new Promise((settle) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => {
      const isTaken = error.code === 'EADDRINUSE';
      const text = isTaken
        ? `Port ${port} is in use by another program, or by a node that uses https.`
        : `Cannot listen on port ${port} (${error.message}).`;
      settle(bad(text, 'Choose another port with --port, or any free one with --port 0.'));
    });
    server.listen({ host: '127.0.0.1', port: Number(port) }, () => {
      server.close(() => settle(skipped(`No node is running at ${url}. Port ${port} is free for "hearsay start".`)));
    });
  });
}

// ---------------------------------------------------------------- the network

/** Long enough for one lost packet. */
const CONNECT_MS = 2_000;

/**
 * Finds the members that sync only because they have dialled this node. Its status cannot show that, because it does not
 * dial a member that is connected. In a swarm, members are expected to be behind NAT.
 */
async function checkPorts({ members, peers, role }: Status): Promise<Found[]> {
  if (role !== 'member' || peers.swarmConnections !== null) return [];
  const check = async ({ name, addresses }: Member): Promise<Found[]> => {
    const urls = addresses.filter((each) => URL.canParse(each)).map((each) => new URL(each));
    const remote = urls.filter(({ hostname }) => !isLoopbackHost(hostname));
    if (remote.length === 0 || (await Promise.all(remote.map(canConnect))).includes(true)) return [];
    return [
      warning(
        `${oneLine(name)} lets no connection in at ${remote.map(({ host }) => oneLine(host)).join(', ')}.`,
        'It syncs only with the members that it can dial, and devices cannot reach it. Allow the port in its firewall, or correct its --address.',
      ),
    ];
  };
  return (await Promise.all(othersOf(members).filter(isConnected).map(check))).flat();
}

async function canConnect({ hostname, port, protocol }: URL): Promise<boolean> {
  const host = hostname.replace(/^\[|\]$/g, '');
  const socket = createConnection({ host, port: Number(port) || (/^(https|wss):/.test(protocol) ? 443 : 80) });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) });
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}

const MDNS_GROUP = '224.0.0.251';
const MDNS_PORT = 5353;
/** Local multicast is immediate. This timeout allows for a busy machine. */
const MULTICAST_TIMEOUT_MS = 1_500;

/** Sends a query to the mDNS group from each address of this machine, and checks that it is received. */
async function checkMulticast(status: Status | null): Promise<Found[]> {
  const interfaces = listInterfaces();
  if (interfaces === undefined) return [skipped('This machine does not let programs list its network interfaces.')];
  const addresses = networkAddressesOf(interfaces).filter(isIPv4);
  if (addresses.length === 0) return [skipped('This machine has no IPv4 network address.')];
  const found = await Promise.all(
    addresses.map(async (address) => multicastFinding(address, await isMulticastReceived(address))),
  );
  if (status === null || shownStatus(status).sync !== 'cut off' || found.some(({ state }) => state === 'good'))
    return found;
  // The check `node` has named the cause already.
  if (isCutOff(shownStatus(status))) return found.map(({ text }) => skipped(text));
  // The node assumes that the other members are switched off, so no other check reports a problem. The failed test
  // suggests that a firewall hides them instead.
  const text = 'This node reaches no member, and this machine does not even receive its own multicast.';
  return [bad(text, `Its firewall probably blocks the LAN. Allow the node's TCP port, and UDP port ${MDNS_PORT}.`)];
}

function multicastFinding(address: string, received: boolean | Error): Found {
  if (received === true) return good(`This machine receives its own multicast at ${address} (UDP port ${MDNS_PORT}).`);
  const why = received === false ? 'the test packet was not received' : received.message;
  return warning(
    `Multicast from ${address} does not work (${why}).`,
    `Nodes cannot discover each other on that network. Allow multicast and UDP port ${MDNS_PORT} in the firewall, or use --join.`,
  );
}

function isMulticastReceived(address: string): Promise<boolean | Error> {
  const name = `hearsay-doctor-${randomBytes(6).toString('hex')}`;
  return new Promise((settle) => {
    const listener = createSocket({ type: 'udp4', reuseAddr: true });
    const sender = createSocket('udp4');
    const end = (received: boolean | Error): void => {
      clearTimeout(timer);
      for (const socket of [listener, sender])
        socket
          .removeAllListeners()
          .on('error', () => {})
          .close();
      settle(received);
    };
    const timer = setTimeout(() => end(false), MULTICAST_TIMEOUT_MS);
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

/** Encodes a DNS query for the TXT record of `name`, which is random and does not exist. */
function questionOf(name: string): Buffer {
  const header = Buffer.alloc(12);
  header.writeUInt16BE(1, 4);
  const labels = [name, 'local'].map((label) => Buffer.concat([Buffer.from([label.length]), Buffer.from(label)]));
  return Buffer.concat([header, ...labels, Buffer.from([0, 0, 16, 0, 1])]);
}

async function checkLan(): Promise<Found[]> {
  const { nodes, warning: why } = await nearby();
  if (why !== null)
    return [warning(`LAN discovery may miss nodes: ${oneLine(why)}`, 'List the nodes with --join instead.')];
  const names = nodes.map(({ name }) => oneLine(name)).slice(0, 5);
  if (nodes.length === 0)
    return [skipped('No nodes found on the LAN. If one runs with --lan, this network drops multicast.')];
  return [good(`Nodes on the LAN: ${names.join(', ')}`)];
}
