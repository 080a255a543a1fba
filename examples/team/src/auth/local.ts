/** The sign-in of `npm run dev`. It asks for no password. */
import type { Auth } from './types.ts';

const KEY = 'local-user';

function stored() {
  const name = localStorage.getItem(KEY);
  return name === null ? null : { user: name.toLowerCase(), name };
}

export const localAuth: Auth = {
  session: async () => stored(),
  async signIn(name) {
    localStorage.setItem(KEY, name);
    location.reload();
  },
  async signOut() {
    localStorage.removeItem(KEY);
    location.replace('/');
  },
  async getToken() {
    const { user } = stored() ?? {};
    if (user === undefined) return null;
    const response = await fetch(`/dev/token?${new URLSearchParams({ user })}`, { method: 'POST' });
    if (!response.ok) throw new Error(`The development server answered ${response.status}.`);
    return response.text();
  },
};
