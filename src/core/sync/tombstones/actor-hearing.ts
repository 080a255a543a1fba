/**
 * A member's part of reset-tombstones.ts, which has the rules: it tracks which actors have been *heard* for each reset
 * tombstone, and exchanges that with other members. A leaf hears no actors, so a page does not load this file.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { gapsIn } from '../../../../crdts/causality/clock.ts';
import { type Actor, type Dot, formatDot } from '../../../../crdts/causality/dot.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { type Chain, readMark } from '../../../../crdts/types/counter.ts';
import { type Run, runOf } from '../../cluster/node-record.ts';
import type { Core, Now } from '../core.ts';
import type { Link } from '../link.ts';
import type { Claim, Evidence, Hearing, MarkWait, MayWrite, ResetTombstones, Waiting } from './reset-tombstones.ts';

/** Reset tombstones tracked at a time. The others wait until there is room. */
const MARKS_MAX = 1_000;
/** A reset tombstone of this size lists about a hundred chains. */
const LARGE_MARK_BYTES = 1_024;

/** What has been heard about a reset tombstone. */
interface Heard {
  /** The actors heard, including those that the tombstone does not name. */
  readonly actors: ReadonlySet<Actor>;
  /** Nodes with a known clock that contains the tombstone and that the local clock contains. */
  readonly nodes: ReadonlySet<string>;
}

const NOTHING_HEARD: Heard = { actors: new Set(), nodes: new Set() };

type Claims = Pick<ResetTombstones, 'claim' | 'settle'>;

export class ActorHearing implements Hearing {
  readonly #core: Core;
  readonly #claims: Claims;
  readonly #waiting = new Map<string, Waiting>();
  /** The chain for which each large reset tombstone was last kept. At most `MARKS_MAX`. */
  readonly #keptFor = new Map<string, Chain>();
  /** The nodes whose actors the tracked reset tombstones name. Other leaves need not be heard. */
  readonly #named = new Set<string | null>();
  /** Newly heard actors per reset tombstone, not yet reported to other members. */
  readonly #unreported = new Map<string, { mark: Dot; actors: Set<Actor> }>();

  constructor(core: Core, claims: Claims) {
    this.#core = core;
    this.#claims = claims;
  }

  /** Forgets what was heard. */
  forget(): void {
    this.#waiting.clear();
    this.#unreported.clear();
  }

  // ---------------------------------------------------------------- reasons to keep a reset tombstone

  /** Yields `waitsOf` all chains. A large tombstone is usually kept for the same chain as last time, so that comes first. */
  *resume(mark: Entry, waitsOf: (chains: readonly Chain[]) => Generator<MarkWait>): Generator<MarkWait> {
    if (mark.body.length < LARGE_MARK_BYTES) return yield* waitsOf(readMark(mark.body));
    const key = formatDot(mark.actor, mark.n);
    const last = this.#keptFor.get(key);
    if (last !== undefined) yield* waitsOf([last]);
    const chains = readMark(mark.body);
    for (const wait of waitsOf(chains)) {
      if (this.#keptFor.size >= MARKS_MAX) this.#keptFor.clear();
      this.#keptFor.set(
        key,
        chains.find(({ actor }) => 'actor' in wait && actor === wait.actor) ?? (chains[0] as Chain),
      );
      yield wait;
    }
  }

  /** Yields what is missing before the actors of these chains count as heard. */
  *waits(mark: Entry, chains: readonly Chain[], evidence: Evidence): Generator<MarkWait> {
    const heard = evidence === 'heard' ? this.#waitingFor(mark) : this.#heardOf(mark);
    if (heard === null) return yield { for: 'turn' };
    if (evidence === 'heard') for (const { actor } of chains) this.#named.add(this.#core.identity.nodeOf(actor));
    for (const { actor } of chains) yield* this.#unheard(mark, actor, heard);
  }

  #heardOf({ actor, n }: Dot): Heard | null {
    return this.#waiting.get(formatDot(actor, n)) ?? (this.#waiting.size < MARKS_MAX ? NOTHING_HEARD : null);
  }

  /** Stops tracking a tombstone that was dropped. */
  dropped({ actor: by, n, body }: Entry, evidence: Evidence): void {
    const key = formatDot(by, n);
    const heard = this.#waiting.get(key)?.actors;
    if (evidence !== 'confirmed' && heard !== undefined)
      for (const { actor } of readMark(body))
        if (actor !== this.#core.engine.actor && !heard.has(actor))
          this.#core.count('ghost: ended actor heard of all members');
    this.#waiting.delete(key);
  }

  #waitingFor({ actor, n }: Dot): Waiting | null {
    const key = formatDot(actor, n);
    let waiting = this.#waiting.get(key);
    if (waiting === undefined) {
      if (this.#waiting.size >= MARKS_MAX) return null;
      waiting = { actor, n, actors: new Set(), nodes: new Set() };
      this.#waiting.set(key, waiting);
    }
    return waiting;
  }

  /** Yields what is missing before the actor counts as heard. Yields nothing if it was heard. */
  *#unheard(mark: Dot, actor: Actor, { actors, nodes }: Heard): Generator<MarkWait> {
    const { engine, holders, identity, space } = this.#core;
    if (actor === engine.actor) return;
    const node = identity.nodeOf(actor);
    // ⚑ guest-heard: a member's copy of a space may have been erased, so its own word is not enough.
    const isOfCopy = space !== undefined && identity.nodes().get(node ?? '')?.entry.role !== 'leaf';
    if (actors.has(actor) && !isOfCopy) return;
    const isStable = this.#core.isStable(mark);
    // Running or ended, that actor has written nothing concurrent that is not here.
    if (isStable && !isOfCopy && holders.listed().has(node ?? '')) return;
    let reason: MayWrite | null = 'unknown';
    if (node !== null)
      reason = isOfCopy ? (space.isHeard(actor, node, nodes) ? null : 'runs') : this.#whyNotEnded(actor, node);
    if (reason !== null) return yield { for: 'actor', actor, node, reason };
    // A node that knows no other node may have been restored from a backup taken before it met any.
    if (identity.nodes().countUpToTwo < 2 && holders.isBehind())
      return yield { for: 'actor', actor, node, reason: 'unknown' };
    for (const member of isStable ? [] : holders.listed())
      if (member !== identity.node && !nodes.has(member)) yield { for: 'clock', actor, node: member };
    if (node !== null && !this.#hasUploaded(actor, nodes)) yield { for: 'leaf', actor, node };
  }

  /**
   * ⚑ ended-heard: a leaf may be the only holder of what it wrote before a restart. The local clock must contain the
   * leaf's clock, or all of the actor's events up to its recorded end.
   */
  #hasUploaded(actor: Actor, nodes: ReadonlySet<string>): boolean {
    const { identity, engine } = this.#core;
    const record = identity.nodes().get(identity.nodeOf(actor) ?? '');
    if (record?.entry.role !== 'leaf' || nodes.has(record.entry.node)) return true;
    const ended = runOf(record, actor)?.ended ?? 0;
    return ended !== 0 && gapsIn(engine.clock, actor, 1, ended).length === 0;
  }

  /** Returns null if the actor has ended: its node began another run, or is connected and uses another actor. */
  #whyNotEnded(actor: Actor, node: string): MayWrite | null {
    const { identity, engine } = this.#core;
    if (node === identity.node) return actor !== engine.actor ? null : 'runs';
    const record = identity.nodes().get(node);
    if (record?.entry.status === 'removed') return this.#isRemovalHeard(node, actor) ? null : 'removed';
    for (const link of this.#core.links.values())
      if (link.isReady && link.info?.node === node) return link.actor !== actor ? null : 'runs';
    if (record?.entry.status === 'left') return this.#hasAll(actor, record.runs) ? null : 'left';
    return record !== undefined && (runOf(record, actor)?.ended ?? 0) !== 0 ? null : 'runs';
  }

  /**
   * ⚑ ended-heard: a member that has not seen a removal may still accept events from the removed node. Every member
   * must therefore have seen it, and all events of the actor that they advertised must be here.
   */
  #isRemovalHeard(node: string, actor: Actor): boolean {
    const { holders, identity } = this.#core;
    const removals = identity.removalsOf(node);
    if (removals.some((removal) => this.#core.isStable(removal))) return true;
    for (const member of holders.listed()) {
      if (member === identity.node) continue;
      const clock = this.#core.clockOf(member);
      if (clock === undefined || clock.ahead.max(actor) !== 0) return false;
      if (!removals.some(({ actor: by, n }) => clock.has(by, n))) return false;
    }
    return true;
  }

  /**
   * ⚑ ended-heard: a node that left sent all its events to some members only. Its last event may arrive before earlier
   * ones.
   */
  #hasAll(actor: Actor, runs: readonly Run[]): boolean {
    const { clock } = this.#core.engine;
    const ended = runs.find((run) => run.actor === actor)?.ended ?? 0;
    return gapsIn(clock, actor, 1, Math.max(ended, clock.max(actor))).length === 0;
  }

  // ---------------------------------------------------------------- hearing actors

  /** Checks which peers' clocks contain which reset tombstones. */
  listen(hasClaims: boolean): void {
    if (this.#waiting.size >= MARKS_MAX) this.#forgetReplaced();
    if (this.#waiting.size === 0) this.#named.clear();
    if (this.#waiting.size > 0 || hasClaims) this.#processClaims();
  }

  /** Stops tracking the reset tombstones that a later reset has replaced. */
  #forgetReplaced(): void {
    for (const [key, { actor, n }] of this.#waiting)
      if (this.#core.engine.pathOf(actor, n) === null) this.#waiting.delete(key);
  }

  /** Files a claim for each link whose clock contains tracked reset tombstones, and applies the claims that are due. */
  #processClaims(): void {
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info === null) continue;
      this.#claims.settle(link);
      const { node } = link.info;
      // The clock of a parked link is out of date while it is owed.
      if (link.parking !== null && (link.mayHaveChanges || !this.#named.has(node))) continue;
      const { actor } = link;
      const marks = [...this.#waiting.values()].filter(
        (mark) =>
          link.peer.has(mark.actor, mark.n) && !(mark.nodes.has(node) && (actor === null || mark.actors.has(actor))),
      );
      if (marks.length === 0) continue;
      const { known } = this.#claims.claim(link);
      for (const mark of marks) addActors(known, mark, actor === null ? [] : [actor]);
      this.#claims.settle(link);
    }
  }

  #heard(mark: Waiting, actor: Actor): void {
    if (mark.actors.has(actor)) return;
    mark.actors.add(actor);
    const key = formatDot(mark.actor, mark.n);
    const unreported = this.#unreported.get(key) ?? { mark, actors: new Set() };
    unreported.actors.add(actor);
    this.#unreported.set(key, unreported);
  }

  /** Takes in a claim of `node` that is due. */
  noteHeard({ known, passedOn }: Claim, node: string): void {
    for (const [mark, actors] of known) {
      mark.nodes.add(node);
      for (const actor of actors) this.#heard(mark, actor);
    }
    for (const [mark, actors] of passedOn) for (const actor of actors) this.#heard(mark, actor);
    if (passedOn.size > 0) this.#core.count('ghost: passed on as heard');
  }

  /**
   * Reports newly heard actors to members that cannot hear them directly: across a partial partition, or for a leaf
   * attached here. Neighbours pass them on.
   */
  reportHeard(now: Now): void {
    if (this.#unreported.size === 0) return;
    const writer = new Writer();
    for (const { mark, actors } of this.#unreported.values()) {
      writer.byteString(mark.actor);
      writer.varint(mark.n);
      writer.varint(actors.size);
      for (const actor of actors) writer.byteString(actor);
    }
    this.#unreported.clear();
    const heard = writer.finish();
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info?.role !== 'member' || !link.isEitherWatching) continue;
      link.send({ type: 'heard', told: link.takeUnadvertised(now.monoMs), heard }, this.#core.batch());
    }
  }

  /**
   * Handles a peer's report of the actors heard per reset tombstone.
   * ⚑ claim: it counts once the local clock contains the peer's clock at that time.
   */
  onHeard(link: Link, heard: Uint8Array): void {
    const reader = new Reader(heard);
    const pairs: { mark: Waiting; actors: Actor[] }[] = [];
    while (!reader.done) {
      const dot: Dot = { actor: reader.byteString(8) as Actor, n: reader.varint() };
      const actors = Array.from(
        { length: Math.min(reader.varint(), reader.left) },
        () => reader.byteString(8) as Actor,
      );
      const mark = this.#core.engine.pathOf(dot.actor, dot.n) === null ? null : this.#waitingFor(dot);
      if (mark !== null) pairs.push({ mark, actors });
    }
    if (pairs.length === 0) return;
    const { passedOn } = this.#claims.claim(link);
    for (const { mark, actors } of pairs) addActors(passedOn, mark, actors);
    this.#claims.settle(link);
  }
}

function addActors(claimed: Map<Waiting, Set<Actor>>, mark: Waiting, actors: readonly Actor[]): void {
  const known = claimed.get(mark) ?? new Set();
  for (const actor of actors) known.add(actor);
  claimed.set(mark, known);
}
