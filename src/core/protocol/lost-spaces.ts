/**
 * The messages with which a leaf asks which of its device's spaces are *lost*. A space is lost if it was deleted, or if
 * the user may no longer read all of it (`Loss`). The leaf asks on a channel of its own, so that it need not open them.
 *
 *     leaf    the names
 *     member  one byte per name: an index into `LOSSES`
 *
 * A member asks the holders about deletions with the same two messages.
 *
 * A second channel carries no message. The member closes it when the leaf should ask again.
 */
import { decodeUtf8, encodeUtf8, Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';

export const LOST_QUERY = 'lost=1';
export const DOUBT_QUERY = 'lost=when';
/** The code with which a member closes that channel after a `reauthorize` or a deletion. */
export const ASK_AGAIN = 'PrefixesChanged';

/** The most names in one question. The longest ones then fill 52 kB. */
export const NAMES_MAX = 256;

/** With `Partial`, `authorize` lets the user read only some keys, and the device may have others. */
export type Loss = 'NotPermitted' | 'SpaceDeleted' | 'Partial';

/** Undefined means that the space is not lost, or that the member cannot tell. */
const LOSSES: readonly (Loss | undefined)[] = [undefined, 'NotPermitted', 'SpaceDeleted', 'Partial'];

export function encodeNames(names: readonly string[]): Uint8Array {
  const writer = new Writer();
  for (const name of names) writer.blob(encodeUtf8(name));
  return writer.finish();
}

/** Does not check the names. Throws `Malformed`. */
export function decodeNames(bytes: Uint8Array): string[] {
  const reader = new Reader(bytes);
  const names: string[] = [];
  while (!reader.done) refuseUnless(names.push(decodeUtf8(reader.blob())) <= NAMES_MAX, 'the number of names');
  return names;
}

export const encodeLosses = (names: readonly string[], losses: ReadonlyMap<string, Loss>): Uint8Array =>
  Uint8Array.from(names, (name) => LOSSES.indexOf(losses.get(name)));

/** An answer of the wrong length says nothing. */
export function decodeLosses(names: readonly string[], bytes: Uint8Array): [name: string, loss: Loss][] {
  if (bytes.length !== names.length) return [];
  return names.flatMap((name, i) => {
    const loss = LOSSES[bytes[i] as number];
    return loss === undefined ? [] : [[name, loss]];
  });
}
