import { expect, test, vi } from 'vitest';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { EMPTY_RECORD, type Entry, type StoredRecord } from '../../../../crdts/records/record.ts';
import { Fingerprint } from '../../../../src/core/repair/fingerprint.ts';
import { LargeHashes } from '../../../../src/core/repair/large-hashes.ts';
import { sha256 } from '../../../../src/platform/system/hash.ts';

const recordOf = (fields: Partial<Entry>): StoredRecord => ({
  entries: [{ actor: 'aaaaaaaa' as Actor, n: 1, time: 1, kind: 'live', expires: 0, body: Uint8Array.of(1), ...fields }],
  causalContext: null,
});

test('a large value is hashed once, also when it is replaced or deleted', () => {
  const hash = vi.fn(sha256);
  const [running, large] = [new Fingerprint(hash, 1), new LargeHashes()];
  const version = (n: number) => (n === 0 ? EMPTY_RECORD : recordOf({ n, body: new Uint8Array(10_000).fill(n) }));
  for (let n = 1; n <= 5; n++) for (const path of ['p', 'q']) running.change(path, version(n - 1), version(n), large);
  running.change('p', version(5), EMPTY_RECORD, large);
  const recomputed = new Fingerprint(sha256, 1);
  recomputed.addRow('q', version(5));
  expect(running.bytes()).toEqual(recomputed.bytes());
  expect(hash).toHaveBeenCalledTimes(10);
});

test('concurrent large values each leave the fingerprint with their own hash', () => {
  const [running, large] = [new Fingerprint(sha256, 2), new LargeHashes()];
  const [mine, theirs] = ['aaaaaaaa', 'bbbbbbbb'].map((actor, i) =>
    recordOf({ actor: actor as Actor, body: new Uint8Array(10_000).fill(i) }),
  ) as [StoredRecord, StoredRecord];
  const both = { entries: [...mine.entries, ...theirs.entries], causalContext: null };
  running.change('p', EMPTY_RECORD, mine, large);
  running.change('p', mine, both, large);
  running.change('p', both, EMPTY_RECORD, large);
  expect(running.isZero).toBe(true);
});

test.each([
  ['path', 'q', {}],
  ['actor', 'p', { actor: 'bbbbbbbb' as Actor }],
  ['number', 'p', { n: 2 }],
  ['time', 'p', { time: 2 }],
  ['payload', 'p', { body: Uint8Array.of(2) }],
])('a dot that is read back with a corrupt %s does not cancel the one that was written', (_, path, fields) => {
  const fingerprint = new Fingerprint(sha256, 2);
  fingerprint.addRow('p', recordOf({}));
  fingerprint.change(path, recordOf(fields), EMPTY_RECORD);
  expect(fingerprint.isZero).toBe(false);
});
