/** `hearsay files`: uploads, downloads, lists and deletes files. */
import { createWriteStream } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { basename, extname } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { FileGetOptions, FilePutOptions, RemoteFile } from '../../src/api/client/index.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure, failureOf, usageFailure, withQuorumExit } from '../output/failure.ts';
import { bytesText, shellQuote } from '../formats/format.ts';
import { limitOf } from '../formats/records.ts';
import { isTerminal, note, oneLine, print, printJson, table } from '../output/output.ts';
import { replaceFile, targetOf } from '../output/output-file.ts';
import { Progress } from '../output/progress.ts';
import { shellSession } from '../shell/session.ts';
import { type NodeOptions, sourceOf } from '../access/source.ts';
import { unreadable } from '../input/text-file.ts';
import { warnOfWildcards } from '../input/wildcards.ts';
import { checkFreshness } from '../access/freshness.ts';

export interface QuorumOptions extends NodeOptions {
  readonly w?: FilePutOptions['w'];
  /** ms */
  readonly timeout?: number;
}

export interface PutFileOptions extends QuorumOptions {
  readonly name?: string;
  readonly type?: string;
}

export async function put(key: string, file: string, options: PutFileOptions): Promise<void> {
  const { json, w, timeout } = options;
  if (file === '-' && shellSession() !== undefined) throw usageFailure('The shell cannot upload its standard input.');
  await using input = file === '-' ? undefined : await openInput(file);
  const found = await input?.stat();
  if (found?.isDirectory()) throw new Failure(EXIT.failed, 'InvalidValue', `Cannot upload ${file}: it is a directory.`);
  const size = found?.isFile() ? found.size : undefined;
  const name = options.name ?? (size === undefined ? undefined : basename(file));
  const type = options.type ?? MEDIA_TYPES[extname(name ?? key).toLowerCase()];
  await using source = await sourceOf(options);
  // A wrong scheme and a node that dies during the upload both reset the connection. This request tells them apart.
  await source.data.request('GET', '/v1/rights').catch((error: unknown) => {
    if (failureOf(error).code === 'Unreachable') throw error;
  });
  using progress = new Progress('upload', '', { textOf: bytesText });
  const contents = input?.createReadStream({ autoClose: false }) ?? process.stdin;
  const stored = await source.data.files
    .put(key, contents, { name, type, w, timeoutMs: timeout, onProgress: ({ bytes }) => progress.show(bytes, size) })
    .catch((error: unknown) => Promise.reject(uploadFailure(withQuorumExit(error, true))))
    .finally(() => contents.destroy());
  progress.end();
  if (json) await printJson(stored);
  else note(`${oneLine(key)}: ${bytesText(stored.size)} stored`);
}

function uploadFailure(error: unknown): unknown {
  const { code, message, exitCode } = failureOf(error);
  if (code !== 'Unreachable') return error;
  const hint = `The connection broke during the upload. Check "hearsay status" and the node's log, then upload again.`;
  return new Failure(exitCode, code, message, { cause: error, hint });
}

const openInput = (file: string): Promise<FileHandle> =>
  open(file).catch((cause: unknown) => Promise.reject(unreadable(file, cause)));

const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.avif': 'image/avif',
  '.csv': 'text/csv',
  '.gif': 'image/gif',
  '.gz': 'application/gzip',
  '.html': 'text/html',
  '.jpeg': 'image/jpeg',
  '.jpg': 'image/jpeg',
  '.json': 'application/json',
  '.md': 'text/markdown',
  '.mp3': 'audio/mpeg',
  '.mp4': 'video/mp4',
  '.pdf': 'application/pdf',
  '.png': 'image/png',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain',
  '.wav': 'audio/wav',
  '.webm': 'video/webm',
  '.webp': 'image/webp',
  '.zip': 'application/zip',
};

export type Range = Pick<FileGetOptions, 'start' | 'end'>;

export interface GetFileOptions extends NodeOptions {
  readonly out?: string;
  readonly range?: Range;
}

export async function get(key: string, { json, out, range, ...options }: GetFileOptions): Promise<void> {
  const isPrinted = out === undefined || out === '-';
  if (isPrinted && json) throw usageFailure('--json needs --out, because the contents go to standard output.');
  // The contents may have control characters.
  if (out === undefined && isTerminal)
    throw usageFailure('A file is not printed to a terminal.', 'Pass --out FILE, or --out - to print it anyway.');
  const target = isPrinted ? undefined : await targetOf(out, 'use --out -');
  await using source = await sourceOf(options);
  using progress = new Progress('download', '', { textOf: bytesText });
  let received = 0;
  const onProgress: FileGetOptions['onProgress'] = ({ bytes, size }) => {
    received = bytes;
    if (!isPrinted || !isTerminal) progress.show(bytes, size);
  };
  const download = await source.data.files.stream(key, { ...range, onProgress });
  if (download === undefined) throw noFile(key, options);
  const { info, chunks } = download;
  if ((range?.start ?? 0) >= Math.max(1, info.size))
    throw new Failure(EXIT.failed, 'RangeInvalid', `The range is outside the file, which has ${info.size} bytes.`);
  if (target === undefined) return await pipeline(chunks, process.stdout, { end: false });
  await replaceFile(target, (part) => pipeline(chunks, createWriteStream(part)));
  progress.end();
  if (json) await printJson({ ...info, out, bytes: received });
  else note(`${out}: ${bytesText(received)}`);
}

const noFile = (key: string, { space }: NodeOptions): Failure =>
  new Failure(EXIT.failed, 'NotFound', `The key ${jsonText(key)} holds no file.`, {
    hint: `See: hearsay files ls${space ? ` --space ${shellQuote(space)}` : ''}`,
  });

export interface ListFilesOptions extends NodeOptions {
  readonly after?: string;
  readonly limit?: number;
  readonly all?: boolean;
}

/** A terminal gets a table of at most this many rows at a time. */
const TABLE_ROWS = 1_000;

export async function list(prefix: string, options: ListFilesOptions): Promise<void> {
  const { json, after } = options;
  const limit = limitOf(options);
  await using source = await sourceOf(options);
  await checkFreshness(source, options);
  const rows: string[][] = [];
  const printRows = async (): Promise<void> => {
    if (rows.length === 0) return;
    for (const line of table(['KEY', 'SIZE', 'STORED', 'TYPE', 'NAME'], rows.splice(0))) await print(line);
  };
  let [count, last, isMore] = [0, '', false];
  for await (const file of source.data.files.list(prefix, { after, limit: limit < Infinity ? limit + 1 : undefined })) {
    isMore = count === limit;
    if (isMore) break;
    [count, last] = [count + 1, file.key];
    if (json) await printJson(file);
    else if (!isTerminal) await print(cellsOf(file).join('\t'));
    else if (rows.push(cellsOf(file)) === TABLE_ROWS) await printRows();
  }
  await printRows();
  if (isMore) note(`More results are available. Use --after ${shellQuote(last)}, or --all.`);
  if (count > 0 || json) return;
  note('No files.');
  warnOfWildcards(prefix, 'hearsay files ls');
}

const cellsOf = ({ key, size, storedMs, type, name }: RemoteFile): string[] => [
  oneLine(key),
  isTerminal ? bytesText(size) : String(size),
  // The time is the author's, and may be beyond what a date can hold.
  new Date(storedMs).toJSON()?.replace(/\.\d+Z$/, 'Z') ?? '',
  oneLine(type),
  oneLine(name),
];

export async function remove(key: string, { json, w, timeout, ...options }: QuorumOptions): Promise<void> {
  await using source = await sourceOf(options);
  const isDeleted = await source.data.files
    .delete(key, { w, timeoutMs: timeout })
    .catch((error: unknown) => Promise.reject(withQuorumExit(error, true)));
  if (!isDeleted) throw noFile(key, options);
  if (json) await printJson({ key, isDeleted });
}
