/**
 * Reads the text that some edits have inserted, without the document that they refer to. A device that has lost the right
 * to read has only such edits (refused-edits.ts), and neither library can apply them.
 *
 * Both libraries give each character an id, and insert it after another one. Characters that follow a missing one form
 * a *passage*. The order within a passage is right for one user's successive edits. That of the passages is unknown.
 */

/** A character, or an element without text that characters can follow. */
export interface Insertion {
  readonly id: string;
  /** Empty if it was deleted. */
  readonly text: string;
  /** The id of its left neighbour when it was inserted. Undefined at the start of a text. */
  readonly after: string | undefined;
  /** The id of its right neighbour then, if the library records that. */
  readonly before?: string | undefined;
}

interface Link {
  readonly text: string;
  next: Link | undefined;
  /** The link that begins its passage. Undefined in that link. */
  readonly head?: Link;
}

/** Returns the passages. Insertions may repeat. Those without `before` must come oldest first. */
export function passagesOf(insertions: readonly Insertion[]): string[] {
  const byId = new Map(insertions.map((each) => [each.id, each]));
  const links = new Map<string, Link>();
  const heads = new Map<string, Link>();
  const headAt = (id: string): Link => heads.get(id) ?? (heads.set(id, { text: '', next: undefined }).get(id) as Link);
  const isAwaited = (id: string | undefined): boolean => id !== undefined && byId.has(id) && !links.has(id);
  const place = ({ id, text, after, before }: Insertion): void => {
    const left =
      after === undefined ? (links.get(before ?? '')?.head ?? headAt(`^${id}`)) : (links.get(after) ?? headAt(after));
    links.set(id, (left.next = { text, next: left.next, head: left.head ?? left }));
  };
  // An editor's insertions may wait for those of an editor that comes later in the list.
  for (let waiting = [...byId.values()], count = 0; waiting.length !== count; ) {
    count = waiting.length;
    const later: Insertion[] = [];
    for (const each of waiting)
      if (isAwaited(each.after) || isAwaited(each.before)) later.push(each);
      else place(each);
    waiting = later;
  }
  return Array.from(heads.values(), textFrom).filter((text) => text !== '');
}

function textFrom(head: Link): string {
  let text = '';
  for (let link: Link | undefined = head; link !== undefined; link = link.next) text += link.text;
  return text;
}
