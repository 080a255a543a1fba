/**
 * Refuses the edits that a leaf has made on top of a refused edit of a document. No reader could ever apply them, and a
 * compaction among them would bring the refused text in after all.
 *
 * A member cannot read chunks, so it goes by what the editor knew. An editor stops when it holds a refused chunk
 * (src/app/documents/keeper.ts). Until then, it puts the timestamp of the latest refused batch that its leaf knows into the
 * name of each chunk. A refusal sets a *barrier* for the leaf and the document, at the timestamp of the batch. A chunk
 * that names an earlier timestamp is refused too, and moves the barrier.
 *
 *     the leaf writes   10: "a", knows 0    11: "b", knows 0    (the notices arrive)    15: "c", knows 11
 *     the member        refuses by a rule   refuses: 0 < 10                             accepts: 11 ≥ 11
 *
 * An editor names a later timestamp to pass the chunks of another that it does not hold (src/app/documents/keeper-chain.ts).
 *
 * A batch with a root marker (crdts/documents/chunk-path.ts) holds a whole document, and passes. The barriers of a leaf
 * are one note (compensation-notes.ts), so all members have them.
 */
import { fromByteString } from '../../../../../crdts/encoding/bytes.ts';
import { documentOf, isMarker, markerPath, refusalTimeAt } from '../../../../../crdts/documents/chunk-path.ts';
import { crc32 } from '../../../../../crdts/encoding/crc32.ts';
import { parsePath, type Path, SYSTEM } from '../../../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../../../crdts/records/record.ts';
import { registerConflicts, setRegister } from '../../../../../crdts/types/register.ts';
import type { Core } from '../../../sync/core.ts';
import { NOTE_MS, type Write } from '../compensation/compensation-notes.ts';
import type { Change, Refusal } from './rule.ts';

/**
 * Followed by the leaf's node id. It lies among the notes about compensating values, whose names are hexadecimal. The
 * note is a list of pairs: `hashOf` a document or `ALL_DOCUMENTS`, and a timestamp. All of this is a stored format.
 */
const BARRIERS: Path = `${SYSTEM}e~`;
/** Barriers for one leaf. Beyond it, the oldest applies to all of the leaf's documents. */
const BARRIERS_MAX = 100;
const ALL_DOCUMENTS = -1;

const REASON = 'An earlier edit of this document was refused.';

export class DocumentBarriers {
  readonly #core: Pick<Core, 'engine' | 'identity'>;
  readonly #write: Write;
  readonly #wallMs: () => number;

  constructor(core: Pick<Core, 'engine' | 'identity'>, write: Write, wallMs: () => number) {
    this.#core = core;
    this.#write = write;
    this.#wallMs = wallMs;
  }

  /** Returns a refusal if the batch may build on a refused edit. */
  check(changes: readonly Change[]): Refusal | null {
    for (const { path, document, chunk } of chunksOf(changes)) {
      const known = refusalTimeAt(path);
      const node = known === null ? null : this.#core.identity.nodeOf(chunk.actor);
      if (known === null || node === null) continue;
      const barriers = this.#barriersOf(node);
      if (known >= Math.max(barriers.get(hashOf(document)) ?? 0, barriers.get(ALL_DOCUMENTS) ?? 0)) continue;
      const root = markerPath(document, 'root');
      if (changes.some((each) => each.path === root && ofKind(each.added, 'live').length > 0)) continue;
      return { path, key: parsePath(path).key, reason: REASON };
    }
    return null;
  }

  /** Call for each batch that is refused. */
  refused(node: string, changes: readonly Change[]): void {
    const chunks = chunksOf(changes).filter(({ path }) => refusalTimeAt(path) !== null);
    if (chunks.length === 0) return;
    const barriers = this.#barriersOf(node);
    for (const { document, chunk } of chunks) raise(barriers, hashOf(document), chunk.time);
    for (const [hash, time] of [...barriers].sort(([, a], [, b]) => b - a).slice(BARRIERS_MAX)) {
      barriers.delete(hash);
      raise(barriers, ALL_DOCUMENTS, time);
    }
    this.#write(setRegister(BARRIERS + node, [...barriers], this.#wallMs() + NOTE_MS));
  }

  /** Timestamps by the hash of the document. Members may have written the note concurrently. */
  #barriersOf(node: string): Map<number, number> {
    const barriers = new Map<number, number>();
    for (const value of registerConflicts(this.#core.engine.read(BARRIERS + node).entries, 0))
      for (const [hash, time] of value as [number, number][]) raise(barriers, hash, time);
    return barriers;
  }
}

const hashOf = (document: Path): number => crc32(fromByteString(document));

function raise(barriers: Map<number, number>, hash: number, time: number): void {
  barriers.set(hash, Math.max(time, barriers.get(hash) ?? 0));
}

/** Returns the chunks that the batch adds. */
const chunksOf = (changes: readonly Change[]): { path: Path; document: Path; chunk: Entry }[] =>
  changes.flatMap(({ path, added }) => {
    const document = documentOf(path);
    const chunk = document === null || isMarker(document, path) ? undefined : ofKind(added, 'live').at(-1);
    return document === null || chunk === undefined ? [] : { path, document, chunk };
  });
