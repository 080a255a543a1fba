/**
 * How a node without a cluster key came into its cluster. This decides when it may move to another one, so that the
 * order in which new nodes start does not matter. A member's *seeds* are the addresses that it was told to join while
 * it was new. A node *founds* a cluster by giving it its own id, and is then its *founder* (the bootstrap node).
 *
 *     c joins b, b joins a, and a is off     b founds a cluster, so that b and c can work
 *     a starts, and d joins it               a founds a second cluster
 *     b reaches its seed for the first time  b *leads* the way into a's cluster
 *     c meets b again                        c *follows*
 *
 * ⚑ who-leads: only the founder may lead, and its seeds, and theirs in turn. A cluster is thus *established* once those
 * have all been reached, or at once if its founder joins nobody. A later member that names two clusters cannot merge
 * them. The members that may lead list their seeds in their node records.
 *
 * Two nodes that know each other and name different clusters must agree on who has moved. So the leader takes a
 * *generation* above that of the cluster that it leaves, and the higher one wins. The cluster id breaks a tie, as when
 * two halves of a ring move towards each other.
 *
 * Limitation: a cluster with spaces cannot move.
 */
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { decodeValue, encodeValue } from '../../../crdts/types/register.ts';
import { GENERATION_MAX } from '../protocol/messages.ts';
import { isCurrent } from './membership.ts';
import { SEEDS_MAX } from './node-record.ts';
import type { NodeTable } from './node-table.ts';

const LINEAGE_KEY = 'h\0\0L';

type Saved = [generation: number, source: string | null, seeds: [address: string, node: string | null][]];

export class Lineage {
  readonly #store: OrderedStore;
  readonly #nodes: NodeTable;
  #generation = 0;
  /** The peer from which this node took its cluster id. Its node record may not have arrived. */
  #source: string | null = null;
  /** The node that has answered at each seed, if any. */
  #seeds = new Map<string, string | null>();
  #isChanged = false;

  constructor(store: OrderedStore, nodes: NodeTable) {
    this.#store = store;
    this.#nodes = nodes;
    try {
      const saved = store.get(LINEAGE_KEY);
      if (saved === undefined) return;
      const [generation, source, seeds] = decodeValue(saved) as Saved;
      this.#seeds = new Map(seeds);
      this.#source = source;
      if (Number.isInteger(generation)) this.raise(generation);
      this.#isChanged = false;
    } catch {
      // The value is corrupt. The node then leads nowhere, and learns the generation from its next peer.
    }
  }

  /** Writes any changes to the store. */
  save(): void {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    this.#store.put(LINEAGE_KEY, encodeValue([this.#generation, this.#source, [...this.#seeds]] satisfies Saved));
  }

  // ---------------------------------------------------------------- following

  get generation(): number {
    return this.#generation;
  }

  /** Ignores a generation that is not higher. */
  raise(generation: number): void {
    if (generation <= this.#generation) return;
    this.#generation = Math.min(generation, GENERATION_MAX);
    this.#isChanged = true;
  }

  adoptedFrom(node: string): void {
    this.#source = node;
    this.#isChanged = true;
  }

  /** Whether this node follows `node` when that one moves. */
  follows(node: string): boolean {
    const entry = this.#nodes.get(node)?.entry;
    return entry?.role === 'member' ? isCurrent(entry) : node === this.#source;
  }

  // ---------------------------------------------------------------- leading

  addSeed(address: string): void {
    if (this.#seeds.has(address) || this.#seeds.size >= SEEDS_MAX) return;
    this.#seeds.set(address, null);
    this.#isChanged = true;
  }

  /** True for a seed until the record of the node that answers there has arrived. */
  awaits(address: string): boolean {
    const node = this.#seeds.get(address);
    return node !== undefined && (node === null || !this.#nodes.has(node));
  }

  answered(address: string, node: string): void {
    if (!this.awaits(address) || this.#seeds.get(address) === node) return;
    this.#seeds.set(address, node);
    this.#isChanged = true;
  }

  /** The ids of the seeds that have been reached. */
  get reachedSeeds(): string[] {
    return [...new Set(this.#seeds.values())].filter((node) => node !== null).filter((node) => this.#nodes.has(node));
  }

  /** Whether `node` may lead the cluster of `founder`, whose id is also that of the cluster. */
  mayLead(node: string, founder: string): boolean {
    const leaders = new Set([founder]);
    for (const leader of leaders) for (const seed of this.#nodes.get(leader)?.seeds ?? []) leaders.add(seed);
    return leaders.has(node);
  }
}
