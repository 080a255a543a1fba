/**
 * `hearsay leave`: makes a node hand over its data and leave its cluster.
 *
 * Moving spaces can take hours, so with spaces the node gets nearly unlimited time. This command watches the progress,
 * and cancels the request if there is none. The node then takes its slots back.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, SpacesSummary } from '../../src/api/client/index.ts';
import { connect } from '../client.ts';
import { EXIT, Failure } from '../failure.ts';
import { secondsText } from '../format.ts';
import { note, printJson } from '../output.ts';
import type { NodeOptions } from '../source.ts';
import { moveCountOf, spacesProblemLines } from '../spaces-text.ts';
import { MoveProgress, POLL_MS, statusWithSpaces } from './placement.ts';

export interface LeaveOptions extends NodeOptions {
  /** ms */
  readonly timeout?: number;
}

const TIMEOUT_MS_DEFAULT = 30_000;
/** The longest that the HTTP API allows. */
const HAND_OVER_MS = 7 * 86_400_000;
/** A large space shows no progress until it has arrived whole, so moves that are not stuck get at least this long. */
const MOVE_MS = 30 * 60_000;

export async function leave({ json, timeout, ...options }: LeaveOptions): Promise<void> {
  const client = connect(options);
  const { members, spaces } = await client.status();
  if (!members.some(({ isSelf, isCurrent }) => isCurrent && !isSelf)) {
    const text = 'This node is the only member, so no other node can take over its data.';
    const hint = 'Stop the node instead. Its directory holds the only copy of the data.';
    throw new Failure(EXIT.failed, 'LeaveFailed', text, { hint });
  }
  const answer = await (spaces === undefined ? client.leave({ timeoutMs: timeout }) : handOver(client, json, timeout));
  if (json) return printJson(answer);
  const rest = spaces === undefined ? 'Its data stays in its directory.' : 'Other members hold its spaces.';
  note(`The node has left the cluster and is exiting. ${rest} It rejoins if you start it again.`);
}

async function handOver(client: Client, isJson = false, timeoutMs = TIMEOUT_MS_DEFAULT): Promise<object> {
  const ending = new AbortController();
  const { signal } = ending;
  using progress = new MoveProgress('leave', isJson);
  try {
    return await Promise.race([
      client.leave({ timeoutMs: HAND_OVER_MS, signal }),
      stall(client, progress, timeoutMs, signal),
    ]);
  } catch (error) {
    // The usual hint, to wait longer, does not help if too few members would remain.
    const { code, message } = error as Failure;
    throw code === 'LeaveFailed' && !(error instanceof Failure)
      ? new Failure(EXIT.failed, code, message, { cause: error })
      : error;
  } finally {
    ending.abort();
  }
}

/** Shows the progress, and rejects once there has been none for too long. */
async function stall(client: Client, progress: MoveProgress, timeoutMs: number, signal: AbortSignal): Promise<never> {
  let [state, sinceMs] = ['', performance.now()];
  for (;;) {
    await sleep(POLL_MS, undefined, { signal });
    // A node that has left stops answering, which the other request reports.
    const status = await statusWithSpaces(client, signal).catch(() => undefined);
    signal.throwIfAborted();
    if (status !== undefined) {
      progress.show(status);
      const next = [moveCountOf(status.spaces), status.spaces.local.guests].join();
      if (next !== state) [state, sinceMs] = [next, performance.now()];
    }
    const limitMs = status !== undefined && isMoving(status.spaces) ? Math.max(timeoutMs, MOVE_MS) : timeoutMs;
    if (performance.now() - sinceMs < limitMs) continue;
    const [hint = 'See: hearsay placement, and hearsay status'] =
      status === undefined ? [] : spacesProblemLines(status);
    const text = `The hand-over made no progress for ${secondsText(limitMs / 1_000)}. The node stays a member.`;
    throw new Failure(EXIT.failed, 'LeaveFailed', text, { hint });
  }
}

/** Whether work is left, and none of it waits for an unreachable member. */
function isMoving({ moves, members, local }: SpacesSummary): boolean {
  if (moves.length > 0) return moves.every(({ stuckSlots }) => stuckSlots === 0);
  return local.guests > 0 && members.every(({ isReachable }) => isReachable);
}
