/** `hearsay restore --lost-cluster`: shows the plan, asks, restores, and says how to start the member. */
import {
  type ClusterKey,
  type ClusterRestoreOptions,
  type ClusterRestorePlan,
  type ClusterRestoreProgress,
  HearsayError,
  openReadOnly,
  parseKey,
  planClusterRestore,
  type RecoveryOptions,
  restoreCluster,
} from '../../src/index.ts';
import { admittedText } from '../../src/api/diagnosis/recovery.ts';
import { secondText, unheardText } from '../../src/api/diagnosis/freshness.ts';
import { WORDING } from '../formats/freshness-text.ts';
import { keyFromOptions } from '../access/credentials.ts';
import { bytesText, exactCountText, secondsText } from '../formats/format.ts';
import { counted } from '../formats/spaces-text.ts';
import { agrees, canAsk, confirm } from '../input/confirm.ts';
import { promptHidden } from '../input/prompt.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { note, oneLine, print, printJson } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import { interruptible } from '../system/interruptible.ts';
import { ownCommand } from '../system/platform.ts';
import { isReachable, listeningFlags, OTHER_OPTIONS_NOTE, restoredStart, rulesFor } from '../service/restored-start.ts';

export interface LostClusterOptions {
  readonly dir: string;
  readonly keyFile?: string;
  readonly askKey?: boolean;
  readonly skipKeyCheck?: boolean;
  readonly allowIncomplete?: boolean;
  /** ms */
  readonly recoveryWindow?: number;
  readonly recoveryUser?: readonly string[];
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
}

/** The usual hints of these codes are for other commands. */
const HINTS: Readonly<Record<string, string>> = {
  KeyMissing: 'Pass it with --key-file FILE, --ask-key or HEARSAY_KEY. If it is lost, see docs/reference/RESTORE.md.',
  WrongKey: 'If the key has changed since the backup, or is lost and this is a new one, add --skip-key-check.',
  MemberAlive: 'To replace one machine of a running cluster, see docs/lan/RECOVERY.md.',
  BackupIncomplete: 'To restore that state, add --allow-incomplete.',
};

export async function restoreLostCluster(from: readonly string[], flags: LostClusterOptions): Promise<void> {
  try {
    await run(from, flags);
  } catch (error) {
    const hint = error instanceof HearsayError ? HINTS[error.code] : undefined;
    if (!(error instanceof HearsayError) || hint === undefined) throw error;
    throw new Failure(EXIT.failed, error.code, error.message, { hint, cause: error });
  }
}

async function run(from: readonly string[], flags: LostClusterOptions): Promise<void> {
  const { dir, json } = flags;
  const isAsking = flags.yes !== true;
  let recovery = recoveryOf(flags);
  const common = { dir, from, skipsKeyCheck: flags.skipKeyCheck };
  const [plan, key] = await planned({ ...common, recovery, key: await keyFromOptions(flags, process.env) }, flags);
  if (json && flags.dryRun) return await printJson({ dir, plan });
  const lines = planLines(plan, dir);
  if (!json) for (const line of lines) await print(line);
  else if (isAsking && canAsk()) note(...lines);
  if (flags.dryRun) return;

  if (isAsking && canAsk() && recovery === undefined) {
    note('', ...WINDOW_TEXT);
    if (await agrees('Open the recovery window for 7 days?')) recovery = {};
  }
  if (isAsking) await confirm('The restore', 'restore');
  // An operator who was asked has seen what is missing.
  const allowsIncomplete = isAsking || flags.allowIncomplete;
  const restored = await withProgress(flags, (more) =>
    restoreCluster({ ...common, key, plan, recovery, allowsIncomplete, ...more }),
  );
  if (json) return await printJson({ dir, ...restored, isRecoveryOpen: recovery !== undefined });
  const spaces = plan.spaces === undefined ? '' : `, with ${counted(restored.spaceCount, 'space')}`;
  await print(`${dir}: restored as new member ${restored.node.slice(0, 8)}${spaces}`);
  note(...(await nextSteps(plan, dir, recovery)));
}

const WINDOW_TEXT = [
  'Devices may hold saved work that is newer than the backup. A recovery window lets them return it.',
  'While it is open, write rules do not validate that work, so a modified client could write anything that its token permits.',
];

function recoveryOf({ recoveryWindow, recoveryUser }: LostClusterOptions): RecoveryOptions | undefined {
  if (recoveryWindow === undefined) return undefined;
  return { durationMs: Math.ceil(recoveryWindow), ...(recoveryUser && { users: recoveryUser }) };
}

/** Asks for the key if the backups need one and none was given. */
async function planned(
  options: ClusterRestoreOptions & { readonly key: ClusterKey | undefined },
  flags: LostClusterOptions,
): Promise<[ClusterRestorePlan, ClusterKey | undefined]> {
  try {
    return [await withProgress(flags, (more) => planClusterRestore({ ...options, ...more })), options.key];
  } catch (error) {
    if ((error as HearsayError).code !== 'KeyMissing' || flags.yes === true || !canAsk()) throw error;
    return planned({ ...options, key: parseKey(await promptHidden('Cluster key: ')) }, flags);
  }
}

/** Shows a bar on a terminal, and in a log one line for each step. */
async function withProgress<Result>(
  { json }: LostClusterOptions,
  work: (more: Pick<ClusterRestoreOptions, 'onProgress' | 'signal'>) => Promise<Result>,
): Promise<Result> {
  let shown: { readonly step: string; readonly bar: Progress } | undefined;
  const onProgress = ({ step, bytes, bytesTotal }: ClusterRestoreProgress): void => {
    if (step !== shown?.step) {
      shown = { step, bar: new Progress(step, '', { textOf: bytesText }) };
      if (json !== true && process.stderr.isTTY !== true) note(`${step} …`);
    }
    shown.bar.show(bytes, bytesTotal);
  };
  try {
    return await interruptible((signal) => work({ onProgress, signal }));
  } finally {
    shown?.bar.end();
  }
}

function planLines(plan: ClusterRestorePlan, dir: string): string[] {
  const { createdMs, asOfMs, unheard, chains, members, leftOut, damaged, spaces } = plan;
  const named = ({ node, name }: { node: string; name: string }): string => `${oneLine(name)} (${node.slice(0, 8)})`;
  const rows = [
    [
      'data',
      asOfMs === null
        ? 'as of an unknown time'
        : `as of ${secondText(asOfMs)}, ${secondsText(Math.max(0, Date.now() - asOfMs) / 1_000)} ago`,
    ],
    ...(unheard.length === 0
      ? []
      : [['may lack', `${unheardText(unheard, WORDING)}; the rest is as of ${secondText(createdMs)}`]]),
    ...chains.map((chain) => [
      'backup',
      `${named(chain)}: ${secondText(chain.createdMs)}, ${counted(chain.files.length, 'file')}, ${bytesText(chain.bytes)}`,
    ]),
    ...leftOut.map((member) => ['left out', `the backups of ${named(member)}, which was removed`]),
    ...members.map((member) => ['replaces', [named(member), ...member.addresses.map(oneLine)].join('  ')]),
    ...(spaces ? [['spaces', `copies: ${spaces.copies}; the oldest are as of ${secondText(spaces.oldestMs)}`]] : []),
    ...(plan.hasAgreement ? [['agreement', 'continues from the backup; held leases and claims end']] : []),
    ['key', KEY_TEXTS[plan.key]],
  ];
  const lacking = [
    ...damaged.map(({ reason }) => oneLine(reason)),
    ...(damaged.length > 0 ? ['The plan falls back to the newest good backups, so it may lack later writes.'] : []),
    ...(spaces !== undefined && spaces.missingSlotCount > 0
      ? [
          `The spaces of ${exactCountText(spaces.missingSlotCount)} of ${exactCountText(spaces.slots)} slots are in none of these backups. Add those of the other members.`,
        ]
      : []),
  ];
  return [
    `Restore the lost cluster into ${oneLine(dir)}:`,
    ...rows.map(([label = '', text]) => `  ${label.padEnd(10)} ${text}`),
    ...lacking.map((text) => `warning: ${text}`),
  ];
}

const KEY_TEXTS = {
  matches: 'matches the backup',
  unchecked: 'not checked; tokens work only with the key of the old cluster',
  none: 'none',
} as const;

function rightsToCheck({ asOfMs, spaces }: ClusterRestorePlan, statusCommand: string): string[] {
  const since = asOfMs === null ? 'the backup' : secondText(asOfMs);
  return [
    `Rights are as old as the backup until devices bring back their changes. Check what was taken away since ${since}: revoked tokens, and in your app removed users, lowered roles and revoked invitations.`,
    ...(spaces
      ? [`A device whose user has got a right since then keeps its data, and waits for that right: ${statusCommand}`]
      : []),
  ];
}

async function nextSteps(
  plan: ClusterRestorePlan,
  dir: string,
  recovery: RecoveryOptions | undefined,
): Promise<string[]> {
  // The port is taken from the first address, which should be that of the member with the newest backup.
  const isNewest = ({ node }: { node: string }): number => Number(node === plan.chains[0]?.node);
  const addresses = plan.members.toSorted((a, b) => isNewest(b) - isNewest(a)).flatMap((member) => member.addresses);
  await using store = await openReadOnly({ dir });
  const [rules, rulesNotes] = rulesFor(store.status());
  const { start, commandFor } = restoredStart(dir, {
    ...(await listeningFlags(addresses, plan.key !== 'none')),
    ...rules,
  });
  return [
    `Start it with: ${start}`,
    ...rulesNotes,
    OTHER_OPTIONS_NOTE,
    recovery === undefined
      ? `The recovery window is closed, so devices keep the newer work that write rules would refuse. To take it back, run: ${commandFor('recovery open')}`
      : `The recovery window is open for ${oneLine(admittedText(recovery.users ?? null))}. See which devices have returned: ${commandFor('recovery status')}`,
    ...(plan.key === 'none' ? [] : rightsToCheck(plan, commandFor('recovery status'))),
    ...(plan.members.length > 1 && plan.key !== 'none' && isReachable(addresses)
      ? [`Then add machines with empty directories: ${commandFor('invite')}`]
      : []),
    ...(plan.hasAgreement && plan.members.length > 1
      ? [`It is the only voter. To name more, see: ${ownCommand().client} agreement voters --help`]
      : []),
  ];
}
