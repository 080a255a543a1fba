/**
 * Reads and checks the values of one field of a collection. It runs the app's own validator (the *code*) if this
 * process has it. Otherwise it uses the field's *description*, which is the schema as plain data. description.ts
 * defines both.
 *
 * The value that the app *shows* can differ from the *stored* value in two ways. A *transform* is part of a validator,
 * such as `trim`, and has no inverse. A *conversion* (src/app/collections/schema/conversion.ts) has a function for each
 * direction. Only the code can apply either.
 *
 * Invariant: without the code, `toShown` accepts every value that the app's validator accepts. It accepts others only
 * if the description has `isPartial`. test/quick/app/collections/schema-description.test.ts checks that.
 */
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

  /**
   * Whether this process has the app's code. Without it, `toShown` and `toStored` apply no transform or conversion, and
   * a default that must be computed each time, such as the current time, is undefined.
   */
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
    // An optional reference that stores null or '' is empty, as in `ref` (src/app/collections/schema/fields.ts).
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
