/**
 * The text of `batch.position`. The marks of 100,000 spaces do not fit one, so it names what the cluster has stored, and
 * carries only the marks that were delivered since.
 *
 * src/core/feed/marks.ts defines *mark*, *head* and *generation*. Consumers store this text and pass it to later
 * releases, which must still decode it.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { isSpaceName } from '../../core/cluster/space-name.ts';
import { type Head, type Mark, markOf } from '../../core/feed/marks.ts';
import { pack, unpack } from '../../core/feed/packing.ts';
import { fromBase64Url, toBase64Url } from '../../platform/system/base64.ts';
import type { Update } from './progress.ts';

export interface Position {
  readonly generation: string;
  /** The last batch whose acknowledgement a quorum had stored, and this batch. */
  readonly base: number;
  readonly sequence: number;
  readonly marks: readonly (readonly [space: string | null, mark: Mark])[];
}

const FORMAT = 1;
/** 1 MiB as text. Marks beyond it are left out, which only causes repeats. */
const MARK_BYTES_MAX = 700_000;

export function encodePosition(generation: string, base: number, sequence: number, marks: readonly Update[]): string {
  let bytes = 0;
  const fitting = marks.filter(
    ({ path, value }) => (bytes += path.length + (value as Uint8Array).length) <= MARK_BYTES_MAX,
  );
  return toBase64Url(pack([FORMAT, generation, base, sequence, fitting.map(({ space, value }) => [space, value])]));
}

/** Throws `InvalidClock`. */
export function decodePosition(text: string): Position {
  try {
    const items = unpack(fromBase64Url(text) ?? new Uint8Array());
    const [format, generation, base, sequence, packed] = Array.isArray(items) ? items : [];
    if (format === FORMAT && [base, sequence].every(Number.isSafeInteger) && Array.isArray(packed)) {
      const marks = packed.map((pair) => [pair?.[0], markOf(pair?.[1])] as const);
      if (marks.every(([space, mark]) => (space === null || isSpaceName(space)) && mark !== undefined))
        return { generation, base, sequence, marks: marks as Position['marks'] };
    }
  } catch (error) {
    if (!hasCode(error, ['Malformed'])) throw error;
  }
  throw new HearsayError(
    'InvalidClock',
    'Invalid feed position. Pass the position of a batch, or null to start again.',
  );
}

/** False if the consumer has lost acknowledged batches, or the cluster has lost acknowledgements. */
export const canContinue = ({ generation, base, sequence }: Position, head: Head): boolean =>
  generation === head.generation && base <= head.sequence && head.sequence <= sequence;
