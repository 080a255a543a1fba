/** An app for Node, bundled by the commands in docs/apps/LIBRARY.md. It runs in a directory whose only package is lmdb. */
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import manifest from '../../../package.json' with { type: 'json' };
import { startProvider } from '../../support/servers/oidc-provider.ts';
import { repository, run, tool } from '../../support/templates/package.ts';
import { afterEachTidy, later, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const COMMANDS = readFileSync(join(repository, 'docs/apps/LIBRARY.md'), 'utf8').match(/(?<=^esbuild ).*/gm) ?? [];
const OPTIONAL = Object.keys({ ...manifest.peerDependencies, ...manifest.optionalDependencies });

function link(dir: string, names: readonly string[]): void {
  for (const name of names) {
    const path = join(dir, 'node_modules', name);
    mkdirSync(dirname(path), { recursive: true });
    symlinkSync(join(repository, 'node_modules', name), path, 'junction');
  }
}

interface App {
  /** Defines `main`, whose result is returned. */
  readonly source: string;
  readonly installed: readonly string[];
  readonly external?: readonly string[];
}

async function bundleAndRun(extension: string, { source, installed, external = [] }: App): Promise<unknown> {
  const [project, target] = [temporaryDir(), temporaryDir()];
  // Through a link, esbuild would find the repository's optional packages.
  for (const path of ['package.json', 'dist/node'])
    cpSync(join(repository, path), join(project, 'node_modules/hearsay', path), {
      recursive: true,
      filter: (file) => !file.endsWith('.map'),
    });
  link(project, [...Object.keys(manifest.dependencies), ...installed]);
  writeFileSync(join(project, 'app.js'), `${source}\nmain().then((result) => console.log(JSON.stringify(result)));`);
  const file = `out/app.${extension}`;
  const words = COMMANDS.find((command) => command.includes(file))?.match(/("[^"]*"|\S)+/g) ?? [];
  const args = [...words.map((word) => word.replaceAll('"', '')), ...external.map((name) => `--external:${name}`)];
  const built = await run(project, tool('esbuild'), args);
  expect(built.succeeded, built.all).toBe(true);
  expect(built.all).not.toContain('WARNING');
  // The app has a private directory where the package would have the console.
  cpSync(join(project, file), join(target, 'lib', file));
  cpSync(join(project, 'app.js'), join(target, 'console/private.js'));
  mkdirSync(join(target, 'public'));
  link(target, ['lmdb', ...external]);
  const ran = await run(target, process.execPath, [join('lib', file)]);
  expect(ran.succeeded, ran.all).toBe(true);
  return JSON.parse(ran.output);
}

/** The files of a build by their URL path, without source maps. */
const filesOf = (build: string, prefix: string): [string, string][] =>
  readdirSync(join(repository, 'dist', build))
    .filter((name) => !name.endsWith('.map'))
    .map((name) => [
      prefix + name.replace('index.html', ''),
      readFileSync(join(repository, 'dist', build, name), 'utf8').replace(/^\/\/# sourceMappingURL.*/m, ''),
    ]);

describe.each(['cjs', 'mjs'])('app.%s', (extension) => {
  test('without optional packages, it stores, syncs, signs in, and serves the console and the browser build', async () => {
    const provider = await startProvider();
    later(() => provider.close());
    const files = Object.fromEntries([...filesOf('console', '/ui/'), ...filesOf('browser', '/hearsay/')]);
    const source = `
      import { generateKey, open } from 'hearsay';
      ${['accounts', 'client', 'collections', 'files', 'live', 'mirror', 'presence'].map((name) => `export * as ${name} from 'hearsay/${name}';`).join('')}
      async function main() {
        const key = generateKey();
        const oidc = { issuer: '${provider.issuer}', audience: '${provider.audience}', identify: () => ({ write: [''] }) };
        const member = await open({ dir: 'data', key, oidc, listen: { port: 0, serve: 'public', console: { port: 0 } } });
        const leaf = await open({ storage: 'memory', role: 'leaf', join: [member.address], token: () => '${await provider.sign()}' });
        await leaf.counter('n').add(2);
        await leaf.synced();
        const get = (path, headers) => fetch('http://127.0.0.1:' + (path.startsWith('/ui/') ? member.consolePort : member.port) + path, { headers });
        const files = {};
        for (const path of ${JSON.stringify(Object.keys(files))}) files[path] = await (await get(path)).text();
        const page = await get('/ui/', { 'accept-encoding': 'identity' });
        const others = [await get('/ui/', { 'if-none-match': page.headers.get('etag') }), await get('/ui/private.js'), await get('/ui/constructor')];
        const metrics = await member.metrics().catch(({ code }) => code);
        const seen = { files, metrics, page: await page.text(), headers: Object.fromEntries(page.headers), statuses: others.map(({ status }) => status) };
        await leaf.close();
        await member.close();
        const again = await open({ dir: 'data', key });
        const count = again.counter('n').get();
        await again.close();
        return { ...seen, count };
      }`;
    expect(await bundleAndRun(extension, { source, installed: [] })).toMatchObject({
      count: 2,
      files,
      page: files['/ui/'],
      headers: {
        'content-type': 'text/html; charset=utf-8',
        'content-security-policy': expect.stringContaining("default-src 'none'"),
      },
      statuses: [304, 404, 404],
      metrics: 'DependencyMissing',
    });
  });

  test.each([
    [
      'yjs',
      "import { HearsayProvider } from 'hearsay/yjs'; import { Doc } from 'yjs';",
      "const doc = new Doc(), note = new HearsayProvider(store, 'note', doc); doc.getText('title').insert(0, 'Tea');",
      [],
    ],
    [
      'automerge',
      "import { document } from 'hearsay/automerge';",
      "const note = document(store, 'note'); note.change((draft) => { draft.title = 'Tea'; });",
      ['@automerge/automerge'],
    ],
  ])(
    'with all optional packages, it has metrics and renders a document of %s',
    async (kind, imports, edit, external) => {
      const source = `
      import { open } from 'hearsay';
      import { Client } from 'hearsay/client';
      ${imports}
      async function main() {
        const store = await open({ storage: 'memory', listen: { port: 0 } });
        ${edit}
        await note.saved();
        const seen = [await new Client('http://127.0.0.1:' + store.port).key('note').documents(), await store.metrics()];
        await store.close();
        return seen;
      }`;
      expect(await bundleAndRun(extension, { source, installed: OPTIONAL, external })).toMatchObject([
        [{ kind, value: { title: 'Tea' } }],
        expect.stringContaining('hearsay_'),
      ]);
    },
  );
});
