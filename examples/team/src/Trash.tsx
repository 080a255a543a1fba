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
      {trashed.length === 0 && <p className="empty">No deleted tasks.</p>}
    </>
  );
}
