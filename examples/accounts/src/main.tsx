import { open } from 'hearsay';
import { StoreProvider } from 'hearsay/react';
import { StrictMode, useEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { App, Form } from './App.tsx';
import { call } from './api.ts';
import { Update } from './Update.tsx';

function Root() {
  // The name is kept on the device, so that the app opens offline.
  const [user, setUser] = useState(localStorage.getItem('user'));
  useEffect(() => {
    const follow = () => setUser(localStorage.getItem('user'));
    addEventListener('storage', follow);
    return () => removeEventListener('storage', follow);
  }, []);

  async function signIn(name: string) {
    await call('sign-in', name);
    localStorage.setItem('user', name);
    setUser(name);
  }
  if (user === null) return <Form label="Your name" button="Sign in" submit={signIn} />;

  const openStore = async () => {
    const store = await open({
      name: 'lists',
      appVersion: 1,
      user,
      join: [location.origin],
      token: () => call('token'),
    });
    return store.on('destroyed', () => {
      for (const key of ['user', 'locked']) localStorage.removeItem(key);
      setUser(null);
    });
  };
  return (
    <StoreProvider key={user} store={openStore} notice={false}>
      <App user={user} />
      <Update />
    </StoreProvider>
  );
}

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <Root />
  </StrictMode>,
);
