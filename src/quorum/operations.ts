/**
 * Operation ids: a caller names a write, so that trying it again does nothing twice.
 *
 * A write with an id leaves a record of its own beside what it writes, in the same batch, at a system path: who tries again,
 * here or at a node that the first try has reached, is given the receipt of the first. These records are replicated like
 * all others and have a time to live, so that what is remembered is bounded by time, and by `OPERATIONS_MAX` for each node.
 *
 * ⚑ try-once: the record may come to another node before what it stands for, and who had the rest may be gone for good. So
 * a try counts as done only where all of its events are; elsewhere a retry waits for them, and fails while they do not come
 * (`OperationPending`). It is never written again meanwhile: they may still come, from a node that is only away, and then it
 * would be done twice. When the record has expired nobody knows of the first try any more, and a retry writes.
 *
 * What it cannot do: a retry at another node that has not heard of the first try yet writes again. Whoever retries
 * elsewhere asks with the session of the first try, or first refreshes from a quorum.
 */
import { toByteString } from '../../crdts/bytes.ts';
import type { Dot } from '../../crdts/dot.ts';
import type { Decision, Edit, Engine } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import type { Path } from '../../crdts/path.ts';
import { OPERATIONS } from '../cluster/grants.ts';
import type { Identity } from '../cluster/identity.ts';
import { type Entry, liveEntries } from '../../crdts/record.ts';
import { decodeValue, setRegister } from '../../crdts/types/register.ts';

/** How long a retry is recognised. Longer: more records that are kept for nothing. */
export const OPERATION_TTL_MS = 10 * 60_000;

/** Ids that one node takes in that time; each is a record of about 100 bytes on every member. */
export const OPERATIONS_MAX = 100_000;

export const OPERATION_ID_BYTES_MAX = 128;

/** A batch has so many events at most, and its operation's record is one more. */
const BATCH_EVENTS_MAX = 10_000;

const encoder = new TextEncoder();

/** What was written under an id before. */
export interface Try {
  readonly dots: readonly Dot[];
  /** False where only the id has come so far. */
  readonly isHere: boolean;
}

/**
 * In the place of edits that cannot be made as things are here now. ⚑ try-once: what a write was about may be gone when it is tried again, so
 * its id is asked first. Where none is known, this throws `why`, and nothing is written.
 */
export class Refusal implements Edit {
  readonly path: Path;
  readonly why: HearsayError;

  constructor(path: Path, why: HearsayError) {
    this.path = path;
    this.why = why;
  }

  readonly decide = (): never => {
    throw this.why;
  };
}

export class Operations {
  readonly #engine: Engine;
  readonly #identity: Identity;
  /** When each of those that were taken here is forgotten, in order. */
  #endsMs: number[] = [];

  constructor(engine: Engine, identity: Identity) {
    this.#engine = engine;
    this.#identity = identity;
  }

  /**
   * An earlier write under this id, of several one that is here; null when none is known. `edits`: those of this try, at the
   * same paths. Throws `InvalidOption`.
   */
  earlier(id: string, edits: readonly Edit[], nowMs: number): Try | null {
    const entries = liveEntries(this.#engine.read(pathOf(id)).entries, nowMs);
    const tries = entries
      .filter((entry) => this.#isHeeded(entry))
      .map((entry) => {
        const dots = eventsOf(entry);
        return { dots, isHere: this.#areHere(dots, edits) };
      });
    return tries.find(({ isHere }) => isHere) ?? tries[0] ?? null;
  }

  /** ⚑ leaf-names: what a leaf named first, others could never write. */
  #isHeeded({ actor }: Entry): boolean {
    const identity = this.#identity;
    return identity.isOwn(actor) || identity.nodes().get(identity.nodeOf(actor) ?? '')?.entry.role === 'member';
  }

  /**
   * An event that was replaced before it was sent, as of a counter that is added to often, comes with the one that replaced
   * it. The clock has it after the next round, which may never be: until then what its record covers tells that it is here.
   */
  #areHere(dots: readonly Dot[], edits: readonly Edit[]): boolean {
    const engine = this.#engine;
    const lacking = dots.filter(({ actor, n }) => !engine.clock.has(actor, n));
    if (lacking.length === 0) return true;
    // Deleting what is not here has no edits, and says nothing.
    if (edits.length === 0) return false;
    return edits.every(({ path }) => {
      const coverage = engine.coverage(engine.read(path), path);
      return lacking.every(({ actor, n }) => coverage.has(actor, n));
    });
  }

  /** The edits of a write, and one more that remembers it. Throws `InvalidOption`, `Overloaded`, and what a `Refusal` is for. */
  remembered(id: string, edits: readonly Edit[], nowMs: number): Edit[] {
    // Before anything is written: half of a batch could not be taken back.
    for (const edit of edits) if (edit instanceof Refusal) throw edit.why;
    const path = pathOf(id);
    // An end from a time when the clock was ahead must not keep all later ones in the list.
    const over = this.#endsMs.findIndex((endMs) => endMs > nowMs && endMs <= nowMs + 2 * OPERATION_TTL_MS);
    this.#endsMs.splice(0, over === -1 ? this.#endsMs.length : over);
    const [firstEndMs = nowMs] = this.#endsMs;
    if (this.#endsMs.length >= OPERATIONS_MAX) {
      const text = `${OPERATIONS_MAX} operation ids were used in ${OPERATION_TTL_MS / 60_000} minutes: leave them out, or write less`;
      throw new HearsayError('Overloaded', text, { limit: OPERATIONS_MAX, retryMs: firstEndMs - nowMs });
    }
    this.#endsMs.push(nowMs + OPERATION_TTL_MS);
    let first = 0;
    const noted = edits.map((edit, i) => {
      if (i > 0) return edit;
      const decide = (seen: readonly Entry[], dot: Dot): Decision | null => {
        first = dot.n;
        return edit.decide(seen, dot);
      };
      return { path: edit.path, decide };
    });
    return [
      ...noted,
      {
        path,
        decide: (seen, dot) =>
          setRegister(path, first === 0 ? dot.n : first, nowMs + OPERATION_TTL_MS).decide(seen, dot),
      },
    ];
  }
}

/** Of the batch that ended with this record. */
function eventsOf({ actor, n, body }: Entry): Dot[] {
  const first = decodeValue(body);
  if (typeof first !== 'number' || !(first >= 1 && first <= n && n - first <= BATCH_EVENTS_MAX)) return [];
  return Array.from({ length: n - first + 1 }, (_, i) => ({ actor, n: first + i }));
}

function pathOf(id: string): Path {
  const bytes = typeof id === 'string' ? encoder.encode(id) : new Uint8Array(0);
  if (bytes.length > 0 && bytes.length <= OPERATION_ID_BYTES_MAX) return OPERATIONS + toByteString(bytes);
  const text = `the option operationId must be text of 1–${OPERATION_ID_BYTES_MAX} bytes`;
  throw new HearsayError('InvalidOption', text, { option: 'operationId' });
}
