import { useCollection, useLive } from 'hearsay/react';
import { notes, TRASH_DAYS } from './schema.ts';

export function Trash({ onRestore }: { onRestore: (id: string) => void }) {
  const list = useCollection(notes);
  const trashed = useLive(list.trashed);
  function restore(id: string) {
    void list.restore(id);
    onRestore(id);
  }
  function purge(id: string) {
    if (confirm('Delete this note for good, for everyone?')) void list.purge(id);
  }
  function empty() {
    if (confirm('Delete all these notes for good, for everyone?'))
      void list.purgeMany(trashed.map(({ row }) => row.id));
  }
  if (trashed.length === 0) return null;
  return (
    <details className="trash">
      <summary>Recently deleted ({trashed.length})</summary>
      <p>A deleted note stays here for {TRASH_DAYS} days.</p>
      <ul aria-label="Recently deleted">
        {trashed.map(({ row: { id, title } }) => (
          <li key={id}>
            <span>{title || 'Untitled'}</span>
            <button onClick={() => restore(id)}>Restore</button>
            <button onClick={() => purge(id)}>Delete for good</button>
          </li>
        ))}
      </ul>
      <button onClick={empty}>Empty the trash</button>
    </details>
  );
}
