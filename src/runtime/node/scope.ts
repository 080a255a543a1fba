/** The request that an operation belongs to, for correlating its logs and traces. */
import type { Grant } from '../../core/cluster/grants.ts';
import type { RequestDigest } from '../../core/quorum/attempt-notes.ts';
import { check } from '../../platform/system/checks.ts';

export interface Scope {
  /** Included in the operation's log lines. At most 128 characters. */
  readonly requestId?: string | undefined;
  /**
   * The parent of the operation's spans, in W3C Trace Context format: `00-<trace id>-<span id>-<flags>`. Default: the
   * span that is active at the call.
   */
  readonly traceparent?: string | undefined;
  /** Internal: the token of an HTTP client, or null if it has none. The write rules then apply. */
  readonly token?: Grant | null | undefined;
  /** Internal: identifies a write with an operation id. Default: the digest of its edits. */
  readonly request?: RequestDigest | undefined;
}

const isText = (value: unknown): boolean => value === undefined || (typeof value === 'string' && value.length <= 128);

/** Throws `InvalidOption`. A malformed `traceparent` is ignored, as the standard requires. */
export function checkScope(scope: Scope | undefined): void {
  check('scope', scope, scope === undefined || (typeof scope === 'object' && scope !== null), 'an object');
  if (scope === undefined) return;
  check('scope.requestId', scope.requestId, isText(scope.requestId), 'a string of up to 128 characters');
  check('scope.traceparent', scope.traceparent, isText(scope.traceparent), 'a string of up to 128 characters');
}
