/**
 * Makes `update(id, { ...row, title })` write only what its caller has changed, although others have changed the row since it was
 * read. The *origin* of such values is the version of the row that they were copied from. It is found in one of two ways:
 *
 * - In a browser, a row carries its origin under a symbol, which a spread copies. Rows in Node do not, because tests compare them
 *   deeply, and servers serialise them with libraries that refuse symbols.
 * - For a whole row without that symbol, it is the version that was read last. The true origin may be older. If the values suggest
 *   that, they cannot be told from a deliberate change back, so the update fails once. It may also be newer, as when another
 *   server has shown the row. So a changed counter keeps its number: the difference might count the additions of others again.
 *
 * The origin does not apply to a field that the app has written since. Otherwise it could not set the field back.
 */
import { ID } from '../../../../crdts/rows/row-layout.ts';
import { IS_BROWSER_BUILD } from '../../../platform/system/target.ts';
import type { Column } from '../schema/column.ts';
import type { Definition } from '../schema/definition.ts';
import { isPlain, isSame, keyOf, type Parts } from '../schema/equality.ts';
import { invalidRow } from '../writing/edits.ts';

const ORIGIN = Symbol('hearsay.origin');
/** The histories of the rows that changed longest ago are forgotten beyond this number. */
const HISTORIES_MAX = 10_000;
/** Per row. Its oldest and its newest versions are kept. */
const VERSIONS_MAX = 16;
const OUTDATED =
  'has changed since this copy of the row was read. Pass only the changed fields, or save again to replace it';

interface Origin<Row = Parts> {
  readonly row: Row;
  /** The number of updates before it was read. */
  readonly at: number;
  readonly isGuessed?: boolean;
}

/** A function, because the frameworks' proxies and deep copies leave one as it is. */
type Carrier = (asker: Origins) => Origin | undefined;

interface WrittenField {
  readonly at: number;
  /** What was given for a set. */
  readonly elements: readonly unknown[] | undefined;
}

interface History {
  readonly written: Map<string, WrittenField>;
  /** Earlier versions that were read. One that the app no longer holds cannot be spread. */
  versions: Origin<WeakRef<Parts>>[];
  /** The number of updates before the row was last read. */
  readAt: number;
  /** The `#turn` of that read. */
  readIn: object | undefined;
}

export interface LastRead {
  readonly row: Parts;
  /** False if it is known to be the current version. */
  readonly mayBeStale: boolean;
}

export class Origins {
  readonly #definition: Definition;
  readonly #afterTurn: (end: () => void) => void;
  #updateCount = 0;
  /** Stands for the running code, once that has read a row. */
  #turn: object | undefined;
  /** By row id, the latest last. */
  readonly #histories = new Map<string, History>();

  /** `afterTurn` calls back once the code that has asked for a row has got it and run. */
  constructor(definition: Definition, afterTurn: (end: () => void) => void) {
    this.#definition = definition;
    this.#afterTurn = afterTurn;
  }

  /** Call with each row that was just decoded, before it is frozen. */
  readonly mark = (row: Parts): void => {
    if (!IS_BROWSER_BUILD) return;
    const at = this.#updateCount;
    (row as { [ORIGIN]?: Carrier })[ORIGIN] = (asker) => (asker === this ? { row, at } : undefined);
  };

  /** Call when a reader gets the current version of a row. */
  noteRead(id: string): void {
    const history = this.#histories.get(id);
    if (history === undefined) return;
    if (this.#turn === undefined) this.#afterTurn(() => (this.#turn = undefined));
    history.readAt = this.#updateCount;
    history.readIn = this.#turn ??= {};
  }

  /** Call with a version that was read, at the latest before a newer one is. */
  noteVersion(id: string, row: Parts): void {
    const { versions, readAt } = this.#historyOf(id);
    if (versions.push({ row: new WeakRef(row), at: readAt }) > VERSIONS_MAX) versions.splice(VERSIONS_MAX / 2, 1);
  }

  #historyOf(id: string): History {
    const known = this.#histories.get(id);
    const history = known ?? { written: new Map(), versions: [], readAt: this.#updateCount, readIn: undefined };
    // Removing the oldest entry of a map again and again takes linear time, so half of them go at once.
    if (known === undefined && this.#histories.size === HISTORIES_MAX)
      for (const old of [...this.#histories.keys()].slice(0, HISTORIES_MAX / 2)) this.#histories.delete(old);
    this.#histories.delete(id);
    this.#histories.set(id, history);
    return history;
  }

  /** Returns the part of an update's argument that its caller has changed. Throws `InvalidRow`. */
  changesIn(id: string, values: object, lastRead: () => LastRead | undefined): object {
    if (!isPlain(values)) return values;
    const history = this.#historyOf(id);
    const origin = this.#originOf(id, values, history, lastRead);
    const changes = origin === undefined ? values : this.#since(origin, values, history);
    const at = ++this.#updateCount;
    for (const name of Object.keys(changes)) {
      const [type, value] = [this.#definition.columns.get(name)?.type, values[name]];
      // Additions and removals merge with a copy's changes, as those of others do.
      if (type === undefined || (type !== 'register' && isPlain(value))) continue;
      history.written.set(name, { at, elements: type === 'set' && Array.isArray(value) ? [...value] : undefined });
    }
    return changes;
  }

  #originOf(id: string, values: Parts, history: History, lastRead: () => LastRead | undefined): Origin | undefined {
    const carrier = (values as { [ORIGIN]?: Carrier })[ORIGIN];
    if (carrier !== undefined) {
      const origin = carrier(this);
      return origin?.row[ID] === id ? origin : undefined;
    }
    const { row, mayBeStale } = (values[ID] === id && lastRead()) || {};
    // A form that has been through JSON lacks the fields that are undefined.
    if (row === undefined || Object.keys(row).some((name) => row[name] !== undefined && !(name in values)))
      return undefined;
    this.#refuseOlder(values, row, history);
    // A server may be sent a row that another has shown. If that equals an old version, it sets something back.
    return mayBeStale && !isSame(values, row) ? { row, at: history.readAt, isGuessed: true } : undefined;
  }

  /** Throws if `values` take back what others have changed before `latest`, and have nothing of it. */
  #refuseOlder(values: Parts, latest: Parts, history: History): void {
    const names = [...this.#definition.columns.keys()];
    const isFresh = history.readIn !== undefined && history.readIn === this.#turn;
    // A change of a single field is a toggle.
    if (isFresh || names.filter((name) => !isSame(values[name], latest[name])).length < 2) return;
    for (const { row: held, at } of history.versions) {
      const row = held.deref() ?? latest;
      const theirs = names.filter((name) => !isSame(row[name], latest[name]) && !writtenSince(history, name, at));
      const reverted = theirs.filter((name) => isSame(values[name], row[name]));
      if (reverted.length === 0 || theirs.some((name) => isSame(values[name], latest[name]))) continue;
      history.versions = [];
      throw invalidRow(
        this.#definition,
        reverted.map((field) => ({ field, message: OUTDATED })),
      );
    }
  }

  #since(origin: Origin, values: Parts, history: History): Parts {
    const changes = Object.entries(values).flatMap(([name, value]) => {
      const column = this.#definition.columns.get(name);
      const change = column === undefined ? value : changeOf(column, value, origin, history);
      return change === UNCHANGED ? [] : [[name, change]];
    });
    return Object.fromEntries(changes);
  }
}

function writtenSince({ written }: History, name: string, at: number): WrittenField | undefined {
  const last = written.get(name);
  return last !== undefined && last.at > at ? last : undefined;
}

const UNCHANGED = Symbol();

function changeOf({ name, type }: Column, value: unknown, { row, at, isGuessed }: Origin, history: History): unknown {
  const [read, written] = [row[name], writtenSince(history, name, at)];
  if (written === undefined && isSame(value, read)) return UNCHANGED;
  if (type === 'counter' && !isGuessed && written === undefined && Number.isSafeInteger(value))
    return { add: (value as number) - (read as number) };
  if (type !== 'set' || !Array.isArray(value) || !Array.isArray(read)) return value;
  // The earlier write may have failed, so the set may have either content.
  const other = written?.elements ?? read;
  return {
    add: [...new Set([...without(value, read), ...without(value, other)])],
    remove: without([...new Set([...read, ...other])], value),
  };
}

/** Returns the elements of a set that another does not have. */
export function without(all: readonly unknown[], some: readonly unknown[]): unknown[] {
  const keys = new Set(some.map((element) => keyOf(element)));
  return all.filter((element) => !keys.has(keyOf(element)));
}
