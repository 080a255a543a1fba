/**
 * Refuses the options that a call would otherwise ignore, because they are misspelt or misplaced.
 *
 * The client takes `w` and the like as the last argument of a write, and a store takes them in `with`. Plain JavaScript can
 * mix the two up. If a store ignored such an argument, a retry would count twice, and a write for three members would resolve on one.
 */
import { HearsayError } from '../errors/error.ts';

const WRITE_OPTIONS = ['w', 'operationId', 'idempotencyKey', 'timeoutMs', 'signal', 'sloppy'];

/** Throws `InvalidOption` if `argument` has a write option. Anything else passes, such as the index that `forEach` adds. */
export function refuseWriteOptions(argument: unknown): void {
  if (typeof argument !== 'object' || argument === null) return;
  const option = WRITE_OPTIONS.find((name) => Reflect.get(argument, name) !== undefined);
  if (option === undefined) return;
  const name = option === 'idempotencyKey' ? 'operationId' : option;
  const text = `This call has no option ${option}. Write through store.with({ ${name}: … }) instead.`;
  throw new HearsayError('InvalidOption', text, { option });
}

/** Reads and writes over HTTP may share one object of these. */
const REQUEST_OPTIONS = ['r', 'w', 'sloppy', 'timeoutMs', 'idempotencyKey', 'signal'];

/**
 * Throws `InvalidOption` for `operationId`, and for any other option that a call over HTTP would ignore. An instance of a
 * class passes, such as a `Request`, which gives its `signal`.
 */
export function checkRequestOptions(options: object, others: readonly string[] = []): void {
  const names = [...REQUEST_OPTIONS, ...others];
  if (typeof options !== 'object' || options === null) return checkOptionNames(options, names);
  if (Reflect.get(options, 'operationId') !== undefined) {
    const text = 'A write over HTTP has no option operationId. Pass idempotencyKey instead.';
    throw new HearsayError('InvalidOption', text, { option: 'operationId' });
  }
  if (Object.getPrototypeOf(options) !== Object.prototype) return;
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  checkOptionNames(Object.fromEntries(given), names);
}

const PAGE_OPTIONS = ['after', 'until', 'limit', 'reverse'];

/** Throws `InvalidOption` for an option of a listing that is neither one of a page nor in `others`. A misspelt bound would list everything. */
export function checkPageOptions(options: object | undefined, others: readonly string[] = []): void {
  if (options !== undefined) checkOptionNames(options, [...PAGE_OPTIONS, ...others]);
}

/** Throws `InvalidOption` unless `options` is an object that has only these names. */
export function checkOptionNames(options: object, names: readonly string[]): void {
  const isObject = typeof options === 'object' && options !== null;
  const option = isObject ? Object.keys(options).find((name) => !names.includes(name)) : 'options';
  if (option === undefined) return;
  const fault = isObject ? `Unknown option ${option}.` : 'The options must be an object.';
  throw new HearsayError('InvalidOption', `${fault} Valid options: ${names.join(', ')}.`, { option });
}
