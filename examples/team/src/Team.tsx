/** One team. Its hooks read the team's space. */
import { type UndoHistory, undoHistory } from 'hearsay/live';
import { useCatchUp, usePresence, useSpace, useStatus, useValue } from 'hearsay/react';
import { lazy, Suspense, useEffect, useState } from 'react';
import { People } from './People.tsx';
import { Projects } from './Projects.tsx';
import { canEdit, PRESENCE, TEAM_NAME, teamWork } from './schema.ts';
import { Tasks } from './Tasks.tsx';
import { Trash } from './Trash.tsx';
import { Avatar, usePeople, useSession } from './ui.tsx';

const loadNote = () => import('./Note.tsx');
const Note = lazy(loadNote);

const TABS = { tasks: 'Tasks', projects: 'Projects', note: 'Note', people: 'People', trash: 'Recently deleted' };

const AS_OF = { dateStyle: 'medium', timeStyle: 'short' } as const;

export function Team({ team, tab = 'tasks' }: { team: string; tab?: string }) {
  const { user } = useSession();
  const space = useSpace();
  const name = useValue(space.register<string>(TEAM_NAME));
  const people = usePeople();
  const me = people.find((member) => member.user === user);
  const isOutside = useStatus(({ space }) => space?.refusal?.code === 'NotPermitted' || space?.state === 'deleted');
  const isTurnedAway = useStatus(({ local }) => local?.isTurnedAway);
  const isLoading = useStatus((status) => status.isLoading);
  const isPaused = useStatus(({ peers }) => peers.isPaused);
  const { state, asOfMs } = useCatchUp();
  const [history, setHistory] = useState<UndoHistory>();
  useEffect(() => {
    // The note's editor has an undo of its own.
    const created = undoHistory(space, { prefixes: teamWork.without('note').prefixes });
    setHistory(created);
    return () => created.close();
  }, [space]);
  // The note's editor is a large part of the app's code, so it loads after the tasks. If that fails, the tab Note reports it.
  useEffect(() => {
    if (!isLoading) loadNote().catch(() => {});
  }, [isLoading]);

  if (me === undefined && isOutside) return <p className="empty">You are not in this team.</p>;
  if (me === undefined && state === 'offline')
    return (
      <p className="empty">
        This team is not on this device yet.{' '}
        {isPaused ? 'Resume sync under “Teams and inbox” to open it.' : 'Opening it needs a connection.'}
      </p>
    );
  if (me === undefined || history === undefined) return <p className="empty">Loading the team…</p>;
  return (
    <>
      <div className="row">
        <h1 className="grow">{name}</h1>
        <Visitors />
      </div>
      {state === 'offline' && asOfMs !== null && <small>As of {new Date(asOfMs).toLocaleString([], AS_OF)}</small>}
      {isTurnedAway && (
        <p className="card" role="alert">
          The server was restored from a backup, and does not list you in this team. Your copy is safe on this device.
          If this lasts, ask the owner for a new invitation.
        </p>
      )}
      <nav className="tabs" aria-label="Sections">
        {Object.entries(TABS).map(([id, label]) => (
          <a key={id} href={`#/teams/${team}/${id}`} aria-current={id === tab && 'page'}>
            {label}
          </a>
        ))}
      </nav>
      {tab === 'tasks' && <Tasks me={me} people={people} history={history} />}
      {tab === 'projects' && <Projects me={me} />}
      {tab === 'note' && (
        <Suspense>
          <Note mayEdit={canEdit(me.role)} />
        </Suspense>
      )}
      {tab === 'people' && <People team={team} me={me} people={people} />}
      {tab === 'trash' && <Trash me={me} />}
    </>
  );
}

/** The other members who have this team open. */
function Visitors() {
  const { user } = useSession();
  const present = new Set(usePresence(PRESENCE, user).values());
  const visitors = usePeople().filter((member) => member.user !== user && present.has(member.user));
  return (
    <ul className="visitors" aria-label="Here now">
      {visitors.map(({ user, name }) => (
        <li key={user} title={name} aria-label={name}>
          <Avatar id={user} name={name} />
        </li>
      ))}
    </ul>
  );
}
