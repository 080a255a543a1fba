/**
 * `hearsay start`: opens a store that listens, says where and how others join it, says when it is ready, and ends it well.
 *
 * The first signal finishes what is under way, commits, says goodbye to the peers and exits with 0; the second one exits
 * at once, and so does the first after `STOP_MS`: nothing is lost that was acknowledged, since that is on disk. When the
 * disk fails, the node goes on answering reads, and takes no writes before it is started again: by somebody who has made room,
 * since a supervisor that starts it at once would only take the reads away too.
 */
import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { open, type OpenOptions, type Sighting, type Store } from '../../src/index.ts';
import { PORT_DEFAULT } from '../arguments.ts';
import { parseNodeUrl } from '../client.ts';
import { harmless } from '../controls.ts';
import { type Credentials, credentialsOf, endFounding, inviteLine, keyFileOf } from '../credentials.ts';
import { EXIT, usageFailure } from '../failure.ts';
import { createLogger, type LogLevel, type Logger } from '../logging.ts';
import { isTerminal, note, oneLine, paint, print, printJson } from '../output.ts';
import { isLoopbackHost, ownCommand, reachableHosts, stopSignals, urlOf } from '../platform.ts';
import { appUrlOf, inviteUrl, qrLines } from '../qr.ts';
import { wildcardHint } from '../wildcards.ts';

export interface StartOptions {
  readonly dir: string;
  readonly port: number;
  readonly host?: string;
  readonly join?: readonly string[];
  readonly name?: string;
  readonly role: 'member' | 'leaf';
  readonly lan?: boolean;
  readonly lanPort?: number;
  readonly new?: boolean;
  readonly keyFile?: string;
  readonly askKey?: boolean;
  readonly tokenFile?: string;
  /** Leaves only: the prefixes to hold. */
  readonly prefix?: readonly string[];
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly cors?: readonly string[];
  readonly serve?: string;
  readonly qr?: boolean;
  readonly connections?: number;
  readonly alone?: boolean;
  readonly rejoin?: boolean;
  readonly pace?: 'lan' | 'wan' | 'fast';
  readonly address?: readonly string[];
  readonly swarm?: boolean;
  readonly durability: 'strict' | 'relaxed';
  readonly journal?: number;
  readonly logLevel: LogLevel;
  readonly json?: boolean;
}

type Settings = StartOptions & { readonly host: string };

/** How long stopping may take; supervisors kill soon after. */
const STOP_MS = 9_000;

/** Then it is said that nobody was met. */
const LONELY_MS = 5_000;

/** Other clusters on the network that are told of. */
const STRANGERS_MAX = 16;

export async function start(given: StartOptions, version: string): Promise<void> {
  const options = settingsOf(given);
  const logger = createLogger(options.logLevel);
  for (const prefix of options.prefix ?? []) {
    const hint = wildcardHint(prefix, '--prefix');
    if (hint !== undefined) logger.warn({ prefix }, hint);
  }
  const credentials = await credentialsOf({ ...options, keyNeeded: keyNeed(options) });
  const store = await open(storeOptions(options, credentials, logger)).catch((error: unknown) => {
    credentials.giveUp();
    throw error;
  });
  stopOnSignal(store, logger);
  store.on('error', (error) => {
    process.stderr.write(`${paint('error:', 'red', process.stderr)} ${harmless(error.message)} [${error.code}]\n`);
    note('Until this node is started again it answers reads, takes no writes, and syncs with nobody.');
  });
  tellOfStrangers(store, logger);
  await store.flush();
  endFounding(options.dir, credentials);
  await (options.json
    ? printJson(introduction(store, options, credentials, version))
    : introduce(store, options, credentials, version));
  if (!(await isReadyAtLast(store, logger))) return;
  credentials.keep();
  await tellReady(store, options);
}

function settingsOf(given: StartOptions): Settings {
  // An unset variable is not the directory here.
  if (given.dir === '') throw usageFailure('--dir is empty', 'Name a directory, or leave it out.');
  if ((given.tlsCert === undefined) !== (given.tlsKey === undefined)) {
    throw usageFailure(
      '--tls-cert and --tls-key go together',
      'Name the files of the certificate and of its key, PEM.',
    );
  }
  if (given.qr === true && given.serve === undefined) throw usageFailure('--qr goes with --serve');
  if (given.lanPort !== undefined && given.lan !== true) throw usageFailure('--lan-port goes with --lan');
  // Before a cluster is founded for it.
  if (given.serve !== undefined && !isFolder(given.serve)) {
    throw usageFailure(`there is no directory ${oneLine(given.serve)} to serve`, 'Name the one with the index.html.');
  }
  // In full, for whoever reads it elsewhere: in `hearsay status`, in a log.
  return { ...given, dir: resolve(given.dir), host: given.host ?? (isForOthers(given) ? '0.0.0.0' : '127.0.0.1') };
}

/** An app is for the phones around; a leaf has no key to let them in by. */
const isForOthers = ({ lan, serve, role }: StartOptions): boolean =>
  lan === true || (serve !== undefined && role === 'member');

const isFolder = (path: string): boolean => existsSync(path) && statSync(path).isDirectory();

/** Which of the options needs a cluster key. */
function keyNeed({ lan, swarm, host, cors, serve }: Settings): string | undefined {
  if (lan === true) return '--lan';
  if (serve !== undefined && !isLoopbackHost(host)) return '--serve';
  if (cors !== undefined) return '--cors';
  if (swarm === true) return '--swarm';
  return isLoopbackHost(host) ? undefined : `--host ${host}`;
}

function storeOptions(options: Settings, { key, token, isFounding }: Credentials, logger: Logger): OpenOptions {
  const { dir, port, host, join = [], name, role, durability, pace, address, rejoin, prefix, journal } = options;
  const { tlsCert: cert, tlsKey } = options;
  const tls = cert === undefined || tlsKey === undefined ? undefined : { cert, key: tlsKey };
  return {
    dir,
    name,
    role,
    durability,
    journal: journal === undefined ? undefined : { entries: journal },
    logger,
    pace,
    key,
    token,
    rejoin,
    interests: prefix,
    listen: { host, port, tls, cors: options.cors, serve: options.serve, connectionsMax: options.connections },
    join: join.map(peerUrl),
    addresses: address?.map((text) => appUrlOf(peerUrl(text)).slice(0, -1)),
    discovery: options.lan !== true ? 'none' : options.lanPort === undefined ? 'lan' : { port: options.lanPort },
    swarm: options.swarm === true ? true : undefined,
    alone: options.alone === true || isFounding ? true : undefined,
  };
}

/** `192.168.1.7:7717` will do as well. */
const peerUrl = (text: string): string => (/^[a-z]+:\/\//i.test(text) ? text : parseNodeUrl(text).href);

// ---------------------------------------------------------------- the end

function stopOnSignal(store: Store, logger: Logger): void {
  let isStopping = false;
  for (const signal of stopSignals()) {
    process.on(signal, () => {
      if (isStopping) process.exit(EXIT.failed);
      isStopping = true;
      logger.info({ signal }, 'stopping: finishing what is under way; once more to stop at once');
      stop(store, logger);
    });
  }
  store.on('left', () => {
    isStopping = true;
    logger.info({}, 'this node has left its cluster');
    stop(store, logger);
  });
}

function stop(store: Store, logger: Logger): void {
  setTimeout(() => {
    logger.error({}, `not stopped after ${STOP_MS / 1_000} s: ending at once; what was acknowledged is on disk`);
    process.exit(EXIT.failed);
  }, STOP_MS).unref();
  store.close().then(
    () => {
      logger.info({}, 'stopped');
      process.exit(EXIT.ok);
    },
    (error: unknown) => {
      logger.error({ error }, 'stopped, and the last writes could not be kept');
      process.exit(EXIT.failed);
    },
  );
}

// ---------------------------------------------------------------- what it says

/** Two clusters on one network are more often a mistake than not. Each is told of once. */
function tellOfStrangers(store: Store, logger: Logger): void {
  const told = new Set<string>();
  store.on('stranger', ({ tag, name, urls: [url] }: Sighting) => {
    if (told.has(tag) || told.size >= STRANGERS_MAX) return;
    told.add(tag);
    logger.warn(
      { name, url },
      'another cluster is on this network, with another key. If it should be the same one: start with its key, in a new directory',
    );
  });
}

const urlsOf = (store: Store, { host, tlsCert }: Settings): string[] =>
  reachableHosts(host).map((each) => urlOf(each, store.port ?? 0, tlsCert !== undefined));

/** Where people open the app: as they are told to reach the node, or else by its first address. */
function appUrl(store: Store, options: Settings): string {
  const [address = urlsOf(store, options)[0] ?? ''] = options.address ?? [];
  return appUrlOf(peerUrl(address));
}

/**
 * The same for somebody with a phone, who needs a token. Only where people read it: what a service prints is kept in a log.
 * On the node's own machine nobody needs one.
 */
function invitationTo(store: Store, options: Settings, { key }: Credentials): string | undefined {
  const isRead = isTerminal || options.qr === true;
  if (options.serve === undefined || key === undefined || isLoopbackHost(options.host) || !isRead) return undefined;
  return inviteUrl(appUrl(store, options), store.createInvitation().code);
}

/** What `--json` prints: one line, once it listens. The key is not in it: `hearsay invite --json` shows it. */
function introduction(store: Store, options: Settings, { key, isNewKey }: Credentials, version: string): object {
  const { node, name, role, cluster } = store.status();
  const { host, dir } = options;
  return {
    event: 'listening',
    version,
    urls: urlsOf(store, options),
    host,
    port: store.port,
    node,
    name,
    role,
    cluster,
    dir,
    keyFile: key === undefined ? null : keyFileOf(dir),
    isNewKey,
    pid: process.pid,
    ...(options.serve !== undefined && { app: appUrl(store, options) }),
  };
}

async function introduce(store: Store, options: Settings, credentials: Credentials, version: string): Promise<void> {
  const { node, name, role, cluster } = store.status();
  const { key, isNewKey } = credentials;
  const invitation = invitationTo(store, options, credentials);
  const [url = ''] = urlsOf(store, options);
  const port = store.port ?? 0;
  const isFoundByDefault = port === PORT_DEFAULT && ['127.0.0.1', '0.0.0.0', '::'].includes(options.host);
  const where = isFoundByDefault && options.tlsCert === undefined ? '' : ` --url ${url}`;
  const rows = [
    ['node', `${oneLine(name)} (${node})${role === 'leaf' ? ', a leaf' : ''}`],
    ['data', options.dir],
    ...(key === undefined
      ? []
      : [['key', `${keyFileOf(options.dir)}${isNewKey ? ', made just now: keep it secret' : ''}`]]),
    [
      'cluster',
      cluster ?? (credentials.isFounding ? 'a new one' : 'none yet: it will be that of the first node it meets'),
    ],
    ['listening', urlsOf(store, options).join(', ')],
    ...(options.serve === undefined ? [] : [['app', invitation ?? appUrl(store, options)]]),
    ['try', `${ownCommand().client} set greeting hello${where}`],
    ...(role === 'leaf' ? [] : [['join it', joinLine(store, options, credentials, url)]]),
  ];
  await print(paint(`hearsay ${version}`, 'bold'));
  for (const [label = '', text = ''] of rows) await print(`  ${paint(label.padEnd(10), 'dim')} ${text}`);
  if (invitation === undefined) return;
  for (const line of await qrLines(invitation)) await print(line);
  await print(`  For one phone, within a day. The next one: ${ownCommand().client} invite --app${where}`);
}

function joinLine(store: Store, options: Settings, { key, isNewKey }: Credentials, url: string): string {
  const command = ownCommand();
  const port = store.port ?? 0;
  const next = port < 65_535 ? port + 1 : 0;
  // A directory that this node does not have, also when it was itself started so.
  const elsewhere = isLoopbackHost(options.host) ? ` --dir ./.hearsay-${next} --port ${next}` : '';
  if (key === undefined) return `${command.start}${elsewhere} --join ${url}`;
  // Of a node that this machine alone can reach, the others have its file.
  if (!isNewKey && isLoopbackHost(options.host))
    return `${command.start}${elsewhere} --key-file ${keyFileOf(options.dir)} --join ${url}`;
  if (!isNewKey) return `${command.client} invite${port === PORT_DEFAULT ? '' : ` --url ${url}`} shows the line`;
  if (options.lan !== true) return inviteLine(command.start + elsewhere, key, url);
  const lanPort = options.lanPort === undefined ? '' : ` --lan-port ${options.lanPort}`;
  return inviteLine(command.start + elsewhere + lanPort, key, null);
}

/** Resolves once it is ready, however long that takes; to false when it closes or fails before, which is said elsewhere. */
async function isReadyAtLast(store: Store, logger: Logger): Promise<boolean> {
  const lonely = setTimeout(() => tellLonely(store, logger), LONELY_MS);
  lonely.unref();
  try {
    await store.ready();
    return true;
  } catch {
    return false;
  } finally {
    clearTimeout(lonely);
  }
}

async function tellReady(store: Store, options: Settings): Promise<void> {
  const { node, cluster, links } = store.status();
  const peers = links.flatMap(({ name }) => (name === null ? [] : [name]));
  if (options.json) return printJson({ event: 'ready', node, cluster, peers });
  const met = peers.length === 0 ? 'it waits for nobody' : `connected with ${peers.map(oneLine).join(', ')}`;
  await print(`  ${paint('ready'.padEnd(10), 'green')} ${met}`);
}

function tellLonely(store: Store, logger: Logger): void {
  const { isRemoved, peers } = store.status();
  // That was said, with what to do.
  if (isRemoved) return;
  const failures = peers.targets.flatMap(({ addresses: [address], lastError }) => {
    return lastError === null ? [] : [`${address ?? 'a node without an address'}: ${lastError}`];
  });
  const tried = failures.length === 0 ? {} : { tried: failures.slice(0, 5) };
  logger.warn(
    tried,
    'not ready: no member has answered yet. It is tried again and again; to go on without them: --alone',
  );
}
