/** `npm run build`: compiles the library, trims its declarations and makes the bundles. It prints only warnings and errors. */
import { spawnSync } from 'node:child_process';
import { chmodSync, rmSync } from 'node:fs';

// Their old files would end up in the package. The rest of dist stays, so that tsc compiles only what has changed.
for (const dir of ['bin', 'node', 'types']) rmSync(`dist/${dir}`, { recursive: true, force: true });

// Without this, rolldown lists several hundred files.
const env = { ...process.env, CONSOLA_LEVEL: '1' };
for (const command of [
  'tsc -p tsconfig.build.json',
  'node bundling/declarations.mjs',
  'rolldown -c rolldown.config.ts',
])
  if (spawnSync(command, { shell: true, stdio: 'inherit', env }).status !== 0) process.exit(1);

chmodSync('dist/bin/hearsay.js', 0o755);
