import { useSyncExternalStore } from 'react';
import { auth, isByLink, isLocal } from './auth/index.ts';
import { leaveLink, nameIn, pendingLink } from './auth/link.ts';
import { onHashChange, Problem, TextForm, useAction } from './ui.tsx';

export function SignIn({ problem: earlier }: { problem?: string }) {
  const { run, isBusy, problem } = useAction();
  // The user may paste a link into this tab.
  const link = useSyncExternalStore(onHashChange, pendingLink);
  const name = nameIn(link);
  return (
    <main className="card welcome">
      <img src="/icon.svg" alt="" />
      <h1>Teamwork</h1>
      <p>Tasks, files and a shared note for your team. It works offline too.</p>
      {isLocal ? (
        <>
          <TextForm label="Your name" button="Sign in" maxLength={40} submit={(name) => auth.signIn(name)} />
          <small>In development, any name works. Open a private window to be a second user.</small>
        </>
      ) : name !== undefined ? (
        <button className="primary" disabled={isBusy} onClick={() => run(() => auth.signIn(name))}>
          Sign in as {name}
        </button>
      ) : link !== '' ? (
        <TextForm label="Your name" button="Sign in" maxLength={40} submit={(name) => auth.signIn(name)} />
      ) : isByLink ? (
        <small>
          To sign in, open an invitation, or a link from “Add a device” on a device where you are signed in.
        </small>
      ) : (
        <button className="primary" disabled={isBusy} onClick={() => run(() => auth.signIn(''))}>
          Sign in
        </button>
      )}
      {problem}
      <Problem>{earlier}</Problem>
      {link !== '' && (
        <button className="quiet" onClick={() => leaveLink()}>
          Cancel
        </button>
      )}
    </main>
  );
}
