/**
 * Chooses the node for each request of a client that has several URLs.
 *
 * The client stays with one node for as long as it responds, so consecutive calls see each other's writes. When that
 * node is down, the client moves to the next one that responds, in the order of the URLs.
 *
 * Invariant: a write goes to a second node only if it is certain that the first did not run it. The exception is a write
 * with an idempotency key under the option `retryWrites`. If both nodes run it, the members revert one attempt.
 *
 * A failed request rarely gives that certainty: a browser hides the reason, a proxy answers 502 either way, and a frozen
 * machine says nothing. So before a write, the client probes a node that has not responded in the last second. Only a
 * write that is sent just as its node fails ends in `OutcomeUnknown`.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { unlessAborted } from '../../platform/system/abort.ts';
import { ClientError, type Endpoint, isNotRun } from './http.ts';

/**
 * What may happen to a request whose node has stopped responding.
 *
 * - `read`: it is cancelled and sent to another node.
 * - `write`: it waits for its response until the idle timeout.
 * - `keyed write`: like a read, because its idempotency key makes it count once.
 * - `try`: it is cancelled. Its caller repeats it safely (src/runtime/coordination/call.ts).
 */
export type RequestKind = 'read' | 'write' | 'keyed write' | 'try';

/** Sends the request to `node`. `cancelled` aborts it. */
type Attempt<Result> = (node: Endpoint, cancelled?: AbortSignal) => Promise<Result>;

/** How long a response shows that a node is up. A request that has waited this long has its node probed. */
const FRESH_MS = 1_000;
/** How long a probe may take before the next node is probed too. The first node to respond is chosen. */
const HEAD_START_MS = 1_000;
/** The longest that a call takes to fail when no node responds. */
const PROBE_MS = 10_000;

/** The node cannot serve any request. These codes alone do not say whether a write has run. */
const DOWN = ['Unreachable', 'Closing', 'StorageClosed', 'StorageFailed'] as const;
/** The node is up and has changed nothing. Another node may be able to serve the request. */
const DECLINED = ['Leaving', 'NotReady', 'SignInOff', 'SignInUnavailable', 'SpaceUnavailable'] as const;

export class Failover {
  readonly nodes: readonly Endpoint[];
  /** The node that gets the next request, unless it turns out to be down. */
  current: Endpoint;
  /** When each node last responded. A node is absent if its last request got no response. */
  readonly #respondedMs = new Map<Endpoint, number>();
  readonly #probes = new Map<Endpoint, Promise<void>>();

  /** Throws `InvalidUrl` if there are no nodes. */
  constructor(nodes: readonly Endpoint[]) {
    const [first] = nodes;
    if (first === undefined) throw new ClientError('InvalidUrl', 'The list of node URLs is empty.');
    this.nodes = nodes;
    this.current = first;
  }

  /** Sends a request to each node at most once. Throws the last node's error, `OutcomeUnknown`, or the signal's reason. */
  async send<Result>(kind: RequestKind, signal: AbortSignal | undefined, attempt: Attempt<Result>): Promise<Result> {
    if (this.nodes.length === 1) return attempt(this.current);
    if (kind !== 'keyed write') return this.#sendInTurn(kind, signal, attempt);
    let mayHaveRun = false;
    try {
      return await this.#sendInTurn(kind, signal, attempt, () => (mayHaveRun = true));
    } catch (error) {
      // A later node's refusal, such as `SoldOut`, says nothing about the attempt that got no response.
      if (!mayHaveRun || !(error instanceof ClientError) || error.code === 'QuorumNotReached') throw error;
      const text = `A node may have applied the write without responding, and no other has confirmed it. ${error.message}`;
      throw new ClientError('OutcomeUnknown', text, { cause: error });
    }
  }

  /** With `onDoubt`, it also moves on from a node that may have run a write. */
  async #sendInTurn<Result>(
    kind: RequestKind,
    signal: AbortSignal | undefined,
    attempt: Attempt<Result>,
    onDoubt?: () => void,
  ): Promise<Result> {
    const failed = new Set<Endpoint>();
    let node = kind === 'read' && this.#respondedMs.has(this.current) ? this.current : await this.choose(signal);
    for (;;) {
      try {
        const result = await this.#watched(node, kind, failed, attempt);
        if (failed.size > 0) this.current = node;
        return result;
      } catch (error) {
        const isDown = hasCode(error, DOWN);
        const isFull = error instanceof ClientError && error.code === 'StorageFull' && isNotRun(error);
        const isDeclined = isFull || hasCode(error, DECLINED) || (kind === 'read' && hasCode(error, ['NoMajority']));
        // The node has passed the write on to a holder of its space, which then failed.
        const isHolderDown = kind === 'keyed write' && hasCode(error, ['OutcomeUnknown']);
        if (!(error instanceof ClientError) || !(isDown || isDeclined || isHolderDown)) throw error;
        if (isDown) this.moveOn(node);
        if (isHolderDown || (isDown && kind !== 'read' && !isNotRun(error))) {
          if (onDoubt === undefined) throw inDoubt(error);
          onDoubt();
        }
        failed.add(node);
        const next = this.#firstResponding(node, failed).catch(() => Promise.reject(error));
        node = await unlessAborted(next, signal);
      }
    }
  }

  /** Makes a node that responds the current one, and returns it. Throws `Unreachable`, or the signal's reason. */
  async choose(signal: AbortSignal | undefined): Promise<Endpoint> {
    if (this.nodes.length === 1) return this.current;
    signal?.throwIfAborted();
    // The search outlives an impatient caller, so that the next call benefits from it.
    return unlessAborted(this.#replace(this.current, new Set()), signal);
  }

  /** Makes the node after `node` the current one, unless another call has already moved on. */
  moveOn(node: Endpoint): void {
    if (this.current === node) this.current = this.#rotation(node)[1] ?? node;
  }

  /** Runs one attempt. While it waits, checks that its node still responds. */
  async #watched<Result>(
    node: Endpoint,
    kind: RequestKind,
    failed: ReadonlySet<Endpoint>,
    attempt: Attempt<Result>,
  ): Promise<Result> {
    const cancel = new AbortController();
    let isWaiting = true;
    const check = async (): Promise<void> => {
      const other = await this.#replace(node, failed).catch(() => node);
      if (isWaiting && other !== node && kind !== 'write') cancel.abort(node.unreachable('it stopped responding'));
    };
    const timer = setInterval(() => void check(), FRESH_MS);
    try {
      const result = await attempt(node, cancel.signal);
      this.#respondedMs.set(node, performance.now());
      return result;
    } catch (error) {
      this.#note(node, error);
      throw error;
    } finally {
      isWaiting = false;
      clearInterval(timer);
    }
  }

  /** Returns `node` if it responds. Otherwise returns another node, which replaces it as the current one. */
  async #replace(node: Endpoint, failed: ReadonlySet<Endpoint>): Promise<Endpoint> {
    const found = await this.#firstResponding(node, failed);
    if (this.current === node) this.current = found;
    return found;
  }

  /** Probes the nodes from `first` on. Each gets a head start, which ends early if its probe fails. */
  #firstResponding(first: Endpoint, failed: ReadonlySet<Endpoint>): Promise<Endpoint> {
    const waiting = this.#rotation(first).filter((node) => !failed.has(node));
    const errors: ClientError[] = [];
    const count = waiting.length;
    let timer: ReturnType<typeof setTimeout> | undefined;
    return new Promise((resolve, reject) => {
      const probeNext = (): void => {
        clearTimeout(timer);
        if (errors.length === count) return reject(noneResponds(errors));
        const node = waiting.shift();
        if (node === undefined) return;
        timer = setTimeout(probeNext, HEAD_START_MS);
        this.#probe(node).then(
          () => {
            waiting.length = 0;
            clearTimeout(timer);
            resolve(node);
          },
          (error: ClientError) => {
            errors.push(error);
            probeNext();
          },
        );
      };
      probeNext();
    });
  }

  /** Resolves if the node is up. Concurrent calls share one request. */
  async #probe(node: Endpoint): Promise<void> {
    if (performance.now() - (this.#respondedMs.get(node) ?? Number.NEGATIVE_INFINITY) < FRESH_MS) return;
    const probe = this.#probes.get(node) ?? this.#ask(node).finally(() => this.#probes.delete(node));
    this.#probes.set(node, probe);
    await probe;
  }

  /** Unlike `/healthz`, this route fails on a node that is closing, and passes a proxy that forwards only `/v1/`. */
  async #ask(node: Endpoint): Promise<void> {
    try {
      await node.ask('GET', '/v1/rights', { silenceMs: Math.min(PROBE_MS, node.options.silenceMs ?? PROBE_MS) });
      this.#respondedMs.set(node, performance.now());
    } catch (error) {
      if (!this.#note(node, error)) throw error instanceof ClientError ? error : node.unreachable(undefined, error);
    }
  }

  /** Records whether `error` is the response of a node that is up, and returns that. */
  #note(node: Endpoint, error: unknown): boolean {
    const isUp = error instanceof ClientError && error.status !== null && !hasCode(error, [...DOWN, 'AnswerInvalid']);
    if (isUp) this.#respondedMs.set(node, performance.now());
    else this.#respondedMs.delete(node);
    return isUp;
  }

  #rotation(first: Endpoint): Endpoint[] {
    const index = this.nodes.indexOf(first);
    return [...this.nodes.slice(index), ...this.nodes.slice(0, index)];
  }
}

const noneResponds = (errors: readonly ClientError[]): ClientError =>
  new ClientError('Unreachable', `All nodes are down. ${errors.map(({ message }) => message).join(' ')}`, {
    facts: { url: errors[0]?.facts['url'], hasRun: false },
    cause: errors[0],
  });

/** An error from the node itself already says what happened. */
function inDoubt(error: ClientError): ClientError {
  if (error.code !== 'Unreachable') return error;
  const text = `${error.message} The write may have been applied, so it was not sent to another node.`;
  return new ClientError('OutcomeUnknown', text, { facts: error.facts, cause: error });
}
