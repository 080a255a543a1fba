/**
 * `hearsay spaces move`: moves the keys under a prefix from the default space into a named one. A member does the work
 * (src/api/http/routes/move.ts), and this file reports it. Write rules do not validate moved records, so members that
 * have rules refuse the move without `--skip-rules`.
 */
import type { LeftRecord, MoveResult } from '../../src/api/client/index.ts';
import { connect } from '../access/client.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure, failureOf, usageFailure } from '../output/failure.ts';
import { exactCountText } from '../formats/format.ts';
import { note, print, printJson } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import type { NodeOptions } from '../access/source.ts';
import { counted } from '../formats/spaces-text.ts';
import { warnOfWildcards } from '../input/wildcards.ts';

export interface MoveOptions extends NodeOptions {
  readonly prefix: string;
  readonly to: string;
  readonly keepPrefix?: boolean;
  readonly prefer?: 'source' | 'target';
  readonly addCounters?: boolean;
  readonly skipRules?: boolean;
  /** How long each step of the move waits for a quorum, in ms. */
  readonly timeout?: number;
}

export async function move(options: MoveOptions): Promise<void> {
  const { json, prefix, to, keepPrefix, prefer, addCounters, skipRules, timeout } = options;
  // An empty prefix would match every key, and usually comes from an unset shell variable.
  if (prefix === '') throw usageFailure('--prefix is empty.', 'Pass the prefix of the keys to move, such as team:7/.');
  const client = connect(options);
  using progress = new Progress('move', 'records');
  const settings = { prefix, to, keepsPrefix: keepPrefix, prefer, addsCounters: addCounters, timeoutMs: timeout };
  const result = await client.spaces
    .move({ ...settings, stopsAtRules: !skipRules, onProgress: ({ moved }) => progress.show(moved) })
    .catch((error: unknown) => Promise.reject(withHint(error)));
  progress.end();
  if (result.leftCount > 0 || result.isStillWritten) process.exitCode = EXIT.failed;
  if (json) return await printJson({ prefix, to, ...result });
  await report(result, options);
}

const RULES_HINT = 'Check the data under the prefix, and then add --skip-rules.';

/** The codes of transient errors, after which the same command may succeed. */
const PASSING = ['QuorumNotReached', 'OutcomeUnknown', 'SpaceUnavailable', 'Overloaded', 'Closing', 'Unreachable'];

function withHint(error: unknown): unknown {
  const { code, message, exitCode } = failureOf(error);
  if (code === 'WriteRefused') return new Failure(exitCode, code, message, { hint: RULES_HINT, cause: error });
  if (!PASSING.includes(code)) return error;
  const hint =
    'Nothing is lost. Run the command again when the members are up (see: hearsay status). Counters and stocks need all holders of the space.';
  return new Failure(exitCode, code, message, { hint, cause: error });
}

const REASONS: Readonly<Record<LeftRecord['reason'], string>> = {
  conflict: 'the space has another value, or has deleted it',
  'no-contents': 'the contents of the file are missing',
  changed: 'it was written during the move',
  'unvalidated-delete': 'it was deleted after it had moved, and no write rule could check that',
};

async function report(result: MoveResult, { prefix, to, keepPrefix }: MoveOptions): Promise<void> {
  const { moved, files, left, leftCount, trashed = 0, isStillWritten } = result;
  const among = files === 0 ? '' : `, including ${counted(files, 'file')},`;
  const how = keepPrefix ? 'The keys are unchanged.' : `The keys no longer begin with ${jsonText(prefix)}.`;
  if (moved > 0) await print(`Moved ${counted(moved, 'record')}${among} to the space ${jsonText(to)}. ${how}`);
  else await print(`Nothing was moved from ${jsonText(prefix)}.`);
  if (moved + leftCount + trashed === 0) warnOfWildcards(prefix, 'hearsay spaces move --prefix');
  if (leftCount > 0) note(`Still in the default space: ${counted(leftCount, 'record')}.`);
  for (const { key, fields = [], type, reason } of left)
    note(`  ${[key, ...fields].map(jsonText).join(' ')} (${type}): ${REASONS[reason]}`);
  if (leftCount > left.length) note(`  and ${exactCountText(leftCount - left.length)} more`);
  if (left.some(({ reason }) => reason === 'conflict'))
    note(
      'To settle conflicts, repeat with --prefer source or --prefer target. --add-counters sums two counters or stocks.',
    );
  if (left.some(({ reason }) => reason === 'unvalidated-delete'))
    note('To delete those records in the space too, repeat with --prefer source. --prefer target keeps them.');
  if (trashed > 0)
    note(
      `The default space keeps ${counted(trashed, 'deleted row')} in its trash. To move one, restore it there and repeat this command.`,
    );
  if (isStillWritten) note(`Writes are still arriving under ${jsonText(prefix)}. Switch their writers to the space.`);
  note(
    'Later writes and deletes under the prefix, such as those of offline devices, stay in the default space. Repeat this command within 30 days to move them.',
    'Write rules may refuse a later edit to a moved row.',
  );
}
