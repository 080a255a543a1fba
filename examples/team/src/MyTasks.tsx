/** The tasks that are assigned to the user, in all their teams. The open ones come first. */
import { childCount, collection } from 'hearsay/collections';
import { useQuery, useQueryAcross, useStatus } from 'hearsay/react';
import { comments, tasks, teams, teamSpace } from './schema.ts';
import { counted, useSession } from './ui.tsx';

const REASONS = {
  unsynced: 'is not on this device yet. Loading it needs a connection.',
  lost: 'is no longer one of your teams.',
  deleted: 'was deleted.',
  failed: 'could not be opened.',
};

export function MyTasks() {
  const { user } = useSession();
  const bySpace = new Map(useQuery(teams).map((team) => [teamSpace(team.id), team]));
  const home = useStatus(({ hasSynced, isLoading }) => ({ hasSynced, isLoading }));
  const { rows, count, isLoading, missing } = useQueryAcross([...bySpace.keys()], tasks, {
    where: { assignee: user },
    orderBy: 'done',
    limit: 100,
    include: { commentCount: childCount(comments) },
  });
  const isWaiting = isLoading || home.isLoading;
  if (!isWaiting && !home.hasSynced) return <p className="empty">Your teams are not on this device yet.</p>;
  return (
    <>
      <h1>My tasks</h1>
      {missing.map(({ name, reason }) => (
        <p key={name} className="problem">{`${bySpace.get(name)?.name} ${REASONS[reason]}`}</p>
      ))}
      <ul className="card list" aria-label="My tasks">
        {rows.map(({ space, row: { id, title, done, commentCount } }) => (
          <li key={`${space.name}/${id}`} className={done ? 'row done' : 'row'}>
            <input
              type="checkbox"
              aria-label={`Done: ${title}`}
              checked={done}
              onChange={() => void collection(space, tasks).update(id, { done: !done })}
            />
            <a className="grow" href={`#/teams/${bySpace.get(space.name)?.id}`}>
              <span>{title}</span>
              <small>{bySpace.get(space.name)?.name}</small>
            </a>
            {commentCount > 0 && <small>{counted(commentCount, 'comment')}</small>}
          </li>
        ))}
      </ul>
      {count > rows.length && <small>{`These are the first ${rows.length} of ${count}.`}</small>}
      {isWaiting && <p className="empty">Loading…</p>}
      {!isWaiting && count + missing.length === 0 && <p className="empty">No tasks are assigned to you.</p>}
    </>
  );
}
