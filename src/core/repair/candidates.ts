/**
 * Collects the peers' versions of values during one repair (record-repair.ts), and applies those that are proven. Only
 * members compare contents, so a web page does not load this.
 */
import { formatDot } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Entry, SentRecord } from '../../../crdts/records/record.ts';
import type { Link } from '../sync/link.ts';
import type { Fingerprint } from './fingerprint.ts';
import type { RecordRepair } from './record-repair.ts';

interface Candidate {
  readonly path: Path;
  readonly mine: Entry;
  readonly theirs: Entry;
  /** How replacing `mine` with `theirs` would change the sum. */
  readonly change: Fingerprint;
}

/** Limits per peer. More differences than this indicate a failing disk. */
const CANDIDATES_MAX = 1_000;
const CANDIDATES_BYTES_MAX = 8 * 2 ** 20;

export class Candidates {
  readonly #engine: Engine;
  readonly #repair: RecordRepair;
  /** Candidates per peer, keyed by dot because a comparison may be repeated. */
  readonly #candidates = new Map<Link, Map<string, Candidate>>();

  constructor(engine: Engine, repair: RecordRepair) {
    this.#engine = engine;
    this.#repair = repair;
  }

  /** Compares records from a self-consistent peer with the local ones. Returns the number of values repaired. */
  offered(link: Link, records: readonly SentRecord[]): number {
    const candidates = this.#candidates.get(link) ?? new Map<string, Candidate>();
    this.#candidates.set(link, candidates);
    let bytes = 0;
    for (const { mine, theirs } of candidates.values()) bytes += mine.body.length + theirs.body.length;
    for (const { path, entries } of records) {
      const held = new Map(this.#engine.read(path).entries.map((entry) => [entry.actor + entry.n, entry]));
      for (const theirs of entries) {
        const mine = held.get(theirs.actor + theirs.n);
        if (mine === undefined || !isOtherwise(mine, theirs) || candidates.size >= CANDIDATES_MAX) continue;
        const change = this.#repair.changeOf(path, [mine], [theirs]);
        bytes += mine.body.length + theirs.body.length;
        if (change.isZero || bytes > CANDIDATES_BYTES_MAX) continue;
        // Copy the payload, because it is a view of a message that may be large.
        const kept = { ...theirs, body: theirs.body.slice() };
        candidates.set(formatDot(mine.actor, mine.n), { path, mine, theirs: kept, change });
      }
    }
    return this.#repairProven([...candidates.values()]);
  }

  closed(link: Link): void {
    this.#candidates.delete(link);
  }

  #repairProven(candidates: Candidate[]): number {
    const repaired = this.#provenOf(candidates);
    for (const { path, mine, theirs } of repaired) this.#repair.replace(path, mine, theirs);
    if (repaired.length > 0) this.#repair.deficit.clear();
    return repaired.length;
  }

  #provenOf(candidates: readonly Candidate[]): readonly Candidate[] {
    const { isDone, deficit, returned } = this.#repair;
    if (isDone) return [];
    const rest = deficit.zero();
    rest.add(deficit);
    rest.subtract(returned);
    const isProof = (change: Fingerprint): boolean => [deficit, rest].some((sum) => change.equals(sum.bytes()));
    const proven = candidates.find(({ change }) => isProof(change));
    if (proven !== undefined) return [proven];
    const together = deficit.zero();
    for (const { change } of candidates) together.add(change);
    return candidates.length > 1 && isProof(together) ? candidates : [];
  }
}

/** Whether two live entries for the same event differ in content. */
const isOtherwise = (mine: Entry, theirs: Entry): boolean =>
  mine.kind === 'live' &&
  theirs.kind === 'live' &&
  (mine.time !== theirs.time ||
    mine.expires !== theirs.expires ||
    mine.body.length !== theirs.body.length ||
    mine.body.some((byte, i) => byte !== theirs.body[i]));
