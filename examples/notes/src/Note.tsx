import type { EditorView } from '@codemirror/view';
import { refusedActions } from 'hearsay/accounts';
import { useCollection, useField, useLive, usePresence, useRow, useStatus, useStore } from 'hearsay/react';
import { HearsayProvider } from 'hearsay/yjs';
import { useRef, useState } from 'react';
import * as Y from 'yjs';
import { NoteEditor } from './NoteEditor.tsx';
import { notes, textKeyOf } from './schema.ts';
import { me, type User } from './user.ts';

/** A note that somebody else deletes stays open, so that its user can finish the sentence and keep it. */
export function Note({ id, onChoose }: { id: string; onChoose: (id: string) => void }) {
  const store = useStore();
  const list = useCollection(notes);
  const field = useField(notes, id, 'title');
  const isLoading = useStatus((status) => status.isLoading);
  const isInTrash = useLive(list.trashed).some(({ row }) => row.id === id);
  const editorRef = useRef<EditorView>(null);
  const exists = useRow(notes, id) !== undefined;
  // The title as it was last shown. It is undefined if the note has not been open, or if this user has deleted it.
  const [title, setTitle] = useState(exists ? field.value : undefined);
  if (exists && title !== field.value) setTitle(field.value);

  function remove() {
    void list.delete(id);
    setTitle(undefined);
  }
  function saveCopy() {
    const copy = list.insert({ title });
    const doc = new Y.Doc();
    new HearsayProvider(store, textKeyOf(copy.id), doc);
    doc.getText('text').insert(0, editorRef.current?.state.doc.toString() ?? '');
    // This stores the text.
    doc.destroy();
    // The copy has the work that the delete had left unsaved.
    const unsaved = refusedActions(store, [notes]);
    for (const { id: item, rows, documents } of unsaved.get())
      if (rows.some((row) => row.id === id) || documents.some(({ key }) => key === textKeyOf(id)))
        void unsaved.dismiss(item);
    onChoose(copy.id);
  }

  if (title === undefined && isLoading) return <p className="empty">Loading…</p>;
  return (
    <article>
      {!exists && (
        <div className="deleted" role="alert">
          <span>This note was deleted.</span>
          {isInTrash && <button onClick={() => void list.restore(id)}>Restore it</button>}
          {title !== undefined && <button onClick={saveCopy}>Save as a new note</button>}
        </div>
      )}
      {title !== undefined && (
        <>
          <div className="title">
            <input
              aria-label="Title"
              placeholder="Untitled"
              {...(exists ? field.props : { value: title, readOnly: true })}
            />
            <Visitors id={id} />
            <button aria-label="Delete note" disabled={!exists} onClick={remove}>
              ×
            </button>
          </div>
          {exists && field.issue && (
            <p className="issue" role="alert">
              {field.issue}
            </p>
          )}
          <NoteEditor id={id} editorRef={editorRef} />
        </>
      )}
    </article>
  );
}

/** The other users who have this note open. */
function Visitors({ id }: { id: string }) {
  const others = usePresence<User>(textKeyOf(id), me);
  return Array.from(others, ([key, { name, color }]) => (
    <span key={key} className="visitor" title={name} style={{ backgroundColor: color }}>
      {name[0]}
    </span>
  ));
}
