import { HearsayError } from 'hearsay';
import { showUnsaved } from 'hearsay/notice';
import { useCollection, useIsSaved, useQuery, useStatus, useStore } from 'hearsay/react';
import { useEffect, useState } from 'react';
import { call } from './api.ts';
import { items, prefixOf, TEAM } from './schema.ts';

export function App({ user }: { user: string }) {
  const store = useStore();
  const sync = useStatus((status) => status.sync);
  const failure = useStatus((status) => status.failure?.message);
  const isSaved = useIsSaved();
  const isSignInNeeded = useIsLocked();
  const isInTeam = useStatus((status) => status.signIn?.write.includes(TEAM));
  // The notice of unsaved work quotes the lists, so it is hidden with them.
  useEffect(() => (isSignInNeeded ? undefined : showUnsaved(store)), [store, isSignInNeeded]);

  async function signInAgain() {
    await call('sign-in', user);
    await store.renewToken();
  }

  async function signOut() {
    try {
      await store.destroy();
    } catch (error) {
      if (!(error instanceof HearsayError && error.code === 'WritesUnsent')) throw error;
      if (!confirm('Some changes are only on this device. Discard them?')) return;
      await store.destroy({ isForced: true });
    }
    // Offline this fails. The page still asks for a name, and the next sign-in replaces the session.
    await call('sign-out').catch(console.warn);
  }

  const state = sync === 'cut off' ? 'offline' : sync === 'in sync' && !isSaved ? 'not saved' : sync;

  return (
    <main>
      <header>
        <span role="status">{`${user}: ${state}`}</span>
        {failure && <span role="alert">{`Not saved: ${failure}`}</span>}
        {isSignInNeeded && <button onClick={() => void signInAgain()}>Sign in again</button>}
        <button onClick={() => void signOut()}>Sign out</button>
      </header>
      {isSignInNeeded ? (
        <p>Your lists are hidden until you sign in again. Your changes are kept.</p>
      ) : (
        <>
          <List title="Private" prefix={prefixOf(user)} user={user} />
          {isInTeam && <List title="Team" prefix={TEAM} user={user} />}
          {isInTeam && <Form label="Team member" button="Remove" submit={(name) => call('remove', name)} />}
        </>
      )}
    </main>
  );
}

/** True from when the user must sign in until they have a token again, also after a reload without a network. */
function useIsLocked() {
  const isNeeded = useStatus(({ signIn }) => signIn?.isNeeded);
  const hasToken = useStatus(({ signIn }) => signIn?.reason === null && signIn.tokenId !== null);
  useEffect(() => {
    if (isNeeded) localStorage.setItem('locked', 'yes');
    else if (hasToken) localStorage.removeItem('locked');
  }, [isNeeded, hasToken]);
  return isNeeded || (!hasToken && localStorage.getItem('locked') !== null);
}

function List({ title, prefix, user }: { title: string; prefix: string; user: string }) {
  const list = useCollection(items.under(prefix));
  const rows = useQuery(items.under(prefix));
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      <Form label={`${title} item`} button="Add" submit={(text) => list.insert({ text, author: user })} />
      <ul>
        {rows.map(({ id, text, author }) => (
          <li key={id}>
            <span>{text}</span>
            {author !== user && <small>{author}</small>}
            {/* The second click of a double click would hit the next item. */}
            <button onClick={({ detail }) => detail < 2 && void list.delete(id)}>Delete</button>
          </li>
        ))}
      </ul>
    </section>
  );
}

export function Form({ label, button, submit }: { label: string; button: string; submit: (text: string) => unknown }) {
  const [error, setError] = useState('');
  const [text, setText] = useState('');
  async function run() {
    try {
      setError('');
      setText('');
      if (text.trim() !== '') await submit(text.trim());
    } catch (error) {
      setText((typed) => typed || text);
      setError((error as Error).message);
    }
  }
  return (
    <>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void run();
        }}
      >
        <input aria-label={label} placeholder={label} value={text} onChange={({ target }) => setText(target.value)} />
        <button>{button}</button>
      </form>
      {error !== '' && <p role="alert">{error}</p>}
    </>
  );
}
