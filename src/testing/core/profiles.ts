/**
 * Profiles for random schedules (schedule.ts). A profile sets the shape of the cluster and the probability of each kind
 * of step, so that some rare order of events becomes likely. Uniformly random schedules need up to a million runs to
 * exercise some rules of docs/internals/RULES.md. With very few keys, slow links and few kinds of steps, they need only
 * thousands.
 *
 * random-schedule.ts generates a schedule from a profile.
 *
 * The names of the profiles are public, as `ProfileName` and `hearsay simulate --profile`. That is why `verdicts`,
 * which tests liveness states, keeps its earlier name. A change to a profile changes the schedules of its seeds.
 */
import type { Pace } from '../../core/protocol/terms.ts';
import type { Operation } from './operations.ts';
import type { Setup, Step, StepName } from './schedule.ts';

type Weights<K extends string> = Readonly<Partial<Record<K, number>>>;
type OperationName = Operation['op'];

export interface Profile {
  readonly members: readonly [number, number];
  readonly leaves: readonly [number, number];
  /** Leaves start and stop like web pages. */
  readonly areVisits?: boolean;
  /**
   * This many of the leaves are *visitors*, and the steps include `runs` short runs of them (random-schedule.ts). The
   * other leaves stay connected and are mostly idle.
   */
  readonly visitors?: { readonly count: number; readonly runs: number };
  /** The schedule is this many days of a shop (nights.ts), each with `steps` pieces of work. It uses no weights. */
  readonly days?: readonly [number, number];
  /** The schedule is this many incidents in a large cluster (incidents.ts), with `steps` pieces of work in and after each. */
  readonly incidents?: readonly [number, number];
  readonly steps: readonly [number, number];
  /** The minimum number of writes and of faults, regardless of the weights. */
  readonly writesMin?: number;
  readonly faultsMin?: number;
  /** Leaves' prefixes select keys by their first letter. */
  readonly keys: readonly string[];
  /** Some writes go to a key that only the writing node uses. */
  readonly privateKeys?: boolean;
  readonly fields?: readonly string[];
  readonly latencies: readonly number[];
  readonly operations: Weights<OperationName>;
  readonly does: Weights<StepName>;
  /** The probability that a value expires. `batch` is the probability that a write has several operations. */
  readonly ttl?: number;
  readonly batch?: number;
  /** The maximum number of set elements per operation, to produce rounds of several messages. */
  readonly bulk?: number;
  /** The size of values. A few large values fill a link's window, so that rounds stall and resume. */
  readonly bytes?: number;
  /** Failure detection runs ten times as fast, and members keep dialling each other. */
  readonly hasFastDetector?: boolean;
  /** Steps that come first. */
  readonly opening?: readonly Step[];
  readonly waits?: readonly number[];
}

/** Short intervals, so that one second of virtual time has many rounds, sweeps and checks. */
const PACE: Pace = {
  roundDelayMs: 10,
  checkMs: 400,
  silenceMs: 60_000,
  sweepMs: 25,
  expiryGraceMs: 30,
  scrubMs: 500,
};

/** The default pace, one with very frequent rounds and sweeps, and one with slow rounds that overlap many events. */
export const PACES: readonly Pace[] = [
  PACE,
  { ...PACE, roundDelayMs: 6, sweepMs: 5 },
  { ...PACE, roundDelayMs: 50, sweepMs: 8 },
];

/** A tenth of the LAN timings: suspect after 0.44 s, down after 1.44 s. */
export const FAST_DETECTOR: Pick<Setup, 'detector' | 'dialMs' | 'pace' | 'redialMs'> = {
  redialMs: null,
  pace: { ...PACE, silenceMs: 1_500 },
  detector: { heartbeatS: 0.1, deviationMinS: 0.025, pauseS: 0.2, downAfterS: 1, sleepS: 0.5, wakeGraceS: 0.5 },
  dialMs: 100,
};

/** The timings of a store on a LAN, except for the scrub, which would only take time. */
export const LAN: Pick<Setup, 'detector' | 'pace'> = { pace: { scrubMs: 60_000 }, detector: { heartbeatS: 1 } };

const EVERYTHING: Weights<OperationName> = {
  set: 4,
  unset: 2,
  add: 3,
  reset: 1,
  enable: 2,
  disable: 2,
  insert: 3,
  remove: 2,
  clear: 1,
  delete: 2,
};

const NETWORK: Weights<StepName> = {
  write: 40,
  wait: 30,
  connect: 6,
  break: 5,
  hold: 4,
  release: 4,
  deliver: 6,
  partition: 1,
  heal: 2,
};
const MESSAGES: Weights<StepName> = { lose: 1, repeat: 1, garble: 1, refuse: 2, latency: 1 };
const DISKS: Weights<StepName> = { 'hold-disk': 2, 'sync-disk': 2, crash: 3, start: 5, stop: 1 };

/** The counter that every visitor adds to. */
export const VISITS = 'visits';

/** Intervals for long schedules with many nodes, in which `PACE` would spend most of the time on idle timers. */
export const SLOW_PACE: Pace = { ...PACE, roundDelayMs: 25, checkMs: 5_000, sweepMs: 250, scrubMs: 20_000 };

/** An old store with many devices. It has no fault that loses durable data, because those relax the invariants. */
const AGED = {
  members: [2, 3],
  keys: ['ax', 'bx', VISITS],
  latencies: [0, 2, 5],
  operations: { set: 6, unset: 4, add: 4, reset: 1, insert: 2, remove: 2 },
  does: {
    ...NETWORK,
    ...MESSAGES,
    heal: 8,
    latency: 0,
    'hold-disk': 1,
    'sync-disk': 1,
    crash: 2,
    stop: 2,
    pause: 1,
    move: 4,
    session: 12,
    watch: 16,
    'quorum-write': 3,
    'quorum-read': 3,
  },
  waits: [5, 20, 60, 150, 400],
} as const satisfies Partial<Profile>;

/** `ax` is a strict stock, and `bx` allows a shortfall. The waits let reviews move shares, and some takes time out. */
const STOCKS = {
  steps: [30, 100],
  keys: ['ax', 'bx'],
  latencies: [0, 2, 10, 40],
  operations: { set: 1, unset: 1 },
  does: {
    ...NETWORK,
    ...MESSAGES,
    write: 2,
    stock: 60,
    connect: 10,
    partition: 3,
    heal: 6,
    'hold-disk': 1,
    crash: 2,
    'hand-over': 3,
    start: 8,
    pause: 1,
    skew: 1,
  },
  opening: [
    { do: 'stock', node: 0, how: 'add', at: 'ax', amount: 9 },
    { do: 'stock', node: 0, how: 'allow', at: 'bx', amount: 0 },
    { do: 'stock', node: 0, how: 'add', at: 'bx', amount: 9 },
    { do: 'wait', ms: 600 },
  ],
  waits: [1, 10, 50, 250, 600],
} as const satisfies Partial<Profile>;

/** A cluster with quiet links. Its faults come from incidents.ts, so these weights are only for the work between them. */
const LARGE = {
  leaves: [0, 3],
  steps: [4, 12],
  keys: ['ax', 'ay', 'bx'],
  privateKeys: true,
  latencies: [0, 2, 10],
  operations: EVERYTHING,
  does: { write: 40, wait: 25, 'quorum-write': 6, 'quorum-read': 6, session: 3, break: 3, move: 1 },
  batch: 0.2,
  waits: [1, 20, 100, 300],
} as const satisfies Partial<Profile>;

export const PROFILES = {
  /** The benchmark profile: 3 replicas, at least 30 operations and at least 8 faults. */
  small: {
    members: [3, 3],
    leaves: [0, 0],
    steps: [70, 80],
    writesMin: 30,
    faultsMin: 8,
    keys: ['ax', 'bx'],
    privateKeys: true,
    fields: ['f'],
    latencies: [0, 1, 3],
    operations: EVERYTHING,
    does: { ...NETWORK, ...MESSAGES, ...DISKS, skew: 1 },
  },
  mixed: {
    members: [2, 4],
    leaves: [0, 2],
    steps: [30, 140],
    keys: ['ax', 'ay', 'bx'],
    privateKeys: true,
    fields: ['f', 'g'],
    latencies: [0, 1, 5, 20],
    operations: EVERYTHING,
    does: { ...NETWORK, ...MESSAGES, ...DISKS, skew: 1, move: 1 },
    ttl: 0.1,
    batch: 0.1,
  },
  /** One record that is written and deleted over slow links, to interleave rounds. */
  tiny: {
    members: [2, 4],
    leaves: [0, 1],
    steps: [10, 70],
    keys: ['ax'],
    latencies: [0, 2, 8, 20],
    operations: { set: 3, unset: 4 },
    does: { ...NETWORK, break: 8, deliver: 14, hold: 8, release: 4, wait: 40 },
    waits: [0, 1, 5, 10, 15, 30, 60],
  },
  /** Many deletes whose tombstones are pruned as early as possible, while a node is disconnected. */
  deletes: {
    members: [2, 4],
    leaves: [0, 2],
    steps: [20, 90],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10],
    operations: { set: 4, unset: 6, insert: 3, remove: 4, delete: 2 },
    does: { ...NETWORK, wait: 50, partition: 3, heal: 3, refuse: 2, crash: 2, start: 4 },
    waits: [1, 10, 30, 60, 120],
  },
  partitions: {
    members: [3, 5],
    leaves: [0, 2],
    steps: [40, 120],
    keys: ['ax', 'bx'],
    privateKeys: true,
    latencies: [0, 3, 10],
    operations: EVERYTHING,
    does: { ...NETWORK, break: 12, partition: 8, heal: 2, wait: 40 },
    waits: [5, 20, 60, 200, 500],
  },
  /** Rounds of several messages, with concurrent writes. */
  bulk: {
    members: [2, 3],
    leaves: [0, 1],
    steps: [15, 50],
    keys: ['ax', 'bx'],
    latencies: [1, 5, 15],
    operations: { insert: 6, remove: 5, clear: 1, set: 1, delete: 1 },
    does: { ...NETWORK, ...MESSAGES, deliver: 15, break: 6, crash: 1, start: 2 },
    bulk: 40,
  },
  /** Links so slow that several rounds, pushes and old connections overlap. */
  slow: {
    members: [2, 4],
    leaves: [0, 2],
    steps: [30, 120],
    keys: ['ax', 'bx'],
    latencies: [20, 60, 150],
    operations: { set: 4, unset: 5, add: 2, reset: 1, insert: 2, remove: 2 },
    does: { ...NETWORK, ...MESSAGES, connect: 10, break: 8, deliver: 20 },
    waits: [1, 5, 20, 50, 120],
  },
  leaves: {
    members: [2, 3],
    leaves: [1, 3],
    steps: [20, 100],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10, 40],
    operations: { set: 4, unset: 5, add: 2, reset: 1, insert: 1, remove: 1 },
    does: { ...NETWORK, move: 10, crash: 2, stop: 3, start: 6, refuse: 2, forge: 1, wait: 40 },
    waits: [1, 5, 20, 60, 150],
  },
  /** Leaves that keep changing their prefixes. */
  prefixes: {
    members: [2, 3],
    leaves: [1, 3],
    steps: [20, 100],
    keys: ['ax', 'ay', 'bx', 'cx'],
    latencies: [0, 2, 10, 40],
    operations: { set: 4, unset: 5, add: 2, reset: 1, insert: 1, remove: 1 },
    does: { ...NETWORK, prefixes: 14, move: 8, crash: 2, stop: 2, start: 6, refuse: 1, wait: 40 },
    waits: [1, 5, 20, 60, 150],
  },
  /** Leaves lose and regain rights while their writes are unsent or in flight. */
  rights: {
    members: [1, 3],
    leaves: [1, 2],
    steps: [20, 80],
    keys: ['ax', 'ay', 'bx', 'by'],
    latencies: [0, 2, 10, 40],
    operations: { set: 5, unset: 3, add: 3, reset: 1, insert: 1, remove: 1 },
    does: {
      ...NETWORK,
      regrant: 12,
      prefixes: 1,
      move: 10,
      'hold-disk': 1,
      'sync-disk': 2,
      crash: 3,
      stop: 1,
      start: 8,
      wait: 30,
    },
    batch: 0.2,
    opening: [{ do: 'wait', ms: 1_500 }],
    waits: [1, 5, 20, 60, 150, 400],
  },
  /** Documents that are changed and compacted on all nodes over slow links. Reads must stay monotonic. */
  documents: {
    members: [2, 4],
    leaves: [0, 2],
    steps: [20, 90],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10, 40],
    operations: { change: 6, compact: 4 },
    does: { ...NETWORK, move: 4, stop: 1, start: 5, crash: 2, refuse: 2, deliver: 14, 'quorum-read': 4, wait: 40 },
    waits: [1, 5, 10, 30, 60, 150],
  },
  /** As many leaves as a busy site has pages. They start, stop, change prefixes and are restored to older states. */
  crowd: {
    members: [2, 3],
    leaves: [30, 120],
    steps: [60, 200],
    keys: ['ax', 'ay', 'bx', 'cx'],
    latencies: [0, 2, 10],
    operations: { set: 4, unset: 3, add: 6, reset: 1, insert: 3, remove: 2 },
    does: {
      ...NETWORK,
      write: 80,
      prefixes: 8,
      move: 12,
      crash: 3,
      stop: 6,
      start: 12,
      backup: 4,
      restore: 2,
      wipe: 1,
      wait: 30,
    },
    waits: [1, 5, 20, 60],
  },
  /** Repeated visits to a page with a persistent or ephemeral store. Each visit reuses an earlier writer id. */
  visits: {
    members: [1, 3],
    leaves: [1, 3],
    areVisits: true,
    steps: [20, 80],
    keys: ['ax', 'bx'],
    latencies: [0, 0, 2, 10],
    operations: { add: 8, reset: 3, set: 2, unset: 1, insert: 1, delete: 1 },
    does: {
      ...NETWORK,
      write: 20,
      start: 20,
      move: 6,
      stop: 4,
      crash: 1,
      backup: 5,
      restore: 2,
      prefixes: 4,
      wait: 40,
    },
    waits: [1, 5, 30, 60, 150],
  },
  counters: {
    members: [2, 4],
    leaves: [0, 2],
    steps: [20, 100],
    keys: ['ax'],
    latencies: [0, 2, 10, 40],
    operations: { add: 6, reset: 4, delete: 1 },
    does: { ...NETWORK, ...DISKS, move: 2, refuse: 2, wait: 40 },
    waits: [1, 5, 30, 60, 150],
  },
  crashes: {
    members: [2, 4],
    leaves: [0, 2],
    steps: [30, 110],
    keys: ['ax', 'bx'],
    privateKeys: true,
    latencies: [0, 2, 10],
    operations: EVERYTHING,
    does: { ...NETWORK, 'hold-disk': 8, 'sync-disk': 6, crash: 10, start: 14, stop: 3 },
    batch: 0.2,
  },
  backups: {
    members: [2, 4],
    leaves: [0, 1],
    steps: [30, 110],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10],
    operations: EVERYTHING,
    does: { ...NETWORK, crash: 3, start: 6, backup: 8, restore: 4, clone: 1, wipe: 1, wait: 40 },
    waits: [1, 10, 30, 100],
  },
  /** Records so large that a window holds only five, so that rounds wait for acknowledgements and are overtaken. */
  windows: {
    members: [2, 3],
    leaves: [0, 1],
    steps: [20, 60],
    keys: ['a1', 'a2', 'a3', 'a4', 'a5', 'a6', 'a7', 'b1', 'b2', 'b3'],
    latencies: [1, 5, 15],
    operations: { set: 8, unset: 5, delete: 1 },
    does: { ...NETWORK, write: 60, deliver: 20, refuse: 2, crash: 1, start: 2 },
    bytes: 56_000,
  },
  /** Many actors, so that clocks are compared by digest. */
  actors: {
    members: [2, 3],
    leaves: [0, 1],
    steps: [10, 50],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10],
    operations: EVERYTHING,
    does: { ...NETWORK, break: 10, crash: 4, start: 6, age: 2, backup: 2, restore: 1 },
    opening: [
      { do: 'age', node: 0, runs: 40 },
      { do: 'age', node: 1, runs: 25 },
    ],
  },
  /** Disks that silently lose records, to exercise the consistency guard. */
  rot: {
    members: [2, 4],
    leaves: [0, 1],
    steps: [20, 80],
    keys: ['ax', 'ay', 'bx'],
    latencies: [0, 2, 10],
    operations: EVERYTHING,
    does: { ...NETWORK, crash: 6, rot: 8, start: 5, wait: 40 },
    waits: [5, 20, 100, 500],
  },
  membership: {
    members: [2, 5],
    leaves: [0, 1],
    steps: [20, 80],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10, 40],
    operations: EVERYTHING,
    does: { ...NETWORK, leave: 6, remove: 3, rejoin: 4, crash: 3, stop: 2, start: 10, wait: 40, 'quorum-write': 3 },
    waits: [5, 20, 100, 500],
  },
  quorums: {
    members: [2, 7],
    leaves: [0, 1],
    steps: [20, 80],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10, 40],
    operations: EVERYTHING,
    does: {
      ...NETWORK,
      'quorum-write': 25,
      'quorum-read': 25,
      crash: 3,
      start: 5,
      wait: 30,
      'hold-disk': 2,
      'sync-disk': 3,
    },
    waits: [5, 20, 100, 300],
  },
  /** Sessions that move between members, including members that were restored from a backup. */
  sessions: {
    members: [2, 4],
    leaves: [0, 1],
    steps: [20, 80],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10],
    operations: EVERYTHING,
    does: { ...NETWORK, session: 40, crash: 2, start: 8, stop: 2, backup: 4, restore: 2, wait: 40 },
    waits: [5, 20, 100, 300],
  },
  /** Removals in slices, while other nodes write to the same place. */
  removals: {
    members: [2, 3],
    leaves: [0, 1],
    steps: [20, 80],
    keys: ['ax', 'bx'],
    fields: ['f', 'g'],
    latencies: [0, 2, 10],
    operations: { ...EVERYTHING, insert: 12 },
    does: { ...NETWORK, empty: 25, crash: 4, start: 8, stop: 2, backup: 2, restore: 1, 'hold-disk': 3, 'sync-disk': 4 },
    bulk: 12,
    batch: 0.2,
    ttl: 0.05,
  },
  /** Pauses, crashes and partitions, to exercise the failure detector. */
  verdicts: {
    members: [2, 7],
    leaves: [0, 1],
    steps: [10, 40],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10],
    operations: { set: 4, unset: 2, add: 1 },
    does: {
      write: 10,
      'quorum-write': 3,
      'quorum-read': 3,
      wait: 40,
      pause: 14,
      crash: 3,
      start: 6,
      partition: 5,
      hold: 5,
      release: 4,
      heal: 5,
      break: 4,
      leave: 1,
      remove: 1,
      rejoin: 1,
      skew: 1,
    },
    hasFastDetector: true,
    waits: [20, 100, 300, 800, 1_500],
  },
  /** A few list items that several nodes push, edit, move and delete concurrently. */
  lists: {
    members: [2, 4],
    leaves: [0, 1],
    steps: [20, 90],
    keys: ['ax'],
    fields: ['f'],
    latencies: [0, 1, 5, 20],
    operations: { list: 20, delete: 1 },
    does: { ...NETWORK, ...MESSAGES, ...DISKS },
    batch: 0.1,
  },
  expiry: {
    members: [2, 4],
    leaves: [0, 1],
    steps: [30, 100],
    keys: ['ax', 'bx'],
    latencies: [0, 2, 10],
    operations: { set: 4, unset: 1, enable: 2, insert: 2, delete: 1 },
    does: { ...NETWORK, skew: 4, crash: 2, start: 4, wait: 50 },
    ttl: 0.7,
    waits: [5, 20, 50, 100, 200],
  },
  /** Members and leaves that compete for a few items. It lacks `prefixes`, which would meet the known fault F105. */
  stocks: { ...STOCKS, members: [1, 4], leaves: [0, 3], does: { ...STOCKS.does, move: 3, stop: 1 } },
  /** Disks that spend a share twice. It has no leaves, because the oracle does not model the refusal of their takes. */
  overdrafts: {
    ...STOCKS,
    members: [2, 3],
    leaves: [0, 0],
    does: { ...STOCKS.does, backup: 6, restore: 10, clone: 0.5 },
  },
  /** Members that are off at night and on many days, and tills that change a prefix each day. */
  nights: {
    members: [2, 5],
    leaves: [1, 3],
    days: [4, 10],
    steps: [2, 12],
    keys: ['p-1', 'p-2'],
    latencies: [0, 2, 10],
    operations: {},
    does: {},
    waits: [0, 5, 50, 400, 1_500],
  },
  /** Hung members, partial partitions, overload and nights, among 25 members. */
  large: { ...LARGE, members: [25, 25], incidents: [3, 5] },
  /** The same among 60. */
  larger: { ...LARGE, members: [60, 60], incidents: [2, 3] },
  /** Thousands of short leaf runs beside hundreds of idle leaves. */
  aged: { ...AGED, leaves: [220, 220], visitors: { count: 20, runs: 2_000 }, steps: [800, 800] },
  /** The same at a size that takes a few seconds. */
  'aged-small': { ...AGED, leaves: [20, 20], visitors: { count: 4, runs: 100 }, steps: [120, 120] },
} as const satisfies Record<string, Profile>;

export type ProfileName = keyof typeof PROFILES;

export const PROFILE_NAMES = Object.keys(PROFILES) as ProfileName[];

/**
 * The weight of each profile when the caller does not choose one. A profile with weight 0 runs only if it is named. A
 * change to a weight, or to the order, changes which profile existing seeds select.
 */
export const SHARES: Record<ProfileName, number> = {
  small: 2,
  mixed: 3,
  tiny: 3,
  deletes: 2,
  partitions: 1,
  bulk: 1,
  slow: 2,
  leaves: 2,
  prefixes: 2,
  crowd: 0.05,
  visits: 1,
  documents: 2,
  counters: 2,
  crashes: 1,
  backups: 1,
  windows: 1,
  actors: 0.3,
  rot: 1,
  membership: 2,
  quorums: 2,
  sessions: 1,
  removals: 1,
  verdicts: 0.5,
  lists: 1,
  expiry: 1,
  rights: 0,
  stocks: 0,
  overdrafts: 0,
  nights: 0,
  large: 0,
  larger: 0,
  aged: 0,
  'aged-small': 0,
};
