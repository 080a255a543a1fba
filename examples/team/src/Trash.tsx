/** The team's deleted tasks. The server purges each one after `TRASH_DAYS`. */
import { useCollection, useLive } from 'hearsay/react';
import { canDelete, type Member, type Task, tasks, TRASH_DAYS } from './schema.ts';
import { useAction } from './ui.tsx';

export function Trash({ me }: { me: Member }) {
  const rows = useCollection(tasks);
  const trashed = useLive(rows.trashed);
  const { run, problem } = useAction();

  function purge({ id, title }: Task) {
    if (confirm(`Delete “${title}” for good, with its comments and files?`)) run(() => rows.purge(id));
  }

  const mine = trashed.filter(({ row }) => canDelete(me.role, row.author === me.user)).map(({ row }) => row.id);
  function empty() {
    if (confirm(`Delete ${mine.length} tasks for good, with their comments and files?`))
      run(() => rows.purgeMany(mine));
  }

  return (
    <>
      <small>{`A deleted task stays here for ${TRASH_DAYS} days. Its author or an admin can restore it.`}</small>
      {problem}
      <ul className="card list trash" aria-label="Recently deleted">
        {trashed.map(({ row, trashedMs }) => (
          <li key={row.id} className="row">
            <span className="grow">
              {row.title}
              <small>{new Date(trashedMs).toLocaleDateString()}</small>
            </span>
            {canDelete(me.role, row.author === me.user) && (
              <div className="row">
                <button aria-label={`Restore: ${row.title}`} onClick={() => run(() => rows.restore(row.id))}>
                  Restore
                </button>
                <button
                  className="quiet danger"
                  aria-label={`Delete for good: ${row.title}`}
                  onClick={() => purge(row)}
                >
                  Delete for good
                </button>
              </div>
            )}
          </li>
        ))}
      </ul>
      {mine.length > 1 && (
        <button className="quiet danger" onClick={empty}>
          {mine.length === trashed.length ? 'Empty the trash' : 'Empty my part of the trash'}
        </button>
      )}
      {trashed.length === 0 && <p className="empty">No deleted tasks.</p>}
    </>
  );
}
