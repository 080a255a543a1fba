/**
 * Remembers on a leaf the titles of the rows that it has written or referred to. An app needs them to tell the user
 * which work was not saved (src/app/accounts/explain.ts). But a write is often refused because its row was deleted, and
 * after a purge the store no longer has the title.
 *
 * For example, Ann comments on the task "Buy cups" while Bob deletes that task. Her leaf has kept the title when she
 * wrote the comment. So the app can still say that her comment on "Buy cups" was not saved.
 *
 * The titles of a collection are one item of the leaf's local state. Only collections with the option `title` have any.
 * A title that the user may no longer read is removed, provided that the app uses the collection.
 *
 * Known limit: if two tabs add titles at the same moment, the titles of one tab may be lost.
 */
import { CoveredRecords } from '../../../../crdts/deletes/covered-records.ts';
import { keyPrefixOf } from '../../../../crdts/encoding/path.ts';
import { deletionsHiding } from '../../../core/schema/deleting.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import { onRights, rightsOf } from '../../live/rights.ts';
import type { Source } from '../../live/source.ts';
import type { Table } from '../reading/table.ts';
import { coversKey } from '../../../core/cluster/prefixes.ts';
import type { LocalState } from '../../../api/access/local.ts';

/**
 * The most titles per collection, and the most characters per title. Each new title rewrites all titles of its
 * collection, so these limits keep that write small. The oldest titles are dropped, and long ones are cut.
 */
const TITLES_MAX = 200;
const CHARACTERS_MAX = 100;

const forgotten = new FinalizationRegistry<() => void>((stop) => stop());

export class KeptTitles {
  readonly #table: Table;
  readonly #state: LocalState<'titles'>;
  readonly #isKeeping: boolean;
  /**
   * The titles that are not in the local state yet, by the id of the row, oldest first. They are kept here until they
   * are stored, because a follower tab can read a stored title only once the leader tab has it.
   */
  readonly #unstored = new Map<string, string>();
  #isDue = false;

  constructor(table: Table) {
    const { definition, hub } = table;
    this.#table = table;
    const { isLeaf, shared } = hub.source;
    this.#state = shared.localState('titles');
    this.#isKeeping = definition.title !== undefined && isLeaf && shared.refusals.isOfLeaf;
    if (!this.#isKeeping) return;
    KeptTitles.#followRights(hub.source.store, new WeakRef(this));
    this.#storeSoon();
  }

  /**
   * Stores the titles again when the user's rights change, which removes those that the user may no longer read. The
   * listener holds the instance weakly. Otherwise the store would keep every collection that was ever used in memory.
   */
  static #followRights(store: Source['store'], weak: WeakRef<KeptTitles>): void {
    const stop = onRights(store, () => {
      const titles = weak.deref();
      if (titles !== undefined) titles.#storeSoon();
    });
    forgotten.register(weak.deref()!, stop);
  }

  /**
   * Returns the current title if the row is stored, even if it is hidden or in the trash. Otherwise returns the title that was kept, if
   * there is one and the user may read the row.
   */
  of(id: string): string | undefined {
    if (this.#table.canHave(id) && this.#table.exists(id)) return this.#current(id);
    const deleted = this.#table.canHave(id) ? this.#current(id, true) : undefined;
    if (deleted !== undefined) return deleted;
    return this.#isKeeping && this.#mayRead()(id) ? (this.#unstored.get(id) ?? this.#stored().get(id)) : undefined;
  }

  /** Remembers the row's current title. Does nothing if the row has none. */
  keep(id: string): void {
    const title = this.#isKeeping && this.#table.canHave(id) ? this.#current(id) : undefined;
    if (title === undefined) return;
    const characters = Array.from(title.slice(0, 2 * CHARACTERS_MAX + 1));
    const isLong = characters.length > CHARACTERS_MAX;
    this.#unstored.set(id, isLong ? `${characters.slice(0, CHARACTERS_MAX - 1).join('')}…` : title);
    if (this.#unstored.size > TITLES_MAX) this.#unstored.delete(this.#unstored.keys().next().value!);
    this.#storeSoon();
  }

  #current(id: string, isDeleted = false): string | undefined {
    const { definition, hub } = this.#table;
    if (definition.title === undefined) return undefined;
    const path = this.#table.pathOf(id) + suffixOf(definition.columns.get(definition.title)!.storedName, 'register');
    try {
      if (isDeleted && deletionsHiding(hub.source, keyPrefixOf(path)).length === 0) return undefined;
      const records = isDeleted ? new CoveredRecords(hub.source, true) : hub.source;
      const title = registerValue(records.entries(path), Date.now());
      return typeof title === 'string' && title !== '' ? title : undefined;
    } catch (error) {
      if (hasCode(error, ['RecordDamaged', 'Malformed'])) return undefined;
      throw error;
    }
  }

  #mayRead(): (id: string) => boolean {
    const { definition, hub } = this.#table;
    const { store } = hub.source;
    const prefixes = (store.status().local?.state ?? 'held') === 'held' ? (rightsOf(store)?.read ?? ['']) : [];
    return (id) => coversKey(prefixes, `${definition.name}/${id}`);
  }

  #stored(): Map<string, string> {
    return new Map(this.#state.get(`${this.#table.definition.name}/`)?.titles);
  }

  /**
   * Stores all titles that were kept in this turn of the event loop together, after the batch that is being written.
   */
  #storeSoon(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    // The store reports its own failure.
    queueMicrotask(() => void this.#store().catch(() => {}));
  }

  async #store(): Promise<void> {
    this.#isDue = false;
    const [stored, added] = [this.#stored(), [...this.#unstored]];
    const mayRead = this.#mayRead();
    const titles = [...new Map([...stored, ...added])].filter(([id]) => mayRead(id)).slice(-TITLES_MAX);
    if (titles.length !== stored.size || titles.some(([id, title]) => stored.get(id) !== title))
      await this.#state.change([], [{ key: `${this.#table.definition.name}/`, titles }]);
    for (const [id, title] of added) if (this.#unstored.get(id) === title) this.#unstored.delete(id);
  }
}
