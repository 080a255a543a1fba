/**
 * How a member stores the contents of files: as system records. Members replicate, repair and back up those like any
 * other record, and never send them to a leaf.
 *
 *     SYSTEM f <place> <owner>           the header: key, file id, number of chunks, size, state
 *     SYSTEM F <place> <owner> h         the hash list
 *     SYSTEM F <place> <owner> <index>   a chunk
 *     SYSTEM F <place> <owner> k         until when an undo history needs the blob. Any member may write it. It expires
 *
 * `place` is a hash of the key, the file id and the contents' hash. `owner` is the id of the member that received the
 * upload, followed in a named space by a tag (copy-files.ts). An upload that moves to another member makes a second
 * *blob*, so two members never write the same contents.
 *
 *     uploading ──▶ committed ──▶ removing ──▶ (no records)
 *         └──────────────────────────▲
 *
 * Invariants: the header is written first and removed last. Chunks are written in order, so a blob that has its last
 * chunk is complete. A blob becomes `committed` in the batch that writes its description, by the very next event.
 * A restore writes both again in the same way. The exception is a blob that a device has returned: its description was
 * there first, so its header names that event.
 *
 * src/core/protocol/files.ts defines a file's *description*, its *hash list*, and how a device *returns* contents. The
 * paths, the hash in `blobsOf`, and the field names and states of `Header` are stored and replicated, so they must not
 * change.
 */
import { createHash } from 'node:crypto';
import { type Dot, parseActor } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { keyPrefix, type Path, typed } from '../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind, TOMBSTONE } from '../../../crdts/records/record.ts';
import { decodeValue, registerValue } from '../../../crdts/types/register.ts';
import { type ContentsId, descriptionIn } from '../../core/protocol/files.ts';
import { FILE_CONTENTS, FILE_HEADERS } from '../../core/protocol/file-paths.ts';

export const HEADERS: Path = FILE_HEADERS;
const CHUNKS: Path = FILE_CONTENTS;
const PLACE_CHARS = 32;

export type Header = {
  readonly key: string;
  readonly file: string;
  readonly count: number;
  /** In bytes. Absent if an earlier version wrote the header, or began the upload and has not committed it. */
  readonly size?: number;
  /** The `storedMs` of the description that was last written. Absent before the commit, and from earlier versions. */
  readonly storedMs?: number;
  /** The files that this one has replaced. One of them whose upload ends later is no conflict. Absent if unknown. */
  readonly replaces?: readonly string[];
  /** For returned contents: the event that wrote their description. The actor is in hexadecimal. */
  readonly describedBy?: { readonly actor: string; readonly n: number };
  readonly state: 'uploading' | 'committed' | 'removing';
};

export const hashOf = (bytes: Uint8Array | string): Buffer => createHash('sha256').update(bytes).digest();

/** The part of a `FilesFeature` that lets `hearsay/files` hash with Node's own function. */
export const NATIVE_HASH = { hash: hashOf, isHashNative: true } as const;

/** The prefix of the headers of all blobs. A blob is named by the path of its header. */
export const blobsOf = ({ key, file, hash }: ContentsId): Path =>
  HEADERS + hashOf(`${file}${hash}${key}`).toString('hex').slice(0, PLACE_CHARS);

export const ownerOf = (blob: Path): string => blob.slice(HEADERS.length + PLACE_CHARS);

export const hashListPath = (blob: Path): Path => `${CHUNKS}${blob.slice(HEADERS.length)}h`;

export const keptPath = (blob: Path): Path => `${CHUNKS}${blob.slice(HEADERS.length)}k`;

export const chunkPath = (blob: Path, index: number): Path =>
  CHUNKS + blob.slice(HEADERS.length) + index.toString(16).padStart(3, '0');

/** Throws `PathTooLong` or `InvalidValue`. */
export const descriptionPath = (key: string): Path => typed(keyPrefix(key), 'register');

export const headerIn = (entries: readonly Entry[]): Header | undefined =>
  registerValue(entries, 0) as Header | undefined;

/** The events that wrote the description of a committed blob. `entries` are those of its header. */
export const describingDots = (entries: readonly Entry[]): Dot[] =>
  ofKind(entries, 'live').map(({ actor, n, body }) => {
    const { describedBy } = decodeValue(body) as Header;
    return describedBy ? { actor: parseActor(describedBy.actor), n: describedBy.n } : { actor, n: n - 1 };
  });

/** The wall-clock time until which an undo history may need the blob, or 0. */
export const keptUntilMs = (engine: Engine, blob: Path): number =>
  Number(registerValue(engine.read(keptPath(blob)).entries, 0) ?? 0);

/** Deletes some of a register's concurrent values and leaves the others untouched. */
export const removeEntries = (path: Path, isRemoved: (entry: Entry) => boolean): Edit => ({
  path,
  decide: (seen) => {
    const keep = seen.filter((entry) => !isRemoved(entry));
    return keep.length === seen.length ? null : { keep, kind: TOMBSTONE, body: NO_BYTES, expires: 0 };
  },
});

/** The id of the file that a register's entry describes, if any. */
export const fileIn = ({ kind, body }: Entry): string | undefined =>
  kind === 'live' ? descriptionIn(decodeValue(body))?.file : undefined;
