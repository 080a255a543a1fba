/**
 * Sends one notification for each task and assignee: to their inbox, and to `NOTIFY_URL` if that is set.
 *
 * Every member runs this job, and the feed lets one of them work at a time. The feed repeats changes after a crash, and
 * delivers a task again whenever it is edited. So the inbox row has a fixed id, and records that the work is done.
 */
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { HearsayError, type Store } from 'hearsay';
import { collection } from 'hearsay/collections';
import { notifications, type Task, tasks, teamSpace, userSpace } from '../src/schema.ts';
import { memberOf, QUORUM } from './roles.ts';

const RETRY_MS = 3_000;

/** Runs until the store closes. After a failure it continues from the last acknowledged batch. */
export async function notifyAssignees(store: Store) {
  const closed = new AbortController();
  store.on('closing', () => closed.abort());
  const { signal } = closed;
  let lastProblem = '';
  while (!signal.aborted) {
    try {
      for await (const batch of store.feed('notify', { spaces: 'team:', collection: tasks, signal })) {
        for (const change of batch.changes) {
          if (change.type !== 'set' || change.row.assignee === '') continue;
          await notify(store, change.space!.slice('team:'.length), change.row, batch.signal).catch(ignoreDeleted);
        }
        await batch.ack();
        lastProblem = '';
      }
    } catch (error) {
      const { message } = error as Error;
      if (!signal.aborted && message !== lastProblem) console.warn(`Notifications are delayed: ${message}`);
      lastProblem = message;
    }
    await sleep(RETRY_MS, null, { signal }).catch(() => {});
  }
}

async function notify(store: Store, team: string, { id: task, title, assignee: user }: Task, signal: AbortSignal) {
  await using space = await store.space(teamSpace(team));
  // An editor can write any assignee, but only the team may learn about its tasks.
  if ((await memberOf(space, user)) === undefined) return;
  const id = createHash('sha256')
    .update(JSON.stringify([team, task, user]))
    .digest('hex');
  await using home = await store.space(userSpace(user));
  await home.refresh(`notifications/${id}`, { r: 'quorum' });
  const inbox = collection(home.with(QUORUM), notifications);
  if (inbox.get(id) !== undefined) return;
  signal.throwIfAborted();
  // A crash between these two steps repeats the request, with the same key.
  await post(id, { user, team, task, title }, signal);
  await inbox.insert({ id, team, task, atMs: Date.now() });
}

async function post(key: string, body: object, signal: AbortSignal) {
  const url = process.env['NOTIFY_URL'];
  if (!url) return;
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': key },
    body: JSON.stringify(body),
    signal: AbortSignal.any([signal, AbortSignal.timeout(10_000)]),
  });
  await response.body?.cancel();
  // These refuse one notification. Retrying it would hold up all the others.
  if ([400, 413, 422].includes(response.status)) console.warn(`NOTIFY_URL has refused ${key} with ${response.status}.`);
  else if (!response.ok) throw new Error(`NOTIFY_URL answers ${response.status}.`);
}

function ignoreDeleted(error: unknown) {
  if (!(error instanceof HearsayError && error.code === 'SpaceDeleted')) throw error;
}
