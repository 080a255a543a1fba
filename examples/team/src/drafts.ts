/**
 * The content of each note with edits that the server may lack. A user who is removed from a team loses its note, and edits
 * are unreadable without it. This copy lets the app hand them back.
 */
const PREFIX = 'note-draft:';

export const draftOf = (space: string): object | null => JSON.parse(localStorage.getItem(PREFIX + space) ?? 'null');

export function keepDraft(space: string, content: object) {
  try {
    localStorage.setItem(PREFIX + space, JSON.stringify(content));
  } catch (error) {
    // The storage is full. The store still has the edit.
    console.warn(error);
  }
}

export function forgetDrafts() {
  for (const key of Object.keys(localStorage)) if (key.startsWith(PREFIX)) localStorage.removeItem(key);
}
