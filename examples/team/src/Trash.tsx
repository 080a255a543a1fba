/** The team's deleted projects and tasks. Each can be restored for `TRASH_DAYS`. */
import { useCollection, useLive } from 'hearsay/react';
import { canDelete, canManage, type Member, projects, tasks, TRASH_DAYS } from './schema.ts';
import { counted, useAction } from './ui.tsx';

export function Trash({ me }: { me: Member }) {
  const [projectRows, taskRows] = [useCollection(projects), useCollection(tasks)];
  const trashed = [
    ...useLive(projectRows.trashed).map(({ row: { id, name }, trashedMs }) => ({
      rows: projectRows,
      id,
      title: name,
      trashedMs,
      isMine: canManage(me.role),
    })),
    ...useLive(taskRows.trashed).map(({ row: { id, title, author }, trashedMs }) => ({
      rows: taskRows,
      id,
      title,
      trashedMs,
      isMine: canDelete(me.role, author === me.user),
    })),
  ].sort((a, b) => b.trashedMs - a.trashedMs);
  const mine = trashed.filter(({ isMine }) => isMine);
  const { run, problem } = useAction();

  function purge({ rows, id, title }: (typeof trashed)[number]) {
    const contents = rows === projectRows ? 'tasks' : 'comments and files';
    if (confirm(`Delete “${title}” for good, with its ${contents}?`)) run(() => rows.purge(id));
  }

  function empty() {
    const idsIn = (rows: unknown) => mine.filter((each) => each.rows === rows).map(({ id }) => id);
    if (confirm(`Delete ${counted(mine.length, 'item')} for good, with all their contents?`))
      run(() => Promise.all([taskRows, projectRows].map(async (rows) => rows.purgeMany(idsIn(rows)))));
  }

  return (
    <>
      <small>{`A deleted task or project stays here for ${TRASH_DAYS} days. An admin or the task's author can restore it.`}</small>
      {problem}
      <ul className="card list trash" aria-label="Recently deleted">
        {trashed.map((item) => {
          const { rows, id, title, trashedMs, isMine } = item;
          return (
            <li key={id} className="row">
              <span className="grow">
                {title}
                <small>{`${rows === projectRows ? 'Project, ' : ''}${new Date(trashedMs).toLocaleDateString()}`}</small>
              </span>
              {isMine && (
                <div className="row">
                  <button aria-label={`Restore: ${title}`} onClick={() => run(() => rows.restore(id))}>
                    Restore
                  </button>
                  <button className="quiet danger" aria-label={`Delete for good: ${title}`} onClick={() => purge(item)}>
                    Delete for good
                  </button>
                </div>
              )}
            </li>
          );
        })}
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
