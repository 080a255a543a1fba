/**
 * The backup file format. A backup holds the state of a store at one instant, in *pieces* that can be streamed.
 * docs/reference/FORMATS.md describes it for users. A file has four types of piece between two fixed lines:
 *
 *     "hearsay backup 3\n"
 *     header   { id, cluster, node, name, role, interests, createdMs, clock, floors, since, removals? }
 *     records  records with their causal context                         (repeated)
 *     alive    the dots in a range that the store still holds            (incremental backups only)
 *     end      { records, dots, fingerprint }
 *     "end\n"
 *
 * In a backup with spaces, more pieces follow the first `end`:
 *
 *     space    { name, clock, floors }, then its records and its end; or { name } if it is deleted    (repeated)
 *     last
 *
 * Each piece is `type, length, payload, checksum`. The checksum covers the piece *and the previous checksum*, so the
 * reader detects a piece that is changed, missing, duplicated or from another backup, at the place where it occurs. A
 * truncated file is detected by its missing end.
 *
 * Versions 1, without spaces, and 2 differ only in that all their fingerprints have version 1.
 *
 * The checksums detect accidents, not tampering. An attacker who can change the file can recompute them.
 */
import { hash as digest } from 'node:crypto';
import { fromByteString, Reader, refuseUnless, toByteString, Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { PATH_BYTES_MAX } from '../../../crdts/encoding/path.ts';
import { readRecords, type SentRecord, writeRecords } from '../../../crdts/records/record.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import type { UnheardMember } from '../../core/replica/members/freshness.ts';
import { SLOTS } from '../../core/protocol/spaces.ts';
import { isSpaceName } from '../../core/cluster/space-name.ts';
import { EARLIER_CLOCKS_KEY } from '../../../crdts/engine/key-layout.ts';

const BACKUP_VERSION = 3;
const MAGIC = 'hearsay backup ';
const END_MARK = 'end\n';

/**
 * The name of a scheduled backup (backup-directory.ts). The groups are the node, the sequence number and the backup's
 * id.
 */
export const SCHEDULED_NAME =
  /^hearsay-([0-9a-f]{8})-(\d{6,15})-\d{8}T\d{6}Z-([0-9a-f]{8})\.(?:full|incremental)\.backup$/;

/** What a key space stores besides its records. */
export interface BackupClocks {
  readonly clock: Clock;
  readonly floors: Clock;
  /** That of `BackupEnd.fingerprint`. Absent means 1. */
  readonly fingerprintVersion?: 1 | 2 | undefined;
  /** The latest bases of the clock (src/core/sync/clocks/clock-bases.ts), in base64url. Absent if there are none. */
  readonly bases?: string | undefined;
  /** The stored pending removals, in base64url, oldest first. Absent if there are none. */
  readonly removals?: readonly string[] | undefined;
}

/** Which spaces a backup has. */
export interface BackupSpaces {
  /** All copies on one member, all spaces of the cluster, or one space. */
  readonly scope: 'node' | 'cluster' | 'space';
  /** The space, if the scope is `space`. */
  readonly name?: string | undefined;
  /** The cluster's setting. Null for a leaf, or if the store was restored and has not learned it yet. */
  readonly copies: number | 'all' | null;
  /** The number of slots: 1,024. */
  readonly slots: number;
  /** The slots that the member did not hold. Their spaces are absent or incomplete. Empty unless the scope is `node`. */
  readonly missingSlots: readonly number[];
}

export interface HeaderSpaces extends BackupSpaces {
  /** See space-sums.ts. Empty if the scope is `cluster`. */
  readonly sums: string;
}

/** It is stored as JSON, like `BackupClocks` and `BackupEnd`, so the names of the fields are part of the format. */
export interface BackupHeader extends BackupClocks {
  /** The id of this backup, as 32 hexadecimal digits. */
  readonly id: string;
  readonly cluster: string | null;
  readonly node: string;
  readonly name: string;
  readonly role: 'member' | 'leaf';
  readonly interests: readonly string[] | null;
  readonly createdMs: number;
  /** The id of the backup that this one continues, or null for a full backup. */
  readonly since: string | null;
  /** Absent if the store has no spaces. */
  readonly spaces?: HeaderSpaces | undefined;
  /**
   * Set for a leaf whose interests have changed. `holding` has the values of `HOLDING_KEYS` in base64url ('' if unset),
   * and `disowned` has the actors that the leaf gave up.
   */
  readonly holding?: readonly string[] | undefined;
  readonly disowned?: string | undefined;
  /** The view of the agreement table (agreement-view.ts). Absent while agreement is off. */
  readonly agreement?: string | undefined;
  /** The number of named spaces of a leaf, which the backup does not contain. Absent if it has none. */
  readonly spacesLeftOut?: number | undefined;
  /** The ids of the cluster keys that the node accepted, which are not secret. Absent if the writer did not know them. */
  readonly keys?: readonly string[] | undefined;
  /** The members whose writes the node may have lacked. Absent if it was current, or the writer did not know. */
  readonly unheard?: readonly UnheardMember[] | undefined;
}

/**
 * The keys in which a leaf records changes of its interests (src/core/replica/leaves/holding.ts). A header stores their
 * values by position, so the order is part of the format.
 */
export const HOLDING_KEYS: readonly Key[] = ['h\0\0', EARLIER_CLOCKS_KEY, 'h\0\0E'];

/** The dots that the store holds between the index keys `from` (inclusive) and `to` (exclusive). */
export interface Alive {
  readonly from: Key;
  /** Null if the range is unbounded. */
  readonly to: Key | null;
  readonly held: Clock;
}

export interface BackupEnd {
  /** The number of records in this file. */
  readonly records: number;
  /** The number of dots in the whole store. */
  readonly dots: number;
  /** The store's fingerprint, as 32 hexadecimal digits. */
  readonly fingerprint: string;
}

export type BackupPiece =
  | { readonly type: 'header'; readonly header: BackupHeader }
  | { readonly type: 'records'; readonly records: readonly SentRecord[] }
  | { readonly type: 'alive'; readonly alive: Alive }
  | { readonly type: 'end'; readonly end: BackupEnd }
  /** `clocks` is null if the space is deleted. */
  | { readonly type: 'space'; readonly name: string; readonly clocks: BackupClocks | null }
  | { readonly type: 'last' };

/** A piece's type byte is its index here, so new types go at the end. */
const TYPES = ['header', 'records', 'alive', 'end', 'space', 'last'] as const;

const lastTypeOf = ({ spaces }: BackupHeader): BackupPiece['type'] => (spaces === undefined ? 'end' : 'last');

/** Type and length. */
const HEAD_BYTES = 5;
const CHECK_BYTES = 8;
/** Large because one piece must fit a record with many concurrent 1 MB values. */
const PIECE_BYTES_MAX = 128 * 2 ** 20;
/** Limits the length of the version on the first line. */
const LINE_BYTES_MAX = 32;

const writer = new Writer();

// ---------------------------------------------------------------- writing

/** Encodes pieces, which must be passed in order. */
export class BackupWriter {
  #check: Uint8Array = new Uint8Array(CHECK_BYTES);
  #lastType: BackupPiece['type'] = 'end';

  /** Also adds the first line before the first piece, and the end marker after the last. */
  bytesOf(piece: BackupPiece): Uint8Array {
    const payload = encodePiece(piece);
    const head = Buffer.alloc(HEAD_BYTES);
    head.writeUInt8(TYPES.indexOf(piece.type), 0);
    head.writeUInt32BE(payload.length, 1);
    this.#check = checkOf(this.#check, head, payload);
    const before = piece.type === 'header' ? `${MAGIC}${BACKUP_VERSION}\n` : '';
    if (piece.type === 'header') this.#lastType = lastTypeOf(piece.header);
    return Buffer.concat([
      Buffer.from(before),
      head,
      payload,
      this.#check,
      Buffer.from(piece.type === this.#lastType ? END_MARK : ''),
    ]);
  }
}

function checkOf(before: Uint8Array, head: Uint8Array, payload: Uint8Array): Buffer {
  const whole = Buffer.concat([before, head, payload]);
  return Buffer.from(digest('sha256', whole, 'hex').slice(0, 2 * CHECK_BYTES), 'hex');
}

function encodePiece(piece: BackupPiece): Uint8Array {
  switch (piece.type) {
    case 'header':
      return withClocks(piece.header);
    case 'space':
      return piece.clocks === null
        ? Buffer.from(JSON.stringify({ name: piece.name }))
        : withClocks({ ...piece.clocks, name: piece.name });
    case 'last':
      return new Uint8Array(0);
    case 'records':
      writeRecords(writer.reset(), piece.records);
      return writer.finish();
    case 'alive': {
      const { from, to, held } = piece.alive;
      writer.reset().byteStringBlob(from);
      writer.byteStringBlob(to ?? '');
      held.write(writer);
      return writer.finish();
    }
    case 'end':
      return Buffer.from(JSON.stringify(piece.end));
  }
}

function withClocks({ clock, floors, ...rest }: BackupClocks & { readonly name: string }): Uint8Array {
  return Buffer.from(JSON.stringify({ ...rest, clock: clockText(clock), floors: clockText(floors) }));
}

function clockText(clock: Clock): string {
  clock.write(writer.reset());
  return Buffer.from(writer.view()).toString('base64url');
}

// ---------------------------------------------------------------- reading

/**
 * Yields the verified pieces of a backup: a header, records, any `alive` pieces, the end, and any spaces. `name` is used in error
 * messages. Throws `BackupForeign` if the data is not a backup, `FormatTooNew`, or `BackupBroken` if it is corrupt or
 * truncated.
 */
export async function* readBackup(source: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<BackupPiece> {
  const chunks = source[Symbol.asyncIterator]();
  try {
    yield* readPieces(new Pull(chunks), name);
  } finally {
    // Closes the file if the caller stops early, or the backup is corrupt.
    await chunks.return?.();
  }
}

async function* readPieces(bytes: Pull, name: string): AsyncGenerator<BackupPiece> {
  await readLine(bytes, name);
  let check: Uint8Array = new Uint8Array(CHECK_BYTES);
  for (let lastType = ''; ; ) {
    const head = await bytes.take(HEAD_BYTES);
    const length = head?.readUInt32BE(1) ?? 0;
    const type = TYPES[head?.readUInt8(0) ?? -1];
    if (head === null || type === undefined || length > PIECE_BYTES_MAX) throw broken(name, bytes.at);
    const payload = await bytes.take(length);
    const storedCheck = payload === null ? null : await bytes.take(CHECK_BYTES);
    if (payload === null || storedCheck === null) throw broken(name, bytes.at);
    check = checkOf(check, head, payload);
    // There must be exactly one header, and it must come first.
    if (!storedCheck.equals(check) || (type === 'header') !== (lastType === '')) throw broken(name, bytes.at);
    const piece = decodePiece(type, payload, name, bytes.at);
    if (piece.type === 'header') lastType = lastTypeOf(piece.header);
    yield piece;
    if (type === lastType) break;
  }
  const mark = await bytes.take(END_MARK.length);
  if (mark?.toString('latin1') !== END_MARK || (await bytes.take(1)) !== null) throw broken(name, bytes.at);
}

async function readLine(bytes: Pull, name: string): Promise<void> {
  const begin = await bytes.take(MAGIC.length);
  let version = '';
  if (begin?.toString('latin1') === MAGIC) {
    for (let char = ''; char !== '\n' && version.length < LINE_BYTES_MAX; version += char)
      char = (await bytes.take(1))?.toString('latin1') ?? '\n';
  }
  if (!/^[1-9][0-9]*\n$/.test(version))
    throw new HearsayError('BackupForeign', `${name} is not a hearsay backup.`, { file: name });
  if (Number(version) <= BACKUP_VERSION) return;
  const text = `${name} has backup format ${version.trim()}, but this version of hearsay supports formats up to ${BACKUP_VERSION}. Use a newer version.`;
  throw new HearsayError('FormatTooNew', text, { file: name, format: Number(version), formatMax: BACKUP_VERSION });
}

function decodePiece(type: BackupPiece['type'], payload: Uint8Array, name: string, at: number): BackupPiece {
  try {
    const reader = new Reader(payload);
    switch (type) {
      case 'header': {
        const { clock, floors, ...rest } = JSON.parse(Buffer.from(payload).toString()) as Record<string, unknown>;
        const header = { ...rest, clock: clockOf(clock), floors: clockOf(floors) } as unknown as BackupHeader;
        refuseUnless(isHeader(header) && isClocks(header), 'a header');
        return { type, header };
      }
      case 'space': {
        const {
          name: space,
          clock,
          floors,
          ...rest
        } = JSON.parse(Buffer.from(payload).toString()) as Record<string, unknown>;
        const clocks = clock === undefined ? null : { ...rest, clock: clockOf(clock), floors: clockOf(floors) };
        refuseUnless(isSpaceName(space) && (clocks === null || isClocks(clocks)), 'a space');
        return { type, name: space as string, clocks };
      }
      case 'last':
        return { type };
      case 'records':
        return { type, records: readRecords(reader, PATH_BYTES_MAX).map(refuseOmitted) };
      case 'alive': {
        const [from, to] = [reader.byteStringBlob(), reader.byteStringBlob()];
        return { type, alive: { from, to: to === '' ? null : to, held: Clock.read(reader) } };
      }
      case 'end':
        return { type, end: JSON.parse(Buffer.from(payload).toString()) as BackupEnd };
    }
  } catch (cause) {
    // The checksum is valid, so the piece was written like this, by a newer version or because of a bug.
    throw broken(name, at, cause);
  }
}

const isId = (value: unknown): boolean => typeof value === 'string' && /^[0-9a-f]{32}$/.test(value);

const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every((each) => typeof each === 'string');

const isHeader = ({
  id,
  cluster,
  node,
  name,
  role,
  interests,
  createdMs,
  since,
  holding,
  agreement,
  spaces,
  spacesLeftOut = 0,
  keys = [],
  unheard = [],
}: BackupHeader): boolean =>
  [id, node].every(isId) &&
  [cluster, since].every((each) => each === null || isId(each)) &&
  typeof name === 'string' &&
  (role === 'member' || role === 'leaf') &&
  (interests === null || isTexts(interests)) &&
  (holding === undefined || isTexts(holding)) &&
  (agreement === undefined || typeof agreement === 'string') &&
  (spaces === undefined || isSpaces(spaces)) &&
  Number.isSafeInteger(spacesLeftOut) &&
  isTexts(keys) &&
  Array.isArray(unheard) &&
  unheard.every(isUnheard) &&
  Number.isFinite(createdMs);

const isUnheard = (each: UnheardMember | null): boolean =>
  typeof each?.name === 'string' && isId(each.node) && (each.heardMs === null || Number.isFinite(each.heardMs));

const isClocks = ({ bases, removals, fingerprintVersion = 1 }: BackupClocks): boolean =>
  [1, 2].includes(fingerprintVersion) &&
  (bases === undefined || typeof bases === 'string') &&
  (removals === undefined || isTexts(removals));

const isSpaces = ({ scope, name, slots, missingSlots, sums }: HeaderSpaces): boolean =>
  (scope === 'space' ? isSpaceName(name) : scope === 'node' || scope === 'cluster') &&
  Number.isInteger(slots) &&
  slots >= 1 &&
  slots <= SLOTS &&
  Array.isArray(missingSlots) &&
  typeof sums === 'string';

/** A peer may omit a payload that the receiver already has, but a backup may not. */
function refuseOmitted(record: SentRecord): SentRecord {
  refuseUnless(
    record.entries.every(({ kind }) => kind !== 'omitted'),
    'a record',
  );
  return record;
}

const clockOf = (text: unknown): Clock => Clock.read(new Reader(Buffer.from(String(text), 'base64url')));

function broken(name: string, at: number, cause?: unknown): HearsayError {
  const text = `${name} is corrupt or truncated near byte ${at}. Use another backup.`;
  return new HearsayError('BackupBroken', text, { file: name, at }, cause);
}

/** Reads exact numbers of bytes from a stream with arbitrary chunk sizes. */
class Pull {
  readonly #source: AsyncIterator<Uint8Array>;
  #chunks: Uint8Array[] = [];
  #length = 0;
  at = 0;

  constructor(source: AsyncIterator<Uint8Array>) {
    this.#source = source;
  }

  /** Returns null if fewer than `count` bytes remain. */
  async take(count: number): Promise<Buffer | null> {
    while (this.#length < count) {
      const { done, value } = await this.#source.next();
      if (done === true) return null;
      this.#chunks.push(value);
      this.#length += value.length;
    }
    this.at += count;
    const first = this.#chunks[0];
    // Usually the first chunk has all the bytes.
    const whole = first !== undefined && first.length >= count ? first : Buffer.concat(this.#chunks);
    if (whole !== first) this.#chunks = [whole];
    if (whole.length === count) this.#chunks.shift();
    else if (count > 0) this.#chunks[0] = whole.subarray(count);
    this.#length -= count;
    return Buffer.from(whole.buffer, whole.byteOffset, count);
  }
}

// ---------------------------------------------------------------- the start of an incremental backup

/** Identifies the backup that an incremental backup continues. */
export interface BackupSince {
  readonly id: string;
  readonly node: string;
  readonly clock: Clock;
  readonly spaces?: Pick<HeaderSpaces, 'scope' | 'name' | 'sums'> | undefined;
}

/** Whether two backups cover the same spaces. A member's backup does so before and after spaces are enabled. */
export const isSameScope = (a: BackupSince['spaces'], b: BackupSince['spaces']): boolean =>
  (a?.scope ?? 'node') === (b?.scope ?? 'node') && a?.name === b?.name;

/** `encodeSince` sends a scope as its index here, so new scopes go at the end. */
const SCOPES = ['node', 'cluster', 'space'] as const;

/** Encodes it as text for use in a request. */
export function encodeSince({ id, node, clock, spaces }: BackupSince): string {
  writer.reset().byteString(toByteString(Buffer.from(id + node, 'hex')));
  clock.write(writer);
  if (spaces !== undefined) {
    writer.byte(SCOPES.indexOf(spaces.scope));
    writer.blob(Buffer.from(spaces.name ?? ''));
    writer.blob(Buffer.from(spaces.sums, 'base64url'));
  }
  return Buffer.from(writer.view()).toString('base64url');
}

/** Throws `InvalidClock`. */
export function decodeSince(text: string): BackupSince {
  try {
    const reader = new Reader(Buffer.from(text, 'base64url'));
    const [id, node] = [reader.byteString(16), reader.byteString(16)].map((part) =>
      Buffer.from(fromByteString(part)).toString('hex'),
    ) as [string, string];
    const clock = Clock.read(reader);
    if (reader.done) return { id, node, clock };
    const scope = SCOPES[reader.byte()] ?? 'cluster';
    const [name, sums] = [
      Buffer.from(reader.blobCopy()).toString(),
      Buffer.from(reader.blobCopy()).toString('base64url'),
    ];
    return { id, node, clock, spaces: { scope, sums, ...(scope === 'space' && { name }) } };
  } catch (cause) {
    throw new HearsayError(
      'InvalidClock',
      'The "since" value does not identify a backup. Get it from the file of an earlier backup.',
      {},
      cause,
    );
  }
}
