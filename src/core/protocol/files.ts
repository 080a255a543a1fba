/**
 * The file protocol: the requests that move a file's contents to and from a member.
 *
 * A file is a *description*, which is the value of an ordinary register, and *contents*, which only members store. The
 * contents are cut into chunks. The *hash list* is the SHA-256 of each chunk in order, and the description holds the
 * SHA-256 of that list. So each chunk can be verified on its own.
 *
 *     upload:    begin(hash list) ─▶ write(chunk) … ─▶ commit(description) ─▶ replicate(w), for a quorum
 *     download:  hashes ─▶ read …
 *     undo:      keep, after a delete or replacement ─▶ restore(description)
 *     return:    missing ─▶ return(hash list) ─▶ write(chunk) … ─▶ return(hash list), for contents that members have lost
 *
 * A connection is for the default space, unless the leaf first names another one and waits for the answer.
 *
 * Requests travel on a connection of their own, so they never queue ahead of sync messages. file-messages.ts has their
 * encoding. Every request is idempotent.
 *
 * Requests and answers are sent as JSON, and descriptions are stored as objects. The field names of `FileRequest`,
 * `FileAnswer`, `FileOffer` and `FileDescription` are therefore read by other releases, and must not change.
 */
import { type HearsayError, overLimit } from '../../../crdts/errors/error.ts';
import type { Level } from './terms.ts';

/** The size limit of a file: 100 MiB. */
export const FILE_BYTES_MAX = 100 * 2 ** 20;

/** With its header, a chunk fits one frame on any link. So does the hash list of the largest file. */
export const CHUNK_BYTES = 64_000;
export const HASH_BYTES = 32;

/** The length limit of a file's name and of its media type. */
export const LABEL_CHARS_MAX = 255;

/** Unanswered requests per connection, unless the member offers more. That many chunks fit the transport's send buffer twice. */
export const REQUESTS_MAX = 8;

/** What a member offers, and the most that a leaf uses: 4 MB per round trip, or 160 Mbit/s at 200 ms. */
export const OFFERED_REQUESTS_MAX = 64;

/** While this much waits in a connection's send buffer, neither side adds a chunk. A wide window would overflow it. */
export const UNSENT_BYTES_MAX = REQUESTS_MAX * CHUNK_BYTES;

/** The fields that a member adds to its greeting, and to its answer to `space`. */
export type FileOffer = {
  /** Replaces `REQUESTS_MAX`. */
  readonly requestsMax: number;
  /** The leaf may keep the connection between transfers, if it sends `{ type: 'idle' }`. That has no answer. */
  readonly keepsIdle: true;
};

/** How long the contents of a deleted or replaced file are kept for an undo. */
export const KEEP_MS = 24 * 3_600_000;

/** The most `others` in a request, and their size as JSON. With the longest key, the request fits one frame. */
export const KEEP_OTHERS_MAX = 255;
export const KEEP_OTHERS_BYTES_MAX = 48_000;

/** The most file ids in a `cancel` request. */
export const CANCELLED_IDS_MAX = 16;

/** The most concurrent files under one key, and the most ids in `replaces`, which also names a device's own uploads. */
export const VERSIONS_MAX = 128;
export const REPLACES_MAX = 2 * VERSIONS_MAX;

/** The longest wait of a `replicate` request. A leaf repeats it, so that its connection is not silent for long. */
export const REPLICATE_MS_MAX = 5_000;

/** Added to the query of the sync URL to ask for a file connection. */
export const FILES_QUERY = 'hearsay-files';

/** The id of the request `{ type: 'space', space, holder }`, which may be the first on a connection. */
export const SPACE_REQUEST_ID = 0;

/** The value stored under a file's key. */
export type FileDescription = {
  /** A random id of this version of the file: 32 hexadecimal digits. */
  readonly file: string;
  readonly name: string;
  /** The media type, or '' if it is unknown. */
  readonly type: string;
  /** In bytes. */
  readonly size: number;
  /** The SHA-256 of the hash list, in hexadecimal. It is not the SHA-256 of the contents. */
  readonly hash: string;
  /** When the file was stored, in ms since the epoch. Always later than the version that it replaced. */
  readonly storedMs: number;
};

/** Identifies contents. They belong to one key, so a token's prefixes apply to them. */
export interface ContentsId {
  readonly key: string;
  readonly file: string;
  readonly hash: string;
}

/** How a new file relates to those under its key. Earlier versions omit and ignore both fields. */
export interface Succession {
  /** The ids of the files that the writer had seen. Any other stays as a conflict. If absent, all are replaced. */
  readonly replaces?: readonly string[] | undefined;
  /** An undo or a choice brings no new contents, so it loses against the files that stay, whatever its `storedMs`. */
  readonly isLoser?: boolean | undefined;
}

export type FileRequest = ContentsId &
  Succession &
  /** `description` lets the member refuse the file before it is sent. Earlier versions omit it. */
  (
    | { readonly type: 'begin'; readonly description?: FileDescription }
    | { readonly type: 'hashes' | 'current' }
    /** `others` are further files to keep. Earlier versions ignore them. */
    | { readonly type: 'keep'; readonly others?: readonly ContentsId[] }
    | { readonly type: 'missing'; readonly others?: readonly ContentsId[] }
    /** Begins the upload of contents that a key describes already, or ends it if all chunks are stored. */
    | { readonly type: 'return' }
    | { readonly type: 'write' | 'read'; readonly index: number }
    | { readonly type: 'commit' | 'restore'; readonly description: FileDescription }
    /** Waits until `w` members have the description and all contents. */
    | {
        readonly type: 'replicate';
        readonly description: FileDescription;
        readonly w: Level;
        readonly timeoutMs: number;
      }
    /** Frees an unfinished upload. Also deletes the key if it describes one of the files in `deletes`. */
    | { readonly type: 'cancel'; readonly deletes: readonly string[] }
  );

export interface FileAnswer {
  /** For `begin` and `return`: the number of chunks that the member already has. */
  readonly count?: number;
  /** For `return`: the member has the whole contents, and needs no more chunks. */
  readonly isStored?: boolean;
  /** For `missing`: whether the member lacks the contents or the description, for the request's own file and each other. */
  readonly missing?: readonly boolean[];
  /** For `current`: whether the key describes this file, as its winner. */
  readonly isCurrent?: boolean;
  /** For `current` and `return`: whether the key describes it at all. Earlier versions omit it. */
  readonly isListed?: boolean;
  /** For `keep` and `restore`: the member does not have the contents. */
  readonly isGone?: boolean;
  /** For `keep` with `others`, instead of `isGone`: whether the request's own file and each of the others is kept. */
  readonly kept?: readonly boolean[];
  /** For `replicate`: the members that have the file. */
  readonly acknowledged?: readonly string[];
  /** For `hashes` and `read`. */
  readonly bytes?: Uint8Array;
}

export const fileTooLarge = (): HearsayError =>
  overLimit('FileTooLarge', 'File size in bytes', FILE_BYTES_MAX, 'compress or split the file');

export const chunkCountOf = (size: number): number => Math.ceil(size / CHUNK_BYTES);

const ID = /^[0-9a-f]{32}$/;
const HASH = /^[0-9a-f]{64}$/;

const matches = (pattern: RegExp, value: unknown): boolean => typeof value === 'string' && pattern.test(value);
const isUpTo = (max: number, value: unknown): boolean =>
  Number.isInteger(value) && (value as number) >= 0 && (value as number) <= max;

export const isLabel = (value: unknown): value is string =>
  typeof value === 'string' && value.length <= LABEL_CHARS_MAX;

/** The part of the key after its last slash, shortened to fit. */
export const defaultNameOf = (key: string): string =>
  key
    .slice(key.lastIndexOf('/') + 1)
    .slice(0, LABEL_CHARS_MAX)
    .replace(/[\ud800-\udbff]$/, '');

/** Returns the description in `value` without any other fields, or undefined if it is not one. */
export function descriptionIn(value: unknown): FileDescription | undefined {
  const { file, name, type, size, hash, storedMs } = (value ?? {}) as FileDescription;
  const isValid =
    matches(ID, file) &&
    matches(HASH, hash) &&
    isLabel(name) &&
    isLabel(type) &&
    isUpTo(FILE_BYTES_MAX, size) &&
    isUpTo(Number.MAX_SAFE_INTEGER, storedMs);
  return isValid ? { file, name, type, size, hash, storedMs } : undefined;
}

/** Returns the descriptions among a register's concurrent values, in their order, and each file once. */
export const descriptionsAmong = (values: readonly unknown[]): FileDescription[] =>
  values
    .flatMap((value) => descriptionIn(value) ?? [])
    .filter(({ file }, index, all) => all.findIndex((other) => other.file === file) === index);

/** Returns the first of `files` that fit one request with `others`. */
export function groupOf<File>(files: Iterable<File>, idOf: (file: File) => ContentsId): File[] {
  const group: File[] = [];
  let bytes = 0;
  for (const file of files) {
    bytes += new TextEncoder().encode(JSON.stringify(idOf(file))).length + 1;
    if (group.length > KEEP_OTHERS_MAX || bytes > KEEP_OTHERS_BYTES_MAX) break;
    group.push(file);
  }
  return group;
}

export type FileHeader = Readonly<Record<string, unknown>>;

/** Returns the request in a header, or undefined if it is invalid or of an unknown type. */
export function requestIn(header: FileHeader): FileRequest | undefined {
  const request = header as unknown as FileRequest;
  return isContentsId(request) && isSuccession(request) && hasValidFields(request) ? request : undefined;
}

const isContentsId = (id: ContentsId | null): boolean =>
  typeof id?.key === 'string' && matches(ID, id.file) && matches(HASH, id.hash);

const isSuccession = ({ replaces = [], isLoser = false }: Succession): boolean =>
  typeof isLoser === 'boolean' &&
  Array.isArray(replaces) &&
  replaces.length <= REPLACES_MAX &&
  replaces.every((file) => matches(ID, file));

function hasValidFields(request: FileRequest): boolean {
  switch (request.type) {
    case 'begin':
      return request.description === undefined || isDescribed(request, request.description);
    case 'hashes':
    case 'current':
    case 'return':
      return true;
    case 'missing':
    case 'keep': {
      const { others = [] } = request;
      return Array.isArray(others) && others.length <= KEEP_OTHERS_MAX && others.every(isContentsId);
    }
    case 'write':
    case 'read':
      return isUpTo(chunkCountOf(FILE_BYTES_MAX) - 1, request.index);
    case 'commit':
    case 'restore':
      return isDescribed(request, request.description);
    case 'replicate':
      return (
        isDescribed(request, request.description) &&
        isUpTo(REPLICATE_MS_MAX, request.timeoutMs) &&
        ['string', 'number'].includes(typeof request.w)
      );
    case 'cancel':
      return Array.isArray(request.deletes) && request.deletes.length <= CANCELLED_IDS_MAX;
    default:
      return false;
  }
}

function isDescribed({ file, hash }: ContentsId, value: unknown): boolean {
  const description = descriptionIn(value);
  return description?.file === file && description.hash === hash;
}
