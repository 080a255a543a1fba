/**
 * Refuses to follow a cluster other than the one that has filled the tables. Its feed would start with a reset, so a wrong
 * `--url` would replace all rows.
 *
 * The tables record the cluster's id, or the node's id while a lone member has none. Without a key, a cluster takes the
 * id of its bootstrap node, and may later merge into another. So the recorded id may also be that of a current or
 * former member.
 *
 * Limitation: clusters that were bootstrapped with one key, or restored from one backup, have the same id.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { isTemporary } from '../../api/client/feed-session.ts';
import { conflict } from './errors.ts';
import { quoted } from './names.ts';
import type { MirrorSource, Settings } from './options.ts';

/** A part of a member's status. */
interface Identity {
  readonly cluster: string | null;
  readonly node: string;
  readonly members: readonly { readonly node: string }[];
  readonly isReady: boolean;
}

/** Stores and clients have `status`. A source that has only `feed` is not checked. */
interface Source extends MirrorSource {
  status?(options: { readonly signal: AbortSignal }): Identity | Promise<Identity>;
}

/** Returns the id to record. Any cluster passes if none is `recorded`. Throws `MirrorConflict`, or an outage of a feed. */
export async function checkCluster(
  source: Source,
  { schema }: Settings,
  recorded: string | undefined,
  signal: AbortSignal,
): Promise<string | undefined> {
  const identity = await identityOf(source, signal);
  if (identity === undefined) return recorded;
  const { cluster, node, members, isReady } = identity;
  const id = cluster ?? node;
  if (recorded === undefined || recorded === id || members.some((member) => member.node === recorded)) return id;
  if (!isReady) throw new HearsayError('NotReady', 'The member has not caught up with its cluster yet.');
  throw conflict(
    `The schema ${quoted(schema)} mirrors the cluster ${recorded}, but this member belongs to ${id}. Check --url, or use another --schema. To replace all rows, add --reload.`,
  );
}

async function identityOf(source: Source, signal: AbortSignal): Promise<Identity | undefined> {
  try {
    return await source.status?.({ signal });
  } catch (error) {
    // A feed retries after `Unreachable`, but would end after `StorageClosed` or a proxy's error page.
    throw isTemporary(error) ? new HearsayError('Unreachable', (error as Error).message, {}, error) : error;
  }
}
