/**
 * Keeps the live values of a store correct when a referenced row comes or goes (row-state.ts). The records of its
 * children do not change then, so this adds their references to the paths of the step.
 *
 * Nearly every new row has no children yet. So children are looked up only for a row that is missing, or that somebody
 * has found missing before.
 *
 * A *step* is one change of what the live values show (src/app/live/consistent-view.ts).
 */
import { coversKey } from '../../../core/cluster/prefixes.ts';
import { endOfName, nameAt, type Path, SYSTEM, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { PURGED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import type { Hub } from '../../live/hub.ts';
import { existsAt, type RecordSource } from '../../../core/schema/row-records.ts';
import { WeakCache } from '../../live/weak-cache.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import {
  decidesExistence,
  isCascading,
  isInTrash,
  isMissing,
  type Known,
  nothingKnown,
  parentIdOf,
  rowsIn,
  type RowSource,
  suffixOfReference,
} from '../../../core/schema/row-state.ts';
import { mapOf } from './relations.ts';

/** Beyond this many rows that were found missing, children are looked up for every row. */
const MISSED_MAX = 10_000;

/** The records that kept answers may rest on. A row takes two or three. */
const READ_MAX = 300_000;

/** Rows with their earlier answers, which hold until one of the records that were read for them changes. */
interface Snapshot extends RowSource {
  readonly known: Known;
  readonly read: ReadonlySet<Path>;
}

/** A reference in use, and how to find the rows that store one of some ids in it. */
export interface Dependent {
  readonly reference: Reference;
  readonly childrenOf: (ids: readonly string[]) => readonly string[];
}

const all = new WeakMap<Hub, Parents>();

export function parentsOf(hub: Hub): Parents {
  if (!all.has(hub)) all.set(hub, new Parents(hub));
  return all.get(hub) as Parents;
}

export class Parents {
  readonly records: RowSource & RecordSource;
  readonly #hub: Hub;
  /** By the name of the referenced collection. */
  readonly #dependents = new WeakCache<Set<Dependent>>();
  /** The collections in use that have references, by name. */
  readonly #children = new WeakCache<Definition>();
  /** The keys of the rows that were found missing. Null if there were too many. */
  #missed: Set<string> | null = new Set();
  /** The keys of the last purge, while they have no row. */
  #purged = new Set<string>();
  /** Without it, each insert into a tree would read all its ancestors. */
  #snapshot: Snapshot | undefined;
  /** For the array `Source.touched` of a running batch, which grows: how many of its paths the snapshot is checked against. */
  readonly #checkedCounts = new WeakMap<readonly Path[], number>();
  /** The prefixes that the store held at the last step, so that reads do not change between steps. */
  #held: readonly string[] | null;

  constructor(hub: Hub) {
    this.#hub = hub;
    this.#held = this.#interests;
    const records: RecordSource = { entries: (path) => hub.source.entries(path), nowMs: () => Date.now() };
    this.records = { ...records, ...this.#rowsIn(records) };
    hub.attachRelations({
      withDependents: (paths) => this.#withDependents(paths),
      referencesTo: (row) => this.#referencesTo(nameAt(row, 0)),
      leadingToNoRow: (paths, entries) => this.#leadingToNoRow(paths, entries),
    });
  }

  get #interests(): readonly string[] | null {
    return this.#hub.source.shared.replica?.interests ?? null;
  }

  isMissing(definition: Definition, id: string): boolean {
    return isMissing(this.#current, definition, id);
  }

  /** The row must be missing. */
  isInTrash(definition: Definition, id: string): boolean {
    return isInTrash(this.#current, definition, id);
  }

  #rowsIn(records: RecordSource): RowSource {
    return { ...rowsIn(records), holds: (key) => coversKey(this.#held, key) };
  }

  get #current(): RowSource {
    const { touched, shared } = this.#hub.source;
    if (touched !== null) {
      // A rule reads the store instead of the view, and before the write is applied.
      if (shared.replica?.isInRule === true) return this.#newSnapshot();
      this.#noteChanged(touched.slice(this.#checkedCounts.get(touched)));
      this.#checkedCounts.set(touched, touched.length);
    }
    if (this.#snapshot === undefined || this.#snapshot.read.size > READ_MAX) this.#snapshot = this.#newSnapshot();
    return this.#snapshot;
  }

  #newSnapshot(): Snapshot {
    const read = new Set<Path>();
    const entries: RecordSource['entries'] = (path) => {
      read.add(path);
      return this.records.entries(path);
    };
    return { ...this.#rowsIn({ ...this.records, entries }), onMissing: this.#noteMissed, known: nothingKnown(), read };
  }

  #noteChanged(paths: readonly Path[]): void {
    if (paths.some((path) => this.#snapshot?.read.has(path))) this.#snapshot = undefined;
  }

  readonly #noteMissed = (key: string): void => {
    if (this.#missed?.add(key).size === MISSED_MAX) this.#missed = null;
  };

  /** The dependent is followed for as long as the caller holds the result. */
  add(dependent: Dependent): object {
    const { child } = dependent.reference;
    this.#children.get(child.name, () => child);
    return this.#dependents.get(dependent.reference.parent.name, () => new Set<Dependent>()).add(dependent);
  }

  /** Call before a purge. It changes nothing for the children of a row that is absent already, and finding them may take a scan. */
  purging(keys: readonly string[]): void {
    this.#purged = new Set(keys.filter((key) => !existsAt(this.records, key)));
  }

  #withDependents(changed: readonly Path[] | null): readonly Path[] | null {
    const held = this.#held;
    this.#held = this.#interests;
    if (changed === null) this.#purged.clear();
    if (changed === null || held !== this.#held) {
      this.#snapshot = undefined;
      return null;
    }
    this.#noteChanged(changed);
    const added = new Set<Path>();
    try {
      for (let paths = changed; paths.length > 0; )
        paths = this.#childrenOf(paths).filter((path) => added.size < added.add(path).size);
    } catch {
      // The storage is closed or has failed. Whoever reads it next gets the error.
      return null;
    }
    return added.size === 0 ? changed : [...changed, ...added];
  }

  /** Returns the paths of the references to the rows that may have come or gone. */
  #childrenOf(paths: readonly Path[]): Path[] {
    const parents = new Map<Dependent, Set<string>>();
    for (const path of paths) {
      if (path[0] === SYSTEM || !(path.endsWith(TYPE_BYTES.register) || path.endsWith(PURGED_SUFFIX))) continue;
      const key = nameAt(path, 0);
      if (this.#purged.has(key) && existsAt(this.records, key)) this.#purged.delete(key);
      if (this.#purged.has(key) && !path.endsWith(PURGED_SUFFIX)) continue;
      const slash = key.lastIndexOf('/');
      for (const dependent of this.#dependents.find(key.slice(0, slash)) ?? []) {
        const { parent } = dependent.reference;
        const id = key.slice(slash + 1);
        if (!decidesExistence(parent, path.slice(endOfName(path, 0) + 1))) continue;
        if (this.#missed?.has(key) === false && !this.isMissing(parent, id)) continue;
        parents.set(dependent, (parents.get(dependent) ?? new Set<string>()).add(id));
      }
    }
    return [...parents].flatMap(([dependent, ids]) => pathsOf(dependent, [...ids]));
  }

  #leadingToNoRow(paths: readonly Path[], entries: RecordSource['entries']): Path[] {
    const records = { ...this.#rowsIn({ ...this.records, entries }), known: nothingKnown() };
    return paths.filter((path) => {
      const key = nameAt(path, 0);
      const slash = key.lastIndexOf('/');
      const id = key.slice(slash + 1);
      const reference = this.#children
        .find(key.slice(0, slash))
        ?.references.find((each) => isCascading(each) && path === mapOf(each.child, id) + suffixOfReference(each));
      const parent = reference && parentIdOf(records, reference, id);
      return parent !== undefined && isMissing(records, reference!.parent, parent);
    });
  }

  #referencesTo(key: string): Path[] {
    const slash = key.lastIndexOf('/');
    return [...(this.#dependents.find(key.slice(0, slash)) ?? [])].flatMap((each) =>
      pathsOf(each, [key.slice(slash + 1)]),
    );
  }
}

const pathsOf = ({ reference, childrenOf }: Dependent, parents: readonly string[]): Path[] =>
  childrenOf(parents).map((id) => mapOf(reference.child, id) + suffixOfReference(reference));
