import { useCollection, useField, usePresence, useQuery, useStatus } from 'hearsay/react';
import { useState } from 'react';
import { NoteEditor } from './NoteEditor.tsx';
import { notes, textKeyOf } from './schema.ts';
import { Status } from './Status.tsx';
import { Trash } from './Trash.tsx';
import { me, type User } from './user.ts';

export function App() {
  const list = useCollection(notes);
  const all = useQuery(notes);
  const isLoading = useStatus((status) => status.isLoading);
  const [chosenId, choose] = useState<string>();
  const note = all.find(({ id }) => id === chosenId) ?? all.at(0);
  return (
    <main>
      <header>
        <h1>Notes</h1>
        <Status />
      </header>
      <nav aria-label="Notes">
        <button className="primary" onClick={() => choose(list.insert({}).id)}>
          New note
        </button>
        {all.map(({ id, title }) => (
          <button key={id} aria-pressed={id === note?.id} onClick={() => choose(id)}>
            {title || 'Untitled'}
          </button>
        ))}
      </nav>
      {note ? <Note key={note.id} id={note.id} /> : <p className="empty">{isLoading ? 'Loading…' : 'No notes yet.'}</p>}
      <Trash onRestore={choose} />
    </main>
  );
}

function Note({ id }: { id: string }) {
  const list = useCollection(notes);
  const title = useField(notes, id, 'title');
  return (
    <article>
      <div className="title">
        <input aria-label="Title" placeholder="Untitled" {...title.props} />
        <Visitors id={id} />
        <button aria-label="Delete note" onClick={() => void list.delete(id)}>
          ×
        </button>
      </div>
      {title.issue && (
        <p className="issue" role="alert">
          {title.issue}
        </p>
      )}
      <NoteEditor id={id} />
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
