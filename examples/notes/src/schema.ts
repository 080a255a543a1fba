import { defineCollection } from 'hearsay/collections';

export const notes = defineCollection('notes', { title: '' }, { isOrdered: true });

/** The text of a note is a Yjs document under a key of its own, so concurrent typing merges letter by letter. */
export const textKeyOf = (id: string) => `texts/${id}`;
