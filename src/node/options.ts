/**
 * The options of `open`, and the checks of those that mean the same wherever a store is opened. config.ts checks the rest for a
 * process of Node, browser/config.ts for a page.
 */
import { PATH_BYTES_MAX } from '../../crdts/path.ts';
import { type DETECTOR_PRESETS, type DetectorOptions, detectorOptions } from '../cluster/detector.ts';
import type { Durability, Storage } from '../storage/contract.ts';
import { syncUrl } from '../transport/sync-url.ts';
import type { ClusterKey } from '../auth/key.ts';
import type { Token } from '../auth/token.ts';
import type { JournalBounds } from '../inspect/journal.ts';
import { NAME_CHARS_MAX } from '../protocol/messages.ts';
import type { Pace, Role } from '../protocol/terms.ts';
import { type Level, requiredCount } from '../quorum/levels.ts';
import { check, checkNames, hasMethods, invalid, isCount, isList, isText, LIST_MAX } from './checks.ts';
import { type Logger, silent } from './logger.ts';

export interface OpenOptions {
  /** The directory of the store, made when missing. Either this or `storage` has to be given. */
  readonly dir?: string | undefined;
  /** `'memory'`: nothing is kept. Or a storage of your own; the store closes it. */
  readonly storage?: 'memory' | Storage | undefined;
  /**
   * Default `strict`: a write is durable once it was fsynced. `relaxed`: once the operating system has it; writes are
   * faster, and a power cut may tear the file, which then has to be fetched from the peers again. Only with `dir`.
   */
  readonly durability?: Durability | undefined;
  /** What people call this node, 1–64 characters; it identifies nothing. Default: the name last given to this store, or else that of the machine. */
  readonly name?: string | undefined;
  /**
   * Default `member`: a full copy, which counts for when a delete may be forgotten. `leaf`: syncs with members it joins,
   * and nobody waits for it: for apps and laptops that come and go. Kept by the store; opening it as the other is refused.
   */
  readonly role?: Role | undefined;
  /** Leaves only: the prefixes of the keys to hold, at most 100, and none that its token is not for. Default: as before; of a new store those of its token, or else all keys. `store.hold` changes them. */
  readonly interests?: readonly string[] | undefined;
  /**
   * 32 hexadecimal digits: stores of different clusters never mix. Default: the store's own; a new store takes that of the
   * first peer it meets. Another one than the store's: `ClusterMismatch`.
   */
  readonly cluster?: string | undefined;
  /** Nodes to sync with, at most 100: `http://host:port` or `ws://host:port`. Dialled for ever. Default: none. */
  readonly join?: readonly string[] | undefined;
  /** Take connections of peers, and serve the HTTP API to this machine. Default: no. */
  readonly listen?: ListenOptions | undefined;
  /**
   * The cluster key, `hk1_…` or what `parseKey` gives: every link is sealed, and whoever does not prove the key is turned
   * away. Needed to listen to other machines. Members only. Default: none, and links are in the open.
   */
  readonly key?: string | ClusterKey | undefined;
  /** Leaves only: the token, `ht1_…`, that this leaf proves to members which have a key. */
  readonly token?: string | undefined;
  /**
   * `lan`: announces this node on the local network, and finds the other nodes of its cluster there (multicast DNS); needs a
   * key and `listen`. `{ port }`: the same on another UDP port than 5353; nodes on different ports do not hear each other.
   * Default `none`.
   */
  readonly discovery?: 'none' | 'lan' | { readonly port: number } | undefined;
  /** Also finds peers behind NAT, through hyperswarm, which has to be installed; needs a key. Default: no. */
  readonly swarm?: SwarmOptions | true | undefined;
  /** Where others reach this node, instead of what its host and network interfaces say; at most 16 URLs. */
  readonly addresses?: readonly string[] | undefined;
  /**
   * This node is what there is of the cluster: it waits for nobody to be ready, or to be a member again. Default: true for a
   * store that knows no other member and is one itself, or has nobody to join or discover.
   */
  readonly alone?: boolean | undefined;
  /** The node was removed from its cluster, and is invited back: it takes a new id. Refused with `NotRemoved` otherwise. */
  readonly rejoin?: boolean | undefined;
  /** How many members a write waits for, and `refresh` asks, by default; see `WriteOptions.w`. */
  readonly w?: Level | undefined;
  readonly r?: Level | undefined;
  /** Default: nothing is logged. */
  readonly logger?: Logger | undefined;
  /**
   * How often peers are talked to: `lan` (default), `fast`, `wan`, or single values over those of `lan`. Shorter finds losses
   * and dead peers sooner, longer saves idle traffic and forgives slow links.
   */
  readonly pace?: PaceName | Partial<Pace> | undefined;
  /**
   * Keep the values that are replaced or deleted here, for `store.inspect().explain()`: the last `entries` of them (1–100,000),
   * and `bytes` in all (1 KiB–1 GiB, default 16 MiB). Never replicated; each costs a write of its size. Opening the store
   * without it forgets them. Default: none are kept.
   */
  readonly journal?: JournalOptions | undefined;
  /**
   * When a member is suspected and when it is down, and how often heartbeats are sent (docs/internals/FAILURE-DETECTION.md): `lan`,
   * `fast`, `wan`, or single values over those of `lan`. One choice for the whole cluster. Default: as `pace` is named.
   */
  readonly detector?: PaceName | Partial<DetectorOptions> | undefined;
}

export interface JournalOptions {
  readonly entries: number;
  readonly bytes?: number | undefined;
}

export type PaceName = keyof typeof DETECTOR_PRESETS;

export interface SwarmOptions {
  /** Nodes of the distributed hash table to begin with; default: hyperswarm's public ones. */
  readonly bootstrap?: readonly { readonly host: string; readonly port: number }[] | undefined;
}

export interface ListenOptions {
  /** 0: any free port; see `Store.address` for which. */
  readonly port: number;
  /** Default `127.0.0.1`: this machine alone. Anything else needs a `key` (`KeyRequired`). */
  readonly host?: string | undefined;
  /** Connections of peers at a time, 1–10,000; more are turned away. Each costs its buffers, up to 1 MiB. Default 256. */
  readonly connectionsMax?: number | undefined;
  /**
   * Origins of web pages that may use the HTTP API, each with a token: `https://app.example`; at most 100. Needs a `key`.
   * Default: pages of this node's own origin alone.
   */
  readonly cors?: readonly string[] | undefined;
  /**
   * The directory of a web app: its files are there for everybody who reaches the port, at every path that is not the API's
   * (docs/reference/HTTP.md, "A web app"). Default: none.
   */
  readonly serve?: string | undefined;
  /** Files with a certificate and its key, PEM: speaks https and wss, and nothing else. */
  readonly tls?: { readonly cert: string; readonly key: string } | undefined;
}

/** The options, checked, with every default in its place. */
export interface Config {
  readonly dir: string | null;
  readonly storage: 'memory' | Storage | null;
  readonly durability: Durability;
  readonly name: string;
  /** `name` is not a default. */
  readonly isNameGiven?: boolean;
  readonly role: Role;
  readonly interests: readonly string[] | undefined;
  readonly cluster: string | undefined;
  readonly join: readonly string[];
  readonly listen: ListenConfig | null;
  readonly key: ClusterKey | null;
  readonly token: Token | null;
  /** null: does not look around. Without a port, that of multicast DNS. */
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
}

const OPTION_NAMES: readonly string[] = [
  'dir',
  'storage',
  'durability',
  'name',
  'role',
  'interests',
  'cluster',
  'join',
  'listen',
  'key',
  'token',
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
  | 'interests'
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

/** Throws `InvalidOption` where these are no options at all, or one has a name that none has. */
export function checkOptionNames(options: OpenOptions): void {
  if (typeof options !== 'object' || options === null) throw invalid('options', options, 'an object');
  checkNames(options, OPTION_NAMES);
}

/** What means the same everywhere. Throws `InvalidOption`. */
export function checkShared(options: OpenOptions, role: Role): Pick<Config, Shared> {
  const { interests, cluster, logger, alone, rejoin = false, w, r, journal } = options;
  if (interests !== undefined) {
    checkPrefixes('interests', interests, role);
  }
  if (cluster !== undefined) check('cluster', cluster, isHex32(cluster), '32 hexadecimal digits');
  if (logger !== undefined) check('logger', logger, isLogger(logger), 'an object with debug, info, warn and error');
  check('alone', alone, alone === undefined || typeof alone === 'boolean', 'true or false');
  check('rejoin', rejoin, typeof rejoin === 'boolean', 'true or false');
  // Whether there are enough members can change; whether it is a level at all cannot.
  if (w !== undefined) requiredCount(w, Number.MAX_SAFE_INTEGER, 'w');
  if (r !== undefined) requiredCount(r, Number.MAX_SAFE_INTEGER, 'r');
  const pace = checkPace(options.pace ?? 'lan');
  const detector = detectorOptions(options.detector ?? (typeof options.pace === 'string' ? options.pace : 'lan'));
  checkSilence(pace, detector);
  return {
    interests,
    cluster,
    join: checkJoin(options.join ?? []),
    alone,
    rejoin,
    consistency: { w, r },
    logger: logger ?? silent,
    pace,
    detector,
    journal: journal === undefined ? null : checkJournal(journal),
    isWan: options.pace === 'wan',
  };
}

/** Those that a leaf is to hold. */
export function checkPrefixes(name: string, prefixes: readonly string[], role: Role): void {
  const isPrefix = (each: unknown): boolean => isText(each) && each.length <= PATH_BYTES_MAX;
  check(
    name,
    prefixes,
    isList(prefixes) && prefixes.every(isPrefix),
    'a list of 1–100 key prefixes, of at most 1,024 characters each',
  );
  check(name, prefixes, role === 'leaf', "given with role 'leaf' only: a member holds every key");
}

export function checkName(name: string): string {
  check('name', name, isText(name) && name.length > 0 && name.length <= NAME_CHARS_MAX, '1–64 characters of text');
  return name;
}

/** Half a minute of deleting them when the store is opened without a journal, at most. */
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
  check('join', join, Array.isArray(join) && join.length <= LIST_MAX, 'a list of at most 100 addresses');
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
    throw invalid(option, text, 'addresses such as http://192.168.1.7:7717');
  }
}

const PACES: Readonly<Record<PaceName, Partial<Pace>>> = {
  lan: {},
  fast: { silenceMs: 7_000 },
  wan: { roundDelayMs: 500, checkMs: 15_000, silenceMs: 45_000 },
};

/** Each value's least; the most is a day. The least of `checkMs` keeps an idle link from being a busy one. */
const PACE_MIN: Readonly<Record<keyof Pace, number>> = {
  roundDelayMs: 0,
  checkMs: 10,
  silenceMs: 50,
  sweepMs: 10,
  expiryGraceMs: 0,
  scrubMs: 10,
};
const SILENCE_MS = 15_000;
/** A link lives through the loss of a heartbeat. */
const SILENCE_HEARTBEATS_MIN = 2.5;
const PACE_MS_MAX = 24 * 60 * 60 * 1_000;

function checkPace(pace: PaceName | Partial<Pace>): Partial<Pace> {
  const expected = "'lan', 'fast', 'wan', or an object of milliseconds";
  if (typeof pace === 'string') {
    check('pace', pace, Object.hasOwn(PACES, pace), expected);
    return PACES[pace];
  }
  check('pace', pace, typeof pace === 'object' && pace !== null, expected);
  for (const [name, ms] of Object.entries(pace)) {
    const least = PACE_MIN[name as keyof Pace];
    if (least === undefined) throw invalid(`pace.${name}`, name, `one of ${Object.keys(PACE_MIN).join(', ')}`);
    const isPossible = typeof ms === 'number' && ms >= least && ms <= PACE_MS_MAX;
    check(`pace.${name}`, ms, isPossible, `milliseconds from ${least} to ${PACE_MS_MAX}`);
  }
  return pace;
}

function checkSilence({ silenceMs = SILENCE_MS }: Partial<Pace>, { heartbeatS }: DetectorOptions): void {
  const least = SILENCE_HEARTBEATS_MIN * 1_000 * heartbeatS;
  check('pace.silenceMs', silenceMs, silenceMs >= least, `${least} or more, with a heartbeat every ${heartbeatS} s`);
}

const isHex32 = (value: unknown): boolean => typeof value === 'string' && /^[0-9a-f]{32}$/.test(value);

const isLogger = (value: unknown): boolean => hasMethods(value, ['debug', 'info', 'warn', 'error']);
