/**
 * What a member stores about the rows in a trash of 0.6.0, until src/api/store/features/old-trash.ts has converted them.
 *
 *     h T <path of the row's map> → when this member last got a mark for the row
 *
 * A *mark* is here a time in the row's `~trashed`, or its flag `~purged` (crdts/rows/row-layout.ts). A *closure* repeats a mark
 * (crdts/rows/closed-mark.ts), and does not renew the note.
 *
 * Invariant: a row with a mark has a note. A note may outlast its mark, until the conversion looks at it.
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { endOfName, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind, except } from '../../../../crdts/records/record.ts';
import { isClosure } from '../../../../crdts/rows/closed-mark.ts';
import { PURGED_SUFFIX, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';
import type { Core, Now } from '../../sync/core.ts';
import { SKEW_MAX_MS } from '../checks/wall-clock.ts';

/** In the key space of a replica's own state (sync/key-spaces.ts). */
const TRASH_NOTES: Key = 'h\0\0T';

export interface TrashNote {
  readonly map: Path;
  /** Wall clock time. Null after a restore from a backup, while the collection has no trash, and if the note is corrupt. */
  readonly seenMs: number | null;
}

/** Returns the path of the row's map, if `path` is that of `~trashed` or `~purged`. */
function markedRowAt(path: Path): Path | undefined {
  const suffix = path.endsWith(TRASHED_SUFFIX) ? TRASHED_SUFFIX : PURGED_SUFFIX;
  if (!path.endsWith(suffix) || path[0] === SYSTEM) return undefined;
  const map = path.slice(0, -suffix.length);
  return map.length === endOfName(path, 0) + 1 ? map : undefined;
}

/** For a store that is filled from a backup. Its retentions start again, so a restore leaves time to bring rows back. */
export function noteRestoredMark(store: OrderedStore, path: Path): void {
  const map = markedRowAt(path);
  if (map !== undefined) store.put(TRASH_NOTES + map, NO_BYTES);
}

export class TrashNotes {
  /** Counts the marks that have arrived in this run. */
  markCount = 0;
  readonly #core: Core;
  readonly #now: () => Now;

  constructor(core: Core, now: () => Now) {
    this.#core = core;
    this.#now = now;
  }

  /** Call for every change to a record. */
  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    const map = markedRowAt(path);
    if (map === undefined) return;
    const added = ofKind(except(after, before), 'live');
    if (added.length === 0) return;
    if (!added.every(isClosure) || this.get(map) === undefined) this.put(map, this.#now().wallMs);
    this.markCount++;
  }

  /** With null, the retention has yet to start. */
  put(map: Path, seenMs: number | null): void {
    if (seenMs === null) return this.#core.engine.store.put(TRASH_NOTES + map, NO_BYTES);
    const writer = new Writer();
    writer.varint(Math.max(0, Math.floor(seenMs)));
    this.#core.engine.store.put(TRASH_NOTES + map, withChecksum(writer.finish()));
  }

  delete(map: Path): void {
    this.#core.engine.store.delete(TRASH_NOTES + map);
  }

  get(map: Path): TrashNote | undefined {
    const bytes = this.#core.engine.store.get(TRASH_NOTES + map);
    return bytes && { map, seenMs: readChecksummed(bytes, (reader) => reader.varint()) };
  }

  /** Returns up to `limit` of the rows with a note after `after`, in path order. */
  page(after: Path, limit: number): Path[] {
    const keys = this.#core.engine.store.range(`${TRASH_NOTES}${after}\0`, endOfKeys(TRASH_NOTES), { limit });
    return Array.from(keys, ([key]) => key.slice(TRASH_NOTES.length));
  }

  /** This member's position among the holders, ordered by id. Undefined if it is none, like a guest copy of a space. */
  get rank(): number | undefined {
    const rank = [...this.#core.holders.listed()].sort().indexOf(this.#core.identity.node);
    return rank < 0 ? undefined : rank;
  }

  /**
   * True if every other holder is connected, and its wall clock agrees with this one. A holder that is away may have a
   * restore, and a wall clock that is a month ahead would empty the trash for everybody.
   */
  get areHoldersPresent(): boolean {
    const { holders, identity, memberLinks } = this.#core;
    const { wallMs, monoMs } = this.#now();
    const agreeing = [...memberLinks]
      .filter(({ isReady, wallAheadMs }) => isReady && Math.abs(wallAheadMs - (wallMs - monoMs)) <= SKEW_MAX_MS)
      .map(({ info }) => info?.node);
    if (holders.copies() === null) return false;
    return [...holders.listed()].every((node) => node === identity.node || agreeing.includes(node));
  }
}
