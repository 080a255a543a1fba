/**
 * `hearsay/documents`: stores the documents of any library that exposes its changes as bytes. `hearsay/yjs` and
 * `hearsay/automerge` are built on it. To support another library, implement `Library` and pass it to a `Keeper`.
 */
export { Keeper } from './keeper.ts';
export type { DocumentRefusal, DocumentStore, Library, Rest } from './library.ts';
export { type Chunk, type ChunksOptions, DocumentLog } from '../../../crdts/documents/document-log.ts';
