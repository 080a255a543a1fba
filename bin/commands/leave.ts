/**
 * `hearsay leave`: makes a node hand over its data and leave its cluster.
 *
 * That can take hours, so this command shows the progress. The node itself gives up when nothing moves.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, ClientError, type Status } from '../../src/api/client/index.ts';
import { connect } from '../client.ts';
import { EXIT, Failure } from '../failure.ts';
import { note, printJson } from '../output.ts';
import type { NodeOptions } from '../source.ts';
import { spacesProblemLines } from '../spaces-text.ts';
import { MoveProgress, POLL_MS } from './placement.ts';

export interface LeaveOptions extends NodeOptions {
  /** ms. Default: no limit while data moves. */
  readonly timeout?: number;
}

export async function leave({ json, timeout, ...options }: LeaveOptions): Promise<void> {
  const client = connect(options);
  const { members, spaces } = await client.status();
  if (!members.some(({ isSelf, isCurrent }) => isCurrent && !isSelf)) {
    const text = 'This node is the only member, so no other node can take over its data.';
    const hint = 'Stop the node instead. Its directory holds the only copy of the data.';
    throw new Failure(EXIT.failed, 'LeaveFailed', text, { hint });
  }
  const answer = await handOver(client, json, timeout);
  if (json) return printJson(answer);
  const rest = spaces === undefined ? 'Its data stays in its directory.' : 'Other members hold its spaces.';
  note(`The node has left the cluster and is exiting. ${rest} It rejoins if you start it again.`);
}

async function handOver(client: Client, isJson = false, timeoutMs?: number): Promise<object> {
  const ending = new AbortController();
  const { signal } = ending;
  using progress = new MoveProgress('leave', isJson);
  let last: Status | undefined;
  const watch = async (): Promise<never> => {
    for (;;) {
      await sleep(POLL_MS, undefined, { signal });
      // A node that has left stops answering, which the other request reports.
      const status = await client.status({ signal }).catch(() => undefined);
      signal.throwIfAborted();
      if (status !== undefined) progress.show((last = status), unsentCountOf(status));
    }
  };
  try {
    return await Promise.race([client.leave({ timeoutMs, signal }), watch()]);
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'LeaveFailed') throw error;
    const [problem] = last === undefined ? [] : spacesProblemLines(last);
    // The usual hint, to wait longer, helps only after a timeout that the user gave.
    if (problem === undefined && timeoutMs !== undefined && 'timeoutMs' in error.facts) throw error;
    throw new Failure(EXIT.failed, error.code, error.message, { hint: problem ?? 'See: hearsay status', cause: error });
  } finally {
    ending.abort();
  }
}

/** The events of the default space that the furthest member lacks. */
const unsentCountOf = ({ links }: Status): number =>
  Math.max(0, ...links.map(({ role, eventsToSend }) => (role === 'member' ? eventsToSend : 0)));
