/**
 * `hearsay leave`: makes a node hand over its data and leave its cluster.
 *
 * That can take hours, so this command shows the progress. It cancels the request when there is none, and the node
 * then takes its slots back.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, ClientError, type Status } from '../../src/api/client/index.ts';
import { LEAVE_MS_MAX, LEAVE_STALL_MS, LeaveProgress } from '../../src/api/diagnosis/leave-progress.ts';
import { connect } from '../access/client.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { note, printJson } from '../output/output.ts';
import type { NodeOptions } from '../access/source.ts';
import { spacesProblemLines } from '../formats/spaces-text.ts';
import { MoveProgress, POLL_MS } from './placement.ts';

export interface LeaveOptions extends NodeOptions {
  /** ms. It limits the time without progress on a node with spaces, and else the whole wait. */
  readonly timeout?: number;
}

export async function leave({ json, timeout, ...options }: LeaveOptions): Promise<void> {
  const client = connect(options);
  const status = await client.status();
  const { members, spaces } = status;
  if (!members.some(({ isSelf, isCurrent }) => isCurrent && !isSelf)) {
    const text = 'This node is the only member, so no other node can take over its data.';
    const hint = 'Stop the node instead. Its directory holds the only copy of the data.';
    throw new Failure(EXIT.failed, 'LeaveFailed', text, { hint });
  }
  const answer = await handOver(client, status, json, timeout);
  if (json) return printJson(answer);
  const rest = spaces === undefined ? 'Its data stays in its directory.' : 'Other members hold its spaces.';
  note(`The node has left the cluster and is exiting. ${rest} It rejoins if you start it again.`);
}

async function handOver(client: Client, first: Status, isJson = false, timeout?: number): Promise<object> {
  const ending = new AbortController();
  const { signal } = ending;
  using shown = new MoveProgress('leave', isJson);
  const wholeMs = first.spaces === undefined ? timeout : undefined;
  const progress = new LeaveProgress(timeout ?? LEAVE_STALL_MS, performance.now());
  const watch = async (): Promise<never> => {
    for (let status = first; ; ) {
      await sleep(POLL_MS, undefined, { signal });
      // A node that has left stops answering, which the other request reports.
      status = (await client.status({ signal }).catch(() => undefined)) ?? status;
      signal.throwIfAborted();
      shown.show(status, unsentCountOf(status));
      const stall = progress.sample(status, performance.now());
      if (stall === undefined) continue;
      const [hint = 'See: hearsay status'] = spacesProblemLines(status);
      throw new Failure(EXIT.failed, 'LeaveFailed', stall.message, { hint });
    }
  };
  try {
    return await Promise.race([client.leave({ timeoutMs: wholeMs ?? LEAVE_MS_MAX, signal }), watch()]);
  } catch (error) {
    // The usual hint, to wait longer, does not help if too few members would remain.
    if (wholeMs !== undefined || !(error instanceof ClientError) || error.code !== 'LeaveFailed') throw error;
    throw new Failure(EXIT.failed, error.code, error.message, { cause: error });
  } finally {
    ending.abort();
  }
}

/** The events of the default space that the furthest member lacks. */
const unsentCountOf = ({ links }: Status): number =>
  Math.max(0, ...links.map(({ role, eventsToSend }) => (role === 'member' ? eventsToSend : 0)));
