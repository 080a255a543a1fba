/**
 * The indexes that a member keeps in one space for its write rules and its HTTP clients, whether or not its program uses the space.
 *
 * A collection that a rule names gets an index manager as soon as it has rows. Any other, such as one under a prefix, gets one when it is
 * asked for and is not small. So a space without such rows stores nothing, and costs one lookup per collection when it is loaded.
 * A build does not keep the space loaded. It continues at the next load.
 */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, keysPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { INDEX_ENTRIES_MAX, type IndexAnswer, type IndexRequest } from '../../../api/types/api-indexes.ts';
import type { Definition } from '../schema/definition.ts';
import type { QueryPlan } from '../queries/query-plan.ts';
import type { ValidRow } from '../queries/row-list.ts';
import { SETS_MAX } from './catalog.ts';
import type { IndexManager } from './index-manager.ts';
import { idOfName, Layout } from './layout.ts';
import { wayOf } from './search.ts';
import { CorruptIndex, type StoredSet } from './stored-set.ts';
import { type Upkeep, upkeepIn } from './upkeep.ts';
import type { IndexesFeature } from '../../../api/access/features.ts';
import type { IndexedSpace } from '../../../api/access/contract.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';

/** Reading a collection with fewer records costs about as much as using its index. */
const SMALL_RECORDS = 100;

/** Writers choose the prefixes, so those must leave room for the other collections. */
const ASKED_MAX = SETS_MAX / 2;

/** The keys of one answer over HTTP, and the rows that it names besides. */
const ANSWER_BYTES_MAX = 4 * 2 ** 20;
const UNINDEXED_MAX = 1_000;

/** An index set that may be read until anything is written. */
export interface Usable {
  readonly layout: Layout;
  readonly stored: StoredSet;
  /** The rows whose entries are missing or may be wrong. */
  readonly unindexed: ReadonlySet<string>;
}

const layouts = new WeakMap<Definition, Layout>();

function layoutOf(definition: Definition): Layout {
  if (!layouts.has(definition)) layouts.set(definition, new Layout(definition));
  return layouts.get(definition)!;
}

export const isCorruptIndex = (error: unknown): boolean =>
  error instanceof CorruptIndex || hasCode(error, ['Malformed']);

/** For `BatchRule.keepIndexes`. */
export const keepIndexes = (space: IndexedSpace, definitions: readonly Definition[]): MemberIndexes =>
  new MemberIndexes(space, definitions);

export class MemberIndexes implements IndexesFeature {
  readonly #space: IndexedSpace;
  readonly #replica: ReplicaReader;
  readonly #definitions: readonly Definition[];
  /** The collections of the rules that have no rows so far. */
  readonly #empty: Set<Layout>;
  /** The managers that `prepare` has not seen yet. */
  readonly #new: IndexManager[] = [];
  #askedCount = 0;
  #upkeep: Upkeep | undefined;

  constructor(space: IndexedSpace, definitions: readonly Definition[]) {
    this.#space = space;
    this.#replica = space.shared.replica as ReplicaReader;
    this.#definitions = definitions.filter(({ indexes, search }) => indexes.length + search.length > 0);
    this.#empty = new Set(this.#definitions.map(layoutOf));
    // It also deletes the indexes that the app had before.
    if (this.#replica.indexes.sets.size > 0) this.#upkeep = upkeepIn(space);
    this.pathsChanged(null);
  }

  pathsChanged(paths: readonly Path[] | null): void {
    for (const layout of this.#empty) {
      const { prefix } = layout;
      if (paths?.some((path) => path.startsWith(prefix)) ?? this.hasMoreRecords(prefix, 0)) this.#keep(layout);
    }
    this.#upkeep?.changed();
  }

  close(): undefined {
    this.#upkeep?.stop();
  }

  #keep(layout: Layout): IndexManager | undefined {
    this.#empty.delete(layout);
    const upkeep = (this.#upkeep ??= upkeepIn(this.#space));
    upkeep.add(layout);
    const manager = upkeep.managerOf(layout);
    if (manager !== undefined) this.#new.push(manager);
    return manager;
  }

  /**
   * A leaf may send thousands of batches that are validated in one turn of the event loop, in which no background step
   * runs. So this runs the first step of each new build at once.
   */
  prepare(): void {
    for (const manager of this.#new.splice(0)) manager.step();
    this.#upkeep?.update();
  }

  hasMoreRecords(prefix: Path, count: number): boolean {
    for (const _ of this.#replica.paths(prefix, endOfPrefix(prefix))) if (--count < 0) return true;
    return false;
  }

  /** The definition must have indexes. Returns 'later' while the index is built or a large delete runs, and undefined if the collection has to be scanned. */
  usable(definition: Definition): Usable | 'later' | undefined {
    const manager = this.#managerOf(definition);
    if (manager?.isAlive !== true) return undefined;
    const layout = layoutOf(definition);
    const stored = manager.ready;
    if (stored === undefined) this.#upkeep!.wake();
    const unindexed = stored && this.#unindexed(layout, stored);
    return stored && unindexed ? { layout, stored, unindexed } : 'later';
  }

  #managerOf(definition: Definition): IndexManager | undefined {
    const known = layouts.get(definition);
    const manager = known && this.#upkeep?.managerOf(known);
    if (manager !== undefined || !this.hasMoreRecords(keysPrefix(`${definition.name}/`), SMALL_RECORDS)) return manager;
    const layout = layoutOf(definition);
    const hasRoom = (): boolean => this.#empty.has(layout) || this.#askedCount++ < ASKED_MAX;
    return this.#upkeep?.managerOf(layout) ?? (hasRoom() ? this.#keep(layout) : undefined);
  }

  #unindexed({ prefix }: Layout, stored: StoredSet): Set<string> | undefined {
    const names = [...stored.marks(), ...(this.#replica.indexes.open.get(prefix) ?? [])];
    for (const removed of this.#replica.removedPrefixes()) {
      const rest = removed.startsWith(prefix) ? removed.slice(prefix.length) : undefined;
      if (rest?.includes('\0')) names.push(rest.slice(0, rest.indexOf('\0')));
      // A key with a further slash is no row.
      else if (rest === undefined ? prefix.startsWith(removed) : !rest.includes('/')) return undefined;
    }
    return new Set(names.map(idOfName));
  }

  /** Call if `isCorruptIndex`. The index is built again. */
  discard({ layout }: Usable): void {
    this.#upkeep!.managerOf(layout)!.discard();
    this.#upkeep!.wake();
  }

  read(prefix: string, request: IndexRequest): IndexAnswer | undefined {
    const named = this.#definitions.find(
      (each) => `/${prefix}`.endsWith(`/${each.name}/`) && canAnswer(layoutOf(each), request),
    );
    if (named === undefined) return undefined;
    const under = prefix.slice(0, -named.name.length - 1);
    this.prepare();
    const usable = this.usable(under === '' ? named : named.under(under));
    if (typeof usable !== 'object' || usable.unindexed.size > UNINDEXED_MAX) return undefined;
    try {
      return answerFrom(usable, request);
    } catch (error) {
      if (error instanceof TooLarge) return undefined;
      if (!isCorruptIndex(error)) throw error;
      this.discard(usable);
      return undefined;
    }
  }
}

/** Without an answer, a client reads the rows itself. */
const canAnswer = (layout: Layout, { signature, words }: IndexRequest): boolean =>
  signature === (words === undefined ? layout.baseSignature : layout.signature);

class TooLarge extends Error {}

/** Throws `TooLarge`, and what `isCorruptIndex` tests for. */
function answerFrom(
  { layout, stored, unindexed }: Usable,
  { ranges, words, reverse, limit }: IndexRequest,
): IndexAnswer {
  let [count, bytes] = [0, 0];
  const spend = (key: string): void => {
    if (++count > INDEX_ENTRIES_MAX || (bytes += key.length) > ANSWER_BYTES_MAX) throw new TooLarge();
  };
  const counted: Pick<StoredSet, 'prefixOf' | 'entries'> = {
    prefixOf: (index) => stored.prefixOf(index),
    entries(start, end, options) {
      spend('');
      return Array.from(start < end ? stored.eachEntry(start, end, options) : [], (entry) => (spend(entry[0]), entry));
    },
  };
  const base = stored.prefixOf(0).slice(0, -1);
  const entries = ranges.map(({ start, end }) =>
    counted
      .entries(base + start, base + end, { reverse, limit })
      .map(([key, kinds]) => [key.slice(base.length), kinds] as const),
  );
  const found: string[] = [];
  if (words !== undefined) {
    const plan = { search: { prefixes: words.prefixes }, byId: reverse ? 'desc' : 'asc' } as QueryPlan;
    const way = wayOf(counted as StoredSet, layout, undefined, plan, { id: words.from } as ValidRow);
    for (const id of way.fit ? [] : way.ids) if (found.push(id) === limit) break;
  }
  return { entries, found, unindexed: [...unindexed], defaults: stored.head.defaults };
}
