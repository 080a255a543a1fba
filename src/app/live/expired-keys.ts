/**
 * When a key's deadline passes, all its records read differently although none has changed. So do they when a late extension brings
 * the key back. This file adds those records to the paths of a step.
 *
 * A *step* is one change of what live values show (consistent-view.ts).
 */
import { deadlinePath, isDeadlinePath } from '../../../crdts/deadlines/deadline-path.ts';
import { isHidden } from '../../../crdts/records/hidden.ts';
import { endOfPrefix, keyPrefixOf, type Path, TYPE_BYTES } from '../../../crdts/encoding/path.ts';
import type { Base } from './consistent-view.ts';

/** Beyond this many paths or keys, live values are read again whole. */
const PATHS_MAX = 10_000;

/** Only the flag and the key's own register decide whether a key has expired (crdts/deadlines/deadline.ts). */
const decidesExpiry = (path: Path): boolean => isDeadlinePath(path) || path === keyPrefixOf(path) + TYPE_BYTES.register;

export class ExpiredKeys {
  readonly #base: Base;
  readonly #mayHaveDeadlines: () => boolean;
  /** The prefixes of the keys that were found expired since the last step. */
  readonly #keys = new Set<Path>();

  constructor(base: Base, mayHaveDeadlines: () => boolean) {
    this.#base = base;
    this.#mayHaveDeadlines = mayHaveDeadlines;
  }

  /** Call before a record changes. Afterwards nothing would show that its key had expired. */
  note(path: Path): void {
    if (!this.#mayHaveDeadlines() || this.#keys.size > PATHS_MAX || !decidesExpiry(path)) return;
    const key = keyPrefixOf(path);
    if (isHidden(this.#base.entries(deadlinePath(key)))) this.#keys.add(key);
  }

  /** Returns the changed or expired `paths` with the records of the noted keys, or null if any path may have changed. */
  takeInto(paths: readonly Path[] | null): readonly Path[] | null {
    for (const path of paths ?? []) this.note(path);
    if (this.#keys.size === 0) return paths;
    const keys = [...this.#keys];
    this.#keys.clear();
    if (paths === null || keys.length > PATHS_MAX) return null;
    const all = new Set(paths);
    for (const key of keys)
      for (const [path] of this.#base.scan(key, endOfPrefix(key))) {
        all.add(path);
        if (all.size > PATHS_MAX) return null;
      }
    return [...all];
  }
}
