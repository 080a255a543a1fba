/** Reads a file from the records of a member (records.ts): a running one, a snapshot or a read-only directory. */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import type { Host } from '../../../crdts/handles/handles.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import { ofKind } from '../../../crdts/records/record.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import { chunkCountOf, descriptionIn, type FileDescription, HASH_BYTES } from '../../core/protocol/files.ts';
import { nextTurn } from '../node/turns.ts';
import {
  chunkPath,
  blobsOf,
  describingDots,
  descriptionPath,
  HEADERS,
  hashListPath,
  hashOf,
  headerIn,
} from './records.ts';
import { versionsIn } from './versions.ts';

export type RecordReader = Pick<Host<unknown>, 'entries' | 'scan'>;

export const readerOf = (engine: Engine): RecordReader => ({
  entries: (path) => engine.read(path).entries,
  *scan(start, end) {
    for (const [path, { entries }] of engine.records(start, end)) yield [path, entries];
  },
});

/** The contents of a file, chunk by chunk. */
export interface Contents {
  /** The hash list. */
  readonly hashes: Uint8Array;
  chunk(index: number): Uint8Array | Promise<Uint8Array>;
}

export const descriptionAt = (records: RecordReader, key: string): FileDescription | undefined =>
  descriptionIn(registerValue(records.entries(descriptionPath(key)), Date.now()));

/** Finds a file under `key`, also one that has lost to a concurrent value. */
export const versionAt = (
  records: RecordReader,
  key: string,
  file: string,
  nowMs?: number,
): FileDescription | undefined =>
  versionsIn(records.entries(descriptionPath(key)), nowMs).find((version) => version.file === file);

/**
 * Returns undefined if no committed blob matches the description. `chunk` returns only verified bytes. It throws
 * `FileCorrupt`, or `FileUnavailable` if the chunk has been freed or has not arrived.
 */
export function storedContents(records: RecordReader, key: string, description: FileDescription): Contents | undefined {
  const { size, hash } = description;
  const count = chunkCountOf(size);
  const start = blobsOf({ ...description, key });
  const blobs: Path[] = [];
  for (const [blob, entries] of records.scan(start, endOfPrefix(start))) {
    const header = headerIn(entries);
    if (header?.state === 'committed' && header.count === count && (header.size ?? size) === size) blobs.push(blob);
  }
  const find = (pathIn: (blob: Path) => Path): Uint8Array | undefined => {
    for (const blob of blobs) {
      const bytes = registerValue(records.entries(pathIn(blob)), 0);
      if (bytes instanceof Uint8Array) return bytes;
    }
    return undefined;
  };
  const hashes = find(hashListPath);
  if (hashes === undefined || hashOf(hashes).toString('hex') !== hash) return undefined;
  if (count > 0 && find((blob) => chunkPath(blob, count - 1)) === undefined) return undefined;
  const chunk = (index: number): Uint8Array => {
    const bytes = find((blob) => chunkPath(blob, index));
    if (bytes === undefined) throw contentsMissing(key);
    if (hashOf(bytes).equals(hashes.subarray(index * HASH_BYTES, (index + 1) * HASH_BYTES))) return bytes;
    throw new HearsayError('FileCorrupt', `The contents of ${JSON.stringify(key)} do not match their hash.`, { key });
  };
  return { hashes, chunk };
}

/** The chunks that are read in one turn of the event loop: about 1 MiB. */
const STEP_CHUNKS = 16;

/** The events that wrote a committed blob and its description. Undefined unless all of them have arrived. */
export async function dotsOfBlob(engine: Engine, blob: Path): Promise<Clock | undefined> {
  const dots = new Clock();
  const { entries } = engine.read(blob);
  for (const { actor, n } of [...describingDots(entries), ...ofKind(entries, 'live')]) dots.add(actor, n);
  const chunks = Array.from({ length: headerIn(entries)?.count ?? 0 }, (_, index) => chunkPath(blob, index));
  for (const [index, path] of [hashListPath(blob), ...chunks].entries()) {
    const [entry] = ofKind(engine.read(path).entries, 'live');
    if (entry === undefined) return undefined;
    dots.add(entry.actor, entry.n);
    if (index % STEP_CHUNKS === STEP_CHUNKS - 1) await nextTurn();
  }
  return engine.clock.contains(dots) ? dots : undefined;
}

/** What the HTTP API reads. */
export interface StoredFiles {
  /** Like `storedContents`, but throws `FileUnavailable` if the contents are missing. */
  contentsOf(key: string, description: FileDescription): Contents;
  mayHaveFiles(prefix: string): Promise<boolean>;
}

export const storedFiles = (records: RecordReader, nowMs = (): number => Date.now()): StoredFiles => ({
  contentsOf: (key, description) => {
    const contents = storedContents(records, key, description);
    if (contents === undefined) throw contentsMissing(key);
    return contents;
  },
  mayHaveFiles: (prefix) => mayHaveFiles(records, prefix, nowMs()),
});

/** The headers that are read in one turn of the event loop. */
const STEP = 500;

/** Whether any key under `prefix` describes a file whose contents are here. True if corruption hides the answer. */
async function mayHaveFiles(records: RecordReader, prefix: string, nowMs: number): Promise<boolean> {
  try {
    for (let from: Path | undefined = HEADERS; from !== undefined; await nextTurn()) {
      const rows = records.scan(from, endOfPrefix(HEADERS));
      let count = 0;
      from = undefined;
      for (const [blob, entries] of rows) {
        const header = headerIn(entries);
        if (header?.key.startsWith(prefix) && versionAt(records, header.key, header.file, nowMs) !== undefined)
          return true;
        if (++count < STEP) continue;
        from = `${blob}\0`;
        break;
      }
    }
    return false;
  } catch (error) {
    if (hasCode(error, ['RecordDamaged', 'PageDamaged', 'Malformed'])) return true;
    throw error;
  }
}

const contentsMissing = (key: string): HearsayError =>
  new HearsayError(
    'FileUnavailable',
    `This node does not have the contents of ${JSON.stringify(key)}. Retry later, or ask another member.`,
    { key },
  );
