import { useCollection, useQuery, useStatus } from 'hearsay/react';
import { useEffect, useState } from 'react';
import { Note } from './Note.tsx';
import { notes } from './schema.ts';
import { Status } from './Status.tsx';
import { Trash } from './Trash.tsx';

export function App() {
  const list = useCollection(notes);
  const all = useQuery(notes);
  const isLoading = useStatus((status) => status.isLoading);
  // After the first note, only the user changes which one is open. Each tab remembers it across a reload.
  const [openId, choose] = useState(() => sessionStorage.getItem('note'));
  if (openId === null && all.length > 0) choose(all[0].id);
  useEffect(() => {
    if (openId !== null) sessionStorage.setItem('note', openId);
  }, [openId]);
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
          <button key={id} aria-pressed={id === openId} onClick={() => choose(id)}>
            {title || 'Untitled'}
          </button>
        ))}
      </nav>
      {openId !== null ? (
        <Note key={openId} id={openId} onChoose={choose} />
      ) : (
        <p className="empty">{isLoading ? 'Loading…' : 'No notes yet.'}</p>
      )}
      <Trash onRestore={choose} />
    </main>
  );
}
