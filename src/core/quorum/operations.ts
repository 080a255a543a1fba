/**
 * Operation ids make writes idempotent. The caller gives a write an id, and a retry with that id is not applied twice.
 * Another write with that id fails.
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
 * A retry on a member that has not seen the first attempt writes again. Each attempt therefore leaves a note
 * (attempt-notes.ts), with which the members revert one of the two when they meet (replica/retries/duplicates.ts).
 */
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Claim, FairShare, OWNER_USER } from '../cluster/fair-share.ts';
import { OPERATIONS } from '../cluster/grants.ts';
import type { Identity } from '../cluster/identity.ts';
import { type Entry, liveEntries } from '../../../crdts/records/record.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { decodeValue, setRegister } from '../../../crdts/types/register.ts';
import {
  attemptIn,
  encodeNote,
  isRepeatOf,
  LEAF_ATTEMPTS,
  MEMBER_ATTEMPTS,
  notePath,
  type RequestDigest,
} from './attempt-notes.ts';
import { EffectRecorder } from './effect-recorder.ts';

/** How long a retry is recognised. A longer time keeps more records. */
export const OPERATION_TTL_MS = 10 * 60_000;

/**
 * The maximum number of ids that one node accepts in that time. Each is two records of about 100 bytes on every member.
 * Users share it (cluster/fair-share.ts). An id is never revoked, because its retry would be applied twice.
 */
export const OPERATIONS_MAX = 100_000;

export const OPERATION_ID_BYTES_MAX = 128;

/** Bounds what a corrupt record can allocate. A batch has at most 10,000 edits, and an edit can have several events. */
const BATCH_EVENTS_MAX = 1_000_000;

const encoder = new TextEncoder();

/** Who has asked for a write, and with what. */
export interface Requester {
  readonly user?: string | undefined;
  readonly request?: RequestDigest | undefined;
}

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
   * `edits` are those of the current attempt, which have the same paths. Throws `InvalidOption`, `IdempotencyKeyReused`.
   */
  earlier(id: string, edits: readonly Edit[], nowMs: number, request?: RequestDigest): Try | null {
    const entries = liveEntries(this.#engine.read(pathOf(id)).entries, nowMs);
    const trusted = entries.filter((entry) => this.#isTrustedId(entry));
    const tries = this.#attemptsOf(request, trusted).map((entry) => {
      const dots = eventsOf(entry);
      return { dots, isHere: this.#areHere(dots, edits) };
    });
    return tries.find(({ isHere }) => isHere) ?? tries[0] ?? null;
  }

  /**
   * Returns the id's dots that `request` repeats. Members that were cut off may have accepted different requests under one
   * id. An attempt has no note if an earlier release made it, or if it was reverted.
   */
  #attemptsOf(request: RequestDigest | undefined, entries: readonly Entry[]): readonly Entry[] {
    const noted = entries.flatMap((entry) => {
      const path = this.#engine.pathOf(entry.actor, entry.n - 1) ?? '';
      const isNote = path.startsWith(MEMBER_ATTEMPTS) || path.startsWith(LEAF_ATTEMPTS);
      const note = isNote ? attemptIn(path, this.#engine.storedRecord(path)) : null;
      return note === null ? [] : [{ entry, note }];
    });
    if (noted.length === 0) return entries;
    const repeated = noted.filter(({ note }) => isRepeatOf(request, note.request));
    if (repeated.length === 0) throw keyReused();
    return repeated.map(({ entry }) => entry);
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
   * Returns the write's edits plus those of its note and its id. Throws `InvalidOption`, `Overloaded`, or the error of a
   * `Refusal`.
   */
  remembered(
    id: string,
    edits: readonly Edit[],
    nowMs: number,
    { user = OWNER_USER, request }: Requester = {},
  ): Edit[] {
    // Throw before anything is written, because half of a batch cannot be rolled back.
    for (const edit of edits) if (edit instanceof Refusal) throw edit.why;
    const path = pathOf(id);
    this.#claimRoom(user, nowMs);
    const expiresMs = nowMs + OPERATION_TTL_MS;
    const isMember = this.#identity.self.role === 'member';
    const recorder = isMember ? new EffectRecorder(this.#engine) : undefined;
    const batch = edits.map((edit) => recorder?.watch(edit) ?? edit);
    // The number of the first event is known once the first edit is applied.
    let first = 0;
    const kind = isMember ? MEMBER_ATTEMPTS : LEAF_ATTEMPTS;
    const pathOfNote = notePath(kind, path.slice(OPERATIONS.length), expiresMs, this.#identity.node);
    const note = (): Uint8Array => {
      // ⚑ retry-later: an attempt that has overwritten a part of another one must win, whatever the wall clocks say.
      const time = Math.max(Math.floor(nowMs) * 1000, (recorder?.seenTime ?? 0) + 1);
      return encodeNote({ first, time, request, effects: recorder?.effects });
    };
    batch.push(setLazily(pathOfNote, note, expiresMs));
    batch.push(setLazily(path, () => first, expiresMs));
    const opening = batch[0] as Edit;
    const decide: Edit['decide'] = (seen, dot) => {
      first = dot.n;
      return opening.decide(seen, dot);
    };
    batch[0] = { ...opening, decide };
    return batch;
  }

  /** Throws `Overloaded`. */
  #claimRoom(user: string, nowMs: number): void {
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
  }
}

export function keyReused(): HearsayError {
  const text =
    'A different write with this idempotency key or operationId was applied, so this one wrote nothing. Use a new key only if this is not a retry.';
  return new HearsayError('IdempotencyKeyReused', text);
}

/** Sets a register to a value that depends on the edits before it. */
const setLazily = (path: Path, value: () => Value, expiresMs: number): Edit => ({
  path,
  decide: (seen, dot) => setRegister(path, value(), expiresMs).decide(seen, dot),
});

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
