/**
 * What this replica believes of what a leaf sends in a stream.
 *
 * A leaf may be anybody's, and its clock is true for its prefixes alone. What it may do is decided in cluster/grants.ts, how much
 * it may claim to have seen in leaf-clocks.ts. Here is what follows for each message.
 *
 * ⚑ leaf-ahead: a round of a leaf that is below its floors completes only when my clock contains all that the leaf had seen, but for its own
 *   events; or when no other member could bring more. The leaf has forgotten its ghosts, since a member said that all members had
 *   them: so I am one that this member did not know of. What they removed, and only its path could tell, may come to me from
 *   others that nobody knew of; if my clock had the deletes by then, it would stay.
 */
import { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import type { SentRecord } from '../../crdts/record.ts';
import type { Path } from '../../crdts/path.ts';
import { type LeafRights, notPermitted, OPERATIONS } from '../cluster/grants.ts';
import { isEstablished } from '../cluster/membership.ts';
import { MESSAGE_BYTES_MAX } from '../protocol/messages.ts';
import type { Core } from './core.ts';
import { isBelow } from './watermarks.ts';
import { checkCausalContext, checkScopes, LEAF_CLOCK_BYTES_MAX } from './leaf-clocks.ts';
import type { Link } from './link.ts';
import type { Trust } from './trust.ts';

/**
 * Dots of a record to which a leaf may still add: a join compares each with each, and so many take half a second. A counter has
 * one for each run of a process that added to it.
 */
const LEAF_RECORD_DOTS_MAX = 20_000;
/** Payloads of such a record: whoever reads it has all of them in memory, and version 0.1.0 sends it as one message. */
const LEAF_RECORD_BYTES_MAX = MESSAGE_BYTES_MAX / 2;
/** Dots read from the index at a time. */
const WALK_DOTS = 2_000;

export class LeafTrust implements Trust {
  readonly causalContextBytesMax = LEAF_CLOCK_BYTES_MAX;
  readonly #core: Core;
  readonly #link: Link;
  readonly #rights: LeafRights;
  /** What the leaf had seen of others, and I had not, when its round began. */
  #offered = new Clock();

  constructor(core: Core, link: Link, rights: LeafRights) {
    this.#core = core;
    this.#link = link;
    this.#rights = rights;
  }

  mayKeep(record: SentRecord): boolean {
    return !this.#isTooLarge(record) && this.#rights.mayKeep(record.path);
  }

  /** Whether a record would be larger with this than a leaf may make it. What the leaf has replaced does not count. */
  #isTooLarge({ path, entries }: SentRecord): boolean {
    const { peer } = this.#link;
    if (entries.length > LEAF_RECORD_DOTS_MAX) return true;
    const sent = new Map(entries.map((entry) => [entry.actor + entry.n, entry.kind]));
    const kept = this.#core.engine.read(path).entries.filter(({ actor, n }) => {
      const kind = sent.get(actor + n);
      return kind === 'omitted' || (kind === undefined && !peer.has(actor, n));
    });
    let bytes = 0;
    for (const { body } of [...kept, ...entries]) bytes += body.length;
    return sent.size + kept.length > LEAF_RECORD_DOTS_MAX || bytes > LEAF_RECORD_BYTES_MAX;
  }

  checkRecords(records: readonly SentRecord[]): void {
    for (const record of records) this.#rights.check(record);
    checkCausalContext(this.#core.engine, this.#link, records);
  }

  join(records: readonly SentRecord[]): void {
    const { engine } = this.#core;
    const { peer } = this.#link;
    const isOperation = ({ path }: SentRecord): boolean => path.startsWith(OPERATIONS);
    const operations = records.filter(isOperation);
    const others = operations.length === 0 ? records : records.filter((record) => !isOperation(record));
    engine.receive(others, peer, peer.ahead);
    if (operations.length === 0) return;
    // ⚑ leaf-names: a leaf is sent no operations of others: by its whole clock, or residue, it would make members forget them.
    const bare = operations.map(({ path, entries }) => ({ path, entries, causalContext: null }));
    engine.receive(bare, this.#rights.ownIn(peer), this.#rights.ownOf(peer.ahead));
  }

  checkRound(actors: ReadonlySet<Actor> | null): void {
    if (actors === null) throw notPermitted('a round for all nodes');
    const { ahead } = this.#link.peer;
    this.#offered = ahead.minus(this.#rights.ownOf(ahead));
  }

  /** What a leaf has made up is not kept. What it knows and I do not is asked about once it is here. */
  scopeOf(scope: Clock): Clock {
    return scope.intersect(this.#core.engine.clock);
  }

  deadOf(dead: Clock): Clock {
    const heeded = new Clock();
    while (!dead.isEmpty) {
      for (const { actor, n, path } of this.#core.engine.walk(dead, WALK_DOTS)) {
        if (this.isHeededAbout(path)) heeded.add(actor, n);
      }
    }
    return heeded;
  }

  checkScopes(scopes: Clock): void {
    checkScopes(scopes);
  }

  isHeededAbout(path: Path): boolean {
    return this.#link.isHeldThere(path) && this.#rights.maySpeakOf(path);
  }

  /** ⚑ leaf-range: only a member's word: a leaf knows of its prefixes alone, and is asked nothing. */
  checkAnswer(): void {
    throw notPermitted('an answer to what it was not asked');
  }

  /** Of a leaf, those of its own actors: by now its node record is here, which says who they are. */
  watermarksOf(watermarks: Clock): Clock {
    const { earlyWatermarks } = this.#link;
    if (earlyWatermarks !== null) watermarks.addAll(earlyWatermarks);
    this.#link.earlyWatermarks = null;
    return this.#rights.ownOf(watermarks);
  }

  mayComplete(target: Clock, isSlow: boolean): boolean {
    this.#rights.checkOwn(target);
    if (this.#isAhead(target, isSlow)) {
      this.#core.count('round: leaf ahead of members');
      return false;
    }
    this.#link.notToCome = this.#offered;
    return true;
  }

  /** ⚑ leaf-ahead: true when the leaf has dropped ghosts that I lack, and events that they may have replaced can still come to me. */
  #isAhead(target: Clock, isSlow: boolean): boolean {
    if (!isBelow(target, this.#core.engine.watermarks)) return false;
    // If it is not slow, the leaf believes that an earlier round was completed, and says nothing of what is dead.
    return !isSlow || this.#canMoreCome(target);
  }

  /** The leaf has seen more than I have, and others than the leaf may bring it. */
  #canMoreCome(target: Clock): boolean {
    const { peer } = this.#link;
    if (peer.ahead.minus(this.#rights.ownOf(peer.ahead)).isEmpty) return false;
    const { identity } = this.#core;
    if (!isEstablished(identity.self)) return true;
    // One that is not met holds up nobody: if the leaf's ghosts were forgotten with its word, it brings the deletes with what they removed.
    for (const node of identity.members()) {
      const clock = node === identity.node ? undefined : this.#core.clockOf(node);
      if (clock !== undefined && !clock.ahead.intersect(target).isEmpty) return true;
    }
    return false;
  }
}
