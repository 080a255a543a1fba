/**
 * Reads the membership table: a node's record, the members, and the node that an actor belongs to.
 *
 * Every device that ever wrote has a record, so an old cluster has 100,000. Reading them all would take seconds at
 * every start. They are therefore read on demand, through an index of the members and of the actors that each record
 * lists. A small table is indexed in memory when it is first used. A large one keeps its index in the store:
 *
 *     a…\0              the hash of the clock at which the index was valid
 *     a…\1 node         a member
 *     a…\2 actor node   the node's record lists the actor
 *
 * Older builds change records without updating the index. That also changes the clock, so the hash shows that the index
 * must be rebuilt. The index only points to records, which are always read and believed over it.
 */
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { hashBytes, isHashOf } from '../../../crdts/causality/hashed-clock.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import { NO_BYTES, type StoredRecord } from '../../../crdts/records/record.ts';
import { SortedMap } from '../../../crdts/ordered/sorted-map.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import { type NodeRecord, NODES, pathOfNode, recordOf, removalOf, REMOVALS, runOf } from './node-record.ts';
import { kindPrefix } from '../../../crdts/engine/key-layout.ts';

/** With more index entries than this, the index is stored. Reading that many records takes about 5 ms. */
const UNSTORED_ENTRIES_MAX = 256;
/** Cached records, and cached actors. A full cache is emptied. It should hold all connected leaves. */
const CACHED_MAX = 20_000;

export class NodeTable {
  readonly #engine: Engine;
  readonly #hashKey: Key;
  readonly #memberPrefix: Key;
  readonly #actorPrefix: Key;
  /** The engine's store, or a map in memory. */
  #index: OrderedStore;
  /** The hash that is in the store, if the index is. */
  #savedHash: Uint8Array | undefined;
  #members: readonly NodeRecord[] | null = null;
  #count: number | null = null;
  readonly #records = new Map<string, NodeRecord | null>();
  readonly #nodeOfActor = new Map<Actor, string | null>();

  constructor(engine: Engine) {
    const space = kindPrefix('a');
    this.#engine = engine;
    this.#hashKey = `${space}\x00`;
    this.#memberPrefix = `${space}\x01`;
    this.#actorPrefix = `${space}\x02`;
    this.#index = engine.store;
    this.#savedHash = engine.store.get(this.#hashKey);
    if (this.#savedHash === undefined || !isHashOf(this.#savedHash, engine.clock)) this.rebuild();
  }

  /** Reads all records, and indexes them in memory. */
  rebuild(): void {
    this.#index = new SortedMap();
    this.#records.clear();
    this.#nodeOfActor.clear();
    this.#members = this.#count = null;
    for (const [path, row] of this.#engine.storedRows(NODES, endOfPrefix(NODES)))
      for (const key of this.#keysOf(recordOf(path.slice(NODES.length), row))) this.#index.put(key, NO_BYTES);
  }

  #keysOf(record: NodeRecord | undefined): Key[] {
    if (record === undefined) return [];
    const { node, role } = record.entry;
    const keys = record.runs.map(({ actor }) => this.#actorPrefix + actor + node);
    return role === 'member' ? [...keys, this.#memberPrefix + node] : keys;
  }

  /** Call for every change to a system record. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    const isNode = path.startsWith(NODES);
    if (!isNode && !path.startsWith(REMOVALS)) return;
    const node = path.slice(NODES.length);
    this.#records.delete(node);
    this.#members = this.#count = null;
    if (!isNode) return;
    const records = [recordOf(node, before), recordOf(node, after)];
    const [old, current] = records.map((record) => new Set(this.#keysOf(record))) as [Set<Key>, Set<Key>];
    for (const key of old) if (!current.has(key)) this.#index.delete(key);
    for (const key of current) if (!old.has(key)) this.#index.put(key, NO_BYTES);
    for (const record of records) for (const { actor } of record?.runs ?? []) this.#nodeOfActor.delete(actor);
  }

  /** Call before every commit. Moves a large index to the store, and marks a stored one as valid. */
  save(): void {
    const { store, clock } = this.#engine;
    const index = this.#index;
    if (index instanceof SortedMap) {
      // Once there is a stored index, it is kept up to date: a clock that shrank could return to its hash.
      if (index.size <= UNSTORED_ENTRIES_MAX && this.#savedHash === undefined) return;
      for (const [key] of [...store.range(this.#memberPrefix, endOfKeys(this.#actorPrefix))]) store.delete(key);
      for (const [key] of index.range('', '\u0100')) store.put(key, NO_BYTES);
      this.#index = store;
    }
    if (this.#savedHash !== undefined && isHashOf(this.#savedHash, clock)) return;
    store.put(this.#hashKey, (this.#savedHash = hashBytes(clock)));
  }

  has(node: string): boolean {
    return this.get(node) !== undefined;
  }

  /** Returns the node's record. It stays the same object at least until the next change or lookup of another node. */
  get(node: string): NodeRecord | undefined {
    return cached(this.#records, node, () => this.#read(node)) ?? undefined;
  }

  #read(node: string): NodeRecord | null {
    const record = recordOf(node, this.#engine.storedRecord(pathOfNode(node)));
    if (record === undefined) return null;
    // A member that is missing from a corrupt index would not count for quorums.
    if (record.entry.role === 'member' && this.#index.get(this.#memberPrefix + node) === undefined) this.rebuild();
    const removal = removalOf(this.#engine.storedRecord(REMOVALS + node));
    return removal ? { ...record, entry: { ...record.entry, ...removal } } : record;
  }

  /** All nodes that are or were members, in the order of their ids. */
  members(): readonly NodeRecord[] {
    return (this.#members ??= this.#recordsAt(this.#memberPrefix).filter(({ entry }) => entry.role === 'member'));
  }

  /** The number of nodes, but at most 2. That is enough to tell whether a node is alone. */
  get countUpToTwo(): number {
    if (this.#count !== null) return this.#count;
    this.#count = 0;
    for (const [path, row] of this.#engine.storedRows(NODES, endOfPrefix(NODES)))
      if (recordOf(path.slice(NODES.length), row) !== undefined && ++this.#count === 2) break;
    return this.#count;
  }

  /** If a member and a leaf both claim an actor, the member wins. A leaf can claim any actor that is not yet known. */
  nodeOf(actor: Actor): string | null {
    return cached(this.#nodeOfActor, actor, () => {
      const claims = this.#recordsAt(this.#actorPrefix + actor).filter((record) => runOf(record, actor) !== undefined);
      return (claims.findLast(({ entry }) => entry.role === 'member') ?? claims.at(-1))?.entry.node ?? null;
    });
  }

  /** Returns the records of the nodes that are indexed under `prefix`. */
  #recordsAt(prefix: Key): NodeRecord[] {
    const nodes = Array.from(this.#index.range(prefix, endOfKeys(prefix)), ([key]) => key.slice(prefix.length));
    return nodes.flatMap((node) => this.get(node) ?? []);
  }
}

function cached<Name, Value>(cache: Map<Name, Value | null>, name: Name, read: () => Value | null): Value | null {
  let value = cache.get(name);
  if (value !== undefined) return value;
  value = read();
  if (cache.size >= CACHED_MAX) cache.clear();
  cache.set(name, value);
  return value;
}
