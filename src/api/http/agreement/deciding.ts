/**
 * Runs an operation on the agreement table for an HTTP request, and retries it until its timeout.
 *
 * Invariant: once a try may have been executed, the request ends in its outcome or in `OutcomeUnknown`, whatever else
 * goes wrong. The facts of that error are the idempotency key and `since` with which the caller can repeat the request.
 *
 * A try is one attempt to submit the operation. It carries an id and `since`, a recent revision of the table. Neither
 * changes once a try may have been executed, so that the operation runs at most once. src/core/protocol/agreement.ts
 * explains the answers.
 */
import { hash, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode, HearsayError } from '../../../../crdts/errors/error.ts';
import { checkSpaceName } from '../../../core/cluster/space-name.ts';
import { FairShare, userOf } from '../../../core/cluster/fair-share.ts';
import type { Gateway } from '../../../runtime/coordination/gateway.ts';
import { checkOperation } from '../../../core/protocol/agreement-check.ts';
import { afterTicket, type Operation, type Outcome } from '../../../core/protocol/agreement.ts';
import type { ApiStore } from '../../types/api-store.ts';
import { OPERATION_HEADER, operationOf, WRITE_HEADERS } from '../consistency-options.ts';
import { invalidRequest, type Parameters } from '../request.ts';
import type { Call, Caller } from '../route.ts';
import { runningNodeOf } from '../../types/running-node.ts';
import { COUNT, integer } from '../schema.ts';
import { checkUnused } from './used-keys.ts';

/** Longer than an election. */
const TIMEOUT_MS = 5_000;
const RETRY_MS = 100;
/** Proxies give up after about a minute. This also limits how long a revoked token keeps waiting. */
export const WAIT_MS_MAX = 60_000;
/** Waiting requests hold permits (permits.ts). They may take a quarter, so that ordinary requests are always served. */
export const WAITING_MAX = 256;

export const TIMEOUT_PARAMETER = {
  timeoutMs: {
    schema: integer(1, WAIT_MS_MAX),
    description: 'How long to wait for the voters, in milliseconds. Default: 5,000.',
  },
} satisfies Parameters;

export const CHANGE_PARAMETERS = {
  ...TIMEOUT_PARAMETER,
  since: {
    schema: COUNT,
    description: `A recent revision, learned before the first try. Required with the header ${OPERATION_HEADER}.`,
  },
} satisfies Parameters;

export const CHANGE_HEADERS = {
  [OPERATION_HEADER]: {
    schema: WRITE_HEADERS[OPERATION_HEADER].schema,
    description: 'A request that is repeated with the same key and `since`, on any member, is executed at most once.',
  },
} satisfies Parameters;

/** The error codes of routes that read the local view, of those that ask the voters, and of those that change a row. */
export const VIEW_CODES = ['AgreementOff', 'InvalidKey', 'InvalidOption', 'KeyEmpty', 'KeyTooLong', 'StorageReadOnly'];
export const READ_CODES = [...VIEW_CODES, 'AgreementConflict', 'NoMajority', 'StorageFull'];
export const CHANGE_CODES = [
  ...READ_CODES,
  'AgreementFull',
  'IdempotencyKeyReused',
  'OutcomeUnknown',
  'ValueTooDeep',
  'ValueTooLarge',
];

/** Returns the gateway to the request's space. Throws `InvalidSpace`, `StorageReadOnly` for a directory, and `NotPermitted` on a leaf. */
export async function gatewayOf({ store, space, caller }: Pick<Call, 'store'> & Partial<Call>): Promise<Gateway> {
  // A stream uses the gateway only after its headers, when it can no longer answer with an error.
  if (space !== undefined) checkSpaceName(space);
  const node = runningNodeOf(store);
  const token = caller?.token ?? undefined;
  const isPlain = space === undefined && token?.user === undefined;
  const gateway = isPlain ? await node?.gateway?.() : node?.gatewayIn?.(space, token);
  if (gateway !== undefined) return gateway;
  const code = store.status().state === 'read-only' ? 'StorageReadOnly' : 'NotPermitted';
  throw new HearsayError(code, 'Only a running member serves agreed keys, leases and queues over HTTP.');
}

/**
 * Returns a request id that no other token can produce. A repeat may go to a member of another release and must get the
 * same id there, so the hashed text must not change.
 */
export const requestIdOf = (caller: Caller, ...parts: readonly string[]): string =>
  hash('sha256', `${caller.token === null ? 'local' : 'token'} ${operationOf(caller, JSON.stringify(parts))}`).slice(
    0,
    32,
  );

/**
 * `operationWith` can ask for an id that is the same in every repeat of the request. Throws `NoMajority`,
 * `OutcomeUnknown`, or the voters' refusal. `ticket` is the revision at which a waiter for a lease was first refused.
 * Sent as `since`, it lets the waiter take the lease that the leader keeps for it
 * (src/core/agreement/lease-waiters.ts).
 */
export async function decide(
  call: Call,
  operationWith: (id: () => string) => Operation,
  ticket?: number,
): Promise<Outcome> {
  const { caller, headers, query, part } = call;
  const callerKey = headers[OPERATION_HEADER]?.toString();
  let since = query.number('since');
  if ((callerKey === undefined) !== (since === undefined)) {
    throw invalidRequest(`Send the header ${OPERATION_HEADER} and 'since' together. See GET /v1/agreement/revision.`);
  }
  since ??= ticket;
  const idempotencyKey = callerKey ?? randomUUID();
  const operation = operationWith(() => requestIdOf(caller, idempotencyKey, part));
  const id = requestIdOf(caller, idempotencyKey, part, operation.type);
  checkOperation(operation);
  const noteUse = callerKey === undefined ? undefined : checkUnused(call, id);
  const gateway = await gatewayOf(call);
  const timeoutMs = query.number('timeoutMs') ?? TIMEOUT_MS;
  using deadline = new Deadline(call, timeoutMs);
  const { signal } = deadline;
  const lastTryMs = performance.now() + 0.9 * timeoutMs;
  const isChange = operation.type !== 'read';
  let isInDoubt = false;
  let reason = 'They did not answer in time.';
  try {
    for (;;) {
      since ??= await gateway.since(signal).catch(unlessNoMajority);
      if (since === undefined) {
        await sleep(RETRY_MS, undefined, { signal });
        continue;
      }
      signal.throwIfAborted();
      const wasInDoubt: boolean = isInDoubt;
      isInDoubt = isChange;
      const answer = await gateway.submit({ id, since, operation }, signal, userOf(caller.token));
      if (answer.type === 'outcome') {
        noteUse?.();
        return answer;
      }
      if (answer.type !== 'lost') isInDoubt = wasInDoubt;
      if (answer.type === 'refused') throw new HearsayError(answer.code, answer.message);
      if (answer.type === 'unavailable') reason = answer.reason;
      if (answer.type === 'forgotten') {
        // The caller may have sent this request before.
        isInDoubt ||= callerKey !== undefined;
        if (isInDoubt) throw new Forgotten();
        since = answer.revision;
      }
      // A try that the timeout cuts off would turn a certain failure into an unknown outcome.
      if (!isInDoubt && performance.now() + RETRY_MS > lastTryMs) throw noMajority(reason);
      await sleep(RETRY_MS, undefined, { signal });
    }
  } catch (error) {
    if (error instanceof Forgotten) throw unknown("The voters remember no requests as old or as new as 'since'.", {});
    if (isInDoubt) {
      const text = `To find out, repeat it with the header "${OPERATION_HEADER}: ${idempotencyKey}" and ?since=${since}.`;
      throw unknown(text, { idempotencyKey, since });
    }
    if (deadline.hasPassed) throw noMajority(reason);
    throw signal.aborted ? signal.reason : error;
  }
}

class Forgotten extends Error {}

function unlessNoMajority(error: unknown): undefined {
  if (!hasCode(error, ['NoMajority'])) throw error;
}

const unknown = (text: string, facts: Readonly<Record<string, unknown>>): HearsayError =>
  new HearsayError('OutcomeUnknown', `The request may or may not have been executed. ${text}`, facts);

const noMajority = (reason: string): HearsayError =>
  new HearsayError('NoMajority', `Cannot reach a majority of the voters, so the request was not executed. ${reason}`);

const waiters = new WeakMap<ApiStore, FairShare>();

const tooManyWaiters = (): HearsayError =>
  new HearsayError('Overloaded', `${WAITING_MAX} requests are already waiting for leases or jobs.`);

/**
 * Acquires a lease or claims a job, and tries again for up to `waitMs` whenever that may succeed. `waitedMs` is the time
 * before the last request to the voters. The lease cannot have started earlier.
 */
export async function decideWithin(
  call: Call,
  operation: Extract<Operation, { type: 'acquire' | 'claim' }>,
  waitMs: number,
): Promise<Outcome & { readonly waitedMs: number }> {
  const { store, headers } = call;
  if (waitMs > 0 && headers[OPERATION_HEADER] !== undefined) {
    throw invalidRequest(`'waitMs' makes several requests, so it cannot be used with the header ${OPERATION_HEADER}.`);
  }
  const beganMs = performance.now();
  using deadline = new Deadline(call, waitMs);
  let ticket: number | undefined;
  for (;;) {
    const waitedMs = Math.floor(performance.now() - beganMs);
    const outcome = { ...(await decide(call, () => operation, ticket)), waitedMs };
    if (outcome.isDone || waitMs === 0 || deadline.hasPassed) return outcome;
    const gateway = await gatewayOf(call);
    const room = waiters.get(store) ?? new FairShare(WAITING_MAX);
    waiters.set(store, room);
    // The last try was refused, so a request that loses its room has acquired nothing.
    const claim = room.claim(userOf(call.caller.token), () => deadline.abort(tooManyWaiters()));
    if (!claim.take()) throw tooManyWaiters();
    try {
      if (operation.type === 'claim') await gateway.wait('job', operation.name, outcome.revision, deadline.signal);
      else await gateway.wait('lease', operation.name, afterTicket((ticket ??= outcome.revision)), deadline.signal);
    } catch (error) {
      if (deadline.hasPassed) return outcome;
      throw error;
    } finally {
      claim.release();
    }
  }
}

/** A signal that aborts after `ms`, or with the request. */
class Deadline implements Disposable {
  readonly #controller = new AbortController();
  readonly #stopListening: () => void;
  readonly #timer: NodeJS.Timeout;
  hasPassed = false;

  constructor(call: Call, ms: number) {
    this.#stopListening = call.onAbort((reason) => this.#controller.abort(reason));
    this.#timer = setTimeout(() => {
      this.hasPassed = true;
      this.#controller.abort();
    }, ms);
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  abort(reason: Error): void {
    this.#controller.abort(reason);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    this.#stopListening();
  }
}
