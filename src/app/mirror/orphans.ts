/**
 * Applies references as the app does (src/core/schema/row-state.ts): a table has no orphans, and a clearing reference to
 * a missing row is NULL. When a row comes or goes, the same transaction writes the rows below it again, from their copies.
 * A row in the trash is missing like a deleted one (references.ts), and the rows that it hides have no problems.
 *
 * During a reset, a parent may only seem to be missing, as when `comments` is copied before `tasks` after an upgrade.
 * Deleting its children would take them from reports, and lose the user's own columns. So they only get an old generation,
 * and the sweep deletes those whose parent never came.
 *
 * related-rows.ts explains the stored *copy* of a row. plan.ts explains *reset*, *generation* and *sweep*.
 */
import type { Table } from './catalog.ts';
import { escaped } from './cells.ts';
import type { Database } from './database.ts';
import { PROBLEMS, RELATIONS } from './names.ts';
import type { Child, Plan, Problem, TableWork, Writes } from './plan.ts';
import { addressOf, type Copy, type RowKey } from './related-rows.ts';
import { RelationGraph } from './relation-graph.ts';
import type { RowWriter } from './row-writer.ts';

const keyOf = ({ keyCells, change }: Copy): RowKey => [keyCells[0] as string, escaped(change.key)];

const parentsOf = ({ copy }: Child): RowKey[] => copy.links.map(({ parent }) => [copy.keyCells[0] as string, parent]);

export class Orphans {
  readonly #graph: RelationGraph;
  readonly #rows: RowWriter;

  constructor(database: Database, schema: string, rows: RowWriter) {
    this.#graph = new RelationGraph(database, schema);
    this.#rows = rows;
  }

  /** Updates `~relations`, and yields the writes of all other tables. Run each before the next, and then the plan's sweeps. */
  async *writesOf(plan: Plan): AsyncGenerator<Writes, void> {
    const relations = [...plan.work.keys()].find(({ name }) => name === RELATIONS);
    yield { work: new Map([...plan.work].filter(([table]) => table !== relations)), problems: plan.problems };
    if (relations === undefined) return;

    const before = await this.#graph.missingAmong(plan.parents);
    await this.#rows.writeTable(relations, plan.work.get(relations) as TableWork);
    const after = await this.#graph.missingAmong(plan.parents);
    const cameOrWent = plan.parents.filter((key) => before.has(addressOf(key)) !== after.has(addressOf(key)));
    const dependents = await this.#graph.dependentsOf(cameOrWent, plan);
    await this.#rows.sweepTable(relations, plan);

    const inBatch = new Set(plan.children.map(({ copy }) => addressOf(keyOf(copy))));
    for await (const page of dependents) {
      const others = page.filter(({ copy }) => !inBatch.has(addressOf(keyOf(copy))));
      if (others.length > 0) yield await this.#writesOfChildren(others, plan);
    }
    if (plan.children.length > 0) yield await this.#writesOfChildren(plan.children, plan);
  }

  async #writesOfChildren(children: readonly Child[], plan: Plan): Promise<Writes> {
    const missing = await this.#graph.missingAmong(children.flatMap(parentsOf));
    const work = new Map<Table, Required<TableWork>>();
    for (const table of plan.work.keys()) work.set(table, { puts: [], deletes: [], outdated: [] });
    const byName = new Map(Array.from(work, ([{ name }, each]) => [name, each]));
    const problems: Problem[] = [];
    for (const { copy, generation } of children) {
      const { change, keyCells, links, reasons } = copy;
      const { puts, deletes, outdated } = byName.get(copy.table) as Required<TableWork>;
      const broken = links.filter(({ parent }) => missing.has(addressOf([keyCells[0] as string, parent])));
      const cells = copy.cells?.map((cell, index) => (broken.some(({ column }) => column === index) ? null : cell));
      if (cells === undefined) deletes.push(keyCells);
      else if (!broken.some(({ isCascading }) => isCascading)) puts.push({ change, keyCells, generation, cells });
      else if (plan.progress.reset === null) deletes.push(keyCells);
      else outdated.push(keyCells);
      byName.get(PROBLEMS)?.deletes.push(keyOf(copy));
      const isHidden = broken.some(({ leadsToTrash }) => leadsToTrash);
      if (reasons.length > 0 && !isHidden) problems.push({ change, generation, reason: reasons.join('; ') });
    }
    return { work, problems };
  }
}
