/**
 * When a counter's mark may be forgotten. A reset leaves a mark, a ghost that names the chains of additions it saw. It bears on
 * additions that the resetter had not seen, so it waits for more than other ghosts do (tombstones.ts):
 *
 * ⚑ mark-heard: every actor that it names was *heard*: I know a clock of that actor's replica which contains the mark, and mine contains
 *   all of that clock. From then on the actor extends no chain that the mark names, and I have all that it did before. Another
 *   replica's word for it counts once my clock contains what its clock was then.
 * ⚑ ended-heard: an actor that has *ended* counts as heard once I know such a clock of every member: its own node's word on where it ended may
 *   be old (a restored backup), and others may have had more of it. Of a leaf's actor besides I must have all that the leaf has:
 *   no member need know it.
 * ⚑ mark-chain: no dot of a chain that it names is left in the record.
 *
 * Members ask each other about marks: one that has dropped a mark had heard whoever had to be, and so has everyone whose clock
 * contains what its clock was then. Whatever is *claimed* like this waits until my clock has come so far.
 */
import { Reader, Writer } from '../../crdts/bytes.ts';
import { Clock, gapsIn } from '../../crdts/clock.ts';
import { type Actor, type Dot, formatDot } from '../../crdts/dot.ts';
import type { Entry, Row } from '../../crdts/record.ts';
import { chainBegin, readMark } from '../../crdts/types/counter.ts';
import type { Run } from '../cluster/identity.ts';
import type { Core, Now } from './core.ts';
import { encodeClock, type Link } from './link.ts';

/** Marks that wait for actors to be heard, at most, at a time; others wait for their turn. */
const MARKS_MAX = 1_000;
/** With a sweep a second, half a minute. */
const SWEEPS_BETWEEN_QUESTIONS = 32;

/** One thing that a mark is kept for, beside what any ghost is. */
export type MarkWait =
  /** A chain that the mark names is here: what the mark names is subtracted from it. */
  | { readonly for: 'chain'; readonly actor: Actor }
  /** An actor that the mark names may extend its chain, or has done so; null: whose actor it is is not known. */
  | { readonly for: 'actor'; readonly actor: Actor; readonly node: string | null; readonly reason: MayWrite }
  /** That actor has ended, and this member has not told a clock that contains the mark and that mine contains. */
  | { readonly for: 'clock'; readonly actor: Actor; readonly node: string }
  /** That actor has ended, and its leaf may have events of it that are not here. */
  | { readonly for: 'leaf'; readonly actor: Actor; readonly node: string }
  /** More marks wait than are looked after at a time. */
  | { readonly for: 'turn' };

/** Why an actor is not known to have ended. */
export type MayWrite =
  /** Its run goes on, for all that is known, and its node has not told a clock that contains the mark and that mine contains. */
  | 'runs'
  /** Its node was removed, and a member has not heard of that, or has told of events that are not here. */
  | 'removed'
  /** Its node left, and not all that it had written is here. */
  | 'left'
  | 'unknown';

/** By what it is judged whether the actors of a mark were heard. */
export type Grounds =
  /** A member has dropped the mark, and my clock contains what that member's was: so whoever had to be heard was. */
  | 'vouched'
  /** What was heard here. A note is taken of a mark that has none, if there is room: from then on one listens for it. */
  | 'heard'
  /** The same, and nothing is noted. */
  | 'looked at';

/** What was heard about a mark. */
interface Heard {
  /** Actors heard, whether named by the mark or not. */
  readonly actors: ReadonlySet<Actor>;
  /** Nodes of which such a clock is known. */
  readonly nodes: ReadonlySet<string>;
}

/** A mark that is still held, and what was heard about it. */
interface Waiting extends Dot {
  readonly actors: Set<Actor>;
  readonly nodes: Set<string>;
}

const NOTHING_HEARD: Heard = { actors: new Set(), nodes: new Set() };

/** "At this moment of the link, these things held"; true for me once my clock contains what the peer's was. */
interface Claim {
  readonly lacking: Clock;
  /** Marks that the peer's clock contains, and the actors that it writes under. */
  readonly known: Map<Waiting, Set<Actor>>;
  /** Marks and actors that the peer has heard of. */
  readonly passedOn: Map<Waiting, Set<Actor>>;
  /** Marks that the peer has dropped, by name. */
  readonly dropped: Map<string, Dot>;
}

export class ResetTombstones {
  readonly #core: Core;
  readonly #dropVouched: (mark: Dot) => void;
  readonly #waiting = new Map<string, Waiting>();
  readonly #claims = new Map<Link, Claim[]>();
  /** Marks that a link was asked about lately. */
  readonly #asked = new Map<Link, Clock>();
  #sweeps = 0;
  /** Pairs of a mark and an actor heard that the other peers have not been told. */
  readonly #news = new Map<string, { mark: Dot; actors: Set<Actor> }>();

  /** `dropVouched`: a member has dropped that mark, and my clock contains what that member's was. */
  constructor(core: Core, dropVouched: (mark: Dot) => void) {
    this.#core = core;
    this.#dropVouched = dropVouched;
  }

  closed(link: Link): void {
    this.#claims.delete(link);
    this.#asked.delete(link);
  }

  // ---------------------------------------------------------------- what a mark waits for

  /** What keeps a mark that every member's clock contains; nothing: it is dropped. A note is taken only when all depends on it. */
  *waits({ entries }: Row, mark: Entry, grounds: Grounds): Generator<MarkWait> {
    const chains = readMark(mark.body);
    for (const { actor, begin } of chains)
      if (entries.some((each) => each.kind === 'live' && each.actor === actor && chainBegin(each) === begin))
        yield { for: 'chain', actor };
    if (grounds === 'vouched') return;
    const heard = grounds === 'heard' ? this.#waitingFor(mark) : this.#heardOf(mark);
    if (heard === null) return yield { for: 'turn' };
    for (const { actor } of chains) yield* this.#unheard(actor, heard);
  }

  #heardOf({ actor, n }: Dot): Heard | null {
    return this.#waiting.get(formatDot(actor, n)) ?? (this.#waiting.size < MARKS_MAX ? NOTHING_HEARD : null);
  }

  /** A ghost was dropped: if it was a mark, nothing more need be heard about it. */
  dropped({ actor: by, n, body }: Entry, grounds: Grounds): void {
    const key = formatDot(by, n);
    const heard = this.#waiting.get(key)?.actors;
    if (grounds !== 'vouched' && heard !== undefined)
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

  /** What is missing for an actor to be heard of a mark; nothing: it was. */
  *#unheard(actor: Actor, { actors, nodes }: Heard): Generator<MarkWait> {
    const { engine, identity } = this.#core;
    if (actor === engine.actor || actors.has(actor)) return;
    const node = identity.nodeOf(actor);
    const reason = node === null ? 'unknown' : this.#whyNotEnded(actor, node);
    if (reason !== null) return yield { for: 'actor', actor, node, reason };
    // Who has never met anybody may have been put back to the copy of a time when it had not.
    if (identity.nodes().size < 2 && this.#core.isBehind())
      return yield { for: 'actor', actor, node, reason: 'unknown' };
    for (const member of identity.members())
      if (member !== identity.node && !nodes.has(member)) yield { for: 'clock', actor, node: member };
    if (node !== null && !this.#hasBrought(actor, nodes)) yield { for: 'leaf', actor, node };
  }

  /** ⚑ ended-heard: what a leaf wrote before it was started anew may be with it alone: either I have its clock, or all up to where it says that it ended. */
  #hasBrought(actor: Actor, nodes: ReadonlySet<string>): boolean {
    const { identity, engine } = this.#core;
    const record = identity.nodes().get(identity.nodeOf(actor) ?? '');
    if (record?.entry.role !== 'leaf' || nodes.has(record.entry.node)) return true;
    const ended = record.runs.find((run) => run.actor === actor)?.ended ?? 0;
    return ended !== 0 && gapsIn(engine.clock, actor, 1, ended).length === 0;
  }

  /** null: it can write no more, as its node has begun another run, or is connected and says that it writes under another actor. */
  #whyNotEnded(actor: Actor, node: string): MayWrite | null {
    const { identity, engine } = this.#core;
    if (node === identity.node) return actor !== engine.actor ? null : 'runs';
    const record = identity.nodes().get(node);
    if (record?.entry.status === 'removed') return this.#isRemovalHeard(node, actor) ? null : 'removed';
    for (const link of this.#core.links.values())
      if (link.isReady && link.info?.node === node) return link.actor !== actor ? null : 'runs';
    if (record?.entry.status === 'left') return this.#hasAll(actor, record.runs) ? null : 'left';
    return record?.runs.some((run) => run.actor === actor && run.ended !== 0) === true ? null : 'runs';
  }

  /**
   * ⚑ ended-heard: a member that has not heard of a removal may still take events of the node that was removed. So all have to have heard
   * of it, and what they told of the actor has to be here.
   */
  #isRemovalHeard(node: string, actor: Actor): boolean {
    const { identity } = this.#core;
    const removals = identity.removalsOf(node);
    for (const member of identity.members()) {
      if (member === identity.node) continue;
      const clock = this.#core.clockOf(member);
      if (clock === undefined || clock.ahead.max(actor) !== 0) return false;
      if (!removals.some(({ actor: by, n }) => clock.has(by, n))) return false;
    }
    return true;
  }

  /** ⚑ ended-heard: a node that left told others all it had, but not everyone: its last word may be here before what it wrote earlier. */
  #hasAll(actor: Actor, runs: readonly Run[]): boolean {
    const { clock } = this.#core.engine;
    const ended = runs.find((run) => run.actor === actor)?.ended ?? 0;
    return gapsIn(clock, actor, 1, Math.max(ended, clock.max(actor))).length === 0;
  }

  // ---------------------------------------------------------------- hearing

  /** To be called now and then: looks whose clock has come to contain which marks. */
  listen(): void {
    if (this.#waiting.size >= MARKS_MAX) this.#forgetReplaced();
    if (this.#waiting.size > 0 || this.#claims.size > 0) this.#hear();
  }

  /** A later reset takes the place of a mark that waits, which gives others their turn. */
  #forgetReplaced(): void {
    for (const [key, { actor, n }] of this.#waiting)
      if (this.#core.engine.pathOf(actor, n) === null) this.#waiting.delete(key);
  }

  /** Looks at every link: whose clock contains which marks, and does mine contain that clock? */
  #hear(): void {
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info === null) continue;
      this.#settle(link);
      const { node } = link.info;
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
    const news = this.#news.get(key) ?? { mark, actors: new Set() };
    news.actors.add(actor);
    this.#news.set(key, news);
  }

  /**
   * ⚑ claim: what a peer's clock says counts once mine contains it, as it is told now. One claim waits per link, and its successor,
   * which takes in whatever comes later: a later clock of the peer contains the earlier. Call `#settle` when it is filled.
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

  #apply({ known, passedOn, dropped }: Claim, node: string): void {
    for (const [mark, actors] of known) {
      mark.nodes.add(node);
      for (const actor of actors) this.#heard(mark, actor);
    }
    for (const [mark, actors] of passedOn) for (const actor of actors) this.#heard(mark, actor);
    if (passedOn.size > 0) this.#core.count('ghost: passed on as heard');
    for (const mark of dropped.values()) this.#dropVouched(mark);
  }

  /** Tells what was heard to those who cannot hear it themselves: in a partial mesh, or of a leaf attached here. */
  tellNews(now: Now): void {
    if (this.#news.size === 0) return;
    const writer = new Writer();
    for (const { mark, actors } of this.#news.values()) {
      writer.byteString(mark.actor);
      writer.varint(mark.n);
      writer.varint(actors.size);
      for (const actor of actors) writer.byteString(actor);
    }
    this.#news.clear();
    const heard = writer.finish();
    const { shard } = this.#core.engine;
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info?.role !== 'member') continue;
      link.say({ type: 'heard', shard, told: link.takeUnadvertised(now.monoMs), heard }, this.#core.batch());
    }
  }

  /** Another's word for which actors were heard of which marks: ⚑ claim: it counts once my clock contains what theirs was then. */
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
    const { passedOn } = this.#claim(link);
    for (const { mark, actors } of pairs) addActors(passedOn, mark, actors);
    this.#settle(link);
  }

  // ---------------------------------------------------------------- asking members

  /**
   * Marks that wait here, although every member knows them: another member may have dropped them while I was away, and
   * what it had heard it told to those who were there. Each link is asked about each now and then: it may not have dropped
   * the mark yet, or not know yet that everyone has it.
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
        link.say({ type: 'ask-stable', shard: this.#core.engine.shard, dots: encodeClock(dots) }, this.#core.batch());
    }
  }

  /** A member says that it has dropped these marks. */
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

/** A ghost that names chains. */
export const isMark = ({ kind, body }: Entry): boolean => kind === 'ghost' && body.length > 0;
