/**
 * The short form of a group of the dot index (crdts/engine/dot-index.ts). A group lists the paths of up to 16
 * consecutive dots. Such a path mostly starts like the one before it, which is in the same row, and ends like an
 * earlier one, which names the same field. After a tag, the short form has for each dot:
 *
 *     place      the dot's index in the low 4 bits; in the high 4 bits, the position of the earlier path
 *     start      how many bytes the path shares with the start of the path before it
 *     end        how many it shares with the end of that earlier path
 *     middle     the other bytes, with their length
 *
 * A group that would not get shorter is stored as it is. It starts with a dot's index, which is below both tags.
 *
 * The short form and both tags are stored in data files (packed-store.ts), so later releases must still read them.
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';

const SHORT = 0xff;
/** Precedes a value that is no group but starts with a tag, so that any bytes can be stored. */
const VERBATIM = 0xfe;
const GROUP_DOTS = 16;

const writer = new Writer();
/** Where each path of the current group starts and ends, in its long form. */
const starts = new Int32Array(GROUP_DOTS);
const ends = new Int32Array(GROUP_DOTS);
const long = new Uint8Array(GROUP_DOTS * (2 + 0xff));

/** Returns `group` itself, or a view that is valid until the next call of `shortGroup` or `longGroup`. */
export function shortGroup(group: Uint8Array): Uint8Array {
  if (writeShort(group) && writer.length < group.length) return writer.view();
  if ((group[0] ?? 0) < VERBATIM) return group;
  writer.reset().byte(VERBATIM);
  writer.bytes(group);
  return writer.view();
}

/** Returns false if the bytes are not a group. */
function writeShort(group: Uint8Array): boolean {
  writer.reset().byte(SHORT);
  for (let at = 0, i = 0, likely = 0; at < group.length; i++) {
    const dotIndex = group[at] as number;
    const from = at + 2;
    const to = from + (group[at + 1] ?? 0);
    if (i === GROUP_DOTS || dotIndex >= GROUP_DOTS || to > group.length) return false;
    let start = 0;
    if (i > 0) {
      const other = starts[i - 1] as number;
      const startMax = Math.min(to - from, (ends[i - 1] as number) - other);
      while (start < startMax && group[from + start] === group[other + start]) start++;
    }
    let end = 0;
    let earlier = 0;
    // The path after the last match mostly names the same field, in the row before. If so, the search ends there.
    for (let tried = 0; tried < i && from + start + end < to; tried++) {
      const j = (likely + tried) % i;
      const other = ends[j] as number;
      const endMax = Math.min(to - from - start, other - (starts[j] as number));
      let shared = 0;
      while (shared < endMax && group[to - 1 - shared] === group[other - 1 - shared]) shared++;
      if (shared <= end) continue;
      end = shared;
      earlier = j;
    }
    likely = earlier + 1;
    writer.byte(dotIndex | (earlier << 4));
    writer.byte(start);
    writer.byte(end);
    writer.byte(to - from - start - end);
    for (let k = from + start; k < to - end; k++) writer.byte(group[k] as number);
    starts[i] = from;
    ends[i] = at = to;
  }
  return true;
}

/**
 * Reverses `shortGroup`. Of a corrupt group, it returns the dots before the corruption. The scrub then finds records
 * that are not indexed, and rebuilds the index (src/core/repair/guard.ts).
 */
export function longGroup(stored: Uint8Array): Uint8Array {
  if (stored[0] !== SHORT) return stored[0] === VERBATIM ? stored.subarray(1) : stored;
  let length = 0;
  for (let at = 1, i = 0; at + 4 <= stored.length && i < GROUP_DOTS; i++) {
    const place = stored[at++] as number;
    const start = stored[at++] as number;
    const end = stored[at++] as number;
    const middle = stored[at++] as number;
    const earlier = place >> 4;
    if (at + middle > stored.length || start + middle + end > 0xff) break;
    if (start > lengthOf(i - 1, i) || end > lengthOf(earlier, i)) break;
    long[length++] = place & (GROUP_DOTS - 1);
    long[length++] = start + middle + end;
    starts[i] = length;
    for (let k = 0; k < start; k++) long[length++] = long[(starts[i - 1] as number) + k] as number;
    for (let k = 0; k < middle; k++) long[length++] = stored[at++] as number;
    for (let k = end; k > 0; k--) long[length++] = long[(ends[earlier] as number) - k] as number;
    ends[i] = length;
  }
  writer.reset().bytes(long.subarray(0, length));
  return writer.finish();
}

/** Returns the length of the path at `position`, or 0 if it is not among the first `count`. */
const lengthOf = (position: number, count: number): number =>
  position >= 0 && position < count ? (ends[position] as number) - (starts[position] as number) : 0;
