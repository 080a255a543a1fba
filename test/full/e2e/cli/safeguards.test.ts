/** A restart, a new member and a restored one keep the rules and backups that their cluster was given. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { checkSafeguards } from '../../../../bin/service/safeguards.ts';
import { saveSetup, setupOf } from '../../../../bin/service/setup.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

test('a restart needs the options of the last start, or gives them up by name', async () => {
  const home = temporaryDir();
  const [dir, rules, usb] = ['data', 'rules.mjs', 'usb'].map((name) => join(home, name)) as [string, string, string];
  writeFileSync(rules, "export default ({ newValue }) => newValue !== 'bad';");
  const flags = ['--dir', dir, '--host', '127.0.0.1', '--new', '--cors', 'https://app.example'];
  const first = await startNode([...flags, '--rules', rules, '--backups', usb, '--backup-keep', '30d']);
  later(() => first.stop());
  const [file, restored] = [join(home, 'backup'), join(home, 'restored')];
  expect(await run(['backup', file, '--url', first.url])).toMatchObject({ code: 0 });
  await first.stop();
  expect((await run(['invite', '--dir', dir])).out).toContain(` start --rules ${rules} --lan`);
  expect((await run(['restore', file, '--dir', restored])).err).toMatch(/Start it with: .* --rules RULES_FILE\n/);

  const refused = await run(['start', '--dir', dir, '--port', '0']);
  expect(refused).toMatchObject({ code: 2, err: expect.stringContaining('"--without rules backups"') });
  expect(refused.err).toContain(` start --dir ${dir} --port 0 --rules ${rules} --backups ${usb} --backup-keep 30d\n`);
  expect(await run(['start', '--dir', dir, '--rules', rules, '--without', 'rules', 'backups'])).toMatchObject({
    code: 2,
    err: expect.stringContaining('contradicts'),
  });

  await (await startNode(['--dir', dir, '--without', 'rules', 'backups'])).stop();
  const last = await startNode(['--dir', dir]);
  later(() => last.stop());
  expect(await run(['set', 'a', 'bad', '--url', last.url])).toMatchObject({ code: 0 });
}, 120_000);

test.each(['backup-keep', 'backup-size'] as const)('a restart needs a value for --%s, or gives it up', (name) => {
  const [dir, backups] = [temporaryDir(), ['usb']];
  saveSetup(dir, setupOf({ backups, [name]: ['1'] }, false));
  expect(() => checkSafeguards(dir, { backups }, [])).toThrow(
    expect.objectContaining({
      message: expect.stringContaining('may delete older backups'),
      hint: expect.stringMatching(`"--without ${name}".* --backups usb --${name} 1$`),
    }),
  );
  expect(() => checkSafeguards(dir, { backups, [name]: ['2'] }, [])).not.toThrow();
  expect(() => checkSafeguards(dir, { backups }, [name])).not.toThrow();
  expect(() => checkSafeguards(dir, {}, ['backups'])).not.toThrow();
});
