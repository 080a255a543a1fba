/** `hearsay recovery`: opens and closes the window in which devices return what a restored cluster lacks. */
import type { RecoveryStatus } from '../../src/api/client/index.ts';
import { admittedText, RECOVERY_RISK } from '../../src/api/diagnosis/recovery.ts';
import { connect } from '../access/client.ts';
import type { NodeOptions } from '../access/source.ts';
import { DEVICE_HEAD, deviceRows, windowText } from '../formats/recovery-text.ts';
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
  note('An awaited device may have saved work that the cluster lacks. Open the window again before it connects.');
}

export async function status({ json, ...options }: NodeOptions): Promise<void> {
  await report(await connect(options).recovery.status(), json);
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
