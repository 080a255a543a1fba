/** How routes reach the records and the files of a space. Handles expose neither, so this uses their host. */
import { HearsayError } from '../../../../crdts/error.ts';
import type { FileTransfer } from '../../../runtime/backup/file-transfer.ts';
import type { RecordReader } from '../../../runtime/files/stored-contents.ts';
import type { ApiStore } from '../../types/api-store.ts';

interface SpaceHost extends RecordReader {
  readonly context?: { readonly features: { readonly files?: { readonly transfer?: FileTransfer } } };
}

export const recordsOf = (store: ApiStore): RecordReader => store.key('')['host'];

/** Throws `FileUnavailable` on a leaf, and `StorageReadOnly`. */
export function transferOf(store: ApiStore): FileTransfer {
  const transfer = (recordsOf(store) as SpaceHost).context?.features.files?.transfer;
  if (transfer !== undefined) return transfer;
  throw store.status().state === 'read-only'
    ? new HearsayError('StorageReadOnly', 'The store is open read-only.')
    : notMember();
}

export const notMember = (): HearsayError =>
  new HearsayError('FileUnavailable', 'This node is a leaf, and does not store the contents of files. Ask a member.');
