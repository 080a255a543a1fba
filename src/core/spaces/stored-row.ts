/** Computes the directory row of a copy from its stored keys, as its replica would after loading it. */
import type { Engine } from '../../../crdts/engine/engine.ts';
import { hashBytes } from '../../../crdts/causality/hashed-clock.ts';
import { FINGERPRINT_BYTES } from '../repair/fingerprint.ts';
import { PendingRemovals } from '../replica/data/pending-removals.ts';
import { digestOf } from './directory.ts';
import { storedFileDueMs } from './file-work.ts';
import { TIME_MS_MAX } from './keys.ts';
import { NO_WORK, type Row } from './rows.ts';
import type { Hash } from './stored.ts';
import { FINGERPRINT_KEY } from '../../../crdts/engine/key-layout.ts';

/** See `CopySummary.state`. */
export const stateOf = ({ clock, watermarks }: Engine, fingerprint: Uint8Array): Uint8Array | null =>
  clock.isEmpty ? null : Uint8Array.of(...hashBytes(clock), ...hashBytes(watermarks), ...fingerprint);

export function rowOfStored(name: string, copy: number, engine: Engine, hash: Hash): Row {
  const state = stateOf(
    engine,
    engine.store.get(FINGERPRINT_KEY)?.subarray(0, FINGERPRINT_BYTES) ?? new Uint8Array(FINGERPRINT_BYTES),
  );
  const hasFiles = storedFileDueMs(engine.store) !== undefined;
  const hasWorkNow = hasFiles || engine.tombstones(1).length > 0 || new PendingRemovals(engine).size > 0;
  const workMs = hasWorkNow ? 0 : (engine.expiring(0, Number.MAX_SAFE_INTEGER - 1, 1)[0]?.expires ?? null);
  // The member looks at the row as soon as it can, and then sets the proper time.
  const work = workMs === null ? NO_WORK : { ...NO_WORK, workMs: Math.min(workMs, TIME_MS_MAX), dueMs: 1 };
  return { ...work, name, copy, isDeleted: false, digest: digestOf(name, state, hash) };
}
