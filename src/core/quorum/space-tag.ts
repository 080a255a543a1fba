/**
 * The prefix of a space's session tokens and watch cursors. Their clocks mean nothing in another space: a session would
 * wait there until it times out, and a watch would silently miss deletes.
 *
 * The tag catches mistakes, and is no access check. The default space has none, and its decoders reject the first byte.
 */

/** Returns 8 URL-safe characters: `_` and the name's FNV-1a hash. Returns '' for the default space. */
export function spaceTagOf(name: string | undefined): string {
  if (name === undefined) return '';
  let hash = 0x811c9dc5;
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
  return `_${(hash >>> 0).toString(36).padStart(7, '0')}`;
}

/** Returns `text` without the tag, or null if it was issued in another space. */
export const untagged = (text: string, tag: string): string | null =>
  text.startsWith(tag) && text[tag.length] !== '_' ? text.slice(tag.length) : null;
