/**
 * Splits the purge of many rows into batches. A member stores a clock for each batch with a purge, so one batch per row is costly.
 * But a refusal takes the whole batch, so a batch must not be large either. Collections and the command share this.
 */

const GROUP_ROWS = 100;

export const purgeGroupsOf = <Row>(rows: readonly Row[]): Row[][] =>
  Array.from({ length: Math.ceil(rows.length / GROUP_ROWS) }, (_, at) =>
    rows.slice(at * GROUP_ROWS, (at + 1) * GROUP_ROWS),
  );

/** Sends one group after the other, and stops at the first error. A group that is too large goes row by row. */
export async function sendInGroups<Row, Answer>(
  rows: readonly Row[],
  send: (group: readonly Row[]) => Promise<Answer>,
): Promise<Answer[]> {
  const answers: Answer[] = [];
  for (const group of purgeGroupsOf(rows)) {
    try {
      answers.push(await send(group));
    } catch (error) {
      if (group.length === 1 || (error as { readonly code?: string } | undefined)?.code !== 'BatchTooLarge')
        throw error;
      for (const row of group) answers.push(await send([row]));
    }
  }
  return answers;
}
