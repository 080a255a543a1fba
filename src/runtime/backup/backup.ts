/**
 * Streams a backup (src/runtime/backup/format.ts) of a running store.
 *
 * A backup reads from one snapshot, so it is as consistent as the store would be after a crash at that moment, and it
 * blocks no writer. It reads in small steps as the consumer pulls them. Memory use does not grow with the store, and
 * the event loop is not blocked.
 *
 * pieces.ts reads the default space. The other spaces follow it (spaces-backup.ts).
 */
import { LEAF_SPACE_KEY } from '../../core/cluster/identity.ts';
import { decodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import { hasSpaces } from '../../core/spaces/keys.ts';
import type { Snapshot } from '../../platform/storage/contract.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { type BackupHeader, type BackupPiece, type BackupSince, BackupWriter } from './format.ts';
import { piecesOf } from './pieces.ts';

/** Pieces are sent together until they reach this size, or this much time has passed. A small space takes 400 bytes. */
const CHUNK_BYTES = 16 * 1024;
const CHUNK_MS = 2;

export interface BackupOptions {
  /**
   * Makes an incremental backup of the changes since an earlier backup of this store. Pass the result of `backupSince`.
   * Default: a full backup.
   */
  readonly since?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What a header has besides what is in the snapshot. */
export type HeaderFacts = Pick<BackupHeader, 'keys' | 'unheard'>;

/**
 * Yields the bytes of a backup of `snapshot`, and leaves the snapshot open. With `space`, it covers only that space.
 * Throws `RecordDamaged` if a record is unreadable or the records do not match the fingerprint, and `BackupAhead` if the store lacks events that the earlier
 * backup has. If the signal is aborted, throws its reason.
 */
export async function* backupOf(
  snapshot: Snapshot,
  since: BackupSince | null,
  signal: AbortSignal | undefined,
  space?: string,
  facts?: HeaderFacts,
): AsyncGenerator<Uint8Array> {
  const out = new Streaming(signal, facts);
  const bound = snapshot.get(LEAF_SPACE_KEY);
  if (bound === undefined && space === undefined && !hasSpaces(snapshot))
    return yield* out.write(piecesOf(snapshot, since, sha256));
  const { piecesOfLeaf, piecesOfMember, piecesOfSpace } = await import('./spaces-backup.ts');
  if (bound !== undefined) return yield* out.write(piecesOfLeaf(snapshot, decodeUtf8(bound), since, sha256));
  yield* out.write(
    space === undefined ? piecesOfMember(snapshot, since, sha256) : piecesOfSpace(snapshot, space, since, sha256),
  );
}

/** Turns the pieces of one backup into bytes, and lets the event loop run in between. */
export class Streaming {
  readonly #writer = new BackupWriter();
  readonly #signal: AbortSignal | undefined;
  readonly #facts: HeaderFacts;

  constructor(signal: AbortSignal | undefined, { keys, unheard }: HeaderFacts = {}) {
    this.#signal = signal;
    this.#facts = { keys, unheard: unheard?.length ? unheard : undefined };
  }

  async *write(pieces: Iterable<BackupPiece | null>): AsyncGenerator<Uint8Array, void> {
    const chunk: Uint8Array[] = [];
    let byteCount = 0;
    let turnMs = performance.now() + CHUNK_MS;
    for (const piece of pieces) {
      this.#signal?.throwIfAborted();
      if (piece !== null) {
        const bytes = this.#writer.bytesOf(
          piece.type === 'header' ? { ...piece, header: { ...piece.header, ...this.#facts } } : piece,
        );
        chunk.push(bytes);
        byteCount += bytes.length;
      }
      if (piece?.type !== 'header' && byteCount < CHUNK_BYTES && performance.now() < turnMs) continue;
      if (byteCount > 0) yield Buffer.concat(chunk.splice(0));
      byteCount = 0;
      await new Promise((resolve) => setImmediate(resolve));
      turnMs = performance.now() + CHUNK_MS;
    }
    if (byteCount > 0) yield Buffer.concat(chunk);
  }
}
