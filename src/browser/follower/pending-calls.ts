/**
 * The calls that this tab has sent to the leader tab, until they are answered. leader-calls.ts decides which of the app's calls go there.
 *
 * A leader may close before it answers, so each new leader gets the unanswered calls again. A method may therefore run more
 * than once. The first answer settles the call, and later answers are ignored.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { check } from '../../platform/system/checks.ts';
import { errorOf, type FromLeader, type ToLeader } from '../tabs/tabs.ts';

/** A call of a method in the leader that the leader has not answered. */
interface PendingCall {
  readonly method: string;
  readonly values: readonly unknown[];
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
}

export class PendingCalls {
  /** This tab's random name. The leader addresses its answers to it. */
  readonly #tab: string;
  /** Posts a message to whichever tab leads. The message is lost if no tab does. */
  readonly #send: (message: ToLeader) => void;
  /** The unanswered calls, by id. */
  readonly #calls = new Map<number, PendingCall>();
  /** The id of the latest call. Ids are never reused. */
  #lastCallId = 0;

  constructor(tab: string, send: (message: ToLeader) => void) {
    this.#tab = tab;
    this.#send = send;
  }

  /** Sends a call and resolves to its result. Rejects with `InvalidOption` if `values` cannot be copied to another tab. */
  ask(method: string, values: readonly unknown[]): Promise<unknown> {
    this.#lastCallId++;
    const id = this.#lastCallId;
    try {
      this.#sendCall(id, method, values);
    } catch (error) {
      const text = `Cannot copy the arguments of ${method}() to the leader tab: ${(error as Error).message}`;
      return Promise.reject(new HearsayError('InvalidOption', text, {}, error));
    }
    return new Promise((resolve, reject) => this.#calls.set(id, { method, values, resolve, reject }));
  }

  #sendCall(id: number, method: string, values: readonly unknown[]): void {
    this.#send({ tab: this.#tab, type: method === 'give' ? 'ask' : 'question', question: { id, method, values } });
  }

  /** Settles the call that `message` answers, unless it has settled already. */
  finish(message: Extract<FromLeader, { type: 'answer' }>): void {
    const call = this.#calls.get(message.id);
    this.#calls.delete(message.id);
    if (message.error === undefined) call?.resolve(message.value);
    else call?.reject(errorOf(message.error));
  }

  /** Resends all unanswered calls, oldest first. */
  repeat(): void {
    for (const [id, { method, values }] of this.#calls) this.#sendCall(id, method, values);
  }

  /** Rejects all unanswered calls with `error`. */
  rejectAll(error: HearsayError): void {
    for (const { reject } of this.#calls.values()) reject(error);
    this.#calls.clear();
  }
}

/**
 * Races `answer` against `signal`. A signal cannot be sent to another tab, so an abort ends the wait and the answer is
 * ignored.
 */
export async function until<Answer>(signal: AbortSignal | undefined, answer: Promise<Answer>): Promise<Answer> {
  answer.catch(() => {});
  check('signal', signal, signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
  if (signal === undefined) return answer;
  signal.throwIfAborted();
  let onAbort = (): void => {};
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(signal.reason);
    signal.addEventListener('abort', onAbort);
  });
  return Promise.race([answer, aborted]).finally(() => signal.removeEventListener('abort', onAbort));
}
