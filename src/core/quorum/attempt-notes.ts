/**
 * The format of an *attempt note*: a system record that describes one attempt of a write with an operation id. It is
 * written in the same batch, just before the id's record (operations.ts), and has two uses:
 *
 * - Its request digest tells a retry from another request under the same id.
 * - Its effects let a member revert the attempt, if another member has applied the write too (replica/retries).
 *
 * The path has the id, the expiry time and the node, so the attempts of one id are neighbours in the order of time.
 */
import { fromByteString, Reader, refuseUnless, toByteString, Writer } from '../../../crdts/encoding/bytes.ts';
import { unlessMalformed } from '../../../crdts/errors/corruption.ts';
import { crc32 } from '../../../crdts/encoding/crc32.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { PATH_BYTES_MAX, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { ofKind, type StoredRecord } from '../../../crdts/records/record.ts';
import { keyOfNumber } from '../../../crdts/records/records.ts';
import type { Timestamp } from '../../../crdts/causality/timestamp.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import { OPERATIONS } from '../cluster/grants.ts';

/**
 * Inside `MOVE_NOTES` (replica/data/expiry.ts), where no leaf can write. The notes of takes have the same prefix
 * (take-notes.ts). Their values are not bytes, so `attemptIn` returns null for them.
 */
export const MEMBER_ATTEMPTS: Path = `${SYSTEM}vo`;
/** A leaf's ids are its own, so its notes have no effects. No id starts with this byte, which is invalid in UTF-8. */
export const LEAF_ATTEMPTS: Path = `${OPERATIONS}\xfd`;

/** Larger effects are left out. Escaping can double a note, and a value has at most 1 MiB. */
const NOTE_BYTES_MAX = 500_000;

/** Hashes of a write, each below 2^48 (src/api/http/request-digest.ts, src/api/writes/write-digest.ts). */
export interface RequestDigest {
  /** What every attempt has. */
  readonly fixed: number;
  /** What a retry may omit, because its client has seen that it is done. */
  readonly optional: readonly number[];
}

/** The `fixed` of a write of the library that adds nothing, as when a retry finds that an amount is already right. */
export const NO_ADDITIONS = 0;

/** An addition to a counter, or to a line of a stock's ledger. */
export interface Addition {
  readonly path: Path;
  readonly amount: number;
  /** The payload of the dot that it wrote. Later additions replace that dot. */
  readonly body: Uint8Array;
}

/** A list item that the attempt created. */
export interface Insertion {
  /** The prefix of the item's records. */
  readonly item: Path;
  /** Equal for items with equal contents. */
  readonly digest: number;
}

export interface Effects {
  readonly additions: readonly Addition[];
  readonly insertions: readonly Insertion[];
  /** The `digestOf` each register, flag and set element that was written. */
  readonly values: readonly number[];
}

export interface NoteBody {
  /** The number of the batch's first event. */
  readonly first: number;
  /** Orders the attempts. It is later than that of every value that the attempt replaced. */
  readonly time: Timestamp;
  /** Undefined for a call of the library in 0.6.0 or earlier. */
  readonly request: RequestDigest | undefined;
  /** Undefined on a leaf, and if they are too large. */
  readonly effects: Effects | undefined;
}

/** A stored note. The dot is its own, which follows those of the write. */
export interface Attempt extends NoteBody, Dot {
  readonly path: Path;
  readonly node: string;
  readonly expiresMs: number;
}

const NODE_ID_CHARS = 32;

/** `kind` is one of the two prefixes above, and `id` is a byte string. */
export const notePath = (kind: Path, id: string, expiresMs: number, node: string): Path =>
  kind + String.fromCharCode(id.length) + id + keyOfNumber(expiresMs) + node;

/** Returns what the paths of all members' notes for the same id start with. */
export const idPrefixOf = (path: Path): Path =>
  path.slice(0, MEMBER_ATTEMPTS.length + 1 + path.charCodeAt(MEMBER_ATTEMPTS.length));

/** Returns 48 bits that stand for a payload at a path. */
export const digestOf = (path: Path, body: Uint8Array): number =>
  crc32(fromByteString(path)) * 2 ** 16 + (crc32(body) >>> 16);

/** Whether `retry` asks for nothing that `earlier` did not. Without both digests, the id alone decides. */
export function isRepeatOf(retry: RequestDigest | undefined, earlier: RequestDigest | undefined): boolean {
  if (retry === undefined || earlier === undefined) return true;
  if (retry.optional.length > earlier.optional.length) return false;
  const done = new Set(earlier.optional);
  return [earlier.fixed, NO_ADDITIONS].includes(retry.fixed) && retry.optional.every((part) => done.has(part));
}

/** A new writer would allocate a slab of 8 KiB for each note. */
const noteWriter = new Writer();

export function encodeNote(note: NoteBody): Uint8Array {
  const { first, time, request, effects } = note;
  const writer = noteWriter.reset();
  const writeList = <Item>(items: readonly Item[], write: (item: Item) => void): void => {
    writer.varint(items.length);
    for (const item of items) write(item);
  };
  const writeNumber = (number: number): void => writer.varint(number);
  const writeText = (text: string): void => {
    writer.varint(text.length);
    writer.byteString(text);
  };
  writeNumber(first);
  writeNumber(time);
  writeList(request === undefined ? [] : [request.fixed, ...request.optional], writeNumber);
  if (effects === undefined) return writer.finish();
  writeList(effects.additions, ({ path, amount, body }) => {
    writeText(path);
    writeNumber(Math.max(0, amount));
    writeNumber(Math.max(0, -amount));
    writeText(toByteString(body));
  });
  writeList(effects.insertions, ({ item, digest }) => {
    writeText(item);
    writeNumber(digest);
  });
  writeList(effects.values, writeNumber);
  const bytes = writer.finish();
  return bytes.length <= NOTE_BYTES_MAX ? bytes : encodeNote({ ...note, effects: undefined });
}

/** Returns the note in this record, even if it has expired. Returns null if it was removed or is unreadable. */
export function attemptIn(path: Path, record: StoredRecord | null | undefined): Attempt | null {
  const [entry] = ofKind(record?.entries ?? [], 'live');
  if (entry === undefined) return null;
  const { actor, n, expires, body } = entry;
  const note = unlessMalformed(() => {
    const bytes = decodeValue(body);
    return bytes instanceof Uint8Array ? readNote(new Reader(bytes)) : null;
  });
  return note && { ...note, actor, n, path, node: path.slice(-NODE_ID_CHARS), expiresMs: expires };
}

function readNote(reader: Reader): NoteBody {
  const readList = <Item>(read: () => Item): Item[] => {
    const items: Item[] = [];
    for (let left = reader.varint(); left > 0; left--) items.push(read());
    return items;
  };
  const readNumber = (): number => reader.varint();
  const readText = (): string => {
    const length = reader.varint();
    refuseUnless(length <= PATH_BYTES_MAX, 'an attempt note');
    return reader.byteString(length);
  };
  const first = readNumber();
  const time = readNumber();
  const [fixed, ...optional] = readList(readNumber);
  const request = fixed === undefined ? undefined : { fixed, optional };
  if (reader.done) return { first, time, request, effects: undefined };
  const additions = readList(() => ({
    path: readText(),
    amount: readNumber() - readNumber(),
    body: fromByteString(readText()),
  }));
  const insertions = readList(() => ({ item: readText(), digest: readNumber() }));
  return { first, time, request, effects: { additions, insertions, values: readList(readNumber) } };
}
