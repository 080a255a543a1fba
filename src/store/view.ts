/**
 * The store as one caller wants it: `store.with({ w: 'quorum' })` is the same store, whose writes wait for more; a session
 * is one that remembers what it has seen, and takes that along to another node.
 */
import type { Edit } from '../../crdts/engine.ts';
import { Handles, type Host } from '../../crdts/handles.ts';
import type { Lists } from '../../crdts/list-counts.ts';
import type { Path } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import type { Write } from '../node/write.ts';
import { check, checkNames, isCount } from '../node/checks.ts';
import type { WaitOptions } from '../node/waiters.ts';
import type { Level } from '../quorum/levels.ts';
import { checkScope, type Scope } from '../node/scope.ts';
import type { Demand, WritingHost } from './store-host.ts';
import { positions } from './positions.ts';

/** What a write asks for beyond being durable here. */
export interface WriteOptions {
  /**
   * How many members must have it, durable, this one included when it is one, before the write resolves: `one`, `two`,
   * `three`, `quorum` (more than half), `all`, or a number. N counts members that are down, not those that left or were
   * removed. Default: the store's `w`; without one, a write resolves when it is durable here.
   */
  readonly w?: Level | undefined;
  /** ms to wait for them at most, 1 or more; default 5,000. Then `QuorumNotReached`, and the write stays. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /**
   * A name of the write, 1–128 bytes of text: written again under it within 10 minutes, here or where the first try has
   * arrived, it does nothing, and resolves with the receipt of the first. For single writes and batches alike. Where only the name
   * of the first try has arrived, it waits up to `timeoutMs` for the rest, then rejects with `OperationPending`.
   */
  readonly operationId?: string | undefined;
  /** On whose behalf: for log lines and traces. */
  readonly scope?: Scope | undefined;
}

export function checkWriteOptions(options: WriteOptions): Demand {
  checkNames(options, ['w', 'timeoutMs', 'signal', 'operationId', 'scope']);
  const { w, timeoutMs, signal, operationId, scope } = options;
  const isLevel = w === undefined || typeof w === 'string' || typeof w === 'number';
  check('w', w, isLevel, "'one', 'two', 'three', 'quorum', 'all' or a number");
  checkWait({ timeoutMs, signal });
  const isId = operationId === undefined || typeof operationId === 'string';
  check('operationId', operationId, isId, 'text of 1–128 bytes');
  checkScope(scope);
  return { w, timeoutMs, signal, operationId, scope };
}

export function checkWait({ timeoutMs, signal }: WaitOptions): void {
  check('timeoutMs', timeoutMs, timeoutMs === undefined || isCount(timeoutMs, 1, 2 ** 31 - 1), 'milliseconds');
  check('signal', signal, signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
}

/** Handles whose writes ask for what `with` was given. Reads are the store's. */
export class View extends Handles<Write> {
  readonly #store: WritingHost;
  readonly #demand: Demand;

  /** Not for users: see `Store.with`. */
  constructor(store: WritingHost, demand: Demand, host: Host<Write> = new DemandingHost(store, demand)) {
    super(host);
    this.#store = store;
    this.#demand = demand;
  }

  /** As `Store.batch`. */
  batch(compose: (view: this) => unknown): Write {
    return this.#store.batch(() => compose(this), this.#demand);
  }
}

/** Passes everything on, writes with a demand. */
class DemandingHost implements Host<Write> {
  readonly #store: WritingHost;
  readonly #demand: Demand;

  constructor(store: WritingHost, demand: Demand) {
    this.#store = store;
    this.#demand = demand;
  }

  entries(path: Path): readonly Entry[] {
    return this.#store.entries(path);
  }

  scan(start: Path, end: Path, reverse?: boolean): Iterable<readonly [Path, readonly Entry[]]> {
    return this.#store.scan(start, end, reverse);
  }

  get lists(): Lists | undefined {
    return this.#store.lists;
  }

  nowMs(): number {
    return this.#store.nowMs();
  }

  check(...args: Parameters<WritingHost['check']>): void {
    this.#store.check(...args);
  }

  readonly positions = positions;

  write(edits: readonly Edit[]): Write {
    return this.#store.write(edits, this.#demand);
  }

  removeUnder(prefix: Path): Write {
    return this.#store.removeUnder(prefix, this.#demand);
  }
}

/**
 * Reads and writes that never go backwards, also over nodes: what `token()` gives is taken to another member's `session`.
 *
 *     const session = await store.session();
 *     await session.register('cart').set(['tea']);
 *     const token = await session.token();            // in a cookie, say
 *     …
 *     const there = await other.session({ token });   // waits until that node has what this session has seen
 *     there.register('cart').get();                   // ['tea'], or something later
 */
export class Session extends View {
  readonly #token: () => Promise<string>;

  /** Not for users: see `Store.session`. */
  constructor(store: WritingHost, demand: Demand, token: () => Promise<string>) {
    super(store, demand);
    this.#token = token;
  }

  /**
   * What this session has written and may have read, as text of at most about 2,800 characters. Resolves once all of it is
   * durable here. Throws `SessionTooLarge` when a member has been away for so long that too much is not on it yet.
   */
  token(): Promise<string> {
    return this.#token();
  }
}
