/**
 * The scenarios that run on any system (stage.ts). Each returns `trips`, a median in round trips.
 *
 * A scenario with a new connection counts from the dial. So it includes all handshakes, but neither the start of a process
 * nor the pause before a reconnect.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ROUND_TRIP_MS } from '../../harness/distant-line.ts';
import { type Figures, median } from '../../harness/harness.ts';
import { delaysOf, mediansOf, tripsOf } from './figures.ts';
import type { Device, Server, System } from './stage.ts';

export interface Sizes {
  readonly samples: number;
  /** How long a steady load is measured. */
  readonly seconds: number;
  readonly syncedRows: number;
  readonly offlineRows: number;
}

export const SHOWN_ROWS = 200;

/** A device's first write also registers it, and the code warms up. */
const WARM_UP_KEYS = 10;
/** After this time, the acknowledgements of earlier writes have passed the line. */
const SETTLE_MS = 2 * ROUND_TRIP_MS;

/** One device types, and another shows it. `bytes` is the traffic of both per keystroke. */
export async function typing(system: System, sizes: Sizes, perSecond: number, hasRules = false): Promise<Figures> {
  const server = await system.serve({ hasRules });
  await server.user.fill(1);
  const [{ user: writer }, { user: reader }] = await Promise.all([system.connect(server), system.connect(server)]);
  await Promise.all([writer.whenRowsShow(1), reader.whenRowsShow(1)]);
  await reader.watchTyping();
  const typed = async (skipped: number, count: number): Promise<number[]> => {
    const delaysMs = delaysOf(await writer.type(count, perSecond), await reader.whenTypingShows(skipped, count));
    await sleep(SETTLE_MS);
    return delaysMs;
  };
  await typed(0, WARM_UP_KEYS);
  const bytesBefore = server.line.bytes;
  const delaysMs = await typed(WARM_UP_KEYS, sizes.seconds * perSecond);
  const bytes = (server.line.bytes - bytesBefore) / delaysMs.length;
  return { trips: tripsOf(median(delaysMs)), bytes };
}

export async function newDevice(system: System, { samples }: Sizes): Promise<Figures> {
  const server = await system.serve();
  await server.user.fill(SHOWN_ROWS);
  return mediansOf(samples, async () => {
    const dialled = server.line.nextDial();
    const device = await system.connect(server);
    const shownMs = await device.user.whenRowsShow(SHOWN_ROWS);
    await device.end();
    return { trips: tripsOf(shownMs - (await dialled)) };
  });
}

/** Both sides change a row while the line is cut. `prepare` runs before the device first connects. */
export async function reconnect(
  system: System,
  { samples }: Sizes,
  prepare?: (server: Server) => Promise<void>,
): Promise<Figures> {
  const server = await system.serve();
  await server.user.fill(SHOWN_ROWS);
  await prepare?.(server);
  const { user } = await system.connect(server);
  await user.whenRowsShow(SHOWN_ROWS);
  await user.setTitle('r0', 'Online');
  return mediansOf(samples, async (sample) => {
    await user.whenSynced();
    server.line.cut();
    await user.untilOffline();
    await Promise.all([user.setTitle('r0', `Offline ${sample}`), server.user.setTitle('r1', `Missed ${sample}`)]);
    const [dialMs, shownMs] = await Promise.all([
      server.line.nextDial(),
      user.whenTitleShows('r1', `Missed ${sample}`),
    ]);
    return { trips: tripsOf(shownMs - dialMs) };
  });
}

/** `bytes` is the traffic per row. */
export async function firstSync(
  system: System,
  { samples, syncedRows }: Sizes,
  megabitsPerSecond = Number.POSITIVE_INFINITY,
): Promise<Figures> {
  const server = await system.serve();
  await server.user.fill(syncedRows);
  server.line.limitTo(megabitsPerSecond);
  return mediansOf(samples, async () => {
    const [dialled, bytesBefore] = [server.line.nextDial(), server.line.bytes];
    const device = await system.connect(server);
    const syncedMs = await device.user.whenSynced();
    const bytes = (server.line.bytes - bytesBefore) / syncedRows;
    await checkCount(device, syncedRows);
    await device.end();
    return { trips: tripsOf(syncedMs - (await dialled)), bytes };
  });
}

/** A device uploads rows that it has inserted one by one, until the server confirms them. `bytes` is the traffic per row. */
export function offlineInserts(system: System, { samples, offlineRows }: Sizes): Promise<Figures> {
  return mediansOf(samples, async () => {
    const server = await system.serve({ hasRules: true });
    const device = await system.connect(server);
    await device.user.whenSynced();
    server.line.cut();
    await device.user.untilOffline();
    await device.user.insertEach(offlineRows);
    const bytesBefore = server.line.bytes;
    const dialMs = await server.line.nextDial();
    // A system without confirmations is charged the time that one would travel.
    const confirmedMs = system.confirmsWrites
      ? await device.user.whenSynced()
      : (await server.user.whenRowsShow(offlineRows)) + ROUND_TRIP_MS / 2;
    const bytes = (server.line.bytes - bytesBefore) / offlineRows;
    await checkCount(server, offlineRows);
    await Promise.all([device.end(), server.end()]);
    return { trips: tripsOf(confirmedMs - dialMs), bytes };
  });
}

export async function checkCount({ user }: Device, expected: number): Promise<void> {
  const count = await user.count();
  if (count !== expected) throw new Error(`${count} rows have arrived instead of ${expected}.`);
}
