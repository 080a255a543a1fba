/**
 * Who may use which feed. A feed reads everything in its scope, and its consumer moves a position that others share.
 *
 *     a user token       ─▶ no feed
 *     a token for admin  ─▶ any feed whose key prefix it covers
 *     a token for write  ─▶ the same, but only in the default space, because it covers no named space
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { refusalOf } from '../../../platform/auth/issuer.ts';
import type { FeedGateway, FeedScope, FeedsOperator, FeedStatus } from '../../../runtime/feed/contract.ts';
import { runningNodeOf } from '../../types/running-node.ts';
import type { Call, Caller } from '../route.ts';
import { checkKey } from '../server/callers.ts';
import type { TokenRefusal } from './sessions.ts';
import { holdsAll } from '../../../core/cluster/prefixes.ts';

/** Throws `NotPermitted` for a user token or on a leaf, and `StorageReadOnly` for a directory. */
export function feedsOf({ store, caller }: Call): FeedGateway & FeedsOperator {
  if (isUser(caller))
    throw new HearsayError('NotPermitted', 'A user token cannot use feeds. Use one from "hearsay token create".');
  const feeds = runningNodeOf(store)?.feeds;
  if (feeds !== undefined) return feeds;
  const code = store.status().state === 'read-only' ? 'StorageReadOnly' : 'NotPermitted';
  throw new HearsayError(code, 'Only a running member serves feeds over HTTP.');
}

const isUser = ({ token }: Caller): boolean => token?.user !== undefined;

/**
 * Throws `NotPermitted` unless the caller may read every key under the feed's prefix. A feed of named spaces also needs
 * mode admin. Any string in `spaces` selects named spaces, and '' selects all of them.
 */
export function checkScope(caller: Caller, { spaces, prefix = '' }: FeedScope | FeedStatus): void {
  checkKey(caller, prefix, false, true);
  if (typeof spaces !== 'string' || caller.mode === 'admin') return;
  const text = `The caller has mode ${caller.mode}, but a feed of named spaces needs mode admin.`;
  throw new HearsayError('NotPermitted', text, { mode: caller.mode, needs: 'admin' });
}

/** Returns the feeds whose key prefixes the caller may read. */
export function visibleFeeds({ store, caller }: Call): FeedStatus[] {
  const all = isUser(caller) ? [] : (runningNodeOf(store)?.feeds?.list() ?? []);
  return all.filter(({ prefix }) => holdsAll(caller.prefixes, [prefix]));
}

/** Returns a check that a session repeats, because its token may expire or be revoked after this request. */
export function tokenRefusalOf({ store, caller: { token } }: Call): TokenRefusal {
  const isRevoked = runningNodeOf(store)?.isRevoked;
  return () => (token && isRevoked ? refusalOf(token, { isRevoked, nowMs: Date.now() }) : undefined);
}
