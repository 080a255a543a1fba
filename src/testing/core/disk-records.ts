/**
 * Reads the records and indexes of a simulated disk directly, so that checks do not depend on a running replica.
 *
 * The keys here repeat the stored layout of crdts/engine/key-layout.ts, and must match it. A *row* in this file is the
 * stored form of one record, and not an item of a collection.
 */
import { DotIndex } from '../../../crdts/engine/dot-index.ts';
import { kindPrefix } from '../../../crdts/engine/key-layout.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { EMPTY_RECORD, expiryOf, type StoredRecord, TOMBSTONE } from '../../../crdts/records/record.ts';
import { verify } from '../../core/inspect/verify.ts';
import { rowIn, type SimulatedDisk } from './disk.ts';
import { cheapHash } from '../kit/random.ts';
import { type DotId, idOf, type SimulatedEvent } from './event.ts';

export const ROWS = kindPrefix('r');
export const ROWS_END = endOfKeys(kindPrefix('r'));
export const TOMBSTONES = kindPrefix('g');
const TOMBSTONES_END = endOfKeys(kindPrefix('g'));
export const FINGERPRINT = kindPrefix('k');
export const ROW_SPACE = 'r'.charCodeAt(0);
export const TOMBSTONE_INDEX = 'g'.charCodeAt(0);

/** The bytes of a garbled row. */
export const GARBAGE = Uint8Array.of(0xff);

export const dotIndexOn = (disk: SimulatedDisk): DotIndex => new DotIndex(disk);

/** Returns the findings of `verify` for a disk. */
export function findingsOn(disk: SimulatedDisk): string[] {
  const verifying = verify(disk, new Engine(disk), cheapHash);
  for (;;) {
    const { done, value } = verifying.next();
    if (done) return value.findings.map(({ what, path }) => `${what} at ${JSON.stringify(path)}`);
  }
}

/** Decodes a row. A corrupted row reads as empty. */
export const rowOf = (bytes: Uint8Array | undefined): StoredRecord =>
  bytes === undefined || isSame(bytes, GARBAGE) ? EMPTY_RECORD : rowIn(bytes);

/** Returns true if the event's record on `disk` holds its dot. */
export const isOn = (disk: SimulatedDisk, { id, path }: SimulatedEvent): boolean =>
  rowOf(disk.get(ROWS + path)).entries.some((entry) => idOf(entry) === id);

/** The dots that are live in the rows of a disk, sorted. */
export function liveOn(disk: SimulatedDisk): DotId[] {
  const ids: DotId[] = [];
  for (const [, value] of disk.range(ROWS, ROWS_END)) {
    for (const entry of rowOf(value).entries) if (entry.kind === 'live') ids.push(idOf(entry));
  }
  return ids.sort();
}

/**
 * Counts the tombstones on a disk that can be pruned once every member has them. A counter's reset tombstone is needed
 * while its record has live additions. Reset tombstones are not counted at all without `withMarks`.
 */
export function tombstonesOf(disk: SimulatedDisk, withMarks = true, withCausalContext = true): number {
  let count = 0;
  const dots = dotIndexOn(disk);
  for (const [key] of disk.range(TOMBSTONES, TOMBSTONES_END)) {
    const id = key.slice(TOMBSTONES.length);
    const { entries, causalContext } = rowOf(disk.get(ROWS + (dots.get(id) ?? '')));
    if (!withCausalContext && causalContext !== null) continue;
    const isMark = entries.some((entry) => entry.kind === TOMBSTONE && entry.body.length > 0 && idOf(entry) === id);
    if (!isMark || (withMarks && !entries.some(({ kind }) => kind === 'live'))) count++;
  }
  return count;
}

/** Returns the latest expiry time on this disk that is at most `maxMs`, or 0 if there is none. */
export function latestExpiry(disk: SimulatedDisk, maxMs: number): number {
  let latest = 0;
  for (const [, value] of disk.range(ROWS, ROWS_END)) {
    const expires = expiryOf(rowOf(value).entries);
    if (expires > latest && expires <= maxMs) latest = expires;
  }
  return latest;
}

export function isSame(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}
