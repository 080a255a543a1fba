/**
 * Lists a move as unsaved if an undo or redo has made it, and a purge has erased the moved row. moved-rows.ts explains
 * that race, and keeps the copy of the row.
 *
 * An ordinary move is listed in any case, as an edit of a deleted row (src/core/replica/outcomes/lost-edits.ts). But a
 * value that an undo restores does not count as such an edit, and without write rules no member refuses it. The row
 * would then disappear silently. For example:
 *
 * 1. Ann moves the task `t1` from the project `p2` to `p1`, and a member saves that.
 * 2. She goes offline and undoes the move, so that she sees `t1` in `p2` again.
 * 3. Bob deletes `p1` and purges it by force, which erases `t1` too.
 * 4. Ann connects, and `t1` is gone although `p2` still exists. So her leaf lists the move to `p2`.
 *
 * At the time of such a move, the leaf stores an *item* for it in its local state. When the leaf is next in sync, it
 * lists the move if the row is gone although its new parent is not. Otherwise it drops the item after some seconds.
 *
 * Known limit: the leaf cannot tell why the row is gone. So the move is also listed if another device deliberately
 * erases the row within seconds of the move.
 */
import { endOfName, keyPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { digestOf } from '../../../../crdts/encoding/text-hashes.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { deletionsHiding } from '../../../core/schema/deleting.ts';
import { digits } from '../../../core/cluster/notices.ts';
import { hasId, isCascading, parentIdOf, suffixOfReference } from '../../../core/schema/row-state.ts';
import { lacksRow, type StoredRefusal } from '../../../core/cluster/notices.ts';
import type { Table } from '../reading/table.ts';
import { parentsOf } from '../relations/parents.ts';
import type { Reference } from '../schema/definition.ts';
import { isAbsent } from './orphan-files.ts';
import type { LocalItems, Refusals, LocalState } from '../../../api/access/local.ts';

type Item = LocalItems['undone'];

/** Ignores the error of a store that has failed or is moving to another tab. The store reports that itself. */
const ignore = (): void => {};

export class UndoneMoves {
  /** The items of the moves whose outcome is not known yet, by the key of their row. */
  undecided = new Map<string, Item>();
  readonly #table: Table;
  readonly #refusals: Refusals;
  readonly #state: LocalState<'undone'>;
  readonly #references: readonly Reference[];
  #stop: (() => void) | undefined;

  /** `onMove` is called with the id of each row that an undo or redo of this tab is about to move. */
  constructor(table: Table, onMove: (id: string) => void) {
    this.#table = table;
    this.#refusals = table.hub.source.shared.refusals;
    this.#state = table.hub.source.shared.localState('undone');
    this.#references = table.definition.references.filter(isCascading);
    table.hub.revertListeners.add((paths) => {
      const moves = paths.flatMap((path) => this.#moveAt(path));
      for (const { id } of moves) onMove(id);
      if (moves.length > 0) queueMicrotask(() => void this.#remember(moves).catch(ignore));
    });
    // An earlier run may have left items in the local state.
    queueMicrotask(this.#wake);
  }

  /** Returns the move that a write to `path` makes, if that is a cascading reference of a stored row. */
  #moveAt(path: Path): { id: string; reference: Reference }[] {
    const id = path.startsWith(this.#table.prefix) ? this.#table.idOf(path) : undefined;
    const reference = this.#references.find((each) => suffixOfReference(each) === path.slice(endOfName(path, 0) + 1));
    return id !== undefined && reference !== undefined && this.#table.exists(id) ? [{ id, reference }] : [];
  }

  async #remember(moves: readonly { id: string; reference: Reference }[]): Promise<void> {
    const { definition, hub } = this.#table;
    const items = moves.flatMap(({ id, reference }): Item[] => {
      const parent = parentIdOf(parentsOf(hub).records, reference, id);
      if (parent === undefined || !this.#table.exists(id)) return [];
      return [{ key: `${definition.name}/${id}`, field: reference.column.storedName, parent, atMs: Date.now() }];
    });
    for (const item of items) this.undecided.set(item.key, item);
    this.#follow();
    await this.#state.change([], items);
  }

  /**
   * Ends the items whose outcome is known. A move whose row is erased is listed, unless a refusal has listed it
   * already. Any other move counts as saved once it is `savedMs` old and the leaf is in sync.
   */
  async decide(savedMs: number): Promise<void> {
    const { definition, hub } = this.#table;
    if (hub.source.isClosed) return;
    const items = this.#state.all().filter(({ key }) => key.slice(0, key.lastIndexOf('/')) === definition.name);
    this.undecided = new Map(items.map((item) => [item.key, item]));
    this.#follow();
    if (items.length === 0) return;
    const { sync, leaf } = hub.source.store.status();
    const isInSync = sync === 'in sync' && leaf?.onlyHere === 0 && hub.source.isSettled;
    const listed = new Set(this.#refusals.list.filter((each) => this.#isLostMove(each)).map(({ key }) => key));
    const lost = new Set(isInSync ? items.filter((item) => !listed.has(item.key) && this.#isErased(item)) : []);
    const ended = items.filter(
      (item) => listed.has(item.key) || lost.has(item) || (isInSync && Math.abs(Date.now() - item.atMs) >= savedMs),
    );
    // The id depends only on the item, so two tabs do not list the move twice.
    const asListed = (item: Item): StoredRefusal => ({
      ...this.#state.recordOf(item),
      id: `${digits(item.atMs * 1_000)}-${digestOf(item.key)}-${digits(0)}`,
    });
    await this.#end(ended, [...lost].map(asListed));
  }

  #referenceOf(field: string | undefined): Reference | undefined {
    return this.#references.find(({ column }) => column.storedName === field);
  }

  #isLostMove(refusal: StoredRefusal): boolean {
    return lacksRow(refusal) && this.#referenceOf(refusal.fields[0]) !== undefined;
  }

  /** Whether the moved row is erased, although the parent to which it was moved is still stored. */
  #isErased(item: Item): boolean {
    const { definition, hub } = this.#table;
    const parent = this.#referenceOf(item.field)?.parent;
    if (parent === undefined || !isAbsent(this.#table, item.key.slice(definition.name.length + 1))) return false;
    if (deletionsHiding(hub.source, keyPrefix(item.key)).length > 0) return false;
    return hasId(parentsOf(hub).records, parent, item.parent);
  }

  async #end(items: readonly Item[], listed: readonly StoredRefusal[] = []): Promise<void> {
    if (items.length > 0) await this.#refusals.change(items.map(this.#state.idOf), listed);
  }

  readonly #wake = (): void => void this.decide(Number.POSITIVE_INFINITY).catch(ignore);

  /** Drops the item of a row that this tab deletes itself, because the user wants that row gone. */
  readonly #written = (before: ReadonlyMap<Path, unknown>): void => {
    const keys = [...before.keys()]
      .filter((path) => path.endsWith(ID_SUFFIX) || isMarkPath(path))
      .map((path) => nameAt(path, 0));
    const { name } = this.#table.definition;
    const erased = keys.filter((key) => this.undecided.has(key) && !this.#table.exists(key.slice(name.length + 1)));
    const items = erased.map((key) => this.undecided.get(key)!);
    if (items.length > 0) queueMicrotask(() => void this.#end(items).catch(ignore));
  };

  /**
   * Starts or stops listening to the store. It listens only while there are items, because a listener slows every
   * write.
   */
  #follow(): void {
    const isDue = this.undecided.size > 0;
    if (isDue === (this.#stop !== undefined)) return;
    this.#stop?.();
    this.#stop = undefined;
    if (!isDue) return;
    const { source } = this.#table.hub;
    const stops = [source.onWrite(this.#written), this.#refusals.subscribe(this.#wake)];
    source.store.on('status', this.#wake);
    this.#stop = () => {
      for (const stop of stops) stop();
      source.store.off('status', this.#wake);
    };
  }
}
