/**
 * Deletes the keys whose deadline has passed (crdts/deadlines/deadline.ts).
 *
 * An extension of a deadline rewrites no value, so the values would not survive a concurrent delete. A member therefore first reads
 * from all other holders, and so learns of each extension that one of them has accepted. While a holder is off, expired keys stay
 * stored, as tombstones do.
 *
 *     idle ──expiry.ts offers a deadline──▶ wanted ──all holders are present──▶ asking ──all have answered──▶ deleting
 *       ▲                                                                                                        │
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
import type { Outcome } from '../../protocol/terms.ts';
import type { Requests } from '../../quorum/requests.ts';
import type { Core, Now } from '../../sync/core.ts';
import type { ExpiryTurns } from './expiry-turns.ts';

/** As in expiry.ts. More would delay other work for longer. */
const RECORDS_A_SWEEP = 500;
const READ_MS = 10_000;

interface Deleting {
  readonly type: 'deleting';
  /** This member has every extension of the deadlines up to this time. */
  readonly dueMs: number;
  /** The last finished entry of the index of expiry times. */
  last: { readonly expires: number; readonly path: Path } | undefined;
  /** Where the previous sweep stopped inside a large key. */
  resumeAt: Path;
}

type State = { readonly type: 'idle' | 'wanted' | 'asking' } | Deleting;

export interface KeyExpiryParts {
  readonly core: Core;
  readonly turns: ExpiryTurns;
  /** Its components do not exist yet when this is created. */
  readonly replica: {
    readonly requests: Requests;
    readonly batches: { readonly durable: number };
    write(edits: readonly Edit[]): unknown;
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
    if (this.#state.type === 'idle' && !this.#isHeld(path)) this.#state = { type: 'wanted' };
    return true;
  }

  #isHeld(flag: Path): boolean {
    const { core, mayBeOutdated } = this.#parts;
    return core.engine.read(flag).entries.some(({ kind, time }) => kind === 'live' && mayBeOutdated(wallMsOf(time)));
  }

  sweep(now: Now): void {
    if (this.#state.type === 'wanted') this.#ask(now);
    if (this.#state.type === 'deleting') this.#deleteSome(this.#state);
  }

  #ask(now: Now): void {
    const { core, turns, replica, areHoldersPresent } = this.#parts;
    this.#state = { type: 'idle' };
    const dueMs = Math.floor(turns.take(now).dueMs);
    if (dueMs < 0 || !areHoldersPresent()) return core.count('expiry: keys wait for a holder');
    const done = ({ isReached }: Outcome): void => {
      this.#state = isReached ? { type: 'deleting', dueMs, last: undefined, resumeAt: '' } : { type: 'idle' };
    };
    this.#state = { type: 'asking' };
    try {
      replica.requests.read(keyRange(''), 'all', now.monoMs + READ_MS, now, replica.batches.durable, null, done);
    } catch (error) {
      this.#state = { type: 'idle' };
      if (!hasCode(error, ['Overloaded'])) throw error;
    }
  }

  #deleteSome(state: Deleting): void {
    const { dueMs, last } = state;
    const page = this.#parts.core.engine.expiring(last?.expires ?? 0, dueMs, RECORDS_A_SWEEP, last?.path);
    this.#recordsLeft = RECORDS_A_SWEEP;
    for (const entry of page) {
      try {
        if (isDeadlinePath(entry.path) && !this.#isHeld(entry.path) && !this.#deleteKey(entry.path, state)) return;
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
        replica.write(edits);
        return false;
      }
      this.#recordsLeft--;
      if (path !== flag && isPresent(path, entries, 0) && isHiddenBy(deadline, entries, state.dueMs))
        edits.push(removalOf(path));
    }
    replica.write([...edits, removalOf(flag)]);
    core.count('expiry: keys removed');
    return true;
  }
}
