/** A command loads only the modules that it needs, so that it starts quickly. bench/tools/startup.ts measures the time. */
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { runAndList } from '../../../support/processes/loaded.ts';

const program = fileURLToPath(new URL('../../../../dist/bin/hearsay.js', import.meta.url));

describe('the command', () => {
  test.each([
    [['--version']],
    [['--help']],
    [['get', 'x', '--url', 'http://127.0.0.1:1']],
    [['status', '--url', 'http://127.0.0.1:1']],
    [['completion', 'bash']],
  ])('%j loads no database, no logger, no web server and no simulator', (args) => {
    const { loaded } = runAndList([program, ...args]);
    expect(loaded).toContain('bin/program.ts');
    expect(loaded).toContainEqual(expect.stringContaining('node_modules/commander/'));
    expect(
      loaded.filter((line) =>
        /node_modules\/(?!commander\/)|\bsrc\/(index|api\/store(?!\/as-owner)|runtime\/(?!coordination)|testing)/.test(
          line,
        ),
      ),
    ).toEqual([]);
  });
});
