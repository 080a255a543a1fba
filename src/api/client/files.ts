/** `client.files`: the files of one space, over HTTP. docs/apps/FILES.md is the manual. */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import { checkRequestOptions } from '../../../crdts/handles/misplaced-options.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { descriptionIn, FILE_BYTES_MAX, type FileDescription, fileTooLarge } from '../../core/protocol/files.ts';
import type { Level, Page } from '../types/responses.ts';
import { ClientError, keySegment, truncated } from './http.ts';
import { type CallOptions, itemsOf, type PageOptions } from './requests.ts';
import type { Sender } from './sender.ts';
import { blobType } from '../../platform/system/media-types.ts';

export interface RemoteFile extends FileDescription {
  readonly key: string;
}

export interface FileProgress {
  readonly bytes: number;
  /** The bytes of the whole transfer. Undefined while a stream is uploaded. */
  readonly size: number | undefined;
}

interface TransferOptions extends CallOptions {
  readonly onProgress?: ((progress: FileProgress) => void) | undefined;
}

interface QuorumOptions extends CallOptions {
  /** How many members must have the change before the call resolves. Default: one. */
  readonly w?: Level | undefined;
  /** How long the node waits for them, in ms. Default: 5,000. */
  readonly timeoutMs?: number | undefined;
}

export interface FilePutOptions extends TransferOptions, QuorumOptions {
  /** Default: the name of the `File`, else the part of the key after its last slash, cut to 255 characters. */
  readonly name?: string | undefined;
  /** The media type. Default: that of the `Blob`, else ''. */
  readonly type?: string | undefined;
}

export interface FileGetOptions extends TransferOptions {
  /** The first byte. As in `Blob.slice`, a negative number counts from the end of the file. */
  readonly start?: number | undefined;
  /** The byte after the last one, likewise. */
  readonly end?: number | undefined;
}

export interface FileDownload {
  readonly info: RemoteFile;
  /** Throws unless all requested bytes arrive, and are of this version of the file. */
  readonly chunks: AsyncGenerator<Uint8Array, void>;
}

/**
 * How much longer than the usual idle timeout an upload waits, because the node sends nothing while it stores the file.
 * A slow member can throttle that to 250 bytes per ms (src/runtime/files/contents.ts), and this is the time that the
 * largest file then takes.
 */
const STORING_MS = FILE_BYTES_MAX / 250;

export class RemoteFiles extends Opaque {
  readonly #sender: Sender;

  constructor(sender: Sender) {
    super();
    this.#sender = sender;
  }

  /**
   * Stores or replaces a file. If the upload breaks off, no file is stored. Throws `FileTooLarge`, `WriteRefused`,
   * `NotPermitted`, `QuorumNotReached`, or the error of a stream.
   */
  async put(
    key: string,
    contents: Blob | ArrayBuffer | ArrayBufferView | AsyncIterable<Uint8Array>,
    options: FilePutOptions = {},
  ): Promise<RemoteFile & { readonly acknowledged?: readonly string[] }> {
    checkRequestOptions(options, ['name', 'type', 'onProgress']);
    const { name, type, w, timeoutMs, onProgress, signal } = options;
    const isBytes = contents instanceof ArrayBuffer || ArrayBuffer.isView(contents);
    const given = isBytes ? new Blob([contents as ArrayBuffer]) : contents;
    if (typeof given !== 'object' || given === null || !('arrayBuffer' in given || Symbol.asyncIterator in given))
      throw new ClientError('InvalidValue', "A file's contents must be a Blob, bytes, or a stream of bytes.");
    const blob = 'arrayBuffer' in given ? (given as Blob & { readonly name?: string }) : undefined;
    const size = blob?.size;
    if ((size ?? 0) > FILE_BYTES_MAX) throw fileTooLarge();
    const stream = new OnceStream(given as AsyncIterable<Uint8Array>);
    const sent = (bytes: number): void => onProgress?.({ bytes, size });
    try {
      const { json } = await this.#sender.ask<RemoteFile>('PUT', pathOf(key), {
        query: { name: name ?? blob?.name, type: type ?? blob?.type ?? '', w, timeoutMs },
        upload: { contents: blob ?? stream, sent },
        waitMs: STORING_MS + (timeoutMs ?? 0),
        signal,
      });
      sent(json.size);
      return json;
    } catch (error) {
      throw stream.failure ?? error;
    }
  }

  /** Returns undefined if `key` holds no file. */
  async info(key: string, { signal }: CallOptions = {}): Promise<RemoteFile | undefined> {
    try {
      const options = { query: { type: 'register' }, signal };
      const { json } = await this.#sender.ask<{ value: unknown }>('GET', `/v1/keys/${keySegment(key)}`, options);
      const description = descriptionIn(json.value);
      return description && { key, ...description };
    } catch (error) {
      if (hasCode(error, ['NotFound'])) return undefined;
      throw error;
    }
  }

  /** Lists the files whose keys begin with `prefix`, in key order. Makes one request per page. */
  list(
    prefix = '',
    { after, limit, signal }: Omit<PageOptions, 'reverse' | 'until'> & CallOptions = {},
  ): AsyncGenerator<RemoteFile, void> {
    return itemsOf<RemoteFile>(
      async (page) => {
        const query = { prefix: prefix || undefined, ...page };
        return (await this.#sender.ask<Page<RemoteFile>>('GET', '/v1/files', { query, signal })).json;
      },
      { after, limit },
    );
  }

  /** Returns the file or a range of it, or undefined if `key` holds none. Throws like the chunks of `stream`. */
  async get(key: string, options: FileGetOptions = {}): Promise<File | undefined> {
    const download = await this.stream(key, options);
    if (download === undefined) return undefined;
    const parts: Blob[] = [];
    for await (const chunk of download.chunks) parts.push(new Blob([chunk as Uint8Array<ArrayBuffer>]));
    const { name, type, storedMs } = download.info;
    return new File(parts, name, { type: blobType(type), lastModified: storedMs });
  }

  /**
   * Like `get`, with bounded memory. The download starts when `chunks` is read, and continues where its connection breaks.
   * It throws `FileChanged` if the file is replaced or deleted meanwhile, `FileUnavailable`, `Unreachable`.
   */
  async stream(key: string, options: FileGetOptions = {}): Promise<FileDownload | undefined> {
    const { start = 0, end = FILE_BYTES_MAX } = options;
    if (!Number.isSafeInteger(start) || !Number.isSafeInteger(end))
      throw new ClientError('InvalidOption', 'start and end must be integers.');
    const info = await this.info(key, options);
    if (info === undefined) return undefined;
    const clamp = (at: number): number => (at < 0 ? Math.max(0, info.size + at) : Math.min(at, info.size));
    return { info, chunks: this.#chunks(info, clamp(start), clamp(end), options) };
  }

  // Resumes the download when its connection breaks. An attempt that delivered no bytes is not repeated, so the loop
  // always ends.
  async *#chunks(
    info: RemoteFile,
    start: number,
    end: number,
    options: TransferOptions,
  ): AsyncGenerator<Uint8Array, void> {
    for (let at = start; at < end; ) {
      const from = at;
      try {
        for await (const chunk of this.#range(info, from, end, options.signal)) {
          at += chunk.length;
          options.onProgress?.({ bytes: at - start, size: end - start });
          yield chunk;
        }
      } catch (error) {
        if (hasCode(error, ['NotFound']))
          throw new ClientError('FileChanged', 'The file has been deleted.', { cause: error });
        if (at === from || !hasCode(error, ['Unreachable'])) throw error;
      }
    }
  }

  async *#range(
    { key, file, size }: RemoteFile,
    start: number,
    end: number,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Uint8Array, void> {
    // `file` is the id of this version of the file, and its ETag. `if-match` keeps a resumed download from mixing the
    // bytes of two versions.
    const headers = { 'if-match': `"${file}"`, ...(end - start < size && { range: `bytes=${start}-${end - 1}` }) };
    const { url, status, chunks } = await this.#sender.open('GET', pathOf(key), { headers, signal });
    // A proxy may have dropped the `range` header. The response then has the whole file, and the range is cut out here.
    let at = status === 206 ? start : 0;
    for await (const chunk of chunks) {
      const wanted = chunk.subarray(Math.max(0, start - at), Math.max(0, end - at));
      at += chunk.length;
      if (wanted.length > 0) yield wanted;
      if (at > end) return;
    }
    if (at < end) throw truncated(url, 'the file is incomplete');
  }

  /** Returns false if `key` held no file. */
  async delete(key: string, options: QuorumOptions = {}): Promise<boolean> {
    checkRequestOptions(options);
    const { w, timeoutMs, signal } = options;
    const request = { query: { w, timeoutMs }, waitMs: timeoutMs, signal };
    return (await this.#sender.ask<{ isDeleted: boolean }>('DELETE', pathOf(key), request)).json.isDeleted;
  }
}

const pathOf = (key: string): string => `/v1/files/${keySegment(key)}`;

/**
 * A stream that can be read only once. The client may repeat a failed request at another node (failover.ts). That
 * attempt would read only the rest of the stream, and store it as the whole file, so it throws instead.
 */
class OnceStream implements AsyncIterable<Uint8Array> {
  /** Why the stream could not be read. `put` throws this error, because `fetch` reports only a network error. */
  failure: unknown;
  readonly #source: AsyncIterable<Uint8Array>;
  #hasBegun = false;

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#source = source;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    try {
      if (this.#hasBegun)
        throw new ClientError(
          'Unreachable',
          'The upload failed, and a stream cannot be sent again. Nothing was stored.',
        );
      this.#hasBegun = true;
      for await (const chunk of this.#source) yield chunk;
    } catch (error) {
      this.failure ??= error;
      throw error;
    }
  }
}
