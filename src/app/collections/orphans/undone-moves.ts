/**
 * Lists a move that an undo or redo has made, if a purge has erased its row. Without rules nobody else does: no member refuses
 * it, and a restored value does not count as an edit of a deleted row.
 *
 * The leaf stores the item in its local state at the move. Once in sync, it lists the item if the row is gone although its
 * parent is not. So the item also appears if another device erases the row itself within seconds of the move.
 */
import { endOfName, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { digestOf } from '../../../../crdts/encoding/text-hashes.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { type LocalItems, LocalState } from '../../../api/store/space/local-state.ts';
import type { Refusals, StoredRefusal } from '../../../api/store/space/refusals.ts';
import { digits } from '../../../core/cluster/notices.ts';
import { lacksRow } from '../../../core/replica/outcomes/stored-refusals.ts';
import type { Table } from '../reading/table.ts';
import { parentsOf } from '../relations/parents.ts';
import { hasId, isCascading, parentIdOf, suffixOfReference } from '../relations/relations.ts';
import type { Reference } from '../schema/definition.ts';
import { isAbsent } from './orphan-files.ts';

type Item = LocalItems['undone'];

/** The store has failed, or is moving to another tab. It reports that itself. */
const ignore = (): void => {};

export class UndoneMoves {
  /** The stored items, by the key of their row. */
  undecided = new Map<string, Item>();
  readonly #table: Table;
  readonly #refusals: Refusals;
  readonly #state: LocalState<'undone'>;
  readonly #references: readonly Reference[];
  #stop: (() => void) | undefined;

  /** `onMove` is called with the id of each row that an undo or redo of this tab is about to move. */
  constructor(table: Table, refusals: Refusals, onMove: (id: string) => void) {
    this.#table = table;
    this.#refusals = refusals;
    this.#state = new LocalState(refusals, 'undone');
    this.#references = table.definition.references.filter(isCascading);
    table.hub.revertListeners.add((paths) => {
      const moves = paths.flatMap((path) => this.#moveAt(path));
      for (const { id } of moves) onMove(id);
      if (moves.length > 0) queueMicrotask(() => void this.#remember(moves).catch(ignore));
    });
    // An earlier run may have left items.
    queueMicrotask(this.#wake);
  }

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

  /** Lists or removes the items that have a verdict. A move counts as saved once it is `savedMs` old, and the leaf is in sync. */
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
    // The id is the same in every tab.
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

  #isErased(item: Item): boolean {
    const { definition, hub } = this.#table;
    const parent = this.#referenceOf(item.field)?.parent;
    if (parent === undefined || !isAbsent(this.#table, item.key.slice(definition.name.length + 1))) return false;
    return hasId(parentsOf(hub).records, parent, item.parent);
  }

  async #end(items: readonly Item[], listed: readonly StoredRefusal[] = []): Promise<void> {
    if (items.length > 0) await this.#refusals.change(items.map(this.#state.idOf), listed);
  }

  readonly #wake = (): void => void this.decide(Number.POSITIVE_INFINITY).catch(ignore);

  /** A row that this tab erases itself is not lost. */
  readonly #written = (before: ReadonlyMap<Path, unknown>): void => {
    const keys = [...before.keys()].filter((path) => path.endsWith(ID_SUFFIX)).map((path) => nameAt(path, 0));
    const { name } = this.#table.definition;
    const erased = keys.filter((key) => this.undecided.has(key) && !this.#table.exists(key.slice(name.length + 1)));
    const items = erased.map((key) => this.undecided.get(key)!);
    if (items.length > 0) queueMicrotask(() => void this.#end(items).catch(ignore));
  };

  /** Listens only while there are items, because a listener makes each write slower. */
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
