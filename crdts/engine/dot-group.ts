/**
 * The bytes of one group of the dot index (dot-index.ts). A group lists the paths of up to 16 dots. A path mostly starts
 * like the one before it, which is in the same row, so each dot has only:
 *
 *     place      `LISTED` + the dot's index in the group, + `IS_REGISTER` if a register's type is left out at the end of the path
 *     shared     how many bytes its path shares with the start of the path before it
 *     rest       the other bytes, with their length
 *
 * Removing a dot leaves no byte that only its path had, so the name of a deleted key does not linger.
 *
 * Stores of format 8 and earlier have two other forms (docs/reference/FORMATS.md). `currentForm` converts them as they
 * are read. A corrupt group never throws: it lacks dots or has wrong paths, and the scrub then rebuilds the index.
 */
import { byteStringAt, Writer } from '../encoding/bytes.ts';
import type { Path } from '../encoding/path.ts';

/**
 * A group holds the dots whose keys (`keyOfDot`) differ only in the last four bits. Larger groups would make replacing
 * one dot expensive.
 */
export const GROUP_DOTS = 16;

const LISTED = 0x40;
const IS_REGISTER = 0x10;
const REGISTER_END = '\0r';
const HEAD_BYTES = 3;

const writer = new Writer();
/** The path that is being read. It has room for any two lengths. */
const path = new Uint8Array(2 * 0xff + REGISTER_END.length);

/** Appends a dot with the path `start + rest`, of less than 256 bytes, to a group whose last dot has bytes that begin with `previous`. */
export function writeDot(group: Writer, place: number, start: Path, rest: Path, previous: Path): void {
  const sharedMax = Math.min(start.length, previous.length);
  let shared = start === previous ? sharedMax : 0;
  while (shared < sharedMax && start.charCodeAt(shared) === previous.charCodeAt(shared)) shared++;
  const isRegister = rest.endsWith(REGISTER_END);
  const restLength = rest.length - (isRegister ? REGISTER_END.length : 0);
  group.byte(LISTED + place + (isRegister ? IS_REGISTER : 0));
  group.byte(shared);
  group.byte(start.length + restLength - shared);
  if (shared < start.length) group.byteString(start, shared);
  group.byteString(rest, 0, restLength);
}

const endOf = (group: Uint8Array, at: number): number => Math.min(group.length, at + HEAD_BYTES + (group[at + 2] ?? 0));

const placeAt = (group: Uint8Array, at: number): number => (group[at]! & ~IS_REGISTER) - LISTED;

/** Returns the offset of a dot, or the group's length if it is absent. */
function find(group: Uint8Array, place: number): number {
  let at = 0;
  while (at < group.length && placeAt(group, at) !== place) at = endOf(group, at);
  return at;
}

/** Reads the dot at `at` into `path`, which holds the `length` bytes of the one before it. Returns the new length. */
function readPath(group: Uint8Array, at: number, length: number): number {
  length = Math.min(length, group[at + 1] ?? 0);
  for (let from = at + HEAD_BYTES, end = endOf(group, at); from < end; from++) path[length++] = group[from]!;
  return length;
}

/** Reads up to the dot at `offset`, and returns the length of its bytes in `path`. */
function readUpTo(group: Uint8Array, offset: number): number {
  let length = 0;
  for (let at = 0; at <= offset && at < group.length; at = endOf(group, at)) length = readPath(group, at, length);
  return length;
}

/** Returns the path of the dot at `at`, which has just been read. */
function pathAt(group: Uint8Array, at: number, length: number): Path {
  if ((group[at]! & IS_REGISTER) === 0) return byteStringAt(path, 0, length);
  for (let i = 0; i < REGISTER_END.length; i++) path[length + i] = REGISTER_END.charCodeAt(i);
  return byteStringAt(path, 0, length + REGISTER_END.length);
}

/** Returns `previous` for `writeDot`. */
export const lastBytesOf = (group: Uint8Array): Path => byteStringAt(path, 0, readUpTo(group, group.length));

export function pathIn(group: Uint8Array, place: number): Path | undefined {
  const at = find(group, place);
  return at < group.length ? pathAt(group, at, readUpTo(group, at)) : undefined;
}

/** Returns all paths, by place. */
export function pathsIn(group: Uint8Array): (Path | undefined)[] {
  const paths = new Array<Path | undefined>(GROUP_DOTS);
  for (let at = 0, length = 0; at < group.length; at = endOf(group, at)) {
    const place = placeAt(group, at);
    length = readPath(group, at, length);
    if (place >= 0 && place < GROUP_DOTS) paths[place] ??= pathAt(group, at, length);
  }
  return paths;
}

/** Returns a copy without one dot, or `group` itself if it lacks the dot. */
export function withoutDot(group: Uint8Array, place: number): Uint8Array {
  const at = find(group, place);
  if (at === group.length) return group;
  const next = endOf(group, at);
  writer.reset().part(group, 0, at);
  // The next dot takes over the bytes that it shares only with this one.
  const takenCount = Math.min((group[next + 1] ?? 0) - group[at + 1]!, next - at - HEAD_BYTES);
  if (takenCount > 0) {
    writer.byte(group[next]!);
    writer.byte(group[at + 1]!);
    writer.byte(group[next + 2]! + takenCount);
    writer.part(group, at + HEAD_BYTES, at + HEAD_BYTES + takenCount);
  }
  writer.part(group, takenCount > 0 ? next + HEAD_BYTES : next, group.length);
  return writer.finish();
}

// ---------------------------------------------------------------- the forms of older stores

const SHORT = 0xff;

/** Returns the form that has each dot's place, and its whole path with the length. */
export function longForm(group: Uint8Array): Uint8Array {
  const paths = pathsIn(currentForm(group));
  writer.reset();
  paths.forEach((path, place) => {
    writer.byte(place);
    writer.byteStringBlob(path!);
  });
  return writer.finish();
}

/** Returns `stored` itself, unless it has an older form. */
export function currentForm(stored: Uint8Array): Uint8Array {
  const isShort = stored[0] === SHORT;
  if (!isShort && (stored[0] ?? LISTED) >= GROUP_DOTS) return stored;
  const paths: Path[] = [];
  writer.reset();
  for (let at = isShort ? 1 : 0; at < stored.length; ) {
    const place = stored[at++]!;
    const previous = paths.at(-1) ?? '';
    const start = isShort ? previous.slice(0, stored[at++]) : '';
    const endCount = isShort ? stored[at++]! : 0;
    const end = endCount > 0 ? paths[place >> 4]?.slice(-endCount) : '';
    const middleEnd = at + 1 + stored[at]!;
    if (!(middleEnd <= stored.length) || end === undefined || paths.length === GROUP_DOTS) break;
    const whole = start + byteStringAt(stored, at + 1, middleEnd) + end;
    if (whole.length > 0xff) break;
    writeDot(writer, place & (GROUP_DOTS - 1), whole, '', previous);
    paths.push(whole);
    at = middleEnd;
  }
  return writer.finish();
}
