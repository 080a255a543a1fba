/**
 * Operation ids make writes idempotent. The caller gives a write an id, and a retry with that id is not applied twice.
 *
 * A write with an id also stores a record of that id, in the same batch, at a path reserved for the store's own data.
 * These records replicate like all others. A retry on any node that the first attempt has reached finds the record, and
 * returns the first attempt's result instead of writing. The number of these records is bounded by a time to live, and
 * by `OPERATIONS_MAX` per node. After a record expires, a retry is a new write.
 *
 * ⚑ try-once: the id's record may reach a node before the write itself, and the write may never follow if the only node
 * that has it is gone for good. So an attempt counts as done only on a node that has all of its events. On a node that
 * has just the id's record, a retry waits for the events, and fails with `OperationPending` if they do not arrive. The
 * retry does not write again, because the node with the events may merely be offline, and the write would then be
 * applied twice.
 *
 * Limitation: a retry on a node that has not seen the first attempt writes again. To retry on another node, pass the
 * session of the first attempt, or refresh from a quorum first.
 */
import { toByteString } from '../../../crdts/bytes.ts';
import type { Dot } from '../../../crdts/dot.ts';
import type { Decision, Edit, Engine } from '../../../crdts/engine.ts';
import { HearsayError } from '../../../crdts/error.ts';
import type { Path } from '../../../crdts/path.ts';
import { type Claim, FairShare, OWNER_USER } from '../cluster/fair-share.ts';
import { OPERATIONS } from '../cluster/grants.ts';
import type { Identity } from '../cluster/identity.ts';
import { type Entry, liveEntries } from '../../../crdts/record.ts';
import { decodeValue, setRegister } from '../../../crdts/types/register.ts';

/** How long a retry is recognised. A longer time keeps more records. */
export const OPERATION_TTL_MS = 10 * 60_000;

/**
 * The maximum number of ids that one node accepts in that time. Each is a record of about 100 bytes on every member.
 * Users share it (cluster/fair-share.ts). An id is never revoked, because its retry would be applied twice.
 */
export const OPERATIONS_MAX = 100_000;

export const OPERATION_ID_BYTES_MAX = 128;

/** The maximum number of events in a batch, not counting the operation's record. */
const BATCH_EVENTS_MAX = 10_000;

const encoder = new TextEncoder();

/** An earlier attempt with the same id. */
export interface Try {
  readonly dots: readonly Dot[];
  /** False if the id has arrived but some of its events have not. */
  readonly isHere: boolean;
}

/**
 * A placeholder for edits that are impossible in the current state. ⚑ try-once: the target of a write may be gone when
 * the write is retried, so the id is looked up first. If the id is unknown, this throws `why` and nothing is written.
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
  /** The ids that this node accepted, in order. */
  readonly #accepted: { readonly endMs: number; readonly claim: Claim }[] = [];
  readonly #room = new FairShare(OPERATIONS_MAX);

  constructor(engine: Engine, identity: Identity) {
    this.#engine = engine;
    this.#identity = identity;
  }

  /**
   * Returns an earlier attempt with this id, preferring one whose events are all here, or null if there is none.
   * `edits` are those of the current attempt, which have the same paths. Throws `InvalidOption`.
   */
  earlier(id: string, edits: readonly Edit[], nowMs: number): Try | null {
    const entries = liveEntries(this.#engine.read(pathOf(id)).entries, nowMs);
    const tries = entries
      .filter((entry) => this.#isTrustedId(entry))
      .map((entry) => {
        const dots = eventsOf(entry);
        return { dots, isHere: this.#areHere(dots, edits) };
      });
    return tries.find(({ isHere }) => isHere) ?? tries[0] ?? null;
  }

  /**
   * ⚑ leaf-names: ignores ids from other leaves. Otherwise a leaf could claim an id first and block another caller's
   * write.
   */
  #isTrustedId({ actor }: Entry): boolean {
    const identity = this.#identity;
    return identity.isOwn(actor) || identity.nodes().get(identity.nodeOf(actor) ?? '')?.entry.role === 'member';
  }

  /**
   * An event that was replaced before it was sent, such as an increment of a busy counter, arrives only through its
   * replacement. The clock gains it in the next anti-entropy round, which may never happen. Until then, the record's
   * coverage shows that the event is here.
   */
  #areHere(dots: readonly Dot[], edits: readonly Edit[]): boolean {
    const engine = this.#engine;
    const lacking = dots.filter(({ actor, n }) => !engine.clock.has(actor, n));
    if (lacking.length === 0) return true;
    // Deleting a missing value produces no edits, so there is no record to check.
    if (edits.length === 0) return false;
    return edits.every(({ path }) => {
      const coverage = engine.coverage(engine.read(path), path);
      return lacking.every(({ actor, n }) => coverage.has(actor, n));
    });
  }

  /**
   * Returns the write's edits plus one that records the id. Throws `InvalidOption`, `Overloaded`, or the error of a
   * `Refusal`.
   */
  remembered(id: string, edits: readonly Edit[], nowMs: number, user = OWNER_USER): Edit[] {
    // Throw before anything is written, because half of a batch cannot be rolled back.
    for (const edit of edits) if (edit instanceof Refusal) throw edit.why;
    const path = pathOf(id);
    // An expiry time set while the wall clock was ahead must not keep all later entries in the list.
    const accepted = this.#accepted;
    const over = accepted.findIndex(({ endMs }) => endMs > nowMs && endMs <= nowMs + 2 * OPERATION_TTL_MS);
    for (const { claim } of accepted.splice(0, over === -1 ? accepted.length : over)) claim.release();
    const firstEndMs = accepted[0]?.endMs ?? nowMs;
    const claim = this.#room.claim(user);
    if (!claim.take()) {
      const text = `Reached the limit of ${OPERATIONS_MAX} operation ids in ${OPERATION_TTL_MS / 60_000} minutes. Omit them or write less often.`;
      throw new HearsayError('Overloaded', text, { limit: OPERATIONS_MAX, retryMs: firstEndMs - nowMs });
    }
    accepted.push({ endMs: nowMs + OPERATION_TTL_MS, claim });
    let first = 0;
    const noted = edits.map((edit, i) => {
      if (i > 0) return edit;
      const decide = (seen: readonly Entry[], dot: Dot): Decision | null => {
        first = dot.n;
        return edit.decide(seen, dot);
      };
      return { ...edit, decide };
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

/** Returns the dots of the batch that ended with this record. */
function eventsOf({ actor, n, body }: Entry): Dot[] {
  const first = decodeValue(body);
  if (typeof first !== 'number' || !(first >= 1 && first <= n && n - first <= BATCH_EVENTS_MAX)) return [];
  return Array.from({ length: n - first + 1 }, (_, i) => ({ actor, n: first + i }));
}

function pathOf(id: string): Path {
  const bytes = typeof id === 'string' ? encoder.encode(id) : new Uint8Array(0);
  if (bytes.length > 0 && bytes.length <= OPERATION_ID_BYTES_MAX) return OPERATIONS + toByteString(bytes);
  const text = `The option operationId must be a string of 1–${OPERATION_ID_BYTES_MAX} bytes.`;
  throw new HearsayError('InvalidOption', text, { option: 'operationId' });
}
