/**
 * Leases and locks. A lock is a lease that is held while a function runs. hold.ts renews a lease once it is granted.
 *
 * Waiters are served in the order of their tickets (src/core/agreement/lease-waiters.ts). Of the callers in one store or
 * client, only the first waits at the leader. The others get their ticket from a read, and wait here.
 *
 * Invariant: a lease that is granted to this caller is either handed to the user or released. If the voters cannot be
 * reached for that, it expires.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { checkName } from '../../core/protocol/agreement-check.ts';
import { afterTicket, type AgreedRow, type LeaseRow, type Outcome } from '../../core/protocol/agreement.ts';
import type { Task } from '../../platform/system/task.ts';
import { Call, isOutage, send, TIMEOUT_MS } from './call.ts';
import type { Caller } from './caller.ts';
import { check, checkFunction } from '../../platform/system/checks.ts';
import { type CallOptions, checkLabel, checkTtl } from './arguments.ts';
import { Hold } from './hold.ts';
import type { AgreedReadOptions } from './key.ts';

/**
 * The default duration. A lease is renewed after a third of it, and the rest must outlast an election. After a lease
 * holder crashes, others wait this long.
 */
const TTL_MS = 10_000;
/** If this many grants expire on their way, the duration is too short for the network, and the call fails. */
const LATE_GRANTS_MAX = 3;

export interface LeaseOptions {
  /** How long the lease lasts without a renewal, from 100 ms to 7 days. Default: 10,000. */
  readonly ttlMs?: number | undefined;
  /** A label that others see. It grants nothing: two callers with one owner still exclude each other. */
  readonly owner?: string | undefined;
  /** Maximum wait for the lease, in milliseconds. The call then throws `Timeout`. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** Ends the wait. With `lock`, it also aborts the signal that the function gets. */
  readonly signal?: AbortSignal | undefined;
}

export interface LockOptions extends LeaseOptions {
  /** Throws `LockHeld` instead of waiting. Default: false. */
  readonly ifAvailable?: boolean | undefined;
}

export interface HeldLock {
  /** The fencing token. Each later holder has a greater one. */
  readonly token: number;
  /** Aborts with `LeaseLost` when the lease is lost, and with `StorageClosed` when the store closes. */
  readonly signal: AbortSignal;
  /** Checks the clocks, without a request. After a pause, it is false before any timer has aborted the signal. */
  readonly isHeld: () => boolean;
}

/** A lease that is renewed until it is released or lost. */
export interface Lease extends HeldLock, AsyncDisposable {
  /** Aborts the signal. Never rejects: a lease that cannot be released expires. Idempotent. */
  readonly release: () => Promise<void>;
}

/** What `acquire` really returns. Feeds use it to pass their lease on to a consumer in another process. */
export interface ReservableLease extends Lease {
  /** Returns for how long the lease is certainly held. From then on, closing lets it expire instead of releasing it. */
  readonly reserve: () => number;
}

export interface LeaseHolder {
  readonly owner: string;
  /** The fencing token, or -1 for a lease from before a recovery. */
  readonly token: number;
  readonly ttlMs: number;
}

export interface LeaseHandle {
  /** Waits for the lease, behind earlier callers. Once it waits behind a holder, it also waits through outages. */
  acquire(options?: LeaseOptions): Promise<Lease>;
  /** Returns null if the lease is held. */
  tryAcquire(options?: LeaseOptions): Promise<Lease | null>;
  /** Returns who holds the lease, or null. */
  holder(options?: AgreedReadOptions): Promise<LeaseHolder | null>;
  /** Yields the holder in the local view, and then each new one. It may lag and skip holders. */
  watch(options?: Pick<CallOptions, 'signal'>): AsyncIterable<LeaseHolder | null>;
}

export function leaseHandle(caller: Caller, name: string): LeaseHandle {
  checkName(name);
  const range = { kind: 'lease', name } as const;
  const take = async (options: LockOptions): Promise<ReservableLease> => {
    const grant = await acquire(caller, name, options);
    const { signal, isHeld } = grant.hold;
    const release = (): Promise<void> => {
      grant.hold.lose('it was released');
      return grant.release();
    };
    if (signal.aborted) await release();
    signal.throwIfAborted();
    let isReserved = false;
    const reserve = (): number => {
      isReserved = true;
      return isHeld() ? grant.hold.leftMs() : 0;
    };
    // No function will return and release it, so closing does.
    signal.addEventListener('abort', () => void (isReserved || release()));
    return { token: grant.token, signal, isHeld, release, reserve, [Symbol.asyncDispose]: release };
  };
  return {
    acquire: (options = {}) => caller.track(take({ ...options, ifAvailable: false })),
    tryAcquire: (options = {}) =>
      caller.track(take({ ...options, ifAvailable: true })).catch((error: unknown) => {
        if (hasCode(error, ['LockHeld'])) return null;
        throw error;
      }),
    async holder(options = {}) {
      caller.enter(options);
      if (options.isLocal) return holderOf((await caller.view(range, options))[0]);
      return holderOf((await send(caller, { type: 'read', ...range }, options)).row);
    },
    watch: ({ signal } = {}) =>
      caller.watch(
        range,
        signal,
        ([row]) => holderOf(row)?.token ?? 0,
        ([row]) => holderOf(row),
      ),
  };
}

const holderOf = (row: AgreedRow | null | undefined): LeaseHolder | null =>
  row?.kind === 'lease' ? { owner: row.owner, token: row.token, ttlMs: row.ttlMs } : null;

export async function lock<Result>(
  caller: Caller,
  name: string,
  run: (lock: HeldLock) => Result | Promise<Result>,
  options: LockOptions,
): Promise<Result> {
  checkName(name);
  checkFunction('run', run);
  const { token, hold, release } = await acquire(caller, name, options, options.signal);
  const { signal, isHeld } = hold;
  const throwIfOver = (): void => {
    isHeld();
    signal.throwIfAborted();
  };
  try {
    throwIfOver();
    const [settled] = await Promise.allSettled([(async () => run({ token, signal, isHeld }))()]);
    // A function that was interrupted has not run under the lock from start to end, whatever it returned.
    throwIfOver();
    if (settled.status === 'rejected') throw settled.reason;
    return settled.value;
  } finally {
    const wasHeld = isHeld();
    const released = release();
    if (wasHeld) await released;
  }
}

interface Grant {
  readonly token: number;
  readonly hold: Hold;
  readonly release: () => Promise<void>;
}

/** `stop` aborts the lease's signal without ending the lease. */
async function acquire(caller: Caller, name: string, options: LockOptions, stop?: AbortSignal): Promise<Grant> {
  const { ttlMs = TTL_MS, owner = caller.owner, ifAvailable = false } = options;
  caller.enter(options);
  checkTtl('ttlMs', ttlMs);
  checkLabel('owner', owner);
  check('ifAvailable', ifAvailable, typeof ifAvailable === 'boolean', 'a boolean');
  const task = caller.timedTask(`the lease ${JSON.stringify(name)}`, options);
  task.keepAlive();
  const turn = ifAvailable ? undefined : caller.acquires.take(name);
  let ticket: number | undefined;
  let call: Call | undefined;
  try {
    if (turn?.isFirst === false) {
      ticket = (await send(caller, { type: 'read', kind: 'lease', name }, { signal: task.signal })).revision;
      await task.race(turn.begun);
    }
    for (let failures = 0, lateGrants = 0, after = ticket; ; ) {
      try {
        if (after !== undefined) {
          await caller.wait('lease', name, afterTicket(after), task).finally(() => (after = undefined));
          failures = 0;
        }
        if (!call?.isUnresolved) call = new Call(caller, { type: 'acquire', name, owner, ttlMs }, ticket);
        const outcome = await call.send({ signal: task.signal });
        if (outcome.isDone) {
          const hold = new Hold(caller, call, { type: 'renew', name, token: outcome.revision }, ttlMs, stop);
          const grant = await begin(caller, name, outcome, hold, task);
          if (grant !== null) return grant;
          if (++lateGrants < LATE_GRANTS_MAX) continue;
          const text = `The lease ${JSON.stringify(name)} expires before its grant arrives. Increase ttlMs.`;
          throw new HearsayError('LeaseLost', text, { name, ttlMs });
        }
        if (ifAvailable) throw held(name, outcome.row as LeaseRow | null);
        after = ticket ??= outcome.revision;
      } catch (error) {
        // The caller does not get the lease, whatever became of the request.
        task.signal.throwIfAborted();
        if (ticket === undefined || !isOutage(error)) throw error;
        await task.backOff(++failures, 100, 1000);
      }
    }
  } finally {
    task.end();
    turn?.end();
    if (call?.isUnresolved) void caller.track(releaseIfGranted(caller, name, call));
  }
}

/** Returns null, and releases the lease, if it cannot be trusted any more. */
async function begin(caller: Caller, name: string, outcome: Outcome, hold: Hold, task: Task): Promise<Grant | null> {
  const token = outcome.revision;
  let releasing: Promise<void> | undefined;
  const release = (): Promise<void> => {
    // The holder must stop trusting the lease before another can get it.
    hold.end();
    return (releasing ??= caller.track(sendRelease(caller, name, token)));
  };
  let isUsable = false;
  try {
    // A repeated request gets the current row, which may belong to a later holder.
    isUsable = holderOf(outcome.row)?.token === token && (await task.race(hold.begin()));
  } finally {
    if (!isUsable) void release();
  }
  return isUsable ? { token, hold, release } : null;
}

async function sendRelease(caller: Caller, name: string, token: number): Promise<void> {
  // A lease that cannot be released expires.
  await new Call(caller, { type: 'release', name, token }).send({ isLate: true }).catch(() => {});
}

async function releaseIfGranted(caller: Caller, name: string, call: Call): Promise<void> {
  const outcome = await call.send({ isLate: true, timeoutMs: TIMEOUT_MS }).catch(() => null);
  if (outcome?.isDone) await sendRelease(caller, name, outcome.revision);
}

function held(name: string, row: LeaseRow | null): HearsayError {
  const by = row === null ? '' : ` by ${JSON.stringify(row.owner)}`;
  return new HearsayError('LockHeld', `The lock ${JSON.stringify(name)} is held${by}.`, { name, ...holderOf(row) });
}
