/**
 * Measures the size of `hearsay/crdts` in a web page: bundled, minified and gzipped. test/quick/project/crdts-size.test.ts
 * enforces the same limit. The group also has the sizes of whole pages (page-size.ts).
 */
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import type { Group, Row } from '../harness/harness.ts';
import { pageSizes } from './page-size.ts';

/** The bundler's options for an app that uses every export. */
export const AS_SHIPPED = {
  bundle: true,
  minify: true,
  format: 'esm',
  platform: 'browser',
  target: 'es2023',
  write: false,
  logLevel: 'silent',
} as const;

export const bundle: Group = { name: 'bundle', run };

async function* run(): AsyncGenerator<Row> {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL('../../crdts/index.js', import.meta.url))],
    ...AS_SHIPPED,
  });
  const minified = outputFiles[0]?.contents ?? new Uint8Array(0);
  yield {
    name: 'hearsay/crdts, minified and gzipped',
    unit: 'bytes',
    ours: gzipSync(minified, { level: 9 }).length,
    limit: { atMost: 23_000 },
  };
  yield* pageSizes();
}
