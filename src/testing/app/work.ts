/**
 * Law 5, for one device. Each durable batch of the user must end up on a member, or in the device's list of refused or
 * withheld writes. That must already be so whenever the status says that nothing is only on the device.
 */
import { encodeValue } from '../../../crdts/types/register.ts';
import { typeOf } from '../../../crdts/path.ts';
import type { Value } from '../../../crdts/value.ts';
import { refusedWrites } from '../../accounts/refused.ts';
import { withheldWrites } from '../../accounts/withheld.ts';
import { ORDER } from '../../collections/definition.ts';
import type { Space, Store } from '../../store/store.ts';
import { violation } from './laws.ts';
import { type Batch, isEditedFlag, isRowId, type Write } from './ledger.ts';
import type { IsKept } from './options.ts';
import { isDocument, nameOf, NOTHING, textOfBody } from './values.ts';
import type { Verdicts } from './verdicts.ts';

interface Item {
  readonly key: string;
  readonly fields: readonly string[];
  readonly value: Value | undefined;
}

interface Expectation {
  readonly what: string;
  readonly isKept: IsKept;
  /** The status has said since that everything is saved. */
  isConfirmed: boolean;
}

export class Work {
  readonly #user: string;
  readonly #verdicts: Verdicts;
  /** The user's batches, oldest first. */
  #batches: Batch[] = [];
  /** Everything that the lists have ever shown. The app may dismiss items. */
  readonly #items = new Set<Item>();
  readonly #withheldKeys = new Set<string>();
  readonly #expectations: Expectation[] = [];

  constructor(user: string, verdicts: Verdicts) {
    this.#user = user;
    this.#verdicts = verdicts;
  }

  add(batch: Batch): void {
    this.#batches.push(batch);
  }

  erase(batch: Batch): void {
    this.#batches = this.#batches.filter((other) => other !== batch);
  }

  expect(what: string, isKept: IsKept): void {
    this.#expectations.push({ what, isKept, isConfirmed: false });
  }

  /** The user has undone an upload, which may be any of the expected work. */
  forgetExpected(): void {
    this.#expectations.length = 0;
  }

  /** Reads the lists of a running store. */
  collect(store: Store): void {
    for (const item of refusedWrites(store).get()) this.#items.add(item);
    for (const item of withheldWrites(store).get()) {
      this.#items.add(item);
      this.#withheldKeys.add(item.key);
    }
  }

  isWithheld(batch: Batch): boolean {
    return batch.verdictNumber === undefined && batch.writes.some(({ key }) => this.#withheldKeys.has(key));
  }

  /** Call when the device has nothing more to send. `isDurable` selects the batches that it can know of. */
  checkSaved(isDurable: (batch: Batch) => boolean): void {
    for (const batch of this.#batches.filter(isDurable)) {
      const lost = this.#lostOf(batch);
      if (lost === undefined) continue;
      const fate = batch.isRefused ? 'was refused' : 'is on no member';
      const text = `The device of ${this.#user} will send nothing more. But ${batch.name} ${fate}, and ${nameOf(lost.path)} was not handed back.`;
      throw violation(5, text);
    }
    if (this.#batches.every(isDurable)) for (const each of this.#expectations) each.isConfirmed = true;
  }

  async checkExpected(member: Store | Space, device: Store): Promise<void> {
    for (const { what, isKept, isConfirmed } of this.#expectations)
      if (isConfirmed && !(await isKept(member, device)))
        throw violation(5, `The app told ${this.#user} that ${what} was saved, but it is lost.`);
  }

  /** A batch that is stored in part violates law 2 instead. */
  #lostOf(batch: Batch): Write | undefined {
    if (batch.isStored) return undefined;
    return batch.writes.find(
      (write) => !(!batch.isRefused && this.#verdicts.isReplaced(write)) && !this.#isHandedBack(write),
    );
  }

  /** The lists fold successive writes of a record, so a later value of this device stands for an earlier one. */
  #isHandedBack(write: Write): boolean {
    const { key, fields, path, batch, after } = write;
    const ofKey = [...this.#items].filter((item) => item.key === key);
    const isInternal = isRowId(write) || isEditedFlag(write) || fields[0] === ORDER || isDocument(path);
    if (isInternal || after === NOTHING) return ofKey.length > 0;
    const items = ofKey.filter((item) => String(item.fields) === String(fields));
    if (typeOf(path) !== 'register') return items.length > 0;
    const listed = items.map(({ value }) => (value === undefined ? NOTHING : textOfBody(encodeValue(value))));
    return this.#batches
      .slice(this.#batches.indexOf(batch))
      .some(({ writes }) => writes.some((later) => later.path === path && listed.includes(later.after)));
  }
}
