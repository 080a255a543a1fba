/**
 * Limits the size of `hearsay/crdts`, which a web page can use on its own. The bundle includes every export, so tree
 * shaking can only make it smaller.
 */

import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { type BuildResult, build } from 'esbuild';
import { beforeAll, describe, expect, test } from 'vitest';
import { AS_SHIPPED } from '../../../bench/apps/bundle.ts';

/** Our own budget, of which lists take about 6 kB and stocks 2 kB. Raising it is a decision. */
const gzipBytesMax = 24_500;

type Bundle = BuildResult<{ write: false; metafile: true }>;

describe('hearsay/crdts, bundled for a browser', () => {
  let bundle: Bundle;

  beforeAll(async () => {
    bundle = await build({
      absWorkingDir: fileURLToPath(new URL('../../..', import.meta.url)),
      entryPoints: ['crdts/index.ts'],
      ...AS_SHIPPED,
      metafile: true,
    });
  });

  test('consists only of files in crdts/', () => {
    const inputs = Object.entries(bundle.metafile.inputs);
    const imported = inputs.flatMap(([, input]) => input.imports.map(({ path }) => path));
    expect([...inputs.map(([path]) => path), ...imported].filter((path) => !path.startsWith('crdts/'))).toEqual([]);
  });

  test(`is at most ${gzipBytesMax} bytes when minified and gzipped`, () => {
    const [file] = bundle.outputFiles;
    const minified = file?.contents ?? new Uint8Array();
    const gzipBytes = gzipSync(minified, { level: 9 }).byteLength;
    console.log(`hearsay/crdts: ${minified.byteLength} bytes minified, ${gzipBytes} gzipped (at most ${gzipBytesMax})`);
    expect(minified.byteLength).toBeGreaterThan(0);
    expect(gzipBytes).toBeLessThanOrEqual(gzipBytesMax);
  });
});
