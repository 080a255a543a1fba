/**
 * Tells the user of a command that lists or explains keys if the node may lack some member's writes. The member itself
 * decides whether it is *current* (src/core/replica/members/freshness.ts).
 */
import type { Status } from '../../src/api/client/index.ts';
import { lackText, secondText } from '../../src/api/diagnosis/freshness.ts';
import { shownStatus } from '../../src/api/diagnosis/shown-status.ts';
import { WORDING } from '../formats/freshness-text.ts';
import { EXIT, Failure, failureOf } from '../output/failure.ts';
import { note, oneLine, warn } from '../output/output.ts';
import type { Source, SourceOptions } from './source.ts';
import { statusFor } from './space-status.ts';

/**
 * For `export` and `backup`, whose files a script takes for complete. If the node knows of writes that it lacks, the
 * command goes on, and then exits with an error. Otherwise like `checkFreshness`. Returns false if the node is not
 * current, or does not tell.
 */
export async function checkCompleteness(source: Source, options: SourceOptions): Promise<boolean> {
  const status = await checkFreshness(source, options);
  if (status === undefined) return false;
  if (!knowsOfMore(status)) return lackOf(shownStatus(status)) === null;
  note(
    `The result is incomplete, because ${oneLine(status.name)} knows of writes that it has not received.`,
    'Repeat the command when "hearsay status" shows that it has caught up, or use another member.',
  );
  process.exitCode = EXIT.failed;
  return false;
}

/** Whether a member has advertised writes that are overdue here. One that is only absent may have none. */
function knowsOfMore({ freshness, members, progress }: Status): boolean {
  if (freshness === undefined) return progress !== undefined;
  return freshness.unheard.some(({ node, reason }) => {
    const count = members.find((member) => member.node === node)?.peer?.eventsToReceive;
    // In a first sync, the sender is not yet among the members.
    return typeof count === 'number' ? count > 0 : reason === 'sending' && progress !== undefined;
  });
}

/** Warns on stderr, or throws `NotReady` with `--require-current`. Returns the status that it has judged, if any. */
export async function checkFreshness(source: Source, options: SourceOptions): Promise<Status | undefined> {
  const { at, requireCurrent } = options;
  // With `--at`, the command reads a backup, and `sourceOf` has already said when that was taken.
  if (at !== undefined) return undefined;
  const status = await statusFor(source, options).catch((error: unknown) => {
    // Other errors are ignored, because the token may not allow the request.
    if (requireCurrent || failureOf(error).code === 'VersionMismatch') throw error;
  });
  if (status === undefined) return undefined;
  const lack = lackOf(shownStatus(status));
  const text = `${oneLine(status.name)} ${lack ?? 'runs a release that does not tell whether it is current'}.`;
  if (requireCurrent && (lack !== null || (status.role === 'member' && status.freshness === undefined))) {
    const hint = 'Start the other members and wait until "hearsay status" shows current, or omit --require-current.';
    throw new Failure(EXIT.failed, 'NotReady', text, { hint });
  }
  if (lack !== null) warn(text);
  return status;
}

/** Returns null if nothing is known to be missing. A leaf knows only whether it is in step with a member. */
function lackOf({ freshness, role, leaf, sync, progress }: Status): string | null {
  if (freshness !== undefined) return freshness.state === 'current' ? null : lackText(freshness, WORDING);
  if (role === 'member') return null;
  if (progress !== undefined) return 'is catching up with a member';
  if (sync !== null && sync !== 'cut off') return null;
  const sinceMs = leaf?.offlineSinceMs ?? null;
  return `is connected to no member, and may lack writes${sinceMs === null ? '' : ` after ${secondText(sinceMs)}`}`;
}
