/**
 * Decides when the tombstone of a counter reset (a *reset tombstone*, `mark` in the code) may be dropped.
 *
 * A counter stores one running total per actor, called a *chain* (crdts/types/counter.ts). A reset tombstone names the
 * chains that the reset saw, and how much to subtract from each. If a named chain grew concurrently and arrived after
 * the tombstone was dropped, its whole total would count again. So a reset tombstone must meet more conditions than
 * other tombstones (tombstones.ts):
 *
 * ⚑ mark-heard: every actor that it names has been *heard*. An actor is heard when its replica has reported a clock
 * that contains the tombstone, and the local clock contains that whole clock. Having seen the reset, the actor will not
 * extend a named chain, and all its earlier additions are here.
 * ⚑ ended-heard: an actor whose process run has *ended* cannot report. It counts as heard once every member has
 * reported such a clock. It is not enough that the actor's node has recorded its last event: that node may have been
 * restored from a backup, and other members may have later events. If the actor belonged to a leaf, this replica must
 * also have everything that the leaf has, because the leaf may have events that no member has yet.
 * ⚑ mark-chain: the record holds no dot of a named chain.
 *
 * Members also learn from each other. A member reports which actors it has heard, and, when asked, which reset
 * tombstones it has dropped, which implies that it has heard all their actors. Such a report is a *claim*. It takes
 * effect here once the local clock contains the clock that the reporter had at the time. A leaf hears no actors. It
 * drops a reset tombstone only on a member's claim to have dropped it.
 */
import { Reader, Writer } from '../../../crdts/bytes.ts';
import { Clock, gapsIn } from '../../../crdts/clock.ts';
import { type Actor, type Dot, formatDot } from '../../../crdts/dot.ts';
import { type Entry, ofKind, type Row } from '../../../crdts/record.ts';
import { type Chain, chainBegin, readMark } from '../../../crdts/types/counter.ts';
import { type Run, runOf } from '../cluster/node-record.ts';
import type { Core, Now } from './core.ts';
import type { Link } from './link.ts';
import { encodeClock } from './wire-clock.ts';

/** Reset tombstones tracked at a time. The others wait for a free slot. */
const MARKS_MAX = 1_000;
/** A reset tombstone of this size lists about a hundred chains. */
const LARGE_MARK_BYTES = 1_024;
/** About half a minute, at one sweep per second. */
const SWEEPS_BETWEEN_QUESTIONS = 32;

/** A reason to keep a reset tombstone, in addition to those for any tombstone. */
export type MarkWait =
  /** The record still holds a named chain, from which the tombstone's total is subtracted. */
  | { readonly for: 'chain'; readonly actor: Actor }
  /** A named actor may extend its chain, or has done so. `node` is null if the actor's node is unknown. */
  | { readonly for: 'actor'; readonly actor: Actor; readonly node: string | null; readonly reason: MayWrite }
  /**
   * The actor has ended, but this member has not advertised a clock that contains the tombstone and that the local
   * clock contains.
   */
  | { readonly for: 'clock'; readonly actor: Actor; readonly node: string }
  /** The actor has ended, but its leaf may have events of it that are not here. */
  | { readonly for: 'leaf'; readonly actor: Actor; readonly node: string }
  /** This node is a leaf, and a member must report the tombstone as stable. */
  | { readonly for: 'word' }
  /** `MARKS_MAX` other reset tombstones are already being tracked. */
  | { readonly for: 'turn' };

/** Why an actor is not known to have ended. */
export type MayWrite =
  /**
   * It may still be running, and its node has not advertised a clock that contains the tombstone and that the local
   * clock contains.
   */
  | 'runs'
  /** Its node was removed, but a member has not seen the removal or has advertised events that are not here. */
  | 'removed'
  /** Its node left, but some of its writes are not here. */
  | 'left'
  | 'unknown';

/** The evidence used to decide whether the actors of a reset tombstone were heard. */
export type Evidence =
  /** A member has dropped the tombstone and the local clock contains that member's clock, so all actors were heard. */
  | 'vouched'
  /** What this replica has heard. Starts tracking the tombstone if it is untracked and a slot is free. */
  | 'heard'
  /** Like 'heard', but does not start tracking. */
  | 'looked at';

/** What has been heard about a reset tombstone. */
interface Heard {
  /** The actors heard, including those that the tombstone does not name. */
  readonly actors: ReadonlySet<Actor>;
  /** Nodes with a known clock that contains the tombstone and that the local clock contains. */
  readonly nodes: ReadonlySet<string>;
}

/** A tracked reset tombstone and what has been heard about it. */
interface Waiting extends Dot {
  readonly actors: Set<Actor>;
  readonly nodes: Set<string>;
}

const NOTHING_HEARD: Heard = { actors: new Set(), nodes: new Set() };

/** Facts that were true on the peer at one moment. They apply here once the local clock contains `lacking`. */
interface Claim {
  readonly lacking: Clock;
  /** Reset tombstones that the peer's clock contains, with the actors that the peer writes under. */
  readonly known: Map<Waiting, Set<Actor>>;
  /** Reset tombstones with the actors that the peer has heard for them. */
  readonly passedOn: Map<Waiting, Set<Actor>>;
  /** Reset tombstones that the peer has dropped, by formatted dot. */
  readonly dropped: Map<string, Dot>;
}

export class ResetTombstones {
  readonly #core: Core;
  readonly #dropVouched: (marks: readonly Dot[]) => void;
  readonly #waiting = new Map<string, Waiting>();
  /** The chain for which each large reset tombstone was last kept. At most `MARKS_MAX`. */
  readonly #keptFor = new Map<string, Chain>();
  /** The names of a row's live chains: by actor for a large counter, otherwise all under null. */
  readonly #chains = new WeakMap<Row, Map<Actor | null, Set<string>>>();
  readonly #claims = new Map<Link, Claim[]>();
  /** Reset tombstones that each link was recently asked about. */
  readonly #asked = new Map<Link, Clock>();
  /** The nodes whose actors the tracked reset tombstones name. Other leaves need not be heard. */
  readonly #named = new Set<string | null>();
  #sweeps = 0;
  /** Newly heard actors per reset tombstone, not yet reported to other members. */
  readonly #unreported = new Map<string, { mark: Dot; actors: Set<Actor> }>();

  /**
   * `dropVouched` is called when a member has dropped tombstones and the local clock contains that member's clock.
   */
  constructor(core: Core, dropVouched: (marks: readonly Dot[]) => void) {
    this.#core = core;
    this.#dropVouched = dropVouched;
  }

  closed(link: Link): void {
    this.#claims.delete(link);
    this.#asked.delete(link);
  }

  /** Forgets what was heard. */
  forget(): void {
    this.#waiting.clear();
    this.#unreported.clear();
  }

  // ---------------------------------------------------------------- reasons to keep a reset tombstone

  /**
   * Yields the reasons to keep a reset tombstone that every member has. It may be dropped if there are none. The
   * generator is lazy, so tracking starts only when nothing else keeps the tombstone.
   */
  *waits(row: Row, mark: Entry, evidence: Evidence): Generator<MarkWait> {
    const key = formatDot(mark.actor, mark.n);
    // A large tombstone is usually kept for the same chain as last time, so the search resumes there.
    const isResumed = this.#core.role === 'member' && evidence === 'heard' && mark.body.length >= LARGE_MARK_BYTES;
    const last = isResumed ? this.#keptFor.get(key) : undefined;
    if (last !== undefined) yield* this.#waitsOf(row, mark, [last], evidence);
    const chains = readMark(mark.body);
    for (const wait of this.#waitsOf(row, mark, chains, evidence)) {
      if (isResumed) {
        if (this.#keptFor.size >= MARKS_MAX) this.#keptFor.clear();
        this.#keptFor.set(
          key,
          chains.find(({ actor }) => 'actor' in wait && actor === wait.actor) ?? (chains[0] as Chain),
        );
      }
      yield wait;
    }
  }

  *#waitsOf(row: Row, mark: Entry, chains: readonly Chain[], evidence: Evidence): Generator<MarkWait> {
    for (const { actor, begin } of chains) {
      if (this.#holdsChain(row, actor, begin)) yield { for: 'chain', actor };
    }
    if (evidence === 'vouched') return;
    if (this.#core.role === 'leaf') return yield { for: 'word' };
    const heard = evidence === 'heard' ? this.#waitingFor(mark) : this.#heardOf(mark);
    if (heard === null) return yield { for: 'turn' };
    if (evidence === 'heard') for (const { actor } of chains) this.#named.add(this.#core.identity.nodeOf(actor));
    for (const { actor } of chains) yield* this.#unheard(actor, heard);
  }

  /** Indexes the row's chains as it goes, because a row can have thousands of chains and of reset tombstones. */
  #holdsChain(row: Row, actor: Actor, begin: number): boolean {
    const known = this.#chains.get(row) ?? new Map<Actor | null, Set<string>>();
    this.#chains.set(row, known);
    const part = row.liveOf === undefined ? null : actor;
    const names =
      known.get(part) ??
      new Set((row.liveOf?.(actor) ?? ofKind(row.entries, 'live')).map((each) => each.actor + chainBegin(each)));
    known.set(part, names);
    return names.has(actor + begin);
  }

  #heardOf({ actor, n }: Dot): Heard | null {
    return this.#waiting.get(formatDot(actor, n)) ?? (this.#waiting.size < MARKS_MAX ? NOTHING_HEARD : null);
  }

  /** Stops tracking a tombstone that was dropped. */
  dropped({ actor: by, n, body }: Entry, evidence: Evidence): void {
    if (this.#core.role === 'leaf') return;
    const key = formatDot(by, n);
    const heard = this.#waiting.get(key)?.actors;
    if (evidence !== 'vouched' && heard !== undefined)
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
  *#unheard(actor: Actor, { actors, nodes }: Heard): Generator<MarkWait> {
    const { engine, holders, identity, space } = this.#core;
    if (actor === engine.actor) return;
    const node = identity.nodeOf(actor);
    // ⚑ guest-heard: a member's copy of a space may have been erased, so its own word is not enough.
    const isOfCopy = space !== undefined && identity.nodes().get(node ?? '')?.entry.role !== 'leaf';
    if (actors.has(actor) && !isOfCopy) return;
    let reason: MayWrite | null = 'unknown';
    if (node !== null)
      reason = isOfCopy ? (space.isHeard(actor, node, nodes) ? null : 'runs') : this.#whyNotEnded(actor, node);
    if (reason !== null) return yield { for: 'actor', actor, node, reason };
    // A node that knows no other node may have been restored from a backup taken before it met any.
    if (identity.nodes().countUpToTwo < 2 && holders.isBehind())
      return yield { for: 'actor', actor, node, reason: 'unknown' };
    for (const member of holders.listed())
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

  /** Checks which peers' clocks contain which reset tombstones. Call it periodically. */
  listen(): void {
    if (this.#core.role === 'leaf') {
      for (const link of this.#claims.keys()) if (link.isReady) this.#settle(link);
      return;
    }
    if (this.#waiting.size >= MARKS_MAX) this.#forgetReplaced();
    if (this.#waiting.size === 0) this.#named.clear();
    if (this.#waiting.size > 0 || this.#claims.size > 0) this.#processClaims();
  }

  /** Frees the slots of reset tombstones that a later reset has replaced. */
  #forgetReplaced(): void {
    for (const [key, { actor, n }] of this.#waiting)
      if (this.#core.engine.pathOf(actor, n) === null) this.#waiting.delete(key);
  }

  /** Files a claim for each link whose clock contains tracked reset tombstones, and applies the claims that are due. */
  #processClaims(): void {
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info === null) continue;
      this.#settle(link);
      const { node } = link.info;
      // The clock of a parked link is out of date while it is owed.
      if (link.parking !== null && (link.mayHaveChanges || !this.#named.has(node))) continue;
      const { actor } = link;
      const marks = [...this.#waiting.values()].filter(
        (mark) =>
          link.peer.has(mark.actor, mark.n) && !(mark.nodes.has(node) && (actor === null || mark.actors.has(actor))),
      );
      if (marks.length === 0) continue;
      const { known } = this.#claim(link);
      for (const mark of marks) addActors(known, mark, actor === null ? [] : [actor]);
      this.#settle(link);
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

  /**
   * ⚑ claim: a claim counts once the local clock contains the peer's clock as currently advertised.
   *
   * Each link has at most two waiting claims. The second absorbs all later ones, because the peer's later clock
   * contains its earlier one. Call `#settle` after filling in the claim.
   */
  #claim(link: Link): Claim {
    const claims = this.#claims.get(link) ?? [];
    const { known, passedOn, dropped } = (claims.length >= 2 ? claims.pop() : undefined) ?? newClaim();
    const claim = { lacking: link.peer.ahead.clone(), known, passedOn, dropped };
    claims.push(claim);
    this.#claims.set(link, claims);
    return claim;
  }

  #settle(link: Link): void {
    const claims = this.#claims.get(link);
    if (claims === undefined) return;
    while (claims[0] !== undefined && this.#core.engine.clock.contains(claims[0].lacking)) {
      this.#apply(claims.shift() as Claim, link.info?.node ?? '');
      this.#core.count('ghost: clock heard');
    }
  }

  #apply(claim: Claim, node: string): void {
    if (this.#core.role === 'member') this.#noteHeard(claim, node);
    if (claim.dropped.size > 0) this.#dropVouched([...claim.dropped.values()]);
  }

  #noteHeard({ known, passedOn }: Claim, node: string): void {
    for (const [mark, actors] of known) {
      mark.nodes.add(node);
      for (const actor of actors) this.#heard(mark, actor);
    }
    for (const [mark, actors] of passedOn) for (const actor of actors) this.#heard(mark, actor);
    if (passedOn.size > 0) this.#core.count('ghost: passed on as heard');
  }

  /**
   * Reports newly heard actors to members that cannot hear them directly: in a partial mesh, or for a leaf attached
   * here.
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
    const { shard } = this.#core.engine;
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info?.role !== 'member') continue;
      link.send({ type: 'heard', shard, told: link.takeUnadvertised(now.monoMs), heard }, this.#core.batch());
    }
  }

  /**
   * Handles a peer's report of the actors heard per reset tombstone.
   * ⚑ claim: it counts once the local clock contains the peer's clock at that time.
   */
  onHeard(link: Link, heard: Uint8Array): void {
    if (this.#core.role === 'leaf') return;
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
    const { passedOn } = this.#claim(link);
    for (const { mark, actors } of pairs) addActors(passedOn, mark, actors);
    this.#settle(link);
  }

  // ---------------------------------------------------------------- asking members

  /**
   * Asks members about reset tombstones that every member has but that still wait here. A member may have dropped them
   * and sent its reports while this node was offline. The question is repeated periodically, because the member may not
   * have dropped a tombstone yet, or may not know yet that all members have it.
   */
  askAbout(marks: readonly Dot[]): void {
    if (this.#sweeps++ % SWEEPS_BETWEEN_QUESTIONS === 0) this.#asked.clear();
    if (marks.length === 0) return;
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info?.role !== 'member') continue;
      const asked = this.#asked.get(link) ?? new Clock();
      this.#asked.set(link, asked);
      const dots = new Clock();
      for (const { actor, n } of marks) if (asked.add(actor, n)) dots.add(actor, n);
      if (!dots.isEmpty)
        link.send({ type: 'ask-stable', shard: this.#core.engine.shard, dots: encodeClock(dots) }, this.#core.batch());
    }
  }

  /** Handles a member's report that it has dropped these reset tombstones. */
  droppedElsewhere(link: Link, marks: readonly Dot[]): void {
    const { dropped } = this.#claim(link);
    for (const mark of marks) dropped.set(formatDot(mark.actor, mark.n), mark);
    this.#settle(link);
  }
}

const newClaim = (): Omit<Claim, 'lacking'> => ({ known: new Map(), passedOn: new Map(), dropped: new Map() });

function addActors(claimed: Map<Waiting, Set<Actor>>, mark: Waiting, actors: readonly Actor[]): void {
  const known = claimed.get(mark) ?? new Set();
  for (const actor of actors) known.add(actor);
  claimed.set(mark, known);
}

/** Whether the entry is a reset tombstone: a tombstone that names chains. */
export const isMark = ({ kind, body }: Entry): boolean => kind === 'ghost' && body.length > 0;
