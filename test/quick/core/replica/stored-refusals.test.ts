/** How a leaf tells that a write was refused for a missing row. */
import { expect, test } from 'vitest';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { readBatchRefusal, writeBatchRefusal, BLANK, lacksRow } from '../../../../src/core/cluster/notices.ts';

const NO_ROW = 'tasks has no such row. It may have been deleted, or its insert may have been refused.';

test.each([
  { stated: true, reason: 'Weg.', expected: true },
  { stated: false, reason: NO_ROW, expected: false },
  { stated: undefined, reason: NO_ROW, expected: true },
  { stated: undefined, reason: 'The row was deleted.', expected: true },
  { stated: undefined, reason: 'Not yours.', expected: false },
])('the flag decides, and the reason only without one: $stated, $reason', ({ stated, reason, expected }) => {
  const writer = new Writer();
  writeBatchRefusal(writer, { ...BLANK, reason, lacksRow: stated });
  expect(lacksRow(readBatchRefusal(new Reader(writer.finish())))).toBe(expected);
});
