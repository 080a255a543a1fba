/**
 * A write skips what is already stored, such as the delete of a deleted record. It then *relies on* the earlier events,
 * and its quorum must cover them. Otherwise the retry of a write that missed its quorum would succeed at once.
 */
import { Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { type Host, isRemovedWith, removalOf } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';

/** The prefixes under which the write or batch that is being composed has skipped something. */
export class Skipped {
  readonly #prefixes = new Set<Path>();

  add(prefix: Path): void {
    this.#prefixes.add(prefix);
  }

  /** Like `removalsUnder`, and notes the prefix if it has deleted records. */
  removalsUnder(host: Pick<Host<unknown>, 'scan'>, prefix: Path): Edit[] {
    const edits: Edit[] = [];
    for (const [path, entries] of host.scan(prefix, endOfPrefix(prefix))) {
      if (isRemovedWith(prefix, path, entries)) edits.push(removalOf(path));
      else this.add(prefix);
    }
    return edits;
  }

  /** Call when the write is carried out. Returns its options with the prefixes, and forgets those. */
  takeInto<Options extends { readonly reliesOn?: readonly Path[] | undefined }>(writeOptions: Options): Options {
    if (this.#prefixes.size === 0) return writeOptions;
    const reliesOn = [...(writeOptions.reliesOn ?? []), ...this.#prefixes];
    this.clear();
    return { ...writeOptions, reliesOn };
  }

  clear(): void {
    this.#prefixes.clear();
  }
}

/** Call after `edits` have made `dots`. Returns the other events under `prefixes`, and those of the unchanged records. */
export function reliedOn(
  engine: Engine,
  edits: readonly Edit[],
  dots: readonly Dot[],
  prefixes: readonly Path[],
): Clock {
  const [own, earlier] = [clockOf(dots), new Clock()];
  const add = (entries: readonly Entry[]): void => {
    for (const { actor, n } of entries) if (!own.has(actor, n)) earlier.add(actor, n);
  };
  for (const prefix of prefixes)
    for (const [, { entries }] of engine.records(prefix, endOfPrefix(prefix))) add(entries);
  for (const { path, isOwnOnly } of edits) {
    // An addition is never skipped, and its counter may be large.
    if (isOwnOnly) continue;
    const { entries } = engine.read(path);
    if (!entries.some(({ actor, n }) => own.has(actor, n))) add(entries);
  }
  return earlier;
}
