/**
 * The replica: one store, its clock and its peers. It is synchronous and does no I/O. contract.ts describes how the
 * platform drives it: inputs go in, and effects and batches come out.
 *
 * This file has only the entry points. Each one records the time, calls the responsible component, and usually lets
 * the replica advance.
 *
 *     components.ts       creates the components and wires them together
 *     dispatch.ts         takes a message to its handler
 *     events.ts           passes changed records, learned dots and link states on
 *     invariants.ts       what must hold between two inputs
 *     progress.ts         sends what is ready, and runs the timers
 *     role.ts             what differs between a member and a leaf
 *     node-operations.ts  membership and tokens, which concern the node rather than one space
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Grant, permits, prefixesOf, type Proven } from '../cluster/grants.ts';
import type { Identity } from '../cluster/identity.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import { holdsAll, type Prefixes } from '../cluster/prefixes.ts';
import { eraseJournal, journalMapsIn } from '../inspect/journal-keys.ts';
import type { Subject } from '../inspect/subject.ts';
import type { Effect, LinkId, Now, PathRange, PresenceUpdate, RemovalId, RequestId } from '../protocol/terms.ts';
import type { Level } from '../quorum/levels.ts';
import type { ClockBases } from '../sync/clocks/clock-bases.ts';
import type { Holders } from '../sync/holders.ts';
import { Link } from '../sync/link.ts';
import { SyncMark } from '../sync/sync-mark.ts';
import type { History } from '../sync/upload/history.ts';
import { Components } from './components.ts';
import type { ReplicaCore, ReplicaMeasures, ReplicaOptions, ReplicaStatus } from './contract.ts';
import { dispatch } from './dispatch.ts';
import { type ChangeListener, Events } from './events.ts';
import type { Expected } from './links/hello-exchange.ts';
import type { Horizon } from './members/horizon.ts';
import type { IndexSets } from './data/index-sets.ts';
import { NodeOperations } from './members/node-operations.ts';
import type { AuthorWait } from '../sync/author-wait.ts';
import type { Outcomes } from './outcomes/outcomes.ts';
import { Progress } from './progress.ts';
import type { RefusalInbox } from './outcomes/refusal-inbox.ts';
import type { Recovery } from './recovery/recovery.ts';
import type { Returns } from './recovery/returns.ts';
import type { Removals } from './data/removals.ts';
import type { TrashNotes } from './trash/trash-notes.ts';
import type { Duplicates } from './retries/duplicates.ts';
import type { Rules } from './rules/rules.ts';
import { holdersOf, seenHere, sessionClock } from './members/seen.ts';
import type { SpaceHooks } from './space-hooks.ts';
import type { WallClock } from './checks/wall-clock.ts';
import type { WriterIds } from './leaves/writer-ids.ts';
import type { ShareManager } from './stock/share-manager.ts';
import { PATHS_END } from '../../../crdts/engine/key-layout.ts';
import type { Purger } from './trash/purger.ts';

export class Replica implements ReplicaCore {
  readonly admin: NodeOperations;
  readonly bases: ClockBases;
  readonly engine: Engine;
  readonly holders: Holders;
  readonly identity: Identity;
  readonly indexSets: IndexSets;
  /** They are called during each change to a record, and must neither read nor write. */
  readonly changeListeners: Set<ChangeListener>;
  readonly removals: Removals;
  readonly rules: Rules | undefined;
  readonly refusals: RefusalInbox;
  readonly outcomes: Outcomes | undefined;
  readonly authorWait: AuthorWait | undefined;
  readonly history: History | null;
  /** Undefined on a leaf. */
  readonly recovery: Recovery | undefined;
  /** Undefined on a member. */
  readonly returns: Returns | undefined;
  readonly stocks: ShareManager;
  readonly duplicates: Duplicates | undefined;
  /** Undefined on a leaf. */
  readonly horizon: Horizon | undefined;
  /** Undefined on a leaf. */
  readonly trashNotes: TrashNotes | undefined;
  readonly purger: Purger | undefined;
  /** Undefined in the default space. */
  readonly space: SpaceHooks | undefined;
  readonly spaceName: string | undefined;
  readonly wallClock: WallClock | null;
  readonly writerIds: WriterIds | null;
  readonly #parts: Components;
  readonly #progress: Progress;
  #isClosed = false;

  constructor(options: ReplicaOptions) {
    const parts = (this.#parts = new Components(options, (components) => new Events(components)));
    const progress = (this.#progress = new Progress(parts));
    this.admin = new NodeOperations(parts, progress);
    this.bases = parts.bases;
    this.engine = parts.engine;
    this.holders = parts.holders;
    this.identity = parts.identity;
    this.indexSets = parts.indexSets;
    this.changeListeners = parts.changeListeners;
    this.removals = parts.removals;
    this.rules = parts.roleHooks.rules;
    this.refusals = parts.roleHooks.refusals;
    this.outcomes = parts.roleHooks.outcomes;
    this.authorWait = parts.core.authorWait();
    this.history = parts.history;
    this.recovery = parts.roleHooks.recovery;
    this.returns = parts.roleHooks.returns;
    this.stocks = parts.stocks;
    this.duplicates = parts.roleHooks.duplicates;
    this.horizon = parts.roleHooks.horizon;
    this.trashNotes = parts.roleHooks.trashNotes;
    this.purger = parts.roleHooks.purger;
    this.wallClock = parts.roleHooks.wallClock;
    this.writerIds = parts.roleHooks.writerIds;
    this.spaceName = options.space?.name;
    this.space = parts.space = options.space?.hooksOf({
      core: parts.core,
      contents: parts.contents,
      leaves: parts.leaves,
      links: parts.links,
      recovery: parts.roleHooks.recovery,
      removals: parts.removals,
      requests: parts.requests,
      stocks: parts.stocks,
      duplicates: this.duplicates,
      purger: this.purger,
      horizon: parts.roleHooks.horizon,
      tombstones: parts.tombstones,
      hangUp: parts.hangUp,
      touched: parts.touched,
      tableChanged: () => parts.events.tableChanged(),
      run: (now, work) => progress.run(now, work),
    });
    if (options.role === 'leaf') this.#regrant(options.grant, options.interests);
  }

  /** Completes the index of marks (crdts/deletes/mark-index.ts), which reads all records once. The first batch does so too. */
  indexMarks(): void {
    const { marks } = this.engine;
    // The indexes of 0.6.0 have entries for deleted rows.
    if (!marks.isComplete && marks.complete(this.engine.storedRows('', PATHS_END))) this.indexSets.drop();
  }

  /** Only for invariants.ts. That file is not imported here, so that a node and a web page do not load it. */
  get components(): Components {
    return this.#parts;
  }

  // ---------------------------------------------------------------- ReplicaInput

  write(edits: readonly Edit[], now: Now, trace?: Uint8Array, client?: string): Dot[] {
    const parts = this.#parts.enter(now);
    const dots = parts.writeWithDeadlines(edits, now);
    parts.roleHooks.written?.(dots, trace, client);
    return dots;
  }

  get skippedCount(): number {
    return this.#parts.writing.skippedCount;
  }

  removeUnder(prefix: Path, now: Now, user?: string): RemovalId {
    this.#parts.enter(now).reach.check([prefix]);
    return this.removals.begin(prefix, user);
  }

  share(update: PresenceUpdate, now: Now): void {
    this.#parts.enter(now).presence.share(update, now);
  }

  withStocks(now: Now, work: () => void): void {
    this.#progress.run(now, work);
  }

  checkWritable(path: Path): void {
    this.#parts.reach.check([path]);
  }

  connect(id: LinkId, now: Now, isDialer = false, proven: Proven | null = null, expected?: Expected): void {
    const { batches, events, linkParts, links, helloExchange, roleHooks } = this.#parts.enter(now);
    const link = new Link(linkParts, id, proven, now.monoMs);
    const peer = roleHooks.newPeer(link, events.receiveHooks, now.monoMs);
    links.add(peer);
    if (isDialer || !roleHooks.founding?.holds(peer)) helloExchange.opened(link, isDialer, now, expected);
    link.pump(batches.durable, now.monoMs);
  }

  receive(id: LinkId, bytes: Uint8Array, now: Now): boolean {
    const parts = this.#parts.enter(now);
    const peer = parts.links.get(id);
    if (peer === undefined) return true;
    if (!parts.roleHooks.founding?.keeps(peer, bytes, now) && !dispatch(parts, peer, bytes, now)) return false;
    // Visiting every link after each leaf's message would take quadratic time.
    this.#progress.advance(now, parts.links.usesSharedTimer && peer.link.info?.role !== 'member' ? peer : undefined);
    return true;
  }

  receiving(id: LinkId, now: Now): void {
    const { core, heartbeats, links, liveness } = this.#parts;
    const peer = links.get(id);
    if (peer === undefined) return;
    peer.link.recordActivity(0, now.monoMs);
    // The peer's heartbeats are stuck behind this message, so it cannot ask for an answer.
    peer.link.heartbeat.keepActive(now.monoMs + core.pace.silenceMs);
    heartbeats.advance(peer, now.monoMs);
    liveness.recordActivity(peer.link, now);
  }

  disconnect(id: LinkId, now: Now): void {
    const { events, links } = this.#parts.enter(now);
    const peer = links.get(id);
    if (peer !== undefined) events.closed(peer.link);
  }

  tick(now: Now): void {
    if (this.#isClosed) return;
    this.#parts.enter(now);
    this.#progress.tick(now);
  }

  close(now: Now): void {
    const { hangUp, links, roleHooks } = this.#parts.enter(now);
    roleHooks.closing();
    this.#progress.advance(now);
    this.#isClosed = true;
    for (const link of [...links.all.values()]) hangUp(link, 'Closing', 'This node is shutting down.');
    // Messages wait until the open batch is durable. So this write comes last, or it would hold back the last ones.
    this.horizon?.save();
  }

  // ---------------------------------------------------------------- ReplicaOutput

  takeEffects(): Effect[] {
    const { effects } = this.#parts;
    return effects.length === 0 ? [] : effects.splice(0);
  }

  get isDirty(): boolean {
    return this.#parts.batches.isDirty;
  }

  /** Returns the first event of this replica that is, or would be, in the open batch. Undefined if this run has no actor yet. */
  firstOpenEvent(): Dot | undefined {
    const { actor } = this.engine;
    return actor === null ? undefined : { actor, n: this.#parts.writing.closedUpTo + 1 };
  }

  closeBatch(now: Now): number {
    const { batches, contents, roleHooks } = this.#parts.enter(now);
    this.indexMarks();
    roleHooks.purger?.committing();
    roleHooks.makeBase(now);
    this.#progress.advance(now);
    this.engine.closeBatch();
    this.bases.save();
    contents.save();
    this.indexSets.save();
    this.history?.confirmed.save();
    this.identity.nodes().save();
    const { actor, clock } = this.engine;
    if (actor !== null) this.#parts.writing.closedUpTo = clock.max(actor);
    return batches.closeBatch();
  }

  takeChanged(): Path[] | null {
    return this.#parts.batches.changedPaths;
  }

  durable(batch: number, now: Now): void {
    const { batches } = this.#parts.enter(now);
    batches.durable = Math.max(batches.durable, batch);
    this.#progress.advance(now);
  }

  nextTickMs(): number {
    return this.#isClosed ? Number.POSITIVE_INFINITY : this.#progress.nextMs();
  }

  // ---------------------------------------------------------------- ReplicaQuorums

  awaitCopies(dots: readonly Dot[] | Clock, copies: Level, deadlineMs: number, now: Now, isSloppy = false): RequestId {
    const { batches, core, requests } = this.#parts.enter(now);
    const request = requests.write(dots, copies, deadlineMs, batches.durable, isSloppy);
    if (core.role === 'leaf') this.#progress.advance(now);
    return request;
  }

  read(range: PathRange, copies: Level, deadlineMs: number, now: Now): RequestId {
    const { batches, requests } = this.#parts.enter(now);
    const request = requests.read(range, copies, deadlineMs, now, batches.durable);
    this.#progress.advance(now);
    return request;
  }

  awaitClock(clock: Clock, isWhole: boolean, deadlineMs: number, now: Now): RequestId {
    const { batches, core, heartbeats, links, requests } = this.#parts.enter(now);
    const request = requests.clock(clock, isWhole, deadlineMs, now, batches.durable);
    if (core.role === 'leaf' && requests.size > 0) for (const link of links.members) heartbeats.askForClock(link);
    this.#progress.advance(now);
    return request;
  }

  cancel(request: RequestId): void {
    this.#parts.requests.cancel(request);
  }

  get isCounted(): boolean {
    return this.holders.copies() !== null;
  }

  memberLinkCount(): number {
    return this.#parts.core.memberLinks.size;
  }

  memberIds(): ReadonlySet<string> {
    return this.holders.listed();
  }

  holdersOf(dots: readonly Dot[]): string[] {
    return holdersOf(this.#parts.core, dots);
  }

  // ---------------------------------------------------------------- ReplicaSessions

  get isOneOfAll(): boolean {
    return this.holders.isOneOfAll();
  }

  nameClock(now: Now): void {
    this.#parts.enter(now).roleHooks.makeBase(now);
  }

  sessionClock(): Clock {
    return sessionClock(this.#parts.core, this.#parts.tombstones);
  }

  seenHere(): Clock {
    return seenHere(this.#parts.core, this.#parts.tombstones);
  }

  markSync(): SyncMark {
    const { batches, core, removals, replicationBacklog } = this.#parts;
    return new SyncMark(
      core,
      replicationBacklog,
      () => batches.durable,
      removals.notes.watch(),
      this.outcomes?.unlisted,
    );
  }

  /** See `ReplicationBacklog.markLastWrites`. */
  markLastWrites(): () => number {
    return this.#parts.replicationBacklog.markLastWrites();
  }

  poll(about: 'clocks' | 'suspects'): () => boolean {
    return this.#parts.roleHooks.quietLinks?.poll(about) ?? (() => true);
  }

  // ---------------------------------------------------------------- LeafControls

  get interests(): Prefixes {
    return this.#parts.holding.wanted;
  }

  get isLettingGo(): boolean {
    return this.#parts.holding.isUnsettled;
  }

  hold(prefixes: readonly string[], now: Now): void {
    const { holding, reach } = this.#parts.enter(now);
    reach.checkHold(prefixes);
    holding.hold(prefixes);
    this.#progress.advance(now);
  }

  regrant(grant: Grant, now: Now): void {
    this.#parts.enter(now);
    this.#regrant(grant);
    this.#progress.advance(now);
  }

  #regrant(grant: Grant | undefined, interests?: readonly string[]): void {
    const { holding, removals } = this.#parts;
    // If the new grant forbids a running bulk removal, finish that now. Its deletes must exist as events before they
    // can be withheld.
    while (grant !== undefined && removals.notes.all.some(({ prefix }) => !permits(grant, prefix))) removals.advance();
    // The journal has copies of values, which must not outlast the right to read them.
    if (!holdsAll(prefixesOf(grant), this.identity.interests)) this.clearJournal();
    holding.regrant(grant, interests);
  }

  setAway(isAway: boolean, now: Now): void {
    this.#parts.enter(now).roleHooks.setAway(isAway);
    this.#progress.advance(now);
  }

  // ---------------------------------------------------------------- ReplicaReports

  get node(): string {
    return this.identity.node;
  }

  get cluster(): string | null {
    return this.identity.cluster;
  }

  get isRemoved(): boolean {
    return this.identity.isRemoved;
  }

  get isLone(): boolean {
    return this.identity.isLone;
  }

  get caughtUpMs(): number | null {
    return this.#parts.holding.caughtUpMs;
  }

  get hasMember(): boolean {
    return [...this.#parts.links.members].some((link) => link.isReady);
  }

  members(): MemberEntry[] {
    return this.#parts.status.members();
  }

  freshness(now: Now): ReplicaStatus['freshness'] {
    return this.#parts.status.freshness(now);
  }

  status(now: Now): ReplicaStatus {
    return this.#parts.status.status(now);
  }

  measures(): ReplicaMeasures {
    return this.#parts.status.measures();
  }

  subject(now: Now): Subject {
    return this.#parts.enter(now).status.subject(now);
  }

  // ---------------------------------------------------------------- ReplicaRepair

  get isDoubtful(): boolean {
    return this.#parts.contents.isDoubtful;
  }

  repair(now: Now): void {
    if (this.#parts.enter(now).contents.guard.repair()) return;
    const text = 'No member is connected. Connect one first: repair fetches corrupt records from members.';
    throw new HearsayError('RepairNeedsPeer', text);
  }

  clearJournal(): void {
    const { engine, roleHooks } = this.#parts;
    if (roleHooks.journal === null) eraseJournal(journalMapsIn(engine.store));
    else roleHooks.journal.clear();
  }

  deleteLocal(key: string): void {
    this.engine.store.delete(key);
  }
}
