/** Errors shared by all storages: on disk, in memory and in a browser. */
import { HearsayError } from '../../../crdts/errors/error.ts';

/** `what` names the store or snapshot, and starts the message. */
export function storageReadOnly(what: string, facts: Readonly<Record<string, unknown>> = {}): HearsayError {
  return new HearsayError('StorageReadOnly', `${what} is read-only and cannot be written.`, facts);
}

/** For a call on a closed store. `storageClosed` is for the storage below it. */
export const storeClosed = (): HearsayError => new HearsayError('StorageClosed', 'The store is closed. Open it again.');

export function storageClosed(dir: string): HearsayError {
  return new HearsayError('StorageClosed', `The store in ${dir} is closed. Open it again.`, { dir });
}

export function messageOf(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}
