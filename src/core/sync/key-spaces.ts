/**
 * Every kind of stored key, by its first letter. The rest of each key is described in the header of crdts/engine/key-layout.ts, or
 * in the module that writes it.
 *
 * A single list ensures that no kind is added unnoticed: `verify` reports keys of an unknown kind, the simulator's
 * disks refuse them, and each release keeps an example of every kind that later releases must read
 * (docs/lan/UPGRADING.md). A letter is never reused, because an old store may still have keys with it.
 */
export const KEY_SPACES: Readonly<Record<string, string>> = {
  r: 'records',
  n: 'the dots of large counters',
  i: 'the dot index, grouped entries',
  d: 'the dot index, ungrouped entries',
  g: 'tombstones',
  x: 'expiry times',
  e: 'rows whose causal context is tracked',
  s: 'shared causal contexts',
  u: 'the union of all causal contexts',
  h: "a leaf's state: the keys that it should hold, its writes that no member has, their history, and its refused writes; on a member, the additions that await a notice, the rows in a trash, the deletes that a value has survived, and up to when it has heard from the others; in a member's copy of a space, the state of its files; on any replica, the list of its stocks, what it has reserved, and how it came into its cluster",
  w: 'the clocks of the prefixes that a leaf held before it added others',
  c: 'the clock',
  f: 'the GC watermarks',
  k: 'the fingerprint, and its deficit while a value is corrupt',
  m: 'the node identity, and the name of a copy of a space',
  a: 'the index of the membership table, in a cluster with many nodes',
  p: 'bulk removals in progress',
  q: 'the indexes of collections',
  v: 'the view of the agreement table',
  j: 'the journal',
  J: 'the journal, by path',
  S: 'the copies of spaces, each with keys of the kinds above',
  D: 'the directory of spaces',
  P: "the directory's indexes, the holder lists, the settings of spaces, and the name of a leaf's space",
};

/** The kinds that hold spaces (src/core/spaces/keys.ts). Their keys have no zero bytes after the letter. */
export const SPACES_KINDS: readonly string[] = ['D', 'P', 'S'];
