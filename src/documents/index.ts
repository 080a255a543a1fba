/**
 * `hearsay/documents`: documents of any library that gives its changes as bytes. `hearsay/yjs` and `hearsay/automerge` are made of it; for another
 * library, write a `Library`, and give it to a `Keeper`.
 */
export { Keeper } from './keeper.ts';
export type { DocumentStore, Library, Rest } from './library.ts';
export { type Chunk, type ChunksOptions, DocumentLog } from '../../crdts/document-log.ts';
