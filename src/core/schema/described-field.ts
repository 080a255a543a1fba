/** Reads and checks the values of one field: with the app's code if this process has it, and otherwise by its description. */
import type { Value } from '../../../crdts/encoding/value.ts';
import type { FieldCode, FieldDescription, Reading } from './description.ts';
import { misfitOf } from './value-types.ts';

export class DescribedField {
  readonly description: FieldDescription;
  readonly #code: FieldCode | undefined;

  constructor(description: FieldDescription, code: FieldCode | undefined) {
    this.description = description;
    this.#code = code;
  }

  /** If false, `toShown` and `toStored` apply no transform or conversion, and a varying default is undefined. */
  get hasCode(): boolean {
    return this.#code !== undefined;
  }

  /**
   * Returns what the app shows for a stored value, or for an element of a set. Undefined stands for a register without
   * a value. If there is an issue, the app shows the default instead, or hides the row if the field is required.
   */
  toShown(stored: Value | undefined): Reading {
    if (this.#code !== undefined) return this.#code.toShown(stored);
    const { accepts, isRequired, defaultValue, reference } = this.description;
    const isEmpty = stored === undefined || (stored === null && this.description.isClearable);
    if (isEmpty) return isRequired ? { issue: 'a value is required' } : { value: defaultValue };
    const misfit = misfitOf(accepts, stored);
    if (reference === undefined) return misfit === undefined ? { value: stored } : { issue: misfit };
    return misfit === undefined ? { value: stored || undefined } : { issue: 'expected the id of a row' };
  }

  /** Computes the default as the app's `insert` stores it. Undefined without code. */
  storedDefault(): Value | undefined {
    return this.#code?.storedDefault?.();
  }

  /** Returns what the app stores for a value that it is given. That is the value itself, unless the field is converted. */
  toStored(given: Value): Reading {
    if (this.#code?.toStored !== undefined) return this.#code.toStored(given);
    const { issue } = this.toShown(given);
    return issue === undefined ? { value: given } : { issue };
  }
}
