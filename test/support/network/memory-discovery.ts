/** An in-process LAN, for tests and for experiments without a network. Announcements are delivered asynchronously. */
import type {
  Announcement,
  Discovery,
  DiscoveryOptions,
  DiscoveryStatus,
  Sighting,
} from '../../../src/platform/discovery/contract.ts';
import { Sightings } from '../../../src/platform/discovery/sightings.ts';

export interface MemoryLan {
  /** Opens discovery for a node with the address `host`. */
  open(host: string, options: DiscoveryOptions): Discovery;
}

/** Creates an empty LAN. */
export function memoryLan(): MemoryLan {
  const nodes = new Set<MemoryDiscovery>();
  return {
    open(host, options) {
      const node = new MemoryDiscovery(host, options, nodes);
      nodes.add(node);
      for (const other of nodes) other.tell(node);
      return node;
    },
  };
}

class MemoryDiscovery implements Discovery {
  readonly #host: string;
  readonly #options: DiscoveryOptions;
  readonly #lan: Set<MemoryDiscovery>;
  readonly #sightings = new Sightings();
  #announcement: Announcement | null = null;
  #isStopped = false;
  #refused = 0;

  constructor(host: string, options: DiscoveryOptions, lan: Set<MemoryDiscovery>) {
    this.#host = host;
    this.#options = options;
    this.#lan = lan;
  }

  get status(): DiscoveryStatus {
    return {
      state: this.#isStopped ? 'stopped' : 'listening',
      warning: null,
      interfaces: [this.#host],
      sightings: Array.from(this.#sightings, (sighting) => ({ ...sighting, isOurs: sighting.tag === this.#tag })),
      refused: this.#refused,
    };
  }

  get #tag(): string | null {
    return this.#announcement?.tag ?? this.#options.tag;
  }

  announce(announcement: Announcement | null): void {
    if (this.#isStopped) return;
    const before = this.#announcement;
    this.#announcement = announcement;
    if (before !== null && before.node !== announcement?.node) this.#goodbye(before.node);
    for (const other of this.#lan) this.tell(other);
  }

  search(): void {
    if (!this.#isStopped) for (const other of this.#lan) other.tell(this);
  }

  /** Sends this node's announcement to another node. */
  tell(other: MemoryDiscovery): void {
    const { node, name, tag, version, port, isTls = false } = this.#announcement ?? {};
    if (other === this || node === undefined || name === undefined || tag === undefined || version === undefined)
      return;
    const urls = [`${isTls ? 'https' : 'http'}://${this.#host}:${port}`];
    setImmediate(() => other.#hear({ node, name, tag, version, urls }));
  }

  #hear(sighting: Sighting): void {
    if (this.#isStopped) return;
    const tag = this.#tag;
    const decision = this.#sightings.record(sighting, tag, performance.now());
    if (decision === 'refuse') this.#refused++;
    if (decision === 'report') this.#options.events.seen(sighting, sighting.tag === tag);
  }

  #goodbye(node: string): void {
    for (const other of this.#lan) {
      if (other !== this) setImmediate(() => other.#forget(node));
    }
  }

  #forget(node: string): void {
    if (!this.#isStopped && this.#sightings.goodbye(node)) this.#options.events.gone(node);
  }

  async stop(): Promise<void> {
    if (this.#isStopped) return;
    if (this.#announcement !== null) this.#goodbye(this.#announcement.node);
    this.#isStopped = true;
    this.#lan.delete(this);
  }
}
