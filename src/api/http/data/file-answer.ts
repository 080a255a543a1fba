/**
 * The response with a file's contents: conditional requests and ranges (RFC 9110, §13 and §14), and safe headers.
 *
 * The author of a file chooses its type and name, and the node's origin also serves an app or the console. So a file is
 * always an attachment, in a sandbox, and a type that a browser could run is replaced.
 */
import { setImmediate } from 'node:timers/promises';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { CHUNK_BYTES, type FileDescription } from '../../../core/protocol/files.ts';
import type { Contents } from '../../../runtime/files/stored-contents.ts';
import type { Answer, Call } from '../route.ts';
import { servedType } from '../../../platform/system/media-types.ts';

/** Throws `FileChanged`, `RangeInvalid`. `contentsOf` is called only if the response has contents. */
export function fileAnswer(call: Call, description: FileDescription, contentsOf: () => Contents): Answer {
  const { file, name, type, size } = description;
  const etag = `"${file}"`;
  const header = (field: string): string | undefined => call.headers[field]?.toString();
  const lists = (text: string): boolean => text.split(',').some((tag) => [etag, '*'].includes(tag.trim()));
  if (!lists(header('if-match') ?? '*'))
    throw new HearsayError('FileChanged', 'The file has been replaced. Start the download again.');
  const always = {
    etag,
    'accept-ranges': 'bytes',
    // A cache must ask again, so the token is checked for every use.
    'cache-control': 'private, no-cache',
    'content-type': servedType(type),
    'content-disposition': `attachment; filename*=UTF-8''${encodedName(name)}`,
    'content-security-policy': "sandbox; default-src 'none'",
  };
  if (lists(header('if-none-match')?.replaceAll('W/', '') ?? ''))
    return { status: 304, headers: always, bytes: none() };
  const contents = contentsOf();
  const isCurrent = (header('if-range') ?? etag) === etag;
  const range = isCurrent && call.method === 'GET' ? rangeIn(header('range'), size) : undefined;
  const [start, end] = range ?? [0, size];
  if (range !== undefined && start >= end) {
    call.responseHeaders['content-range'] = `bytes */${size}`;
    throw new HearsayError('RangeInvalid', `The range is outside the file, which has ${size} bytes.`, { size });
  }
  const headers = { ...always, 'content-length': String(end - start) };
  const bytes = call.method === 'HEAD' ? none() : slices(contents, start, end);
  if (range === undefined) return { headers, bytes };
  return { status: 206, headers: { ...headers, 'content-range': `bytes ${start}-${end - 1}/${size}` }, bytes };
}

/** Returns the start and the exclusive end. Several ranges, or an invalid one, are ignored, as the RFC allows. */
function rangeIn(header: string | undefined, size: number): [number, number] | undefined {
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/i.exec(header ?? '') ?? [];
  if (first === '') return last === '' || size === 0 ? undefined : [Math.max(0, size - Number(last)), size];
  if (last === '') return [Number(first), size];
  return Number(last) < Number(first) ? undefined : [Number(first), Math.min(Number(last) + 1, size)];
}

async function* slices(contents: Contents, start: number, end: number): AsyncGenerator<Uint8Array> {
  for (let at = start - (start % CHUNK_BYTES); at < end; at += CHUNK_BYTES) {
    yield (await contents.chunk(at / CHUNK_BYTES)).subarray(Math.max(0, start - at), end - at);
    await setImmediate();
  }
}

async function* none(): AsyncGenerator<Uint8Array> {}

/** RFC 8187. A name is not a path. */
const encodedName = (name: string): string =>
  encodeURIComponent(name.replace(/[\p{Cc}\p{Cs}/\\]/gu, '_')).replace(
    /['()*]/g,
    (char) => `%${char.charCodeAt(0).toString(16)}`,
  );
