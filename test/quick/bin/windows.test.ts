/** The command lines that `hearsay` builds and prints on Windows. */
import { expect, test } from 'vitest';
import { flagsKeptByNpm, ownCommand } from '../../../bin/system/platform.ts';
import { type Launch, windowsLaunch } from '../../../bin/system/windows-command.ts';

const FILES = ['C:\\my node\\npm', 'C:\\my node\\npm.cmd', 'C:\\tools\\git.exe', 'C:\\my node\\git.cmd'];
const launch = (program: string, ...args: string[]): Launch =>
  windowsLaunch({ program, args }, { PATH: 'C:\\tools;"C:\\my node"' }, (path) => FILES.includes(path));

test.each(['npm', 'npm.cmd', 'C:/my node/npm'])('the batch file %s runs in cmd.exe', (program) => {
  expect(launch(program, 'test')).toMatchObject({
    program: 'C:\\Windows\\System32\\cmd.exe',
    args: ['/d', '/v:off', '/s', '/c', '""C:\\my node\\npm.cmd" test"'],
    isVerbatim: true,
  });
});

test.each(['git', 'missing'])('%s is not a batch file, and gets no shell', (program) => {
  expect(launch(program, 'a&b')).toEqual({ program, args: ['a&b'] });
});

test.each([
  ['', '""'],
  ['a&b', '"a&b"'],
  ['say "a|b"', '"say ""a|b"""'],
  ['my dir\\', '"my dir\\\\"'],
])('the argument %j of a batch file is quoted', (arg, written) => {
  expect(launch('npm', arg).args.at(-1)).toBe(`""C:\\my node\\npm.cmd" ${written}"`);
});

test.each(['a\nb', '%PATH%'])('the argument %j, which cmd.exe would change, is refused', (arg) => {
  expect(() => launch('npm', arg)).toThrow('line break');
});

test('a printed command keeps its flags in PowerShell, and lost flags are noticed', () => {
  const env = { npm_lifecycle_event: 'start' };
  expect(ownCommand(env, 'hearsay.js', '.', 'win32').start).toBe('npm.cmd start --');
  expect(flagsKeptByNpm({}, { ...env, npm_config_lan: 'true', npm_config_prefix: 'C:\\' })).toEqual(['--lan']);
  expect(flagsKeptByNpm({}, { npm_config_lan: 'true' })).toEqual([]);
  const kept = { ...env, npm_config_port: '80', npm_config_serve: 'other', npm_config_tls_cert: 'cert.pem' };
  expect(flagsKeptByNpm({ port: ['80'], serve: ['dist'] }, kept)).toEqual(['--serve', '--tls-cert']);
});
