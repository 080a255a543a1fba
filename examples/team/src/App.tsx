/** The frame of the app. Its hooks read the user's own space, and `Team` opens a team's. */
import { showUnsaved } from 'hearsay/notice';
import { SpaceProvider, useQuery, useStatus, useStore } from 'hearsay/react';
import { useEffect, useState } from 'react';
import { AddDevice } from './AddDevice.tsx';
import { call } from './api.ts';
import { isByLink } from './auth/index.ts';
import { UnsentComments } from './Comments.tsx';
import { Inbox, useUnread } from './Inbox.tsx';
import { MyTasks } from './MyTasks.tsx';
import { NotSaved } from './NotSaved.tsx';
import { teams, teamSpace } from './schema.ts';
import { SignOutButton } from './SignOut.tsx';
import { Status } from './Status.tsx';
import { Team } from './Team.tsx';
import { Avatar, TextForm, useAction, useRoute, useSession } from './ui.tsx';

export function App() {
  const { user, name } = useSession();
  const store = useStore();
  const [screen, team = '', rest] = useRoute();
  const myTeams = useQuery(teams, { orderBy: 'name' });
  const unread = useUnread().length;
  const isLoading = useStatus((status) => status.isLoading);
  const isPaused = useStatus(({ peers }) => peers.isPaused === true);
  const { run, problem } = useAction();
  // The teams that are not on the screen are closed. This fetches them in the background, so that they are there offline.
  useEffect(() => {
    if (!isLoading) store.device.keepUpToDate(myTeams.map(({ id }) => teamSpace(id))).catch(console.warn);
  }, [store, myTeams, isLoading]);
  // It shows what `NotSaved` does not, such as a title that has lost against a colleague's.
  useEffect(() => showUnsaved(store), [store]);

  async function createTeam(teamName: string) {
    location.hash = `/teams/${await call('createTeam', { teamName, name })}`;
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
          <SignOutButton />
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
        <UnsentComments />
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
