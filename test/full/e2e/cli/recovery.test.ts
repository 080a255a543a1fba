/** The operator's calls for the recovery window: the routes, `hearsay/client` and the commands. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { memberWithDevices, ODD_NAME } from '../../../support/features/recovery-devices.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

test('only an admin opens, closes or sees the window', async () => {
  const { member, url, userToken } = await memberWithDevices();
  const admin = new Client(url);
  expect([await admin.recovery.status(), await admin.recovery.close()]).toEqual([null, null]);
  for (const options of [{ durationMs: 0 }, { durationMs: 1e12 }, { users: [] }, { users: [''] }])
    await expect(admin.recovery.open(options)).rejects.toMatchObject({ status: 400 });
  expect(member.status().recovery).toBeUndefined();

  const opened = await admin.recovery.open({ durationMs: 600_000, users: ['ann'] });
  expect(opened).toMatchObject({ isOpen: true, users: ['ann'], closesAtMs: opened!.openedAtMs + 600_000 });
  for (const token of [userToken, await member.createToken({ name: 'script', mode: 'write' })]) {
    const other = new Client(url, { token });
    for (const call of ['status', 'open', 'close'] as const)
      await expect(other.recovery[call]()).rejects.toMatchObject({ code: 'NotPermitted' });
    expect(await other.status()).not.toHaveProperty('recovery');
    expect(JSON.stringify(await other.doctor())).not.toContain('recovery');
  }
  expect((await admin.status()).recovery).toMatchObject({ isOpen: true });
  expect(await admin.recovery.close()).toMatchObject({ isOpen: false });

  const leaf = await openStore({ storage: 'memory', role: 'leaf', listen: { port: 0 } });
  await expect(new Client(String(leaf.address)).recovery.open()).rejects.toMatchObject({ code: 'NotPermitted' });
});

test('the commands ask before they open the window, and show its progress', async () => {
  const { member, url } = await memberWithDevices();
  const hearsay = (...lines: string[]) => run(['shell', '--keep-going', '--url', url], { input: lines.join('\n') });
  const unasked = await hearsay('recovery status', 'recovery open --for 91d --yes', 'recovery open');
  expect([unasked.out, unasked.err, member.status().recovery]).toEqual([
    'No recovery window is open.\n',
    expect.stringMatching(/1ms to 90d.*modified client.*add --yes/s),
    undefined,
  ]);

  expect((await hearsay('recovery open --for 3d --yes')).code).toBe(0);
  await until(() => member.status().recovery?.returnedCount === 1);
  const { out } = await hearsay('status');
  expect(out).toMatch(/recovery +open until \d{4}-.* for every device; 1 device has returned, 1 is awaited/);
  expect(out).toMatch(new RegExp(`${ODD_NAME} .*bob.* awaited.*\\nphone .* ann +returned +\\d+ `));
  expect(out).not.toContain('\u2028');
  const doctor = await run(['doctor', '--url', url]);
  expect([doctor.code, doctor.out]).toEqual([0, expect.stringContaining('closes in 3 days')]);

  const closed = await hearsay('recovery open --user ann --user cem --yes', 'recovery close');
  expect(closed.out).toMatch(/open until .* for the devices of "ann", "cem".*closed since/s);
  expect(member.status().recovery).toMatchObject({ isOpen: false, users: ['ann', 'cem'] });
});
