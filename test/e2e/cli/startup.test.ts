/** A command must not keep the hand that typed it waiting: it loads no more than it needs. How long that takes is in bench/startup.ts. */
import { spawnSync } from 'node:child_process';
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
    const loaded = stderr.split('\n').filter((line) => line.startsWith('loaded '));
    expect(loaded.length).toBeGreaterThan(5);
    expect(
      loaded.filter((line) => /node_modules\/(?!commander\/)|\/src\/(index|store|node|testing)/.test(line)),
    ).toEqual([]);
  });
});

/** Says what is loaded, on standard error: a module that is imported before the program. */
const LOADED = `data:text/javascript,${encodeURIComponent(`
  import { register } from 'node:module';
  register('data:text/javascript,' + encodeURIComponent(\`
    import { writeSync } from 'node:fs';
    export async function load(url, context, next) {
      writeSync(2, 'loaded ' + url + '\\\\n');
      return next(url, context);
    }
  \`));
`)}`;
