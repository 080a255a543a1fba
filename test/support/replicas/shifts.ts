/** Members on a wire (wire.ts) that are switched on and off. Those that are on are all connected. */
import type { ReplicaOptions } from '../../../src/core/replica/contract.ts';
import { type WireNode, World } from './wire.ts';

export const HOUR_MS = 3_600_000;

export class Shifts {
  readonly world = new World();
  readonly #members = new Map<string, WireNode>();
  readonly #options: Partial<ReplicaOptions>;

  /** The members have met, and are on. */
  constructor(names: string, options: Partial<ReplicaOptions> = {}) {
    this.#options = options;
    this.start(names);
    this.world.run(6_000);
  }

  /** The latest run of the member with this one-letter name. */
  at(name: string): WireNode {
    return this.#members.get(name)!;
  }

  start(names: string): void {
    for (const name of names) {
      const before = this.#members.get(name);
      const node = this.world.node(name, { ...this.#options, ...(before && { store: before.store }) });
      this.#members.set(name, node);
      for (const other of this.world.nodes) if (other !== node) this.world.connect(node, other);
    }
    this.world.settle();
  }

  stop(names: string): void {
    for (const name of names) {
      this.world.settle();
      this.at(name).replica.close(this.world.now());
      this.crash(name);
    }
  }

  crash(name: string): void {
    const node = this.at(name);
    this.world.settle();
    for (const link of [...node.links.keys()]) this.world.cut(link);
    this.world.nodes.splice(this.world.nodes.indexOf(node), 1);
  }

  /** Stops the members that are on, and starts these an hour later. They then run for `ms`. */
  next(names: string, ms = 30_000): void {
    this.stop(this.world.nodes.map(({ name }) => name).join(''));
    this.world.monoMs += HOUR_MS;
    this.start(names);
    this.world.run(ms);
  }
}
