/**
 * Decides where a request for a named space runs.
 *
 *     this member is a serving holder ─▶ here
 *     another one answers             ─▶ there (forwarding.ts)
 *     none, and `sloppy` is set       ─▶ here, in a guest copy, if the write needs no earlier value
 *     otherwise                       ─▶ `SpaceUnavailable`
 *
 * Opening a space stores nothing, so a request that only reads never creates one.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import type { Replica } from '../../../core/replica/replica.ts';
import type { SpaceUser } from '../../../runtime/spaces/open-spaces.ts';
import type { ApiSpaces } from '../../types/api-spaces.ts';
import { type Answer, isWrite, type Route } from '../route.ts';
import type { RequestPermit } from '../server/permits.ts';
import { type Forwarding, forward, spaceUnavailable } from './forwarding.ts';

/** The interval at which a watch checks that this member still serves its space. */
const HOLDER_CHECK_MS = 1_000;

export interface SpaceRequest extends Forwarding {
  /** Undefined for an in-process call. */
  readonly permit: RequestPermit | undefined;
  /** Whether another member has forwarded the request. */
  readonly isForwarded: boolean;
  /** Whether the store has write rules. */
  readonly hasRules: boolean;
}

/** The answer to a forwarded request that this member has not run, and that another holder may take. */
export class NotRun extends HearsayError {
  constructor() {
    super('SpaceUnavailable', 'This member does not serve the space.');
  }
}

export async function answerInSpace(request: SpaceRequest): Promise<Answer> {
  const { spaces, space, isForwarded } = request;
  if (isForwarded && (!isServing(spaces, space, ['SpaceDeleted']) || lacksRulesFor(request))) throw new NotRun();
  const { isHere, nodes } = spaces.route(space);
  if (isHere) return answerHere(request, false);
  const answer = await forward(request, nodes);
  if (answer !== undefined) return answer;
  // The space may have moved while the holders were asked.
  const now = spaces.route(space);
  if (now.isHere) return answerHere(request, false);
  const others = now.nodes.filter((node) => !nodes.includes(node));
  return (await forward(request, others)) ?? storeHint(request);
}

/** Another holder may have the cluster's write rules. */
const lacksRulesFor = ({ route, call }: SpaceRequest): boolean =>
  route.needs === 'write' &&
  (hostOf(call.store).context?.observed as Replica | undefined)?.rules?.evaluator.lacksRules === true;

/**
 * A guest copy cannot replace or remove what it has not seen. A write rule or a quota would check the write against an
 * empty space, and so allow too much. Throws `SpaceUnavailable`.
 */
function storeHint(request: SpaceRequest): Promise<Answer> {
  const { space, route, call, hasRules } = request;
  if (route.isBlind?.(call) !== true || hasRules || call.caller.token?.quotaBytes !== undefined) {
    const why = isWrite(route)
      ? 'This write, or its rule or quota, depends on earlier values, so it cannot be stored as a hint. '
      : '';
    throw spaceUnavailable(space, `${why}Retry when a holder is back.`);
  }
  if (call.query.flag('sloppy')) return answerHere(request, true);
  throw spaceUnavailable(space, 'Retry when a holder is back, or set "sloppy" to store the write here until then.');
}

/** Keeps the space open until the handler has returned, or its stream has ended. */
async function answerHere(request: SpaceRequest, isHint: boolean): Promise<Answer> {
  const { spaces, space, route, call, permit } = request;
  const outer = call.signal();
  const { token } = call.caller;
  const wait = { timeoutMs: call.query.number('timeoutMs'), signal: outer, sloppy: isHint };
  const opened = await spaces.open(space, wait, permit && spaceUserOf(permit, route));
  const release = (): void => opened.release();
  // The space may have moved while the request waited for it. The copy here may then be empty.
  if (!isHint && !isServing(spaces, space)) {
    release();
    return answerInSpace(request);
  }
  const isStream = route.answer.type === 'events' || route.answer.type === 'bytes';
  const lifetime = isStream ? new StreamLifetime(outer, release) : undefined;
  try {
    if (token !== null && isWrite(route)) spaces.countCreation(space, token);
    const answer = await route.handle({
      ...call,
      store: opened.store,
      isHint,
      signal: () => lifetime?.signal ?? outer,
    });
    if (lifetime === undefined) return answer;
    // A former holder gets no more changes. The client resumes its watch, which is then forwarded.
    if (route.method === 'GET' && 'events' in answer) lifetime.endUnless(() => isServing(spaces, space));
    if ('events' in answer) return { events: lifetime.around(answer.events) };
    return 'bytes' in answer ? { ...answer, bytes: lifetime.around(answer.bytes) } : answer;
  } catch (error) {
    lifetime?.end();
    throw error;
  } finally {
    if (lifetime === undefined) release();
  }
}

function spaceUserOf(permit: RequestPermit, route: Route): SpaceUser {
  const text = 'The member needed the room of this space for another user. The write may have been applied.';
  const revoke = (reason: Error): void =>
    permit.abort(isWrite(route) ? new HearsayError('OutcomeUnknown', text) : reason);
  return { user: permit.user, revoke };
}

/** False too if the space was deleted, spaces are off here, or the store has closed. Errors with `thrown` codes pass. */
function isServing(spaces: ApiSpaces, space: string, thrown: readonly string[] = []): boolean {
  try {
    return spaces.route(space).isHere;
  } catch (error) {
    if (error instanceof HearsayError && !thrown.includes(error.code)) return false;
    throw error;
  }
}

/** Releases a space when its stream ends or the request is aborted, even if the stream was never read. */
class StreamLifetime {
  readonly #controller = new AbortController();
  readonly #outer: AbortSignal;
  readonly #release: () => void;
  #timer: NodeJS.Timeout | undefined;

  constructor(outer: AbortSignal, release: () => void) {
    this.#outer = outer;
    this.#release = release;
    outer.addEventListener('abort', this.end);
    if (outer.aborted) this.end();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  readonly end = (): void => {
    clearInterval(this.#timer);
    this.#outer.removeEventListener('abort', this.end);
    this.#controller.abort(this.#outer.reason);
    this.#release();
  };

  endUnless(isWanted: () => boolean): void {
    if (!this.signal.aborted) this.#timer = setInterval(() => isWanted() || this.end(), HOLDER_CHECK_MS).unref();
  }

  around<Item>(items: AsyncIterable<Item>): AsyncIterableIterator<Item> {
    const source = items[Symbol.asyncIterator]();
    const next = async (): Promise<IteratorResult<Item>> => {
      try {
        const result = await source.next();
        if (result.done === true) this.end();
        return result;
      } catch (error) {
        this.end();
        throw error;
      }
    };
    const close = async (): Promise<IteratorResult<Item>> => {
      this.end();
      await source.return?.();
      return { done: true, value: undefined };
    };
    const stream = { next, return: close, [Symbol.asyncIterator]: () => stream };
    return stream;
  }
}
