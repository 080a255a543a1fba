/** The lines about agreement in `hearsay status` and `hearsay agreement status`. Empty while agreement is off. */
import type { AgreementReport, Status } from '../../src/api/client/index.ts';
import { checkAgreement, votersOffText } from '../../src/api/diagnosis/diagnosis.ts';
import { TABLE_BYTES_MAX } from '../../src/api/diagnosis/warnings.ts';
import { bytesText, namerOf } from './format.ts';
import { oneLine } from '../output/output.ts';
import { counted } from './spaces-text.ts';

export const agreementProblemsOf = (status: Status): string[] =>
  checkAgreement(status, oneLine).flatMap(({ text, todo }) => (todo === null ? [] : [`${text} ${todo}`]));

/** Returns labels and their texts. */
export function agreementFacts(status: Status): (readonly [string, string])[] {
  const { agreement, members, state: nodeState } = status;
  if (agreement === undefined) return [];
  const { state, leader, voters, trustDisks, revision, bytes } = agreement;
  const nameOf = namerOf(members);
  // A data directory that is read with `--dir` has no leader and no connections to report.
  const isSaved = nodeState === 'read-only';
  const leading = isSaved ? 'on' : `${state}, ${leader === null ? 'no leader' : `led by ${nameOf(leader)}`}`;
  const listed = voters.map((voter) => nameOf(voter.node) + (isSaved ? '' : ` (${voter.state})`));
  const size = `${bytesText(bytes)} of ${TABLE_BYTES_MAX / 2 ** 20} MiB`;
  const offText = isSaved ? null : votersOffText(status, nameOf);
  return [
    ['agreement', `${leading}; revision ${revision}${trustDisks ? '; disks are trusted' : ''}`],
    ['voters', listed.join(', ')],
    ...(offText === null ? [] : [['note', offText] as const]),
    ['table', `${tableText(agreement)}; ${size}`],
  ];
}

export function tableText({ keyCount, leaseCount, queues, queueCount, jobCounts }: AgreementReport): string {
  const jobs = Object.entries(jobCounts).flatMap(([each, count]) => (count === 0 ? [] : [`${count} ${each}`]));
  const listedCount = queues.reduce(
    (sum, { delayed, ready, claimed, dead }) => sum + delayed + ready + claimed + dead,
    0,
  );
  // `jobCounts` covers all spaces, but `queues` only the default one.
  const isInSpaces = queues.length === queueCount && Object.values(jobCounts).reduce((a, b) => a + b) > listedCount;
  const inSpaces = queueCount === 0 ? 'queues in spaces' : `${counted(queueCount, 'queue')} and more in spaces`;
  const queueText =
    (isInSpaces ? inSpaces : counted(queueCount, 'queue')) + (jobs.length === 0 ? '' : ` (${jobs.join(', ')})`);
  return `${counted(keyCount, 'key')}, ${counted(leaseCount, 'held lease')}, ${queueText}`;
}
