/**
 * What the cluster stores for a feed: system registers in the default space, which leaves do not hold.
 *
 *     ch name                      the head: the feed's scope, its last acknowledged batch, and its lag
 *     cm generation d              the mark of the default space
 *     cm generation slot           the slot's sum: what its holders report if nothing in it is new
 *     cm generation slot name      the mark of a named space
 *
 * A *mark* says how far one space has been delivered. An older mark only causes repeats, so a record that is missing or
 * unreadable counts as none. A feed that starts again takes a new *generation*, and the records of the old one are removed.
 *
 * These paths, the field names of `Head` and the bytes of `encodeMark` are stored, and other releases read them.
 * src/core/feed/page.ts explains *listings*, and docs/internals/FEED.md the design. A *session* serves one consumer
 * (src/runtime/feed/session.ts). A *directory row* summarises a copy of a space (src/core/spaces/directory.ts).
 */
import { decodeUtf8, encodeUtf8, fromByteString, Reader, toByteString, Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { readHash, writeHash } from '../protocol/spaces.ts';
import { FEED_RECORDS } from '../replica/links/parking.ts';

export interface Mark {
  /** The digest of the space's directory row, if that state was delivered completely. Otherwise 0. */
  readonly digest: bigint;
  /** The events whose keys were delivered, or will be by the listing. It may be abbreviated (sync/clocks/clock-bases.ts). */
  readonly position: Clock;
  /** A write quorum had this clock. A copy that contains it has every state that was delivered. */
  readonly witness: Clock;
  /** The path at which an unfinished listing continues, or ''. */
  readonly cursor: Path;
  /** Whether the deletion of the space was delivered. */
  readonly isDeleted: boolean;
}

export interface Scope {
  /** The prefix of the named spaces, or null for none. */
  readonly spaces: string | null;
  readonly defaultSpace: boolean;
  readonly prefix: string;
}

export interface Head extends Scope {
  /** 16 hexadecimal digits. */
  readonly generation: string;
  /** The number of the last acknowledged batch. */
  readonly sequence: number;
  /** The member that runs the session, or null. */
  readonly node: string | null;
  /** Whether the session has a remote consumer, which may outlive the member's process. */
  readonly isReserved?: boolean;
  /** Whether a space may have been listed again since its mark was stored. Unfinished listings must then restart. */
  readonly isRelisting?: boolean;
  readonly updatedMs: number;
  /** When the oldest unacknowledged change was noticed, or null if there is none. */
  readonly behindMs: number | null;
  readonly pendingSpaces: number;
  readonly error: string | null;
}

const HEADS: Path = `${FEED_RECORDS}h`;
const MARKS: Path = `${FEED_RECORDS}m`;

const partOf = (name: string): Path => toByteString(encodeUtf8(name));

export const pathOfHead = (name: string): Path => HEADS + partOf(name);
const prefixOfMarks = (generation: string): Path => MARKS + generation;
export const pathOfSum = (generation: string, slot: number): Path =>
  prefixOfMarks(generation) + slot.toString(16).padStart(3, '0');

/** `slot` is ignored for the default space. */
export const pathOfMark = (generation: string, slot: number, space: string | null): Path =>
  space === null ? `${prefixOfMarks(generation)}d` : pathOfSum(generation, slot) + partOf(space);

export const nameAfter = (prefix: Path, path: Path): string => decodeUtf8(fromByteString(path.slice(prefix.length)));

export const covers = ({ spaces, defaultSpace }: Scope, space: string | null): boolean =>
  space === null ? defaultSpace : spaces !== null && space.startsWith(spaces);

/** Since when the feed may have missed changes. */
export const staleSinceMs = ({ behindMs, updatedMs }: Head): number => behindMs ?? updatedMs;

// ---------------------------------------------------------------- reading

type Stored = Pick<Engine, 'read' | 'revision' | 'storedRows'>;

function unlessCorrupt<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, ['Malformed', 'RecordDamaged'])) return undefined;
    throw error;
  }
}

export const valueAt = (engine: Stored, path: Path): Value | undefined =>
  unlessCorrupt(() => registerValue(engine.read(path).entries, 0));

/** Returns the records whose paths start with `prefix` and are longer. */
export function valuesUnder(engine: Stored, prefix: Path): [Path, Value][] {
  return [...engine.storedRows(`${prefix}\0`, endOfPrefix(prefix))].flatMap(([path, row]) => {
    const value = unlessCorrupt(() => registerValue(row?.entries ?? [], 0));
    return value === undefined ? [] : [[path, value]];
  });
}

export function headOf(value: Value | undefined): Head | undefined {
  const head = value as Partial<Head> | null | undefined;
  const isValid =
    typeof head?.generation === 'string' &&
    typeof head.prefix === 'string' &&
    [head.sequence, head.updatedMs, head.behindMs ?? 0, head.pendingSpaces].every(Number.isFinite) &&
    [head.spaces, head.node, head.error].every((text) => text === null || typeof text === 'string');
  return isValid ? (head as Head) : undefined;
}

/** By the revision of the engine. */
const knownHeads = new WeakMap<object, readonly (readonly [string, Head])[]>();

/** Returns all feeds by name. It reads nothing while the engine is unchanged. */
export function headsIn(engine: Stored): readonly (readonly [string, Head])[] {
  const { revision } = engine;
  const heads =
    knownHeads.get(revision) ??
    valuesUnder(engine, HEADS).flatMap(([path, value]) => {
      const [name, head] = [unlessCorrupt(() => nameAfter(HEADS, path)), headOf(value)];
      return name === undefined || head === undefined ? [] : [[name, head] as const];
    });
  knownHeads.set(revision, heads);
  return heads;
}

/** Whether any feed has stored a slot's sum or the mark of a named space. Those sort before the default space's mark. */
export const hasSeenSpaces = (engine: Stored): boolean =>
  headsIn(engine).some(([, { generation }]) => {
    const [first] = engine.storedRows(pathOfSum(generation, 0), pathOfMark(generation, 0, null));
    return first !== undefined;
  });

/** Yields the paths of the marks whose generation has no head, a thousand at a time. The caller may write in between. */
export function* orphansIn(engine: Stored): Generator<Path[]> {
  for (let start = MARKS; ; ) {
    const prefixes = headsIn(engine).map(([, { generation }]) => prefixOfMarks(generation));
    const paths: Path[] = [];
    const from = start;
    for (const [path, row] of engine.storedRows(start, endOfPrefix(MARKS))) {
      const used = prefixes.find((prefix) => path.startsWith(prefix));
      start = used === undefined ? `${path}\0` : endOfPrefix(used);
      if (used !== undefined) break;
      if (row?.entries.some(({ kind }) => kind === 'live') === true && paths.push(path) === 1_000) break;
    }
    if (paths.length > 0) yield paths;
    if (start === from) return;
  }
}

// ---------------------------------------------------------------- encoding marks

const writer = new Writer();

const [DELETED, OWN_WITNESS] = [1, 2];

export function encodeMark({ digest, position, witness, cursor, isDeleted }: Mark): Uint8Array {
  const hasOwnWitness = !witness.equals(position);
  writer.reset().byte((isDeleted ? DELETED : 0) | (hasOwnWitness ? OWN_WITNESS : 0));
  writeHash(writer, digest);
  writer.byteStringBlob(cursor);
  position.write(writer);
  if (hasOwnWitness) witness.write(writer);
  return writer.finish();
}

export function markOf(value: Value | undefined): Mark | undefined {
  if (!(value instanceof Uint8Array)) return undefined;
  return unlessCorrupt(() => {
    const reader = new Reader(value);
    const flags = reader.byte();
    const [digest, cursor, position] = [readHash(reader), reader.byteStringBlob(), Clock.read(reader)];
    const witness = (flags & OWN_WITNESS) === 0 ? position : Clock.read(reader);
    return { digest, position, witness, cursor, isDeleted: (flags & DELETED) !== 0 };
  });
}

export const deletionMark = (digest: bigint): Mark => ({
  digest,
  position: new Clock(),
  witness: new Clock(),
  cursor: '',
  isDeleted: true,
});
