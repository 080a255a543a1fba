/** Shows records that are not an engine's, such as a proposed batch, through their covers (cover.ts). They must not change meanwhile. */
import { keyPrefixOf, type Path } from '../encoding/path.ts';
import type { Host } from '../handles/host.ts';
import type { Entry } from '../records/record.ts';
import { type Cover, coverOf, storedOf } from './cover.ts';

export type ReadableRecords = Pick<Host<unknown>, 'entries' | 'scan'>;

export class CoveredRecords implements ReadableRecords {
  readonly #base: ReadableRecords;
  readonly #isLifted: boolean;
  readonly #covers = new Map<Path, Cover | undefined>();

  /** `base` may show its records through covers already. With `isLifted`, a deleted row shows as it would after a restore. */
  constructor(base: ReadableRecords, isLifted = false) {
    this.#base = base;
    this.#isLifted = isLifted;
  }

  readonly stored = (path: Path): readonly Entry[] => storedOf(this.#base.entries(path));

  coverAt(path: Path): Cover | undefined {
    const key = keyPrefixOf(path);
    if (!this.#covers.has(key)) {
      const cover = coverOf(this.stored, key);
      this.#covers.set(key, this.#isLifted ? cover?.lifted(this.stored) : cover);
    }
    return this.#covers.get(key);
  }

  show(path: Path, entries: readonly Entry[]): readonly Entry[] {
    return this.coverAt(path)?.show(path, storedOf(entries)) ?? storedOf(entries);
  }

  entries(path: Path): readonly Entry[] {
    return this.show(path, this.#base.entries(path));
  }

  *scan(start: Path, end: Path, reverse?: boolean): Generator<readonly [Path, readonly Entry[]]> {
    for (const [path, entries] of this.#base.scan(start, end, reverse)) yield [path, this.show(path, entries)];
  }
}
