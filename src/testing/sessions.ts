/**
 * What sessions promise (docs/reference/CONSISTENCY.md), checked from outside: once another replica takes the token of a session, nothing that can
 * be read there is older than what the session could read where it was.
 *
 * Older is a value that had been replaced there, and a value that is missing without anything having replaced it.
 */
import type { Outcome, RequestId } from '../protocol/terms.ts';
import { Engine, PATHS_END } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import { type Backup, SimulatedDisk } from './disk.ts';
import { failure } from './failure.ts';

/** Users' paths come behind those of the store itself. */
const FIRST_PATH: Path = '\x02';

export interface SessionPlatform {
  /** False while something is wrong that no session can know of. */
  readonly isPromised: () => boolean;
  /** A disk may have lost events of this record that nobody else had. */
  readonly isExcused: (path: Path) => boolean;
  readonly nameOf: (entry: Entry) => string;
  /** One of these nodes has, durable, an event that replaced this one. */
  readonly isReplacedAt: (entry: Entry, nodes: readonly string[]) => boolean;
}

export class Sessions {
  readonly #platform: SessionPlatform;
  /** What could be read where the session was, by who waits for it. */
  readonly #seen = new Map<string, Backup>();
  readonly counts = new Map<string, number>();

  constructor(platform: SessionPlatform) {
    this.#platform = platform;
  }

  goingOn(who: string, request: RequestId, seen: Backup): void {
    this.#seen.set(`${who} ${request}`, seen);
  }

  /** The process is gone, and what it waited for with it. */
  ended(who: string): void {
    for (const key of [...this.#seen.keys()]) if (key.startsWith(`${who} `)) this.#seen.delete(key);
  }

  /** `holds`: what the replica on `disk` has of all paths. False when nobody went on with a session under this request. */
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
    const { isExcused, isReplacedAt, nameOf } = this.#platform;
    // Of an open batch the clock is written last.
    const [there, here] = [new Engine(before), new Engine(new SimulatedDisk(disk.backup()))];
    const paths = new Set(
      [there, here].flatMap((engine) => [...engine.rows(FIRST_PATH, PATHS_END)].map(([path]) => path)),
    );
    for (const path of paths) {
      if (!holds(path) || isExcused(path)) continue;
      const [old, now] = [there.read(path), here.read(path)];
      const stale = missingFrom(now.entries, old.entries).find(({ actor, n }) =>
        there.coverage(old, path).has(actor, n),
      );
      if (stale !== undefined)
        failure(
          'SessionBackwards',
          `a session at ${who} reads ${nameOf(stale)}, which was replaced where it was before`,
        );
      // Of a record that is gone at whoever was asked, nothing is told: nothing is there.
      const lost = missingFrom(old.entries, now.entries).find(
        (entry) => !here.coverage(now, path).has(entry.actor, entry.n) && !isReplacedAt(entry, asked),
      );
      if (lost !== undefined)
        failure('SessionBackwards', `a session at ${who} misses ${nameOf(lost)}, which it has read`);
    }
  }
}

/** Live dots of `entries` that the others have not. */
const missingFrom = (entries: readonly Entry[], others: readonly Entry[]): Entry[] =>
  entries.filter(
    (entry) => entry.kind === 'live' && !others.some(({ actor, n }) => actor === entry.actor && n === entry.n),
  );
