/**
 * Write rules on a member. docs/internals/decisions/0026-write-rules.md explains the design.
 *
 *     a leaf's records ─▶ gate.ts: whole batches ─▶ `evaluate` ──allowed──▶ joined
 *                                                      └──refused──▶ `revert`: values.ts, counters.ts; notices.ts
 *
 * A member without rules has this component too. It enforces quotas, and completes the corrections of other members.
 */
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import { readStored, unlessCorrupt } from '../../../../crdts/errors/corruption.ts';
import type { Read } from '../../../../crdts/deadlines/deadline.ts';
import { isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { isHidden } from '../../../../crdts/deadlines/hidden.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import { type Edit, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { nameAt, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { type Entry, namesOf, ofKind, type StoredRecord, type SentRecord } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import { resetCounter } from '../../../../crdts/types/counter.ts';
import type { Grant } from '../../cluster/grants.ts';
import { NOTICES } from '../../cluster/notices.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Link, PeerInfo } from '../../sync/link.ts';
import type { Gate, ReceiveHooks } from '../../sync/receiver.ts';
import { encodeClock } from '../../sync/wire-clock.ts';
import { deadlineWritesOf } from '../data/deadline-writes.ts';
import type { ShownRecords } from '../data/shown-records.ts';
import type { Links } from '../links/links.ts';
import { CounterCorrections } from './counters.ts';
import { BatchDeadlines, rewriteOf } from './deadlines.ts';
import { DocumentBarriers } from './document-barriers.ts';
import { LinkGate } from './gate.ts';
import type { HeldRecords } from './held-records.ts';
import { Inquiries } from './inquiries.ts';
import { DEPENDS_ON_REFUSED, HAS_EXPIRED } from './judge.ts';
import { isNote, isSameDot, Notes, type Write } from './notes.ts';
import { repeatedRemoval } from './late-removals.ts';
import { Notices } from './notices.ts';
import { bytesOf } from '../../inspect/record-bytes.ts';
import { Usage, withoutTrashMarks } from './quota.ts';
import {
  indexNotReady,
  overlaid,
  readerOf,
  READS_MAX,
  type RecordSource,
  type RuleIndexes,
  type PathEntries,
} from './reader.ts';
import {
  type AnyRule,
  type BatchRule,
  type Change,
  isCounter,
  type ProposedBatch,
  type Question,
  type Refusal,
  writesOf,
} from './rule.ts';
import { Restores } from './restores.ts';
import { Unsettled } from './unsettled.ts';
import { type AddAll, except, type PreJoinState, ValueCorrections } from './values.ts';
import { isTransferPath } from '../../../../crdts/stocks/stock-path.ts';
import { HappenedTakes } from '../../inspect/happened-takes.ts';
import { writesIn } from './stocks.ts';

/** Longer reasons are cut. */
const REASON_CHARACTERS_MAX = 500;

/** Restoring a value takes a note and an event, which cost as much as storing this many dots again. */
const REISSUE_DOTS = 64;

/** Reads for each changed record that a leaf does not pay for. They cost about as much as joining the record. */
const FREE_READS = 32;

/** One round discards rows, and the next their children. Each asks the rules about the whole batch. */
const DISCARD_ROUNDS_MAX = 2;

/** The writer does not get the error, which may contain secrets. */
const FAILED = 'A write rule failed. The log of the member has the error.';

const NO_DEADLINES = 'Under write rules, only a member, an admin or a Redis client may give a key a deadline.';

export interface RulesParts {
  readonly core: Core;
  readonly now: () => Now;
  readonly hash: (bytes: Uint8Array) => Uint8Array;
  readonly links: Pick<Links, 'parking' | 'to'>;
  readonly writing: { readonly apply: Write; readonly addAll: AddAll; ensureActor(): void };
  /** See `PendingRemovals.shown`. */
  readonly shown: (path: Path, row: StoredRecord) => readonly Entry[];
  /** Returns the records as users see them at that wall clock time. Unlike `shown`, it hides expired keys too. */
  readonly shownAt: (nowMs: number) => ShownRecords;
  /** Tells the consistency guard of a corrupt record. */
  readonly corrupt: (path: Path) => void;
}

/** The writer of a batch, and the state that the batch is judged against. See `evaluate`. */
interface Asking {
  readonly token: Grant | null;
  readonly leaf: string | undefined;
  readonly earlier: readonly Change[];
  readonly whole: readonly Change[];
  readonly nowMs: number;
}

export class Rules {
  /** The reads of all rules so far, without the free ones. */
  chargedReadCount = 0;
  /** Set when the space starts, if a rule names collections. */
  indexes: RuleIndexes | undefined;
  readonly inquiries: Inquiries;
  readonly happenedTakes: HappenedTakes;
  /** Null unless a rule needs them. */
  readonly restores: Restores | null;
  readonly #core: Core;
  readonly #parts: RulesParts;
  readonly #rules: readonly AnyRule[];
  readonly #records: RecordSource;
  readonly #notes: Notes;
  readonly #values: ValueCorrections;
  readonly #counters: CounterCorrections;
  readonly #notices: Notices;
  readonly #barriers: DocumentBarriers;
  readonly #usage: Usage;
  readonly #unsettled: Unsettled;
  /** One for each link that holds records. */
  readonly #holding = new Set<HeldRecords>();
  /** The corrupt records that were reported, until they change. A recovery closes all links, so each gets only one. */
  readonly #reported = new Set<Path>();
  /** The added dots of the changes that a rule has discarded. Each verdict has its own lists. */
  readonly #discarded = new WeakSet<Change['added']>();
  /** See `allowDeadline`. */
  readonly #allowedDeadlines = new WeakMap<Edit, readonly Path[]>();
  readonly #write: Write;
  #hasNotes: boolean | undefined;
  #isEvaluating = false;

  constructor(parts: RulesParts, rules: readonly AnyRule[] = []) {
    const { core, now, writing, shown } = parts;
    const write: Write = (edit, time) => {
      writing.ensureActor();
      writing.apply(edit, time);
    };
    const wallMs = (): number => now().wallMs;
    this.#core = core;
    this.#parts = parts;
    this.#rules = rules;
    this.#write = write;
    this.#records = {
      entries: (path) => shown(path, core.engine.read(path)),
      ledgerOf: (map) => core.ledgerOf(map),
      *scan(start, end, reverse) {
        for (const [path, row] of core.engine.records(start, end, reverse)) yield [path, shown(path, row)];
      },
    };
    this.#notes = new Notes(core.engine, write, wallMs);
    this.#values = new ValueCorrections(core.engine, this.#notes, write, (...values) => writing.addAll(...values));
    this.#counters = new CounterCorrections(core.engine, this.#notes, write);
    this.#notices = new Notices({
      engine: core.engine,
      write,
      wallMs,
      linksTo: (node) => parts.links.to(node),
      announce: (link, dots) =>
        link.send({ type: 'refusal', shard: core.engine.shard, dots: encodeClock(dots) }, core.batch()),
    });
    this.#barriers = new DocumentBarriers(core, write, wallMs);
    this.restores = rules.some((rule) => rule.needsRestores)
      ? new Restores({ engine: core.engine, write, wallMs, hash: parts.hash, records: () => this.#shownAt(wallMs()) })
      : null;
    this.happenedTakes = new HappenedTakes(core.engine, write, wallMs);
    this.#usage = new Usage(core.engine);
    this.#unsettled = new Unsettled(core, (node) => parts.links.to(node));
    this.inquiries = new Inquiries(core, now);
  }

  gate(link: Link, receiveHooks: ReceiveHooks): Gate {
    const { core, now, links } = this.#parts;
    const wake = (): void => links.parking?.wake(link);
    const shared = { holding: this.#holding, inquiries: this.inquiries, unsettled: this.#unsettled };
    return new LinkGate({ core, now, wake, evaluator: this, ...shared, link, receiveHooks });
  }

  /** Call for every change to a record. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    if (this.#reported.size > 0) this.#reported.delete(path);
    this.restores?.changed(path, before, after);
    if (path[0] !== SYSTEM) {
      this.#usage.changed(path, before.entries, after.entries);
      if (path.endsWith('\0c')) this.happenedTakes.changed(path, before.entries, after.entries);
    } else if (isNote(path)) this.#hasNotes = true;
    else if (path.startsWith(NOTICES)) this.#notices.changed(path, after);
  }

  /** Call after the peer's hello. */
  linkAccepted(link: Link): void {
    this.#notices.linkAccepted(link);
    this.#unsettled.linkAccepted(link);
  }

  sweep(now: Now): void {
    this.#notices.sweep();
    this.#unsettled.sweep();
    for (const held of this.#holding) held.sweep(now);
    if (this.#hasNotes === true) this.#notes.sweep();
  }

  /** Whether writes with this token must be judged. Undefined stands for the member's own program. */
  applyTo(token: Grant | null | undefined): token is Grant | null {
    return token !== undefined && (this.#rules.length > 0 || token?.quotaBytes !== undefined);
  }

  /** Whether any member has made a correction that a concurrent write could affect. */
  get hasNotes(): boolean {
    return (this.#hasNotes ??= !this.#notes.isEmpty);
  }

  // ---------------------------------------------------------------- judging

  /** True while a rule runs. Live values then read the replica itself, not their consistent view of it. */
  get isJudging(): boolean {
    return this.#isEvaluating;
  }

  /**
   * Returns null if the whole batch is allowed. `leaf` is the id of the node that sends it. The `earlier` changes count
   * as stored, and a refusal reverts `whole` (forwarded.ts). Throws `RecordDamaged`, and `indexNotReady`.
   */
  evaluate(
    changes: readonly Change[],
    token: Grant | null,
    leaf?: string,
    earlier: readonly Change[] = [],
    whole = changes,
    nowMs = this.#parts.now().wallMs,
  ): Refusal | null {
    try {
      const asking = { token, leaf, earlier, whole, nowMs };
      const refusal =
        this.#checkUndos(changes) ??
        this.#checkDeadlines(changes, token) ??
        (this.#rules.length === 0 ? null : this.#askUntilKept(changes, asking, changes === whole)) ??
        (token?.quotaBytes === undefined ? null : this.#checkQuota(changes.concat(earlier), token, token.quotaBytes)) ??
        this.#barriers.check(changes);
      // A refusal restores the old values, so none of them may be corrupt.
      for (const change of refusal === null ? [] : whole) readStored(change.path, () => writesOf(change, null, nowMs));
      return refusal;
    } catch (error) {
      if (isCorruptionError(error)) this.#report((error as HearsayError).facts['path']);
      throw error;
    }
  }

  /** The engine reports a row that it cannot decode, but does not look into payloads. */
  #report(path: unknown): void {
    if (typeof path !== 'string' || this.#reported.has(path) || !this.#core.engine.storedRecord(path)) return;
    this.#reported.add(path);
    this.#parts.corrupt(path);
  }

  /**
   * Whether an allowed batch must wait for the leaf's other events, like a refused one. A removal that finds nothing may
   * be aimed at a row that is still on its way here, and no rule per row has seen that row.
   */
  mayBeEarly(changes: readonly Change[]): boolean {
    const isBlind = ({ before, after }: Change): boolean => ofKind([...before, ...after], 'live').length === 0;
    return this.#rules.some((rule) => typeof rule !== 'function') && changes.some(isBlind);
  }

  /**
   * The rules have seen a discarded change in `reader.after`, and may have allowed others because of it. So they are asked
   * again without it. The changes of a batch that is not whole here are not those that are joined, and cannot be discarded.
   */
  #askUntilKept(submitted: readonly Change[], asking: Asking, isWhole: boolean): Refusal | null {
    for (let changes = submitted, round = 0; ; round++) {
      const mayDiscard = isWhole && asking.leaf !== undefined && round < DISCARD_ROUNDS_MAX;
      const refusal = this.#askRules(changes, asking, mayDiscard);
      if (refusal !== null || !changes.some((change) => this.isDiscarded(change))) return refusal;
      changes = changes.filter((change) => !this.isDiscarded(change));
    }
  }

  /** ⚑ refusal-closed: only `true` allows a write. */
  #askRules(
    submitted: readonly Change[],
    { token, leaf, earlier, whole, nowMs }: Asking,
    mayDiscard: boolean,
  ): Refusal | null {
    if (!submitted.some(isAsked)) return null;
    const settled = submitted.map((each) =>
      this.hasNotes && isCounter(each.path) ? this.#counters.settled(each) : each,
    );
    const deadlines = this.#deadlinesOf(whole, nowMs);
    const changes = deadlines?.forRules(settled) ?? settled;
    const first = changes.find(isAsked);
    if (first === undefined) return null;
    const records = this.#shownAt(nowMs);
    const stored =
      earlier.length === 0 ? records : overlaid(records, recordsAfter(deadlines?.forRules(earlier) ?? earlier));
    this.indexes?.prepare();
    const judging = { indexes: this.indexes, readCount: 0, awaitsIndex: false };
    const reader = readerOf(stored, () => recordsAfter(changes), nowMs, judging);
    const isOwn = (entry: Entry): boolean =>
      this.#core.identity.nodeOf((this.originalOf(entry) ?? entry).actor) === leaf;
    let { path } = first;
    const restoreOf = this.restores?.in(changes, token, reader);
    const [space, rules] = [this.#core.space?.name, this.#rules];
    const discard = mayDiscard ? this.#markDiscarded : undefined;
    const batch = { token, space, changes: changes.filter(isAsked), reader, isOwn, restoreOf, discard, rules };
    this.#isEvaluating = true;
    try {
      for (const question of this.#questionsOf(batch)) {
        ({ path } = question);
        const reason = unlessCorrupt(() => reasonIn(question.ask()));
        if (judging.awaitsIndex) throw indexNotReady();
        if (reason !== null) return { path, key: nameAt(path, 0), reason };
      }
      return null;
    } catch (error) {
      if (judging.awaitsIndex) throw indexNotReady();
      const key = nameAt(path, 0);
      // The fault is this member's, so the write must not be refused for it.
      if (isCorruptionError(error)) {
        this.#core.log('warn', 'a write rule read a corrupt record; the write waits for its repair', { key });
        throw error;
      }
      const reason = error instanceof Error ? (error.stack ?? error.message) : typeof error === 'string' ? error : '';
      this.#core.count('rules: failed');
      this.#core.log('error', 'a write rule failed; the write is refused', { key, reason });
      return { path, key, reason: FAILED };
    } finally {
      this.#isEvaluating = false;
      this.chargedReadCount += Math.max(0, Math.min(judging.readCount, READS_MAX) - FREE_READS * changes.length);
    }
  }

  /** Returns the records without those of expired keys. */
  #shownAt(nowMs: number): RecordSource {
    const shown = this.#parts.shownAt(nowMs);
    return {
      ...this.#records,
      entries: (path) => shown.entries(path),
      scan: (start, end, reverse) => shown.scan(start, end, reverse),
    };
  }

  /** Returns undefined if there are no rules, or if neither the store nor the batch has a deadline. */
  #deadlinesOf(changes: readonly Change[], nowMs: number): BatchDeadlines | undefined {
    if (this.#rules.length === 0) return undefined;
    const mayHaveDeadlines = this.#core.engine.mayHaveDeadlines || changes.some(({ path }) => isDeadlinePath(path));
    return mayHaveDeadlines ? new BatchDeadlines(changes, this.#parts.shownAt(nowMs), nowMs) : undefined;
  }

  /** Returns up to `limit` edits that remove the expired values which the batch would bring back. Throws `RecordDamaged`. */
  revivalsBy(changes: readonly Change[], limit: number, nowMs = this.#parts.now().wallMs): Edit[] {
    const deadlines = this.#deadlinesOf(changes, nowMs);
    if (deadlines === undefined) return [];
    const removals: Edit[] = [];
    for (const removal of deadlines.revivals()) if (removals.push(removal) === limit) break;
    this.chargedReadCount += Math.max(0, Math.min(deadlines.readCount, READS_MAX) - FREE_READS * changes.length);
    return removals;
  }

  /** Applies edits from `revivalsBy`. */
  preventRevivals(removals: readonly Edit[]): void {
    for (const removal of removals) this.#write(removal);
  }

  readonly #markDiscarded = (changes: readonly Change[]): void => {
    for (const { added } of changes) this.#discarded.add(added);
  };

  /** See `ProposedBatch.discard`. */
  isDiscarded({ added }: Change): boolean {
    return this.#discarded.has(added);
  }

  /** Call once the changes are joined. These are ordinary deletes, so the leaf takes them for those of another user. */
  discard(changes: readonly Change[]): void {
    for (const { path, before, added } of changes) {
      // This flag has replaced that of an edit, by which a leaf finds what it must hand back.
      if (path.endsWith(EDITED_SUFFIX) && ofKind(before, 'live').length > 0) continue;
      this.#write(isCounter(path) ? resetCounter(path) : replaceChunks(path, namesOf(added)));
    }
  }

  /** The rules per record come first, so a rule for the batch sees only records that they allow. */
  *#questionsOf(batch: ProposedBatch): Generator<Question> {
    const { reader } = batch;
    const perRecord = this.#rules.filter((rule) => typeof rule === 'function');
    for (const [path, write] of perRecord.length === 0 ? [] : writesIn(batch))
      for (const rule of perRecord) yield { path, ask: () => rule(write, reader) };
    for (const rule of this.#rules) if (typeof rule !== 'function') yield* questionsFrom(rule, batch);
  }

  /** A leaf that sends records instead of batches cannot mark the undo of a refused write (upload/dependencies.ts). */
  #checkUndos(changes: readonly Change[]): Refusal | null {
    const path = this.hasNotes ? changes.find((change) => this.#counters.cancelsRefused(change))?.path : undefined;
    return path === undefined ? null : { path, key: nameAt(path, 0), reason: DEPENDS_ON_REFUSED };
  }

  /** A deadline makes the members delete the key, so it would get around each rule that protects a part of that key. */
  #checkDeadlines(changes: readonly Change[], token: Grant | null): Refusal | null {
    if (this.#rules.length === 0 || token?.mode === 'admin') return null;
    const setsDeadline = ({ path, added, isAllowed }: Change): boolean =>
      isDeadlinePath(path) && !isAllowed && ofKind(added, 'live').length > 0;
    const path = changes.find(setsDeadline)?.path;
    return path === undefined ? null : { path, key: nameAt(path, 0), reason: NO_DEADLINES };
  }

  /**
   * Makes `check` accept this edit of a deadline. The caller has judged it as a delete of its key. The records at `affected` end at
   * another time because of it, so `check` asks the rules about them as if they were written again.
   */
  allowDeadline(edit: Edit, affected: readonly Path[]): void {
    this.#allowedDeadlines.set(edit, affected);
  }

  /** A batch that does not grow is always allowed, so that a user can make room. */
  #checkQuota(changes: readonly Change[], token: Grant, quota: number): Refusal | null {
    let growth = 0;
    for (const { path, before, after } of withoutTrashMarks(changes.filter(isAsked), this.#records))
      growth += bytesOf(path, after) - bytesOf(path, before);
    if (growth <= 0 || this.#usage.of(token, quota) + growth <= quota) return null;
    const [{ path }] = changes as [Change];
    return { path, key: nameAt(path, 0), reason: `The quota of ${quota} bytes would be exceeded. Delete some data.` };
  }

  /** Judges edits that this member is about to apply for a client. Throws `WriteRefused`, and like `evaluate`. */
  check(edits: readonly Edit[], token: Grant | null | undefined, read: Read, nowMs: number): void {
    if (!this.applyTo(token)) return;
    const changes = this.#changesOf([...this.#editsBefore(edits, nowMs), ...edits], read, nowMs);
    // A client writes to the key as it is now. So unlike a leaf, it has no reason to leave expired values.
    const [revival] = this.revivalsBy(changes, 1, nowMs);
    const refusal =
      revival === undefined
        ? this.evaluate(changes, token, undefined, [], changes, nowMs)
        : { key: nameAt(revival.path, 0), reason: HAS_EXPIRED };
    if (refusal === null) return;
    const { key, reason } = refusal;
    this.#core.count('rules: refused');
    throw new HearsayError('WriteRefused', `The write to ${JSON.stringify(key)} was refused: ${reason}`, {
      key,
      reason,
    });
  }

  /** Returns what the replica applies before the edits. It resets an expired counter, and removes the deadline of an empty key. */
  #editsBefore(edits: readonly Edit[], nowMs: number): Edit[] {
    const { engine } = this.#core;
    if (!engine.mayHaveDeadlines) return [];
    const before = deadlineWritesOf(edits, { engine, isLeaf: false, nowMs }).flatMap((key) => key.before());
    for (const edit of before) if (isDeadlinePath(edit.path)) this.allowDeadline(edit, []);
    return before;
  }

  /** Returns what the edits would do, with one change for each record. */
  #changesOf(edits: readonly Edit[], read: Read, nowMs: number): Change[] {
    const { engine } = this.#core;
    const actor = engine.actor ?? ('\0'.repeat(8) as Actor);
    let n = engine.clock.max(actor);
    const changes = new Map<Path, Change>();
    for (const edit of edits) {
      const { path, decide } = edit;
      if (path[0] === SYSTEM) continue;
      const earlier = changes.get(path);
      const seen = earlier?.after ?? read(path);
      const decision = decide(seen, { actor, n: ++n });
      if (decision === null) continue;
      const { keep, ...rest } = decision;
      const entry = { actor, n, time: Number.MAX_SAFE_INTEGER, ...rest };
      const change = { path, before: earlier?.before ?? seen, after: [...keep, entry], added: [entry] };
      changes.set(path, this.#allowedDeadlines.has(edit) ? { ...change, isAllowed: true } : change);
    }
    for (const path of edits.flatMap((edit) => this.#allowedDeadlines.get(edit) ?? [])) {
      const rewrite = changes.has(path) ? undefined : rewriteOf(path, read(path), nowMs);
      if (rewrite !== undefined) changes.set(path, rewrite);
    }
    return [...changes.values()];
  }

  // ---------------------------------------------------------------- correcting

  /** False while too many notices are on their way to the link's leaf. */
  mayRefuse(link: Link): boolean {
    return this.#notices.hasRoom(link);
  }

  /**
   * ⚑ refusal-unseen: the refused dots enter the clock as already replaced, in the same step as the events that replace
   * them. Their payloads are never stored, except the totals of a counter.
   */
  revert(changes: readonly Change[], refusal: Refusal, link: Link): void {
    const { engine } = this.#core;
    this.#parts.writing.ensureActor();
    this.#core.count('rules: refused');
    for (const { path, before, after, added } of changes) {
      const removed = except(ofKind(before, 'live'), after);
      if (!isCounter(path)) link.rewrites?.charge(path, REISSUE_DOTS * removed.length);
      const refused = dotOf(ofKind(added, 'ghost').at(-1));
      if (isCounter(path)) {
        const hadExpired = this.#isExpired(path);
        const entries = ofKind(after, 'live');
        engine.receive([{ path, entries, causalContext: null }], clockOf(removed), new Clock());
        this.#counters.revert(path, before, added, refused);
        // The refused addition stays in its chain. Its timestamp must not bring the expired amount back.
        if (hadExpired && !this.#isExpired(path)) this.#write(resetCounter(path));
      } else this.#values.revert(path, removed, refused, dotOf(added.at(-1)));
    }
    engine.complete(clockOf(changes.flatMap(({ added }) => added)));
    const token = link.rights?.grant ?? null;
    const leaf = link.info as PeerInfo;
    if (refusal.isForeign) return;
    this.#barriers.refused(leaf.node, changes);
    this.#notices.add(leaf, changes, refusal, token);
    const { key, reason } = refusal;
    this.#core.log('debug', 'a write was refused', { node: link.info?.node, token: token?.id, key, reason });
  }

  /** Whether the stored record has ended with its key. */
  #isExpired(path: Path): boolean {
    return isHidden(this.#parts.shownAt(this.#parts.now().wallMs).entries(path));
  }

  /** Call after a record was joined. */
  follow(preJoinState: PreJoinState): void {
    const { path, added, held, writerOf } = preJoinState;
    const before = this.#lastEvent;
    if (!isCounter(path)) this.#values.follow(preJoinState);
    else if (added.some(({ kind }) => kind === 'ghost')) this.#counters.settle(path);
    const last = this.#lastEvent;
    if (last === null || isSameDot(last, before)) return;
    // The writer may hold the reissue beside its own write. It is not in sync until the removal has arrived.
    for (const writer of new Set([...added, ...(isCounter(path) ? [] : held)].map(writerOf)))
      for (const link of this.#parts.links.to(writer ?? '')) if (link.wants(path)) this.#notices.announce(link, [last]);
  }

  /** Call after a link's records were joined or refused. */
  repeatRemovals(link: Link, records: readonly SentRecord[]): void {
    if (link.info?.role !== 'leaf') return;
    const { node } = link.info;
    const edits = records.flatMap((record) => repeatedRemoval(this.#core, node, record) ?? []);
    for (const edit of edits) {
      this.#parts.writing.ensureActor();
      this.#parts.writing.apply(edit);
      this.#notices.announce(link, [this.#lastEvent as Dot]);
    }
  }

  get #lastEvent(): Dot | null {
    const { actor, clock } = this.#core.engine;
    return actor === null ? null : { actor, n: clock.max(actor) };
  }

  /** ⚑ refusal-follows: returns the change without the reissues that `follow` will remove. The rules must see them go. */
  followed(change: Change, preJoinState: PreJoinState): Change {
    if (isCounter(change.path)) return change;
    return { ...change, after: except(change.after, this.#values.outdatedAmong(change.after, preJoinState)) };
  }

  /** Call after notes have arrived. The records that they describe may have arrived earlier. */
  noted(notes: readonly Path[]): void {
    for (const path of new Set(notes.map((note) => this.#notes.subjectOf(note))))
      if (path !== undefined) (isCounter(path) ? this.#counters : this.#values).settle(path);
  }

  originalOf(entry: Entry): Dot | undefined {
    return this.#notes.reissueAt(entry)?.original;
  }
}

/** Moving a share changes no amount, and a refusal would strand it on the device. */
const isAsked = ({ path, isAllowed }: Change): boolean => !isAllowed && !isTransferPath(path);

const recordsAfter = (changes: readonly Change[]): PathEntries[] => changes.map(({ path, after }) => [path, after]);

const dotOf = (entry: Entry | undefined): Dot | null =>
  entry === undefined ? null : { actor: entry.actor, n: entry.n };

/** A rule also reads records between its questions, and may not pass on the error for a corrupt one. */
function* questionsFrom(rule: BatchRule, batch: ProposedBatch): Generator<Question> {
  const questions = unlessCorrupt(() => rule.judgeBatch(batch)[Symbol.iterator]());
  for (;;) {
    const next = unlessCorrupt(() => questions.next());
    if (next.done === true) return;
    yield next.value;
  }
}

/** Returns null if the answer of a rule allows the write. Throws if it is no valid answer. */
function reasonIn(answer: unknown): string | null {
  if (answer === true) return null;
  if (answer === false || answer === '') return 'A write rule does not allow this.';
  if (typeof answer === 'string') return answer.slice(0, REASON_CHARACTERS_MAX).replace(/\p{Cs}/gu, '?');
  const { then } = Object(answer) as { then?: unknown };
  if (typeof then !== 'function') throw new TypeError('A rule must return true, false or a reason as text.');
  then.call(answer, null, () => {});
  throw new TypeError('A rule must be synchronous, but it returned a promise.');
}
