/**
 * What is stored, by the letter with which its key begins: all there is. (How a key goes on is told at the head of
 * crdts/engine.ts, and where the others are written.)
 *
 * One list, so that nothing is added unseen: `verify` finds keys of no known kind, the simulator's disks refuse them, and of
 * each kind a release keeps an example that is read for ever (docs/guides/UPGRADING.md). A letter is never used again for something
 * else: an older build would take the one for the other.
 */
export const KEY_SPACES: Readonly<Record<string, string>> = {
  r: 'records',
  i: 'the dot index, by groups',
  d: 'of the dot index, what is in no group',
  g: 'ghosts',
  x: 'times to live',
  e: 'rows without dots',
  s: 'shared residue',
  u: 'the union of all residue',
  h: 'the state of a leaf: which keys it is to hold, and which of its writes no member has',
  w: 'what was seen of some paths before a leaf came to hold others',
  c: 'the clock',
  f: 'the floors',
  k: 'the fingerprint, and what it lacks where a value is damaged',
  m: 'the identity, of all shards',
  p: 'removals of much that are under way',
  j: 'the journal',
  J: 'the journal, by path',
};
