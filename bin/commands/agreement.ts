/** `hearsay agreement`: turns agreement on, shows its status, changes the voters, and recovers from a lost majority. */
import type { AgreementReport, Client, Member } from '../../src/api/client/index.ts';
import { agreementFacts, agreementProblemsOf } from '../formats/agreement-text.ts';
import { warningLines } from '../formats/warnings-text.ts';
import { connect } from '../access/client.ts';
import { confirm } from '../input/confirm.ts';
import { namesOf, secondsText } from '../formats/format.ts';
import { note, oneLine, paint, print, printJson, table } from '../output/output.ts';
import { type NodeOptions, sourceOf } from '../access/source.ts';
import { memberOf } from '../access/members.ts';
import { DEPTH_HEAD, depthRow } from './queue.ts';

export interface InitOptions extends NodeOptions {
  readonly voters?: readonly string[];
  readonly trustDisks?: boolean;
}

export interface RecoverOptions extends NodeOptions {
  readonly absent?: readonly string[];
  readonly voters?: readonly string[];
  readonly above?: number;
  readonly yes?: boolean;
}

const RESTART_HELP = `A restarted voter might be an old copy, so it counts only when a majority of the others, or every voter, is running.
With one of three voters away, restarting another stops agreement until the third returns or you run "hearsay agreement recover".
The alternative, "init --trust-disks", counts it at once, as etcd does, but is unsafe if a voter ever starts from a copy or a snapshot.`;

const TRUSTING = `Disks are trusted: a restarted voter counts at once. Never start a voter from a copy or a snapshot of its directory,
because a lock could then be granted twice. "hearsay restore" is safe.`;

const LOSSES = `Recovery continues from the newest table or view that the connected members have.
- Unless a majority of the voters takes part, the latest changes may be lost: keys can revert, and jobs can vanish or run again.
- Held leases and claims cannot be renewed, and every key gets a new version.
- If the absent members still run with a majority, both sides grant the same locks. Stop them first.`;

const idsOf = (members: readonly Member[], names: readonly string[]): string[] => [
  ...new Set(names.map((each) => memberOf(members, each).node)),
];

function votersText({ voters }: AgreementReport, members: readonly Member[]): string {
  const names = namesOf(members);
  return voters.map(({ node }) => oneLine(names.get(node) ?? node)).join(', ');
}

/** `done` says what happened. */
async function printReport(report: AgreementReport, client: Client, done: string, json = false): Promise<void> {
  await (json ? printJson(report) : print(`${done} Voters: ${votersText(report, await client.members())}.`));
  if (report.voters.length < 3) note('With fewer than three voters, agreement stops whenever one of them is down.');
}

export async function init({ json, voters, trustDisks, ...options }: InitOptions): Promise<void> {
  const client = connect(options);
  const report = await client.agreement.init({ voters: voters && idsOf(await client.members(), voters), trustDisks });
  await printReport(report, client, 'Agreement is on.', json);
  // A single voter is always a majority, so its restarts need no advice.
  if (report.trustDisks || report.voters.length > 1) note(...(report.trustDisks ? TRUSTING : RESTART_HELP).split('\n'));
}

export async function setVoters(names: readonly string[], { json, ...options }: NodeOptions): Promise<void> {
  const client = connect(options);
  await printReport(await client.agreement.setVoters(idsOf(await client.members(), names)), client, 'Done.', json);
}

export async function recover({ json, yes, above, ...options }: RecoverOptions): Promise<void> {
  const client = connect(options);
  const members = await client.members();
  const absent = idsOf(members, options.absent ?? []);
  const voters = options.voters && idsOf(members, options.voters);
  const names = namesOf(members);
  const present = members.filter(
    ({ node, role, isCurrent }) => isCurrent && role === 'member' && !absent.includes(node),
  );
  const listed = (ids: readonly string[]): string => ids.map((node) => oneLine(names.get(node) ?? node)).join(', ');
  if (!json || !yes) {
    note(
      `Taking part: ${listed(present.map(({ node }) => node))}. Absent: ${listed(absent) || 'none'}.`,
      ...LOSSES.split('\n'),
    );
    const { state } = await client.agreement.status();
    if (state === 'conflict')
      note("Agreement was bootstrapped twice. This member's table is kept, and the other is lost.");
    if (state === 'available')
      note('Agreement is working. To replace a voter without these losses, use: hearsay agreement voters');
  }
  if (!yes) await confirm('Recovery', 'recover');
  await printReport(
    await client.agreement.recover({ absent, voters, above }),
    client,
    'Agreement has recovered.',
    json,
  );
}

export async function status({ json, ...options }: NodeOptions): Promise<void> {
  await using source = await sourceOf(options);
  const agreement = await source.client.agreement.status();
  if (json) return await printJson(agreement);
  if (agreement.state === 'off' && agreement.failure === null)
    return await print('Agreement is off. To turn it on: hearsay agreement init');
  const all = { ...(await source.client.status()), agreement };
  const { leases, leaseCount, queues, queueCount } = agreement;
  const leaseRows = leases.map(({ name, owner, token, ttlMs }) => [
    oneLine(name),
    oneLine(owner),
    String(token),
    secondsText(ttlMs / 1_000),
  ]);
  const lines = [
    ...[...warningLines(all, 'agreement'), ...agreementProblemsOf(all)].map((text) => paint(`! ${text}`, 'red')),
    ...agreementFacts(all).map(([label, text]) => `${paint(label.padEnd(9), 'dim')} ${text}`),
    ...section(['LEASE', 'OWNER', 'TOKEN', 'DURATION'], leaseRows, leaseCount),
    ...section(DEPTH_HEAD, queues.map(depthRow), queueCount),
  ];
  for (const line of lines) await print(line);
}

function section(head: readonly string[], rows: readonly string[][], total: number): string[] {
  if (rows.length === 0) return [];
  return ['', ...table(head, rows), ...(total > rows.length ? [paint(`and ${total - rows.length} more`, 'dim')] : [])];
}
