/**
 * Whether a blob of a file's contents is in use, according to the records of one replica. It changes nothing.
 *
 * Wall clocks decide only when an unfinished upload is discarded, and how long contents are kept for an undo. At worst,
 * that upload starts again, or that undo fails.
 *
 * src/runtime/files/records.ts defines a blob's *header* and states. A key *describes* a blob if one of its values is
 * the description of that file (src/core/protocol/files.ts).
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { wallMsOf } from '../../../crdts/causality/timestamp.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import { awaitsDevices } from '../../core/cluster/recovery-window.ts';
import { descriptionIn } from '../../core/protocol/files.ts';
import type { FileHome } from './home.ts';
import { chunkPath, blobsOf, describingDots, descriptionPath, type Header, headerIn, keptUntilMs } from './records.ts';

/** An upload without a new chunk for this many grace periods is abandoned: one hour by default. */
const ABANDONED_GRACES = 60;

export type Use =
  /** There is no such blob, its key describes it, or it is not known what became of its description. */
  | { readonly type: 'absent' | 'described' | 'unknown' }
  /** An upload, an undo or a recovery window needs it until this wall-clock time. */
  | { readonly type: 'reserved'; readonly untilMs: number }
  /** `isSettled` is false if another member may have committed it since: its upload is from an earlier run. */
  | { readonly type: 'unused'; readonly state: Header['state']; readonly isSettled: boolean };

export class FileUse {
  readonly #home: FileHome;
  readonly #engine: Engine;
  readonly #graceMs: number;

  constructor(home: FileHome, graceMs: number) {
    this.#home = home;
    this.#engine = home.node.subject().engine;
    this.#graceMs = graceMs;
  }

  of(blob: Path, entries = this.#engine.read(blob).entries): Use {
    const header = headerIn(entries);
    if (header === undefined) return { type: 'absent' };
    const { state } = header;
    if (state === 'removing') return { type: 'unused', state, isSettled: true };
    if (state === 'uploading') {
      const untilMs = this.#lastWriteMs(blob, header, entries) + ABANDONED_GRACES * this.#graceMs;
      // A store that was restored from a backup may have missed the commit.
      const isSettled = entries.every(({ actor }) => actor === this.#engine.actor);
      return untilMs > Date.now() ? { type: 'reserved', untilMs } : { type: 'unused', state, isSettled };
    }
    if (this.#isDescribed(blob, header)) return { type: 'described' };
    if (!this.#isRemoved(entries)) return { type: 'unknown' };
    const untilMs = Math.max(keptUntilMs(this.#engine, blob), this.#awaitedUntilMs(entries));
    return untilMs > Date.now() ? { type: 'reserved', untilMs } : { type: 'unused', state, isSettled: true };
  }

  /**
   * A backup may have the contents of a deleted file that an undo has brought back since. So contents from before a
   * recovery window stay while a device may still return their description.
   */
  #awaitedUntilMs(entries: readonly Entry[]): number {
    const window = this.#home.recoveryWindow();
    if (window === null || !awaitsDevices(window, Date.now())) return 0;
    return entries.some(({ time }) => wallMsOf(time) <= window.openedAtMs) ? window.closesAtMs : 0;
  }

  #lastWriteMs(blob: Path, { count }: Header, entries: readonly Entry[]): number {
    const [last] = this.#engine.records(chunkPath(blob, 0), chunkPath(blob, count), true, 1);
    return Math.max(...[...entries, ...(last?.[1].entries ?? [])].map(({ time }) => wallMsOf(time)));
  }

  /**
   * Whether the event that wrote the description was applied here and then replaced. A description that is missing for
   * another reason, such as corruption, must not cost the contents. `entries` are those of the committed header.
   */
  #isRemoved(entries: readonly Entry[]): boolean {
    const engine = this.#engine;
    const isReplaced = ({ actor, n }: Dot): boolean => engine.clock.has(actor, n) && engine.pathOf(actor, n) === null;
    return !this.#home.node.isDoubtful && describingDots(entries).every(isReplaced);
  }

  /** A losing value counts too. One with another hash or a smaller size does not, because quotas count its size. */
  #isDescribed(blob: Path, { key, file, size = 0 }: Header): boolean {
    return ofKind(this.#engine.read(descriptionPath(key)).entries, 'live').some(({ body }) => {
      const description = descriptionIn(decodeValue(body));
      return (
        description?.file === file && description.size >= size && blob.startsWith(blobsOf({ ...description, key }))
      );
    });
  }
}
