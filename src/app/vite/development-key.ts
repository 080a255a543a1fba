/** The key of a development node that was given none. It needs Node's crypto, so the plugin loads it on demand (bundling/node.ts). */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createToken } from '../../platform/auth/issuer.ts';
import { type ClusterKey, generateKey } from '../../platform/auth/key.ts';
import { loadKeyFile, saveKey } from '../../platform/auth/key-file.ts';

/** Returns the key in the node's directory, and creates it on first use. Throws like `loadKey` and `saveKey`. */
export function developmentKey(dir: string): ClusterKey {
  const file = join(dir, 'cluster.key');
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  if (!existsSync(file)) saveKey(file, generateKey());
  return loadKeyFile(file);
}

const DAY_MS = 24 * 3_600_000;

/** Returns a token for the console. Unlike the owner's, it outlasts the restart that follows each edit of the backend. */
export const consoleToken = (key: ClusterKey): string =>
  createToken(key, { mode: 'admin', prefixes: [''], expiresMs: Date.now() + DAY_MS }).text();
