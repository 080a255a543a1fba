/**
 * Remembers what the registers of a table have shown. That has two uses:
 *
 * - A field keeps its output while its stored value is the same. Otherwise a row that is older than a field with the
 *   default `Date.now() + WEEK` would show another time after each edit.
 * - A form may be saved after somebody else has changed a field. Its value is then an earlier output, and must not be
 *   transformed again.
 *
 * An output that equals its input needs no entry, so most rows have none.
 *
 * An *input* is a stored value, and its *output* is what the field's validator returns for it. A *reading* is a pair of
 * both.
 */
import type { Column } from '../schema/column.ts';
import { isSame, keyOf } from '../schema/equality.ts';
import { type Issue, type Reading, validate } from '../schema/validation.ts';
import { outputIn } from '../schema/row-defaults.ts';

/** Per field of a row. The value of a form that has missed more changes of one field counts as an input. */
const READINGS_MAX = 16;

interface Remembered extends Reading {
  readonly column: Column;
  /** The key of the output when it was made. */
  readonly key: string;
}

/** False if the app has changed the output in place, as with `row.due.setDate(1)`. It is then a new value. */
const isIntact = ({ output, key }: Remembered): boolean => keyOf(output) === key;

export class Readings {
  /** By row id, the latest first. */
  readonly #rows = new Map<string, Remembered[]>();

  /** Like `outputIn`. */
  output(id: string, column: Column, input: unknown, issues: Issue[]): unknown {
    // The built-in validators have constant defaults and no transforms.
    if (column.schema['~standard'].vendor === 'hearsay') return validate(column, input, issues);
    const all = this.#rows.get(id) ?? [];
    const known = all.find((each) => each.column === column && isSame(each.input, input) && isIntact(each));
    if (known !== undefined) return known.output;
    const { length } = issues;
    const output = outputIn(id, column, input, issues);
    if (issues.length > length || isSame(input, output)) return output;
    let count = 1;
    const kept = all.filter((each) => each.column !== column || ++count <= READINGS_MAX);
    this.#rows.set(id, [{ column, input, output, key: keyOf(output) }, ...kept]);
    return output;
  }

  /** Returns the latest reading in which the field showed `output`. */
  find(id: string, column: Column, output: unknown): Reading | undefined {
    return this.#rows.get(id)?.find((each) => each.column === column && isSame(each.output, output) && isIntact(each));
  }

  has(id: string): boolean {
    return this.#rows.has(id);
  }

  forget(id: string): void {
    this.#rows.delete(id);
  }
}
