/** The scrub of a store with a data file reads at one rate, in whole pages or in parts. */
import { expect, test } from 'vitest';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { EMPTY_RECORD } from '../../../../crdts/records/record.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { Fingerprint } from '../../../../src/core/repair/fingerprint.ts';
import { Guard } from '../../../../src/core/repair/guard.ts';
import type { Core } from '../../../../src/core/sync/core.ts';
import { sha256 } from '../../../../src/platform/system/hash.ts';

/** Returns how many records each step of the scrub reads in three seconds. */
function stepsWith(changesPerSecond: number): number[] {
  const engine = new Engine(new MemoryStore());
  engine.begin('12345678' as Actor);
  for (let i = 0; i < 1_000; i++) engine.apply(setRegister(typed(keyPrefix(`key ${i}`), 'register'), i, 0), 1);
  const steps: number[] = [];
  let hashCount = 0;
  const hash = (bytes: Uint8Array): Uint8Array => {
    hashCount++;
    return sha256(bytes);
  };
  const withPageChecks = (read: () => void): void => {
    hashCount = 0;
    read();
    steps.push(hashCount);
  };
  const core = { engine, pace: { scrubMs: 1_000 } } as Core;
  const nothing = new Fingerprint(hash, 1);
  const fail = (): never => expect.fail('the sum stays');
  const guard = new Guard(
    core,
    { fingerprint: nothing, wantedVersion: 1, rehashed: fail, lost: fail },
    { withPageChecks },
    0,
  );
  for (let monoMs = 0, changeCount = 0; monoMs < 3_000; monoMs++) {
    for (; changeCount < (changesPerSecond * (monoMs + 1)) / 1_000; changeCount++)
      guard.changed('', nothing, EMPTY_RECORD, EMPTY_RECORD);
    guard.tick({ monoMs, wallMs: monoMs });
  }
  return steps;
}

test('an idle store reads one page a second', () => {
  expect(stepsWith(0)).toEqual([200, 200, 200]);
});

test('while records change, it reads as many in short steps', () => {
  expect(stepsWith(200)).toEqual(Array(24).fill(25));
});

test('while very many change, it takes only every tenth of those steps', () => {
  expect(stepsWith(2_000)).toEqual([25, 25, 25]);
});
