/** The user's notifications. Their titles come from the teams, so they go when the user leaves a team. */
import { oneOf } from 'hearsay/collections';
import { useCollection, useQuery } from 'hearsay/react';
import { notifications, teams, teamSpace } from './schema.ts';
import { useTitles } from './ui.tsx';

/** A filter for the notifications from the teams that the user is in now. */
const useInMyTeams = () => ({ team: oneOf(useQuery(teams).map(({ id }) => id)) });

export const useUnread = () => useQuery(notifications, { where: { ...useInMyTeams(), isRead: false } });

export function Inbox() {
  const rows = useCollection(notifications);
  const all = useQuery(notifications, { where: useInMyTeams(), orderBy: ['atMs', 'desc'], limit: 100 });
  const unread = useUnread();
  const myTeams = useQuery(teams);
  const { titles, isLoading } = useTitles(all.map(({ team, task }) => ({ space: teamSpace(team), task })));
  const markRead = (id: string) => void rows.update(id, { isRead: true });
  return (
    <>
      <div className="row">
        <h1 className="grow">Inbox</h1>
        <button onClick={() => unread.forEach(({ id }) => markRead(id))}>Mark all as read</button>
      </div>
      <ul className="card list" aria-label="Notifications">
        {all.map(({ id, team, task, atMs, isRead }) => (
          <li key={id} className={isRead ? 'row' : 'row unread'}>
            <a className="grow" href={`#/teams/${team}`} onClick={() => markRead(id)}>
              {titles.get(task) ?? (isLoading ? 'Loading…' : 'A task that was deleted, or is not on this device yet')}
              <small>Assigned to you in {myTeams.find(({ id }) => id === team)?.name}</small>
            </a>
            <small>{new Date(atMs).toLocaleDateString()}</small>
          </li>
        ))}
      </ul>
      {all.length === 0 && <p className="empty">Tasks that are assigned to you appear here.</p>}
    </>
  );
}
