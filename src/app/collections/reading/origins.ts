/**
 * Finds the version of a row that the argument of an update was copied from, its *origin*. writing/whole-rows.ts then writes only
 * what differs from it. There are two ways:
 *
 * - In a browser, a row carries its origin under a symbol, which a spread copies. Rows in Node do not, because tests compare them
 *   deeply, and servers serialise them with libraries that refuse symbols.
 * - For a whole row without that symbol, the version that was read last is the *guessed* origin. If the values suggest an older
 *   one, they cannot be told from a deliberate change back, so the update fails.
 */
import { ID } from '../../../../crdts/rows/row-layout.ts';
import { IS_BROWSER_BUILD } from '../../../platform/system/target.ts';
import { snapshotOfRow } from '../remote/snapshot.ts';
import type { Definition } from '../schema/definition.ts';
import { isPlain, isSame, type Parts } from '../schema/equality.ts';
import { type Origin, outdated } from '../writing/whole-rows.ts';
import { isChangedInPlace } from './mutable-parts.ts';

const ORIGIN = Symbol('hearsay.origin');
/** The histories of the rows that changed longest ago are forgotten beyond this number. */
const HISTORIES_MAX = 10_000;
/** Per row. Its oldest and its newest versions are kept. */
const VERSIONS_MAX = 16;

type Result = readonly { readonly id: string }[];
const idsOfResults = new WeakMap<Result, ReadonlySet<string>>();

/** A function, because the frameworks' proxies and deep copies leave one as it is. */
type Carrier = (asker: Origins) => Origin | undefined;

interface Version {
  /** A version that the app no longer holds cannot be spread. */
  readonly row: WeakRef<Parts>;
  /** The fields that this collection has written since. */
  readonly written: Set<string>;
}

interface History {
  /** What was written since the row was last read. It serves as `Origin.saved` of a guessed origin. */
  readonly saved: Map<string, unknown>;
  readonly versions: Version[];
  /** The `#turn` in which the row was last asked for by its id. */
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
  /** Stands for the running code, once that has read a row. */
  #turn: object | undefined;
  /** What each query has last returned to the running code. */
  results: Map<object, Result> | undefined;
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
    let origin: Origin | undefined;
    (row as { [ORIGIN]?: Carrier })[ORIGIN] = (asker) =>
      asker === this ? (origin ??= { row, saved: new Map(), isGuessed: false }) : undefined;
  };

  /** Call when a reader gets the current version of a row. `isAskedFor` is false for a query, whose result may leave it out. */
  noteRead(id: string, isAskedFor = true): void {
    const history = this.#histories.get(id);
    if (history === undefined) return;
    history.saved.clear();
    if (isAskedFor) history.readIn = this.#currentTurn();
  }

  /** Call with the rows that a query returns. */
  noteResult(query: object, rows: Result): void {
    if (this.#histories.size === 0) return;
    this.#currentTurn();
    (this.results ??= new Map()).set(query, rows);
  }

  /** Whether the running code has been given the row. */
  #isFresh(id: string, { readIn }: History): boolean {
    if (this.#turn !== undefined && readIn === this.#turn) return true;
    return [...(this.results?.values() ?? [])].some((rows) => {
      if (!idsOfResults.has(rows)) idsOfResults.set(rows, new Set(rows.map((row) => row.id)));
      return idsOfResults.get(rows)?.has(id);
    });
  }

  #currentTurn(): object {
    if (this.#turn === undefined) this.#afterTurn(() => (this.#turn = this.results = undefined));
    return (this.#turn ??= {});
  }

  /** Call with a version that was read, at the latest before a newer one is. */
  noteVersion(id: string, row: Parts): void {
    const { versions, saved } = this.#historyOf(id);
    if (versions.push({ row: new WeakRef(row), written: new Set(saved.keys()) }) > VERSIONS_MAX)
      versions.splice(VERSIONS_MAX / 2, 1);
  }

  /** Call when an update writes the fields `names` of `values`. Returns a function to call if that fails. */
  noteSaved(id: string, origin: Origin | undefined, values: Parts, names: readonly string[]): () => void {
    const { saved, versions } = this.#historyOf(id);
    const maps = [saved, origin?.saved ?? saved];
    for (const name of names) {
      const [type, value] = [this.#definition.columns.get(name)?.type, values[name]];
      for (const { written } of versions) written.add(name);
      // Additions and removals merge with a copy's changes, as those of others do.
      if (type === undefined || (type !== 'register' && isPlain(value))) continue;
      // A form may change its object or array in place before its next save.
      const copy = snapshotOfRow({ value }).value;
      for (const each of maps) each.set(name, copy);
    }
    return () => maps.forEach((each) => names.forEach((name) => each.delete(name)));
  }

  #historyOf(id: string): History {
    const known = this.#histories.get(id);
    const history = known ?? { saved: new Map(), versions: [], readIn: undefined };
    // Removing the oldest entry of a map again and again takes linear time, so half of them go at once.
    if (known === undefined && this.#histories.size === HISTORIES_MAX)
      for (const old of [...this.#histories.keys()].slice(0, HISTORIES_MAX / 2)) this.#histories.delete(old);
    this.#histories.delete(id);
    this.#histories.set(id, history);
    return history;
  }

  /** Returns undefined if the values are to be written as they are. Throws `InvalidRow`. */
  originOf(id: string, values: object, lastRead: () => LastRead | undefined): Origin | undefined {
    if (!isPlain(values)) return undefined;
    const carrier = (values as { [ORIGIN]?: Carrier })[ORIGIN];
    if (carrier !== undefined) {
      const origin = carrier(this);
      return origin?.row[ID] === id ? origin : undefined;
    }
    const { row, mayBeStale } = (values[ID] === id && lastRead()) || {};
    // A form that has been through JSON lacks the fields that are undefined.
    if (row === undefined || Object.keys(row).some((name) => row[name] !== undefined && !(name in values)))
      return undefined;
    const history = this.#historyOf(id);
    this.#refuseOlder(id, values, row, history);
    return mayBeStale ? { row, saved: history.saved, isGuessed: true } : undefined;
  }

  /** Throws if `values` take back what others have changed before `latest`, and have nothing of it. */
  #refuseOlder(id: string, values: Parts, latest: Parts, history: History): void {
    const names = [...this.#definition.columns.keys()];
    // A change of a single field is a toggle.
    if (names.filter((name) => !isSame(values[name], latest[name])).length < 2) return;
    for (const { row: held, written } of history.versions) {
      const row = held.deref() ?? latest;
      const theirs = names.filter(
        (name) => !isSame(row[name], latest[name]) && !written.has(name) && !isChangedInPlace(row[name]),
      );
      const reverted = theirs.filter((name) => isSame(values[name], row[name]));
      if (reverted.length === 0 || theirs.some((name) => isSame(values[name], latest[name]))) continue;
      if (!this.#isFresh(id, history)) throw outdated(this.#definition, reverted);
    }
  }
}
