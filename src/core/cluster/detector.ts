/**
 * The failure detector decides which peers are alive, from this node's point of view, and records why. It rates a
 * peer's silence with a number, φ, which grows as the silence becomes less likely for a healthy peer (phi.ts).
 *
 *              φ >= 8                    10 s more, and evidence
 *     alive ───────────▶ suspect ─────────────────────────────▶ down
 *       ▲                   │                                    │
 *       └───────────────────┴──── any sign of life ──────────────┘
 *
 * There are two levels because mistakes have different costs. *Suspect* merely affects routing (other members are asked
 * first), so it may occasionally be wrong. *Down* makes other members take over the peer's duties, so a peer that has
 * just paused must not be marked down. Neither state removes a member; only an operator does that.
 *
 * Peers send each other heartbeats directly, once a second. Any message is a sign of life, but only heartbeats are used
 * to estimate the usual interval. *Down* requires one of two kinds of evidence:
 * - Two other members also suspect the peer, and are not suspect themselves. Each heartbeat lists whom its sender
 *   suspects.
 * - Three dials have failed since the peer's last sign of life, and no other member reports hearing it. Having no
 *   address to dial counts as a failed dial. If a link fails in one direction, or between just two nodes, others still
 *   hear the peer, so this condition is not met and the peer stays *suspect*.
 *
 * In a large cluster, most peers announce that they will be silent for a while (`rest`). That time does not count, unless this
 * node asks the peer for an answer (src/core/replica/members/suspicion.ts).
 *
 * This node's own stalls must not count against its peers. The detector therefore measures *awake* time, which is
 * monotonic time minus this node's pauses:
 * - Lag. A call to `tick` is due every half heartbeat interval. If it is late, the time from when it was due until the
 *   detector is next called (for a tick or a message) is a local pause. It does not count toward any peer's silence or
 *   heartbeat interval.
 * - Unread messages. Messages that arrived during a pause are still waiting in the sockets. So a tick that notices a
 *   pause evaluates no peer, and neither does any tick in the next tenth of an interval.
 * - Sleep. The node has slept if it paused for 5 s or more, or if the wall clock jumped ahead of the monotonic clock
 *   (which stops while Linux sleeps). Peers that are not already down then count as just heard, and get a few seconds
 *   of grace to reconnect. Setting the wall clock forward looks the same as sleep and could excuse a dead peer again
 *   and again, so a silent peer gets this grace at most three times in a row.
 *
 * Example with 1 s heartbeats, where b crashes at 0.0 and its last heartbeat arrived at −0.3:
 *
 *      4.1   φ(4.4 s) = 8: suspect, "no sign of life for 4.4 s (φ 8.0); 0 of 3 others confirm; 4 failed dials"
 *      5.0   heartbeats from c and d also list b
 *     14.1   down, "no sign of life for 14.4 s (φ 453.8); 3 of 3 others confirm; 14 failed dials"
 *
 * Sending heartbeats, dialling and tracking membership are left to other modules. They should redial a suspect even if
 * it has a link. The detector ignores peers that were not passed to `watch`, so the number of members bounds its
 * memory.
 *
 * Sources: Hayashibara et al., *The φ accrual failure detector* (2004); Dadgar, Phillips, Currey, *Lifeguard* (2017),
 * on local health awareness.
 *
 * Limitations: if all of a node's ticks are more than a quarter of an interval late, each counts as a pause. That node
 * then never suspects a peer, though other nodes do. Members must also agree on the heartbeat interval: a member is
 * suspected repeatedly if its heartbeats are further apart than the others' `heartbeatS` + `pauseS`.
 */
import type { Now, PeerState } from '../protocol/terms.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { HeartbeatWindow, zOf } from './phi.ts';

/** Failure detector settings. Durations are in seconds. Use the same settings on every member. */
export interface DetectorOptions {
  /** The heartbeat interval. A shorter one detects failures sooner, but each heartbeat costs one message per member. */
  readonly heartbeatS: number;
  /** Each interval varies randomly by up to ± this fraction, so that members' heartbeats do not synchronise. */
  readonly heartbeatJitter: number;
  /** How many intervals to remember per peer. A smaller window adapts faster but is easier to mislead. */
  readonly window: number;
  /** The minimum standard deviation of the intervals. At φ 8, each 0.1 s delays suspicion by 0.56 s. */
  readonly deviationMinS: number;
  /**
   * Extra silence that counts as normal, to allow for garbage collection, Wi-Fi power saving or a TCP segment lost
   * three times.
   */
  readonly pauseS: number;
  /**
   * The φ at which a peer becomes suspect. Adding 1 cuts false suspicions to a tenth and adds about 0.05 s with `lan`.
   */
  readonly suspectPhi: number;
  /** The minimum time from *suspect* to *down*. Taking over a peer's duties costs more than waiting. */
  readonly downAfterS: number;
  /** How many other members must also suspect a peer to mark it down. */
  readonly confirmationsMin: number;
  /** Alternatively, how many dials to the peer must fail. */
  readonly dialFailuresMin: number;
  /** A local pause or wall-clock jump of at least this length counts as sleep. */
  readonly sleepS: number;
  /** How long to ignore silence after sleep: about the time a laptop needs to rejoin its Wi-Fi network. */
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
  /** Suspect after 1.6 s, down after 6.6 s. For machines that never pause for a second. */
  fast: { ...lan, heartbeatS: 0.25, deviationMinS: 0.0625, pauseS: 1, downAfterS: 5 },
  /** Suspect after 10.8 s, down after 40.8 s. For lossy links and distant members. */
  wan: { ...lan, heartbeatS: 2, deviationMinS: 0.5, pauseS: 6, downAfterS: 30, sleepS: 15, wakeGraceS: 10 },
} as const satisfies Record<string, DetectorOptions>;

/** The allowed range of each option. The limits on durations keep sums of squared milliseconds exact (phi.ts). */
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

/** Resolves a preset name, or individual values that override `lan`. Throws `InvalidOption`. */
export function detectorOptions(setting: keyof typeof DETECTOR_PRESETS | Partial<DetectorOptions>): DetectorOptions {
  if (typeof setting === 'string' && Object.hasOwn(DETECTOR_PRESETS, setting)) return DETECTOR_PRESETS[setting];
  if (typeof setting !== 'object' || setting === null) {
    throw invalid('detector', `${Object.keys(DETECTOR_PRESETS).join(', ')} or an object`);
  }
  for (const [name, value] of Object.entries(setting)) {
    if (!Object.hasOwn(RANGES, name)) {
      throw invalid(`detector.${name}`, `omitted. Valid options: ${Object.keys(RANGES).join(', ')}`);
    }
    const [least, most] = RANGES[name as keyof DetectorOptions];
    const isPossible = typeof value === 'number' && value >= least && value <= most;
    const isWhole = !/^window$|Min$/.test(name) || Number.isInteger(value);
    if (!isPossible || !isWhole) throw invalid(`detector.${name}`, `a number from ${least} to ${most}`);
  }
  const options = { ...lan, ...setting };
  if (options.deviationMinS < options.heartbeatS) return options;
  throw invalid('detector.deviationMinS', 'less than detector.heartbeatS');
}

const invalid = (option: string, expected: string): HearsayError =>
  new HearsayError('InvalidOption', `Option ${option} must be ${expected}.`, { option });

/** Returns the delay until the next heartbeat. Requires 0 <= `randomness` < 1. */
export const heartbeatDelayMs = ({ heartbeatS, heartbeatJitter }: DetectorOptions, randomness: number): number =>
  1_000 * heartbeatS * (1 + heartbeatJitter * (2 * randomness - 1));

export interface PeerStatus {
  readonly peer: string;
  readonly state: PeerState;
  /** How many seconds it has been in that state. */
  readonly sinceS: number;
  /** The φ value of `silenceS`. */
  readonly phi: number;
  /** Seconds without a sign of life, excluding this node's own pauses and the peer's announced rest. 0 during the grace period after sleep. */
  readonly silenceS: number;
  /** The length of silence at which the peer becomes suspect. */
  readonly suspectAtS: number;
  /** Whether there has been any sign of life since watching began. */
  readonly isHeard: boolean;
  /** True if the peer's last heartbeat listed this node as a suspect: we hear it, but it does not hear us. */
  readonly isDeaf: boolean;
  /**
   * The number of other peers, those that confirm the suspicion, and those that still hear the peer. The lists are
   * empty while it is alive.
   */
  readonly others: number;
  readonly confirming: readonly string[];
  readonly hearing: readonly string[];
  /** Failed dials since the peer's last sign of life. */
  readonly dialFailures: number;
  /** The evidence at the time the peer was marked down. Null in other states. */
  readonly grounds: DownEvidence | null;
  /** A human-readable summary. The wording may change. */
  readonly reason: string;
}

export interface DownEvidence {
  readonly others: number;
  /**
   * The members that confirmed. If they are too few, the peer was marked down because dials failed and no member heard
   * it.
   */
  readonly confirming: readonly string[];
  readonly dialFailures: number;
}

/** A change in a peer's state since the last tick. */
export interface LivenessState extends PeerStatus {
  readonly before: PeerState;
}

/**
 * As fractions of the heartbeat interval: the tick period, the delay of the tick after a pause, and the lateness that
 * counts as a pause.
 */
const TICK = 1 / 2;
const TICK_AFTER_PAUSE = 1 / 10;
const PAUSE = 1 / 4;
/** How many consecutive local sleeps can excuse a silent peer. */
const GRACES_MAX = 3;
/** Caps a counter that is only displayed. The threshold that matters is far lower. */
const DIAL_FAILURES_MAX = 1_000_000;
/**
 * Timers can fire this much early, and times are rounded. Without this margin, a tick could just miss the deadline it
 * was set for.
 */
const ROUNDING_MS = 0.5;

/** All times are in awake milliseconds. */
interface Peer {
  readonly window: HeartbeatWindow;
  state: PeerState;
  sinceMs: number;
  /** When the current suspicion began. Meaningless while the peer is alive. */
  suspectedMs: number;
  grounds: DownEvidence | null;
  /** The state that the last tick reported. */
  reportedState: PeerState;
  isHeard: boolean;
  /** The time of the last sign of life. It is in the future during a grace period. */
  signMs: number;
  /** The time of the last heartbeat. Null if the next heartbeat should not be measured as an interval. */
  heartbeatMs: number | null;
  /** The silence that the peer has announced, and the part of the current silence that does not count. */
  restMs: number;
  excusedMs: number;
  dialFailures: number;
  gracesInRow: number;
  /** The peer's last reported suspects, limited to watched peers and this node, and the time of the report. */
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
  /** Monotonic time, which never decreases here. It may or may not advance while the machine sleeps. */
  #nowMs = Number.NEGATIVE_INFINITY;
  #dueMs = Number.POSITIVE_INFINITY;
  #pausedMs = 0;
  #pausedSinceTickMs = 0;
  /** After a pause, ticks before this time evaluate no peer. */
  #evaluateFromMs = Number.NEGATIVE_INFINITY;
  /** Wall-clock time minus monotonic time at the last tick. */
  #wallAheadMs: number | null = null;

  /** `self` is this node's id. `options` must already be validated. */
  constructor(self: string, options: DetectorOptions = lan) {
    this.#self = self;
    this.#options = options;
    this.#intervalMs = 1_000 * options.heartbeatS;
    this.#suspectZ = zOf(options.suspectPhi);
  }

  /** The total length of this node's own pauses and event loop lag, as observed by ticks. */
  get pausedMs(): number {
    return this.#pausedMs;
  }

  /**
   * Starts counting the peer's silence, even if it has never been heard. Does nothing if the peer is already watched.
   */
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
      reportedState: 'alive',
      isHeard: false,
      signMs: this.#awakeMs,
      heartbeatMs: null,
      restMs: 0,
      excusedMs: 0,
      dialFailures: 0,
      gracesInRow: 0,
      report: null,
    });
  }

  /** Stops watching a peer that left or was removed. No state change is reported. */
  forget(id: string): void {
    if (!this.#peers.delete(id) || this.#peers.size > 0) return;
    // Without peers there are no ticks. The gap must not count as a pause, nor a wall-clock change as sleep.
    this.#dueMs = Number.POSITIVE_INFINITY;
    this.#wallAheadMs = null;
  }

  /** Records a heartbeat received directly from the peer. */
  heartbeat(id: string, nowMs: number): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    if (peer.heartbeatMs !== null) peer.window.add(this.#awakeMs - peer.heartbeatMs);
    peer.heartbeatMs = this.#awakeMs;
    this.#sign(peer);
  }

  /** Sets how long the peer may be silent after each message before that counts. With 0, its silence counts from now on. */
  rest(id: string, restMs: number, nowMs: number): void {
    const peer = this.#peers.get(id);
    if (peer === undefined || (peer.restMs === 0 && restMs === 0)) return;
    this.#advance(nowMs);
    // No intervals are measured during rests, so those of a bad minute would count for ever.
    if (peer.restMs === 0) peer.window.reset();
    peer.restMs = restMs;
    peer.heartbeatMs = null;
    if (restMs > 0) peer.excusedMs = restMs;
    else this.#countFrom(peer, this.#awakeMs);
  }

  /**
   * Another member has watched a resting peer and suspects it, and this node asks it for an answer. The peer becomes suspect
   * unless that arrives within `pauseS`. Returns true unless the peer is suspect already or has been asked before.
   */
  probe(id: string, nowMs: number): boolean {
    const peer = this.#peers.get(id);
    if (peer === undefined || peer.state !== 'alive') return false;
    const wasResting = peer.restMs > 0;
    this.rest(id, 0, nowMs);
    this.#advance(nowMs);
    // With a pause of 0, no answer could be in time.
    const answerMs = Math.max(1_000 * this.#options.pauseS, this.#intervalMs);
    this.#countFrom(peer, this.#awakeMs + answerMs - peer.window.silenceAt(this.#suspectZ));
    return wasResting;
  }

  #countFrom(peer: Peer, awakeMs: number): void {
    peer.excusedMs = Math.max(0, Math.min(peer.excusedMs, awakeMs - peer.signMs));
  }

  /** Records any other message received directly from the peer. */
  recordActivity(id: string, nowMs: number): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(id);
    if (peer !== undefined) this.#sign(peer);
  }

  /**
   * Records a new authenticated connection to or from the peer. `isNewRun` means that the peer has restarted since it
   * was last heard, which resets its interval statistics.
   */
  reconnected(id: string, nowMs: number, isNewRun = false): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    peer.heartbeatMs = null;
    peer.restMs = 0;
    if (isNewRun) {
      peer.window.reset();
      peer.report = null;
    }
    this.#sign(peer);
  }

  /** Records a dial to the peer that failed at any stage. */
  dialFailed(id: string, nowMs: number): void {
    this.#advance(nowMs);
    const peer = this.#peers.get(id);
    if (peer !== undefined) peer.dialFailures = Math.min(peer.dialFailures + 1, DIAL_FAILURES_MAX);
  }

  /**
   * Records the peers that `reporter` considers suspect or down, from its heartbeat. It hears all others. Returns those that are
   * news. There are none if it suspects this node too: the two then have a network problem, and the rest may be a part of that.
   */
  suspectedBy(reporter: string, suspects: ReadonlySet<string>, nowMs: number): string[] {
    this.#advance(nowMs);
    const peer = this.#peers.get(reporter);
    if (peer === undefined) return [];
    // Keep only ids that this detector knows, so that the report's size is bounded.
    const known = new Set<string>();
    if (suspects.has(this.#self)) known.add(this.#self);
    if (suspects.size > 0) for (const id of this.#peers.keys()) if (suspects.has(id)) known.add(id);
    // After a rest, the reporter may have heard a peer again and lost it anew.
    const isRecent = peer.report !== null && this.#awakeMs - peer.report.atMs < 2 * this.#intervalMs;
    const before = isRecent && !peer.report?.suspects.has(this.#self) ? peer.report?.suspects : undefined;
    peer.report = { suspects: known, atMs: this.#awakeMs };
    return known.has(this.#self) ? [] : [...known].filter((id) => before?.has(id) !== true);
  }

  /**
   * Advances time, evaluates all peers and returns those whose state changed since the last tick. Call it no later than
   * `nextMs`; extra calls are harmless. Call it after handling pending messages (a timer, then setImmediate).
   */
  tick({ monoMs, wallMs }: Now): LivenessState[] {
    this.#advance(monoMs);
    this.#noticeSleep(wallMs);
    if (this.#pausedSinceTickMs >= PAUSE * this.#intervalMs) {
      this.#evaluateFromMs = this.#nowMs + TICK_AFTER_PAUSE * this.#intervalMs;
    }
    this.#pausedSinceTickMs = 0;
    const mayEvaluate = this.#nowMs + ROUNDING_MS >= this.#evaluateFromMs;
    if (this.#peers.size > 0) this.#dueMs = mayEvaluate ? this.#nowMs + TICK * this.#intervalMs : this.#evaluateFromMs;
    const liveness: LivenessState[] = [];
    for (const [id, peer] of this.#peers) {
      if (mayEvaluate) this.#evaluate(id, peer);
      if (peer.state === peer.reportedState) continue;
      liveness.push({ ...this.#statusOf(id, peer, this.#awakeMs), before: peer.reportedState });
      peer.reportedState = peer.state;
    }
    return liveness;
  }

  /** Returns the monotonic time at which `tick` next has work, or Infinity if no peer is watched. */
  nextMs(): number {
    let nextMs = this.#dueMs;
    for (const peer of this.#peers.values()) {
      if (peer.state !== peer.reportedState) return this.#nowMs;
      // The regular tick is soon enough for the end of a rest.
      if (peer.restMs > 0 && peer.state === 'alive') continue;
      if (peer.state === 'alive') nextMs = Math.min(nextMs, this.#pausedMs + this.#suspectMs(peer));
      // A suspect past its deadline is waiting for evidence, which the regular tick checks.
      const downMs = this.#pausedMs + this.#downMs(peer);
      if (peer.state === 'suspect' && downMs > this.#nowMs) nextMs = Math.min(nextMs, downMs);
    }
    // A deadline that passed during a local pause waits until the sockets have been read.
    return Math.max(nextMs, Math.min(this.#evaluateFromMs, this.#dueMs));
  }

  /** Returns null if the peer is not watched. */
  statusOf(id: string, nowMs: number): PeerStatus | null {
    const peer = this.#peers.get(id);
    if (peer === undefined) return null;
    // Like #advance, but without changing state: time after a tick was due does not count as silence.
    const countedMs = Math.min(Math.max(nowMs, this.#nowMs), this.#dueMs);
    return this.#statusOf(id, peer, countedMs - this.#pausedMs);
  }

  /** Like `statusOf(id).state`, but cheap. */
  stateOf(id: string): PeerState | null {
    return this.#peers.get(id)?.state ?? null;
  }

  /** Like `statusOf(id).hearing`. */
  hearersOf(id: string): string[] {
    const peer = this.#peers.get(id);
    return peer === undefined ? [] : this.#evidenceOn(id, peer, this.#awakeMs).hearing;
  }

  /** Returns the peers that are suspect or down, for inclusion in heartbeats. */
  suspects(): string[] {
    const suspects: string[] = [];
    this.#peers.forEach(({ state }, id) => state !== 'alive' && suspects.push(id));
    return suspects;
  }

  get #awakeMs(): number {
    return this.#nowMs - this.#pausedMs;
  }

  /**
   * Every update starts here, so that a message handled before a late tick does not attribute our pause to its sender.
   */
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
    peer.excusedMs = peer.restMs;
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

  #evaluate(id: string, peer: Peer): void {
    const nowMs = this.#awakeMs + ROUNDING_MS;
    if (peer.state === 'alive' && nowMs >= this.#suspectMs(peer)) {
      this.#enter(peer, 'suspect');
    } else if (peer.state === 'suspect' && nowMs >= this.#downMs(peer)) {
      peer.grounds = this.#downEvidenceOf(id, peer);
      if (peer.grounds === null) return;
      this.#enter(peer, 'down');
      // The gap before the next heartbeat is not a normal interval.
      peer.heartbeatMs = null;
    }
  }

  #suspectMs(peer: Peer): number {
    return peer.signMs + peer.excusedMs + peer.window.silenceAt(this.#suspectZ);
  }

  #downMs(peer: Peer): number {
    return peer.sinceMs + 1_000 * this.#options.downAfterS;
  }

  #downEvidenceOf(id: string, peer: Peer): DownEvidence | null {
    const { confirming, hearing } = this.#evidenceOn(id, peer, this.#awakeMs);
    const { confirmationsMin, dialFailuresMin } = this.#options;
    const isConfirmed = confirming.length >= confirmationsMin;
    const isUnreachable = peer.dialFailures >= dialFailuresMin && hearing.length === 0;
    if (!isConfirmed && !isUnreachable) return null;
    return { others: this.#peers.size - 1, confirming, dialFailures: peer.dialFailures };
  }

  /**
   * Collects evidence from the other peers' last heartbeats. A heartbeat counts if it arrived after the suspicion began
   * and is so recent that its sender is not suspect. A peer that also suspects this node is deaf and cannot confirm.
   */
  #evidenceOn(id: string, peer: Peer, awakeMs: number): Evidence {
    const confirming: string[] = [];
    const hearing: string[] = [];
    if (peer.state === 'alive') return { confirming, hearing };
    for (const [witness, { report, window, restMs }] of this.#peers) {
      if (witness === id || report === null || report.atMs < peer.suspectedMs) continue;
      if (awakeMs - report.atMs > window.silenceAt(this.#suspectZ)) continue;
      // A resting witness may be about to notice too, and would not correct its report in time.
      const isPremature = restMs > 0 && report.atMs - peer.suspectedMs < window.silenceAt(this.#suspectZ);
      if (!report.suspects.has(id) && !isPremature) hearing.push(witness);
      else if (report.suspects.has(id) && !report.suspects.has(this.#self)) confirming.push(witness);
    }
    return { confirming, hearing };
  }

  #statusOf(id: string, peer: Peer, awakeMs: number): PeerStatus {
    const { confirming, hearing } = this.#evidenceOn(id, peer, awakeMs);
    const silenceMs = Math.max(0, awakeMs - peer.signMs - peer.excusedMs);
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
    return { ...status, reason: reasonOf(status, (awakeMs - peer.signMs) / 1_000, peer.restMs > 0) };
  }
}

/** `signS` is the time since the last sign of life. During the grace period after sleep, it is negative. */
function reasonOf(status: Omit<PeerStatus, 'reason'>, signS: number, isResting: boolean): string {
  const { state, sinceS, phi, isHeard, isDeaf, hearing, grounds } = status;
  const seconds = `${Math.max(0, signS).toFixed(1)} s`;
  if (state === 'alive') {
    if (signS < 0) return `this node was asleep: silence counts in ${(-signS).toFixed(1)} s`;
    const sign = isHeard ? `heard ${seconds} ago` : `not heard yet, watched for ${seconds}`;
    const rating = isResting ? 'on a quiet link' : `(φ ${phi.toFixed(1)})`;
    return `${sign} ${rating}${isDeaf ? '; it does not hear this node' : ''}`;
  }
  const { others, confirming, dialFailures } = grounds ?? status;
  const facts = [`no sign of life for ${seconds} (φ ${phi.toFixed(1)})`];
  if (others > 0) facts.push(`${confirming.length} of ${others} ${others === 1 ? 'other confirms' : 'others confirm'}`);
  if (hearing.length > 0) facts.push(`${hearing.length} still ${hearing.length === 1 ? 'hears' : 'hear'} it`);
  if (dialFailures > 0) facts.push(`${dialFailures} failed ${dialFailures === 1 ? 'dial' : 'dials'}`);
  if (state === 'down') facts.push(`down for ${sinceS.toFixed(1)} s`);
  return facts.join('; ');
}
