/**
 * A row that returns without its parent stays hidden (src/core/schema/row-state.ts). So an undelete leaves it out, and names the
 * parent. The mark of a row that went with its parent names that. For other rows, the member must know the collection.
 */
import { CoveredRecords } from '../../../../crdts/deletes/covered-records.ts';
import { keyPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import type { Catalog } from '../../../core/schema/catalog.ts';
import { deletionsHiding } from '../../../core/schema/deleting.ts';
import { cascadingParentsOf, placeOf, rowsIn } from '../../../core/schema/row-state.ts';
import type { RecordReader } from '../../files/stored-contents.ts';

export class MissingParents {
  /** The keys of those that were found. */
  readonly found = new Set<string>();
  readonly #backup: RecordReader;
  readonly #start: Path;
  readonly #catalog: Catalog | undefined;
  /** The rows that are left out. */
  readonly #hidden = new Set<string>();
  /** The rows that lack no parent. Without them, a deep tree would take quadratic time. */
  readonly #shown = new Set<string>();

  /** The undelete brings back what `backup` has under `start`. */
  constructor(backup: RecordReader, start: Path, catalog: Catalog | undefined) {
    this.#backup = backup;
    this.#start = start;
    this.#catalog = catalog;
  }

  /** Whether the key is a deleted row that would stay hidden, or a document or file of one. Ask in the order of the keys. */
  hide(key: Path, live: RecordReader): boolean {
    const name = nameAt(key, 0);
    if (!name.includes('/')) return false;
    for (let slash = name.indexOf('/'); slash >= 0; slash = name.indexOf('/', slash + 1))
      if (this.#hidden.has(name.slice(0, slash))) return true;
    const [now, then] = [rowsOf(live), rowsOf(this.#backup)];
    if (now.exists(name) || !then.exists(name)) return false;
    const lifted = rowsOf(new CoveredRecords(live, true));
    const reached = new Set([name]);
    for (const each of reached) {
      const collection = this.#catalog?.collectionAt(each);
      const place = collection && placeOf(collection, each.slice(collection.name.length + 1));
      const referred = place ? cascadingParentsOf(lifted.exists(each) ? lifted : then, place) : [];
      const marked = deletionsHiding(live, keyPrefix(each)).filter(({ reference }) => reference !== undefined);
      for (const parent of [...referred.map((row) => row.key), ...marked.map((mark) => nameAt(mark.parent!, 0))]) {
        const returns = then.exists(parent) && keyPrefix(parent).startsWith(this.#start);
        if (now.exists(parent) || returns) {
          if (!this.#shown.has(parent)) reached.add(parent);
          // Otherwise nothing can bring the parent back, and the row returns as the orphan that it was.
        } else if (then.exists(parent) || lifted.exists(parent)) {
          this.found.add(parent);
          this.#hidden.add(name);
          return true;
        }
      }
    }
    for (const each of reached) this.#shown.add(each);
    return false;
  }
}

const rowsOf = (records: Pick<RecordReader, 'entries'>): ReturnType<typeof rowsIn> =>
  rowsIn({ entries: (path) => records.entries(path), nowMs: Date.now });
