/** Resumes the uploads that an earlier visit has left, also if the app shows no files in this one. */
import type { Store } from '../../api/store/store.ts';
import { fileEntries } from './file-entries.ts';

/** `name` is that of the store. A named space resumes its own (../spaces/uploads.ts). */
export async function resumeUploads(store: Store, name: string): Promise<void> {
  try {
    if ((await fileEntries(name, 'uploads')).length > 0) (await import('../../app/files/files.ts')).filesOf(store);
  } catch {
    // The store has closed, or the browser is offline and lacks that code. The files stay for the next visit.
  }
}
