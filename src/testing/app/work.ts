/**
 * Law 5, for one device. Each durable batch of the user must end up on a member, or in the device's list of refused or
 * withheld writes. That must already be so whenever the status says that nothing is only on the device.
 *
 * An *item* is an entry of one of those lists. laws.ts lists the laws by number. An id such as F2 names an entry of
 * docs/reference/KNOWN-FAULTS.md.
 */
import { TOMBSTONE } from '../../../crdts/records/record.ts';
import { documentOf, isMarker } from '../../../crdts/documents/chunk-path.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { typeOf } from '../../../crdts/encoding/path.ts';
import { dotOfKey } from '../../../crdts/records/records.ts';
import { ID } from '../../../crdts/rows/row-layout.ts';
import { isAllowancePath, isTransferPath } from '../../../crdts/stocks/stock-path.ts';
import { DEFAULT, rankOf } from '../../../crdts/causality/timestamp.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { refusedWrites } from '../../app/accounts/refused.ts';
import { withheldWrites } from '../../app/accounts/withheld.ts';
import { isOrphanReason } from '../../app/collections/relations/relations.ts';
import { dotOfId, ROW_DELETED } from '../../core/cluster/notices.ts';
import { WITHHELD } from '../../core/replica/outcomes/withholding.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { keyOfId } from '../../api/store/space/withheld-items.ts';
import { isHiddenByDelete, mayLackRow } from './deleted-rows.ts';
import { violation } from './laws.ts';
import { isRestoredFlag, isRowId, type Ledger } from './ledger.ts';
import type { IsKept } from './options.ts';
import type { Orphan } from './relations.ts';
import { isCounter, isDocument, nameOf, NOTHING, stockChangeOf, textOfBody } from './values.ts';
import type { ValidationResults } from './validation-results.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';
import type { Marking, Batch, Write } from './batch.ts';

interface Item {
  readonly key: string;
  readonly type: string;
  readonly value: Value | undefined;
  readonly reason?: string;
}

interface Expectation {
  readonly what: string;
  readonly isKept: IsKept;
  readonly fileKey: string | undefined;
  /** The status has said since that everything is saved. */
  isConfirmed: boolean;
}

export class Work {
  readonly #user: string;
  readonly #results: ValidationResults;
  /** The user's batches, oldest first. */
  #batches: Batch[] = [];
  /** Everything that the lists have ever shown, with the dot that its id names. The app may dismiss items. */
  readonly #items = new Map<Item, Dot>();
  readonly #withheldKeys = new Set<string>();
  #expectations: Expectation[] = [];

  constructor(user: string, results: ValidationResults) {
    this.#user = user;
    this.#results = results;
  }

  add(batch: Batch): void {
    if (!this.#batches.includes(batch)) this.#batches.push(batch);
  }

  erase(batch: Batch): void {
    this.#batches = this.#batches.filter((other) => other !== batch);
  }

  moveToEnd(batch: Batch): void {
    if (!this.#batches.includes(batch)) return;
    this.erase(batch);
    this.add(batch);
  }

  expect(what: string, isKept: IsKept, fileKey: string | undefined): void {
    this.#expectations.push({ what, isKept, fileKey, isConfirmed: false });
  }

  /** The user has undone changes of these files. */
  forgetFiles(keys: readonly string[]): void {
    this.#expectations = this.#expectations.filter(({ fileKey }) => fileKey === undefined || !keys.includes(fileKey));
  }

  /** Reads the lists of a running store. */
  collect(store: Store | Space): void {
    for (const item of refusedWrites(store).get()) {
      const [actor, n] = dotOfId(item.id);
      this.#items.set(item, { actor, n });
    }
    for (const item of withheldWrites(store).get()) {
      this.#items.set(item, dotOfKey(keyOfId(item.id).slice(WITHHELD.length)));
      this.#withheldKeys.add(item.key);
    }
  }

  isWithheld(batch: Batch): boolean {
    return batch.resultNumber === undefined && batch.writes.some(({ key }) => this.#withheldKeys.has(key));
  }

  /** Call when the device has nothing more to send. `isKnown` selects the batches that it can know of. */
  checkSaved(claim: string, isKnown: (batch: Batch) => boolean): void {
    this.checkBatches(claim, isKnown);
    if (this.#batches.every(isKnown)) this.confirmation()();
  }

  /** Returns a function that marks the expectations until now as saved. */
  confirmation(): () => void {
    const expectations = [...this.#expectations];
    return () => expectations.forEach((each) => (each.isConfirmed = true));
  }

  checkBatches(claim: string, isKnown: (batch: Batch) => boolean): void {
    for (const batch of this.#batches.filter(isKnown)) {
      const lost = this.#lostOf(batch);
      if (lost === undefined) continue;
      const fate = batch.isRefused ? 'was refused' : 'is on no member';
      const text = `The device of ${this.#user} will send nothing more, says ${claim}. But ${batch.name} ${fate}, and ${nameOf(lost.path)} was not listed as unsaved.`;
      throw violation(5, text);
    }
  }

  /** Whether one of the selected batches is neither on a member nor listed as unsaved. */
  hasUnsaved(isSelected: (batch: Batch) => boolean): boolean {
    return this.#batches.some((batch) => isSelected(batch) && this.#lostOf(batch) !== undefined);
  }

  /** Call in the end, if the device has the space open. */
  checkDeletedRows(ledger: Ledger): void {
    // A device that loses the right to read a row never gets its delete.
    const rights = this.#results.newRights.filter(({ user }) => `${this.#user} `.startsWith(`${user} `));
    const wasEvicted = ({ key }: Write): boolean => rights.some(({ read }) => !coversKey(read, key));
    for (const write of this.#batches.flatMap(({ writes }) => writes)) {
      if (!isHiddenByDelete(ledger, write) || this.#isListedAsUnsavedOrExempt(write)) continue;
      if (!wasEvicted(write))
        throw violation(
          5,
          `${write.batch.name} edits a deleted row, but ${nameOf(write.path)} was not listed as unsaved.`,
        );
      this.#results.excuse('F2');
    }
    for (const [{ reason }, dot] of this.#items) {
      const write = reason === ROW_DELETED ? ledger.writeOf(dot) : undefined;
      if (write === undefined || write.isRefused || mayLackRow(ledger, write)) continue;
      throw violation(5, `${nameOf(write.path)} of ${write.batch.name} was listed as unsaved, but met no delete.`);
    }
  }

  /** Law 11. Call in the end, with the orphans that the device hides. */
  checkOrphans(ledger: Ledger, store: Store | Space, orphans: readonly Orphan[]): void {
    const isStored = (key: string): boolean => store.map(key).field(ID).register().get() !== undefined;
    for (const { key, entry, parentKey } of orphans) {
      // A row under a stored orphan returns with it, or is listed as unsaved once that is deleted.
      const reference = isStored(parentKey) ? undefined : ledger.writeOf(entry);
      if (reference === undefined || this.#wasListed(key)) continue;
      const writes = ledger.batches.filter(({ isAccepted }) => isAccepted).flatMap((batch) => batch.writes);
      const restore = writes.findLast((each) => each.key === key && isRestoredFlag(each) && each.entry.kind === 'live');
      const { batch } = restore !== undefined && restore.batch.number > reference.batch.number ? restore : reference;
      // A delete leaves a child that its user may not write.
      const wasSeen = ({ write: { batch: other, key } }: Marking): boolean =>
        key === parentKey &&
        other.isRecorded &&
        batch.writes.every(({ entry }) => other.clock.has(entry.actor, entry.n));
      if (this.#batches.includes(batch) && !ledger.markings.some(wasSeen))
        throw violation(
          11,
          `${batch.name} puts ${key} under ${parentKey}, which is gone. It was not listed as unsaved.`,
        );
    }
    for (const { id, key, reason } of refusedWrites(store).get()) {
      const [actor, n] = dotOfId(id);
      const write = isOrphanReason(reason) ? ledger.writeOf({ actor, n }) : undefined;
      if (write?.batch.isAccepted && isStored(key) && !orphans.some((orphan) => orphan.key === key))
        throw violation(11, `The device of ${this.#user} lists ${key} of ${write.batch.name} as lost, but shows it.`);
    }
  }

  /** The library deletes no row by itself, neither an orphan nor a duplicate, unless it has listed that row as unsaved. */
  checkRemoved(batches: readonly Batch[]): void {
    for (const batch of batches.filter((each) => !this.#batches.includes(each))) {
      const lost = batch.writes.find(
        (write) =>
          (isRowId(write) && write.before !== NOTHING && write.after === NOTHING) ||
          write.marks.some(({ kind, parent }) => kind === 'open' && parent === undefined),
      );
      if (lost !== undefined && !this.#wasListed(lost.key))
        throw violation(
          5,
          `${batch.name} deletes ${lost.key}. No user has asked for that, and it was not listed as unsaved.`,
        );
    }
  }

  #wasListed(key: string): boolean {
    return [...this.#items.keys()].some((item) => item.key === key && isOrphanReason(item.reason ?? ''));
  }

  /** Without `device`, the space is gone from the device or closed for good, and so is the work that it listed as unsaved. */
  async checkExpected(member: Store | Space, device: Store | Space | undefined): Promise<void> {
    if (device === undefined && this.#items.size > 0) return;
    for (const { what, isKept, isConfirmed } of this.#expectations)
      if (isConfirmed && !(await isKept(member, device ?? member)))
        throw violation(5, `The app told ${this.#user} that ${what} was saved, but it is lost.`);
  }

  /** A batch that is stored in part violates law 2 instead. */
  #lostOf(batch: Batch): Write | undefined {
    if (batch.isStored) return undefined;
    return batch.writes.find(
      (write) => !(!batch.isRefused && this.#results.isReplaced(write)) && !this.#isListedAsUnsavedOrExempt(write),
    );
  }

  /**
   * Whether the device has listed the write, or need not list it, as for a default. The lists fold successive writes of
   * a record, so the item of a later write of this device may stand for it.
   */
  #isListedAsUnsavedOrExempt(write: Write): boolean {
    if (isDefault(write)) return true;
    // Moving a share loses no work. The record which says that a take had already happened has a transfer's path too
    // (crdts/stocks/stock-path.ts), and the item of that take stands for it.
    if (isTransferPath(write.path) && !isAllowancePath(write.path)) return true;
    if (isDocument(write.path) && !isChunk(write)) {
      // The notice of a refusal (src/core/cluster/notices.ts) leaves out a document's markers (chunk-path.ts), and the
      // chunks that a compaction replaces. So the new chunk of the same batch stands for them.
      const chunk = write.batch.writes.find((other) => other.key === write.key && isChunk(other));
      if (chunk !== undefined) return this.#isListedAsUnsavedOrExempt(chunk);
    }
    const own = this.#batches.flatMap(({ writes }) => writes.filter(({ path }) => path === write.path));
    const index = own.indexOf(write);
    // Only the last state of a record is withheld. After a delete, the device may have inserted the row again.
    if (write.after === NOTHING && this.isWithheld(write.batch) && isDefault(own.at(-1) ?? write)) return true;
    return [...this.#items].some(([{ key, type, value }, { actor, n }]) => {
      const last = own.findIndex(({ entry }) => entry.actor === actor && entry.n === n);
      if (key !== write.key || last < index) return false;
      const { path, entry, after } = own[last] as Write;
      if (isDocument(path) || write.isMark) return true;
      // A reset has no value, unless its batch also adds to the counter.
      if (isCounter(path) && entry.kind === TOMBSTONE) return value === undefined;
      if (isCounter(path)) {
        const first = own.slice(index, last + 1).findLast(({ isReset }) => isReset) ?? write;
        const sums = sumsOf(own.slice(0, last + 1), first);
        return sums.some((sum) => (type === 'stock' ? stockChangeOf(path, sum) : sum) === Number(value));
      }
      if (typeOf(path) !== 'register') return true;
      return after === (value === undefined ? NOTHING : textOfBody(encodeValue(value)));
    });
  }
}

/** Nobody has entered a default, so it is not listed as unsaved. */
const isDefault = ({ batch, entry }: Write): boolean =>
  entry.kind === 'live' && batch.isApplied && rankOf(entry.time) === DEFAULT;

function isChunk({ path, entry }: Write): boolean {
  const document = documentOf(path);
  return document !== null && !isMarker(document, path) && entry.kind === 'live';
}

/**
 * The amounts that an item may have if it ends with the last of `writes`, and includes `write`. A refused item sums
 * refused additions. A withheld one sums all, also those that members have.
 */
const sumsOf = (writes: readonly Write[], write: Write): number[] =>
  [writes, writes.filter(({ batch }) => !batch.isAccepted)].flatMap((summed) =>
    summed
      .slice(0, summed.indexOf(write) + 1)
      .map((_, start) => summed.slice(start).reduce((sum, { amount }) => sum + Number(amount), 0)),
  );
