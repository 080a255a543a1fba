/** Runs the validator of a field. */
import type { Column } from './column.ts';

/** A reason why a row is invalid. */
export interface Issue {
  /** The field, followed by the path within its value, such as `address.zip`. */
  readonly field: string;
  readonly message: string;
}

/** Returns the validator's output. If the value is invalid, adds to `issues` and returns undefined. Never throws. */
export function validate({ name, schema, isClearable }: Column, value: unknown, issues: Issue[]): unknown {
  try {
    const result = schema['~standard'].validate(value === null && isClearable ? undefined : value);
    if (result instanceof Promise) {
      result.catch(() => {});
      issues.push({ field: name, message: 'the validator is asynchronous or has thrown' });
    } else if (result.issues === undefined) return result.value;
    else {
      for (const { message, path = [] } of result.issues) {
        const keys = Array.from(path, (part) => String(typeof part === 'object' ? part.key : part));
        issues.push({ field: [name, ...keys].join('.'), message });
      }
    }
  } catch (error) {
    issues.push({ field: name, message: `the validator has thrown ${String(error)}` });
  }
  return undefined;
}

/** A stored value, or undefined for none, and the validator's output for it. */
export interface Reading {
  readonly input: unknown;
  readonly output: unknown;
}

/** Returns undefined if the input is invalid. */
export function readingOf(column: Column, input: unknown): Reading | undefined {
  const issues: Issue[] = [];
  const output = validate(column, input, issues);
  return issues.length === 0 ? { input, output } : undefined;
}

export const isValid = (column: Column, value: unknown): boolean => readingOf(column, value) !== undefined;

export const describe = (issues: readonly Issue[]): string =>
  issues.map(({ field, message }) => `${field}: ${message}`).join('; ');
