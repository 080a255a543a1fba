/** The remaining time to live in a read. The node computes it, so it does not depend on the client's wall clock. */
import type { Place } from '../../../../crdts/handles.ts';
import { readRecord } from '../../../../crdts/host.ts';
import { elementPath, type TypeName, typed } from '../../../../crdts/path.ts';
import { expiryOf } from '../../../../crdts/record.ts';
import type { Value } from '../../../../crdts/value.ts';
import type { Writes } from '../../types/api-store.ts';
import type { Schema } from '../schema.ts';

export const TTL_LEFT: Schema = {
  type: 'integer',
  minimum: 1,
  description: 'The remaining time to live in milliseconds. Absent if the value does not expire.',
};

/** Returns the `ttlMs` field of a register, a flag or a set's `element`. A container has no time to live of its own. */
export function ttlField(place: Place<Writes>, type: TypeName, element?: Value): { ttlMs: number } | undefined {
  if (element === undefined && type !== 'register' && !type.startsWith('flag')) return undefined;
  const path = typed(place['prefix'], type);
  return readRecord(place['host'], element === undefined ? path : elementPath(path, element), (entries, nowMs) => {
    const ttlMs = Math.ceil(expiryOf(entries) - nowMs);
    return ttlMs > 0 ? { ttlMs } : undefined;
  });
}
