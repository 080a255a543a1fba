/** The frame of the app. Its hooks read the user's own space, and `Team` opens a team's. */
import { HearsayError } from 'hearsay';
import { SpaceProvider, useCollection, useQuery, useStatus, useStore } from 'hearsay/react';
import { useEffect, useState } from 'react';
import { AddDevice } from './AddDevice.tsx';
import { call } from './api.ts';
import { auth, isByLink } from './auth/index.ts';
import { MyTasks } from './MyTasks.tsx';
import { NotSaved } from './NotSaved.tsx';
import { notifications, teams, teamSpace } from './schema.ts';
import { Status } from './Status.tsx';
import { Team } from './Team.tsx';
import { Avatar, TextForm, useAction, useRoute, useSession } from './ui.tsx';

export function App() {
  const { user, name } = useSession();
  const store = useStore();
  const [screen, team = '', rest] = useRoute();
  const myTeams = useQuery(teams, { orderBy: 'name' });
  const unread = useQuery(notifications, { where: { isRead: false } }).length;
  const isLoading = useStatus((status) => status.isLoading);
  const isPaused = useStatus(({ peers }) => peers.isPaused === true);
  const { run, problem } = useAction();
  // The teams that are not on the screen are closed. This fetches them in the background, so that they are there offline.
  useEffect(() => {
    if (!isLoading) store.device.keepUpToDate(myTeams.map(({ id }) => teamSpace(id))).catch(console.warn);
  }, [store, myTeams, isLoading]);

  async function createTeam(teamName: string) {
    location.hash = `/teams/${await call('createTeam', { teamName, name })}`;
  }

  async function signOut() {
    if (isByLink && !confirm('To sign in again, you need a new link. Sign out?')) return;
    try {
      await store.destroy();
    } catch (error) {
      if (!(error instanceof HearsayError && error.code === 'WritesUnsent')) throw error;
      if (!confirm('Some changes are only on this device. Discard them and sign out?')) return;
      await store.destroy({ isForced: true });
    }
    await auth.signOut();
  }

  return (
    <div className={screen ? 'app' : 'app home'}>
      <header>
        <a className="brand" href="#/">
          <img src="/icon.svg" alt="" /> Teamwork
        </a>
        <Status />
      </header>
      <aside>
        <a href="#/inbox" aria-current={screen === 'inbox' && 'page'}>
          Inbox {unread > 0 && <span className="badge">{unread}</span>}
        </a>
        <a href="#/mine" aria-current={screen === 'mine' && 'page'}>
          My tasks
        </a>
        {isByLink && (
          <a href="#/device" aria-current={screen === 'device' && 'page'}>
            Add a device
          </a>
        )}
        <nav aria-label="My teams">
          <h2>My teams</h2>
          {myTeams.map(({ id, name }) => (
            <a key={id} href={`#/teams/${id}`} aria-current={id === team && 'page'}>
              <Avatar id={id} name={name} /> <span className="grow">{name}</span>
            </a>
          ))}
          {myTeams.length === 0 && <small>{isLoading ? 'Loading…' : 'Create a team, or open an invitation.'}</small>}
        </nav>
        <TextForm label="New team" button="Create team" maxLength={60} submit={createTeam} />
        <label className="row">
          <input
            type="checkbox"
            checked={isPaused}
            onChange={() => run(() => (isPaused ? store.resumeSync() : store.pauseSync()))}
          />
          Pause sync
        </label>
        <footer className="row">
          <Avatar id={user} name={name} /> <span className="grow">{name}</span>
          <button className="quiet" onClick={() => run(signOut)}>
            Sign out
          </button>
        </footer>
        {problem}
      </aside>
      <main>
        {screen && (
          <a className="back" href="#/">
            ‹ Teams and inbox
          </a>
        )}
        <NotSaved />
        {screen === 'teams' && /^[\w-]{1,64}$/.test(team) ? (
          <SpaceProvider name={teamSpace(team)}>
            <Team team={team} tab={rest} />
          </SpaceProvider>
        ) : screen === 'join' ? (
          <Join key={`${team}/${rest}`} team={team} secret={rest ?? ''} />
        ) : screen === 'inbox' ? (
          <Inbox />
        ) : screen === 'mine' ? (
          <MyTasks />
        ) : screen === 'device' && isByLink ? (
          <AddDevice />
        ) : (
          <p className="empty start">Choose a team, or create one.</p>
        )}
      </main>
    </div>
  );
}

function Join({ team, secret }: { team: string; secret: string }) {
  const { name } = useSession();
  const { run, isBusy, problem } = useAction();
  const [keptRole, setKeptRole] = useState<string | null>(null);
  const openTeam = () => location.replace(`#/teams/${team}`);
  async function join() {
    const role = await call('join', { team, secret, name });
    if (role === null) openTeam();
    else setKeptRole(role);
  }
  if (keptRole !== null)
    return (
      <section className="card welcome">
        <h1>You are already in this team</h1>
        <p>Your role is still {keptRole}. An invitation does not change it.</p>
        <button className="primary" onClick={openTeam}>
          Open team
        </button>
      </section>
    );
  return (
    <section className="card welcome">
      <h1>You are invited to a team</h1>
      <p>Its members will see you as {name}.</p>
      <button className="primary" disabled={isBusy} onClick={() => run(join)}>
        Join team
      </button>
      {problem}
    </section>
  );
}

function Inbox() {
  const rows = useCollection(notifications);
  const all = useQuery(notifications, { orderBy: ['atMs', 'desc'], limit: 100 });
  const myTeams = useQuery(teams);
  const markAllRead = () =>
    rows
      .query({ where: { isRead: false } })
      .get()
      .forEach(({ id }) => void rows.update(id, { isRead: true }));
  return (
    <>
      <div className="row">
        <h1 className="grow">Inbox</h1>
        <button onClick={markAllRead}>Mark all as read</button>
      </div>
      <ul className="card list" aria-label="Notifications">
        {all.map(({ id, team, title, atMs, isRead }) => (
          <li key={id} className={isRead ? 'row' : 'row unread'}>
            <a className="grow" href={`#/teams/${team}`} onClick={() => void rows.update(id, { isRead: true })}>
              {title}
              <small>Assigned to you in {myTeams.find(({ id }) => id === team)?.name ?? 'a former team'}</small>
            </a>
            <small>{new Date(atMs).toLocaleDateString()}</small>
          </li>
        ))}
      </ul>
      {all.length === 0 && <p className="empty">Tasks that are assigned to you appear here.</p>}
    </>
  );
}
