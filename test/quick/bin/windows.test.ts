/** The command lines that `hearsay` prints on Windows. */
import { expect, test } from 'vitest';
import { flagsKeptByNpm, ownCommand } from '../../../bin/system/platform.ts';

test('a printed command keeps its flags in PowerShell, and lost flags are noticed', () => {
  const env = { npm_lifecycle_event: 'start' };
  expect(ownCommand(env, 'hearsay.js', '.', 'win32').start).toBe('npm.cmd start --');
  expect(flagsKeptByNpm({}, { ...env, npm_config_lan: 'true', npm_config_prefix: 'C:\\' })).toEqual(['--lan']);
  expect(flagsKeptByNpm({}, { npm_config_lan: 'true' })).toEqual([]);
  const kept = { ...env, npm_config_port: '80', npm_config_serve: 'other', npm_config_tls_cert: 'cert.pem' };
  expect(flagsKeptByNpm({ port: ['80'], serve: ['dist'] }, kept)).toEqual(['--serve', '--tls-cert']);
});
