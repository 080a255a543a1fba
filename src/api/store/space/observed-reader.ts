/**
 * Answers what src/app asks about a replica (src/api/access/replica.ts). A follower tab's mirror has no identity and no
 * pending removals in memory, so those are read from the stored keys.
 */
import { Clock, type DotQueue, type Dots } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { type StoredRecord, type Entry } from '../../../../crdts/records/record.ts';
import type { RowRecords } from '../../../../crdts/rows/row-access.ts';
import { savedIdentity, UNSYNCED_KEY } from '../../../core/cluster/identity.ts';
import { NODES, pathOfNode, recordOf } from '../../../core/cluster/node-record.ts';
import { PendingRemovals } from '../../../core/replica/data/pending-removals.ts';
import { isEvictionPending } from '../../../core/replica/leaves/saved-holding.ts';
import { lostEditsAt, unclaimedAmongLeftovers } from '../../../core/replica/outcomes/lost-rows.ts';
import type { IndexStorage, ReplicaReader, StoreClock } from '../../access/replica.ts';
import type { Observed } from './context.ts';
import { unsentIn } from './withheld-items.ts';
import type { UnclaimedEdit } from '../../../../crdts/rows/leftovers.ts';

export class ObservedReader implements ReplicaReader {
  /** A mirror has a new engine after each frame, so that is never kept. */
  readonly observed: Observed;
  readonly isMirror: boolean;

  constructor(observed: Observed) {
    this.observed = observed;
    this.isMirror = observed.isMirror === true;
  }

  get clock(): StoreClock {
    return this.observed.engine.clock;
  }

  get causalContext(): StoreClock {
    return this.observed.engine.causalContext;
  }

  get hasCausalContext(): boolean {
    return this.observed.engine.hasCausalContext;
  }

  get isWidened(): boolean {
    return this.observed.engine.isWidened;
  }

  get isDirty(): boolean {
    return this.observed.isDirty === true;
  }

  get isDoubtful(): boolean {
    return this.observed.isDoubtful === true;
  }

  get isInRule(): boolean {
    return this.observed.rules?.runner.isRunning === true;
  }

  get isUnsynced(): boolean {
    return this.observed.engine.store.get(UNSYNCED_KEY) !== undefined;
  }

  get interests(): readonly string[] | null {
    return this.observed.interests ?? null;
  }

  get isEvicting(): boolean {
    return isEvictionPending(this.observed.engine);
  }

  isAwaited(path: Path): boolean {
    return this.observed.engine.isAwaited(path);
  }

  read(path: Path): StoredRecord {
    return this.observed.engine.read(path);
  }

  records(start: Path, end: Path): Iterable<readonly [Path, StoredRecord]> {
    return this.observed.engine.records(start, end);
  }

  *paths(start: Path, end: Path): Generator<Path> {
    for (const [path] of this.observed.engine.storedRows(start, end)) yield path;
  }

  rowAt(map: Path): RowRecords | undefined {
    return this.observed.engine.wholeRows?.rowAt(map);
  }

  uncovered(path: Path, record: Pick<StoredRecord, 'entries' | 'summary'>): readonly Entry[] {
    return this.observed.engine.marks.coverAt(path)?.show(path, record.entries) ?? record.summary ?? record.entries;
  }

  markedKeys(prefix: Path): Iterable<Path> {
    return this.observed.engine.marks.keysUnder(prefix);
  }

  markedBy(id: string): Iterable<Path> {
    return this.observed.engine.marks.childrenOf(id);
  }

  get mayHaveDeadlines(): boolean {
    return this.observed.engine.mayHaveDeadlines;
  }

  expired(nowMs: number, limit: number, afterMs: number): Path[] {
    return this.observed.engine.expired(nowMs, limit, afterMs);
  }

  removedPrefixes(): Path[] {
    const removals = this.observed.removals?.notes ?? new PendingRemovals(this.observed.engine);
    return removals.all.map(({ prefix }) => prefix);
  }

  walk(remaining: DotQueue, limit: number): ReturnType<ReplicaReader['walk']> {
    return this.observed.engine.walk(remaining, limit);
  }

  get node(): string | undefined {
    return savedIdentity(this.observed.engine.store)?.node;
  }

  get actor(): Actor | undefined {
    return this.observed.engine.actor ?? undefined;
  }

  isOwnActor(actor: Actor): boolean {
    return this.observed.history?.runs.has(actor) === true;
  }

  isMember(actor: Actor): boolean {
    return [...this.observed.engine.storedRows(NODES, endOfPrefix(NODES))].some(([path, stored]) => {
      const record = recordOf(path.slice(NODES.length), stored);
      return record?.entry.role === 'member' && record.runs.some((run) => run.actor === actor);
    });
  }

  ownEvents(): Dots {
    const { engine } = this.observed;
    const node = this.node ?? '';
    const own = new Clock();
    for (const { actor } of recordOf(node, engine.storedRecord(pathOfNode(node)))?.runs ?? [])
      if (engine.clock.max(actor) > 0) own.add(actor, 1, engine.clock.max(actor));
    return own;
  }

  unsentEvents(): Dots {
    return unsentIn(this.observed.engine.store) ?? new Clock();
  }

  openEvents(): Dots {
    const open = new Clock();
    const first = this.observed.firstOpenEvent?.();
    const last = first === undefined ? 0 : this.observed.engine.clock.max(first.actor);
    if (first !== undefined && first.n <= last) open.add(first.actor, first.n, last);
    return open;
  }

  unclaimedEdits(map: Path): UnclaimedEdit[] {
    return unclaimedAmongLeftovers(this.observed, map);
  }

  hasUnlistedEdits(map: Path): boolean {
    return lostEditsAt(this.observed.engine.store, map)?.some(({ isListed }) => !isListed) === true;
  }

  get indexes(): IndexStorage {
    return this.observed.indexSets;
  }
}
