/** What any storage refuses, on a disk, in memory or in a browser. */
import { HearsayError } from '../../crdts/error.ts';

/** `what`: the store in a directory, or a snapshot. */
export function storageReadOnly(what: string, facts: Readonly<Record<string, unknown>> = {}): HearsayError {
  return new HearsayError('StorageReadOnly', `${what} is there to be looked into: it cannot be written.`, facts);
}

export function storageClosed(dir: string): HearsayError {
  return new HearsayError('StorageClosed', `The store in ${dir} is closed: open it again.`, { dir });
}

export function messageOf(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}
