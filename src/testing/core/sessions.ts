/**
 * Checks the session guarantees (docs/reference/CONSISTENCY.md) by inspecting the simulated disks. A session moves from
 * one replica to another by presenting a token. Once the new replica accepts the token, none of its records may be
 * older than what the session could read on the previous replica.
 *
 * A record counts as older if it has a value that the previous replica had already replaced, or if it lacks a value
 * that the previous replica had and that no event has replaced.
 */
import type { Outcome, RequestId } from '../../core/protocol/terms.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';
import { Engine, PATHS_END } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { type Backup, SimulatedDisk } from './disk.ts';
import { failure } from '../kit/failure.ts';

/** User paths sort after system paths. */
const FIRST_PATH: Path = '\x02';

export interface SessionPlatform {
  /** False after a fault that sessions cannot detect (the known faults F134 and F135 in docs/reference/KNOWN-FAULTS.md). */
  readonly isPromised: () => boolean;
  /** Whether a disk may have lost events of this record that no other replica had. It counts the excuse. */
  readonly excuses: (path: Path) => boolean;
  readonly nameOf: (entry: Entry) => string;
  /** Whether one of these nodes durably has an event that replaced this entry. */
  readonly isReplacedAt: (entry: Entry, nodes: readonly string[]) => boolean;
}

export class Sessions {
  readonly #platform: SessionPlatform;
  /** The state of each session's previous replica, by waiting node and request. */
  readonly #seen = new Map<string, Backup>();
  readonly counts = new Map<string, number>();

  constructor(platform: SessionPlatform) {
    this.#platform = platform;
  }

  goingOn(who: string, request: RequestId, seen: Backup): void {
    this.#seen.set(`${who} ${request}`, seen);
  }

  /** Checks a cursor from a replica with the clock `there`. `missing` is what a watch resumed from it would walk. */
  resumed(who: string, missing: Clock, there: Clock, here: Clock): void {
    if (!missing.contains(here.minus(there)))
      failure('SessionBackwards', `A watch that resumes on ${who} skips events that its previous replica lacked.`);
  }

  /** Forgets the pending requests of a process that has ended. */
  ended(who: string): void {
    for (const key of [...this.#seen.keys()]) if (key.startsWith(`${who} `)) this.#seen.delete(key);
  }

  /**
   * Checks a request's outcome. `holds` says which paths the replica replicates. Returns false for a non-session
   * request.
   */
  outcome(
    who: string,
    { request, isReached, acknowledged }: Outcome,
    holds: (path: Path) => boolean,
    disk: SimulatedDisk,
  ): boolean {
    const key = `${who} ${request}`;
    const seen = this.#seen.get(key);
    if (seen === undefined) return false;
    this.#seen.delete(key);
    const name = `session: ${isReached ? 'went on' : 'not caught up with'}`;
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
    if (isReached && this.#platform.isPromised()) this.#check(who, new SimulatedDisk(seen), acknowledged, holds, disk);
    return true;
  }

  #check(
    who: string,
    before: SimulatedDisk,
    asked: readonly string[],
    holds: (path: Path) => boolean,
    disk: SimulatedDisk,
  ): void {
    const { excuses, isReplacedAt, nameOf } = this.#platform;
    // An open batch writes its clock last, so read the durable state.
    const [there, here] = [new Engine(before), new Engine(new SimulatedDisk(disk.backup()))];
    const paths = new Set(
      [there, here].flatMap((engine) => [...engine.records(FIRST_PATH, PATHS_END)].map(([path]) => path)),
    );
    for (const path of paths) {
      if (!holds(path)) continue;
      const [old, now] = [there.read(path), here.read(path)];
      const stale = missingFrom(now.entries, old.entries).find(({ actor, n }) =>
        there.coverage(old, path).has(actor, n),
      );
      if (stale !== undefined && !excuses(path))
        failure(
          'SessionBackwards',
          `A session on ${who} reads ${nameOf(stale)}, which its previous replica had replaced.`,
        );
      // A queried node sends nothing for a record that it has deleted, so also accept a replacement there.
      const lost = missingFrom(old.entries, now.entries).find(
        (entry) => !here.coverage(now, path).has(entry.actor, entry.n) && !isReplacedAt(entry, asked),
      );
      if (lost !== undefined && !excuses(path))
        failure('SessionBackwards', `A session on ${who} is missing ${nameOf(lost)}, which it had already read.`);
    }
  }
}

/** Returns the live entries in `entries` that are not in `others`. */
const missingFrom = (entries: readonly Entry[], others: readonly Entry[]): Entry[] =>
  entries.filter(
    (entry) => entry.kind === 'live' && !others.some(({ actor, n }) => actor === entry.actor && n === entry.n),
  );
