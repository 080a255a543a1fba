/** Runs every `ts` snippet and `sh` command in the documents. */
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { compile } from 'svelte/compiler';
import { compileScript, parse as parseComponent } from 'vue/compiler-sfc';
import * as svelte from '../../../src/app/svelte/index.ts';
import * as vue from '../../../src/app/vue/index.ts';
import { LAN_ADDRESS, pause, run, type StartedNode, startNode } from '../../support/processes/cli-process.ts';
import { freeUdpPort, multicastProblem } from '../../support/network/multicast.ts';

const repository = fileURLToPath(new URL('../../..', import.meta.url));
const documents = [
  'README.md',
  ...readdirSync(join(repository, 'docs'), { recursive: true, encoding: 'utf8' })
    .map((name) => `docs/${name}`)
    .sort(),
].filter((name) => name.endsWith('.md'));

const lanProblem = await multicastProblem(LAN_ADDRESS);

interface Snippet {
  readonly document: string;
  readonly text: string;
}

const snippets = (language: string): Snippet[] =>
  documents.flatMap((document) => {
    const text = readFileSync(join(repository, document), 'utf8');
    return Array.from(text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms')), ([, block = '']) => ({
      document,
      text: block,
    }));
  });

/** A directory of an app that has installed the package. */
let app: string;
beforeAll(() => {
  app = mkdtempSync(join(tmpdir(), 'hearsay-docs-'));
  mkdirSync(join(app, 'node_modules'));
  symlinkSync(repository, join(app, 'node_modules', 'hearsay'), 'junction');
  for (const name of ['yjs', '@automerge', 'zod'])
    symlinkSync(join(repository, 'node_modules', name), join(app, 'node_modules', name), 'junction');
  writeFileSync(join(app, 'package.json'), '{"type": "module"}');
});
afterAll(() => {
  rmSync(app, { recursive: true, force: true });
});

describe('TypeScript in the documents', () => {
  /** A snippet names its first line of output in a comment. Without one, it must print nothing and exit with 0. */
  const expected = snippets('ts').map(
    ({ document, text }) => [document, /\/\/ Prints: (.*)/.exec(text)?.[1] ?? null] as const,
  );

  test('has snippets', () => {
    expect(expected.length).toBeGreaterThan(15);
  });

  test.each(expected.map(([document, line], i) => [document, i, line] as const))(
    '%s (snippet %i) prints %s',
    async (_, i, line) => {
      // What it is written in is JavaScript as well; its types are checked below. It must not meet a node that runs here.
      const text = (snippets('ts')[i]?.text ?? '').replace('127.0.0.1:7717', '127.0.0.1:9');
      writeFileSync(join(app, `${i}.js`), text);
      const child = spawn(process.execPath, [`${i}.js`], { cwd: app, stdio: ['ignore', 'pipe', 'inherit'] });
      const ended = new Promise((resolve) => void child.once('close', resolve));
      const { done, value } = await createInterface({ input: child.stdout })[Symbol.asyncIterator]().next();
      expect(done === true ? null : value).toBe(line);
      if (line === null) expect(await ended).toBe(0);
      child.kill();
      await ended;
    },
    120_000,
  );

  test('type-checks', async () => {
    const files = snippets('ts').map(({ text }, i) => {
      writeFileSync(join(app, `${i}.ts`), text);
      return `${i}.ts`;
    });
    const compiler = join(repository, 'node_modules', 'typescript', 'bin', 'tsc');
    const options = '--noEmit --strict --target es2023 --module nodenext --skipLibCheck --types node --typeRoots'.split(
      ' ',
    );
    const types = join(repository, 'node_modules', '@types');
    await promisify(execFile)(process.execPath, [compiler, ...options, types, ...files], { cwd: app });
  });
});

describe('components in the documents', () => {
  const expectImportsExist = (text: string, entry: string, exports: object): void => {
    const names = new RegExp(`import \\{ (.*) \\} from '${entry}'`).exec(text)?.[1]?.split(', ') ?? [];
    expect(Object.keys(exports)).toEqual(expect.arrayContaining(names));
  };

  test.each(snippets('svelte'))('one of $document compiles in Svelte without a warning', ({ text }) => {
    expect(compile(text, { runes: true }).warnings).toEqual([]);
    expectImportsExist(text, 'hearsay/svelte', svelte);
  });

  test.each(snippets('vue'))('one of $document compiles in Vue', ({ text }) => {
    const { descriptor, errors } = parseComponent(text);
    expect(errors).toEqual([]);
    compileScript(descriptor, { id: 'x', inlineTemplate: true });
    expectImportsExist(text, 'hearsay/vue', vue);
  });
});

describe('commands in the documents', () => {
  const lines = snippets('sh').flatMap(({ text }) => text.split('\n').filter((line) => line !== ''));
  let nodes: StartedNode[] = [];
  beforeAll(async () => {
    writeFileSync(join(app, 'people.csv'), 'email,name\nann@example.com,Ann\n');
    writeFileSync(join(app, 'statement.csv'), 'Date,Payee,Amount\n2027-01-04,Tea shop,-4.5\n');
    const first = await startNode(['--dir', join(app, 'first')]);
    nodes = [first, await startNode(['--dir', join(app, 'second'), '--join', first.url])];
  });
  afterAll(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
  });

  test('the npm scripts exist', () => {
    const { scripts } = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8')) as { scripts: object };
    const named = lines.flatMap((line) => Array.from(line.matchAll(/\bnpm (?:run )?(\w+)/g), ([, name]) => name));
    expect(named).not.toEqual([]);
    for (const name of named) if (name !== 'ci') expect(Object.keys(scripts)).toContain(name);
  });

  test.skipIf(lanProblem !== undefined).each([
    ['README.md', '## Share data on a LAN'],
    ['docs/lan/CLUSTER.md', '## Start one'],
  ])(
    '%s: %s, also where a node was tried before',
    async (document, heading) => {
      const text = readFileSync(join(repository, document), 'utf8');
      const [, options = ''] = /```sh\nnpm start -- (.*)\n/.exec(text.slice(text.indexOf(heading))) ?? [];
      const lan = ['--lan-port', String(await freeUdpPort())];
      const dirs = ['ann', 'bob'].map((name) => join(app, `${document.replaceAll('/', '-')}-${name}`));
      for (const dir of dirs) {
        const tried = await startNode(['--dir', dir]);
        await run(['set', dir, 'kept', '--url', tried.url]);
        await tried.stop();
      }
      const [annDir = '', bobDir = ''] = dirs;
      const ann = await startNode(['--dir', annDir, ...options.split(' '), ...lan]);
      const { key } = JSON.parse((await run(['invite', '--json', '--url', ann.url])).out) as { key: string };
      const bob = await startNode(['--dir', bobDir, '--lan', ...lan], { env: { HEARSAY_KEY: key } });
      expect(await bob.line()).toContain('"ready"');
      while ((await run(['ls', '--keys', '--url', ann.url])).out !== `${dirs.join('\n')}\n`) await pause();
      await Promise.all([ann.stop(), bob.stop()]);
      await (await startNode(['--dir', annDir, '--lan', ...lan])).stop();
    },
    60_000,
  );

  test('every command is of a kind that these tests cover', () => {
    expect(lines.filter((line) => !/^(npm|npx hearsay|curl) /.test(line))).toEqual([]);
  });

  // A shell of POSIX, and the curl that most systems have. The demo runs until it is stopped (e2e/cli/demo.test.ts).
  test.skipIf(process.platform === 'win32').each(lines.filter((line) => /^(npx hearsay (?!demo)|curl )/.test(line)))(
    '%s',
    async (line) => {
      const [first, second] = nodes;
      const command = line
        // As many as it takes to see that it runs.
        .replace('--runs 500', '--runs 20')
        // By its own name, as npx runs it: it has to be executable.
        .replace(/^npx hearsay/, '"$PROGRAM"')
        .replace('http://127.0.0.1:7718', second?.url ?? '')
        .replace('http://127.0.0.1:7717', first?.url ?? '')
        .replace('localhost:7717', `127.0.0.1:${first?.port}`)
        .replace(/^curl/, 'curl -sS --fail-with-body');
      const env = {
        ...process.env,
        PROGRAM: join(repository, 'dist', 'bin', 'hearsay.js'),
        HEARSAY_URL: first?.url,
      };
      // The second node hears of it a moment later: the reader of the document types slower than this.
      for (;;) {
        const outcome = await promisify(execFile)('sh', ['-c', command], { cwd: app, env }).catch(
          (error: unknown) => error,
        );
        if (!line.includes('7718') || !(outcome instanceof Error)) {
          expect(outcome).not.toBeInstanceOf(Error);
          return;
        }
      }
    },
  );
});
