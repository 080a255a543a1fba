import react from '@vitejs/plugin-react';
import { hearsay, offline } from 'hearsay/vite';
import { defineConfig, loadEnv } from 'vite';

export default defineConfig(({ command, mode, isSsrBuild }) => {
  if (isSsrBuild)
    return {
      build: {
        outDir: 'dist/server',
        target: 'node20',
        copyPublicDir: false,
        rolldownOptions: { input: 'server/backend.ts' },
      },
    };

  // These are public: they become part of the page. They come from the environment, or from a file named .env.
  const env = loadEnv(mode, '.', ['HEARSAY_OIDC_', 'OIDC_']);
  const { HEARSAY_OIDC_ISSUER: issuer, HEARSAY_OIDC_AUDIENCE: audience, OIDC_CLIENT_ID: clientId } = env;
  const { OIDC_SCOPE: scope = 'openid profile offline_access', OIDC_RESOURCE: resource } = env;
  const provider = issuer && audience && clientId ? { issuer, audience, clientId, scope, resource } : null;
  const define = { OIDC: JSON.stringify(provider), IS_BUILD: command === 'build' };
  if (provider === null && (issuer || (command === 'build' && (audience || clientId))))
    throw new Error(
      'Set HEARSAY_OIDC_ISSUER, HEARSAY_OIDC_AUDIENCE and OIDC_CLIENT_ID, or none of them. README.md explains them.',
    );
  if (command === 'build')
    return {
      define,
      plugins: [react(), hearsay(), offline({ opensFromCache: true })],
      // In kB before compression. The default of 500 is less than a framework and the store need.
      build: { outDir: 'dist/web', chunkSizeWarningLimit: 2_000 },
    };

  // Without a provider, any name signs in. Its token needs no rights, because the backend's `authorize` gives them.
  const signIn = provider === null ? { devSignIn: {} } : { oidc: { issuer, audience } };
  return { define, plugins: [react(), hearsay({ alone: true, backend: 'server/backend.ts', ...signIn })] };
});
