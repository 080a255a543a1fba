/** A first sync shows its progress, and goes on after `kill -9`. */
import { expect, test } from 'vitest';
import type { Message } from '../../../../src/core/protocol/messages.ts';
import { generateKey, issueToken, type Space, type Store, type StoreStatus } from '../../../../src/index.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { startDeadEnd, startValve } from '../../../support/network/valve.ts';

afterEachTidy();

const ROWS = 10_000;
/** The valve also holds heartbeats, and a new link would count its bytes from 0. */
const PATIENT = { pace: 'wan', detector: undefined } as const;

const fill = (store: Store | Space): PromiseLike<unknown> =>
  store.batch(() => {
    for (let i = 0; i < ROWS; i++) store.register(`tasks/${i}`).set(`Task number ${i}`);
  });

/** Selects the first message after about half of the rows. */
function afterHalf(): (message: Message | null) => boolean {
  let byteCount = 0;
  return (message) => message?.type === 'records' && (byteCount += message.records.length) > 20 * ROWS;
}

const bytesOf = ({ links }: StoreStatus): number => links.reduce((sum, { bytesReceived }) => sum + bytesReceived, 0);

test('a killed leaf keeps its progress, and receives only the rest', async () => {
  const member = await openStore({
    ...PATIENT,
    storage: 'memory',
    listen: { port: 0 },
    addresses: [await startDeadEnd()],
  });
  await fill(member);
  const valve = await startValve(member);
  valve.holdFrom(afterHalf());
  const dir = temporaryDir();
  const leaf = await startNode(['--dir', dir, '--role', 'leaf', '--pace', 'wan', '--join', valve.url]);
  later(() => leaf.stop('SIGKILL'));
  // The member counts only what the leaf has on disk.
  await until(() =>
    member.status().links.some(({ state, eventsToSend }) => state === 'syncing' && eventsToSend < 0.7 * ROWS),
  );
  expect(await leaf.errorLine('catching up')).toContain('percent');
  expect((await run(['status', '--url', leaf.url])).out).toMatch(
    /catching up: [3-6]\d % \([\d,]+ of 10,0\d\d events\)/,
  );
  await leaf.stop('SIGKILL');

  valve.open();
  const resumed = await openStore({ ...PATIENT, dir, role: 'leaf', join: [valve.url] });
  const percents: number[] = [];
  resumed.on('status', ({ progress }) => void (progress && percents.push(progress.percent)));
  const fresh = await openStore({ ...PATIENT, storage: 'memory', role: 'leaf', join: [valve.url] });
  await Promise.all([resumed.synced(), fresh.synced()]);
  expect([...resumed.keys('tasks/')]).toHaveLength(ROWS);
  expect(percents).not.toEqual([]);
  expect(Math.min(...percents)).toBeGreaterThanOrEqual(30);
  expect(bytesOf(resumed.status()) / bytesOf(fresh.status())).toBeLessThan(0.75);
});

test("a leaf's named space is compressed, and reports its own progress", async () => {
  const key = generateKey();
  const [member] = (await openCluster(1, { ...PATIENT, key })) as [Store];
  await fill(await member.space('team:a'));
  const token = issueToken(key, { user: 'ann', write: ['ann/'], spaces: [{ prefix: 'team:', mode: 'write' }] });
  const leaf = await openStore({
    ...PATIENT,
    storage: 'memory',
    role: 'leaf',
    token,
    join: [member.address as string],
  });
  const space = await leaf.space('team:a');
  const percents = new Set<number>();
  space.on('status', ({ progress }) => void (progress && percents.add(progress.percent)));
  await space.synced();
  expect([...space.keys('tasks/')]).toHaveLength(ROWS);
  // The first records arrive with the member's clock, so a fast sync may report only once.
  expect(Math.min(...percents)).toBeLessThan(100);
  expect(space.status().progress).toBeUndefined();
  expect(bytesOf(space.status())).toBeLessThan(10 * ROWS);
});
