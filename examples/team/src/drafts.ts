/**
 * The text of each note with edits that the server may lack. A user who is removed from a team loses its note, and edits
 * are unreadable without it. This copy lets the app hand their text back.
 */
const PREFIX = 'note-draft:';

export const draftOf = (space: string) => localStorage.getItem(PREFIX + space);

export function keepDraft(space: string, text: string) {
  try {
    localStorage.setItem(PREFIX + space, text);
  } catch (error) {
    // The storage is full. The store still has the edit.
    console.warn(error);
  }
}

export function forgetDrafts() {
  for (const key of Object.keys(localStorage)) if (key.startsWith(PREFIX)) localStorage.removeItem(key);
}
