/**
 * The text of a watch's cursor: the space's tag, a feed position, and the leaf's eviction number.
 *
 * An eviction is no event, so a position does not show whether the reader knows of it. The number does (holding.ts). It
 * is written into the position as the dots of a reserved actor. A cursor without those dots has the number 0.
 *
 * A leaf *evicts* keys when it stops holding them. A *position* is a clock (src/core/replica/data/feed.ts). Apps store
 * cursors, so the format and the reserved actor's name must not change.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import { untagged } from '../../../core/quorum/space-tag.ts';
import { decodePosition, encodePosition } from '../../../core/replica/data/feed.ts';
import { fromBase64Url, toBase64Url } from '../../../platform/system/base64.ts';

const EVICTIONS = 'eviction' as Actor;

export interface Cursor {
  /** See `spaceTagOf`. */
  readonly tag: string;
  readonly position: Clock;
  /** The reader has no key that was evicted up to this number. */
  readonly evictionNumber: number;
}

const texts = new WeakMap<Clock, { readonly evictionNumber: number; readonly text: string }>();

/** A position is encoded on first use. All items and watches at that position share the text. */
export function textOf({ tag, position, evictionNumber }: Cursor): string {
  const known = texts.get(position);
  if (known?.evictionNumber === evictionNumber) return tag + known.text;
  const numbered = evictionNumber === 0 ? position : position.clone();
  if (evictionNumber > 0) numbered.add(EVICTIONS, 1, evictionNumber);
  const text = toBase64Url(encodePosition(numbered));
  texts.set(position, { evictionNumber, text });
  return tag + text;
}

/** Throws `InvalidClock`. */
export function cursorOf(since: string, tag: string): Cursor {
  const text = untagged(since, tag);
  if (text === null)
    throw new HearsayError(
      'InvalidClock',
      "The feed position is from another space. Pass one of this space, or 'start'.",
    );
  const position = decodePosition(fromBase64Url(text) ?? NO_BYTES);
  const evictionNumber = position.max(EVICTIONS);
  position.remove(EVICTIONS, 1, evictionNumber);
  return { tag, position, evictionNumber };
}
