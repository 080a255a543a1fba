/** A command loads only the modules that it needs, so that it starts quickly. bench/startup.ts measures the time. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';

const program = fileURLToPath(new URL('../../../dist/bin/hearsay.js', import.meta.url));

describe('the command', () => {
  test.each([
    [['--version']],
    [['--help']],
    [['get', 'x', '--url', 'http://127.0.0.1:1']],
    [['status', '--url', 'http://127.0.0.1:1']],
    [['completion', 'bash']],
  ])('%j loads no database, no logger, no web server and no simulator', (args) => {
    const { stderr } = spawnSync(process.execPath, ['--import', LOADED, program, ...args], { encoding: 'utf8' });
    const loaded = Array.from(stderr.matchAll(/^loaded (file:.*)/gm), ([, url = '']) => [
      url,
      ...sourcesIn(url),
    ]).flat();
    expect(loaded).toContain('bin/program.ts');
    expect(loaded).toContainEqual(expect.stringContaining('node_modules/commander/'));
    expect(
      loaded.filter((line) =>
        /node_modules\/(?!commander\/)|\bsrc\/(index|api\/store|runtime\/(?!coordination)|testing)/.test(line),
      ),
    ).toEqual([]);
  });
});

/** The source files that were bundled into a file, by the comments that the bundler leaves. */
const sourcesIn = (url: string): string[] => readFileSync(new URL(url), 'utf8').match(/(?<=^\/\/ )\S+\.ts$/gm) ?? [];

/** Says what is loaded, on standard error: a module that is imported before the program. */
const LOADED = `data:text/javascript,${encodeURIComponent(`
  import { createRequire, register } from 'node:module';
  import { pathToFileURL } from 'node:url';
  // The hook below does not see what is loaded with require.
  const { cache } = createRequire(process.execPath);
  process.on('exit', () => Object.keys(cache).forEach((path) => console.error('loaded ' + pathToFileURL(path))));
  register('data:text/javascript,' + encodeURIComponent(\`
    import { writeSync } from 'node:fs';
    export async function load(url, context, next) {
      writeSync(2, 'loaded ' + url + '\\\\n');
      return next(url, context);
    }
  \`));
`)}`;
