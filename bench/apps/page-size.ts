/**
 * Measures the scripts that a page downloads: bundled by Rolldown as Vite does it, minified, and gzipped file by file.
 *
 * Each page uses every export of its entry points, so an app that uses fewer is somewhat smaller.
 */
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build, type OutputChunk } from 'rolldown';
import type { Row } from '../harness/harness.ts';

const APP = ['hearsay', 'hearsay/collections', 'hearsay/react'];

const PAGES = [
  { name: 'hearsay', imports: ['hearsay'], external: [] },
  { name: 'store, collections and hooks', imports: APP, external: [/^react(\/|$)/] },
  { name: 'store, collections, hooks and React', imports: [...APP, 'react', 'react-dom/client'], external: [] },
  { name: 'hearsay/client', imports: ['hearsay/client'], external: [] },
];

/** No such file exists. Its imports resolve as they do from this one. */
const ENTRY = fileURLToPath(new URL('./page-entry.js', import.meta.url));

export async function* pageSizes(): AsyncGenerator<Row> {
  for (const { name, imports, external } of PAGES) {
    const all = await chunksOf(imports, external);
    const atOnce = new Set(all.filter(({ isEntry }) => isEntry));
    // The loop also visits the chunks that it adds.
    for (const chunk of atOnce) for (const other of all) if (chunk.imports.includes(other.fileName)) atOnce.add(other);
    yield { name: `${name}: at once`, unit: 'bytes', ours: gzipBytesOf([...atOnce]) };
    yield { name: `${name}: with later loads`, unit: 'bytes', ours: gzipBytesOf(all) };
  }
}

async function chunksOf(imports: readonly string[], external: RegExp[]): Promise<OutputChunk[]> {
  const source = imports.map((name, i) => `export * as module${i} from '${name}';`).join('\n');
  const { output } = await build({
    input: ENTRY,
    external,
    platform: 'browser',
    transform: { define: { 'process.env.NODE_ENV': '"production"' } },
    plugins: [
      { name: 'entry', resolveId: (id) => (id === ENTRY ? id : null), load: (id) => (id === ENTRY ? source : null) },
    ],
    output: { minify: true },
    // It would warn that the hooks' "use client" is dropped.
    checks: { moduleLevelDirective: false },
    write: false,
  });
  return output.filter((file) => file.type === 'chunk');
}

const gzipBytesOf = (chunks: readonly OutputChunk[]): number =>
  chunks.reduce((sum, { code }) => sum + gzipSync(code, { level: 9 }).length, 0);
