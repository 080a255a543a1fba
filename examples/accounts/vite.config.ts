import { existsSync, mkdirSync } from 'node:fs';
import react from '@vitejs/plugin-react';
import { generateKey, loadKey, saveKey, type Store } from 'hearsay';
import { hearsay } from 'hearsay/vite';
import { defineConfig } from 'vite';
import { backend } from './backend.ts';

const file = '.hearsay-dev/cluster.key';
mkdirSync('.hearsay-dev', { recursive: true, mode: 0o700 });
if (!existsSync(file)) saveKey(file, generateKey());

let onOpen: (store: Store) => void = () => {};
const node = new Promise<Store>((resolve) => (onOpen = resolve));

export default defineConfig({
  plugins: [react(), hearsay({ key: loadKey({ file }), alone: true, rules: 'rules.ts', onOpen }), backend(node)],
});
