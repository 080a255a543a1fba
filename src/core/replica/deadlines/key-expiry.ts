/**
 * Deletes the keys whose deadline has passed (crdts/deadlines/deadline.ts).
 *
 * An extension of a deadline rewrites no value, so the values would not survive a concurrent delete. A member must therefore first
 * learn of each extension that another holder has accepted. If all are connected, it reads from them. Otherwise it waits until each
 * has seen the deadline, and has been heard since that passed (../members/horizon.ts). A holder cannot extend such a key any more.
 *
 *     idle ──expiry.ts offers a deadline──▶ wanted ──all holders are present──▶ asking ──all have answered──▶ deleting
 *       ▲                                      └──────────all holders have been heard about it──────────────────▶│
 *       └───────────────────────────────────────────no key is left───────────────────────────────────────────────┘
 *
 * A key's flag goes last, so the rest of a large key stays hidden, and any member continues after a crash.
 */
import { wallMsOf } from '../../../../crdts/causality/timestamp.ts';
import { deadlineOf, isHiddenBy } from '../../../../crdts/deadlines/deadline.ts';
import { isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { type Edit, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { isPresent, removalOf } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, keyPrefixOf, keyRange, type Path } from '../../../../crdts/encoding/path.ts';
import { expiryOf, ofKind } from '../../../../crdts/records/record.ts';
import type { Outcome } from '../../protocol/terms.ts';
import type { Requests } from '../../quorum/requests.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { Horizon } from '../members/horizon.ts';
import type { ExpiryTurns } from '../data/expiry-turns.ts';

/** As in expiry.ts. More would delay other work for longer. */
const RECORDS_A_SWEEP = 500;
const READ_MS = 10_000;

interface Deleting {
  readonly type: 'deleting';
  readonly dueMs: number;
  /** All holders have just answered a read. Otherwise only the keys that they have been heard about may go. */
  readonly isRead: boolean;
  /** The last finished entry of the index of expiry times. */
  last: { readonly expires: number; readonly path: Path } | undefined;
  /** Where the previous sweep stopped inside a large key. */
  resumeAt: Path;
}

type State = { readonly type: 'idle' | 'asking' } | { readonly type: 'wanted'; readonly flags: Path[] } | Deleting;

const deleting = (dueMs: number, isRead: boolean): Deleting => ({
  type: 'deleting',
  dueMs,
  isRead,
  last: undefined,
  resumeAt: '',
});

export interface KeyExpiryParts {
  readonly core: Core;
  readonly turns: ExpiryTurns;
  readonly horizon: Pick<Horizon, 'heardMs' | 'isStable'>;
  /** Its components do not exist yet when this is created. */
  readonly replica: {
    readonly requests: Requests;
    readonly batches: { readonly durable: number };
    applyEdits(edits: readonly Edit[]): unknown;
  };
  /** Whether all other holders are connected, and agree with this member's wall clock. */
  readonly areHoldersPresent: () => boolean;
  /** Whether a device may still return a later deadline than one that was set at this time (../recovery/recovery.ts). */
  readonly mayBeOutdated: (writtenMs: number) => boolean;
}

export class KeyExpiry {
  readonly #parts: KeyExpiryParts;
  #state: State = { type: 'idle' };
  /** The records that the current sweep may still read. */
  #recordsLeft = 0;

  constructor(parts: KeyExpiryParts) {
    this.#parts = parts;
  }

  /** True if the next sweep should come soon. */
  get isDeleting(): boolean {
    return this.#state.type === 'deleting';
  }

  /** Takes over an expired record if it is a deadline, and then returns true. */
  retain(path: Path): boolean {
    if (!isDeadlinePath(path)) return false;
    if (this.#state.type === 'idle' && !this.#isHeld(path)) this.#state = { type: 'wanted', flags: [] };
    if (this.#state.type === 'wanted') this.#state.flags.push(path);
    return true;
  }

  /** Whether the key must stay for now, because a device may still return a later deadline after a restore. */
  #isHeld(flag: Path): boolean {
    const { core, mayBeOutdated } = this.#parts;
    return core.engine.read(flag).entries.some(({ kind, time }) => kind === 'live' && mayBeOutdated(wallMsOf(time)));
  }

  /** ⚑ expiry-heard: a deadline may arrive after it has passed, as from a leaf. A holder that has not seen it can still set a later one. */
  #isHeard(flag: Path, dueMs: number): boolean {
    const { core, horizon } = this.#parts;
    const { entries } = core.engine.read(flag);
    return ofKind(entries, 'live').every((entry) => horizon.isStable(entry)) && expiryOf(entries) <= dueMs;
  }

  sweep(now: Now): void {
    if (this.#state.type === 'wanted') this.#ask(this.#state.flags, now);
    if (this.#state.type === 'deleting') this.#deleteSome(this.#state);
  }

  #ask(flags: readonly Path[], now: Now): void {
    const { turns, replica, areHoldersPresent } = this.#parts;
    this.#state = { type: 'idle' };
    const dueMs = Math.floor(turns.take(now).dueMs);
    if (dueMs < 0 || !areHoldersPresent()) return this.#deleteHeard(flags, dueMs);
    const done = ({ isReached }: Outcome): void => {
      this.#state = isReached ? deleting(dueMs, true) : { type: 'idle' };
    };
    this.#state = { type: 'asking' };
    try {
      replica.requests.read(keyRange(''), 'all', now.monoMs + READ_MS, now, replica.batches.durable, null, done);
    } catch (error) {
      this.#state = { type: 'idle' };
      if (!hasCode(error, ['Overloaded'])) throw error;
    }
  }

  #deleteHeard(flags: readonly Path[], ownDueMs: number): void {
    const { core, horizon } = this.#parts;
    // The grace period is for the leaves whose extension is on its way to a holder.
    const dueMs = Math.min(ownDueMs, horizon.heardMs - core.pace.expiryGraceMs);
    if (flags.some((flag) => this.#isHeard(flag, dueMs) && !this.#isHeld(flag))) this.#state = deleting(dueMs, false);
    else core.count('expiry: keys wait for a holder');
  }

  #deleteSome(state: Deleting): void {
    const { dueMs, last } = state;
    const page = this.#parts.core.engine.expiring(last?.expires ?? 0, dueMs, RECORDS_A_SWEEP, last?.path);
    this.#recordsLeft = RECORDS_A_SWEEP;
    for (const entry of page) {
      try {
        const { path } = entry;
        const isDue = isDeadlinePath(path) && !this.#isHeld(path) && (state.isRead || this.#isHeard(path, dueMs));
        if (isDue && !this.#deleteKey(path, state)) return;
      } catch (error) {
        // The key waits for its repair, and must not block the others.
        if (!isCorruptionError(error)) throw error;
      }
      state.last = entry;
      state.resumeAt = '';
    }
    if (page.length < RECORDS_A_SWEEP) this.#state = { type: 'idle' };
  }

  /** Returns false if the sweep ends inside the key. */
  #deleteKey(flag: Path, state: Deleting): boolean {
    const { core, replica } = this.#parts;
    const key = keyPrefixOf(flag);
    const deadline = deadlineOf((path) => core.engine.read(path).entries, key);
    const start = state.resumeAt.startsWith(key) ? state.resumeAt : key;
    const edits: Edit[] = [];
    for (const [path, { entries }] of core.engine.records(start, endOfPrefix(key))) {
      if (this.#recordsLeft === 0) {
        state.resumeAt = path;
        replica.applyEdits(edits);
        return false;
      }
      this.#recordsLeft--;
      if (path !== flag && isPresent(path, entries, 0) && isHiddenBy(deadline, entries, state.dueMs))
        edits.push(removalOf(path));
    }
    replica.applyEdits([...edits, removalOf(flag)]);
    core.count('expiry: keys removed');
    return true;
  }
}
