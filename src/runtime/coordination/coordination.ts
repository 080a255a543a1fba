/**
 * Agreed keys, locks, leases and queues over a gateway. A store, the HTTP client and the simulator each make one.
 * docs/backend/AGREEMENT.md describes the features.
 *
 *     call.ts     one operation and its retries       key.ts     agreed keys
 *     hold.ts     renews and times a grant            lease.ts   locks and leases
 *     caller.ts   shared state, and closing           queue.ts, worker.ts
 *     turns.ts    orders local updates of a key
 */
import type { Storable, Value } from '../../../crdts/encoding/value.ts';
import { Caller, type CoordinationOptions } from './caller.ts';
import type { Environment, Gateway } from './gateway.ts';
import { type AgreedKey, agreedKey } from './key.ts';
import { type HeldLock, type LeaseHandle, leaseHandle, lock, type LockOptions } from './lease.ts';
import { type Queue, queue } from './queue.ts';

export type { CallOptions } from './arguments.ts';
export type { AgreedKey, AgreedReadOptions, AgreedUpdate, AgreedValue } from './key.ts';
export type { HeldLock, Lease, LeaseHandle, LeaseHolder, LeaseOptions, LockOptions } from './lease.ts';
export type { AddJobOptions, Queue, QueueCounts, QueuedJob } from './queue.ts';
export type { Job, QueueWorker, WorkOptions } from './worker.ts';

/** Calls throw `AgreementOff` until `hearsay agreement init` has run, and `NoMajority` or `OutcomeUnknown` in an outage. */
export interface Coordinating {
  /** Returns a handle for a linearizable key. Agreed keys are separate from ordinary keys of the same name. */
  agreed<T extends Storable<T> = Value>(key: string): AgreedKey<T>;
  /**
   * Waits for the lease `name`, runs `run` while renewing it, and releases it when `run` has settled. Returns the result
   * of `run`. If the signal aborted meanwhile, it rejects with its reason, such as `LeaseLost`. Locks are not reentrant.
   */
  lock<Result>(name: string, run: (lock: HeldLock) => Result | Promise<Result>, options?: LockOptions): Promise<Result>;
  /** Returns a handle for the lease that `lock` uses, to hold it without a function or to see who holds it. */
  lease(name: string): LeaseHandle;
  /** Returns a handle for a work queue. */
  queue<T extends Storable<T> = Value>(name: string): Queue<T>;
}

export interface Coordination extends Coordinating {
  /** Ends all calls, watches, workers and leases. Waits up to 1 s for holders to release. Idempotent. */
  close(): Promise<void>;
}

/** A function in place of `gateway` is called for each try. The methods of the result need no `this`. */
export function coordinate(
  gateway: Gateway | (() => Promise<Gateway>),
  environment: Environment,
  options: CoordinationOptions = {},
): Coordination {
  const caller = new Caller(gateway, environment, options);
  const allowed = (): Caller => {
    options.guard?.();
    return caller;
  };
  return {
    agreed: (key) => agreedKey(allowed(), key),
    lock: (name, run, given = {}) => allowed().track(lock(caller, name, run, given)),
    lease: (name) => leaseHandle(allowed(), name),
    queue: (name) => queue(allowed(), name),
    close: () => caller.close(),
  };
}
