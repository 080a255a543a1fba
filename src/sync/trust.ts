/**
 * What this replica believes of what a peer sends in a stream: of a member everything, of a leaf what it may do and can know (leaf-trust.ts).
 * So the receiver need not ask who sent it.
 *
 * Where an honest leaf may be wrong, a record or a complete is refused, and the stream goes on. Anything else ends the link: what
 * is called `check…` throws `NotPermitted` or `ClockTooLarge`.
 */
import type { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import type { Path } from '../../crdts/path.ts';
import type { SentRecord } from '../../crdts/record.ts';
import type { Core } from './core.ts';
import { CLOCK_BYTES_MAX, type Link } from './link.ts';

export interface Trust {
  /** Of the residue that comes with one record. */
  readonly causalContextBytesMax: number;
  /** False: the record is refused, and the others of its message are not. */
  mayKeep(record: SentRecord): boolean;
  /** Before any of these records is taken. */
  checkRecords(records: readonly SentRecord[]): void;
  /** Takes records in. They cover as much of the peer's clock as is believed. */
  join(records: readonly SentRecord[]): void;
  /** A round begins; `actors`: those that it is for, null for all. */
  checkRound(actors: ReadonlySet<Actor> | null): void;
  /** The peer says what is alive of `scope`: the part of it that is believed. */
  scopeOf(scope: Clock): Clock;
  /** The peer says that these are dead: those that it can know of. Empties `dead`, or returns it. */
  deadOf(dead: Clock): Clock;
  /** `scopes`: of what the peer has said in this round what is alive. */
  checkScopes(scopes: Clock): void;
  /** Whether the peer can know what is alive at that path. */
  isHeededAbout(path: Path): boolean;
  /** The peer answers a read. */
  checkAnswer(): void;
  /** Of floors that the peer has told, those that are its own to tell. Called for each complete. */
  watermarksOf(watermarks: Clock): Clock;
  /** Whether my clock may come to contain the target of a round. `isSlow`: the round said what is alive. */
  mayComplete(target: Clock, isSlow: boolean): boolean;
}

export class MemberTrust implements Trust {
  readonly causalContextBytesMax = CLOCK_BYTES_MAX;
  readonly #core: Core;
  readonly #link: Link;

  constructor(core: Core, link: Link) {
    this.#core = core;
    this.#link = link;
  }

  join(records: readonly SentRecord[]): void {
    const { peer } = this.#link;
    this.#core.engine.receive(records, peer, peer.cover);
  }

  scopeOf(scope: Clock): Clock {
    return scope;
  }

  deadOf(dead: Clock): Clock {
    return dead;
  }

  watermarksOf(watermarks: Clock): Clock {
    return watermarks;
  }

  mayKeep(): boolean {
    return true;
  }

  isHeededAbout(): boolean {
    return true;
  }

  mayComplete(): boolean {
    return true;
  }

  checkRecords(): void {}
  checkRound(): void {}
  checkScopes(): void {}
  checkAnswer(): void {}
}
