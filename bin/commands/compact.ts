/**
 * `hearsay compact`: rewrites a stopped node's data file without its free pages. With `--salvage`, it rewrites a
 * corrupt file, and reports what was lost. The library's `compact` does the work, and this file prints the result.
 *
 * Scripts rely on the `--json` output (docs/reference/CLI.md), so its fields, including those of `Lost`, must not be
 * renamed or removed.
 */
import { compact, type Lost } from '../../src/index.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { bytesText, exactCountText } from '../formats/format.ts';
import { interruptible } from '../system/interruptible.ts';
import { print, printJson } from '../output/output.ts';

export interface CompactOptions {
  readonly dir: string;
  readonly salvage?: boolean;
  readonly json?: boolean;
}

export async function compactStore({ dir, salvage, json }: CompactOptions): Promise<void> {
  const compacting = interruptible((signal) => compact({ dir, salvage, signal }));
  const { bytesBefore, bytesAfter, lost } = await compacting.catch((error: unknown) => {
    const { code, message } = error as { code?: unknown; message: string };
    if (code !== 'StorageLocked') throw error;
    throw new Failure(EXIT.failed, code, message, {
      hint: 'Stop the node, run compact, then start the node again.',
      cause: error,
    });
  });
  const bytesSaved = bytesBefore - bytesAfter;
  if (json) return printJson({ dir, bytesBefore, bytesAfter, bytesSaved, ...(lost !== undefined && { lost }) });
  await print(
    `${bytesText(bytesBefore)} before, ${bytesText(bytesAfter)} after: ${bytesText(Math.max(0, bytesSaved))} saved`,
  );
  if (lost !== undefined) for (const line of lostLines(lost)) await print(line);
}

/** The maximum number of keys in the text output. --json has more. */
const KEYS_SHOWN = 20;

function* lostLines({ records, isAtLeast, keys, isIdentityLost }: Lost): Generator<string> {
  const shown = keys.slice(0, KEYS_SHOWN).map(jsonText).join(', ') + (keys.length > KEYS_SHOWN ? ', …' : '');
  if (records === 0 && !isAtLeast) yield 'No records were lost.';
  else {
    yield `Lost: ${isAtLeast ? 'at least ' : ''}${exactCountText(records)} ${records === 1 ? 'record' : 'records'}${keys.length === 0 ? '' : `, under ${shown}`}`;
    yield 'Members that have them will send them again once the node is started. Otherwise, restore them from a backup.';
  }
  if (isIdentityLost)
    yield "The node's identity was also lost, so it will start under a new id. Remove the old id: hearsay members remove NODE";
}
