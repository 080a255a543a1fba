/**
 * The options of `open`, and the validation that all platforms share. config.ts validates the remaining options for
 * Node, and src/browser/config.ts for browsers.
 */
import { PATH_BYTES_MAX } from '../../../crdts/encoding/path.ts';
import { type DETECTOR_PRESETS, type DetectorOptions, detectorOptions } from '../../core/cluster/detector.ts';
import type { Durability, Storage } from '../../platform/storage/contract.ts';
import { syncUrl } from '../../platform/transport/sync-url.ts';
import type { ClusterKey } from '../../platform/auth/key.ts';
import type { Keyring } from '../keys/keyring.ts';
import type { Token } from '../../platform/auth/token.ts';
import type { JournalBounds } from '../../core/inspect/journal.ts';
import type { OidcOptions } from '../leaves/oidc/options.ts';
import type { BackupsOptions } from './backups.ts';
import type { ServerFunctions } from './functions.ts';
import type { Authorize } from '../spaces/rights/authorize.ts';
import type { AnyRule } from '../../core/replica/rules/validation/rule.ts';
import { NAME_CHARS_MAX } from '../../core/protocol/messages.ts';
import type { Pace, Role } from '../../core/protocol/terms.ts';
import { type Level, requiredCount } from '../../core/quorum/levels.ts';
import {
  check,
  checkNames,
  hasMethods,
  invalid,
  isCount,
  isList,
  isText,
  LIST_MAX,
  unknownOption,
} from '../../platform/system/checks.ts';
import { guarded, type Logger, silent } from '../node/logger.ts';
import { APP_VERSION_MAX } from '../../platform/transport/app-version.ts';

export interface OpenOptions {
  /** The data directory. It is created if missing. Exactly one of `dir` and `storage` is required. */
  readonly dir?: string | undefined;
  /**
   * `'memory'` for a store that persists nothing, or your own `Storage`. The store closes the storage when it closes.
   */
  readonly storage?: 'memory' | Storage | undefined;
  /**
   * When a write counts as durable. Requires `dir`.
   * - `strict` (default): after fsync.
   * - `relaxed`: once the operating system has the data. Writes are faster, but a power failure loses about the last
   *   second. The store stays consistent.
   */
  readonly durability?: Durability | undefined;
  /**
   * A display name for this node, 1–64 characters. It need not be unique. Default: the name last given to this store,
   * else the host name.
   */
  readonly name?: string | undefined;
  /**
   * The node's role. It is fixed when the store is created; opening the store with the other role throws `RoleChanged`.
   * - `member` (default): a full replica. Tombstones are kept until every member has them.
   * - `leaf`: a replica that syncs with members, and that no other node waits for. Use it for apps and laptops that are
   *   often offline.
   */
  readonly role?: Role | undefined;
  /**
   * Leaves only: the key prefixes to hold, at most 100. The token must cover all of them. Default: the store's previous
   * prefixes; for a new store, those of its token, else all keys. Use `store.hold` to change them.
   */
  readonly interests?: readonly string[] | undefined;
  /**
   * Leaves only: the named space to hold, in place of the default space (docs/apps/SPACES.md). The token must cover
   * it. A directory belongs to the space that it was created with, and throws `SpaceMismatch` for any other. In a
   * browser, each space has its own store.
   */
  readonly space?: string | undefined;
  /**
   * The cluster id, 32 hexadecimal digits. Stores of different clusters never sync. Default: the store's existing id; a
   * new store adopts the id of the first peer it meets. Throws `ClusterMismatch` if the store belongs to another
   * cluster.
   */
  readonly cluster?: string | undefined;
  /**
   * Nodes to sync with, as `http://host:port` or `ws://host:port`; at most 100. Each is redialled indefinitely.
   * Default: none.
   */
  readonly join?: readonly string[] | undefined;
  /** Accepts connections from peers and serves the HTTP API. Default: the store does not listen. */
  readonly listen?: ListenOptions | undefined;
  /**
   * Members only: the cluster key, as an `hk1_…` string or the result of `parseKey`. With a key, every link is
   * encrypted and peers must authenticate. Required to listen on an address that other machines can reach. Default:
   * none; links are unencrypted. After the key has been rotated, a member uses the successor that it has saved in `dir`.
   */
  readonly key?: string | ClusterKey | undefined;
  /**
   * Leaves only: the token with which this leaf authenticates to members that have a cluster key, or a function that
   * fetches one. `open` does not wait for the function.
   */
  readonly token?: string | TokenFunction | undefined;
  /**
   * Leaves only: the user who is signed in, as in the token's claim `user`. A store belongs to the first user that this
   * option or a token names, and throws `UserMismatch` for any other. A token function requires it, unless the store is in
   * memory: `open` has no token to check then. With neither `user` nor a token, a user's store opens only to be destroyed.
   */
  readonly user?: string | undefined;
  /**
   * Leaves only: the version of your app, a whole number of up to 15 digits. Members compare it with their
   * `minAppVersion`, and the tab with the highest one leads (docs/apps/VERSIONS.md). Default: 0.
   */
  readonly appVersion?: number | undefined;
  /**
   * Members only: a leaf with a lower `appVersion` cannot connect. It gets `updateRequired`, and keeps its unsent writes
   * for the newer version. Give every member the same number. Default: 0.
   */
  readonly minAppVersion?: number | undefined;
  /**
   * Peer discovery on the local network, by multicast DNS. Requires `key` and `listen`.
   * - `none` (default): no discovery.
   * - `lan`: announces this node and finds the other nodes of its cluster.
   * - `{ port }`: like `lan`, on a UDP port other than 5353. Nodes on different ports do not find each other.
   */
  readonly discovery?: 'none' | 'lan' | { readonly port: number } | undefined;
  /** Also finds peers behind NAT, through hyperswarm. Requires `key` and the package hyperswarm. Default: off. */
  readonly swarm?: SwarmOptions | true | undefined;
  /**
   * The URLs at which other nodes reach this one, at most 16. Default: derived from `listen` and the network
   * interfaces.
   */
  readonly addresses?: readonly string[] | undefined;
  /**
   * Treats this node as the whole cluster: it becomes ready, or becomes a member again, without waiting for a peer.
   * Default: true if the store knows no other member and either is a member itself or has nothing to join or discover.
   */
  readonly alone?: boolean | undefined;
  /** Lets a removed node return to its cluster under a new id. Throws `NotRemoved` if the node was not removed. */
  readonly rejoin?: boolean | undefined;
  /**
   * The default number of members that a write waits for (`w`) and that `refresh` reads from (`r`). See
   * `WriteOptions.w`.
   */
  readonly w?: Level | undefined;
  readonly r?: Level | undefined;
  /** Receives the store's log messages. Default: no logging. */
  readonly logger?: Logger | undefined;
  /**
   * Sync timing: a preset (`lan`, the default, `fast` or `wan`), or individual values that override `lan`. Shorter
   * intervals detect lost messages and dead peers sooner. Longer ones reduce idle traffic and tolerate slow links.
   */
  readonly pace?: PaceName | Partial<Pace> | undefined;
  /**
   * Keeps values that were overwritten or deleted, so that `store.inspect().explain()` can show them. The journal holds
   * the last `entries` values (1–100,000), up to `bytes` in total (1 KiB–1 GiB, default 16 MiB). It is not replicated,
   * and each entry costs a write of its size. Opening the store without this option erases the journal. Default: no
   * journal.
   */
  readonly journal?: JournalOptions | undefined;
  /**
   * Members only: write rules. Each write from a leaf or over HTTP must be allowed by all of them, or its whole batch is
   * refused. The writes of members' own programs are not checked. Give every member the same rules.
   *
   * The cluster records that it has rules, and a member without them then takes no writes from users.
   */
  readonly validate?: AnyRule | readonly AnyRule[] | undefined;
  /**
   * Members only: says that the cluster no longer has write rules. Open each member that had them once with this option,
   * in place of `validate`.
   */
  readonly withoutRules?: boolean | undefined;
  /**
   * Failure detector settings: the heartbeat interval, and when a member becomes suspect or down
   * (docs/internals/FAILURE-DETECTION.md). A preset (`lan`, `fast` or `wan`), or individual values that override `lan`.
   * Use the same settings on every member. Default: the preset named by `pace`, else `lan`.
   */
  readonly detector?: PaceName | Partial<DetectorOptions> | undefined;
  /**
   * Members only: `loadedMax` is the most spaces that are open at once, 1–1,000,000. Replication may load an eighth
   * more. Each takes about 50 kB. Default: 2,000.
   */
  readonly spaces?:
    | {
        readonly loadedMax?: number | undefined;
        /** The member's rack or site. A space's copies are spread over zones. Default: the last one, or none (`''`). */
        readonly zone?: string | undefined;
        /** The member's relative share of the spaces, 0.001–1,000. Default: the last one, or 1. */
        readonly weight?: number | undefined;
      }
    | undefined;
  /**
   * Members only: says what a user may do in a named space that their token does not cover. Give every member the same
   * function, and call `store.spaces.reauthorize` when its answers change. Needs `key`.
   */
  readonly authorize?: Authorize | undefined;
  /**
   * Members only: the app's own functions, which a user runs with `client.call(name, input)`. Use them for changes that
   * only trusted code may make. Give every member the same ones. Needs `key`.
   */
  readonly functions?: ServerFunctions | undefined;
  /** Members only: takes backups on a schedule, for `--at` and `hearsay undelete` (docs/lan/BACKUP.md). Default: none. */
  readonly backups?: BackupsOptions | undefined;
  /** How long an answer of `authorize` is used, up to one hour. Default: 5 minutes. */
  readonly authorizeCacheMs?: number | undefined;
  /** How long a member waits for an answer of `authorize`, up to one minute. Default: 10 s. */
  readonly authorizeTimeoutMs?: number | undefined;
  /**
   * Members only: accepts the JWTs of an OpenID provider, and exchanges them for user tokens (docs/apps/SIGN-IN.md).
   * Give it to every member that users connect to. Needs `key`. With a list of providers, users are named `ISSUER#SUB`.
   */
  readonly oidc?: OidcOptions | readonly OidcOptions[] | undefined;
}

/**
 * Returns a new token or a provider's JWT, or null if the user must sign in. It is called after `open`, before the token expires, and when
 * a member refuses the token. If it throws or takes over 30 s, it is called again with backoff. After null, it is not
 * called until `store.renewToken()`, or until a browser that was offline during the call is online.
 */
export type TokenFunction = () => string | null | PromiseLike<string | null>;

export interface JournalOptions {
  readonly entries: number;
  readonly bytes?: number | undefined;
}

export type PaceName = keyof typeof DETECTOR_PRESETS;

export interface SwarmOptions {
  /** Bootstrap nodes of the distributed hash table. Default: hyperswarm's public nodes. */
  readonly bootstrap?: readonly { readonly host: string; readonly port: number }[] | undefined;
}

export interface ListenOptions {
  /** The TCP port. 0 picks a free port, which `Store.address` reports. */
  readonly port: number;
  /**
   * The address to bind. Default: `127.0.0.1`. A non-loopback address requires `key`, or `open` throws `KeyRequired`.
   */
  readonly host?: string | undefined;
  /**
   * The maximum number of peer connections, 1–10,000. On Linux, they also get at most three quarters of the limit of
   * open files. A slow one uses up to 1 MiB of buffers. With a key, members do not count. Default: 10,000.
   */
  readonly connectionsMax?: number | undefined;
  /**
   * Origins whose pages may sync and call the HTTP API with a token, such as `https://app.example`, `tauri://localhost`
   * or `file://`; at most 100. Requires `key`. Default: only the origins of the cluster's members.
   */
  readonly cors?: readonly string[] | undefined;
  /**
   * A directory of static files to serve at every path outside the API. The files are public to anyone who can reach
   * the port. See docs/backend/HTTP-API.md. Default: none.
   */
  readonly serve?: string | undefined;
  /**
   * Members only: a multicast DNS name for the app, such as `shop.local`. Give every member that serves the app the same
   * name and port, so that pages keep their origin when one dies (docs/lan/TABLETS.md). Requires `serve`, and a `host`
   * that is `0.0.0.0`, `::` or an IPv4 address other than loopback. Default: none.
   */
  readonly mdnsName?: string | undefined;
  /**
   * Serves the web console at `/ui/` (docs/inspect/CONSOLE.md). `{ port }` gives it a port of its own. With `serve` it
   * always has one, by default a free one, which `Store.consolePort` reports. Default: true.
   */
  readonly console?: boolean | { readonly port: number } | undefined;
  /**
   * Members only: also serves Redis clients, on this port of `host` and with the same `tls` (docs/backend/REDIS.md). 0 takes a
   * free port, which `Store.redisPort` reports. Default: off.
   */
  readonly redis?: { readonly port: number } | undefined;
  /** Paths of a PEM certificate and its private key, reloaded when they change. The port then accepts only https and wss. */
  readonly tls?: { readonly cert: string; readonly key: string } | undefined;
}

/** Validated options, with defaults applied. */
export interface Config {
  readonly dir: string | null;
  readonly storage: 'memory' | Storage | null;
  readonly durability: Durability;
  readonly name: string;
  /** True if the user supplied `name`. */
  readonly isNameGiven?: boolean;
  readonly role: Role;
  readonly interests: readonly string[] | undefined;
  readonly space?: string | undefined;
  readonly cluster: string | undefined;
  readonly join: readonly string[];
  readonly listen: ListenConfig | null;
  readonly keyring: Keyring | null;
  readonly token: Token | null;
  readonly fetchToken: TokenFunction | undefined;
  readonly user: string | undefined;
  readonly appVersion?: number | undefined;
  readonly minAppVersion?: number | undefined;
  /** Null if discovery is off. `port` defaults to the multicast DNS port. */
  readonly discovery: { readonly port?: number | undefined } | null;
  readonly swarm: SwarmOptions | null;
  readonly addresses: readonly string[] | null;
  readonly alone: boolean | undefined;
  readonly rejoin: boolean;
  readonly consistency: { readonly w?: Level | undefined; readonly r?: Level | undefined };
  readonly logger: Logger;
  readonly pace: Partial<Pace>;
  readonly detector: DetectorOptions;
  readonly journal: JournalBounds | null;
  readonly isWan: boolean;
}

export interface ListenConfig {
  readonly port: number;
  readonly host: string;
  readonly connectionsMax: number;
  readonly tls: { readonly cert: string; readonly key: string } | null;
  readonly cors: readonly string[];
  readonly serve: string | null;
  /** In lower case. */
  readonly mdnsName: string | null;
  /** True serves the console on `port`, and a number on that port instead. */
  readonly console: boolean | number;
  /** The port for Redis clients. */
  readonly redis: number | null;
}

/**
 * It lacks some options that only members have, such as `validate` and `spaces`. src/api/store/open-in.ts removes and
 * checks those first, so that web pages do not load the code for them.
 */
const OPTION_NAMES: readonly string[] = [
  'dir',
  'storage',
  'durability',
  'name',
  'role',
  'interests',
  'space',
  'cluster',
  'join',
  'listen',
  'key',
  'token',
  'user',
  'appVersion',
  'minAppVersion',
  'discovery',
  'swarm',
  'addresses',
  'alone',
  'rejoin',
  'w',
  'r',
  'logger',
  'pace',
  'detector',
  'journal',
] satisfies (keyof OpenOptions)[];

type Shared =
  | 'fetchToken'
  | 'user'
  | 'appVersion'
  | 'minAppVersion'
  | 'interests'
  | 'space'
  | 'cluster'
  | 'join'
  | 'alone'
  | 'rejoin'
  | 'consistency'
  | 'logger'
  | 'pace'
  | 'detector'
  | 'journal'
  | 'isWan';

/** Throws `InvalidOption` if `options` is not an object or contains an unknown name. */
export function checkOptionNames(options: OpenOptions): void {
  if (typeof options !== 'object' || options === null) throw invalid('options', options, 'an object');
  checkNames(options, OPTION_NAMES);
}

/** Validates the options that all platforms share. Throws `InvalidOption`. */
export function checkShared(options: OpenOptions, role: Role): Pick<Config, Shared> {
  const { interests, cluster, logger, alone, rejoin = false, w, r, journal, token, user } = options;
  check('user', user, user === undefined || (isText(user) && role === 'leaf'), "a leaf's user id");
  // `open` does not wait for the function, so it would show the stored data to whoever is signed in now.
  const needsUser = typeof token === 'function' && role === 'leaf' && options.storage !== 'memory';
  check('user', user, user !== undefined || !needsUser, "the signed-in user's id when token is a function");
  if (interests !== undefined) {
    checkPrefixes('interests', interests, role);
  }
  if (cluster !== undefined) check('cluster', cluster, isHex32(cluster), '32 hexadecimal digits');
  if (logger !== undefined)
    check('logger', logger, isLogger(logger), 'an object with debug, info, warn and error methods');
  check('alone', alone, alone === undefined || typeof alone === 'boolean', 'true or false');
  check('rejoin', rejoin, typeof rejoin === 'boolean', 'true or false');
  // Check only that these are valid levels. The number of members can change later.
  if (w !== undefined) requiredCount(w, Number.MAX_SAFE_INTEGER, 'w');
  if (r !== undefined) requiredCount(r, Number.MAX_SAFE_INTEGER, 'r');
  const pace = checkPace(options.pace ?? 'lan');
  const detector = detectorOptions(options.detector ?? (typeof options.pace === 'string' ? options.pace : 'lan'));
  checkSilence(pace, detector);
  return {
    fetchToken: typeof token === 'function' ? token : undefined,
    user,
    appVersion: checkAppVersion('appVersion', options.appVersion, role, 'leaf'),
    minAppVersion: checkAppVersion('minAppVersion', options.minAppVersion, role, 'member'),
    interests,
    space: options.space,
    cluster,
    join: checkJoin(options.join ?? []),
    alone,
    rejoin,
    consistency: { w, r },
    logger: logger === undefined ? silent : guarded(logger),
    pace,
    detector,
    journal: journal === undefined ? null : checkJournal(journal),
    isWan: options.pace === 'wan',
  };
}

function checkAppVersion(name: string, version: number | undefined, role: Role, forRole: Role): number | undefined {
  if (version === undefined) return undefined;
  check(name, version, isCount(version, 0, APP_VERSION_MAX), 'a whole number of up to 15 digits, such as 2');
  check(name, version, role === forRole, `omitted unless role is '${forRole}'`);
  return version;
}

/** Validates the key prefixes that a leaf should hold. */
export function checkPrefixes(name: string, prefixes: readonly string[], role: Role): void {
  const isPrefix = (each: unknown): boolean => isText(each) && each.length <= PATH_BYTES_MAX;
  check(
    name,
    prefixes,
    isList(prefixes) && prefixes.every(isPrefix),
    'a list of 1–100 key prefixes of up to 1,024 characters',
  );
  check(name, prefixes, role === 'leaf', "omitted unless role is 'leaf': members hold all keys");
}

export function checkName(name: string): string {
  check('name', name, isText(name) && name.length > 0 && name.length <= NAME_CHARS_MAX, 'a string of 1–64 characters');
  return name;
}

/** Erasing this many entries takes up to half a minute when the store is opened without a journal. */
const JOURNAL_ENTRIES_MAX = 100_000;
const JOURNAL_BYTES_DEFAULT = 16 * 2 ** 20;
const JOURNAL_BYTES_MAX = 2 ** 30;

function checkJournal(journal: JournalOptions): JournalBounds {
  const isObject = typeof journal === 'object' && journal !== null;
  check('journal', journal, isObject && isCount(journal.entries, 1, JOURNAL_ENTRIES_MAX), '{ entries: 1–100,000 }');
  const { entries, bytes = JOURNAL_BYTES_DEFAULT } = journal;
  check('journal', journal, isCount(bytes, 1_024, JOURNAL_BYTES_MAX), '{ entries, bytes: 1,024–1,073,741,824 }');
  return { entries, bytes };
}

function checkJoin(join: readonly string[]): string[] {
  check('join', join, Array.isArray(join) && join.length <= LIST_MAX, 'a list of at most 100 URLs');
  return join.map((text) => {
    checkUrl('join', text);
    return text;
  });
}

export function checkUrl(option: string, text: string): string {
  try {
    syncUrl(text);
    return text;
  } catch {
    throw invalid(option, text, 'a URL such as http://192.168.1.7:7717');
  }
}

const PACES: Readonly<Record<PaceName, Partial<Pace>>> = {
  lan: {},
  fast: { silenceMs: 7_000 },
  wan: { roundDelayMs: 500, checkMs: 15_000, silenceMs: 45_000 },
};

/** The minimum of each value; the maximum is one day. The minimum of `checkMs` keeps an idle link quiet. */
const PACE_MIN: Readonly<Record<keyof Pace, number>> = {
  roundDelayMs: 0,
  checkMs: 10,
  silenceMs: 50,
  sweepMs: 10,
  expiryGraceMs: 0,
  scrubMs: 10,
};
/** The default of `silenceMs`. It must equal the one in src/core/replica/components.ts. */
const SILENCE_MS = 15_000;
/** A link must survive one lost heartbeat. */
const SILENCE_HEARTBEATS_MIN = 2.5;
const PACE_MS_MAX = 24 * 60 * 60 * 1_000;

function checkPace(pace: PaceName | Partial<Pace>): Partial<Pace> {
  const expected = "'lan', 'fast', 'wan' or an object of durations in ms";
  if (typeof pace === 'string') {
    check('pace', pace, Object.hasOwn(PACES, pace), expected);
    return PACES[pace];
  }
  check('pace', pace, typeof pace === 'object' && pace !== null, expected);
  for (const [name, ms] of Object.entries(pace)) {
    const least = PACE_MIN[name as keyof Pace];
    if (least === undefined) throw unknownOption(`pace.${name}`, Object.keys(PACE_MIN));
    const isPossible = typeof ms === 'number' && ms >= least && ms <= PACE_MS_MAX;
    check(`pace.${name}`, ms, isPossible, `from ${least} to ${PACE_MS_MAX} ms`);
  }
  return pace;
}

function checkSilence({ silenceMs = SILENCE_MS }: Partial<Pace>, { heartbeatS }: DetectorOptions): void {
  const least = SILENCE_HEARTBEATS_MIN * 1_000 * heartbeatS;
  check('pace.silenceMs', silenceMs, silenceMs >= least, `at least ${least} with a heartbeat every ${heartbeatS} s`);
}

const isHex32 = (value: unknown): boolean => typeof value === 'string' && /^[0-9a-f]{32}$/.test(value);

const isLogger = (value: unknown): boolean => hasMethods(value, ['debug', 'info', 'warn', 'error']);
