/**
 * A document is stored as *chunks* of changes (crdts/documents/document-log.ts), and this file chooses which of them to merge. As
 * in a log-structured merge tree, small chunks are merged once there are many, so each byte is rewritten only a few
 * times in the life of a document. When much of the stored content has been deleted, all chunks are replaced at once.
 */
import type { Chunk } from '../../../crdts/documents/document-log.ts';

/** The number of chunks that starts a merge. Each costs about 100 bytes, and some microseconds when the document is opened. */
export const CHUNKS_MAX = 32;
/** At least this many of the smallest chunks are merged. A larger one joins them if together they have `SHARE_MIN` of its size. */
const CHUNKS_MIN = CHUNKS_MAX / 2;
const SHARE_MIN = 0.5;

/** Less deleted content than this is not worth a rewrite. */
const GARBAGE_BYTES_MIN = 16_000;
/** A rewrite that waits for this share of garbage writes at most twice the bytes that it frees. */
const GARBAGE_SHARE_MIN = 1 / 3;

export const isWasteful = (garbageBytes: number, storedBytes: number): boolean =>
  garbageBytes >= Math.max(GARBAGE_BYTES_MIN, GARBAGE_SHARE_MIN * storedBytes);

export const bytesOf = (chunks: readonly Chunk[]): number => chunks.reduce((sum, { bytes }) => sum + bytes.length, 0);

/** The chunks to merge; none while there are few. */
export function chunksToMerge(chunks: readonly Chunk[]): readonly Chunk[] {
  if (chunks.length < CHUNKS_MAX) return [];
  const sorted = chunks.toSorted((a, b) => a.bytes.length - b.bytes.length);
  let bytes = 0;
  const end = sorted.findIndex((chunk, i) => {
    if (i >= CHUNKS_MIN && SHARE_MIN * chunk.bytes.length > bytes) return true;
    bytes += chunk.bytes.length;
    return false;
  });
  return end < 0 ? sorted : sorted.slice(0, end);
}
