/**
 * The failure detector: who is alive, as far as this node can tell, and why it thinks so.
 *
 *              φ >= 8                    10 s more, and grounds
 *     alive ───────────▶ suspect ─────────────────────────────▶ down
 *       ▲                   │                                    │
 *       └───────────────────┴──── any sign of life ──────────────┘
 *
 * Two levels, since a wrong verdict costs differently: *suspect* only steers routing (ask another one first) and may be wrong
 * now and then; *down* has others take over what the peer was to hold, and must not be wrong because of a pause. Nobody is
 * forgotten by either: removing a member is an operator's act.
 *
 * Silence is measured on direct heartbeats, one a second; any other message is a sign of life too, but only heartbeats say
 * something of the rhythm. What silence means is phi.ts. Grounds for *down* are one of these:
 * - two others, not suspect themselves, suspect it too (heartbeats carry the sender's suspects);
 * - three attempts to dial it failed since its last sign of life, and none of the others says that it still hears it. Where there
 *   is no address to dial, an attempt has failed, too. So a
 *   cable that is cut in one direction, or between two of us only, ends in *suspect*: others still reach that peer.
 *
 * This node's own troubles must not convict others. Time here is *awake* time: monotonic time less what this node slept
 * through. What takes away from it, or forgives more:
 * - Lag. Ticks are due every half interval. Time between when one was due and when this object is called at last (by a tick
 *   or a message) was our own pause: it counts as silence of nobody, nor in anybody's rhythm.
 * - A tick that notices a pause judges nobody, nor does any in the next tenth of an interval: what came meanwhile lies unread
 *   in the sockets.
 * - Sleep. Wall time that ran ahead of monotonic time (which stands still while Linux sleeps), or a pause of 5 s or more: all
 *   but those that are down already are as if just heard, and have some seconds more, for connections have to be made anew.
 *   A wall clock that is set forward looks the same; so a peer is forgiven thrice in a row at most without a sign of life.
 *
 * Example, 1 s heartbeats, b crashes at 0.0, its last heartbeat came at −0.3:
 *
 *      4.1   φ(4.4 s) = 8: suspect, "no sign of life for 4.4 s (φ 8.0); 0 of 3 others confirm; 4 failed dials"
 *      5.0   heartbeats of c and d name b too
 *     14.1   down, "no sign of life for 14.4 s (φ 453.8); 3 of 3 others confirm; 14 failed dials"
 *
 * What it leaves to others: sending heartbeats, dialling (a suspect should be dialled, beside the link there is), who is a
 * member. Peers are what was given to `watch`; all else is ignored, so memory is bounded by the members.
 *
 * Sources: Hayashibara et al., *The φ accrual failure detector* (2004); Dadgar, Phillips, Currey, *Lifeguard* (2017) on a
 * node's doubts of itself. Known weakness: a node whose ticks are all late by more than a quarter of an interval convicts
 * nobody (the others do). Members must agree on the heartbeat: one that beats more slowly than interval + pause is suspected
 * again and again.
 */
import type { Now, PeerState } from '../protocol/terms.ts';
import { HearsayError } from '../../crdts/error.ts';
import { HeartbeatWindow, zOf } from './phi.ts';

/** Seconds, and counts. One choice for the whole cluster. */
export interface DetectorOptions {
  /** Between heartbeats. Shorter finds failures sooner, at the price of a message a heartbeat to every member. */
  readonly heartbeatS: number;
  /** Each interval is drawn from ± this part of it, so that a cluster's heartbeats do not fall into step. */
  readonly heartbeatJitter: number;
  /** How many intervals are remembered of each peer. Fewer adapt sooner, and are fooled sooner. */
  readonly window: number;
  /** Below it no rhythm counts as regular. With φ 8, each 0.1 s is 0.56 s of patience. */
  readonly deviationMinS: number;
  /** A silence that is nothing unusual, on top of the rhythm: garbage collection, radios that sleep, a segment lost thrice. */
  readonly pauseS: number;
  /** From which φ on a peer is suspect. Each 1 more is a tenth of the wrong suspicions, and about 0.05 s in `lan`. */
  readonly suspectPhi: number;
  /** From *suspect* to *down*. What takes over a peer's duties costs more than waiting does. */
  readonly downAfterS: number;
  /** So many others have to suspect it too. */
  readonly confirmationsMin: number;
  /** Or so many attempts to dial it have failed. */
  readonly dialFailuresMin: number;
  /** A pause of this node, or a jump of its wall clock, of so long was a sleep. */
  readonly sleepS: number;
  /** After a sleep: how long nobody's silence counts. About what a laptop's radio needs to find its network. */
  readonly wakeGraceS: number;
}

const lan: DetectorOptions = {
  heartbeatS: 1,
  heartbeatJitter: 0.1,
  window: 200,
  deviationMinS: 0.25,
  pauseS: 2,
  suspectPhi: 8,
  downAfterS: 10,
  confirmationsMin: 2,
  dialFailuresMin: 3,
  sleepS: 5,
  wakeGraceS: 5,
};

export const DETECTOR_PRESETS = {
  /** Suspect after 4.4 s of silence, down after 14.4 s. */
  lan,
  /** 1.6 s and 6.6 s: for machines that never pause for a second. */
  fast: { ...lan, heartbeatS: 0.25, deviationMinS: 0.0625, pauseS: 1, downAfterS: 5 },
  /** 10.8 s and 40.8 s: for links that lose packets and members that are far away. */
  wan: { ...lan, heartbeatS: 2, deviationMinS: 0.5, pauseS: 6, downAfterS: 30, sleepS: 15, wakeGraceS: 10 },
} as const satisfies Record<string, DetectorOptions>;

/** What each value may be. Those of seconds keep sums of squares of milliseconds exact (phi.ts). */
const RANGES: { readonly [Name in keyof DetectorOptions]: readonly [least: number, most: number] } = {
  heartbeatS: [0.01, 60],
  heartbeatJitter: [0, 0.5],
  window: [2, 500],
  deviationMinS: [0.001, 60],
  pauseS: [0, 60],
  suspectPhi: [0.5, 100],
  downAfterS: [0, 86_400],
  confirmationsMin: [1, 100],
  dialFailuresMin: [1, 100],
  sleepS: [0.1, 86_400],
  wakeGraceS: [0, 3_600],
};

/** A preset, or single values over those of `lan`. Throws `InvalidOption`. */
export function detectorOptions(given: keyof typeof DETECTOR_PRESETS | Partial<DetectorOptions>): DetectorOptions {
  if (typeof given === 'string' && Object.hasOwn(DETECTOR_PRESETS, given)) return DETECTOR_PRESETS[given];
  if (typeof given !== 'object' || given === null) {
    throw invalid('detector', `${Object.keys(DETECTOR_PRESETS).join(', ')}, or an object`);
  }
  for (const [name, value] of Object.entries(given)) {
    if (!Object.hasOwn(RANGES, name)) {
      throw invalid(`detector.${name}`, `left out: there are ${Object.keys(RANGES).join(', ')}`);
    }
    const [least, most] = RANGES[name as keyof DetectorOptions];
    const isPossible = typeof value === 'number' && value >= least && value <= most;
    const isWhole = !/^window$|Min$/.test(name) || Number.isInteger(value);
    if (!isPossible || !isWhole) throw invalid(`detector.${name}`, `a number from ${least} to ${most}`);
  }
  const options = { ...lan, ...given };
  if (options.deviationMinS < options.heartbeatS) return options;
  throw invalid('detector.deviationMinS', 'less than detector.heartbeatS');
}

const invalid = (option: string, expected: string): HearsayError =>
  new HearsayError('InvalidOption', `the option ${option} must be ${expected}`, { option });

/** ms until the next heartbeat is to be sent. `luck`: 0 <= luck < 1. */
export const heartbeatDelayMs = ({ heartbeatS, heartbeatJitter }: DetectorOptions, randomness: number): number =>
  1_000 * heartbeatS * (1 + heartbeatJitter * (2 * randomness - 1));

export interface PeerStatus {
  readonly peer: string;
  readonly state: PeerState;
  /** How many seconds it has been in that state. */
  readonly sinceS: number;
  /** φ of `silenceS`. */
  readonly phi: number;
  /** Seconds without a sign of life, less this node's own pauses; 0 during the grace after a sleep. */
  readonly silenceS: number;
  /** The silence that makes, or made, it suspect. */
  readonly suspectAtS: number;
  /** Whether there was any sign of life since it is watched. */
  readonly isHeard: boolean;
  /** Its last heartbeat named this node among its suspects: it does not hear us, though we hear it. */
  readonly isDeaf: boolean;
  /** How many others there are, and which of them confirm the suspicion, or say that they hear the peer. Empty while it is alive. */
  readonly others: number;
  readonly confirming: readonly string[];
  readonly hearing: readonly string[];
  /** Attempts to dial it that failed since its last sign of life. */
  readonly dialFailures: number;
  /** What the verdict *down* rested on, as it was then; null in any other state. */
  readonly grounds: Grounds | null;
  /** All this in a sentence, for people. May be reworded at any time. */
  readonly reason: string;
}

export interface Grounds {
  readonly others: number;
  /** Who confirmed; if that were too few, nobody heard the peer, and so many attempts to dial it had failed. */
  readonly confirming: readonly string[];
  readonly dialFailures: number;
}

/** The peer is in another state than the last tick said. */
export interface LivenessState extends PeerStatus {
  readonly before: PeerState;
}

/** Of an interval: how often ticks are due, how soon after a pause, and how late one must be to judge nobody. */
const TICK = 1 / 2;
const TICK_AFTER_PAUSE = 1 / 10;
const PAUSE = 1 / 4;
/** How often in a row a sleep of ours forgives a peer that gives no sign of life. */
const GRACES_MAX = 3;
/** A counter for people; what counts is reached long before. */
const DIAL_FAILURES_MAX = 1_000_000;
/** Timers fire this much too early at times, and times are rounded. Without it a tick would find its reason not quite there yet. */
const ROUNDING_MS = 0.5;

/** Times are awake ms. */
interface Peer {
  readonly window: HeartbeatWindow;
  state: PeerState;
  sinceMs: number;
  /** When the suspicion began that led to this state, unless it is alive. */
  suspectedMs: number;
  grounds: Grounds | null;
  /** What the last tick told. */
  told: PeerState;
  isHeard: boolean;
  /** The last sign of life. Ahead of now: grace. */
  signMs: number;
  /** The last heartbeat; null: the next one begins an interval and ends none. */
  heartbeatMs: number | null;
  dialFailures: number;
  gracesInRow: number;
  /** Whom it said last that it suspects, among those we watch and ourselves, and when. */
  report: { readonly suspects: ReadonlySet<string>; readonly atMs: number } | null;
}

interface Evidence {
  readonly confirming: string[];
  readonly hearing: string[];
}

export class FailureDetector {
  readonly #self: string;
  readonly #options: DetectorOptions;
  readonly #intervalMs: number;
  readonly #suspectZ: number;
  readonly #peers = new Map<string, Peer>();
  /** Monotonic ms. It may go on while the machine sleeps, or not; it never goes back here. */
  #nowMs = Number.NEGATIVE_INFINITY;
  #dueMs = Number.POSITIVE_INFINITY;
  #pausedMs = 0;
  #pausedSinceTickMs = 0;
  /** After a pause: ticks before it judge nobody. */
  #judgeFromMs = Number.NEGATIVE_INFINITY;
  /** Wall time less monotonic time at the last tick. */
  #wallAheadMs: number | null = null;

  /** `self`: the node id of this node, as peers' suspicions name it. `options`: checked already. */
  constructor(self: string, options: DetectorOptions = lan) {
    this.#self = self;
    this.#options = options;
    this.#intervalMs = 1_000 * options.heartbeatS;
    this.#suspectZ = zOf(options.suspectPhi);
  }

  /** How long this node itself was late, in all: its own pauses and its event loop's lag, as ticks saw them. */
  get pausedMs(): number {
    return this.#pausedMs;
  }

  /** From now on silence of this peer counts, whether or not it was ever heard. Watching it already: nothing changes. */
  watch(id: string, nowMs: number): void {
    this.#advance(nowMs);
    if (id === this.#self || this.#peers.has(id)) return;
    if (this.#peers.size === 0) this.#dueMs = this.#nowMs + TICK * this.#intervalMs;
    this.#peers.set(id, {
      window: new HeartbeatWindow({
        intervalMs: this.#intervalMs,
        window: this.#options.window,
        deviationMinMs: 1_000 * this.#options.deviationMinS,
        pauseMs: 1_000 * this.#options.pauseS,
      }),
      state: 'alive',
      sinceMs: this.#awakeMs,
      suspectedMs: this.#awakeMs,
      grounds: null,
      told: 'alive',
      isHeard: false,
      signMs: this.#awakeMs,
      heartbeatMs: null,
      dialFailures: 0,
      gracesInRow: 0,
      report: null,
    });
  }

  /** It left or was removed. No verdict follows. */
  forget(id: string): void {
    if (!this.#peers.delete(id) || this.#peers.size > 0) return;
    // Nobody to judge, no ticks: their absence is no pause, nor what the wall clock does meanwhile a sleep.
    this.#dueMs = Number.POSITIVE_INFINITY;
    this.#wallAheadMs = null;
  }

  /** A heartbeat, directly from this peer. */
  heartbeat(id: string, nowMs: number): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    if (peer.heartbeatMs !== null) peer.window.add(this.#awakeMs - peer.heartbeatMs);
    peer.heartbeatMs = this.#awakeMs;
    this.#sign(peer);
  }

  /** Any other message, directly from this peer. */
  heard(id: string, nowMs: number): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(id);
    if (peer !== undefined) this.#sign(peer);
  }

  /**
   * A connection to or from this peer was made, and it has proved who it is. `isNewRun`: by a process that has started
   * since it was last heard; its rhythm is learned anew.
   */
  reconnected(id: string, nowMs: number, isNewRun = false): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    peer.heartbeatMs = null;
    if (isNewRun) {
      peer.window.reset();
      peer.report = null;
    }
    this.#sign(peer);
  }

  /** An attempt to dial this peer failed, at whatever step. */
  dialFailed(id: string, nowMs: number): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(id);
    if (peer !== undefined) peer.dialFailures = Math.min(peer.dialFailures + 1, DIAL_FAILURES_MAX);
  }

  /** What a heartbeat of `reporter` says: these it suspects, or holds for down; all others it hears. */
  suspectedBy(reporter: string, suspects: ReadonlySet<string>, nowMs: number): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(reporter);
    if (peer === undefined) return;
    // Our own ids, looked up in the peer's: what it says of strangers is not kept.
    const known = new Set<string>();
    if (suspects.has(this.#self)) known.add(this.#self);
    if (suspects.size > 0) for (const id of this.#peers.keys()) if (suspects.has(id)) known.add(id);
    peer.report = { suspects: known, atMs: this.#awakeMs };
  }

  /**
   * Lets time pass, judges, and returns whose state is another than at the last tick. Call at `nextMs` at the latest; earlier
   * and more often is fine. Call it after the messages that lie ready (a timer, then setImmediate), not before.
   */
  tick({ monoMs, wallMs }: Now): LivenessState[] {
    this.#advance(monoMs);
    this.#noticeSleep(wallMs);
    if (this.#pausedSinceTickMs >= PAUSE * this.#intervalMs) {
      this.#judgeFromMs = this.#nowMs + TICK_AFTER_PAUSE * this.#intervalMs;
    }
    this.#pausedSinceTickMs = 0;
    const mayJudge = this.#nowMs + ROUNDING_MS >= this.#judgeFromMs;
    if (this.#peers.size > 0) this.#dueMs = mayJudge ? this.#nowMs + TICK * this.#intervalMs : this.#judgeFromMs;
    const liveness: LivenessState[] = [];
    for (const [id, peer] of this.#peers) {
      if (mayJudge) this.#judge(id, peer);
      if (peer.state === peer.told) continue;
      liveness.push({ ...this.#statusOf(id, peer, this.#awakeMs), before: peer.told });
      peer.told = peer.state;
    }
    return liveness;
  }

  /** The monotonic time at which `tick` has something to do; Infinity while nobody is watched. */
  nextMs(): number {
    let nextMs = this.#dueMs;
    for (const peer of this.#peers.values()) {
      if (peer.state !== peer.told) return this.#nowMs;
      if (peer.state === 'alive') nextMs = Math.min(nextMs, this.#pausedMs + this.#suspectMs(peer));
      // A suspect whose time is over waits for evidence: the regular tick looks.
      const downMs = this.#pausedMs + this.#downMs(peer);
      if (peer.state === 'suspect' && downMs > this.#nowMs) nextMs = Math.min(nextMs, downMs);
    }
    // Whose time came in a pause of ours waits until what lay in the sockets has been read.
    return Math.max(nextMs, Math.min(this.#judgeFromMs, this.#dueMs));
  }

  /** null: not watched. */
  statusOf(id: string, nowMs: number): PeerStatus | null {
    const peer = this.#peers.get(id);
    if (peer === undefined) return null;
    // Without changing anything: what lies behind the time a tick was due is no silence, as in #advance.
    const countedMs = Math.min(Math.max(nowMs, this.#nowMs), this.#dueMs);
    return this.#statusOf(id, peer, countedMs - this.#pausedMs);
  }

  /** Who is suspect or down: what heartbeats tell. */
  suspects(): string[] {
    return Array.from(this.#peers)
      .filter(([, { state }]) => state !== 'alive')
      .map(([id]) => id);
  }

  get #awakeMs(): number {
    return this.#nowMs - this.#pausedMs;
  }

  /** Every call begins here, so that a message that is handled before a late tick does not count our pause as its sender's. */
  #advance(nowMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, nowMs);
    const lateMs = this.#nowMs - this.#dueMs;
    if (lateMs <= 0) return;
    this.#dueMs = this.#nowMs;
    this.#pausedMs += lateMs;
    this.#pausedSinceTickMs += lateMs;
    if (lateMs >= 1_000 * this.#options.sleepS) this.#wake();
  }

  #noticeSleep(wallMs: number): void {
    const wallAheadMs = wallMs - this.#nowMs;
    const jumpMs = wallAheadMs - (this.#wallAheadMs ?? wallAheadMs);
    this.#wallAheadMs = this.#peers.size > 0 ? wallAheadMs : null;
    if (jumpMs >= 1_000 * this.#options.sleepS) this.#wake();
  }

  #wake(): void {
    for (const peer of this.#peers.values()) {
      peer.heartbeatMs = null;
      if (peer.state === 'down' || peer.gracesInRow === GRACES_MAX) continue;
      peer.gracesInRow++;
      peer.dialFailures = 0;
      peer.signMs = this.#awakeMs + 1_000 * this.#options.wakeGraceS;
      this.#enter(peer, 'alive');
    }
  }

  #sign(peer: Peer): void {
    peer.signMs = this.#awakeMs;
    peer.isHeard = true;
    peer.dialFailures = 0;
    peer.gracesInRow = 0;
    this.#enter(peer, 'alive');
  }

  #enter(peer: Peer, state: PeerState): void {
    if (peer.state === state) return;
    peer.state = state;
    peer.sinceMs = this.#awakeMs;
    if (state === 'suspect') peer.suspectedMs = this.#awakeMs;
    if (state === 'alive') peer.grounds = null;
  }

  #judge(id: string, peer: Peer): void {
    const nowMs = this.#awakeMs + ROUNDING_MS;
    if (peer.state === 'alive' && nowMs >= this.#suspectMs(peer)) {
      this.#enter(peer, 'suspect');
    } else if (peer.state === 'suspect' && nowMs >= this.#downMs(peer)) {
      peer.grounds = this.#groundsAgainst(id, peer);
      if (peer.grounds === null) return;
      this.#enter(peer, 'down');
      // The next heartbeat is no measure of its rhythm.
      peer.heartbeatMs = null;
    }
  }

  #suspectMs(peer: Peer): number {
    return peer.signMs + peer.window.silenceAt(this.#suspectZ);
  }

  #downMs(peer: Peer): number {
    return peer.sinceMs + 1_000 * this.#options.downAfterS;
  }

  #groundsAgainst(id: string, peer: Peer): Grounds | null {
    const { confirming, hearing } = this.#evidenceOn(id, peer, this.#awakeMs);
    const { confirmationsMin, dialFailuresMin } = this.#options;
    const isConfirmed = confirming.length >= confirmationsMin;
    const isUnreachable = peer.dialFailures >= dialFailuresMin && hearing.length === 0;
    if (!isConfirmed && !isUnreachable) return null;
    return { others: this.#peers.size - 1, confirming, dialFailures: peer.dialFailures };
  }

  /**
   * What the others say, each in its last heartbeat, if that came since the suspicion began, and so lately that its sender is
   * not suspect itself. Who does not hear us either is deaf, and confirms nothing.
   */
  #evidenceOn(id: string, peer: Peer, awakeMs: number): Evidence {
    const confirming: string[] = [];
    const hearing: string[] = [];
    if (peer.state === 'alive') return { confirming, hearing };
    for (const [witness, { report, window }] of this.#peers) {
      if (witness === id || report === null || report.atMs < peer.suspectedMs) continue;
      if (awakeMs - report.atMs > window.silenceAt(this.#suspectZ)) continue;
      if (!report.suspects.has(id)) hearing.push(witness);
      else if (!report.suspects.has(this.#self)) confirming.push(witness);
    }
    return { confirming, hearing };
  }

  #statusOf(id: string, peer: Peer, awakeMs: number): PeerStatus {
    const { confirming, hearing } = this.#evidenceOn(id, peer, awakeMs);
    const silenceMs = Math.max(0, awakeMs - peer.signMs);
    const status = {
      peer: id,
      state: peer.state,
      sinceS: Math.max(0, awakeMs - peer.sinceMs) / 1_000,
      phi: peer.window.phiAfter(silenceMs),
      silenceS: silenceMs / 1_000,
      suspectAtS: peer.window.silenceAt(this.#suspectZ) / 1_000,
      isHeard: peer.isHeard,
      isDeaf: peer.report?.suspects.has(this.#self) ?? false,
      others: this.#peers.size - 1,
      confirming,
      hearing,
      dialFailures: peer.dialFailures,
      grounds: peer.grounds,
    };
    return { ...status, reason: reasonOf(status, Math.max(0, peer.signMs - awakeMs) / 1_000) };
  }
}

/** `graceS`: what is left of the grace after a sleep. */
function reasonOf(status: Omit<PeerStatus, 'reason'>, graceS: number): string {
  const { state, sinceS, phi, silenceS, isHeard, isDeaf, hearing, grounds } = status;
  const seconds = `${silenceS.toFixed(1)} s`;
  if (state === 'alive') {
    if (graceS > 0) return `this node was asleep: silence counts in ${graceS.toFixed(1)} s`;
    const sign = isHeard ? `heard ${seconds} ago` : `not heard yet, watched for ${seconds}`;
    return `${sign} (φ ${phi.toFixed(1)})${isDeaf ? '; it does not hear this node' : ''}`;
  }
  const { others, confirming, dialFailures } = grounds ?? status;
  const facts = [`no sign of life for ${seconds} (φ ${phi.toFixed(1)})`];
  if (others > 0) facts.push(`${confirming.length} of ${others} ${others === 1 ? 'other confirms' : 'others confirm'}`);
  if (hearing.length > 0) facts.push(`${hearing.length} still ${hearing.length === 1 ? 'hears' : 'hear'} it`);
  if (dialFailures > 0) facts.push(`${dialFailures} failed ${dialFailures === 1 ? 'dial' : 'dials'}`);
  if (state === 'down') facts.push(`down for ${sinceS.toFixed(1)} s`);
  return facts.join('; ');
}
