import { auth, isLocal } from './auth/index.ts';
import { Problem, TextForm, useAction } from './ui.tsx';

export function SignIn({ problem: earlier }: { problem?: string }) {
  const { run, isBusy, problem } = useAction();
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
      ) : (
        <button className="primary" disabled={isBusy} onClick={() => run(() => auth.signIn(''))}>
          Sign in
        </button>
      )}
      {problem}
      <Problem>{earlier}</Problem>
    </main>
  );
}
