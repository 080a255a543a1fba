/**
 * The replica: one store, its clock and its peers. It is synchronous and does no I/O. contract.ts describes how the
 * platform drives it.
 *
 * This file only dispatches. It decides which components get each event, and in which order.
 *
 *     a write          → writing.ts → engine → each link's sender → closeBatch: pushed, held back until durable
 *     a message        → its link → its handler → engine → acknowledged, held back until durable
 *     a record changes → contents.ts, the journal, the membership table, links.ts, the change feed
 *     a dot is learned → links.ts: each link's view of the peer's clock
 *     a peer connects  → meeting.ts → comparing.ts → ready: rounds, requests, quorums
 *     time passes      → links, requests, removals, consistency checks, tombstones, expiry
 *
 * After most events, `#advance` lets every component send what it has.
 */
import type { Effect, LinkId, Now, Pace, PathRange, PresenceWord, RemovalId, RequestId } from '../protocol/terms.ts';
import { toByteString } from '../../crdts/bytes.ts';
import { Clock, dotCountOf } from '../../crdts/clock.ts';
import type { Actor, Dot } from '../../crdts/dot.ts';
import { type Edit, Engine, isCorruptionError } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { type Path, SYSTEM } from '../../crdts/path.ts';
import type { Row, SentRecord } from '../../crdts/record.ts';
import { wallMsOf } from '../../crdts/timestamp.ts';
import { decodeFrame, type Frame } from '../protocol/codec.ts';
import type { Hello, Message } from '../protocol/messages.ts';
import { unreachable } from '../protocol/unreachable.ts';
import { DETECTOR_PRESETS } from '../cluster/detector.ts';
import { type Grant, permits, prefixesOf, type Proven } from '../cluster/grants.ts';
import { Identity } from '../cluster/identity.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import { holdsAll, type Prefixes } from '../cluster/prefixes.ts';
import type { ListedToken, TokenEntry } from '../cluster/tokens.ts';
import { ClockBases } from '../sync/clock-bases.ts';
import type { Core } from '../sync/core.ts';
import { ReplicationBacklog } from '../sync/replication-backlog.ts';
import { Forwarding } from '../sync/forwarding.ts';
import { Tombstones } from '../sync/tombstones.ts';
import type { Holders } from '../sync/holders.ts';
import { readClock } from '../sync/leaf-clocks.ts';
import { Link, type LinkParts } from '../sync/link.ts';
import { decodeClock, encodeClock } from '../sync/wire-clock.ts';
import { Parts } from '../sync/parts.ts';
import { Presence } from '../sync/presence.ts';
import { type Intake, Receiver } from '../sync/receiver.ts';
import { Sender } from '../sync/sender.ts';
import { SyncMark } from '../sync/sync-mark.ts';
import { Traces } from '../sync/traces.ts';
import type { Level } from '../quorum/levels.ts';
import { Requests } from '../quorum/requests.ts';
import { Journal } from '../inspect/journal.ts';
import type { Subject } from '../inspect/subject.ts';
import { allMembers } from './all-members.ts';
import type { BaseMaker } from './base-maker.ts';
import { Batches, WatchedStore } from './batches.ts';
import { Comparing } from './comparing.ts';
import { Contents, RECOVERING } from './contents.ts';
import type { ReplicaCore, ReplicaMeasures, ReplicaOptions, ReplicaStatus } from './contract.ts';
import { Counts } from './counts.ts';
import { DocumentRescue } from './document-rescue.ts';
import { Expiry } from './expiry.ts';
import { Heartbeats } from './heartbeats.ts';
import { Holding } from './holding.ts';
import { ClusterState } from './joining.ts';
import { checkIsMember, Leaves } from './leaves.ts';
import { LinkTimers } from './link-timers.ts';
import { Links } from './links.ts';
import { type Expected, Meeting } from './meeting.ts';
import type { MemberParts } from './member-parts.ts';
import { OwnEvents } from './own-events.ts';
import { OwnWriterId } from './own-writer-id.ts';
import type { Peer } from './peer.ts';
import { Reach } from './reach.ts';
import { Removals } from './removals.ts';
import { Roster, TABLE_REQUEST } from './roster.ts';
import type { Rules } from './rules/rules.ts';
import type { WriterIds } from './writer-ids.ts';
import { holdersOf, seenHere, sessionClock } from './seen.ts';
import type { SpaceHooks } from './space-hooks.ts';
import { Status } from './status.ts';
import { Liveness } from './liveness.ts';
import type { Vouching } from './vouching.ts';
import type { WallClock } from './wall-clock.ts';
import { Writing } from './writing.ts';

const PACE: Pace = {
  roundDelayMs: 150,
  checkMs: 5_000,
  silenceMs: 15_000,
  sweepMs: 1_000,
  expiryGraceMs: 60_000,
  scrubMs: 1_000,
};

export class Replica implements ReplicaCore {
  readonly bases: ClockBases;
  readonly engine: Engine;
  readonly holders: Holders;
  readonly identity: Identity;
  readonly removals: Removals;
  /** Undefined on a leaf. */
  readonly rules: Rules | undefined;
  /** Both are undefined in the default space. */
  readonly space: SpaceHooks | undefined;
  readonly spaceName: string | undefined;
  /** Null in a web page. */
  readonly wallClock: WallClock | null;
  readonly #core: Core;
  /** Null on a leaf. */
  readonly #baseMaker: BaseMaker | null = null;
  readonly #batches = new Batches();
  readonly #cluster: ClusterState;
  readonly #comparing: Comparing;
  readonly #contents: Contents;
  readonly #counts = new Counts();
  readonly #replicationBacklog: ReplicationBacklog;
  readonly #expiry: Expiry;
  readonly #tombstones: Tombstones;
  readonly #heartbeats: Heartbeats;
  readonly #holding: Holding;
  readonly #journal: Journal;
  readonly #leaves: Leaves;
  readonly #linkTimers: LinkTimers;
  readonly #meeting: Meeting;
  readonly #memberParts: MemberParts | null;
  readonly #ownEvents: OwnEvents;
  /** Null on a member. */
  readonly #ownWriterId: OwnWriterId | null;
  readonly #parts = new Parts();
  readonly #presence: Presence;
  readonly #reach: Reach;
  readonly #requests: Requests;
  readonly #rescue: DocumentRescue;
  readonly #roster: Roster;
  /** The writer ids that leaves have returned. Null on a leaf. */
  readonly #writerIds: WriterIds | null;
  readonly #status: Status;
  readonly #liveness: Liveness;
  /** Undefined on a leaf. */
  readonly #vouching: Vouching | undefined;
  readonly #writing: Writing;

  readonly #links = new Links();
  readonly #linkParts: LinkParts;
  readonly #effects: Effect[] = [];
  #now: Now;
  /** When the next sweep is due: tombstones, clone detection and other periodic work. */
  #sweepMs: number;
  #isClosed = false;

  constructor(options: ReplicaOptions) {
    this.#now = options.now;
    this.#sweepMs = options.now.monoMs;
    const nonce = toByteString(options.randomBytes(8));
    const store = new WatchedStore(options.store, this.#batches);
    this.engine = new Engine(store, {
      changed: (path, before, after) => this.#onChanged(path, before, after),
      learned: (actor, from, to) => this.#onLearned(actor, from, to),
      completed: (news) => this.#onCompleted(news),
      watermarkRaised: (actor, n) => this.#onWatermarkRaised(actor, n),
      corrupt: (path) => this.#contents.guard.corrupt(path),
    });
    this.bases = new ClockBases(this.engine);
    const identityOptions = { ...options, granted: prefixesOf(options.grant) };
    this.identity =
      options.space?.identityOf(this.engine, identityOptions) ?? new Identity(this.engine, identityOptions);
    const space = options.space?.rulesOf(this.engine, this.identity, this.#links);
    this.spaceName = space?.name;
    this.holders =
      space ??
      allMembers({
        identity: this.identity,
        role: options.role,
        isKnown: () => this.#roster.isKnown,
        isBehind: () => this.#cluster.isBehind,
        isOneOfAll: () => this.#cluster.isOneOfAll,
      });
    this.#journal = new Journal(store, this.engine.shard, options.journal ?? null, options.now.wallMs);
    const { memberParts, isEphemeral = false } = options;
    const secondHop = options.role === 'leaf' ? null : memberParts && new memberParts.SecondHop(this.identity);
    this.#core = {
      bases: this.bases,
      engine: this.engine,
      identity: this.identity,
      holders: this.holders,
      space,
      forwarding: new Forwarding(this.identity, secondHop),
      role: options.role,
      pace: { ...PACE, ...options.pace },
      detector: options.detector ?? DETECTOR_PRESETS.lan,
      random: options.random,
      links: this.#links.all,
      memberLinks: this.#links.members,
      isOfLinkedLeaf: (actor) => this.#links.isOfLeaf(actor),
      batch: () => this.#batches.last,
      clockOf: (node) => this.#tombstones.clockOf(node),
      isSilent: () => this.#cluster.isSilent,
      isHeldHere: (path) => this.#reach.holds(path),
      inPathOrder: (prefixes) =>
        memberParts === null || options.role === 'leaf' ? null : new memberParts.PathOrder(this.engine, prefixes),
      assign: (link, dotCount) =>
        options.role === 'leaf' ? null : (memberParts?.assign(this.#core, link, dotCount) ?? null),
      packGone: (seen, held) => (options.role === 'leaf' ? null : (memberParts?.packGone(seen, held) ?? null)),
      packBases: (link, target) => memberParts?.basesOfRound(this.#core, link, target),
      count: (name) => this.#counts.count(name),
      log: (level, message, fields = {}) => this.#effects.push({ type: 'log', level, message, fields }),
    };
    const effect = (effect: Effect): unknown => this.#effects.push(effect);
    const hangUp = (link: Link, code: string, reason: string): void => this.#meeting.hangUp(link, code, reason);
    this.wallClock = memberParts && new memberParts.WallClock(this.#core);
    if (options.role === 'member' && memberParts !== null)
      this.#links.parking = new memberParts.Parking({
        core: this.#core,
        awake: this.#links.awake,
        now: () => this.#now,
      });
    this.#heartbeats = new Heartbeats({
      core: this.#core,
      suspects: () => this.#liveness.suspects,
      isWaiting: () => this.#requests.size > 0,
    });
    this.#presence = new Presence(this.#core, effect, (path) => this.#links.at(path));
    this.#writing = new Writing({
      core: this.#core,
      now: () => this.#now,
      takeWriterId: () => this.#ownWriterId?.take() ?? null,
      written: (path, dot) => this.#onWritten(path, dot),
    });
    this.#memberParts = memberParts;
    if (options.role === 'member')
      this.rules = memberParts?.rulesOf({
        core: this.#core,
        now: () => this.#now,
        links: this.#links,
        writing: this.#writing,
      });
    this.#ownWriterId = options.role === 'leaf' ? new OwnWriterId({ core: this.#core, isEphemeral, hangUp }) : null;
    this.#writerIds = this.#ownWriterId !== null || memberParts === null ? null : new memberParts.Seats(this.#core);
    if (options.role === 'member') this.#vouching = memberParts?.vouchingOf(this.#core, hangUp);
    this.#replicationBacklog = new ReplicationBacklog(this.#core);
    this.#holding = new Holding({
      core: this.#core,
      replicationBacklog: this.#replicationBacklog,
      hangUp,
      ensureActor: () => this.#writing.ensureActor(),
      declare: () => this.#writing.declare(),
      isRemoving: () => !this.removals.isIdle,
      mayTell: (path) => this.#reach.mayTell(path),
      touched: () => (this.#batches.isDirty = true),
    });
    this.#reach = new Reach(this.#core, this.#holding);
    this.#linkParts = {
      clock: this.engine.clock,
      role: options.role,
      effects: this.#effects,
      backlog: { queued: 0, asked: 0 },
      heartbeatMs: 1_000 * this.#core.detector.heartbeatS,
      mayTell: (path) => this.#reach.mayTell(path),
    };
    this.#comparing = new Comparing({
      core: this.#core,
      reach: this.#reach,
      compared: (link) => this.#onCompared(link),
      asked: (link) => this.#onReady(link),
      hangUp,
    });
    this.#ownEvents = new OwnEvents({ core: this.#core, refuse: (link, error) => this.#refuse(link, error) });
    this.#tombstones = new Tombstones(this.#core);
    this.#contents = new Contents(
      {
        core: this.#core,
        tombstones: this.#tombstones,
        hash: options.hash,
        senderOf: (link) => (this.#links.get(link.id) as Peer).sender,
        hangUp,
        touched: () => (this.#batches.isDirty = true),
        file: options.store,
      },
      // One scrub serves all spaces of a member.
      space && options.role === 'member' ? Number.POSITIVE_INFINITY : options.now.monoMs,
    );
    this.#roster = new Roster(this.#core);
    this.#cluster = new ClusterState({
      core: this.#core,
      roster: this.#roster,
      ensureActor: () => this.#writing.ensureActor(),
      apply: (edit) => this.#writing.apply(edit),
      isRemoving: () => !this.removals.isIdle,
      hangUp,
      effect,
    });
    this.#leaves = new Leaves({ core: this.#core, memberParts, hangUp });
    this.#liveness = new Liveness({
      core: this.#core,
      memberParts,
      options: this.#core.detector,
      clockOf: (node) => this.#tombstones.clockOf(node),
      owedTo: (clock) => this.#replicationBacklog.owedTo(clock),
      hangUp,
      effect,
    });
    this.#meeting = new Meeting({
      core: this.#core,
      comparing: this.#comparing,
      cluster: this.#cluster,
      leaves: this.#leaves,
      links: this.#links,
      reach: this.#reach,
      liveness: this.#liveness,
      name: options.name,
      nonce,
      effect,
      met: (link, hello) => this.#onMet(link, hello),
      parted: (link) => this.disconnect(link.id, this.#now),
    });
    this.#linkTimers = new LinkTimers({
      core: this.#core,
      links: this.#links,
      comparing: this.#comparing,
      contents: this.#contents,
      heartbeats: this.#heartbeats,
      holding: this.#holding,
      leaves: this.#leaves,
      hangUp,
    });
    this.#requests = new Requests({
      core: this.#core,
      clockOf: (node) => this.#tombstones.clockOf(node),
      isTrusted: (node) => this.#liveness.isTrusted(node, this.#now),
      effect,
    });
    this.removals = new Removals({
      engine: this.engine,
      apply: (edits) => this.#writing.applyWhole(edits),
      over: (removed) => this.#effects.push({ type: 'removed', removed }),
      sliceRecords: options.removalRecords,
    });
    this.#status = new Status({
      core: this.#core,
      name: options.name,
      hash: options.hash,
      contents: this.#contents,
      counts: this.#counts,
      replicationBacklog: this.#replicationBacklog,
      tombstones: this.#tombstones,
      journal: this.#journal,
      ownEvents: this.#ownEvents,
      removalNotes: this.removals.notes,
      requests: this.#requests,
      liveness: this.#liveness,
      wallClock: this.wallClock,
    });
    this.#expiry = new Expiry(this.#core, {
      turns: this.#ownWriterId !== null || memberParts === null ? null : new memberParts.ExpiryTurns(this.#core),
      // Otherwise expiry could also delete a winning *off*: an edit planned for a record is invalid once its removal
      // has run.
      isLeftAlone: (path) => this.removals.notes.isAbout(path),
      write: (edits) => this.write(edits, this.#now),
    });
    this.#rescue = new DocumentRescue(this.#core, {
      isDeletedHere: (path) => this.removals.notes.isAbout(path),
      write: (edits) => this.write(edits, this.#now),
    });
    this.space = options.space?.hooksOf({
      core: this.#core,
      contents: this.#contents,
      leaves: this.#leaves,
      links: this.#links,
      removals: this.removals,
      requests: this.#requests,
      tombstones: this.#tombstones,
      hangUp,
      touched: () => (this.#batches.isDirty = true),
      tableChanged: () => this.#onTableChanged(),
      run: (now, work) => this.#run(now, work),
    });
    if (options.role === 'leaf') this.#regrant(options.grant, options.interests);
    if (options.role === 'member' && memberParts !== null)
      this.#baseMaker = new memberParts.BaseMaker(
        this.#core,
        (edit) => this.#writing.applyWhole([edit]),
        options.baseIntervals,
      );
  }

  get node(): string {
    return this.identity.node;
  }

  get cluster(): string | null {
    return this.identity.cluster;
  }

  get isRemoved(): boolean {
    return this.identity.isRemoved;
  }

  get isDirty(): boolean {
    return this.#batches.isDirty;
  }

  /** Records the time that the caller passed in. All components use it until the next call. */
  #enter(now: Now): void {
    this.#now = now;
    this.wallClock?.note(now);
  }

  /** Runs `work` as one event. It may meet a corrupt record. */
  #run(now: Now, work: () => void): void {
    this.#enter(now);
    try {
      work();
    } catch (error) {
      this.#survive(error);
    }
    this.#advance(now);
  }

  // ---------------------------------------------------------------- writing

  write(edits: readonly Edit[], now: Now, trace?: Uint8Array): Dot[] {
    this.#enter(now);
    const paths = edits.map(({ path }) => path);
    this.#reach.check(paths);
    const dots = this.#writing.applyWhole(edits, () => this.removals.settle(paths));
    if (trace !== undefined && dots.length > 0) this.#tellTrace(dots, trace);
    return dots;
  }

  removeUnder(prefix: Path, now: Now): RemovalId {
    this.#enter(now);
    this.#reach.check([prefix]);
    return this.removals.begin(prefix);
  }

  /** Sends the trace context ahead of the records, which are put into frames when the batch is closed. */
  #tellTrace(written: readonly Dot[], context: Uint8Array): void {
    if (this.#cluster.isSilent || this.#core.role === 'leaf') return;
    const { shard } = this.engine;
    const dots = new Clock();
    for (const { actor, n } of written) dots.add(actor, n, n);
    const message = { type: 'trace', shard, dots: encodeClock(dots), context } as const;
    for (const { link, traces } of this.#links.awake) {
      if (link.isReady && link.info?.role === 'member' && traces?.mayTell()) link.say(message, this.#core.batch());
    }
  }

  #onWritten(path: Path, dot: Dot): void {
    this.#counts.written++;
    this.#ownEvents.written(dot);
    this.#links.written(path);
  }

  get interests(): Prefixes {
    return this.#holding.wanted;
  }

  get isLettingGo(): boolean {
    return this.#holding.isUnsettled;
  }

  hold(prefixes: readonly string[], now: Now): void {
    this.#enter(now);
    this.#reach.checkHold(prefixes);
    this.#holding.hold(prefixes);
    this.#advance(now);
  }

  regrant(grant: Grant, now: Now): void {
    this.#enter(now);
    this.#regrant(grant);
    this.#advance(now);
  }

  #regrant(grant: Grant | undefined, interests?: readonly string[]): void {
    const { removals } = this;
    // The deletes must exist before they can be withheld.
    while (grant !== undefined && removals.notes.all.some(({ prefix }) => !permits(grant, prefix))) removals.advance();
    // The journal has copies of values.
    if (!holdsAll(prefixesOf(grant), this.identity.interests)) this.#journal.clear();
    this.#holding.regrant(grant, interests);
  }

  // ---------------------------------------------------------------- durability

  closeBatch(now: Now): number {
    this.#enter(now);
    this.#baseMaker?.advance(now);
    this.#advance(now);
    this.engine.closeBatch();
    this.bases.save();
    this.#contents.save();
    this.identity.nodes().save();
    return this.#batches.closeBatch();
  }

  takeChanged(): Path[] | null {
    return this.#batches.changedPaths;
  }

  durable(batch: number, now: Now): void {
    this.#enter(now);
    this.#batches.durable = Math.max(this.#batches.durable, batch);
    this.#advance(now);
  }

  /** Queues new frames, and sends the queued ones whose data is durable. With `only`, other links wait for a tick. */
  #advance(now: Now, only?: Peer): void {
    this.#cluster.advance();
    this.#leaves.advance();
    this.#liveness.advance(now);
    this.space?.advance(now);
    const isSilent = this.#cluster.isSilent;
    this.#linkTimers.isAdvanceDue = only !== undefined;
    if (only !== undefined) this.#advanceLink(only, isSilent, now);
    else {
      for (const peer of this.#links.awake) this.#advanceLink(peer, isSilent, now);
      for (const peer of this.#links.parking?.busy ?? []) this.#advanceLink(peer, isSilent, now);
    }
    if (this.#core.role === 'leaf') this.#holding.advance(now);
    this.#requests.advance(this.#batches.durable, now);
  }

  #advanceLink(peer: Peer, isSilent: boolean, now: Now): void {
    const { link, sender } = peer;
    const { parking } = this.#links;
    if (link.state === 'closed') return;
    try {
      if (!isSilent && !parking?.park(peer, now.monoMs) && !this.#holding.isMute(link, now)) sender.advance(now);
    } catch (error) {
      this.#survive(error);
    }
    link.pump(this.#batches.durable, now.monoMs);
    parking?.pumped(peer);
    this.#heartbeats.advance(peer, now.monoMs);
    if (link.queue.isClogged(link.rights !== null, now.monoMs))
      this.#meeting.hangUp(link, 'TooSlow', 'Slow consumer: its send queue is backed up.');
  }

  /** Handles a corrupt record: the current step is abandoned, and a repair from peers starts. Rethrows other errors. */
  #survive(error: unknown): void {
    if (!isCorruptionError(error)) throw error;
    this.#contents.guard.heal();
  }

  takeEffects(): Effect[] {
    if (this.#effects.length === 0) return [];
    // The links hold on to the array itself, so it is emptied rather than replaced.
    return this.#effects.splice(0);
  }

  // ---------------------------------------------------------------- engine events

  #onChanged(path: Path, before: Row, after: Row): void {
    if (before.entries === after.entries) return;
    this.#contents.changed(path, before, after);
    this.#baseMaker?.changed(path);
    this.space?.changed(after);
    this.rules?.changed(path, before, after);
    const isSystem = path[0] === SYSTEM;
    // Eviction is not a change. Neither is a peer's removal of a record that is waiting for eviction.
    if (this.#holding.isEvicting || !(isSystem || this.#reach.holds(path))) return;
    this.#journal.note(path, before, after, this.#now.wallMs);
    this.#rescue.changed(path, before, after);
    if (isSystem) {
      if (this.#links.source !== null) this.#ownEvents.received(path, before, after);
      this.identity.changed(path, before, after);
      this.#leaves.changed(path);
      if (this.#links.parking?.isOfLeaf(path, before, after) !== true) this.#onTableChanged();
    }
    this.#links.changed(path, before, after);
    this.#batches.changed(path, before, after);
  }

  #onTableChanged(): void {
    this.#cluster.tableChanged();
    this.#liveness.tableChanged();
  }

  #onLearned(actor: Actor, from: number, to: number): void {
    this.#batches.isDirty = true;
    this.#counts.learned += to - from + 1;
    this.bases.learned(actor, from, to);
    this.#links.learned(actor, from, to, this.#now);
    for (const peer of this.#tombstones.clocks()) if (!this.#links.updates(peer)) peer.learned(actor, from, to);
  }

  /** Like `#onLearned`, for many dots at once. */
  #onCompleted(news: Clock): void {
    this.#batches.isDirty = true;
    this.#counts.learned += dotCountOf(news);
    this.bases.learnedAll(news);
    this.#links.completed(news, this.#now);
    for (const peer of this.#tombstones.clocks()) if (!this.#links.updates(peer)) peer.learnedAll(news);
  }

  #onWatermarkRaised(actor: Actor, n: number): void {
    this.#batches.isDirty = true;
    if (this.#reach.speaksFor(actor)) this.#links.watermarkRaised(actor, n);
  }

  // ---------------------------------------------------------------- links

  connect(id: LinkId, now: Now, isDialer = false, proven: Proven | null = null, expected?: Expected): void {
    this.#enter(now);
    const link = new Link(this.#linkParts, id, proven, now.monoMs);
    const sender = new Sender(this.#core, link, now.monoMs, this.#memberParts?.Answers ?? null);
    const intake: Intake = {
      arriving: (records) => this.removals.settleRecords(records),
      from: (source, work) => this.#links.from(source, work),
      taken: (source, records) => this.#taken(source, records),
      completed: (source) => this.#caughtUp(source),
      copied: (source, records) => this.#contents.copied(source, records),
    };
    const receiver = new Receiver(
      this.#core,
      link,
      intake,
      this.#memberParts?.LeafTrust ?? null,
      this.rules?.gate(link, intake),
    );
    this.#links.add({ link, sender, receiver, traces: this.#core.role === 'member' ? new Traces() : null });
    this.#meeting.opened(link, isDialer, now, expected);
    link.pump(this.#batches.durable, now.monoMs);
  }

  disconnect(id: LinkId, now: Now): void {
    this.#enter(now);
    const peer = this.#links.get(id);
    if (peer === undefined) return;
    // Classify the replication backlog while the link is still available.
    if (peer.link.isReady) this.#replicationBacklog.arePaid(peer.link);
    peer.link.close();
    this.#links.delete(peer);
    this.#parts.closed(peer.link, now.monoMs);
    this.#tombstones.closed(peer.link);
    this.#holding.withholding.closed(peer.link);
    this.#roster.closed(peer.link);
    this.#contents.closed(peer.link);
    this.#liveness.closed(peer.link);
    this.#writerIds?.closed(peer.link);
    if (peer.link.info !== null) this.#requests.closed(peer.link.info.node, now);
  }

  setAway(isAway: boolean, now: Now): void {
    this.#enter(now);
    if (isAway) this.#ownWriterId?.leave();
    else for (const link of this.#links.all.values()) this.#ownWriterId?.ask(link);
    this.#advance(now);
  }

  close(now: Now): void {
    this.#enter(now);
    this.#ownWriterId?.end();
    this.#advance(now);
    this.#isClosed = true;
    for (const link of [...this.#links.all.values()])
      this.#meeting.hangUp(link, 'Closing', 'This node is shutting down.');
  }

  receive(id: LinkId, bytes: Uint8Array, now: Now): boolean {
    this.#enter(now);
    const peer = this.#links.get(id);
    if (peer === undefined) return true;
    peer.link.heard(bytes.length, now.monoMs);
    try {
      const frame = decodeFrame(bytes);
      this.#take(peer, frame, bytes.length, now);
      const isRoutine = frame.message?.type === 'beat' || frame.message?.type === 'check';
      if (isRoutine && peer.link.parking !== null && this.#effects.length === 0) return false;
    } catch (error) {
      this.#refuse(peer.link, error);
    }
    if (peer.link.state !== 'closed') this.#ownEvents.checkActor(peer.link);
    this.#liveness.taken(peer.link, now);
    if (peer.link.info?.role === 'member') this.#requests.heard(peer.link.info.node);
    this.#links.noteIdentity(peer.link);
    // Visiting every link after each leaf's message would take quadratic time.
    this.#advance(now, this.#links.isCrowded && peer.link.info?.role !== 'member' ? peer : undefined);
    return true;
  }

  receiving(id: LinkId, now: Now): void {
    const peer = this.#links.get(id);
    if (peer === undefined) return;
    const { link } = peer;
    link.heard(0, now.monoMs);
    // The peer's heartbeats are stuck behind this message, so it cannot ask for an answer.
    link.heartbeat.hurry(now.monoMs + this.#core.pace.silenceMs);
    this.#heartbeats.advance(peer, now.monoMs);
    this.#liveness.heard(link, now);
  }

  #refuse(link: Link, error: unknown): void {
    // The fault is local. Even if the consistency guard waits for another peer, this link cannot continue.
    if (isCorruptionError(error)) {
      this.#contents.guard.heal();
      return this.#meeting.hangUp(link, ...RECOVERING);
    }
    const isExpected = error instanceof HearsayError;
    this.#counts.count(isExpected ? 'refused: message' : 'bug: a message could not be handled');
    this.#core.log(isExpected ? 'warn' : 'error', 'cannot process a message from a peer; closing the link', {
      node: link.info?.node,
      reason: error instanceof Error ? (isExpected ? error.message : error.stack) : String(error),
    });
    this.#meeting.hangUp(
      link,
      isExpected ? error.code : 'InternalError',
      isExpected ? error.message : 'A message could not be handled.',
    );
  }

  #take(peer: Peer, frame: Frame, byteCount: number, now: Now): void {
    if (frame.message?.type !== 'part') return this.#takeWhole(peer, frame, now);
    this.#checkNumber(peer, frame.number);
    this.#liveness.heard(peer.link, now);
    const whole = this.#parts.take(peer.link, frame.message, byteCount, now.monoMs);
    if (whole !== null) this.#takeWhole(peer, decodeFrame(whole), now);
  }

  #checkNumber(peer: Peer, number: number): void {
    if (!peer.link.isNext(number))
      throw new HearsayError('MessageLost', 'A message was lost or repeated on this link.');
  }

  #takeWhole(peer: Peer, { number, message }: Frame, now: Now): void {
    this.#checkNumber(peer, number);
    if (message?.type !== 'beat') this.#liveness.heard(peer.link, now);
    if (message === null) return this.#counts.count('ignored: unknown type of message');
    if (peer.link.state === 'hello' && message.type !== 'hello' && message.type !== 'bye')
      throw new HearsayError('HelloExpected', 'The first message must be a hello.');
    this.#handle(peer, message, number, now);
  }

  #handle(peer: Peer, message: Message, number: number, now: Now): void {
    const { link, sender } = peer;
    this.#links.parking?.heard(link, message, now.monoMs);
    if ('told' in message) sender.advertised(this.#comparing.told(link, message.told), now.monoMs);
    switch (message.type) {
      case 'hello':
        return this.#meeting.greeted(link, message, now);
      case 'ask':
        return this.#comparing.asked(link, message);
      case 'entries':
        return this.#comparing.answered(link, message);
      case 'told':
        return;
      case 'copies':
        checkIsMember(link);
        return this.#takeData(peer, message, number);
      case 'alive':
        if (message.gone !== undefined) checkIsMember(link);
        return this.#takeData(peer, message, number);
      case 'records':
      case 'begin':
      case 'alive-range':
      case 'complete':
        return this.#takeData(peer, message, number);
      case 'ack':
        peer.traces?.acknowledged();
        return sender.acknowledged(message.upTo, message.refused, now);
      case 'arrived':
        return sender.arrived(message.upTo);
      case 'named':
        return sender.named(readClock(link, message.dots));
      case 'check':
        return this.#contents.checked(peer, message);
      case 'heard':
        checkIsMember(link);
        return this.#tombstones.marks.onHeard(link, message.heard);
      case 'ask-stable':
        if (this.#vouching?.asked(link, message.dots, now.monoMs)) return;
        return this.#tombstones.answerStable(link, message.dots);
      case 'stable':
        checkIsMember(link);
        this.#tombstones.onStable(link, message.dots);
        return this.#holding.withholding.stable(link, decodeClock(message.dots));
      case 'buckets':
        checkIsMember(link);
        if (this.#core.role === 'leaf') return;
        return this.#contents.guard.buckets(link, message.sums, message.isAnswer);
      case 'fetch':
        if (!link.isReady) throw new HearsayError('AskExpected', 'A request arrived before clocks were compared.');
        this.#vouching?.polled(link, message);
        return sender.answers?.add(message);
      case 'fetched':
        if (link.info?.role !== 'member') return;
        if (message.request === TABLE_REQUEST) return this.#roster.answered(link);
        this.#vouching?.answered(link, message.request);
        return this.#requests.fetched(link, message.request, this.#batches.durable);
      case 'beat':
        if (!link.hasHeardAll(message.sent)) throw new HearsayError('MessageLost', 'A message was lost on this link.');
        link.heardTime(message.wallMs, now);
        this.#heartbeats.heard(peer, message, now);
        return this.#liveness.heartbeat(link, message.suspects, now);
      case 'linked':
        return this.#core.forwarding.secondHop?.told(link, message);
      case 'trace':
        checkIsMember(link);
        return peer.traces?.expect(decodeClock(message.dots), message.context);
      case 'presence':
        return this.#presence.heard(link, message, now);
      case 'seat':
        return this.#writerIds === null ? this.#ownWriterId?.given(link, message) : this.#writerIds.told(link, message);
      case 'seat-left':
        return this.#writerIds?.left(link, message);
      case 'part-ack':
        return link.queue.partArrived(link.heardMs);
      case 'bye':
        return this.#meeting.dismissed(link, message.code, message.reason);
      case 'part':
        throw new HearsayError('Malformed', 'Message parts cannot be nested.');
      default:
        return unreachable(message);
    }
  }

  #takeData({ link, receiver }: Peer, message: Parameters<Receiver['take']>[0], number: number): void {
    if (link.state !== 'ready') throw new HearsayError('AskExpected', 'Data arrived before clocks were compared.');
    this.#rescue.around(link, () => receiver.take(message, number));
    if (message.type === 'complete') this.#rescue.sweep();
  }

  // ---------------------------------------------------------------- link state changes

  #onMet(link: Link, hello: Hello): void {
    if (hello.role === 'member') this.#links.members.add(link);
    else this.#leaves.met(link, this.#links.to(link.info?.node ?? ''), this.#now.monoMs);
    this.#writerIds?.met(link);
    this.space?.met(link);
    this.#comparing.begin(link, hello);
    if (this.#core.role === 'member' && !this.space && !this.identity.isKnown) this.#writing.ensureActor();
  }

  #onCompared(link: Link): void {
    this.space?.compared(link);
    this.#links.get(link.id)?.receiver.gate?.compared();
    if (link.info?.role === 'member') this.#tombstones.chooseClock(link.info.node);
    if (link.peer.ahead.isEmpty) this.#caughtUp(link);
    if (link.isReady) this.#onReady(link);
    this.#ownEvents.compared(link);
    this.#requests.ready(this.#now);
  }

  /** Both sides know each other's clocks. */
  #onReady(link: Link): void {
    this.#liveness.ready(link, this.#now);
    this.#roster.ready(link, this.#now.monoMs);
  }

  /** Called when this replica has everything that the peer has. */
  #caughtUp(link: Link): void {
    this.#roster.told(link);
    this.#holding.caughtUp(link);
    this.#ownWriterId?.caughtUp(link);
    this.#core.forwarding.secondHop?.caughtUp(link);
    this.#cluster.caughtUp(link);
  }

  // ---------------------------------------------------------------- incoming records

  #taken(link: Link, records: readonly SentRecord[]): void {
    let latest = 0;
    for (const { path, entries } of records) {
      for (const { time } of entries) latest = Math.max(latest, time);
      if (path.startsWith(SYSTEM)) this.#noticeActors(link);
    }
    this.#links.forward(this.#core, records, link, this.#now.monoMs);
    for (const context of this.#links.get(link.id)?.traces?.arrived(records) ?? [])
      this.#effects.push({ type: 'traced', node: link.info?.node ?? '', context });
    if (latest === 0 || this.#writing.observe(latest)) return;
    this.#counts.count('timestamps too far ahead');
    this.wallClock?.noteFutureWrite(wallMsOf(latest), this.#now);
  }

  /** Learns the actor of a peer that took one after its hello, from the actor's first event. */
  #noticeActors(link: Link): void {
    if (link.info === null) return;
    const run = this.identity.nodes().get(link.info.node)?.runs.at(-1);
    if (run === undefined || run.ended !== 0 || !link.peer.has(run.actor, 1)) return;
    link.actor = run.actor;
    this.#writerIds?.begun(link);
  }

  // ---------------------------------------------------------------- time

  isSuspect(node: string): boolean {
    return !this.#liveness.isTrusted(node, this.#now);
  }

  dialFailed(node: string, now: Now): void {
    this.#enter(now);
    this.#liveness.dialFailed(node, now);
  }

  tick(now: Now): void {
    if (this.#isClosed) return;
    this.#enter(now);
    this.#liveness.tick(now);
    this.#linkTimers.tick(now);
    this.#requests.tick(now);
    if (this.removals.isDue(this.#batches.aheadCount)) this.removals.advance();
    try {
      if (this.#holding.isDue(this.#batches.aheadCount)) this.#holding.letGoSome();
      this.#contents.guard.tick(now);
      if (now.monoMs >= this.#sweepMs) this.#sweep(now);
    } catch (error) {
      this.#survive(error);
    }
    this.#advance(now);
  }

  #sweep(now: Now): void {
    this.#sweepMs = now.monoMs + this.#core.pace.sweepMs;
    if (this.#tombstones.sweep(now)) this.#sweepMs = now.monoMs + this.#core.pace.sweepMs / 20;
    this.#meeting.lookForClones(now);
    const late = this.#parts.late(now.monoMs);
    if (late !== null) this.#meeting.hangUp(late, 'TooSlow', 'A multi-part message blocked other peers.');
    this.#cluster.sweep();
    this.#core.forwarding.reportLinks(this.#links.members, this.holders.listed(), this.#liveness.suspects);
    this.wallClock?.sweep(now);
    this.#expiry.sweep(now);
    this.#rescue.sweep();
    this.rules?.sweep(now);
    this.#baseMaker?.advance(now);
    this.engine.prune();
    this.space?.swept(now);
  }

  nextTickMs(): number {
    if (this.#isClosed) return Number.POSITIVE_INFINITY;
    const { aheadCount } = this.#batches;
    if (this.removals.isDue(aheadCount) || this.#holding.isDue(aheadCount)) return this.#now.monoMs;
    return Math.min(
      this.space?.nextMs(this.#sweepMs, this.#now) ?? this.#sweepMs,
      this.#contents.guard.nextMs(this.#now),
      this.#requests.nextMs(),
      this.#liveness.nextMs(),
      this.#linkTimers.nextMs(this.#now),
    );
  }

  share(word: PresenceWord, now: Now): void {
    this.#enter(now);
    this.#presence.share(word, now);
  }

  // ---------------------------------------------------------------- quorums

  awaitCopies(dots: readonly Dot[] | Clock, copies: Level, deadlineMs: number, now: Now, isSloppy = false): RequestId {
    this.#enter(now);
    return this.#requests.write(dots, copies, deadlineMs, this.#batches.durable, isSloppy);
  }

  read(range: PathRange, copies: Level, deadlineMs: number, now: Now): RequestId {
    this.#enter(now);
    const request = this.#requests.read(range, copies, deadlineMs, now, this.#batches.durable);
    this.#advance(now);
    return request;
  }

  awaitClock(clock: Clock, isWhole: boolean, deadlineMs: number, now: Now): RequestId {
    this.#enter(now);
    const request = this.#requests.clock(clock, isWhole, deadlineMs, now, this.#batches.durable);
    if (this.#core.role === 'leaf' && this.#requests.size > 0)
      for (const link of this.#links.members) this.#heartbeats.askForClock(link);
    this.#advance(now);
    return request;
  }

  get isDoubtful(): boolean {
    return this.#contents.isDoubtful;
  }

  get isOneOfAll(): boolean {
    return this.holders.isOneOfAll();
  }

  /** Whether clocks have been compared with a connected member. */
  get hasMember(): boolean {
    return [...this.#links.members].some((link) => link.isReady);
  }

  get isLone(): boolean {
    return this.identity.isLone;
  }

  seenHere(): Clock {
    return seenHere(this.#core, this.#tombstones);
  }

  nameClock(now: Now): void {
    this.#enter(now);
    this.#baseMaker?.advance(now);
  }

  sessionClock(): Clock {
    return sessionClock(this.#core, this.#tombstones);
  }

  markSync(): SyncMark {
    return new SyncMark(this.#core, this.#replicationBacklog);
  }

  cancel(request: RequestId): void {
    this.#requests.cancel(request);
  }

  members(): MemberEntry[] {
    return this.#status.members();
  }

  get isCounted(): boolean {
    return this.holders.copies() !== null;
  }

  memberIds(): ReadonlySet<string> {
    return this.holders.listed();
  }

  holdersOf(dots: readonly Dot[]): string[] {
    return holdersOf(this.#core, dots);
  }

  // ---------------------------------------------------------------- membership

  announce(addresses: readonly string[], now: Now): void {
    this.#enter(now);
    this.#cluster.announce(addresses);
  }

  register(now: Now): void {
    this.#enter(now);
    this.#writing.ensureActor();
  }

  standAlone(now: Now): void {
    this.#enter(now);
    this.#cluster.standAlone();
  }

  leave(now: Now): void {
    this.#enter(now);
    this.#cluster.leave();
    this.#advance(now);
  }

  stay(now: Now): void {
    this.#enter(now);
    this.#cluster.stay();
  }

  remove(node: string, isForced: boolean, now: Now): void {
    this.#enter(now);
    this.#cluster.remove(node, isForced, now);
    this.#advance(now);
  }

  rejoin(now: Now): void {
    this.#enter(now);
    this.engine.end();
    this.#cluster.rejoin(now);
    this.#liveness.tableChanged();
  }

  repair(now: Now): void {
    this.#enter(now);
    if (this.#contents.guard.repair()) return;
    const text = 'No member is connected. Connect one first: repair fetches corrupt records from members.';
    throw new HearsayError('RepairNeedsPeer', text);
  }

  // ---------------------------------------------------------------- tokens

  isRevoked(token: string): boolean {
    return this.#leaves.tokens.isRevoked(token);
  }

  revoke(token: string, now: Now): void {
    this.#enter(now);
    this.#writing.ensureActor();
    this.#leaves.tokens.revoke(token, (edit) => this.#writing.apply(edit), now.wallMs);
    this.#advance(now);
  }

  noteToken(token: TokenEntry, now: Now): void {
    // Tokens are made with the cluster key, which only members have.
    if (this.#core.role === 'leaf') return;
    this.#enter(now);
    this.#writing.ensureActor();
    this.#leaves.tokens.note(token, (edit) => this.#writing.apply(edit), now.wallMs);
  }

  tokens(): ListedToken[] {
    return this.#leaves.tokens.list();
  }

  // ---------------------------------------------------------------- inspection

  subject(now: Now): Subject {
    this.#enter(now);
    return this.#status.subject(now);
  }

  clearJournal(): void {
    this.#journal.clear();
  }

  status(now: Now): ReplicaStatus {
    return this.#status.status(now);
  }

  measures(): ReplicaMeasures {
    return this.#status.measures();
  }
}
