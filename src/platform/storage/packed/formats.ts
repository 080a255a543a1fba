/**
 * The store formats (../lmdb/format.ts) that have the packed layout. crdts/packed/packed-store.ts describes it.
 */

export const PLAIN_FORMAT = 'hearsay 9';
/** The format of a store that has held keys of spaces. A salvage must know that even if it has lost all those keys. */
export const SPACES_FORMAT = 'hearsay 10';

/** By each packed format, the one that its store has once it is opened for writing. */
export const WRITTEN_FORMATS: ReadonlyMap<string, string> = new Map([
  ['hearsay 7', PLAIN_FORMAT],
  ['hearsay 8', SPACES_FORMAT],
  [PLAIN_FORMAT, PLAIN_FORMAT],
  [SPACES_FORMAT, SPACES_FORMAT],
]);

export const isPackedFormat = (format: string): boolean => WRITTEN_FORMATS.has(format);
