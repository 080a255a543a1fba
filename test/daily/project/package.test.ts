/**
 * Packs the package and uses it as a new user would: in an empty folder, from JavaScript and from TypeScript, installed
 * from the tarball and from a clone of the repository.
 *
 * Tests that import `../src/…` cannot see a wrong `exports`, a file that was not packed, a type that leans on a
 * devDependency, or a `close()` that leaves something open so that the user's program never ends. These can.
 *
 * Installing needs the registry; without it those tests are skipped, and say why.
 */

import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, expectTypeOf, type TestContext, test } from 'vitest';
import type { SyncServer } from '../../../src/platform/transport/ws.ts';
import type { StoreStatus } from '../../../src/api/types/status.ts';
import { installApp, manifestOf, npmRun } from '../../support/templates/apps.ts';
import { run as runCommand, startNode } from '../../support/processes/cli-process.ts';
import { afterEachTidy, later } from '../../support/stores.ts';
import {
  commit,
  copyTree,
  install,
  pack,
  type Packed,
  repository,
  run,
  tool,
} from '../../support/templates/package.ts';
import { needs } from '../../support/tools.ts';
import { headingsOf, linksOf, namedIn } from '../../support/reference/markdown.ts';

afterEachTidy();

const webConsole = ['index.html', 'console.js', 'console.css', 'icon.svg', 'licenses.txt'].map(
  (name) => `dist/console/${name}`,
);
const papers = [
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'LICENSE',
  'README.md',
  'bundling/prepare.mjs',
  'package.json',
  'src/browser/LICENSE',
  'bin/import/LICENSE',
  'bin/system/LICENSE',
  'src/core/protocol/LICENSE',
  'src/platform/system/LICENSE',
];
/** What may be in the package besides its papers: the bundles, the source maps of the minified ones, types, and what the documents lead to. */
const contents =
  /^(dist\/(node|bin)\/.+\.js|dist\/browser\/.+\.js(\.map)?|dist\/types\/.+\.d\.ts|dist\/console\/.+|examples\/.+\.ts|examples\/README\.md|examples\/(accounts|frameworks|logbook|notes|python|shop|team|todo)\/.+|docs\/.+\.(md|png|svg)|ops\/.+)$/;

/** Each one is somebody else's code in every user's process. */
const runtimeDependencyCountMax = 11;

interface Manifest {
  readonly version: string;
  readonly bin: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, string | Readonly<Record<string, string>>>>;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

const manifest = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8')) as Manifest;

/** The ways to get it. */
type Way = 'file' | 'repository';
const WAYS: readonly Way[] = ['file', 'repository'];

/** Space for the package and the apps that install it: outside the repository, whose node_modules must stay unseen. */
let scratch: string;
let packed: Packed;
/** Why the package could not be installed, when it is not the package's fault. */
const unreachable: { [way in Way]?: string | undefined } = {};

beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-package-'));
  const [toPack, toClone] = [join(scratch, 'to-pack'), join(scratch, 'to-clone')];
  copyTree(toPack);
  copyTree(toClone);
  packed = await pack(toPack);
  unreachable.file = await install(app('file'), packed.file, ['--ignore-scripts']);
  // Nothing would be built without scripts.
  unreachable.repository = await install(app('repository'), await commit(toClone), ['--ignore-scripts=false']);
  for (const way of WAYS) needs(`access to a registry: ${unreachable[way]}`, unreachable[way] === undefined);
}, 1_800_000);

afterAll(() => {
  rmSync(scratch, { recursive: true, force: true });
});

describe('the package', () => {
  test('contains its code, its documentation and its licence and metadata files, and nothing else', () => {
    expect(packed.paths.filter((path) => !contents.test(path) && !papers.includes(path))).toEqual([]);
  });

  test('has source maps without the text of the sources', () => {
    const maps = packed.paths.filter((path) => path.endsWith('.map'));
    const textOfMap = (path: string): string => readFileSync(join(dirname(packed.file), path), 'utf8');
    expect(maps.length).toBeGreaterThan(10);
    expect(maps.filter((path) => /"sourcesContent":\["/.test(textOfMap(path)))).toEqual([]);
  });

  test('contains every file that package.json refers to', () => {
    const targets = [manifest.exports, manifest.bin].flatMap(pathsIn).map((path) => path.replace(/^\.\//, ''));
    expect(packed.paths).toEqual(expect.arrayContaining([...papers, ...webConsole, ...targets]));
  });

  test('contains every file and heading that its documents link to, apart from source files', () => {
    const pages = packed.paths.filter((path) => path.endsWith('.md'));
    const links = pages.flatMap((page) => linksOf(page, textOf(page)).map((link) => ({ page, ...link })));
    expect(links.length).toBeGreaterThan(100);
    const lost = links.filter(({ path, heading }) => {
      if (heading !== undefined && isPacked(path)) return !headingsOf(textOf(path)).includes(heading);
      return !isPacked(path) && !sources.includes(path.replace(/\/$/, ''));
    });
    expect(lost.map(({ page, text }) => `${page}: ${text}`)).toEqual([]);
  });

  test('every file that its documents, messages and comments name is in the package or the repository', () => {
    const texts = [...packed.paths, ...sources].filter((path) => /\.(md|ts)$/.test(path) && !path.startsWith('dist/'));
    const names = texts.flatMap((path) => namedIn(textOf(path)).map((name) => ({ path, name })));
    expect(names.map(({ name }) => name)).toContain('docs/reference/HTTP.md');
    // An app template names its files from its own root.
    const inApps = packed.paths.flatMap(
      (path) => /^examples\/(?:frameworks\/)?\w+\/((?:src|test)\/.*)/.exec(path)?.[1] ?? [],
    );
    // The recipes for SvelteKit name the files of the reader's app.
    const inSvelteKit = [
      'src/lib',
      'src/routes',
      'src/routes/Add.svelte',
      'src/routes/Store.svelte',
      'src/service-worker.js',
    ];
    const known = [...packed.paths, ...sources, ...inRepository, ...inApps, ...inSvelteKit];
    const lost = names.filter(({ name }) => !isNameIn(known, name));
    expect(lost.map(({ path, name }) => `${path}: ${name}`)).toEqual([]);
  });

  test(`has at most ${runtimeDependencyCountMax} direct dependencies, apart from optional ones`, () => {
    const names = Object.keys(manifest.dependencies ?? {});
    expect(names.length, names.join(', ')).toBeLessThanOrEqual(runtimeDependencyCountMax);
  });

  test('satisfies publint', async () => {
    const { succeeded, all } = await run(repository, tool('publint'), ['run', packed.file, '--strict']);
    expect(succeeded, all).toBe(true);
  });

  // It resolves every entry point in several modes, which can take minutes on a busy machine.
  test('has types that resolve for every ESM consumer (are the types wrong?)', { timeout: 660_000 }, async () => {
    const options = ['--profile', 'esm-only', '--no-definitely-typed', '--no-emoji', '--no-color', '--format', 'ascii'];
    const { succeeded, all } = await run(repository, tool('attw'), [packed.file, ...options], 600_000);
    expect(succeeded, all).toBe(true);
  });
});

test('the refusal reasons in the status type match those that the server counts', () => {
  // Held by the compiler: the types of the port need those of Node, so the package has the names a second time.
  expectTypeOf<keyof StoreStatus['refused']>().toEqualTypeOf<keyof SyncServer['refused']>();
});

describe.each(WAYS)('the package, installed from its %s in an empty folder', (way) => {
  test('is complete', (context) => {
    skipWhenUnreachable(context, way);
    const installed = readdirSync(app(way, 'node_modules', 'hearsay'), { recursive: true, withFileTypes: true });
    const paths = installed.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
    expect(paths.toSorted()).toEqual(packed.paths.map((path) => app(way, 'node_modules', 'hearsay', path)).toSorted());
  });

  test('runs from JavaScript, persists writes, and lets the program exit', async (context) => {
    skipWhenUnreachable(context, way);
    writeFileSync(app(way, 'app.js'), appSource);
    const { succeeded, output, all } = await run(app(way), process.execPath, ['app.js', 'data'], 30_000);
    expect(succeeded, all).toBe(true);
    expect(output).toContain('No problems found');
  });

  test('type-checks from TypeScript, its declarations included, and without the types of Node', async (context) => {
    skipWhenUnreachable(context, way);
    cpSync(join(repository, 'test', 'consumer'), app(way, 'src'), { recursive: true });
    writeFileSync(app(way, 'tsconfig.json'), JSON.stringify(compilerSettings));
    const { succeeded, all } = await run(app(way), tool('tsc'), ['-p', 'tsconfig.json']);
    expect(succeeded, all).toBe(true);
  });

  test('stores the values that its types accept, and refuses those that they reject', async (context) => {
    skipWhenUnreachable(context, way);
    const { succeeded, output, all } = await run(app(way), process.execPath, ['dist/storing.js'], 30_000);
    expect(succeeded, all).toBe(true);
    expect(output).toContain('what the types take is stored');
  });

  test('installs the hearsay command', async (context) => {
    skipWhenUnreachable(context, way);
    const { succeeded, output, all } = await run(app(way), join('node_modules', '.bin', 'hearsay'), ['--help']);
    expect(succeeded, all).toBe(true);
    expect(output).toContain('start');
  });

  const commandOf = (dir: string): string => join(dir, 'node_modules/hearsay/dist/bin/hearsay.js');

  test('runs a node, which takes a write and returns it', async (context) => {
    skipWhenUnreachable(context, way);
    const options = { cwd: app(way), program: commandOf(app(way)) };
    const node = await startNode([], options);
    later(() => node.stop());
    expect(await runCommand(['set', 'greeting', 'hello', '--url', node.url], options)).toMatchObject({ code: 0 });
    expect((await runCommand(['get', 'greeting', '--url', node.url], options)).out).toContain('hello');
    expect((await runCommand(['--version'], options)).out).toContain(manifest.version);
  });

  // The apps get hearsay from the installed copy, and their other packages from the repository.
  test.for(['todo', 'notes', 'team', 'shop'])('creates, builds and serves the template %s', async (name, context) => {
    skipWhenUnreachable(context, way);
    const dir = join(scratch, `${name}-${way}`);
    const created = await runCommand(['new', dir, '--template', name], { program: commandOf(app(way)) });
    expect(created).toMatchObject({ code: 0 });
    installApp(dir);
    const { scripts } = manifestOf(dir);
    if ('build' in scripts) await npmRun(dir, ['build']);
    const node = await startNode(scripts['start']!.split(' ').slice(2), { cwd: dir, program: commandOf(dir) });
    later(() => node.stop());
    const page = await (await fetch(node.url)).text();
    const scriptPaths = Array.from(page.matchAll(/<script[^>]* src="([^"]+)"/g), ([, path = '']) => path);
    expect(scriptPaths).not.toEqual([]);
    for (const path of scriptPaths) {
      const { status, headers } = await fetch(new URL(path, node.url));
      expect([path, status, headers.get('content-type')]).toEqual([path, 200, expect.stringContaining('javascript')]);
    }
  });
});

/** Its argument is the folder for the data. */
const appSource = `
import assert from 'node:assert/strict';
import { open } from 'hearsay';
import { Client } from 'hearsay/client';
import * as crdts from 'hearsay/crdts';
import * as testing from 'hearsay/testing';

assert.notEqual(Object.keys(crdts).length, 0);
assert.notEqual(Object.keys(testing).length, 0);

const dir = String(process.argv[2]);
const store = await open({ dir, listen: { port: 0 } });
assert.match(await (await fetch(store.address + '/ui/')).text(), /console.js/);
await store.register('x').set(1);
assert.equal(store.register('x').get(), 1);
await store.counter('visits').add(1);
await store.close();

await assert.rejects(new Client('http://127.0.0.1:1').status(), { code: 'Unreachable' });

const again = await open({ dir });
assert.equal(again.register('x').get(), 1);
await again.close();
console.log('No problems found');
`;

/** As strict as a user may be: our declarations are checked as well. There is nothing but the language and what browsers have. */
const compilerSettings = {
  compilerOptions: {
    target: 'ES2023',
    module: 'NodeNext',
    types: [],
    strict: true,
    exactOptionalPropertyTypes: true,
    noUncheckedIndexedAccess: true,
    skipLibCheck: false,
    declaration: true,
    rootDir: 'src',
    outDir: 'dist',
  },
  include: ['src'],
};

const pathsBelow = (folder: string): string[] =>
  readdirSync(join(repository, folder), { recursive: true, encoding: 'utf8' }).map((path) => `${folder}/${path}`);

/** The package has these only as bundles. */
const sources = ['bin', 'crdts', 'src'].flatMap(pathsBelow);
/** What else the repository has and the package has not. */
const inRepository = ['bench', 'test'].flatMap(pathsBelow);

/** True for a file of the package, and for a folder. */
const isPacked = (path: string): boolean => packed.paths.some((each) => each === path || each.startsWith(`${path}/`));

/** Names may be cut short: `docs/internals/decisions/0004`. */
const isNameIn = (paths: readonly string[], name: string): boolean => paths.some((path) => path.startsWith(name));

const textOf = (path: string): string => readFileSync(join(repository, path), 'utf8');

function skipWhenUnreachable(context: TestContext, way: Way): void {
  context.skip(unreachable[way] !== undefined, unreachable[way]);
}

/** A path in the folder of the app that has got the package this way. */
function app(way: Way, ...path: string[]): string {
  return join(scratch, `app-${way}`, ...path);
}

/** Every path in a value of `exports` or `bin`, whatever the conditions it stands under. */
function pathsIn(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(pathsIn) : [];
}
