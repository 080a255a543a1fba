/** Random agreement operations on a few names, so that they conflict. */
import fc from 'fast-check';
import type { Operation } from '../../../src/core/protocol/agreement.ts';

const name = fc.constantFrom('a', 'ab', 'é');
const job = fc.constantFrom('1', '2', '3');
const value = fc.uint8Array({ maxLength: 40 });
const text = fc.constantFrom('', 'a text of some length');
const ttlMs = fc.constantFrom(100, 5_000);
const delayMs = fc.constantFrom(0, 0, 300);
/** A test replaces 1 with the row's current token or version. */
const token = fc.constantFrom(1, 1, 1, 2);
const type = <const Types extends string[]>(...types: Types) => fc.constantFrom<Types[number]>(...types);
const record = <T>(fields: { [Key in keyof T]: fc.Arbitrary<T[Key]> }) => fc.record(fields, { noNullPrototype: true });

export const operations = fc.oneof(
  record({ type: type('read'), name, kind: type('key', 'lease') }),
  record({ type: type('read'), name, kind: type('job'), job }),
  record({ type: type('put'), name, version: fc.constantFrom(null, 0, 1, 2), value: fc.option(value) }),
  record({ type: type('acquire', 'claim', 'claim'), name, owner: text, ttlMs }),
  record({ type: type('renew', 'release'), name, token }),
  record({ type: type('enqueue'), name, job, value, delayMs, attemptsMax: fc.constantFrom(1, 2) }),
  record({ type: type('extend', 'ack'), name, job, token }),
  record({ type: type('nack'), name, job, token, delayMs, error: text }),
  record({ type: type('requeue', 'requeue', 'discard'), name, job }),
) as fc.Arbitrary<Operation>;

export const requestId = (number: number): string => number.toString(16).padStart(32, '0');
