/**
 * Who a leaf writes as. Its *seat* is a node id with an actor. When a run of it ends, it leaves its seat with its member, and the next one
 * goes on from there. Without this each visit to a web page would be one more actor in every clock, and one more chain in each
 * counter that it adds to, for ever.
 *
 *     it ends      → `seat-left`: nobody writes as this one any more
 *     it connects  ← `seat`: you may go on as this one, once you have all that I have
 *     it writes    → `seat`: that is who I am from now on
 *
 * A store that is kept goes on under its own node id. One in memory ends with its process: it leaves its seat for good, and takes any that
 * was left so.
 *
 * ⚑ whole-seat: nothing is written under a seat before my clock contains all that the member's did when it gave it. So whoever writes under an
 *   actor has seen all that was ever seen under it, as if one replica had written throughout. The marks of counters rest on that.
 *
 * Always true: one replica at a time writes under an actor. Who writes earlier than that begins a new one, as after a crash.
 *
 * The other side is writer-ids.ts.
 */
import { hex, unhex } from '../protocol/terms.ts';
import { fromByteString, toByteString } from '../../crdts/bytes.ts';
import { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import type { WriterId } from '../cluster/identity.ts';
import type { Prefixes } from '../cluster/prefixes.ts';
import type { WriterId as SeatMessage } from '../protocol/messages.ts';
import type { Core } from '../sync/core.ts';
import type { Link } from '../sync/link.ts';

export interface OwnWriterIdParts {
  readonly core: Core;
  /** The store ends with this process. */
  readonly isEphemeral: boolean;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
}

interface Given extends WriterId {
  readonly link: Link;
  /** What was held here then, and how often the clock had fallen back. */
  readonly interests: Prefixes;
  readonly fallCount: number;
  /** What the member had then, and I lacked; null: its clock is not known yet. */
  readonly lacking: Clock | null;
}

export class OwnWriterId {
  readonly #parts: OwnWriterIdParts;
  readonly #core: Core;
  /** Not written under yet. */
  #given: Given | null = null;

  constructor(parts: OwnWriterIdParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** Asks for the seat that it has left on this link. On a new one it is given without. */
  ask(link: Link): void {
    const { engine, identity } = this.#core;
    if (link.isReady && engine.actor === null && this.#given === null && identity.isKnown)
      this.#say(link, { node: identity.node, actor: '' as Actor });
  }

  /** A member has one. It says so with its hello, so that who waits until he is in sync has it by then. */
  given(link: Link, { node, actor }: SeatMessage): void {
    const lacking = link.state === 'ready' ? link.peer.ahead.clone() : null;
    const { interests } = this.#core.identity;
    const { fallCount } = this.#core.engine;
    this.#given = { node: hex(node), actor: toByteString(actor) as Actor, link, interests, fallCount, lacking };
  }

  /** All that the member had when a round of it began is here; or all, as the two are compared. */
  caughtUp(link: Link): void {
    if (this.#given?.link !== link) return;
    // What was given before the two were compared came before any round.
    if (this.#given.lacking === null) this.#given = { ...this.#given, lacking: new Clock() };
    // Somebody has written meanwhile: others may have use for it.
    if (this.#core.engine.actor !== null && link.isReady) this.#returnGiven();
  }

  /** For the first write: from now on this replica is that one. null: it needs a new actor. */
  take(): WriterId | null {
    const given = this.#given;
    if (given === null) return null;
    // ⚑ whole-seat
    const isWhole = given.lacking !== null && this.#core.engine.clock.contains(given.lacking);
    if (!isWhole || !this.#fits(given)) {
      this.#returnGiven();
      return null;
    }
    this.#given = null;
    const { identity, links } = this.#core;
    for (const link of [...links.values()]) {
      if (link === given.link) this.#say(link, given);
      else if (given.node !== identity.node) this.#parts.hangUp(link, 'Renamed', 'this leaf goes on under another id');
    }
    return given;
  }

  #fits({ node, actor, interests, fallCount }: Given): boolean {
    const { engine, identity } = this.#core;
    // ⚑ whole-seat: of other keys not all has been seen, or what was written there cannot be told any more.
    if (interests !== identity.interests || fallCount !== engine.fallCount) return false;
    if (!identity.isKnown) return this.#parts.isEphemeral;
    const last = identity.nodes().get(identity.node)?.runs.at(-1);
    return node === identity.node && last?.actor === actor && last.ended === 0 && identity.isOwn(actor);
  }

  /**
   * Leaves its seat while its user is away. Whose store ends with the process keeps it until then, since another would take it; and a
   * member keeps none of which it lacks something.
   */
  leave(): void {
    const isWhole = [...this.#core.links.values()].some((link) => link.isReady && link.peer.behind.isEmpty);
    if (isWhole && !this.#parts.isEphemeral) this.end();
  }

  /** Leaves its seat, used or not: what is written from now on needs another, or a new actor. */
  end(): void {
    const { engine, identity, links } = this.#core;
    this.#returnGiven();
    const link = [...links.values()].find((each) => each.isReady);
    if (engine.actor === null || link === undefined) return;
    this.#return({ node: identity.node, actor: engine.actor }, link);
    engine.end();
  }

  #say(link: Link, { node, actor }: WriterId): void {
    const { shard } = this.#core.engine;
    link.say({ type: 'seat', shard, node: unhex(node), actor: fromByteString(actor) }, this.#core.batch());
  }

  #returnGiven(): void {
    const given = this.#given;
    this.#given = null;
    if (given !== null) this.#return(given, given.link);
  }

  #return({ node, actor }: WriterId, link: Link): void {
    if (!link.isReady) return;
    const { shard } = this.#core.engine;
    const writerId = { node: unhex(node), actor: fromByteString(actor), isFree: this.#parts.isEphemeral };
    link.sayUnadvertised(shard, this.#core.batch());
    link.say({ type: 'seat-left', shard, ...writerId }, this.#core.batch());
  }
}
