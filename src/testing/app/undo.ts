/**
 * Law 4, for one run of the app on a device. It keeps its own stack of the user's steps, and checks each undo against it.
 *
 * What undo does to a step that others have changed since is a matter of policy, so each step is in one of three states:
 *
 *     certain    only this history has written its keys since     undo must not pass it, and must revert it exactly
 *     refused    the device has heard that a member refused it    undo must pass it
 *     open       anything else                                    undo may revert some of its records, or pass it
 *
 * In every state, an undo writes only the records of one step, and never replaces somebody else's later value. An undo
 * that changes only files must revert a change of each that is later than every certain step.
 */
import { type Path, typeOf } from '../../../crdts/path.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { hostOf, sourceOf } from '../../app/live/source.ts';
import { type FileChange, UndoFiles } from '../../app/live/undo-files.ts';
import { isUnrecorded } from '../../app/live/unrecorded.ts';
import { type UndoHistory, undoHistory } from '../../app/live/undo.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { violation } from './laws.ts';
import { type Batch, engineOf, isEditedFlag, isRowId, type Ledger, type Write } from './ledger.ts';
import { isCounter, isDocument, nameOf, NOTHING, shown, textOfSum } from './values.ts';

interface Step {
  readonly batch: Batch;
  /** The writes that changed what a record reads as. */
  readonly changes: readonly Write[];
  /** It is open for good. */
  isOpen: boolean;
  /** Its latest undo. If a member refuses that, the step is in force again. */
  undo?: Batch | undefined;
}

interface Undone {
  readonly batch: Batch | undefined;
  readonly kind: 'certain' | 'open' | 'file';
  /** The keys of the files that the undo has changed. */
  readonly fileKeys: readonly string[];
}

const changesOf = (batch: Batch | undefined): Write[] =>
  batch?.writes.filter((write) => write.before !== write.after && !isEditedFlag(write) && !isDocument(write.path)) ??
  [];

const rightsIn = ({ signIn }: StoreStatus): string => JSON.stringify([signIn?.read, signIn?.write]);

const sumOf = (text: string): bigint => (text === NOTHING ? 0n : BigInt(text));

export class UndoCheck {
  readonly #store: Store | Space;
  readonly #ledger: Ledger;
  readonly #history: UndoHistory;
  /** Oldest first. */
  readonly #steps: Step[] = [];
  readonly #files: UndoFiles;
  /** The user's changes of files, each with the number of steps before it. */
  readonly #fileSteps = new Map<FileChange, number>();
  /** The steps and the undos of this history. */
  readonly #own = new Set<Batch>();
  /** Each undo of a certain step. */
  readonly #undos: { readonly step: Step; readonly undo: Batch }[] = [];

  constructor(store: Store | Space, ledger: Ledger) {
    this.#store = store;
    this.#ledger = ledger;
    this.#history = undoHistory(store, { groupMs: 0, stepsMax: 100_000, bytesMax: 2 ** 30 });
    // A member writes a file's description, so the ledger has neither an upload nor the undo of a delete.
    const source = sourceOf(store);
    const changed = (change: FileChange): unknown => this.#fileSteps.set(change, this.#steps.length);
    this.#files = new UndoFiles(source);
    this.#files.follow(changed);
    source.onWrite((touched) => {
      if (isUnrecorded(source) || hostOf(store).isClosed) return;
      for (const change of this.#files.changesIn(touched)) changed(change);
    });
    // A history drops the steps that the token stops allowing, and data may be evicted and fetched again.
    let rights = rightsIn(store.status());
    (store as Space).on('status', (status) => {
      if (rightsIn(status) !== rights) for (const step of this.#steps) step.isOpen = true;
      rights = rightsIn(status);
    });
  }

  written(batch: Batch): void {
    if (!batch.isRecorded || batch.writes.every(({ path }) => isDocument(path))) return;
    this.#own.add(batch);
    this.#steps.push({ batch, changes: changesOf(batch), isOpen: false });
  }

  /** Undoes a step and checks the result. */
  undo(): Undone {
    const steps = this.#steps.filter(({ batch, undo }) => !this.#isKnownRefused(batch) && (undo?.isRefused ?? true));
    const expectations = new Map(steps.map((step) => [step, this.#expectation(step)]));
    const count = this.#ledger.batches.length;
    const inForce = [...this.#fileSteps].filter(([change]) => this.#isInForce(change));
    this.#history.undo()?.catch(() => {});
    const batch = this.#ledger.batches[count];
    if (batch !== undefined) this.#own.add(batch);
    const reverted = inForce.filter(([change]) => !this.#isInForce(change));
    const fileKeys = reverted.map(([{ key }]) => key);
    const certain = steps.findLast((step) => expectations.get(step) !== undefined);
    const above = certain === undefined ? steps : steps.slice(steps.indexOf(certain) + 1);
    if (fileKeys.length > 0 && (batch?.writes ?? []).every(({ key }) => fileKeys.includes(key))) {
      const start = certain === undefined ? 0 : this.#steps.indexOf(certain) + 1;
      const stray = fileKeys.find((key) => !reverted.some(([change, at]) => change.key === key && at >= start));
      if (stray === undefined) return { batch, kind: 'file', fileKeys };
      throw violation(4, `The undo must revert ${certain?.batch.name}, but it changes the file ${stray}.`);
    }
    const open = batch && above.findLast((step) => reaches(step, batch));
    if (batch !== undefined && open !== undefined) this.#checkOpen(open, batch);
    else if (certain !== undefined) this.#checkCertain(certain, expectations.get(certain) ?? new Map(), batch);
    else if (batch !== undefined)
      throw violation(4, `The undo, ${batch.name}, reverts no accepted step of this history.`);
    const target = open ?? certain;
    if (target !== undefined) target.undo = batch;
    for (const passed of above) passed.isOpen = true;
    return { batch, kind: open === undefined && certain !== undefined ? 'certain' : 'open', fileKeys };
  }

  /** Whether the key still holds what the change gave it. Planning a removal has no effects. */
  #isInForce(change: FileChange): boolean {
    return this.#files.plan([{ ...change, before: undefined }], []).changes.length > 0;
  }

  #checkOpen(step: Step, undo: Batch): void {
    // The undo may as well have reverted an earlier step on these keys.
    const keys = new Set([...step.batch.writes, ...undo.writes].map(({ key }) => key));
    for (const other of this.#steps) other.isOpen ||= other.changes.some(({ key }) => keys.has(key));
    for (const { path, before, after, seen, key } of changesOf(undo)) {
      const isRestored = undo.writes.some((write) => write.key === key && isRowId(write) && write.after !== NOTHING);
      if (typeOf(path) !== 'register' || isRestored) continue;
      const holders = [...seen].filter((write) => write.after === before);
      const isTheirs = (write: Write): boolean =>
        !this.#own.has(write.batch) && [...seen].every((own) => !this.#own.has(own.batch) || write.seen.has(own));
      if (before !== NOTHING && holders.length > 0 && holders.every(isTheirs))
        throw violation(
          4,
          `The undo, ${undo.name}, changes ${nameOf(path)} to ${after}. Its value came from ${holders[0]?.batch.name}.`,
        );
    }
  }

  #checkCertain(step: Step, expected: ReadonlyMap<Path, readonly string[]>, undo: Batch | undefined): void {
    const failure = (text: string): Error => violation(4, `The undo must revert ${step.batch.name}, but ${text}.`);
    if (undo === undefined) throw failure('it does nothing');
    const stray = changesOf(undo).find((write) => !isPartOf(step, write));
    if (stray !== undefined) throw failure(`it changes ${nameOf(stray.path)} to ${stray.after}`);
    for (const [path, values] of expected) {
      const actual = this.#read(path);
      if (!values.includes(actual)) throw failure(`${nameOf(path)} is then ${actual}, not ${values[0]}`);
    }
    this.#undos.push({ step, undo });
  }

  /**
   * Call at the end. The device may have undone a step before it could know that a member would refuse it. That undo has
   * changed a counter by an amount that it never had, so the device must have written the opposite since.
   */
  checkRefused(): void {
    for (const { step, undo } of this.#undos) {
      if (!step.batch.isRefused || step.batch.isStored || !undo.isAccepted) continue;
      for (const { path, isReset, amount } of changesOf(undo)) {
        if (!isCounter(path) || isReset || this.#isTakenBack(undo, path)) continue;
        throw violation(
          4,
          `A member refused ${step.batch.name}, but its undo still adds ${amount} to ${nameOf(path)}.`,
        );
      }
    }
  }

  /** A reset removes the addition too. */
  #isTakenBack(undo: Batch, path: Path): boolean {
    const isCorrection = (batch: Batch): boolean =>
      batch.author === undo.author && !this.#own.has(batch) && !batch.isRecorded;
    return (this.#ledger.byPath.get(path) ?? []).some(
      ({ batch, seen, isReset }) =>
        batch.isAccepted && (isReset || isCorrection(batch)) && [...seen].some((write) => write.batch === undo),
    );
  }

  #read(path: Path): string {
    return shown(path, hostOf(this.#store).entries(path));
  }

  #isKnownRefused({ isStored, correction }: Batch): boolean {
    return !isStored && correction !== undefined && engineOf(this.#store).clock.contains(correction);
  }

  /** Returns what the records of a certain step may read as after its undo. Returns undefined for an open step. */
  #expectation(step: Step): Map<Path, readonly string[]> | undefined {
    const { batch, changes } = step;
    const keys = new Set(changes.map(({ key }) => key));
    const neighbours = this.#ledger.batches.flatMap(({ writes }) => writes.filter(({ key }) => keys.has(key)));
    const isDisturbing = (write: Write): boolean => {
      const other = write.batch;
      const isEarlier = batch.clock.has(write.entry.actor, write.entry.n);
      if (!this.#ledger.isTracked(write.path)) return true;
      if (!other.isRefused) return !this.#own.has(other) && !isEarlier;
      if (other.author !== batch.author) return other.isStored;
      // The step may have been built on a row that a refusal has since removed or restored.
      const isKnownBefore = other.correction !== undefined && batch.clock.contains(other.correction);
      return !isKnownBefore && (!this.#isKnownRefused(other) || !other.isRecorded || (isEarlier && isRowId(write)));
    };
    // Lists keep records of moves, and a delete of a deleted row removes only leftovers. Neither comes back exactly.
    const isPlain = (write: Write): boolean =>
      write.fields.length <= 1 && !(isEditedFlag(write) && write.after === NOTHING && !batch.writes.some(isRowId));
    if (step.isOpen || neighbours.some(isDisturbing) || !batch.writes.every(isPlain)) return undefined;
    const expected = new Map(changes.map((write) => [write.path, this.#reverted(write)]));
    return [...expected].some(([path, values]) => !values.includes(this.#read(path))) ? expected : undefined;
  }

  #reverted({ batch, path, key, before, after, seen }: Write): readonly string[] {
    if (batch.writes.some((write) => write.key === key && isRowId(write) && write.before === NOTHING)) return [NOTHING];
    if (isCounter(path))
      return [textOfSum(counterValue(hostOf(this.#store).entries(path)) - sumOf(after) + sumOf(before))];
    // The step may have replaced a value that was refused later. That value must not return.
    const isOnRefused = [...seen].some((write) => write.batch.isRefused && write.after === before);
    return isOnRefused ? this.#ledger.expected(path, (write) => seen.has(write) && !write.batch.isRefused) : [before];
  }
}

/** Undoing an insert or a delete concerns the whole row. */
const isPartOf = ({ batch }: Step, { path, key }: Write): boolean =>
  batch.writes.some((write) => write.path === path || (write.key === key && isRowId(write)));

const reaches = (step: Step, undo: Batch): boolean => changesOf(undo).every((write) => isPartOf(step, write));
