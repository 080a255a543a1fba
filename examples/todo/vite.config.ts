import react from '@vitejs/plugin-react';
import { hearsay, offline } from 'hearsay/vite';
import { defineConfig } from 'vite';

export default defineConfig({
  plugins: [react(), hearsay(), offline({ opensFromCache: true })],
  // In kB before compression. The default of 500 is less than a framework and the store need.
  build: { chunkSizeWarningLimit: 2_000 },
});
