/**
 * One space on one device in `testApp`: the user's work in it, and the app's state while it is open.
 *
 * The *ledger* lists every batch that was written in the space (ledger.ts). laws.ts lists the laws by number. An id
 * such as F133 names an entry of docs/reference/KNOWN-FAULTS.md.
 *
 * A `tab` is a process of the app (scheduler.ts). For a leaf in Node it is the only one, and has no `globals`.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { keyRange, parsePath } from '../../../crdts/encoding/path.ts';
import { ofKind } from '../../../crdts/records/record.ts';
import { refusedWrites } from '../../app/accounts/refused.ts';
import { withheldWrites } from '../../app/accounts/withheld.ts';
import { collection } from '../../app/collections/collection.ts';
import { sourceOf } from '../../app/live/source.ts';
import type { Receipt } from '../../runtime/node/write.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { checkDelete } from './deleted-rows.ts';
import { Disk } from './disk.ts';
import { Forwarded } from './forwarded.ts';
import { violation } from './laws.ts';
import { describe } from './ledger.ts';
import type { MarkCheck } from './marks.ts';
import { noteMoves } from './moves.ts';
import type { AppDevice, Version, Collections, Definitions } from './options.ts';
import { checkReceipt } from './receipts.ts';
import type { RelationCheck } from './relations.ts';
import type { Process } from './scheduler.ts';
import { StoredRows } from './stored-rows.ts';
import { countRefusedTakes } from './stocks.ts';
import type { TestedSpace } from './tested-space.ts';
import { UndoCheck } from './undo.ts';
import { dataOf, isDocument, nameOf, NOTHING } from './values.ts';
import { Work } from './work.ts';
import { throughStalls } from '../../platform/system/stalled-waits.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';
import type { Batch } from './batch.ts';

export interface CopyParts {
  readonly space: TestedSpace;
  /** The user, as messages name them. */
  readonly who: string;
  /** Undefined while the space is not on the device. */
  readonly disk: () => { read(): Engine } | undefined;
  /** The tab that the user is in, or the process of a leaf in Node. */
  readonly tab: () => Process;
  /** Adds `text` to the story that a failure shows, and counts the name `counted` (world.ts). */
  readonly note: (text: string | null, counted?: string) => void;
}

export interface Opened {
  readonly data: Store | Space;
  readonly undo: UndoCheck | undefined;
  /** What actions get. It is set when `start` has finished. */
  context?: AppDevice;
  /** It is set before `start`. */
  relations?: RelationCheck;
  marks?: MarkCheck;
}

interface Progress {
  readonly writtenMs: number;
  /** The process that has it in its store. */
  holder: Process | undefined;
  isDurable: () => boolean;
}

/** A tab's status may lag this far behind the writes of another tab (F133). */
export const STATUS_LAG_MS = 1_000;

export const collectionsOf = (store: Store | Space, { collections }: Version): Collections<Definitions> =>
  Object.fromEntries(Object.entries(collections).map(([name, definition]) => [name, collection(store, definition)]));

const isWithin = ({ writes }: Batch, clock: Clock): boolean =>
  writes.every(({ entry }) => clock.has(entry.actor, entry.n));

export class Copy {
  readonly space: TestedSpace;
  readonly work: Work;
  readonly undoChecks: UndoCheck[] = [];
  readonly forwarded: Forwarded;
  /** The tabs that have the space open. */
  readonly tabs = new Map<Process, Opened>();
  readonly #parts: CopyParts;
  /** Its batches, in the order in which the store got them. */
  readonly #commits = new Map<Batch, Progress>();
  /** The batches that the store has reported as durable. */
  readonly #acknowledged = new Set<Batch>();
  /** A space may stay loaded between two handles. */
  readonly #followed = new WeakSet<object>();

  constructor(parts: CopyParts) {
    this.#parts = parts;
    this.space = parts.space;
    this.work = new Work(parts.who, parts.space.results);
    this.forwarded = new Forwarded(parts.space.ledger, (batch, leader) => this.#applied(batch, leader));
  }

  get tab(): Process {
    return this.#parts.tab();
  }

  /** Undefined while the user's tab does not have the space open. */
  get opened(): Opened | undefined {
    return this.tabs.get(this.#parts.tab());
  }

  get batches(): Batch[] {
    return [...this.#commits.keys()];
  }

  readonly #isDurable = (batch: Batch): boolean => this.#commits.get(batch)?.isDurable() === true;

  /** Records what the app writes through `data`, and what is listed as unsaved. */
  open(data: Store | Space, version: Version, hasUndo: boolean): Opened {
    const undo = hasUndo ? new UndoCheck(data, this.space.ledger, version) : undefined;
    if (undo !== undefined) this.undoChecks.push(undo);
    if (!this.#followed.has(sourceOf(data))) this.#follow(sourceOf(data).store, version);
    countRefusedTakes(data, this.space.ledger, (name) => this.#parts.note(null, name));
    const [tab, opened] = [this.#parts.tab(), { data, undo }];
    for (const list of [refusedWrites(data), withheldWrites(data)])
      list.subscribe(() => this.tabs.get(tab) === opened && this.work.collect(data));
    this.tabs.set(tab, opened);
    return opened;
  }

  /** `data` must outlive the app's handles of the space. */
  #follow(data: object, version: Version): void {
    const { space, who, note } = this.#parts;
    this.#followed.add(sourceOf(data));
    space.ledger.follow(data, who + space.where, (batch, write) => {
      const { tab } = batch;
      const disk = this.#parts.disk();
      const commit = disk instanceof Disk ? disk.nextCommit : 0;
      const isDurable = (): boolean => {
        if (!(disk instanceof Disk)) return false;
        // The write may have closed the previous commit, and is then part of it (src/runtime/node/group-commit.ts).
        return disk.isDurable(commit) || (disk.isDurable(commit - 1) && isWithin(batch, disk.read().clock));
      };
      note(`${batch.name}: ${describe(batch)}`, 'batches written');
      checkDelete(batch, space.ledger, sourceOf(data).store, version);
      noteMoves(batch, this.batches, version, StoredRows.of(sourceOf(data).store));
      this.#commits.set(batch, {
        writtenMs: tab.scheduler.nowMs,
        holder: batch.isApplied ? tab : undefined,
        isDurable,
      });
      this.forwarded.written(batch);
      if (batch.isRecorded || batch.isPurge) this.work.add(batch);
      this.tabs.get(tab)?.undo?.written(batch);
      throughStalls(() => write)
        .then(
          (receipt) => this.#resolved(batch, receipt),
          (error: unknown) => this.#rejected(batch, error),
        )
        .then(undefined, (error: unknown) => tab.scheduler.fail(error));
    });
  }

  async #resolved(batch: Batch, receipt: Receipt): Promise<void> {
    this.#checkRemovals(batch);
    if (!batch.isApplied) {
      const lost = batch.intended.find(({ entry }) => entry.kind === 'live');
      if (lost === undefined || this.forwarded.mayBeRepeat(batch))
        return this.#erase(batch, 'changes nothing in the leader tab', 'batches without effect');
      throw violation(5, `The store acknowledged ${batch.name}, but no leader tab has written ${nameOf(lost.path)}.`);
    }
    this.#acknowledged.add(batch);
    // `checkReceipt` waits for one copy or a quorum, which makes the leaf send sooner. Every third batch is not
    // checked, so that the ordinary timing is tested too.
    if (batch.number % 3 !== 0)
      this.#parts.note(null, `quorums ${await checkReceipt(batch, receipt, this.space.results)}`);
  }

  /** A write may go without an event only if the values that its tab had are gone anyway. */
  #checkRemovals(batch: Batch): void {
    const idle = batch.intended.filter((write) => !batch.isApplied || !batch.writes.includes(write));
    const engine = idle.length === 0 || this.forwarded.mayBeRepeat(batch) ? undefined : this.#parts.disk()?.read();
    for (const { path, seen, after } of idle.filter((write) => !isDocument(write.path))) {
      const left = ofKind(engine?.read(path).entries ?? [], 'live').map((entry) => this.space.ledger.writeOf(entry));
      if (after === NOTHING && left.some((write) => write !== undefined && seen.has(write)))
        throw violation(5, `The store acknowledged ${batch.name}, but no leader tab has removed ${nameOf(path)}.`);
    }
  }

  #rejected(batch: Batch, error: unknown): void {
    if (hasCode(error, ['StorageFailed', 'StorageFull']))
      throw violation(5, `The store has dropped ${batch.name} with ${error.code}.`);
    if (!batch.isApplied) this.#erase(batch, `is rejected: ${String(error)}`, 'batches rejected by a leader');
  }

  #applied(batch: Batch, leader: Process): void {
    const progress = this.#commits.get(batch) as Progress;
    if (progress.isDurable()) throw violation(1, `${batch.name} is durable, but a leader tab applies it again.`);
    this.#parts.note(null, 'batches forwarded');
    this.#commits.delete(batch);
    this.#commits.set(batch, { ...progress, holder: leader });
    this.work.moveToEnd(batch);
  }

  /** Call after each commit of a browser. */
  committed(): void {
    const waiting = [...this.#commits].filter(([batch, { isDurable }]) => batch.isApplied && !isDurable());
    const clock = waiting.length === 0 ? undefined : this.#parts.disk()?.read().clock;
    for (const [batch, progress] of waiting) {
      if (clock === undefined || !isWithin(batch, clock)) continue;
      progress.isDurable = () => true;
      this.forwarded.settled(batch);
    }
  }

  collect(): void {
    for (const [tab, { data }] of this.tabs) tab.run(() => this.work.collect(data));
  }

  /** Call when a process has ended. A batch that was not durable is gone, unless another tab has it. */
  ended(): void {
    for (const [batch, { holder, isDurable }] of this.#commits) {
      if (isDurable() || holder?.isDead === false) continue;
      if (this.#acknowledged.has(batch))
        throw violation(5, `The store acknowledged ${batch.name}, but it was not on the disk.`);
      if (batch.tab.isDead) this.#erase(batch, 'was not on the disk yet', 'batches lost in a crash');
      else this.space.ledger.unbind(batch);
    }
  }

  #erase(batch: Batch, why: string, counted: string): void {
    this.#parts.note(`${batch.name} ${why}`, counted);
    this.#commits.delete(batch);
    this.forwarded.settled(batch);
    this.space.ledger.erase(batch);
    this.work.erase(batch);
  }

  /** Whether the user's tab must know of this batch by now. */
  readonly isKnown = (batch: Batch): boolean => {
    const tab = this.#parts.tab();
    const isOld = (this.#commits.get(batch)?.writtenMs ?? 0) < tab.scheduler.nowMs - STATUS_LAG_MS;
    return batch.tab === tab || isOld || (tab.globals === undefined && this.#isDurable(batch));
  };

  /** Law 5. Call when the status in the user's tab says that it has nothing more to send. */
  checkSaved(claim: string, isFinal = false): void {
    const tab = this.#parts.tab();
    const { isKnown } = this;
    // A page's files wait in an outbox, which only the calls of `store.device` and `destroy` are sure to have counted.
    if (tab.globals === undefined || isFinal) this.work.checkSaved(claim, isKnown);
    else this.work.checkBatches(claim, isKnown);
    if (tab.globals !== undefined && this.work.hasUnsaved((batch) => !isKnown(batch)))
      this.space.results.excuse('F133');
  }

  /** Law 5. Call when the store says that members have everything, including what is not durable yet. */
  checkAllSaved(): void {
    this.work.checkSaved('the removal of its data', () => true);
  }

  /** Describes a record outside `prefixes` that the app or the disk still has. */
  forbidden(prefixes: readonly string[]): string | undefined {
    const { start, end } = keyRange('');
    const shown = [...this.tabs.values()].flatMap(({ data }) => [...dataOf(data).keys()]);
    const stored = Array.from(this.#parts.disk()?.read().records(start, end) ?? [], ([each]) => each);
    const path = [...shown, ...stored].find((each) => !coversKey(prefixes, parsePath(each).key));
    return path && nameOf(path) + this.space.where;
  }
}
