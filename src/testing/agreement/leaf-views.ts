/**
 * Part of the simulator of agreement. It watches ranges of the agreement table on one leaf, and checks the leaf's
 * *view*, its local copy of those rows (src/runtime/coordination/leaf/views.ts):
 *
 * - The view has only rows that the voters have decided, and that the leaf's token covers.
 * - No row goes back to an earlier version while the leaf runs.
 * - Once the faults have ended, the view becomes equal to the leader's table.
 *
 * A *row* is an agreed key, a lease or a job, and a *revision* numbers a state of the whole table. The checks compare
 * the leaf's view with the *ledger* (ledger.ts), which has recorded the members' views by revision.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { changesBetween, isInRange } from '../../core/agreement/table-rows.ts';
import type { AgreedRow, RowId, RowRange, ViewedRows } from '../../core/protocol/agreement.ts';
import { failure } from '../kit/failure.ts';
import type { Leaf } from './leaf.ts';
import { rowName } from './ledger.ts';
import type { World } from './world.ts';

export class LeafViews {
  readonly leaf: Leaf;
  readonly #world: World;
  /** The rows that each watch has last yielded, or null if it has yielded nothing yet. */
  readonly #shown = new Map<RowRange, readonly AgreedRow[] | null>();
  /**
   * For each row, the earliest revision that explains all that the leaf has shown of it since its start. A restart
   * replaces this map, which tells the running watches that they belong to an earlier run of the leaf.
   */
  #known = new Map<string, { readonly id: RowId; readonly revision: number }>();

  constructor(world: World, leaf: Leaf, ranges: readonly RowRange[]) {
    this.leaf = leaf;
    this.#world = world;
    for (const range of ranges) this.#watch(range);
  }

  /**
   * Restarts the leaf, and forgets what it has shown. The view that it has saved may be older than the last one shown.
   */
  restart(): void {
    this.#known = new Map();
    this.leaf.restart();
    for (const range of [...this.#shown.keys()]) this.#watch(range);
  }

  /** Fails unless all watches come to show the leader's rows. Call it once agreement works and no row changes. */
  async mustCatchUp(): Promise<void> {
    const world = this.#world;
    const differences = (): string[] =>
      [...this.#shown].flatMap(([range, shown]) => {
        const rows = (world.leader()?.machine?.rows(range) ?? []).filter(({ name }) => this.leaf.permits(name));
        return shown === null ? [`the range ${range.name}`] : changesBetween(shown, rows).map(rowName);
      });
    if (!(await world.until(() => differences().length === 0, 40_000, 100)))
      failure('ViewStuck', `After 40 s without a fault, ${this.leaf.name} is wrong about ${differences().join(', ')}.`);
    world.timeline.count('leaf views compared with the table');
  }

  #watch(range: RowRange): void {
    const known = this.#known;
    this.#shown.set(range, null);
    this.#world.timeline.spawn(async () => {
      let last = 0;
      try {
        for await (const viewed of this.leaf.watch(range, new AbortController().signal)) {
          if (known !== this.#known) return;
          if (viewed.revision < last)
            failure('ViewWentBack', `The view of ${this.leaf.name} went from revision ${last} to ${viewed.revision}.`);
          last = viewed.revision;
          this.#check(range, viewed);
          this.#shown.set(range, viewed.rows);
        }
      } catch (error) {
        if (known !== this.#known && hasCode(error, ['StorageClosed'])) return;
        // A watch of a range outside the leaf's token is expected to be refused, and is then no longer checked.
        if (!hasCode(error, ['NotPermitted']) || this.leaf.permits(range.name)) throw error;
        this.#shown.delete(range);
      }
    });
  }

  /**
   * Checks one result of a watch. A row may be newer than `revision`, because the leaf takes each row from the newest
   * of the nested ranges that cover it. So each row only has to match some view of a member from `revision` on.
   */
  #check(range: RowRange, { revision, rows }: ViewedRows): void {
    const { leaf } = this;
    const { ledger, timeline } = this.#world;
    timeline.count('leaf views checked');
    const decided = ledger.viewAt(revision) ?? failure('Undecided', `${leaf.name} shows the revision ${revision}.`);
    const versions = new Map(rows.map((row) => [rowName(row), row.version]));
    for (const row of rows) {
      if (!leaf.permits(row.name) || !isInRange(row, range))
        failure('RowLeaked', `${leaf.name} shows the ${rowName(row)}, which is outside its token or range.`);
      ledger.shown(row, `the view of ${leaf.name}`);
    }
    // This also checks the rows that the leaf does not show, but should have or had before. An absent row has version
    // 0.
    for (const id of [...rows, ...decided.values(), ...Array.from(this.#known.values(), (each) => each.id)]) {
      if (!leaf.permits(id.name) || !isInRange(id, range)) continue;
      const name = rowName(id);
      const version = versions.get(name) ?? 0;
      const from = Math.max(revision, this.#known.get(name)?.revision ?? 0);
      const first = ledger.firstViewWith(name, version, from);
      if (first === null) {
        const code = ledger.firstViewWith(name, version, 0) === null ? 'Undecided' : 'ViewWentBack';
        failure(code, `${leaf.name} shows version ${version} of the ${name}, which no view from ${from} on has.`);
      } else this.#known.set(name, { id, revision: first });
    }
  }
}
