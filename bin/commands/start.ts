/**
 * `hearsay start`: opens a listening store, prints its address and how to join it, reports when it is ready, and shuts
 * it down gracefully.
 *
 * On the first signal, the node finishes its work in progress, commits, notifies its peers and exits with 0. It exits
 * immediately on a deliberate second signal, or `STOP_MS` after the first. Acknowledged writes are on disk.
 *
 * If the disk fails, the node keeps serving reads and rejects writes until an operator frees space and restarts it. It
 * does not exit, because a supervisor would restart it immediately and reads would be lost too.
 */
import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Backend, open, type OpenOptions, type Sighting, type Store } from '../../src/index.ts';
import { networkProblemsOf } from '../../src/api/diagnosis/network.ts';
import { shownStatus } from '../../src/api/diagnosis/shown-status.ts';
import { OWNER_FILE, readOwnerToken } from '../../src/platform/auth/owner.ts';
import { listInterfaces, reachableHosts } from '../../src/platform/discovery/addresses.ts';
import { PORT_DEFAULT } from '../input/arguments.ts';
import { parseNodeUrl } from '../access/client.ts';
import { harmless } from '../output/controls.ts';
import { type Credentials, credentialsOf, endFounding, inviteLine, keyFileOf } from '../access/credentials.ts';
import { EXIT, usageFailure } from '../output/failure.ts';
import { shellQuote } from '../formats/format.ts';
import { WORDING } from '../formats/freshness-text.ts';
import { createLogger, type LogLevel, type Logger } from '../output/logging.ts';
import { type OidcFlags, oidcOf } from '../input/oidc-flags.ts';
import { isTerminal, note, oneLine, paint, print, printJson } from '../output/output.ts';
import { flagsKeptByNpm, isLoopbackHost, ownCommand, urlOf } from '../system/platform.ts';
import { appUrlOf, inviteUrl, qrLines } from '../output/qr.ts';
import { authorizeIn, backendIn, rulesIn } from '../input/rules-file.ts';
import { checkSafeguards } from '../service/safeguards.ts';
import { saveSetup, setupOf } from '../service/setup.ts';
import { joinCommand } from '../service/shared-setup.ts';
import type { Flags, Safeguard } from '../input/typed-flags.ts';
import { wildcardHint } from '../input/wildcards.ts';
import { exitSurely } from '../system/exit.ts';
import { onStopSignal } from '../system/stop-signal.ts';

export interface StartOptions extends OidcFlags {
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
  readonly clusterId?: string;
  readonly askKey?: boolean;
  readonly tokenFile?: string;
  /** Leaves only: the prefixes to hold. */
  readonly prefix?: readonly string[];
  /** Leaves only: the space to hold. */
  readonly space?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly cors?: readonly string[];
  readonly serve?: string;
  readonly mdnsName?: string;
  readonly console?: boolean;
  readonly consolePort?: number;
  readonly redis?: number;
  readonly qr?: boolean;
  readonly connections?: number;
  readonly spacesLoaded?: number;
  readonly zone?: string;
  readonly weight?: number;
  readonly alone?: boolean;
  readonly rejoin?: boolean;
  readonly pace?: 'lan' | 'wan' | 'fast';
  readonly address?: readonly string[];
  readonly swarm?: boolean;
  readonly durability: 'strict' | 'relaxed';
  readonly journal?: number;
  readonly backups?: string;
  /** ms */
  readonly backupEvery?: number;
  readonly backupKeep?: number;
  readonly backupSize?: number;
  readonly rules?: string;
  readonly authorize?: string;
  readonly backend?: string;
  readonly without?: readonly Safeguard[];
  readonly appVersion?: number;
  readonly minAppVersion?: number;
  readonly logLevel: LogLevel;
  readonly json?: boolean;
  /** The same options as they were typed. bin/definitions/service.ts adds them. */
  readonly typed: Flags;
}

type Settings = StartOptions & { readonly host: string };

/** The time limit for a graceful stop. Supervisors kill the process soon after. */
const STOP_MS = 9_000;
/** The same with `--backups`, whose last backup may take 8 s. The files in ops/ allow 20 s. */
const STOP_WITH_BACKUP_MS = 17_000;

/** How long to wait before warning that no member has responded. */
const NO_PEERS_WARNING_MS = 5_000;

/** How often a node that is catching up logs its progress. */
const PROGRESS_MS = 2_000;

/** The maximum number of other clusters to warn about. */
const OTHER_CLUSTERS_MAX = 16;

const KEY_NOTE =
  'The cluster key is in no backup. Keep a copy off this machine, and again after a rotation: "hearsay invite" prints it.';

export async function start(flags: StartOptions, version: string): Promise<void> {
  const options = settingsOf(flags);
  const kept = flagsKeptByNpm(options.typed).join(' ');
  if (kept !== '')
    throw usageFailure(
      `npm did not pass these flags on: ${kept}.`,
      `Put them after "${ownCommand().start}", and remove them from any .npmrc.`,
    );
  checkSafeguards(options.dir, options.typed, options.without ?? []);
  const logger = createLogger(options.logLevel);
  for (const prefix of options.prefix ?? []) {
    const hint = wildcardHint(prefix, '--prefix');
    if (hint !== undefined) logger.warn({ prefix }, hint);
  }
  const validate = options.rules === undefined ? undefined : await rulesIn(options.rules);
  const provider = oidcOf(options);
  const rights = options.authorize === undefined ? {} : await authorizeIn(options.authorize, provider !== undefined);
  const { onOpen, identify, ...parts }: Backend =
    options.backend === undefined ? { validate, ...rights } : await backendIn(options.backend);
  const withoutRules = options.without?.includes('rules') === true;
  if (withoutRules && parts.validate !== undefined)
    throw usageFailure('--without rules contradicts --backend, whose module has validate.', 'Omit one of the two.');
  const oidc = Array.isArray(provider)
    ? provider.map((each) => ({ ...each, identify }))
    : provider && { ...provider, identify };
  const credentials = await credentialsOf({
    ...options,
    keyNeeded: keyNeed(options) ?? (oidc && (Array.isArray(oidc) ? '--oidc-provider' : '--oidc-audience')),
  });
  const minAppVersion = options.minAppVersion ?? parts.minAppVersion;
  const store = await open({
    ...storeOptions(options, credentials, logger),
    ...parts,
    withoutRules,
    oidc,
    minAppVersion,
  }).catch((error: unknown) => {
    credentials.giveUp();
    throw error;
  });
  stopOnSignal(store, logger, options.backups !== undefined);
  store.on('error', (error) => {
    process.stderr.write(`${paint('error:', 'red', process.stderr)} ${harmless(error.message)} [${error.code}]\n`);
    note('Until it is restarted, this node serves reads but rejects writes and does not sync.');
  });
  warnOfOtherClusters(store, logger);
  // The member keeps serving its share of the data if a job of the app fails.
  void (async () => onOpen?.(store))().catch((error: unknown) =>
    logger.error({ error }, "the backend's onOpen failed"),
  );
  await store.flush();
  endFounding(options.dir, credentials);
  recordStart(store, options, credentials, logger);
  if (options.json && options.backups !== undefined && credentials.key !== undefined) logger.info({}, KEY_NOTE);
  await (options.json
    ? printJson(introduction(store, options, credentials, version))
    : introduce(store, options, credentials, version));
  if (!(await reachesMember(store, logger))) return;
  credentials.confirm();
  logProgress(store, logger);
  // A failure is reported elsewhere.
  await store.ready().catch(() => {});
  if (store.isReady) await printReady(store, options);
}

/** Saves a given key, and the options for `hearsay service` and `hearsay invite`. A node on a full disk must start without that. */
function recordStart(store: Store, { dir, port, typed }: Settings, { token, keep }: Credentials, logger: Logger): void {
  try {
    keep();
  } catch (cause) {
    logger.warn({ cause }, 'cannot save the cluster key; pass it again at the next start');
  }
  // A service must come back at the port that its peers know.
  const flags = port === 0 ? { ...typed, port: [String(store.port)] } : typed;
  try {
    saveSetup(dir, setupOf(flags, token !== undefined));
  } catch (cause) {
    logger.warn({ cause }, 'cannot save the options for "hearsay service"');
  }
}

/** Returns the options with their defaults. Throws a usage failure if they do not fit together. */
export function settingsOf(flags: StartOptions): Settings {
  // An empty value usually comes from an unset shell variable and must not mean the current directory.
  if (flags.dir === '') throw usageFailure('--dir is empty.', 'Pass a directory, or omit --dir.');
  if ((flags.tlsCert === undefined) !== (flags.tlsKey === undefined)) {
    throw usageFailure(
      '--tls-cert and --tls-key must be used together.',
      'Pass the PEM files of both the certificate and its private key.',
    );
  }
  if (flags.space !== undefined && flags.role !== 'leaf')
    throw usageFailure('--space requires --role leaf.', 'A member holds its share of all spaces.');
  if (flags.appVersion !== undefined && flags.role !== 'leaf')
    throw usageFailure('--app-version requires --role leaf.', 'A member takes --min-app-version.');
  if (flags.minAppVersion !== undefined && flags.role === 'leaf')
    throw usageFailure('--min-app-version is for members.', 'A leaf takes --app-version.');
  if (flags.qr === true && flags.serve === undefined) throw usageFailure('--qr requires --serve.');
  if (flags.mdnsName !== undefined && flags.serve === undefined) throw usageFailure('--mdns-name requires --serve.');
  if (flags.mdnsName !== undefined && (flags.role === 'leaf' || isLoopbackHost(flags.host ?? '0.0.0.0')))
    throw usageFailure('--mdns-name requires a member that other devices can reach.', 'Omit --role and --host.');
  if (flags.consolePort !== undefined && flags.console === false) {
    throw usageFailure('--console-port cannot be used with --no-console.');
  }
  if (flags.consolePort === flags.port && flags.port !== 0)
    throw usageFailure('--console-port must differ from --port.');
  if (flags.redis !== undefined && flags.role === 'leaf') throw usageFailure('--redis is for members.');
  if (flags.redis === flags.port && flags.port !== 0) throw usageFailure('--redis must differ from --port.');
  if (flags.lanPort !== undefined && flags.lan !== true) throw usageFailure('--lan-port requires --lan.');
  if (flags.backups === undefined && (flags.backupEvery ?? flags.backupKeep ?? flags.backupSize) !== undefined)
    throw usageFailure('--backup-every, --backup-keep and --backup-size require --backups.', 'Pass it a directory.');
  // Check this early, before a cluster is created for the app.
  if (flags.serve !== undefined && !isFolder(flags.serve)) {
    throw usageFailure(
      `Cannot serve ${oneLine(flags.serve)}: no such directory.`,
      'Pass the directory that contains index.html.',
    );
  }
  // Use an absolute path, because `hearsay status` and logs show it outside the working directory.
  return { ...flags, dir: resolve(flags.dir), host: flags.host ?? (isForOthers(flags) ? '0.0.0.0' : '127.0.0.1') };
}

/** A web app is meant for other devices on the LAN, but a leaf has no key to authenticate them with. */
const isForOthers = ({ lan, serve, role }: StartOptions): boolean =>
  lan === true || (serve !== undefined && role === 'member');

const isFolder = (path: string): boolean => existsSync(path) && statSync(path).isDirectory();

/** Returns the option that requires a cluster key, if any. */
function keyNeed({ lan, swarm, host, cors, serve, authorize, backend }: Settings): string | undefined {
  if (backend !== undefined) return '--backend';
  if (authorize !== undefined) return '--authorize';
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
    appVersion: options.appVersion,
    durability,
    journal: journal === undefined ? undefined : { entries: journal },
    backups:
      options.backups === undefined
        ? undefined
        : {
            dir: options.backups,
            everyMs: options.backupEvery,
            keepMs: options.backupKeep,
            bytesMax: options.backupSize,
          },
    logger,
    pace,
    cluster: options.clusterId,
    key,
    token,
    rejoin,
    interests: prefix,
    spaces:
      (options.spacesLoaded ?? options.zone ?? options.weight) === undefined
        ? undefined
        : { loadedMax: options.spacesLoaded, zone: options.zone, weight: options.weight },
    space: options.space,
    listen:
      options.space !== undefined
        ? undefined
        : {
            host,
            port,
            tls,
            cors: options.cors,
            serve: options.serve,
            mdnsName: options.mdnsName,
            connectionsMax: options.connections,
            console: options.consolePort === undefined ? options.console : { port: options.consolePort },
            redis: options.redis === undefined ? undefined : { port: options.redis },
          },
    join: join.map(peerUrl),
    addresses: address?.map((text) => appUrlOf(peerUrl(text)).slice(0, -1)),
    discovery: options.lan !== true ? 'none' : options.lanPort === undefined ? 'lan' : { port: options.lanPort },
    swarm: options.swarm === true ? true : undefined,
    alone: options.alone === true || isFounding ? true : undefined,
  };
}

/** Also accepts an address without a scheme, such as `192.168.1.7:7717`. */
const peerUrl = (text: string): string => (/^[a-z]+:\/\//i.test(text) ? text : parseNodeUrl(text).href);

// ---------------------------------------------------------------- shutdown

function stopOnSignal(store: Store, logger: Logger, hasBackups: boolean): void {
  let isStopping = false;
  const stopOnce = (): void => {
    if (!isStopping) stop(store, logger, hasBackups);
    isStopping = true;
  };
  onStopSignal(
    (signal) => {
      logger.info({ signal }, 'stopping gracefully; signal again to exit immediately');
      stopOnce();
    },
    () => void exitSurely(EXIT.failed),
  );
  store.on('left', () => {
    logger.info({}, 'left the cluster');
    stopOnce();
  });
}

function stop(store: Store, logger: Logger, hasBackups: boolean): void {
  const limitMs = hasBackups ? STOP_WITH_BACKUP_MS : STOP_MS;
  const limit = setTimeout(() => {
    logger.error({}, `still not stopped after ${limitMs / 1_000} s; exiting now, acknowledged writes are on disk`);
    void exitSurely(EXIT.failed);
  }, limitMs).unref();
  const closed = store.drain().then(() => store.close());
  closed
    .finally(() => clearTimeout(limit))
    .then(
      () => {
        logger.info({}, 'stopped');
        return exitSurely(EXIT.ok);
      },
      (error: unknown) => {
        logger.error({ error }, 'stopped, but failed to save the last writes');
        return exitSurely(EXIT.failed);
      },
    );
}

// ---------------------------------------------------------------- output

/** Warns once about each other cluster on the network, because a second cluster is usually a mistake. */
function warnOfOtherClusters(store: Store, logger: Logger): void {
  const warned = new Set<string>();
  store.on('stranger', ({ tag, name, urls: [url] }: Sighting) => {
    if (warned.has(tag) || warned.size >= OTHER_CLUSTERS_MAX) return;
    warned.add(tag);
    logger.warn(
      { name, url },
      'found another cluster with a different key on this network; to join it, start with its key in a new directory',
    );
  });
}

const urlsOf = (store: Store, { host, tlsCert }: Settings): string[] =>
  store.port === undefined
    ? []
    : reachableHosts(host, listInterfaces()).map((each) => urlOf(each, store.port ?? 0, tlsCert !== undefined));

/** Returns the console's URL at the node's first address, or null if the console is off. */
function consoleUrl(store: Store, options: Settings): string | null {
  const port = store.consolePort;
  const [host = options.host] = reachableHosts(options.host, listInterfaces());
  return port === undefined ? null : `${urlOf(host, port, options.tlsCert !== undefined)}/ui/`;
}

/** Only a terminal gets the link that signs in, because other output ends up in a log. `where` is the option `--url`. */
function consoleRows(store: Store, options: Settings, { key }: Credentials, where: string): string[][] {
  const url = consoleUrl(store, options);
  if (url === null) return [];
  if (key === undefined) return [['console', url]];
  const token = isTerminal ? readOwnerToken(resolve(options.dir, OWNER_FILE)) : undefined;
  if (token !== undefined) return [['console', `${url}#token=${token}`]];
  return [
    ['console', url],
    ['', `For a link that signs in: ${ownCommand().client} console${where}`],
  ];
}

/** Returns the URL for Redis clients at the node's first address. */
function redisUrl(store: Store, options: Settings): string {
  const [host = options.host] = reachableHosts(options.host, listInterfaces());
  return urlOf(host, store.redisPort ?? 0, options.tlsCert !== undefined).replace(/^http/, 'redis');
}

/** Returns the app's URL, based on `--mdns-name`, the first `--address`, or else the node's first address. */
function appUrl(store: Store, options: Settings): string {
  const { mdnsName, tlsCert } = options;
  if (mdnsName !== undefined) return appUrlOf(urlOf(mdnsName, store.port ?? 0, tlsCert !== undefined));
  const [address = urlsOf(store, options)[0] ?? ''] = options.address ?? [];
  return appUrlOf(peerUrl(address));
}

/**
 * Returns the app's URL with an invitation, which another device needs to get a token. A local browser needs none.
 * Returns undefined unless the output is a terminal or `--qr` is set, because a service's output ends up in a log.
 */
function invitationTo(store: Store, options: Settings, { key }: Credentials): string | undefined {
  const isRead = isTerminal || options.qr === true;
  if (options.serve === undefined || key === undefined || isLoopbackHost(options.host) || !isRead) return undefined;
  return inviteUrl(appUrl(store, options), store.createInvitation().code);
}

/**
 * The line that `--json` prints once the node listens. Its fields are public (docs/reference/CLI.md). It omits the key,
 * which `hearsay invite --json` prints.
 */
function introduction(store: Store, options: Settings, { key, isNewKey }: Credentials, version: string): object {
  const { node, name, role, cluster } = store.status();
  const { host, dir } = options;
  return {
    event: 'listening',
    version,
    urls: urlsOf(store, options),
    host,
    port: store.port ?? null,
    node,
    name,
    role,
    cluster,
    dir,
    keyFile: key === undefined ? null : keyFileOf(dir),
    isNewKey,
    pid: process.pid,
    console: consoleUrl(store, options),
    ...(options.redis !== undefined && { redis: redisUrl(store, options) }),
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
  const served = [
    ['listening', urlsOf(store, options).join(', ')],
    ...(options.serve === undefined ? [] : [['app', invitation ?? appUrl(store, options)]]),
    ...consoleRows(store, options, credentials, where),
    ...(options.redis === undefined ? [] : [['redis', redisUrl(store, options)]]),
    ['try', `${ownCommand().client} set greeting hello${where}`],
  ];
  const pendingCluster =
    key === undefined ? 'none yet: it joins the cluster of the first node it connects to' : 'the one that has its key';
  const rows = [
    ['node', `${oneLine(name)} (${node})${role === 'leaf' ? ', a leaf' : ''}`],
    ['data', options.dir],
    ...(key === undefined ? [] : [['key', `${keyFileOf(options.dir)}${isNewKey ? ' (new; keep it secret)' : ''}`]]),
    ...(options.backups === undefined ? [] : [['backups', oneLine(options.backups)]]),
    ...(options.backups === undefined || key === undefined ? [] : [['', KEY_NOTE]]),
    ['cluster', cluster ?? (credentials.isFounding ? 'new' : pendingCluster)],
    ...(options.space === undefined
      ? served
      : [
          ['space', oneLine(options.space)],
          ['try', `${ownCommand().client} ls --dir ${shellQuote(options.dir)}`],
        ]),
    ...(role === 'leaf' ? [] : [['to join', joinLine(store, options, credentials, url)]]),
  ];
  await print(paint(`hearsay ${version}`, 'bold'));
  for (const [label = '', text = ''] of rows) await print(`  ${paint(label.padEnd(10), 'dim')} ${text}`);
  if (invitation === undefined && options.qr === true && isLoopbackHost(options.host))
    note('--qr shows no invitation, because other devices cannot reach this --host.');
  if (invitation === undefined) return;
  for (const line of await qrLines(invitation)) await print(line);
  await print(`  Valid for one device, for a day. For another invitation: ${ownCommand().client} invite --app${where}`);
}

function joinLine(store: Store, options: Settings, { key, isNewKey }: Credentials, url: string): string {
  const command = { ...ownCommand(), start: joinCommand(options.typed) };
  const port = store.port ?? 0;
  const next = port < 65_535 ? port + 1 : 0;
  // Derive the directory from the port, so that it differs from this node's even if this node was started the same way.
  const place = ` --dir ./.hearsay-${next} --port ${next}`;
  // In an app, the command is a script that has `--serve`, with which a node listens on all addresses by default.
  const host = options.serve === undefined ? '' : ` --host ${options.host}`;
  const elsewhere = isLoopbackHost(options.host) ? place + host : '';
  if (key === undefined) return `${command.start}${elsewhere} --join ${url}`;
  // Output that is not a terminal ends up in a log, which more people can read than the key file.
  const showsKey = isNewKey && isTerminal;
  // Only local nodes can join a loopback node, and they can read its key file.
  if (!showsKey && isLoopbackHost(options.host))
    return `${command.start}${elsewhere} --key-file ${keyFileOf(options.dir)} --join ${url}`;
  if (!showsKey) return `${command.client} invite${port === PORT_DEFAULT ? '' : ` --url ${url}`} prints the command`;
  if (options.lan !== true) return inviteLine(command.start + elsewhere, key, url);
  const lanPort = options.lanPort === undefined ? '' : ` --lan-port ${options.lanPort}`;
  return inviteLine(command.start + elsewhere + lanPort, key, null);
}

/**
 * Resolves to true once the store is ready or has compared clocks with a member, without a timeout. Resolves to false if
 * it closes or fails first, which is reported elsewhere.
 */
async function reachesMember(store: Store, logger: Logger): Promise<boolean> {
  const noPeersTimer = setTimeout(() => warnNoPeers(store, logger), NO_PEERS_WARNING_MS);
  noPeersTimer.unref();
  let check = (): void => {};
  const reached = new Promise<void>((resolve) => {
    check = () => {
      const { links } = store.status();
      if (links.some(({ role, state }) => role === 'member' && (state === 'syncing' || state === 'equal'))) resolve();
    };
  });
  store.on('status', check);
  check();
  try {
    await Promise.race([store.ready(), reached]);
    return true;
  } catch {
    return false;
  } finally {
    store.off('status', check);
    clearTimeout(noPeersTimer);
  }
}

async function printReady(store: Store, options: Settings): Promise<void> {
  const { node, cluster, links } = store.status();
  const peers = links.flatMap(({ name }) => (name === null ? [] : [name]));
  if (options.json) return printJson({ event: 'ready', node, cluster, peers });
  const peersText = peers.length === 0 ? 'not waiting for any peer' : `connected to ${peers.map(oneLine).join(', ')}`;
  await print(`  ${paint('ready'.padEnd(10), 'green')} ${peersText}`);
}

/** Logs the progress of a long sync after the start, until the node first lacks nothing. */
function logProgress(store: Store, logger: Logger): void {
  let hasLogged = false;
  const timer = setInterval(() => {
    const { progress, sync, state } = store.status();
    if (state !== 'open') return clearInterval(timer);
    if (progress !== undefined) {
      hasLogged = true;
      return logger.info({ ...progress }, 'catching up');
    }
    // An interrupted sync goes on with the next connection.
    if (sync === 'cut off') return;
    clearInterval(timer);
    if (hasLogged) logger.info({}, 'caught up');
  }, PROGRESS_MS).unref();
}

function warnNoPeers(store: Store, logger: Logger): void {
  const status = store.status();
  const { isRemoved, peers } = status;
  // The removal has already been reported, with a hint.
  if (isRemoved) return;
  const [problem] = networkProblemsOf(shownStatus(status), WORDING);
  const failures = peers.targets.flatMap(({ addresses: [address], lastError }) => {
    return lastError === null ? [] : [`${address ?? 'a node without an address'}: ${lastError}`];
  });
  const tried = failures.length === 0 ? {} : { tried: failures.slice(0, 5) };
  logger.warn(
    { ...tried, ...(problem?.state === 'bad' && { cause: problem.text, todo: problem.todo }) },
    'not ready: no member has responded yet; retrying (restart with --alone to continue without them)',
  );
}
