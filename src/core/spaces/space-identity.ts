/**
 * The identity of a replica in a space. Membership belongs to the default space, so a node record here only says which
 * actors a node has used. It has no addresses, its status is always `up`, and only a write creates it.
 *
 * A member's copy has the member's id and cluster. A leaf has its own store, and so keeps its own.
 */
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { type ClusterClaim, Identity, type IdentityOptions } from '../cluster/identity.ts';
import type { MemberEntry } from '../cluster/membership.ts';
import type { SpaceHost } from './space-holders.ts';

export class LeafIdentity extends Identity {
  /** A space may have no other node record, so having met a cluster is what binds the leaf to it. */
  override get isLone(): boolean {
    return this.cluster === null;
  }

  override markRemoved(): void {}
}

export class CopyIdentity extends Identity {
  readonly #engine: Engine;
  readonly #host: SpaceHost;
  readonly #founding: string | undefined;

  /** Continues `actor` without an event, if this copy knows it as the member's. */
  constructor(engine: Engine, options: IdentityOptions, host: SpaceHost, actor: Actor | null) {
    super(engine, { ...options, cluster: undefined, isNameGiven: false });
    this.#engine = engine;
    this.#host = host;
    this.#founding = options.founding;
    super.intend({ status: 'up', addresses: [] });
    this.followHost();
    if (actor !== null && this.nodeOf(actor) === this.node) engine.resumeActor(actor);
  }

  /** Adopts the member's id. An actor belongs to one id, so a change ends it. */
  followHost(): void {
    const node = this.#host.node();
    if (node === null || node === this.node) return;
    this.#engine.end();
    this.rename(node);
  }

  /** A member that has met no peer has no cluster yet. This is then the id of the cluster that it will bootstrap. */
  override get cluster(): string {
    return this.#host.cluster() ?? this.#founding ?? this.node;
  }

  override get isLone(): boolean {
    return false;
  }

  override introduce(): ClusterClaim {
    return { cluster: this.cluster, isLone: false, generation: 0 };
  }

  /** A leaf that has this node's id as its cluster met it before it joined another one. That leaf follows it. */
  override agreeOnCluster({ cluster }: ClusterClaim): 'agreed' | 'other' {
    return cluster === null || cluster === this.cluster || cluster === this.node ? 'agreed' : 'other';
  }

  override get self(): MemberEntry {
    return { ...super.self, status: 'up' };
  }

  override get sharedFingerprintVersion(): 1 | 2 {
    return this.#host.sharedFingerprintVersion?.() ?? 2;
  }

  override get isRemoved(): boolean {
    return false;
  }

  override get isReturning(): boolean {
    return false;
  }

  override get needsRefutation(): boolean {
    return false;
  }

  override intend(): boolean {
    return false;
  }

  override markRemoved(): void {}
}
