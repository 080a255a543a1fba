/** Finds the rows among a peer's records. A peer sends in the order of the dots, so the fields of one write are adjacent. */
import { hasPrefix } from '../encoding/bytes.ts';
import type { Path } from '../encoding/path.ts';
import type { Entry, SentRecord } from '../records/record.ts';
import { isFieldSuffix, mapOf, STEP_FIELDS_MAX } from './row-edits.ts';

export interface ReceivedRow {
  /** See `RowChange`. */
  readonly map: Path;
  /** One for each record of the row. */
  readonly suffixes: readonly Path[];
}

const LONE: readonly Path[] = [''];

/** The fields that were last found at each place. Equal suffixes are then one string, which compares at once. */
const lastSuffixes: Path[] = [];

/** Returns the row that begins at `from`. If it has several records, they are different fields with consecutive dots. */
export function receivedRowAt(records: readonly SentRecord[], from: number): ReceivedRow {
  const first = records[from]!;
  const map = mapOf(first.path);
  const suffixes: Path[] = [];
  for (let at = from; map !== '' && at < records.length && suffixes.length < STEP_FIELDS_MAX; at++) {
    const { path, entries } = records[at]!;
    if (!isOnlyDot(entries, first.entries[0], at - from) || !hasPrefix(path, map)) break;
    const suffix = fieldAt(path, map.length, at - from);
    if (suffix === undefined || suffixes.includes(suffix)) break;
    suffixes.push(suffix);
  }
  return suffixes.length === 0 ? { map: first.path, suffixes: LONE } : { map, suffixes };
}

function isOnlyDot(entries: readonly Entry[], first: Entry | undefined, distance: number): boolean {
  if (entries.length !== 1) return false;
  const { kind, actor, n } = entries[0]!;
  return kind !== 'omitted' && actor === first!.actor && n === first!.n + distance;
}

/** Returns the rest of `path`, if that is the suffix of a field. */
function fieldAt(path: Path, at: number, place: number): Path | undefined {
  const last = lastSuffixes[place];
  if (last?.length === path.length - at && path.endsWith(last)) return last;
  const suffix = path.slice(at);
  return isFieldSuffix(suffix) ? (lastSuffixes[place] = suffix) : undefined;
}
