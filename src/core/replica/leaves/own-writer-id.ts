/**
 * The leaf's side of reusable writer ids. A writer id (`seat` in the protocol) is a node id together with an actor.
 *
 * When a leaf stops running, it hands its writer id back to the member that it is connected to. On its next run it gets
 * the id again and continues with it. Otherwise every visit to a web page would create an actor, which would stay
 * permanently in every clock and in each counter that the page increments.
 *
 *     the run ends       → `seat-left`: this writer id is not in use any more
 *     the leaf connects  ← `seat`: the leaf may use this id once it has everything that the member has
 *     the leaf writes    → `seat`: the leaf uses this id from here on
 *
 * A leaf with a persistent store keeps its own node id. An in-memory store has no next run, so it releases its writer
 * id for other leaves to use, and accepts any id that was released this way.
 *
 * ⚑ whole-seat: a leaf uses an offered id only after it has everything that the member had when making the offer. It
 * has then seen everything that earlier users of the actor saw, as if one replica had written throughout. Counters
 * depend on this: a leaf that had missed a reset could bring back the sum from before the reset.
 *
 * Invariant: no two replicas write under the same actor at the same time. If a leaf needs to write before it has caught
 * up with the member, it takes a new actor, as it would after a crash.
 *
 * writer-ids.ts is the member's side.
 */
import { hex, unhex } from '../../protocol/terms.ts';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { WriterId } from '../../cluster/identity.ts';
import type { Prefixes } from '../../cluster/prefixes.ts';
import type { WriterId as SeatMessage } from '../../protocol/messages.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';

export interface OwnWriterIdParts {
  readonly core: Core;
  /** Whether the store is lost when this process ends. */
  readonly isEphemeral: boolean;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
}

interface OfferedId extends WriterId {
  readonly link: Link;
  /** The prefixes held at the time of the offer, and how often the clock had fallen back. */
  readonly interests: Prefixes;
  readonly fallCount: number;
  /** What the member had and this leaf lacked at that time. Null while the member's clock is unknown. */
  readonly lacking: Clock | null;
}

export class OwnWriterId {
  readonly #parts: OwnWriterIdParts;
  readonly #core: Core;
  /** The writer id that was offered and is not used yet. */
  #offered: OfferedId | null = null;

  constructor(parts: OwnWriterIdParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** Asks for the writer id that this leaf returned on this link. On a new link, the member offers it unasked. */
  ask(link: Link): void {
    const { engine, identity } = this.#core;
    // In the protocol, a `seat` with an empty actor is a request for a writer id.
    if (link.isReady && engine.actor === null && this.#offered === null && identity.isKnown)
      this.#send(link, { node: identity.node, actor: '' as Actor });
  }

  /** Handles a member's offer. It follows the hello, so a caller that waits for sync has the id before it writes. */
  onOffer(link: Link, { node, actor }: SeatMessage): void {
    const lacking = link.state === 'ready' ? link.peer.ahead.clone() : null;
    const { interests } = this.#core.identity;
    const { fallCount } = this.#core.engine;
    this.#offered = { node: hex(node), actor: toByteString(actor) as Actor, link, interests, fallCount, lacking };
  }

  /** Call when a round of the member completes, or the clock comparison shows that nothing is missing. */
  caughtUp(link: Link): void {
    if (this.#offered?.link !== link) return;
    // An offer made before the clock comparison precedes every round, so nothing is lacking.
    if (this.#offered.lacking === null) this.#offered = { ...this.#offered, lacking: new Clock() };
    // This leaf has taken a new actor meanwhile, so return the id for other leaves to use.
    if (this.#core.engine.actor !== null && link.isReady) this.#returnOffered();
  }

  /** Adopts the offered writer id for the first write. Returns null if the leaf needs a new actor instead. */
  take(): WriterId | null {
    const offered = this.#offered;
    if (offered === null) return null;
    // ⚑ whole-seat
    const isWhole = offered.lacking !== null && this.#core.engine.clock.contains(offered.lacking);
    if (!isWhole || !this.#fits(offered)) {
      this.#returnOffered();
      return null;
    }
    this.#offered = null;
    const { identity, links } = this.#core;
    for (const link of [...links.values()]) {
      if (link === offered.link) this.#send(link, offered);
      else if (offered.node !== identity.node) this.#parts.hangUp(link, 'Renamed', 'This leaf has a new id.');
    }
    return offered;
  }

  #fits({ node, actor, interests, fallCount }: OfferedId): boolean {
    const { engine, identity } = this.#core;
    // ⚑ whole-seat: if the prefixes changed, the leaf has not seen all of the new ones, or cannot send writes to the
    // old.
    if (interests !== identity.interests || fallCount !== engine.fallCount) return false;
    if (!identity.isKnown) return this.#parts.isEphemeral;
    const last = identity.nodes().get(identity.node)?.runs.at(-1);
    return node === identity.node && last?.actor === actor && last.ended === 0 && identity.isOwn(actor);
  }

  /**
   * Returns the writer id while the user is away. An ephemeral store keeps it, because another leaf could take it. So
   * does a leaf that has not sent everything, because the member would discard the id.
   */
  leave(): void {
    const isWhole = [...this.#core.links.values()].some((link) => link.isReady && link.peer.behind.isEmpty);
    if (isWhole && !this.#parts.isEphemeral) this.end();
  }

  /** Returns the writer id, used or not. A later write needs another one or a new actor. */
  end(): void {
    const { engine, identity, links } = this.#core;
    this.#returnOffered();
    const link = [...links.values()].find((each) => each.isReady);
    if (engine.actor === null || link === undefined) return;
    this.#return({ node: identity.node, actor: engine.actor }, link);
    engine.end();
  }

  #send(link: Link, { node, actor }: WriterId): void {
    link.send({ type: 'seat', node: unhex(node), actor: fromByteString(actor) }, this.#core.batch());
  }

  #returnOffered(): void {
    const offered = this.#offered;
    this.#offered = null;
    if (offered !== null) this.#return(offered, offered.link);
  }

  #return({ node, actor }: WriterId, link: Link): void {
    if (!link.isReady) return;
    const writerId = { node: unhex(node), actor: fromByteString(actor), isFree: this.#parts.isEphemeral };
    link.advertise(this.#core.batch());
    link.send({ type: 'seat-left', ...writerId }, this.#core.batch());
  }
}
