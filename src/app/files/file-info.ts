/** A file as an app sees it. It is apart from listing.ts, whose declarations lead to IndexedDB and so need the DOM's types. */
import type { FileDescription } from '../../core/protocol/files.ts';

export interface FileInfo extends FileDescription {
  readonly key: string;
  /** Null if a member has the file. Otherwise only this browser has it. */
  readonly upload: {
    /** How much a member has received. */
    readonly bytes: number;
    /** Why the last attempt failed. The page keeps trying. */
    readonly error: { readonly code: string; readonly message: string } | null;
  } | null;
}
