/**
 * Reports of writes that were applied twice and could not be reverted (revert.ts). Somebody has to correct those by hand.
 *
 * A report is a system record of the default space, so every member shows it, also for a space that it does not hold.
 *
 * Its value is a `Duplicate` as an object, so those field names are stored.
 */
import { unlessMalformed } from '../../../../crdts/errors/corruption.ts';
import { type Edit, type Engine, keyOfNumber } from '../../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { registerValue, setRegister } from '../../../../crdts/types/register.ts';
import { MOVE_NOTES } from '../data/expiry.ts';

const REPORTS: Path = `${MOVE_NOTES}O`;

/** Long enough for an owner who looks once a week. */
const REPORT_TTL_MS = 7 * 86_400_000;

/** The most reports that are read. The log has them all. */
export const REPORTS_READ_MAX = 1_000;

export interface Duplicate {
  /** Why it stays: the addition may have been sold, somebody has edited the list item, or the batch was too large to note. */
  readonly reason: 'stock-addition' | 'edited-item' | 'large-batch';
  /** Absent for the default space. */
  readonly space?: string;
  /** For a large batch, one of its keys, or empty. */
  readonly key: string;
  /** What was added to the stock once too often. */
  readonly amount?: number;
  /** The wall clock time of the surplus attempt. */
  readonly atMs: number;
}

/** `name` must be unique among the reports of this millisecond. */
export function reportOf(duplicate: Duplicate, nowMs: number, name: string): Edit {
  const expiresMs = Math.ceil(nowMs) + REPORT_TTL_MS;
  return setRegister(REPORTS + keyOfNumber(expiresMs) + name, { ...duplicate }, expiresMs);
}

/** Returns the oldest reports that have not expired. Skips corrupt ones. */
export function reportsIn(engine: Engine, nowMs: number): Duplicate[] {
  const reports: Duplicate[] = [];
  for (const [, record] of engine.storedRows(REPORTS + keyOfNumber(Math.floor(nowMs)), endOfPrefix(REPORTS))) {
    const value: unknown = unlessMalformed(() => registerValue(record?.entries ?? [], nowMs));
    if (isDuplicate(value)) reports.push(value);
    if (reports.length === REPORTS_READ_MAX) break;
  }
  return reports;
}

function isDuplicate(value: unknown): value is Duplicate {
  const { key, atMs } = (value ?? {}) as Partial<Duplicate>;
  return typeof key === 'string' && typeof atMs === 'number';
}
