/**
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

/** The opposite mistake, in a write over HTTP. Throws `InvalidOption`. */
export function refuseOperationId(options: object): void {
  if (Reflect.get(options, 'operationId') === undefined) return;
  const text = 'A write over HTTP has no option operationId. Pass idempotencyKey instead.';
  throw new HearsayError('InvalidOption', text, { option: 'operationId' });
}

const PAGE_OPTIONS = ['after', 'until', 'limit', 'reverse'];

/** Throws `InvalidOption` for an option of a listing that is neither one of a page nor in `others`. A misspelt bound would list everything. */
export function checkPageOptions(options: object | undefined, others: readonly string[] = []): void {
  if (options === undefined) return;
  const names = [...PAGE_OPTIONS, ...others];
  const isObject = typeof options === 'object' && options !== null;
  const option = isObject ? Object.keys(options).find((name) => !names.includes(name)) : 'options';
  if (option === undefined) return;
  const fault = isObject ? `Unknown option ${option}.` : 'The options must be an object.';
  throw new HearsayError('InvalidOption', `${fault} Valid options: ${names.join(', ')}.`, { option });
}
