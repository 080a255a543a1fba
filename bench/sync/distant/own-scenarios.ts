/** The scenarios that only hearsay has, or that it prepares in its own way. Each returns `trips`, a median in round trips. */
import { setTimeout as sleep } from 'node:timers/promises';
import { ROUND_TRIP_MS } from '../../harness/distant-line.ts';
import { type Figures, median } from '../../harness/harness.ts';
import { mediansOf, tripsOf } from './figures.ts';
import { checkCount, reconnect, type Sizes } from './shared-scenarios.ts';
import { SPACE_PREFIX, type Stage } from './stage.ts';
import { fillSpaces, getFile, openSpace, putFile, TASKS, untilLinked, visit, writeToQuorum } from './tasks.ts';

export const CALLERS = 64;
export const PICTURE_PAUSE_MS = 10_000;

const PICTURE_BYTES = 100_000;
const SPACE_ROWS = 20;
/** With this many actors, a clock is too large to be sent whole, as in an app that has had some users. */
const EARLIER_WRITERS = 60;

/** Three members, each a round trip from the others. */
export async function quorumWrites(stage: Stage, { seconds }: Sizes): Promise<Figures> {
  const first = await stage.member();
  const others = await Promise.all([1, 2].map(() => stage.member({ join: [first.address] })));
  await Promise.all([first, ...others].map(({ child }) => child.call(untilLinked, others.length)));
  // The code warms up.
  await first.child.call(writeToQuorum, CALLERS, 5 * ROUND_TRIP_MS);
  const durationsMs = await first.child.call(writeToQuorum, CALLERS, 1_000 * seconds);
  return { trips: tripsOf(median(durationsMs)) };
}

export function reconnectAmongWriters(stage: Stage, sizes: Sizes): Promise<Figures> {
  const tokens = Array.from({ length: EARLIER_WRITERS }, (_, i) => stage.tokenOf(`u${i}`));
  return reconnect(stage.hearsay, sizes, ({ address }) => stage.spawn(TASKS).call(visit, address, tokens));
}

/** A new member joins. Each sample has a new cluster, which would otherwise contain the dead members of earlier ones. */
export function firstSyncOfMember(stage: Stage, { samples, syncedRows }: Sizes): Promise<Figures> {
  return mediansOf(samples, async () => {
    const first = await stage.member();
    await first.user.fill(syncedRows);
    const dialled = first.line.nextDial();
    const second = await stage.member({ join: [first.address] });
    const syncedMs = await second.user.whenSynced();
    const bytes = (first.line.bytes + second.line.bytes) / syncedRows;
    await checkCount(second, syncedRows);
    await Promise.all([first.end(), second.end()]);
    return { trips: tripsOf(syncedMs - (await dialled)), bytes };
  });
}

/** A connected device opens a space that it has never held. */
export async function openingSpace(stage: Stage, { samples }: Sizes): Promise<Figures> {
  const member = await stage.member();
  const names = Array.from({ length: samples }, (_, i) => SPACE_PREFIX + i);
  await member.child.call(fillSpaces, names, SPACE_ROWS);
  const leaf = await stage.leaf(member);
  await leaf.user.whenSynced();
  return mediansOf(samples, async (sample) => ({
    trips: tripsOf(await leaf.child.call(openSpace, SPACE_PREFIX + sample, SPACE_ROWS)),
  }));
}

/** A device downloads a picture, pauses, and downloads another. Each sample is a device, so that their pauses overlap. */
export async function laterPicture(stage: Stage, { samples }: Sizes): Promise<Figures> {
  const member = await stage.member();
  for (const path of ['first', 'second']) await member.child.call(putFile, path, PICTURE_BYTES);
  const leaves = await Promise.all(Array.from({ length: samples }, () => stage.leaf(member)));
  await Promise.all(leaves.map(({ user }) => user.whenSynced()));
  const durationsMs = await Promise.all(
    leaves.map(async ({ child }, i) => {
      // They do not compete for the processor if they start at different times.
      await sleep((i * ROUND_TRIP_MS) / samples);
      await child.call(getFile, 'first', PICTURE_BYTES);
      await sleep(PICTURE_PAUSE_MS);
      return child.call(getFile, 'second', PICTURE_BYTES);
    }),
  );
  return { trips: tripsOf(median(durationsMs)) };
}
