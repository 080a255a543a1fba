/** `client.spaces.move`: runs the steps of a move (src/runtime/moves/move.ts) until a pass finds nothing more to move. */
import type { LeftRecord, MoveStep } from '../../runtime/moves/move.ts';
import type { CallOptions } from './requests.ts';

export type { LeftRecord };

export interface MoveOptions extends CallOptions {
  /** The keys of the default space that begin with this prefix are moved. */
  readonly prefix: string;
  /** The name of the space. */
  readonly to: string;
  /** By default, the prefix is removed from the keys. */
  readonly keepsPrefix?: boolean | undefined;
  /** Which value stays if the space has another. By default both stay, each in its space, and the record is reported. */
  readonly prefer?: 'source' | 'target' | undefined;
  /** Adds a counter or stock to one that the space has of its own. By default, that is a conflict. */
  readonly addsCounters?: boolean | undefined;
  /**
   * Write rules do not validate moved records, so the move throws `WriteRefused` if the members have rules and there are
   * records to move. Pass false once you have checked the data. Default: true.
   */
  readonly stopsAtRules?: boolean | undefined;
  /** How long each step waits for a quorum, in ms. Default: 5,000. */
  readonly timeoutMs?: number | undefined;
  /** Called after each step, with the totals so far. */
  readonly onProgress?: ((progress: { readonly moved: number; readonly files: number }) => void) | undefined;
}

export interface MoveResult {
  /** The records that have left the default space: registers, counters, flags, set elements, and parts of lists and documents. */
  readonly moved: number;
  /** How many of them are files. */
  readonly files: number;
  /** The first 100 records that are still in the default space. */
  readonly left: readonly LeftRecord[];
  readonly leftCount: number;
  /** The deleted rows that stay in the default space's trash. Restore one there, and repeat the move. Omitted if 0. */
  readonly trashed?: number;
  /** True if the last pass still found new writes under the prefix. */
  readonly isStillWritten: boolean;
}

/** The second pass normally finds nothing. More are needed only while an app still writes under the prefix. */
const PASSES_MAX = 5;
const LEFT_MAX = 100;

export async function runMove(
  step: (after: string | undefined) => Promise<MoveStep>,
  onProgress: MoveOptions['onProgress'],
): Promise<MoveResult> {
  let [moved, files] = [0, 0];
  for (let pass = 1; ; pass++) {
    const left: LeftRecord[] = [];
    let [leftCount, trashed, isStillWritten] = [0, 0, false];
    for (let after: string | null | undefined; after !== null; ) {
      const done: MoveStep = await step(after);
      moved += done.moved;
      files += done.files;
      leftCount += done.left.length;
      trashed += done.trashed ?? 0;
      left.push(...done.left.slice(0, LEFT_MAX - left.length));
      isStillWritten ||= done.moved > 0 || done.left.some(({ reason }) => reason === 'changed');
      onProgress?.({ moved, files });
      after = done.next;
    }
    if (!isStillWritten || pass === PASSES_MAX)
      return { moved, files, left, leftCount, ...(trashed > 0 && { trashed }), isStillWritten };
  }
}
