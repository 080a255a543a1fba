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
 * drops a reset tombstone only on a member's claim to have dropped it. actor-hearing.ts has the member's part.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { type Actor, type Dot, formatDot } from '../../../../crdts/causality/dot.ts';
import { type Entry, ofKind, type StoredRecord, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { type Chain, chainBegin, readMark } from '../../../../crdts/types/counter.ts';
import type { Core, Now } from '../core.ts';
import type { Link } from '../link.ts';

/**
 * A reason to keep a reset tombstone, in addition to those for any tombstone. The values of `for` are public, as
 * `WaitsFor.for` (src/core/inspect/reports.ts).
 */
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
  /** The most reset tombstones that can be tracked are already tracked. */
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
  | 'confirmed'
  /** What this replica has heard. Starts tracking the tombstone if it is untracked and there is room. */
  | 'heard'
  /** Like 'heard', but does not start tracking. */
  | 'looked at';

/** A tracked reset tombstone and what has been heard about it. */
export interface Waiting extends Dot {
  readonly actors: Set<Actor>;
  readonly nodes: Set<string>;
}

/** Facts that were true on the peer at one moment. They apply here once the local clock contains `lacking`. */
export interface Claim {
  readonly lacking: Clock;
  /** Reset tombstones that the peer's clock contains, with the actors that the peer writes under. */
  readonly known: Map<Waiting, Set<Actor>>;
  /** Reset tombstones with the actors that the peer has heard for them. */
  readonly passedOn: Map<Waiting, Set<Actor>>;
  /** Reset tombstones that the peer has dropped, by formatted dot. */
  readonly dropped: Map<string, Dot>;
}

/** A member's part. See actor-hearing.ts. */
export interface Hearing {
  resume(mark: Entry, waitsOf: (chains: readonly Chain[]) => Generator<MarkWait>): Generator<MarkWait>;
  waits(mark: Entry, chains: readonly Chain[], evidence: Evidence): Generator<MarkWait>;
  dropped(mark: Entry, evidence: Evidence): void;
  forget(): void;
  listen(hasClaims: boolean): void;
  noteHeard(claim: Claim, node: string): void;
  reportHeard(now: Now): void;
  onHeard(link: Link, heard: Uint8Array): void;
}

export class ResetTombstones {
  /** Set by a member's role. */
  hearing: Hearing | null = null;
  readonly #core: Core;
  readonly #dropConfirmed: (marks: readonly Dot[]) => void;
  /** The names of a row's live chains: by actor for a large counter, otherwise all under null. */
  readonly #chains = new WeakMap<StoredRecord, Map<Actor | null, Set<string>>>();
  readonly #claims = new Map<Link, Claim[]>();

  /**
   * `dropConfirmed` is called when a member has dropped tombstones and the local clock contains that member's clock.
   */
  constructor(core: Core, dropConfirmed: (marks: readonly Dot[]) => void) {
    this.#core = core;
    this.#dropConfirmed = dropConfirmed;
  }

  closed(link: Link): void {
    this.#claims.delete(link);
  }

  // ---------------------------------------------------------------- reasons to keep a reset tombstone

  /**
   * Yields the reasons to keep a reset tombstone that every member has. It may be dropped if there are none. The
   * generator is lazy, so tracking starts only when nothing else keeps the tombstone.
   */
  *waits(row: StoredRecord, mark: Entry, evidence: Evidence): Generator<MarkWait> {
    const { hearing } = this;
    const waitsOf = (chains: readonly Chain[]): Generator<MarkWait> => this.#waitsOf(row, mark, chains, evidence);
    yield* hearing !== null && evidence === 'heard' ? hearing.resume(mark, waitsOf) : waitsOf(readMark(mark.body));
  }

  *#waitsOf(row: StoredRecord, mark: Entry, chains: readonly Chain[], evidence: Evidence): Generator<MarkWait> {
    for (const { actor, begin } of chains) {
      if (this.#holdsChain(row, actor, begin)) yield { for: 'chain', actor };
    }
    if (evidence === 'confirmed') return;
    if (this.hearing === null) yield { for: 'word' };
    else yield* this.hearing.waits(mark, chains, evidence);
  }

  /** Indexes the row's chains as it goes, because a row can have thousands of chains and of reset tombstones. */
  #holdsChain(row: StoredRecord, actor: Actor, begin: number): boolean {
    const known = this.#chains.get(row) ?? new Map<Actor | null, Set<string>>();
    this.#chains.set(row, known);
    const part = row.liveOf === undefined ? null : actor;
    const names =
      known.get(part) ??
      new Set((row.liveOf?.(actor) ?? ofKind(row.entries, 'live')).map((each) => each.actor + chainBegin(each)));
    known.set(part, names);
    return names.has(actor + begin);
  }

  // ---------------------------------------------------------------- claims

  /** Applies the claims that are due, and lets a member file new ones. Call it periodically. */
  listen(): void {
    if (this.hearing !== null) return this.hearing.listen(this.#claims.size > 0);
    for (const link of this.#claims.keys()) if (link.isReady) this.settle(link);
  }

  /**
   * ⚑ claim: a claim counts once the local clock contains the peer's clock as currently advertised.
   *
   * Each link has at most two waiting claims. The second absorbs all later ones, because the peer's later clock
   * contains its earlier one. Call `settle` after filling in the claim.
   */
  claim(link: Link): Claim {
    const claims = this.#claims.get(link) ?? [];
    const { known, passedOn, dropped } = (claims.length >= 2 ? claims.pop() : undefined) ?? newClaim();
    const claim = { lacking: link.peer.ahead.clone(), known, passedOn, dropped };
    claims.push(claim);
    this.#claims.set(link, claims);
    return claim;
  }

  settle(link: Link): void {
    const claims = this.#claims.get(link);
    if (claims === undefined) return;
    while (claims[0] !== undefined && this.#core.engine.clock.contains(claims[0].lacking)) {
      this.#apply(claims.shift() as Claim, link.info?.node ?? '');
      this.#core.count('ghost: clock heard');
    }
  }

  #apply(claim: Claim, node: string): void {
    this.hearing?.noteHeard(claim, node);
    if (claim.dropped.size > 0) this.#dropConfirmed([...claim.dropped.values()]);
  }

  /** Handles a member's report that it has dropped these reset tombstones. */
  droppedElsewhere(link: Link, marks: readonly Dot[]): void {
    const { dropped } = this.claim(link);
    for (const mark of marks) dropped.set(formatDot(mark.actor, mark.n), mark);
    this.settle(link);
  }
}

const newClaim = (): Omit<Claim, 'lacking'> => ({ known: new Map(), passedOn: new Map(), dropped: new Map() });

/** Whether the entry is a reset tombstone: a tombstone that names chains. */
export const isMark = ({ kind, body }: Entry): boolean => kind === TOMBSTONE && body.length > 0;
