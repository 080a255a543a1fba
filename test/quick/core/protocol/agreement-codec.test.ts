/** The validation and the encoding of agreement messages. Rows and steps are covered by test/quick/core/agreement/table.test.ts. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Table } from '../../../../src/core/agreement/table.ts';
import { checkOperation, fitText } from '../../../../src/core/protocol/agreement-check.ts';
import {
  decodeLeafMessage,
  decodeMemberMessage,
  encodeLeafMessage,
  encodeMemberMessage,
} from '../../../../src/core/protocol/agreement-leaf.ts';
import { type Operation, TTL_MS_MAX } from '../../../../src/core/protocol/agreement.ts';
import { operations, requestId } from '../../../support/agreement/agreement-arbitraries.ts';
import { runs, SEED } from '../../../support/effort.ts';
import { codeThrown } from '../../../support/stores.ts';

test('requests and answers survive encoding, and corrupt ones throw only Malformed', () => {
  const table = new Table();
  let id = 0;
  fc.assert(
    fc.property(operations, fc.nat(), fc.nat(255), (operation, at, byte) => {
      const request = { id: requestId(++id), since: id % 20 === 0 ? 2 ** 52 : table.revision, operation };
      const call = { type: 'submit', id, request } as const;
      const reply = { type: 'answer', id, answer: table.execute(request) } as const;
      for (const [message, bytes, decode] of [
        [call, encodeLeafMessage(call), decodeLeafMessage],
        [reply, encodeMemberMessage(reply), decodeMemberMessage],
      ] as const) {
        expect(decode(bytes)).toEqual(message);
        for (const wrong of [bytes.subarray(0, at % bytes.length), Uint8Array.of(...bytes, byte)])
          expect(codeThrown(() => decode(wrong))).toBe('Malformed');
        try {
          decode(bytes.with(at % bytes.length, byte));
        } catch (error) {
          expect(error).toMatchObject({ code: 'Malformed' });
        }
      }
    }),
    { numRuns: runs(500), seed: SEED },
  );
});

const put = { type: 'put', name: 'a', version: 0, value: null };
const acquire = { type: 'acquire', name: 'a', owner: '', ttlMs: 100 };
const enqueue = { type: 'enqueue', name: 'a', job: 'j', value: new Uint8Array(16_384), delayMs: 0, attemptsMax: 1 };

test.each([
  ['KeyEmpty', { ...put, name: '' }],
  ['KeyTooLong', { ...put, name: 'é'.repeat(257) }],
  ['InvalidKey', { ...put, name: 'a\0b' }],
  ['InvalidKey', { ...put, name: '\ud800' }],
  ['InvalidKey', { type: 'read', kind: 'job', name: 'a' }],
  ['ValueTooLarge', { ...enqueue, value: new Uint8Array(16_385) }],
  ['InvalidValue', { ...put, value: 'text' }],
  ['InvalidOption', { ...put, version: -1 }],
  ['InvalidOption', { ...put, version: undefined }],
  ['InvalidOption', { ...acquire, ttlMs: 99 }],
  ['InvalidOption', { ...acquire, owner: 'o'.repeat(513) }],
  ['InvalidOption', { ...enqueue, delayMs: TTL_MS_MAX + 1 }],
  ['InvalidOption', { ...enqueue, attemptsMax: 0 }],
  ['InvalidOption', { type: 'renew', name: 'a', token: -1 }],
  ['InvalidOption', { type: 'rename', name: 'a' }],
])('an invalid operation throws %s (%#)', (code, operation) => {
  expect(codeThrown(() => checkOperation(operation as Operation))).toBe(code);
});

test('operations at the limits are valid, and any text can be made to fit', () => {
  const owner = fitText(`\0\ud800${'😀'.repeat(200)}`);
  expect(owner).toBe(` \ufffd${'😀'.repeat(127)}`);
  for (const operation of [{ ...put, name: 'é'.repeat(256) }, { ...acquire, owner }, enqueue])
    expect(() => checkOperation(operation as Operation)).not.toThrow();
});
