/** The options of a space's methods. */
import type { Level } from '../../../core/quorum/levels.ts';
import type { Scope } from '../../../runtime/node/scope.ts';
import type { WriteOptions } from './view.ts';

export interface SyncedOptions {
  /**
   * Maximum wait in milliseconds, at least 1. The call then throws `Timeout` (`leave` throws `LeaveFailed`). Default:
   * no limit (30,000 for `leave`).
   */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface RefreshOptions {
  /**
   * How many members to read from. Takes the same values as `WriteOptions.w`. Default: the store's `r`, else `quorum`.
   */
  readonly r?: Level | undefined;
  /** Maximum wait in milliseconds, at least 1. Default: 5,000. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Refreshes all keys that start with `key` instead of that one key. Default: false. */
  readonly isPrefix?: boolean | undefined;
  /** The request id and trace context to use in logs and spans. */
  readonly scope?: Scope | undefined;
}

export interface ExportOptions {
  /** Exports only keys that start with this prefix. Default: all keys. */
  readonly prefix?: string | undefined;
  /** Whether a member includes the contents of files. Default: true. */
  readonly files?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface SessionOptions extends Omit<WriteOptions, 'operationId'> {
  /** A token from `Session.token`, issued by this store or another member. Resumes that session. */
  readonly token?: string | undefined;
}
