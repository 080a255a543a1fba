/**
 * Writes each plan and its position in one transaction, and checks that nobody else has replaced what it wrote. If Postgres
 * refuses a row, the transaction runs again, carefully (row-writer.ts). Calls run one after another.
 *
 * plan.ts explains *generations* and *sweeps*, collisions.ts *parked* rows, state.ts the *revision*, and catalog.ts
 * *labels*.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { type Catalog, isUnchanged, readCatalog, type Table, writeLabels } from './catalog.ts';
import type { Mirrored } from './collections.ts';
import { Collisions } from './collisions.ts';
import type { Database } from './database.ts';
import { rowFaultOf } from './errors.ts';
import { type Locks, withLocks } from './locks.ts';
import { GENERATION, PROBLEMS, qualified, STATE } from './names.ts';
import { checkMatches } from './no-match.ts';
import type { Settings } from './options.ts';
import { Orphans } from './orphans.ts';
import type { Plan, Problem } from './plan.ts';
import { checkNotDropping } from './restores.ts';
import { RowWriter } from './row-writer.ts';
import { checkRevision, forgetPosition, overtaken, writeState } from './state.ts';

/** What Postgres had when this process last read or wrote it. */
export interface Known {
  readonly revision: string;
  /** Before the first write, some may not exist. */
  readonly tables: readonly Table[];
  readonly catalog: Catalog;
}

export class Writer {
  /** The id that each write records. See other-cluster.ts. */
  cluster: string | undefined;
  readonly #database: Database;
  readonly #settings: Settings;
  readonly #collections: readonly Mirrored[];
  readonly #signature: string;
  readonly #rows: RowWriter;
  readonly #orphans: Orphans;
  readonly #collisions: Collisions;
  #known: Known;
  /** Of the last plan that was written. */
  #last: Pick<Plan, 'position' | 'progress'> | undefined;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(
    database: Database,
    settings: Settings,
    collections: readonly Mirrored[],
    signature: string,
    known: Known,
  ) {
    this.#database = database;
    this.#settings = settings;
    this.#collections = collections;
    this.#signature = signature;
    this.#rows = new RowWriter(database, settings.schema);
    this.#orphans = new Orphans(database, settings.schema, this.#rows);
    this.#collisions = new Collisions(database, settings.schema);
    this.#known = known;
  }

  /** Returns the problems that it has recorded. With `mustUnpark`, it leaves no row parked that would fit. */
  write(plan: Plan, mustUnpark: boolean): Promise<Problem[]> {
    return this.#inTurn(async () => {
      try {
        return await this.#commit(plan, false, mustUnpark).catch((error: unknown) => {
          if (rowFaultOf(error) === undefined) throw error;
          return this.#commit(plan, true, mustUnpark);
        });
      } catch (error) {
        // The user may resolve the conflict by reverting the options. The feed has already started over with the new
        // ones, and would then refuse the stored position. So the next run must start without one.
        if (hasCode(error, ['MirrorConflict']))
          await forgetPosition(this.#database, this.#settings, this.#known.revision);
        throw error;
      }
    });
  }

  /** Tries the parked rows, if the last write has left that for later. */
  retryParked(): Promise<void> {
    return this.#inTurn(async () => {
      if (this.#last === undefined || !this.#collisions.isDue) return;
      const work = new Map(this.#known.tables.map((table) => [table, { puts: [], deletes: [] }]));
      const plan = {
        ...this.#last,
        work,
        statements: [],
        problems: [],
        children: [],
        parents: [],
        sweeps: new Map(),
        sweepAll: null,
        retired: [],
      };
      await this.#commit(plan, false, true);
    });
  }

  /** Throws `FeedInUse` if another process has written since this one has, or has dropped, truncated or restored a table. */
  checkUnchanged(): Promise<void> {
    return this.#inTurn(async () => {
      await checkNotDropping(this.#database);
      await checkRevision(this.#database, this.#settings, this.#known.revision);
      await this.#checkTables();
    });
  }

  /** Returns the highest generation of any row. It scans all tables. */
  lastGeneration(): Promise<number> {
    return this.#inTurn(async () => {
      let last = 0;
      for (const path of this.#pathsOf(this.#known.tables)) {
        const [row] = await this.#database.query<{ max: string | null }>(`SELECT max(${GENERATION}) FROM ${path}`);
        last = Math.max(last, Number(row?.max));
      }
      return last;
    });
  }

  /** After one call has failed, all later ones fail with its error. */
  #inTurn<Result>(call: () => Promise<Result>): Promise<Result> {
    const result = this.#queue.then(call);
    this.#queue = result;
    return result;
  }

  async #checkTables(): Promise<void> {
    const { tables, catalog } = this.#known;
    const present = await readCatalog(this.#database, this.#settings.schema);
    if (!tables.every((table) => isUnchanged(table, catalog, present))) throw overtaken();
  }

  async #commit(plan: Plan, isCareful: boolean, mustUnpark: boolean): Promise<Problem[]> {
    const { position, progress, statements } = plan;
    const tables = [...plan.work.keys()];
    const details = { signature: this.#signature, cluster: this.cluster, progress, tables };
    const state = { ...details, revision: this.#known.revision, position };
    const { problems, ...known } = await withLocks(this.#database, this.#locksOf(plan), async () => {
      const revision = await writeState(this.#database, this.#settings, state);
      const isDefined = statements.length === 0 && this.#last !== undefined;
      const catalog = isDefined ? this.#known.catalog : await this.#define(tables, statements);
      const recorded: Problem[] = [];
      for await (const writes of this.#orphans.writesOf(plan))
        recorded.push(...(await this.#rows.write(writes, isCareful, isCareful || this.#collisions.mayHaveRows)));
      await checkMatches(this.#database, this.#settings, this.#collections, plan);
      await this.#rows.sweep(plan);
      const hasParked = recorded.some(({ parked }) => parked !== undefined);
      if (isCareful || hasParked) this.#collisions.expectRows();
      await this.#collisions.retry(mustUnpark);
      return { revision, tables, catalog, problems: hasParked ? await this.#rows.remaining(recorded) : recorded };
    });
    this.#known = known;
    this.#last = { position, progress };
    return problems;
  }

  async #define(tables: readonly Table[], statements: readonly string[]): Promise<Catalog> {
    // A new label would hide that a table was restored.
    await this.#checkTables();
    if (statements.length > 0) await this.#database.query(statements.join('; '));
    return writeLabels(this.#database, this.#settings.schema, tables);
  }

  #locksOf({ work, sweeps, sweepAll, parents, children }: Plan): Locks {
    const mayWriteAll = sweeps.size > 0 || sweepAll !== null || parents.length + children.length > 0;
    const written = [...work].flatMap(([table, { puts, deletes }]) =>
      mayWriteAll || puts.length + deletes.length > 0 || table.name === PROBLEMS ? [table] : [],
    );
    const altered = [...work.keys()].filter((table) =>
      table.columns.some(({ name, type }) => this.#known.catalog.get(table.name)?.columns.get(name) !== type),
    );
    return {
      written: [qualified(this.#settings.schema, STATE), ...this.#pathsOf(written)],
      altered: this.#pathsOf(altered),
    };
  }

  /** Leaves out the tables that do not exist yet. */
  #pathsOf(tables: readonly Table[]): string[] {
    return tables.flatMap(({ name }) =>
      this.#known.catalog.has(name) ? [qualified(this.#settings.schema, name)] : [],
    );
  }
}
