/**
 * The error class of hearsay. Match on `code`, which is a stable part of the API. The message may change in any
 * release. `facts` holds the details (the key, a byte count, a limit), and `cause` holds the underlying error.
 */

import type { ErrorCode } from './error-code.ts';

/** The type admits other strings, because a newer node may send a code that this version does not know. */
type AnyCode = ErrorCode | (string & {});

export class HearsayError extends Error {
  override readonly name = 'HearsayError';
  /** A stable identifier such as `InvalidValue` or `StorageFailed`. docs/reference/ERRORS.md lists all codes. */
  readonly code: AnyCode;
  readonly facts: Readonly<Record<string, unknown>>;

  /**
   * Also matches instances of another copy of this class. A program can load two releases of hearsay, or bundle some
   * entry points and get the store from a node.
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this !== HearsayError) return Function.prototype[Symbol.hasInstance].call(this, value);
    return value instanceof Error && 'code' in value && 'facts' in value;
  }

  /** `message` says what happened, to what, and what to do next. */
  constructor(code: AnyCode, message: string, facts: Readonly<Record<string, unknown>> = {}, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    this.facts = facts;
  }
}

/**
 * Creates the error for something too long, deep or large. `limit` appears in the message and in the facts. `what`
 * starts the sentence. `advice` ends it, without a full stop.
 */
export const overLimit = (code: ErrorCode, what: string, limit: number, advice: string): HearsayError =>
  new HearsayError(code, `${what} exceeds the limit of ${limit}: ${advice}.`, { limit });

/** Returns true if `error` is a `HearsayError` with one of these codes. */
export const hasCode = (error: unknown, codes: readonly ErrorCode[]): error is HearsayError =>
  error instanceof HearsayError && codes.some((code) => code === error.code);
