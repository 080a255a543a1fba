/** Signing out: by the user, and by the server, as after `hearsay token revoke-user`. */
import { HearsayError, type Store } from 'hearsay';
import { useStatus, useStore } from 'hearsay/react';
import { type ReactNode, useEffect } from 'react';
import { auth, isByLink } from './auth/index.ts';
import { discardDrafts, useDrafts } from './drafts.ts';
import { isConnected, useAction, useSession } from './ui.tsx';

/** In `localStorage`, so that reloading without a network does not show the data again. */
const LOCKED = 'locked';

/** Removes what the app keeps outside the store. Call it when the store is destroyed. */
export function forgetUser() {
  localStorage.removeItem(LOCKED);
  discardDrafts();
}

export function SignOutButton() {
  const store = useStore();
  const hasDrafts = useDrafts().length > 0;
  const { run, isBusy, problem } = useAction();

  async function signOut() {
    const mayDiscard = () => confirm('Some changes are only on this device. Discard them and sign out?');
    if (isByLink && !confirm('To sign in again, you need a new link. Sign out?')) return;
    if (hasDrafts && !mayDiscard()) return;
    try {
      await store.destroy({ isForced: hasDrafts });
    } catch (error) {
      if (!(error instanceof HearsayError && error.code === 'WritesUnsent')) throw error;
      if (!mayDiscard()) return;
      await store.destroy({ isForced: true });
    }
    await auth.signOut();
  }

  return (
    <>
      <button className="quiet" disabled={isBusy} onClick={() => run(signOut)}>
        Sign out
      </button>
      {problem}
    </>
  );
}

/** Hides the app from the moment that the server refuses the user's token, until it accepts one again. */
export function WhileSignedIn({ children }: { children: ReactNode }) {
  const isRefused = useStatus(({ signIn }) => signIn?.isNeeded === true);
  const isAccepted = useStatus(isConnected);
  useEffect(() => {
    if (isRefused) localStorage.setItem(LOCKED, 'yes');
    else if (isAccepted) localStorage.removeItem(LOCKED);
  }, [isRefused, isAccepted]);
  return isRefused || (!isAccepted && localStorage.getItem(LOCKED) !== null) ? <Locked /> : children;
}

function Locked() {
  const { user, name } = useSession();
  const store = useStore();
  const isRevoked = useStatus(({ signIn }) => signIn?.reason === 'TokenRevoked');
  const isSaved = useStatus(({ device }) => device?.isSaved);
  const hasDrafts = useDrafts().length > 0;
  const { run, isBusy, problem } = useAction();
  // Any other refusal may be the server's mistake, and this device may have the last copy.
  useEffect(() => {
    if (isRevoked) dropSavedSpaces(store).catch(console.warn);
  }, [store, isRevoked]);
  return (
    <main className="card welcome">
      <img src="/icon.svg" alt="" />
      <h1>Sign in again</h1>
      <p>{name}, your sign-in on this device has ended.</p>
      {(isSaved === false || hasDrafts) && (
        <p className="problem" role="alert">
          Some of your changes are only on this device. They are uploaded when you sign in again.
        </p>
      )}
      {isByLink ? (
        <small>Open a new sign-in link in this browser. The site's operator needs your id: {user}</small>
      ) : (
        <button className="primary" disabled={isBusy} onClick={() => run(() => auth.signIn(name))}>
          Sign in again
        </button>
      )}
      {problem}
      <SignOutButton />
    </main>
  );
}

/** A space with unsaved work stays on the device. */
async function dropSavedSpaces(store: Store) {
  await store.device.keepUpToDate([]);
  const saved = (await store.device.list()).filter(
    ({ unsent, withheld, refused }) => unsent + withheld + refused === 0,
  );
  // The user may have signed in from another tab meanwhile.
  if (store.status().signIn?.reason === 'TokenRevoked')
    await Promise.all(saved.map(({ name }) => store.device.drop(name)));
}
