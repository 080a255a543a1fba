/** Opens feed sessions through a member's HTTP API. Reconnecting and typed rows are the same code as on a member. */
import { hasCode } from '../../../crdts/errors/error.ts';
import { feedOpener } from '../../runtime/feed/consumer.ts';
import type { Feed, FeedOptions, FeedSession, SessionOptions } from '../../runtime/feed/contract.ts';
import { HttpFeedSession, isTemporary, TTL_MS } from './feed-session.ts';
import { ClientError } from './http.ts';
import type { Sender } from './sender.ts';

/** How long one request waits for the feed while another consumer has it. */
const WAIT_MS = 20_000;

export const openFeed = (sender: Sender, name: string, options?: FeedOptions): Feed =>
  feedOpener({ open: (...values) => openSession(sender, ...values) })(name, options);

export async function openSession(sender: Sender, name: string, options: SessionOptions): Promise<FeedSession> {
  const { spaces, defaultSpace, prefix, from, changesMax, ifAvailable = false, signal } = options;
  const waitMs = ifAvailable ? 0 : Math.max(1, Math.min(WAIT_MS, sender.options.waitMaxMs ?? WAIT_MS));
  const body = { name, spaces, defaultSpace, prefix, from, changesMax, ttlMs: TTL_MS, waitMs };
  for (;;) {
    try {
      const { json } = await sender.ask<{ session: string }>('POST', '/v1/feed-sessions', { body, signal, waitMs });
      return await HttpFeedSession.begin(sender, json.session, signal);
    } catch (error) {
      if (ifAvailable || !hasCode(error, ['FeedInUse'])) throw explained(sender, error);
    }
  }
}

/** The consumer reconnects after `Unreachable`, but would stop after `StorageClosed`. */
function explained(sender: Sender, error: unknown): unknown {
  if (!(error instanceof ClientError) || error.code === 'Unreachable') return error;
  // This member may be cut off from the others, while the next one reaches them.
  if (hasCode(error, ['QuorumNotReached', 'Timeout'])) sender.moveOn();
  return isTemporary(error) ? new ClientError('Unreachable', error.message, { cause: error }) : error;
}
