/**
 * The binary encoding of the types in agreement.ts, for links and for disks. The order of each list of names below is
 * part of the format: only append to them. Every `read…` function throws `Malformed` on invalid input, and returns
 * nothing that refers to the reader's buffer.
 */
import { decodeUtf8, encodeUtf8, malformed, refuseUnless } from '../../../crdts/encoding/bytes.ts';
import type { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { checkOperation, isAscii, isNameText, isRequestId, ROW_KINDS } from './agreement-check.ts';
import { plainName, spaceOf } from './agreement-names.ts';
import { ATTEMPTS_MAX, CHANGES_MAX, NAME_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX } from './agreement.ts';
import type {
  AgreedRow,
  AgreementRequest,
  Answer,
  Operation,
  Remembered,
  RowChange,
  RowId,
  RowKind,
  TableChanges,
} from './agreement.ts';
import { HEX } from './terms.ts';

const STATES = ['delayed', 'ready', 'claimed', 'dead'] as const;
const RESULTS = ['done', 'failed', 'full'] as const;
const ANSWERS = ['outcome', 'unavailable', 'lost', 'forgotten', 'refused'] as const;
const TYPES = 'read put acquire renew release enqueue claim extend ack nack requeue discard'.split(
  ' ',
) as Operation['type'][];

/** The most UTF-16 units of a message in an answer. Longer ones are cut. */
const MESSAGE_CHARS_MAX = 2000;
const ID_BYTES = 16;
/** Up to this length, copying byte by byte is faster than creating a view to copy from. */
const SHORT_BYTES_MAX = 32;

function readOneOf<T>(reader: Reader, choices: readonly T[]): T {
  const choice = choices[reader.byte()];
  refuseUnless(choice !== undefined, 'an agreement type');
  return choice;
}

export const readFlag = (reader: Reader): boolean => readOneOf(reader, [false, true]);
export const readKind = (reader: Reader): RowKind => readOneOf(reader, ROW_KINDS);
export const writeKind = (writer: Writer, kind: RowKind): void => writer.byte(ROW_KINDS.indexOf(kind));
export const writeText = (writer: Writer, text: string): void =>
  isAscii(text) ? writer.byteStringBlob(text) : writer.blob(encodeUtf8(text));

function readUtf8(reader: Reader, bytesMax: number): string {
  const length = readUpTo(reader, bytesMax);
  // Most names are ASCII, and reading them this way allocates only the string.
  let text = reader.byteString(length);
  if (!isAscii(text)) {
    reader.at -= length;
    text = decodeUtf8(reader.bytes(length));
  }
  return text;
}

/** Reads a prefix, an owner or an error text. */
export function readText(reader: Reader): string {
  const text = readUtf8(reader, NAME_BYTES_MAX);
  refuseUnless(isNameText(text), 'an agreed name');
  return text;
}

/** Reads the name of a row, which may be in a space. */
export function readRowName(reader: Reader): string {
  const name = readUtf8(reader, 2 * NAME_BYTES_MAX);
  const [space, plain] = [spaceOf(name), plainName(name)];
  refuseUnless(plain !== '' && isNameText(plain) && space !== '' && isNameText(space ?? ''), 'an agreed name');
  return name;
}

function readName(reader: Reader): string {
  const name = readText(reader);
  refuseUnless(name !== '', 'an agreed name');
  return name;
}

function readMessage(reader: Reader): string {
  const text = decodeUtf8(reader.blob());
  refuseUnless(text.length <= MESSAGE_CHARS_MAX, 'a message');
  return text;
}

function readUpTo(reader: Reader, max: number): number {
  const value = reader.varint();
  refuseUnless(value <= max, 'an integer');
  return value;
}

/** Each value gets its own memory. A row can outlive its neighbors in a shared slab, and would retain all of it. */
function readValue(reader: Reader): Uint8Array {
  const length = readUpTo(reader, VALUE_BYTES_MAX);
  if (length > SHORT_BYTES_MAX) return new Uint8Array(reader.bytes(length));
  const value = new Uint8Array(length);
  for (let i = 0; i < length; i++) value[i] = reader.byte();
  return value;
}

function writeId(writer: Writer, id: string): void {
  for (let at = 0; at < 2 * ID_BYTES; at += 2) writer.byte(Number.parseInt(id.slice(at, at + 2), 16));
}

function readId(reader: Reader): string {
  const digits: string[] = [];
  while (digits.length < ID_BYTES) digits.push(HEX[reader.byte()]!);
  return digits.join('');
}

export function writeList<T>(writer: Writer, items: readonly T[], write: (writer: Writer, item: T) => void): void {
  writer.varint(items.length);
  for (const item of items) write(writer, item);
}

export function readList<T>(reader: Reader, read: (reader: Reader) => T, max = Infinity): T[] {
  const items: T[] = [];
  for (let left = readUpTo(reader, Math.min(reader.left, max)); left > 0; left--) items.push(read(reader));
  return items;
}

function writeRowId(writer: Writer, { kind, name, job }: RowId): void {
  writeKind(writer, kind);
  writeText(writer, name);
  if (kind === 'job') writeText(writer, job!);
}

function readRowId(reader: Reader): RowId {
  const kind = readKind(reader);
  const name = readRowName(reader);
  return kind === 'job' ? { kind, name, job: readName(reader) } : { kind, name };
}

export function writeRow(writer: Writer, row: AgreedRow): void {
  writeRowId(writer, row);
  writer.varint(row.version);
  if (row.kind !== 'lease') writer.blob(row.value);
  if (row.kind === 'key') return;
  writeText(writer, row.owner);
  writer.varint(row.ttlMs);
  writer.varint(row.token + 1);
  if (row.kind === 'lease') return;
  writer.varint(row.added);
  writer.byte(STATES.indexOf(row.state));
  writer.varint(row.attempts);
  writer.varint(row.attemptsMax);
  writeText(writer, row.error);
}

export function readRow(reader: Reader): AgreedRow {
  const { kind, name, job } = readRowId(reader);
  const version = reader.varint();
  refuseUnless(version > 0, 'a version');
  if (kind === 'key') return { kind, name, version, value: readValue(reader) };
  const value = kind === 'job' ? readValue(reader) : null;
  const held = { owner: readText(reader), ttlMs: readUpTo(reader, TTL_MS_MAX), token: reader.varint() - 1 };
  if (value === null) return { kind: 'lease', name, version, ...held };
  return {
    kind: 'job',
    name,
    job: job!,
    version,
    value,
    ...held,
    added: reader.varint(),
    state: readOneOf(reader, STATES),
    attempts: reader.varint(),
    attemptsMax: readUpTo(reader, ATTEMPTS_MAX),
    error: readText(reader),
  };
}

/** Returns the change that sets the row `id` to `row`. */
export const changeOf = ({ kind, name, job }: RowId, row: AgreedRow | null): RowChange =>
  kind === 'job' ? { kind, name, job: job!, row } : { kind, name, row };

export function writeRowChange(writer: Writer, change: RowChange): void {
  writer.byte(Number(change.row !== null));
  if (change.row === null) writeRowId(writer, change);
  else writeRow(writer, change.row);
}

export function readRowChange(reader: Reader): RowChange {
  const row = readFlag(reader) ? readRow(reader) : null;
  return changeOf(row ?? readRowId(reader), row);
}

function writeRemembered(writer: Writer, { id, revision, result }: Remembered): void {
  writeId(writer, id);
  writer.varint(revision);
  writer.byte(RESULTS.indexOf(result));
}

const readRemembered = (reader: Reader): Remembered => ({
  id: readId(reader),
  revision: reader.varint(),
  result: readOneOf(reader, RESULTS),
});

export function writeTableChanges(writer: Writer, changes: TableChanges): void {
  writer.varint(changes.revision);
  writer.varint(changes.floor);
  writeList(writer, changes.rows, writeRowChange);
  writeList(writer, changes.outcomes, writeRemembered);
}

/** `max` limits the rows and outcomes together, because each takes far more memory than its encoding. */
export function readTableChanges(reader: Reader, max = CHANGES_MAX): TableChanges {
  const revision = reader.varint();
  const floor = readUpTo(reader, revision);
  const rows = readList(reader, readRowChange, max);
  const outcomes = readList(reader, readRemembered, max - rows.length);
  const isInOrder = outcomes.every((outcome, i) => outcome.revision > (outcomes[i - 1]?.revision ?? floor));
  refuseUnless(isInOrder && (outcomes.at(-1)?.revision ?? 0) <= revision, 'remembered outcomes');
  return { revision, floor, rows, outcomes };
}

/** Throws like `checkOperation`, or `Malformed` for an invalid id or `since`. */
export function checkRequest({ id, since, operation }: AgreementRequest): void {
  refuseUnless(isRequestId(id) && Number.isSafeInteger(since) && since >= 0, 'a request id');
  checkOperation(operation);
}

/** The request must be valid. */
export function writeRequest(writer: Writer, { id, since, operation }: AgreementRequest): void {
  writeId(writer, id);
  writer.varint(since);
  writer.byte(TYPES.indexOf(operation.type));
  if (operation.type === 'read') return writeRowId(writer, operation);
  writeText(writer, operation.name);
  if (operation.type === 'put') {
    writer.byte(Number(operation.version !== null));
    if (operation.version !== null) writer.varint(operation.version);
    writer.byte(Number(operation.value !== null));
    if (operation.value !== null) writer.blob(operation.value);
    return;
  }
  writeFields(writer, operation);
}

function writeFields(writer: Writer, operation: Exclude<Operation, { type: 'read' | 'put' }>): void {
  switch (operation.type) {
    case 'acquire':
    case 'claim':
      writeText(writer, operation.owner);
      return writer.varint(operation.ttlMs);
    case 'renew':
    case 'release':
      return writer.varint(operation.token);
    case 'requeue':
    case 'discard':
      return writeText(writer, operation.job);
    case 'enqueue':
      writeText(writer, operation.job);
      writer.blob(operation.value);
      writer.varint(operation.delayMs);
      return writer.varint(operation.attemptsMax);
    default:
      writeText(writer, operation.job);
      writer.varint(operation.token);
      if (operation.type !== 'nack') return;
      writer.varint(operation.delayMs);
      writeText(writer, operation.error);
  }
}

function readOperation(reader: Reader): Operation {
  const type = readOneOf(reader, TYPES);
  if (type === 'read') return { type, ...readRowId(reader) };
  const name = readRowName(reader);
  if (type === 'put') {
    const version = readFlag(reader) ? reader.varint() : null;
    return { type, name, version, value: readFlag(reader) ? readValue(reader) : null };
  }
  if (type === 'acquire' || type === 'claim') return { type, name, owner: readText(reader), ttlMs: reader.varint() };
  if (type === 'renew' || type === 'release') return { type, name, token: reader.varint() };
  const job = readName(reader);
  if (type === 'requeue' || type === 'discard') return { type, name, job };
  if (type === 'enqueue') {
    return { type, name, job, value: readValue(reader), delayMs: reader.varint(), attemptsMax: reader.varint() };
  }
  const token = reader.varint();
  if (type === 'nack') return { type, name, job, token, delayMs: reader.varint(), error: readText(reader) };
  return { type, name, job, token };
}

/** The operation of the result passes `checkOperation`, except that its name may be in a space. */
export function readRequest(reader: Reader): AgreementRequest {
  const request = { id: readId(reader), since: reader.varint(), operation: readOperation(reader) };
  try {
    checkOperation({ ...request.operation, name: plainName(request.operation.name) });
  } catch {
    throw malformed('an agreement operation');
  }
  return request;
}

export function writeAnswer(writer: Writer, answer: Answer): void {
  writer.byte(ANSWERS.indexOf(answer.type));
  if (answer.type === 'outcome' || answer.type === 'forgotten') writer.varint(answer.revision);
  if (answer.type === 'unavailable') writeText(writer, answer.reason.slice(0, MESSAGE_CHARS_MAX));
  if (answer.type === 'refused') {
    writeText(writer, answer.code);
    writeText(writer, answer.message.slice(0, MESSAGE_CHARS_MAX));
  }
  if (answer.type !== 'outcome') return;
  writer.byte(Number(answer.isDone));
  writer.byte(Number(answer.row !== null));
  if (answer.row !== null) writeRow(writer, answer.row);
}

export function readAnswer(reader: Reader): Answer {
  const type = readOneOf(reader, ANSWERS);
  if (type === 'lost') return { type };
  if (type === 'unavailable') return { type, reason: readMessage(reader) };
  if (type === 'refused') return { type, code: readName(reader), message: readMessage(reader) };
  const revision = reader.varint();
  if (type === 'forgotten') return { type, revision };
  return { type, revision, isDone: readFlag(reader), row: readFlag(reader) ? readRow(reader) : null };
}
