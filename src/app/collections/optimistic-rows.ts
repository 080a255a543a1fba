/**
 * The rows that TanStack DB shows while a mutation is under way. Like all rows, they show the outputs of validators.
 * A mutation carries only that row to its handler, so the inputs wait here until they are written.
 *
 * An *input* is a value as it is stored, and its *output* is what the field's validator returns for it. A *reading* is
 * a pair of both (src/app/collections/schema/validation.ts).
 */
import { ID, isId } from '../../../crdts/rows/row-layout.ts';
import type { Collection } from './collection.ts';
import type { Column } from './schema/column.ts';
import { appInputOf } from './schema/conversion.ts';
import { registerOf } from './writing/edits.ts';
import { isSame, keyOf, type Parts } from './schema/equality.ts';
import { asInput, type Fields } from './schema/fields.ts';
import { newId } from '../../platform/system/row-ids.ts';
import { inputFor } from './writing/inputs.ts';
import { type Issue, type Reading, readingOf } from './schema/validation.ts';
import type { ValidationResult } from './schema/validator.ts';

interface Transaction {
  readonly state: string;
  readonly mutations: readonly { readonly key: unknown }[];
}

/** What is needed of a TanStack DB collection. */
interface TanStackCollection {
  get(id: string): Parts | undefined;
  readonly _state: { readonly transactions: { values(): Iterable<Transaction> } };
}

export class OptimisticRows {
  /** Set when TanStack DB starts the collection. */
  copy: TanStackCollection | undefined;
  readonly #rows: Collection<Fields>;
  /** By row id, and then by the key of the field's name and output. Has only inputs that differ from their output. */
  readonly #readings = new Map<string, Map<string, Reading>>();
  #isSweepDue = false;

  constructor(rows: Collection<Fields>) {
    this.#rows = rows;
  }

  /** Validates a row that is being inserted or updated, and returns it as the store will show it. */
  rowOf(values: Parts): ValidationResult<Parts> {
    const id = (values[ID] ?? newId()) as string;
    const row: Record<string, unknown> = { ...values, [ID]: id };
    const current = this.copy?.get(id);
    const issues: Issue[] = [];
    for (const column of this.#rows.definition.columns.values()) {
      const [value, shown] = [values[column.name], current?.[column.name]];
      if (current !== undefined && isSame(value, shown)) continue;
      if (column.type !== 'set')
        row[column.name] = this.#outputOf(id, column, value, current && this.#readingOf(id, column, shown), issues);
      else if (value !== undefined && !Array.isArray(value))
        issues.push({ field: column.name, message: 'expected an array' });
      else {
        const held = new Set(((shown ?? []) as unknown[]).map((element) => keyOf(element)));
        const elements = ((value ?? []) as unknown[]).map((element) =>
          held.has(keyOf(element)) ? element : this.#outputOf(id, column, element, undefined, issues),
        );
        row[column.name] = [...new Map(elements.map((element) => [keyOf(element), element])).values()];
      }
    }
    if (issues.length === 0) return { value: row };
    return { issues: issues.map(({ field, message }) => ({ message, path: field.split('.') })) };
  }

  /** Returns the value to pass to `insert` or `update` for an output of `rowOf`. */
  inputOf(id: string, column: Column, output: unknown): unknown {
    const reading = this.#pending(id, column, output);
    return reading === undefined ? output : asInput(appInputOf(column, reading.input));
  }

  #pending(id: string, { name }: Column, output: unknown): Reading | undefined {
    return this.#readings.get(id)?.get(keyOf([name, output]));
  }

  /** Returns the reading behind a value that TanStack DB shows. The store may be ahead of it. */
  #readingOf(id: string, column: Column, output: unknown): Reading | undefined {
    if (column.type !== 'register' || !isId(id)) return undefined;
    const target = this.#rows.targetOf(id);
    const { shown } = registerOf(target, column);
    const stored = isSame(shown?.output, output) ? shown : target.readings.find(id, column, output);
    return this.#pending(id, column, output) ?? stored;
  }

  #outputOf(id: string, column: Column, provided: unknown, shown: Reading | undefined, issues: Issue[]): unknown {
    const reading = readingOf(column, inputFor(column, provided, shown, issues));
    if (reading === undefined || issues.length > 0) return undefined;
    if (!isSame(reading.input, reading.output)) {
      const readings = this.#readings.get(id) ?? new Map<string, Reading>();
      this.#readings.set(id, readings.set(keyOf([column.name, reading.output]), reading));
    } else this.#readings.get(id)?.delete(keyOf([column.name, reading.output]));
    if (!this.#isSweepDue) queueMicrotask(this.#sweep);
    this.#isSweepDue = true;
    return reading.output;
  }

  /** Forgets the rows without an open transaction. A transaction that is rolled back never reaches a handler. */
  readonly #sweep = (): void => {
    this.#isSweepDue = false;
    const open = new Set<unknown>();
    for (const { state, mutations } of this.copy?._state.transactions.values() ?? [])
      if (state === 'pending' || state === 'persisting') for (const { key } of mutations) open.add(key);
    for (const id of this.#readings.keys()) if (!open.has(id)) this.#readings.delete(id);
  };
}
