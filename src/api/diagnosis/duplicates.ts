/** The warnings about retried writes that count twice (src/core/replica/retries/reports.ts): one for each key and reason. */
import type { Duplicate } from '../../core/replica/retries/reports.ts';
import type { Warning } from '../types/warnings.ts';

/** The member that finds a duplicate logs it (src/core/replica/retries/duplicates.ts). */
export const SEARCH_LOGS = 'Search the logs of all members for "applied twice".';

export function duplicateWarnings(duplicates: readonly Duplicate[]): Omit<Warning, 'kind'>[] {
  const sums = new Map<string, Duplicate>();
  for (const duplicate of duplicates) {
    const subject = JSON.stringify([duplicate.space, duplicate.key, duplicate.reason]);
    const { amount = 0, atMs = 0 } = sums.get(subject) ?? {};
    sums.set(subject, { ...duplicate, amount: amount + (duplicate.amount ?? 0), atMs: Math.max(atMs, duplicate.atMs) });
  }
  return Array.from(sums, ([subject, sum]) => {
    const [what, fix] = describe(sum);
    const text = `${what} The latest was at ${new Date(sum.atMs).toJSON()}.`;
    return {
      subject,
      state: 'warning',
      text,
      todo: `${fix} Leave out what you have already corrected: this warning covers the last week.`,
    };
  });
}

function describe({ reason, space, key, amount }: Duplicate): [what: string, fix: string] {
  const where = JSON.stringify(key) + (space === undefined ? '' : ` in the space ${JSON.stringify(space)}`);
  if (reason === 'stock-addition')
    return [`Retries have added ${amount} too many to the stock of ${where}.`, 'Take that amount out.'];
  if (reason === 'edited-item')
    return [`Retries have left list items twice in ${where}, and somebody has edited them.`, 'Delete one of each.'];
  return [`Retries have applied large batches twice, which include ${where}.`, 'Correct their counters and lists.'];
}
