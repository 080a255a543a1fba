/**
 * Watches ranges on a leaf, and checks its filtered view: it holds only decided rows that the token covers, no row goes
 * back while the leaf runs, and it ends equal to the table.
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
  /** The rows that each watch has last yielded. */
  readonly #shown = new Map<RowRange, readonly AgreedRow[] | null>();
  /** For each row, the earliest revision that explains all that the leaf has shown of it since its start. */
  #known = new Map<string, { readonly id: RowId; readonly revision: number }>();

  constructor(world: World, leaf: Leaf, ranges: readonly RowRange[]) {
    this.leaf = leaf;
    this.#world = world;
    for (const range of ranges) this.#watch(range);
  }

  /** The saved view may be older than the last one shown. */
  restart(): void {
    this.#known = new Map();
    this.leaf.restart();
    for (const range of [...this.#shown.keys()]) this.#watch(range);
  }

  /** Call it when the cluster serves, and the rows no longer change. */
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
        if (!hasCode(error, ['NotPermitted']) || this.leaf.permits(range.name)) throw error;
        this.#shown.delete(range);
      }
    });
  }

  /** Where ranges nest, a row may be newer than `revision`. */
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
