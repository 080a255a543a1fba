/**
 * Laws 11 and 12, for what one replica shows. They compare the answers of its collections with each other and with its
 * records, so they hold at every step, whatever has arrived. Law 1 then makes all replicas agree in the end.
 * work.ts checks what is listed as unsaved.
 *
 * laws.ts lists the laws by number. stored-rows.ts defines when a row is *missing*, and when it is *in the trash*.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { keyPrefix, keysPrefix, nameAt, typed } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { suffixOf } from '../../../crdts/rows/row-layout.ts';
import { decodeValue, rivals } from '../../../crdts/types/register.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { type Collection, collection } from '../../app/collections/collection.ts';
import type { Definition, Reference } from '../../app/collections/schema/definition.ts';
import type { Fields } from '../../app/collections/schema/fields.ts';
import { rowsUnder } from '../../app/collections/reading/row-records.ts';
import { type AnyRow, ORPHANED, type Problem } from '../../app/collections/reading/rows.ts';
import { valuesIn } from '../../app/collections/relations/unique-groups.ts';
import { hubOf } from '../../app/live/hub.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { violation } from './laws.ts';
import type { Version } from './options.ts';
import { currentProcess, type Process } from './scheduler.ts';
import { cascadingOf, isReadable, type RowName, rowNamed, StoredRows } from './stored-rows.ts';
import { printed } from './values.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';
import type { Values } from '../../core/schema/row-checks.ts';

/** A stored row that a replica hides, with the reference that leads to no row. */
export interface Orphan {
  readonly key: string;
  /** The value of the reference. */
  readonly entry: Entry;
  readonly parentKey: string;
}

const isOrphan = ({ issues }: Problem): boolean => issues.some(({ message }) => message === ORPHANED);

/** The rows that show the same values in a unique group, with the lowest id first. */
interface Holders {
  /** Such as "task and label". */
  readonly field: string;
  readonly values: Values;
  readonly ids: string[];
}

export class RelationCheck {
  readonly #who: string;
  readonly #data: Store | Space;
  readonly #definitions: readonly Definition[];
  /**
   * Keeps the live values from garbage collection. A collected one would be read anew, which hides a missed update and
   * makes a story vary between runs.
   */
  readonly #held = new Set<object>();

  /** `who` names the replica, as in "On member 1". */
  constructor(who: string, data: Store | Space, { collections }: Version) {
    this.#who = who;
    this.#data = data;
    this.#definitions = Object.values(collections);
  }

  /** Checks after each step of the live values, while `isOpen`. `also` checks more. */
  follow(isOpen: () => boolean, also?: () => void): void {
    const process = currentProcess() as Process;
    // The hub's own listener comes first.
    hubOf(this.#data).source.onStep((paths) => {
      if (paths?.length === 0 || process.isDead || !isOpen()) return;
      try {
        this.check(hostOf(this.#data).context?.observed?.interests ?? ['']);
        also?.();
      } catch (error) {
        if (!hasCode(error, ['StorageClosed', 'StorageFailed'])) process.scheduler.fail(error);
      }
    });
  }

  /** `prefixes` are the keys that the replica may read. */
  check(prefixes: readonly string[]): void {
    for (const definition of this.#inUse()) {
      this.#checkReferences(definition, (key) => coversKey(prefixes, key));
      this.#checkWinners(definition);
      this.#checkTrash(definition, this.#stored(prefixes));
    }
  }

  /** Call on the only member, for the collections that its rules validate. */
  checkNoDuplicates(validated: readonly Definition[]): void {
    for (const definition of validated) {
      const [{ field, ids } = {}] = this.#groupsOf(definition).filter(({ ids }) => ids.length > 1);
      if (ids !== undefined)
        throw violation(
          12,
          `${this.#who} has accepted one ${field} for the rows ${ids.join(' and ')} of ${definition.name}.`,
        );
    }
  }

  /** Returns the stored rows whose parent is missing. */
  orphans(prefixes: readonly string[]): Orphan[] {
    const stored = this.#stored(prefixes);
    return this.#inUse()
      .flatMap((definition) => this.#storedRowsOf(definition))
      .filter((row) => stored.hasId(row))
      .flatMap((row) =>
        cascadingOf(row).flatMap((reference) => {
          const parent = stored.parentOf(row, reference);
          if (parent === undefined || !stored.isMissing(parent)) return [];
          const entry = this.#winnerOf(reference, row.id) as Entry;
          return { key: row.key, entry, parentKey: parent.key };
        }),
      );
  }

  #stored(prefixes: readonly string[]): StoredRows {
    const { source } = hubOf(this.#data);
    return new StoredRows(
      (path) => source.entries(path),
      (key) => coversKey(prefixes, key),
    );
  }

  #storedRowsOf(definition: Definition): RowName[] {
    // `keys()` may be ahead of what live values read.
    const maps = rowsUnder(hubOf(this.#data).source, keysPrefix(`${definition.name}/`));
    const ids = Array.from(maps, ({ map }) => nameAt(map, 0).slice(definition.name.length + 1));
    return ids.map((id) => rowNamed(definition, id)).filter((row) => !row.id.includes('/'));
  }

  /** A collection shows exactly the rows that are not missing, and `trashed` lists those that a restore would show. */
  #checkTrash(definition: Definition, stored: StoredRows): void {
    const shown = new Set(this.#rowsOf(definition).map(({ id }) => id));
    const problems = new Set(this.#problemsOf(definition).map(({ id }) => id));
    const trashed = this.#hold(this.#collectionOf(definition).trashed).get();
    const unchecked = new Set(trashed.map(({ row }) => row.id));
    for (const row of this.#storedRowsOf(definition)) {
      if (!stored.hasId(row) && shown.has(row.id))
        throw violation(11, `${this.#who} shows ${row.key}, but it is deleted.`);
      if (stored.hasId(row) && !stored.isMissing(row) && !shown.has(row.id) && !problems.has(row.id))
        throw violation(11, `${this.#who} hides ${row.key}, but neither it nor a parent is deleted.`);
      if (!stored.isInTrash(row)) continue;
      const restored = stored.restored(row);
      const parents = cascadingOf(row).flatMap((reference) => restored.parentOf(row, reference) ?? []);
      if (parents.some((parent) => stored.isMissing(parent))) continue;
      if (!unchecked.delete(row.id) && isReadable(this.#data, row))
        throw violation(11, `${this.#who} has ${row.key} in the trash, but \`trashed\` does not list it.`);
    }
    for (const id of unchecked)
      throw violation(
        11,
        `${this.#who} lists ${definition.name}/${id} in \`trashed\`, but a restore would not show it.`,
      );
  }

  /** Also those of `definition.under(prefix)`. */
  #inUse(): Definition[] {
    const names = new Set(Array.from(this.#data.keys(''), (key) => key.slice(0, Math.max(0, key.lastIndexOf('/')))));
    return this.#definitions.flatMap((definition) => {
      const prefixed = [...names].filter((name) => name.endsWith(`/${definition.name}`));
      return [definition, ...prefixed.map((name) => definition.under(name.slice(0, -definition.name.length)))];
    });
  }

  #checkReferences(definition: Definition, mayRead: (key: string) => boolean): void {
    const rows = new Map(this.#rowsOf(definition).map((row) => [row.id, row]));
    const hidden = new Map(this.#problemsOf(definition).map((problem) => [problem.id, problem]));
    for (const reference of definition.references) {
      const { column, parent } = reference;
      // A row that this version cannot read is still there.
      const present = [...this.#rowsOf(parent), ...this.#problemsOf(parent).filter(isUnreadable)].map(({ id }) => id);
      for (const id of new Set([...rows.keys(), ...hidden.keys()])) {
        const [row, stored] = [rows.get(id), this.#winnerOf(reference, id)];
        const issue = hidden.get(id)?.issues.find(({ field }) => field === column.name)?.message;
        const parentId = row?.[column.name] ?? (stored && decodeValue(stored.body));
        if (typeof parentId !== 'string' || parentId === '') continue;
        const [key, parentKey] = [`${definition.name}/${id}`, `${parent.name}/${parentId}`];
        const isGone = mayRead(parentKey) && !present.includes(parentId);
        if (isGone && row?.[column.name] !== undefined)
          throw violation(11, `${this.#who} shows ${key} with the ${column.name} ${parentKey}, but not that row.`);
        if (isGone && row !== undefined && reference.onDelete === 'cascade')
          throw violation(11, `${this.#who} shows ${key}, which belongs to ${parentKey}, but not that row.`);
        const isCleared = row !== undefined && row[column.name] === undefined && issue === undefined;
        // A compensating write may put back a field before its row's `id`. No row is hidden then, and the issues of those remains may lag.
        if (isGone || !(isCleared || (issue === ORPHANED && hidden.get(id)?.stored['id'] !== undefined))) continue;
        const why = mayRead(parentKey) ? 'it shows that row' : 'it may not read that row';
        throw violation(11, `${this.#who} takes the ${column.name} of ${key}, ${parentKey}, for deleted, but ${why}.`);
      }
    }
  }

  #checkWinners(definition: Definition): void {
    if (definition.uniqueGroups.length === 0) return;
    const rows = this.#collectionOf(definition);
    const expected: string[] = [];
    for (const { field, values, ids } of this.#groupsOf(definition)) {
      const [winner, ...others] = ids;
      const found = rows.getBy(values as never)?.id;
      if (found !== winner)
        throw violation(
          12,
          `${this.#who} finds ${found} in ${definition.name} by the ${field} ${Object.values(values)
            .map((value) => printed(value))
            .join(' and ')}, not ${winner}.`,
        );
      expected.push(...others.map((id) => `${id} has the ${field} of ${winner}`));
    }
    const listed = this.#hold(rows.duplicates)
      .get()
      .map(({ fields, winner, row }) => `${row.id} has the ${fields.join(' and ')} of ${winner.id}`);
    const [actual, wanted] = [listed, expected].map((texts) => printed(texts.sort()));
    if (actual !== wanted)
      throw violation(12, `${this.#who} lists the duplicates ${actual} in ${definition.name}, not ${wanted}.`);
  }

  #groupsOf(definition: Definition): Holders[] {
    const rows = this.#rowsOf(definition);
    return definition.uniqueGroups.flatMap((fields) => {
      const groups = new Map<string, Holders>();
      for (const row of rows) {
        if (fields.some((name) => (row[name] ?? '') === '')) continue;
        const key = JSON.stringify(fields.map((name) => printed(row[name])));
        if (groups.get(key)?.ids.push(row.id) === undefined)
          groups.set(key, { field: fields.join(' and '), values: valuesIn(fields, row), ids: [row.id] });
      }
      return [...groups.values()];
    });
  }

  #winnerOf({ child, column }: Reference, id: string): Entry | undefined {
    const path = typed(keyPrefix(`${child.name}/${id}`), 'map') + suffixOf(column.storedName, 'register');
    return rivals(hubOf(this.#data).source.entries(path), Date.now())[0];
  }

  #collectionOf(definition: Definition): Collection<Fields> {
    return this.#hold(collection(this.#data, this.#hold(definition)));
  }

  #rowsOf(definition: Definition): readonly AnyRow[] {
    return this.#hold(this.#collectionOf(definition).query({ orderBy: 'id' })).get();
  }

  #problemsOf(definition: Definition): readonly Problem[] {
    return this.#hold(this.#collectionOf(definition).problems).get();
  }

  #hold<Item extends object>(item: Item): Item {
    this.#held.add(item);
    return item;
  }
}

const isUnreadable = (problem: Problem): boolean => !isOrphan(problem) && problem.stored['id'] !== undefined;
