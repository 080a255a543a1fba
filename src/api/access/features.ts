/** What src/app needs from the files and the trash of a space, and what a member needs from the indexes of its rules. */
import type { Path } from '../../../crdts/encoding/path.ts';
import type { FileAnswer, FileDescription, FileRequest } from '../../core/protocol/files.ts';
import type { RuleIndexes } from '../../core/replica/rules/validation/reader.ts';
import type { KnownCollection } from '../../core/schema/description.ts';
import type { DialOnce } from '../../platform/transport/contract.ts';
import type { SealSelf } from '../../platform/transport/seal-dialer.ts';
import type { ApiIndexes } from '../types/api-indexes.ts';

/** Sends a request to one member. `bytes` is the hash list for `begin`, and the chunk for `write`. */
export type AskMember = (request: FileRequest, bytes?: Uint8Array) => Promise<FileAnswer>;

/** Returns a function that opens authenticated connections, with the leaf's current token. */
export type LeafDial = (self: () => SealSelf) => Promise<DialOnce>;

/** A page's outbox (src/app/files/outbox.ts), for code that must not load `hearsay/files`. */
export interface OutboxReader {
  /** The name of the BroadcastChannel on which tabs announce its changes. */
  readonly channel: string;
  /** Creates no database. */
  read(): Promise<readonly OutboxEntry[]>;
}

/** A part of `Upload` (src/app/files/outbox.ts). */
export interface OutboxEntry {
  readonly key: string;
  readonly description: FileDescription;
  readonly state: string;
  readonly isReturning?: true;
  readonly error: { readonly code: string; readonly message: string } | null;
}

/** What `hearsay/files` needs from a space. */
export interface FileAccess {
  /** Members only: carries out a request on this node. */
  readonly ask?: AskMember;
  /** Leaves only: the name of the space, unless it is the default one. */
  readonly space?: string | undefined;
  /** Leaves only. */
  readonly dial?: LeafDial;
  /** The name of a page's store, if the browser keeps it. */
  readonly name?: string | false;
  /** Set if `name` is. */
  readonly outbox?: OutboxReader | undefined;
  /** SHA-256. It is used in Node, and in pages served over plain HTTP, which have no `crypto.subtle`. */
  readonly hash?: ((bytes: Uint8Array) => Uint8Array) | undefined;
  /** `hash` is faster than `crypto.subtle`, which copies each chunk and passes it to another thread. */
  readonly isHashNative?: true;
}

/** The trash of one space on a member. */
export interface TrashAccess {
  /** Tells it of a collection that the member's program uses, which the schema may lack. */
  use(collection: KnownCollection): void;
}

/** Keeps the indexes of the collections that a member's rules name. The store calls it as it does any `Feature`. */
export interface IndexesFeature extends RuleIndexes, ApiIndexes {
  pathsChanged(paths: readonly Path[] | null): void;
  close(): undefined;
}
