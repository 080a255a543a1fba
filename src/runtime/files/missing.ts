/**
 * Finds the files that a member lists without having their contents, for `verify`. That is no corruption: a device has
 * resent the description after a restore from a backup, or a program has copied it to another key.
 *
 * An unfinished upload is never among them, because its description is written last.
 *
 * src/core/protocol/files.ts defines a file's *description* and *contents*.
 */
import { Engine, PATHS_END } from '../../../crdts/engine/engine.ts';
import { endOfPrefix, parsePath, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { describedBytesOf } from '../../core/inspect/record-bytes.ts';
import type { MissingFile, MissingFiles, VerifyProgress } from '../../core/inspect/reports.ts';
import { FINDINGS_MAX } from '../../core/inspect/verify.ts';
import { readerOf, storedContents } from './stored-contents.ts';
import { versionsIn } from './versions.ts';

/** Records read per step: about 1 ms of work. */
const STEP = 256;

/**
 * Reads all keys of the copies, each with the name of its space unless that is the default one. Yields `progress` after
 * each step. Throws `RecordDamaged`.
 */
export function* findMissingFiles(
  copies: Iterable<readonly [space: string | undefined, store: OrderedStore]>,
  nowMs: number,
  progress: VerifyProgress,
): Generator<VerifyProgress, MissingFiles> {
  const files: MissingFile[] = [];
  let [count, readCount] = [0, 0];
  for (const [space, store] of copies) {
    const engine = new Engine(store);
    const reader = readerOf(engine);
    for (const [path, { entries }] of engine.records(endOfPrefix(SYSTEM), PATHS_END)) {
      if (++readCount % STEP === 0) yield progress;
      if (!entries.some(({ kind, body }) => kind === 'live' && describedBytesOf(path, body) !== undefined)) continue;
      const { key } = parsePath(path);
      for (const description of versionsIn(entries, nowMs)) {
        if (storedContents(reader, key, description) !== undefined) continue;
        const { file, name, size } = description;
        if (++count <= FINDINGS_MAX) files.push({ ...(space !== undefined && { space }), key, file, name, size });
      }
      yield progress;
    }
  }
  return { count, files };
}
