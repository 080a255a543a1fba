/**
 * Finds the version of a row that the argument of an update was copied from, its *origin*. writing/whole-rows.ts then writes only
 * what differs from it. There are two ways:
 *
 * - In a browser, a row carries its origin under a symbol, which a spread copies. Rows in Node do not, because tests compare them
 *   deeply, and servers serialise them with libraries that refuse symbols.
 * - For a whole row without that symbol, the version that was read last is the *guessed* origin. If an earlier version needs fewer
 *   edits to explain the values, the rest may be out of date or a deliberate change back. Nothing can tell, so the update fails.
 *
 * Invariant: a copy of a remembered version with one new value writes only that, or fails (test/quick/app/collections/whole-row-model.test.ts).
 *
 * Limitation: a copy that differs from the last read in one field is taken for an edit of it, as a toggle must be. It may also be
 * an older copy without an edit.
 */
import { hashOf } from '../../../../crdts/encoding/text-hashes.ts';
import { ID } from '../../../../crdts/rows/row-layout.ts';
import { IS_BROWSER_BUILD } from '../../../platform/system/target.ts';
import { snapshotOfRow } from '../remote/snapshot.ts';
import type { Definition } from '../schema/definition.ts';
import { isPlain, keyOf, type Parts } from '../schema/equality.ts';
import { type Origin, outdated } from '../writing/whole-rows.ts';

const ORIGIN = Symbol('hearsay.origin');
/** The histories of the rows that changed longest ago are forgotten beyond this number. */
const HISTORIES_MAX = 10_000;
/** Per row. Its oldest and its newest versions are kept. */
const VERSIONS_MAX = 32;
/** A longer text is remembered by its hash. */
const TEXT_MAX = 32;

/** A function, because the frameworks' proxies and deep copies leave one as it is. */
type Carrier = (asker: Origins) => Origin | undefined;

/** Stands for the values of a row, by column. The app may have sent the row away and dropped it, and a row may be large. */
type Version = readonly unknown[];

interface History {
  /** What was written since the row was last read. It serves as `Origin.saved` of a guessed origin. */
  readonly saved: Map<string, unknown>;
  readonly versions: Version[];
}

export interface LastRead {
  readonly row: Parts;
  /** False if it is known to be the current version. */
  readonly mayBeStale: boolean;
}

export class Origins {
  readonly #definition: Definition;
  /** By row id, the latest last. */
  readonly #histories = new Map<string, History>();
  /** The rows that a table has only lent. They are apart, so that a large query does not displace the histories. */
  readonly #lent = new Map<string, Version>();

  constructor(definition: Definition) {
    this.#definition = definition;
  }

  /** Call with each row that was just decoded, before it is frozen. */
  readonly mark = (row: Parts): void => {
    if (!IS_BROWSER_BUILD) return;
    let origin: Origin | undefined;
    (row as { [ORIGIN]?: Carrier })[ORIGIN] = (asker) =>
      asker === this ? (origin ??= { row, saved: new Map(), isGuessed: false }) : undefined;
  };

  /** Call when a reader gets the current version of a row. */
  noteRead(id: string): void {
    this.#histories.get(id)?.saved.clear();
  }

  /** Call with a version that was read, at the latest before a newer one is. */
  noteVersion(id: string, row: Parts): void {
    this.#add(id, this.#versionOf(row));
  }

  /** Call with a version that the table may drop before it has changed. */
  noteLent(id: string, row: Parts | undefined): void {
    if (IS_BROWSER_BUILD || row === undefined) return;
    const [earlier, version] = [this.#lent.get(id), this.#versionOf(row)];
    if (earlier !== undefined && !isSameVersion(earlier, version)) this.#add(id, earlier);
    setLatest(this.#lent, id, version);
  }

  /** Whether a version of the row is remembered. */
  has(id: string): boolean {
    return this.#lent.has(id) || Boolean(this.#histories.get(id)?.versions.length);
  }

  #add(id: string, version: Version): void {
    const { versions } = this.#historyOf(id);
    if (versions.some((each) => isSameVersion(each, version))) return;
    if (versions.push(version) > VERSIONS_MAX) versions.splice(VERSIONS_MAX / 2, 1);
  }

  #versionOf(row: Parts): Version {
    return Array.from(this.#definition.columns.keys(), (name) => {
      const value = row[name];
      const isSmall =
        typeof value === 'string' ? value.length <= TEXT_MAX : typeof value !== 'object' || value === null;
      return isSmall ? value : BigInt(hashOf(keyOf(value)));
    });
  }

  /** Call when an update writes the fields `names` of `values`. Returns a function to call if that fails. */
  noteSaved(id: string, origin: Origin | undefined, values: Parts, names: readonly string[]): () => void {
    const { saved } = this.#historyOf(id);
    const maps = [saved, origin?.saved ?? saved];
    for (const name of names) {
      const [type, value] = [this.#definition.columns.get(name)?.type, values[name]];
      // Additions and removals merge with a copy's changes, as those of others do.
      if (type === undefined || (type !== 'register' && isPlain(value))) continue;
      // A form may change its object or array in place before its next save.
      const copy = snapshotOfRow({ value }).value;
      for (const each of maps) each.set(name, copy);
    }
    return () => maps.forEach((each) => names.forEach((name) => each.delete(name)));
  }

  #historyOf(id: string): History {
    const history = this.#histories.get(id) ?? { saved: new Map(), versions: [] };
    setLatest(this.#histories, id, history);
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

  /** Throws if `values` differ from an earlier version in only some of the fields in which they differ from `latest`. */
  #refuseOlder(id: string, values: Parts, latest: Parts, { versions }: History): void {
    const names = [...this.#definition.columns.keys()];
    const given = this.#versionOf(values);
    const editsOf = (version: Version): string[] => names.filter((_, at) => !Object.is(given[at], version[at]));
    const edits = editsOf(this.#versionOf(latest));
    if (edits.length < 2) return;
    for (const version of [...versions, this.#lent.get(id) ?? []].filter(({ length }) => length > 0)) {
      const fewer = editsOf(version);
      if (fewer.length < edits.length && fewer.every((name) => edits.includes(name)))
        throw outdated(
          this.#definition,
          edits.filter((name) => !fewer.includes(name)),
        );
    }
  }
}

const isSameVersion = (a: Version, b: Version): boolean => a.every((value, at) => Object.is(value, b[at]));

function setLatest<Item>(items: Map<string, Item>, id: string, item: Item): void {
  // Removing the oldest entry of a map again and again takes linear time, so half of them go at once.
  if (!items.delete(id) && items.size === HISTORIES_MAX)
    for (const old of [...items.keys()].slice(0, HISTORIES_MAX / 2)) items.delete(old);
  items.set(id, item);
}
