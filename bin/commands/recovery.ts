/**
 * `hearsay recovery`: opens, closes and declines the window in which devices return what a restored cluster lacks.
 *
 * bin/formats/recovery-text.ts says what *awaited* and *turned away* mean.
 */
import type { RecoveryStatus } from '../../src/api/client/index.ts';
import {
  admittedText,
  RECOVERY_RISK,
  SUSPENDED_ADVICE,
  suspendedText,
  turnedAwayAdvice,
  turnedAwayText,
} from '../../src/api/diagnosis/recovery.ts';
import { connect } from '../access/client.ts';
import type { NodeOptions } from '../access/source.ts';
import {
  DEVICE_HEAD,
  deviceRows,
  SUSPENDED_HEAD,
  suspendedRows,
  TURNED_AWAY_HEAD,
  turnedAwayRows,
  windowText,
} from '../formats/recovery-text.ts';
import { counted } from '../formats/spaces-text.ts';
import { confirm } from '../input/confirm.ts';
import { note, oneLine, print, printJson, table } from '../output/output.ts';

export interface OpenRecoveryOptions extends NodeOptions {
  /** ms */
  readonly for?: number;
  readonly user?: readonly string[];
  readonly yes?: boolean;
}

export async function open({
  json,
  for: durationMs,
  user: users,
  yes,
  ...options
}: OpenRecoveryOptions): Promise<void> {
  const { recovery } = connect(options);
  // A wrong address or token should fail before the question.
  const before = await recovery.status();
  if (!json) {
    if (before?.isOpen) note(`The recovery window is ${windowText(before)}. This replaces its end and its users.`);
    note(
      `The window admits ${oneLine(admittedText(users ?? null))}. Open it after a restore, so that they return what the backup lacks.`,
      RECOVERY_RISK,
    );
  }
  if (!yes) await confirm('Opening the recovery window', 'open');
  await report(await recovery.open({ durationMs, users }), json);
  if (!json) note('Let each device connect. When all have returned, run: hearsay recovery close');
}

export async function close({ json, ...options }: NodeOptions): Promise<void> {
  const after = await connect(options).recovery.close();
  await report(after, json);
  if (json || after === null || after.awaitedCount === 0) return;
  note('An awaited device keeps any saved work that the cluster lacks. Open the window again when it is back.');
}

export async function decline({ json, yes, ...options }: NodeOptions & { readonly yes?: boolean }): Promise<void> {
  const client = connect(options);
  await client.recovery.status();
  const { turnedAway } = await client.status();
  if (!json)
    note(
      turnedAway ? turnedAwayText(turnedAway) : 'No device has reported saved data that the cluster lacks.',
      'Devices will revert what the write rules refuse, and erase what they have no right to. That cannot be undone.',
    );
  if (!yes) await confirm('Giving up that data', 'decline');
  const recovery = await client.recovery.decline();
  await (json ? printJson({ recovery }) : print('Declined. Devices give the data up when they connect.'));
}

export async function resume(user: string, { json, ...options }: NodeOptions): Promise<void> {
  const client = connect(options);
  await client.recovery.status();
  const wasSuspended = (await client.status()).suspended?.some((each) => each.user === user) === true;
  await client.recovery.resume(user);
  if (json) return printJson({ user, wasSuspended });
  await print(`${oneLine(user)} ${wasSuspended ? 'is no longer suspended' : 'was not listed as suspended'}.`);
}

export async function status({ json, ...options }: NodeOptions): Promise<void> {
  const client = connect(options);
  // This call refuses a token without mode admin, for which the status would only leave out the list.
  const recovery = await client.recovery.status();
  const { turnedAway, suspended } = await client.status();
  if (json) return printJson({ recovery, turnedAway, suspended });
  await report(recovery, false);
  if (turnedAway)
    await list(
      turnedAwayText(turnedAway),
      table(TURNED_AWAY_HEAD, turnedAwayRows(turnedAway)),
      turnedAwayAdvice(recovery),
    );
  if (suspended)
    await list(suspendedText(suspended), table(SUSPENDED_HEAD, suspendedRows(suspended)), SUSPENDED_ADVICE);
}

async function list(title: string, lines: Iterable<string>, advice: string): Promise<void> {
  for (const line of ['', title, '', ...lines]) await print(line);
  note(advice);
}

async function report(recovery: RecoveryStatus | null, json: boolean | undefined): Promise<void> {
  if (json) return printJson({ recovery });
  if (recovery === null) return print('No recovery window is open.');
  await print(`The recovery window is ${windowText(recovery)}.`);
  const rows = deviceRows(recovery);
  if (rows.length > 0) for (const line of ['', ...table(DEVICE_HEAD, rows)]) await print(line);
  const restCount = recovery.returnedCount + recovery.awaitedCount - rows.length;
  if (restCount > 0) note(`Not listed: ${counted(restCount, 'more device')}.`);
}
