/** What a server or a device on a stage (stage.ts) does in its child process. Each process has one store or document. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Collections from '../../../src/app/collections/index.ts';
import type * as Files from '../../../src/app/files/index.ts';
import type { OpenOptions } from '../../../src/index.ts';
import { ROUND_TRIP_MS } from '../../harness/distant-line.ts';
import { anonymousBytes, startHidden, theStore } from '../../harness/peer.ts';
import { open, shipped } from '../../harness/shipped.ts';
import { defineTasks, hearsayTable, SYNC_TIMEOUT } from './hearsay-table.ts';
import { type Act, actOn, type User, userOf } from './user.ts';
import { connectYTable, serveYTable } from './y-table.ts';

export { used } from '../../harness/usage.ts';

export const TASKS = import.meta.url;

const collections = await shipped<typeof Collections>('hearsay/collections');
const { filesOf } = await shipped<typeof Files>('hearsay/files');

let user: User;

export const act: Act = (name, args) => actOn(user, name, args);

/** Returns the port, if the store listens. */
export async function openHearsay(options: OpenOptions, hasRules = false): Promise<number> {
  await startHidden({ ...options, ...(hasRules && { validate: rules() }) });
  user = userOf(hearsayTable(collections, theStore()));
  return theStore().port ?? 0;
}

/** A row must fit the schema, and only its owner may write it. */
function rules() {
  const tasks = defineTasks(collections);
  const NOT_YOURS = 'This row belongs to another user.';
  return [
    collections.schemaRule(tasks),
    collections.rowRules(tasks, {
      insert: ({ user, after }) => after.owner === user || NOT_YOURS,
      update: ({ user, before }) => before.owner === user || NOT_YOURS,
      delete: ({ user, before }) => before.owner === user || NOT_YOURS,
    }),
  ];
}

export async function serveY(): Promise<number> {
  const { port, table } = await serveYTable();
  user = userOf(table);
  return port;
}

export function connectY(port: number): void {
  user = userOf(connectYTable(port));
}

/** For each token, a leaf connects, writes a key and leaves. Each adds an actor to the member's clock. */
export async function visit(address: string, tokens: readonly string[]): Promise<void> {
  await Promise.all(
    tokens.map(async (token, i) => {
      const store = await open({ storage: 'memory', role: 'leaf', interests: ['seen/'], token, join: [address] });
      await store.register(`seen/${i}`).set(true);
      await store.synced(SYNC_TIMEOUT);
      await store.close();
    }),
  );
}

export async function untilLinked(peerCount: number): Promise<void> {
  while (theStore().status().links.length < peerCount) await sleep(20);
  await theStore().synced(SYNC_TIMEOUT);
}

/** Each caller writes its own key again and again. Returns the duration of every write in ms. */
export async function writeToQuorum(callerCount: number, forMs: number): Promise<number[]> {
  const store = theStore().with({ w: 'quorum' });
  const durationsMs: number[] = [];
  const endMs = performance.now() + forMs;
  await Promise.all(
    Array.from({ length: callerCount }, async (_, caller) => {
      // The pauses keep the callers independent. In lockstep, they would all share one message.
      await sleep((caller * ROUND_TRIP_MS) / callerCount);
      for (let i = 0; performance.now() < endMs; i++) {
        const beginMs = performance.now();
        await store.register(`key${caller}`).set(i);
        durationsMs.push(performance.now() - beginMs);
        await sleep(10 * Math.random());
      }
    }),
  );
  return durationsMs;
}

const userIn = async (space: string): Promise<User> => userOf(hearsayTable(collections, await theStore().space(space)));

export async function fillSpaces(names: readonly string[], rowCount: number): Promise<void> {
  await theStore().spaces.enable({ copies: 1 });
  for (const name of names) await (await userIn(name)).fill(rowCount);
}

/** Returns the ms until the space shows its rows. */
export async function openSpace(name: string, rowCount: number): Promise<number> {
  const beginMs = Date.now();
  return (await (await userIn(name)).whenRowsShow(rowCount)) - beginMs;
}

export async function putFile(path: string, size: number): Promise<void> {
  await filesOf(theStore()).put(path, randomBytes(size));
}

/** Returns the ms until the whole file is here. */
export async function getFile(path: string, size: number): Promise<number> {
  const beginMs = performance.now();
  const bytes = await (await filesOf(theStore()).get(path))?.arrayBuffer();
  if (bytes?.byteLength !== size) throw new Error(`${path} has ${bytes?.byteLength} bytes instead of ${size}.`);
  return performance.now() - beginMs;
}

/** The anonymous memory of this process after a garbage collection. */
export function retainedBytes(): number {
  globalThis.gc?.();
  return anonymousBytes() || process.memoryUsage.rss();
}
