/**
 * Counts the work of synchronous code, so that a test can check how it grows without measuring time.
 *
 * Work is the bytes that are read from or written to a `MemoryStore`, plus the elements that array searches and
 * filters visit, plus the entries put into maps.
 */
import { MemoryStore } from '../../crdts/ordered/memory.ts';

type Method = (this: unknown, ...values: unknown[]) => unknown;

/** A stored dot takes about this many bytes. */
const BYTES_A_STEP = 16;

export function workOf(run: () => void): number {
  let work = 0;
  const undo: (() => void)[] = [];
  const wrap = (prototype: object, name: string, wrapped: (original: Method) => Method): void => {
    const methods = prototype as Record<string, Method>;
    const original = methods[name] as Method;
    const isOwn = Object.hasOwn(prototype, name);
    methods[name] = wrapped(original);
    undo.push(() => (isOwn ? (methods[name] = original) : delete methods[name]));
  };
  const count = (prototype: object, name: string, of: (self: unknown, values: unknown[], result: unknown) => number) =>
    wrap(
      prototype,
      name,
      (original) =>
        function (...values) {
          const result = original.apply(this, values);
          work += of(this, values, result);
          return result;
        },
    );
  const stepsOf = (bytes: unknown): number => (bytes instanceof Uint8Array ? bytes.length / BYTES_A_STEP : 0);
  for (const name of ['some', 'every', 'find', 'findIndex', 'filter'])
    wrap(
      Array.prototype,
      name,
      (original) =>
        function (test) {
          return original.call(this, (item: unknown, at: number, all: unknown) => {
            work++;
            return (test as Method)(item, at, all);
          });
        },
    );
  count(Array.prototype, 'includes', (self, [item]) => (self as unknown[]).indexOf(item) + 1 || (self as []).length);
  count(Array.prototype, 'map', (self) => (self as []).length);
  count(Map.prototype, 'set', () => 1);
  count(MemoryStore.prototype, 'get', (_, __, bytes) => stepsOf(bytes));
  count(MemoryStore.prototype, 'put', (_, [, bytes]) => stepsOf(bytes));
  try {
    run();
  } finally {
    for (const step of undo) step();
  }
  return work;
}
