/** dist/console, the web console that a node serves at /ui/. `npm run build:console` builds it alone. */
import { readdirSync, readFileSync } from 'node:fs';
import { defineConfig, type Plugin } from 'rolldown';

const root = new URL('../', import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, root), 'utf8');

/** The packages in the bundle. Their licences require that their notices are shipped with it. */
const PACKAGES = ['@exodus/bytes', '@noble/ciphers', '@noble/curves', '@noble/hashes', 'htm', 'preact', 'uplot', 'uqr'];

/** Joins all CSS files. Those of pages come last, so that they override the shared rules. */
function styles(): string {
  const own = readdirSync(new URL('src/console', root), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.css'))
    .toSorted();
  const isOfPage = (file: string): boolean => /[/\\]/.test(file);
  const files = [...own.filter((file) => !isOfPage(file)), ...own.filter(isOfPage)];
  return ['node_modules/uplot/dist/uPlot.min.css', ...files.map((file) => `src/console/${file}`)]
    .map(read)
    .join('\n')
    .replace(/\/\*.*?\*\//gs, '')
    .replace(/\s*\n\s*/g, ' ');
}

const assets = (): Plugin => ({
  name: 'console-assets',
  generateBundle() {
    const sources = {
      'index.html': read('src/console/index.html'),
      'icon.svg': read('src/console/icon.svg'),
      'console.css': styles(),
      'licenses.txt': PACKAGES.map((name) => `${name}\n\n${read(`node_modules/${name}/LICENSE`)}`).join('\n\n'),
    };
    for (const [fileName, source] of Object.entries(sources)) this.emitFile({ type: 'asset', fileName, source });
  },
});

export default defineConfig({
  input: { console: 'src/console/main.ts' },
  platform: 'browser',
  // The table and the charts load on first use, and import what they share from this file.
  preserveEntrySignatures: false,
  plugins: [assets()],
  // The client would load it for a lock or a queue, and the console uses neither.
  external: [/[/\\]client[/\\]gateway\.ts$/],
  transform: { target: 'es2022', define: { 'import.meta.url': 'undefined' } },
  // The packages may be links to a directory elsewhere.
  resolve: { symlinks: false },
  output: {
    dir: 'dist/console',
    cleanDir: true,
    minify: true,
    // src/api/http/static/files.ts knows by it what never changes.
    chunkFileNames: '[name]-[hash].js',
    hashCharacters: 'hex',
    sourcemap: true,
    sourcemapExcludeSources: true,
    comments: false,
    postBanner: '/*! Includes @exodus/bytes, htm, noble, Preact, uPlot and uqr. See licenses.txt. */',
  },
});
