/**
 * The store formats (../lmdb/format.ts) that have the packed layout, which are those that are written. The layout applies
 * to two kinds of key: the records of a map, and the groups of the dot index. crdts/engine/key-layout.ts recognises both.
 */

export const PLAIN_FORMAT = 'hearsay 7';
/** The format of a store that has held keys of spaces. A salvage must know that even if it has lost all those keys. */
export const SPACES_FORMAT = 'hearsay 8';

export const isPackedFormat = (format: string): boolean => format === PLAIN_FORMAT || format === SPACES_FORMAT;
