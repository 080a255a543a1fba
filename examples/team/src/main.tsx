import { HearsayError, open } from 'hearsay';
import { SpaceProvider, StoreProvider } from 'hearsay/react';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './App.tsx';
import { auth } from './auth/index.ts';
import type { Session } from './auth/types.ts';
import { ErrorBoundary } from './ErrorBoundary.tsx';
import { returnRolesAfterRestores } from './recovery.ts';
import { userSpace } from './schema.ts';
import { SignIn } from './SignIn.tsx';
import { forgetUser, WhileSignedIn } from './SignOut.tsx';
import { ignoreSecondClick, SessionContext } from './ui.tsx';
import { Update } from './Update.tsx';

const STORE = { name: 'team', appVersion: 1 };
const root = createRoot(document.getElementById('root')!);
const showSignIn = (problem?: string) => root.render(<SignIn problem={problem} />);

async function openStore({ user }: Session) {
  const options = { ...STORE, user, join: [location.origin], token: auth.getToken };
  const store = await open(options).catch(async (error: unknown) => {
    if (!(error instanceof HearsayError && error.code === 'UserMismatch')) throw error;
    if (!confirm('Another user did not sign out here. Remove their data, with any changes that are not saved?')) {
      await auth.signOut();
      throw error;
    }
    await (await open(STORE)).destroy({ isForced: true });
    forgetUser();
    return open(options);
  });
  returnRolesAfterRestores(store);
  // Every tab gets this event when the user signs out in one.
  return store.on('destroyed', () => {
    forgetUser();
    showSignIn();
  });
}

function showApp(session: Session) {
  root.render(
    <StrictMode>
      <ErrorBoundary>
        <SessionContext value={session}>
          {/* App.tsx shows the notice of unsaved work, so that a locked device shows none. */}
          <StoreProvider store={() => openStore(session)} notice={false}>
            <WhileSignedIn>
              <SpaceProvider name={userSpace(session.user)}>
                <App />
              </SpaceProvider>
            </WhileSignedIn>
            <Update />
          </StoreProvider>
        </SessionContext>
      </ErrorBoundary>
    </StrictMode>,
  );
}

addEventListener('click', ignoreSecondClick, { capture: true });

auth.session().then(
  (session) => (session === null ? showSignIn() : showApp(session)),
  (error: Error) => showSignIn(error.message),
);
