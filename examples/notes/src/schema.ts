import { defineCollection } from 'hearsay/collections';

/** How long a deleted note can be restored. */
export const TRASH_DAYS = 30;

export const notes = defineCollection(
  'notes',
  { title: '' },
  { title: 'title', isOrdered: true, documents: ['text'], trash: { retentionMs: TRASH_DAYS * 86_400_000 } },
);

/** The text of a note is a Yjs document, so concurrent typing merges letter by letter. A purge erases it with the note. */
export const textKeyOf = (id: string) => `notes/${id}/text`;
