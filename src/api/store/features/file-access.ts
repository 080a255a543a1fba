/**
 * What `hearsay/files`, a separate entry point, needs from the platform. `open` puts it into the slot that a store
 * shares with its handles.
 */
import type { FileAnswer, FileRequest } from '../../../core/protocol/files.ts';
import type { DialOnce } from '../../../platform/transport/contract.ts';
import type { SealSelf } from '../../../platform/transport/seal-dialer.ts';

/** Sends a request to one member. `bytes` is the hash list for `begin`, and the chunk for `write`. */
export type AskMember = (request: FileRequest, bytes?: Uint8Array) => Promise<FileAnswer>;

export interface FileAccess {
  /** Members only: carries out a request on this node. */
  readonly ask?: AskMember;
  /** Leaves only: returns a function that opens authenticated connections, with the leaf's current token. */
  readonly dial?: (self: () => SealSelf) => Promise<DialOnce>;
  /** The name of a page's store, if the browser keeps it. */
  readonly name?: string | false;
  /** SHA-256, for pages without `crypto.subtle`. */
  readonly hash?: (bytes: Uint8Array) => Uint8Array;
}
