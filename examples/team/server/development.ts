/** What `npm run dev` needs in place of a cluster key and an identity provider. No build contains this file. */
import { existsSync, mkdirSync } from 'node:fs';
import { type ClusterKey, generateKey, issueToken, loadKey, saveKey } from 'hearsay';
import type { Plugin } from 'vite';

export function developmentKey(): ClusterKey {
  const file = '.hearsay-dev/cluster.key';
  mkdirSync('.hearsay-dev', { recursive: true, mode: 0o700 });
  if (!existsSync(file)) saveKey(file, generateKey());
  return loadKey({ file })!;
}

/** Gives a token for any user to whoever reaches the development server. */
export const localSignIn = (key: ClusterKey): Plugin => ({
  name: 'local-sign-in',
  configureServer({ middlewares }) {
    middlewares.use('/dev/token', (request, response, next) => {
      const user = new URLSearchParams(request.url?.split('?')[1]).get('user');
      if (request.method !== 'POST' || !user) return next();
      response.end(issueToken(key, { user }));
    });
  },
});
