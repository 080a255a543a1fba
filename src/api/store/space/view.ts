/**
 * Views and sessions. `store.with({ w: 'quorum' })` returns a view of the store whose writes use those options. A
 * session is a view that can carry what it has seen to another node.
 */
import { Handles } from '../../../../crdts/handles/handles.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { check, checkNames, checkWait } from '../../../platform/system/checks.ts';
import type { Level } from '../../../core/quorum/levels.ts';
import { checkScope, type Scope } from '../../../runtime/node/scope.ts';
import type { ResolvedWriteOptions } from '../../types/hosts.ts';
import type { WritingHost } from './store-host.ts';
import { unlessRepeated } from './taking.ts';
import { ScopedHost } from './scoped-host.ts';
import { refuseWriteOptions } from '../../../../crdts/handles/misplaced-options.ts';

/** What a write requires beyond local durability. */
export interface WriteOptions {
  /**
   * How many members must store the write durably before it resolves: `one`, `two`, `three`, `quorum` (more than half),
   * `all`, or a number. This node counts if it is a member. The total includes members that are down, but not those
   * that left or were removed. Default: the store's `w`. If neither is set, a write resolves when it is durable
   * locally.
   */
  readonly w?: Level | undefined;
  /**
   * Maximum wait for `w`, in milliseconds, at least 1. The write then rejects with `QuorumNotReached` but is not
   * undone. Default: 5,000, or half a second if too many members are known to be switched off.
   */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /**
   * An idempotency key of 1–128 bytes, for a single write or a batch. A retry with the same id within 10 minutes writes
   * nothing and resolves with the first attempt's receipt. Another write with that id fails with
   * `IdempotencyKeyReused`, and so does a retry that would change more than the first attempt did. If only the id has
   * arrived here, the retry waits up to `timeoutMs` for the data, then rejects with `OperationPending`. A member that the
   * first attempt has not reached writes again, and the members revert one of the attempts when they meet. A leaf's
   * ids are its own.
   */
  readonly operationId?: string | undefined;
  /** The request id and trace context to use in logs and spans. */
  readonly scope?: Scope | undefined;
  /**
   * In a space: other members stand in for holders that are down, count towards `w`, and hand the write over later
   * (hinted handoff). A quorum read may miss the write until then. Default: false.
   */
  readonly sloppy?: boolean | undefined;
}

export function checkWriteOptions(options: WriteOptions): ResolvedWriteOptions {
  checkNames(options, ['w', 'timeoutMs', 'signal', 'operationId', 'scope', 'sloppy']);
  const { w, timeoutMs, signal, operationId, scope, sloppy } = options;
  const isLevel = w === undefined || typeof w === 'string' || typeof w === 'number';
  check('w', w, isLevel, "'one', 'two', 'three', 'quorum', 'all' or a number");
  checkWait({ timeoutMs, signal });
  const isId = operationId === undefined || typeof operationId === 'string';
  check('operationId', operationId, isId, 'a string of 1–128 bytes');
  checkScope(scope);
  check('sloppy', sloppy, sloppy === undefined || typeof sloppy === 'boolean', 'true or false');
  return { w, timeoutMs, signal, operationId, scope, sloppy };
}

/** A view of a store whose writes use the options passed to `Store.with`. Reads are the same as on the store. */
export class View extends Handles<Write, ScopedHost> {
  readonly #writeOptions: ResolvedWriteOptions;

  /** Internal: use `Store.with`. */
  constructor(store: WritingHost, writeOptions: ResolvedWriteOptions) {
    super(new ScopedHost(store, { writeOptions }));
    this.#writeOptions = writeOptions;
  }

  /** Like `Store.batch`, with this view's write options. */
  batch(compose: (view: this) => unknown): Write {
    refuseWriteOptions(arguments[1]);
    return unlessRepeated(this.spaceHost, this.#writeOptions, () => this.#batch(compose));
  }

  /** Like `Store.withStock`, with this view's write options. */
  withStock(compose: (view: this) => unknown): Write {
    refuseWriteOptions(arguments[1]);
    return this.spaceHost.taking(() => this.#batch(compose));
  }

  #batch(compose: (view: this) => unknown): Write {
    return this.spaceHost.batch(() => compose(this));
  }
}

/**
 * A session never sees older data than it has already read or written, even on another node. To move it, pass the
 * result of `token()` to `session` on another member.
 *
 *     const session = await store.session();
 *     await session.register('cart').set(['tea']);
 *     const token = await session.token();            // keep it in a cookie, for example
 *     …
 *     const there = await other.session({ token });   // waits until that node has what this session has seen
 *     there.register('cart').get();                   // ['tea'], or a later value
 */
export class Session extends View {
  readonly #token: () => Promise<string>;

  /** Internal: use `Store.session`. */
  constructor(store: WritingHost, writeOptions: ResolvedWriteOptions, token: () => Promise<string>) {
    super(store, writeOptions);
    this.#token = token;
  }

  /**
   * Returns a token of up to about 2,800 characters that covers everything this session has written or may have read.
   * Resolves when all of that is durable locally. Throws `SessionTooLarge` if this node is so far out of sync that
   * what it has seen cannot be described in a token.
   */
  token(): Promise<string> {
    return this.#token();
  }
}
