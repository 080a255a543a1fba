/**
 * Keeps deleted rows out of quotas (rules/validation/quota.ts). Their marks and all that those cover count against a second quota
 * of the same size, beyond which the oldest are purged by force.
 *
 * A prefix is scanned when its stored bytes first exceed a quota. From then on its size follows the changes.
 */
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { endOfPrefix, keyPrefixOf, type Path } from '../../../../crdts/encoding/path.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { bytesOf } from '../../inspect/record-bytes.ts';
import type { Purger } from './purger.ts';

/** Beyond this many prefixes or keys, all are forgotten and scanned again when needed. */
const TRACKED_MAX = { prefixes: 1_000, keys: 500_000 } as const;

/** A writer waits for the purge once deleted rows take this many quotas. The marks of small rows are larger than the rows. */
const QUOTAS_MAX = 4;

export class DeletedBytes {
  readonly #engine: Engine;
  readonly #purger: Purger;
  readonly #ofPrefixes = new Map<Path, number>();
  /** Of the marked keys under those prefixes. */
  readonly #ofKeys = new Map<Path, number>();
  readonly #changed = new Set<Path>();

  constructor(engine: Engine, purger: Purger) {
    this.#engine = engine;
    this.#purger = purger;
  }

  /** Call for every change to a record. */
  changed(path: Path): void {
    if (this.#ofPrefixes.size === 0 || !(isMarkPath(path) || this.#engine.marks.has(path))) return;
    if (this.#changed.add(keyPrefixOf(path)).size + this.#ofKeys.size > TRACKED_MAX.keys) this.#forget();
  }

  #forget(): void {
    for (const each of [this.#ofPrefixes, this.#ofKeys, this.#changed]) each.clear();
  }

  /** Returns the bytes of the deleted rows under prefixes that do not overlap. Throws `RecordDamaged`. */
  under(prefixes: readonly Path[]): number {
    if (this.#ofPrefixes.size > TRACKED_MAX.prefixes) this.#forget();
    for (const key of this.#changed) {
      const tracked = [...this.#ofPrefixes].filter(([prefix]) => key.startsWith(prefix));
      const growth = tracked.length === 0 ? 0 : -(this.#ofKeys.get(key) ?? 0) + this.#measure(key);
      for (const [prefix, bytes] of tracked) this.#ofPrefixes.set(prefix, bytes + growth);
      this.#changed.delete(key);
    }
    return prefixes.reduce((sum, prefix) => sum + (this.#ofPrefixes.get(prefix) ?? this.#scan(prefix)), 0);
  }

  #scan(prefix: Path): number {
    let bytes = 0;
    for (const key of this.#engine.marks.keysUnder(prefix)) bytes += this.#measure(key);
    this.#ofPrefixes.set(prefix, bytes);
    return bytes;
  }

  #measure(key: Path): number {
    const cover = this.#engine.marks.coverAt(key);
    let bytes = 0;
    for (const [path, { entries }] of cover ? this.#engine.records(key, endOfPrefix(key)) : [])
      bytes += bytesOf(path, entries) - bytesOf(path, cover!.show(path, entries));
    if (bytes === 0) this.#ofKeys.delete(key);
    else this.#ofKeys.set(key, bytes);
    return bytes;
  }

  /** Begins a forced purge if the deleted rows exceed the quota. Says whether a batch that stores more may be written now, later or never. */
  makeRoom(prefixes: readonly Path[], quota: number): 'now' | 'later' | 'never' {
    const bytes = this.under(prefixes);
    if (bytes <= quota) return 'now';
    const isPurging = this.#purger.makeRoom(prefixes, () => this.under(prefixes) <= 0.75 * quota);
    return bytes <= QUOTAS_MAX * quota ? 'now' : isPurging ? 'later' : 'never';
  }
}
