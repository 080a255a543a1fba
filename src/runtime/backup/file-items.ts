/**
 * The contents of files in an export, on a member. A file is three kinds of items, in the order of an upload:
 *
 *     {"key":"a","type":"file-hashes","value":{…the description,"hashes":…}}
 *     {"key":"a","type":"file-chunk","value":{"file":…,"hash":…,"index":0,"bytes":…}}      one for each chunk
 *     {"key":"a","type":"register","value":{…the description}}
 *
 * So an import may split them between calls anywhere: the unfinished upload holds the state.
 *
 * A losing file follows the winner. Its last item repeats the first, with `isLoser` in the value.
 *
 * src/core/protocol/files.ts defines a file's *description*, *contents* and hashes. A *losing* file is a concurrent
 * value of the key that is not the winner. These items are a public format (docs/reference/FORMATS.md).
 */
import type { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import {
  type ContentsId,
  chunkCountOf,
  descriptionIn,
  type FileDescription,
  requestIn,
} from '../../core/protocol/files.ts';
import type { FileContents } from '../files/contents.ts';
import { type RecordReader, readerOf, storedContents, versionAt } from '../files/stored-contents.ts';
import { nextTurn } from '../node/turns.ts';
import type { ImportResult } from '../../core/replica/data/import-items.ts';
import { endsLoser, type ExportedItem, isContents, isFileItem } from '../../core/replica/data/exported-item.ts';

/** Yields the items that precede the description `item`. Returns false if the contents are missing or corrupt. */
export async function* contentItems(
  engine: Engine,
  item: ExportedItem,
  signal: AbortSignal | undefined,
  isLoser = false,
): AsyncGenerator<ExportedItem, boolean> {
  const { key, expiresMs, keyExpiresMs } = item;
  const description = descriptionIn(item.value) as FileDescription;
  const { file, hash, size } = description;
  const expiry = { ...(expiresMs !== undefined && { expiresMs }), ...(keyExpiresMs !== undefined && { keyExpiresMs }) };
  try {
    const contents = storedContents(readerOf(engine), key, description);
    if (contents === undefined) return false;
    yield { key, type: 'file-hashes', value: { ...description, hashes: contents.hashes }, ...expiry };
    for (let index = 0; index < chunkCountOf(size); index++) {
      signal?.throwIfAborted();
      await nextTurn();
      yield { key, type: 'file-chunk', value: { file, hash, index, bytes: await contents.chunk(index) }, ...expiry };
    }
    if (isLoser)
      yield { key, type: 'file-hashes', value: { ...description, hashes: contents.hashes, isLoser }, ...expiry };
    return true;
  } catch (error) {
    if (hasCode(error, ['FileUnavailable', 'FileCorrupt', 'RecordDamaged', 'PageDamaged'])) return false;
    throw error;
  }
}

/** The part of `FileTransfer` that an import uses. */
interface Target {
  readonly ask: FileContents['ask'];
  readonly records: RecordReader;
  has(key: string, description: FileDescription): boolean;
  describe(key: string, description: FileDescription): Promise<boolean>;
  addLoser(key: string, description: FileDescription, expires?: number): Promise<boolean>;
}

/**
 * Stores the contents, then writes the other items in one batch, and then describes the files.
 */
export async function importWithFiles(
  target: Target,
  items: readonly ExportedItem[],
  write: (items: readonly ExportedItem[]) => Promise<ImportResult>,
): Promise<ImportResult> {
  if (!items.some((item) => isContents(item) || isFileItem(item))) return write(items);
  const nowMs = Date.now();
  const isLive = ({ expiresMs = 0, keyExpiresMs = 0 }: ExportedItem): boolean =>
    [expiresMs, keyExpiresMs].every((ms) => ms === 0 || ms > nowMs);
  const contents = items.filter((item) => isContents(item) && isLive(item));
  // The chunks are started in order, and share commits.
  let chunks: Promise<void>[] = [];
  for (const item of contents.filter((each) => !endsLoser(each))) {
    if (item.type === 'file-hashes') {
      await allOf(chunks);
      chunks = [];
      await store(target, item);
    } else chunks.push(store(target, item));
  }
  await allOf(chunks);

  const isFile = (item: ExportedItem): boolean => isFileItem(item) && isLive(item);
  const result = await write(items.filter((item) => !isContents(item) && !isFile(item)));
  let { written, unchanged, expired } = result;
  const skippedFiles: string[] = [];
  const lastByKey = new Map(items.filter(isKeyRegister).map((item) => [item.key, item]));
  for (const item of items.filter(isFile)) {
    const description = descriptionIn(item.value) as FileDescription;
    const wasThere = target.has(item.key, description);
    // A later item has replaced it.
    if (lastByKey.get(item.key) !== item) unchanged++;
    else if (!(await target.describe(item.key, description))) skippedFiles.push(item.key);
    else {
      // This sets the expiry time and the exact description.
      const exact = await write([item]);
      if (exact.expired > 0) expired++;
      else if (wasThere && exact.written === 0) unchanged++;
      else written++;
    }
  }
  for (const { key, value, expiresMs } of contents.filter(endsLoser))
    if (!(await target.addLoser(key, descriptionIn(value) as FileDescription, expiresMs))) skippedFiles.push(key);
  return { ...result, written, unchanged, expired, ...(skippedFiles.length > 0 && { skippedFiles }) };
}

const isKeyRegister = ({ type, fields }: ExportedItem): boolean => type === 'register' && !fields?.length;

/** Waits for all, and then throws the first error. */
async function allOf(writes: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(writes);
  await Promise.all(writes);
}

/** Throws `InvalidItem`. */
async function store(target: Target, { key, type, value }: ExportedItem): Promise<void> {
  const { file, hash, index, bytes, hashes } = (value ?? {}) as Record<string, unknown>;
  const description = descriptionIn(value);
  const fields =
    type === 'file-hashes' ? { type: 'begin', description: description ?? null } : { type: 'write', index };
  const request = requestIn({ key, file, hash, ...fields });
  const payload = type === 'file-hashes' ? hashes : bytes;
  const invalid = (why: string): HearsayError =>
    new HearsayError('InvalidItem', `Invalid import item: ${why}`, { key });
  if (request === undefined || !(payload instanceof Uint8Array)) throw invalid(`its value is not that of a ${type}.`);
  if (isStored(target, request)) return;
  try {
    await target.ask(request, payload);
  } catch (error) {
    if (hasCode(error, ['FileCorrupt', 'InvalidRequest'])) throw invalid('the contents do not match their hash.');
    if (!hasCode(error, ['FileUnavailable'])) throw error;
    throw invalid("the earlier items of this file are missing. Import all of a file's items in order, on one member.");
  }
}

function isStored(target: Target, { key, file, hash }: ContentsId): boolean {
  const version = versionAt(target.records, key, file);
  return version?.hash === hash && storedContents(target.records, key, version) !== undefined;
}
