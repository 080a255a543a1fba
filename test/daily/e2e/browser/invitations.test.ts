/**
 * The templates in production without a sign-in provider, as their READMEs say: `npm run build` and `npm start` behind
 * Caddy with TLS. Users get in by invitation, and nobody else does. shop.test.ts covers the shop.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { installApp, manifestOf, npmRun } from '../../../support/templates/apps.ts';
import { LAN_ADDRESS, run, startNode } from '../../../support/processes/cli-process.ts';
import { hasCaddy, startRecipe } from '../../../support/servers/deployment.ts';
import { eventually } from '../../../support/eventually.ts';
import { freePort } from '../../../support/network/ports.ts';
import { afterEachTidy, codeOf, later, temporaryDir } from '../../../support/stores.ts';
import { TeamUser } from '../../../support/templates/team-user.ts';

afterEachTidy();

async function release(template: string) {
  const app = join(temporaryDir(), 'app');
  expect(await run(['new', app, '--template', template])).toMatchObject({ code: 0 });
  installApp(app);
  await npmRun(app, ['build']);
  const port = String(await freePort(LAN_ADDRESS));
  const { url: site } = await startRecipe('caddy', 'single', [`${LAN_ADDRESS}:${port}`]);
  const args = [
    ...manifestOf(app).scripts['start']!.split(' ').slice(2),
    '--new',
    '--host',
    LAN_ADDRESS,
    '--port',
    port,
  ];
  const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
  const node = await startNode([...args, '--address', site], { cwd: app, program });
  later(() => node.stop());
  const env = { HEARSAY_URL: `http://${LAN_ADDRESS}:${port}` };
  async function hearsay(...words: string[]): Promise<string> {
    const { code, out, err } = await run(words, { env });
    expect(code, err).toBe(0);
    return out;
  }
  return { app, site, env, hearsay };
}

test.skipIf(!hasCaddy).each([
  ['todo', (user: TeamUser) => user.enter('New to-do', 'Milk'), 'todos/'],
  ['notes', (user: TeamUser) => user.click('New note'), 'notes/'],
])('%s: only an invited device syncs, until its token is revoked', async (template, write, prefix) => {
  const { site, hearsay } = await release(template);
  const user = await TeamUser.at(site);
  await user.page.goto(site);
  await user.hasStatus('No access.*');
  await write(user);
  expect(await hearsay('ls', '--keys')).toBe('');

  const [link] = /https:\S+/.exec(await hearsay('invite', '--app', '--name', 'Ann'))!;
  // The link is pasted into the open tab, which changes only the fragment.
  await Promise.all([user.page.waitForEvent('load'), user.page.goto(link)]);
  await user.hasStatus('Synced');
  await eventually(async () => expect(await hearsay('ls', '--keys')).toContain(prefix));
  await hearsay('token', 'revoke', 'Ann');
  await user.hasStatus('No access.*');
});

test.skipIf(!hasCaddy)('team: the operator invites the first user, who invites the others', async () => {
  const { app, site, env, hearsay } = await release('team');
  await hearsay('spaces', 'enable', '--copies', '3');
  const linkFor = async (user: string): Promise<string> => (await npmRun(app, ['invite', site, user], env)).trim();
  const signIn = async (user: TeamUser, link: string, name: string): Promise<void> => {
    await user.page.goto(link);
    await user.enter('Your name', name);
  };
  const sessionOf = (user: TeamUser): Promise<{ user: string; token: string }> =>
    user.page.evaluate(() => JSON.parse(localStorage.getItem('link-session')!));
  const [ann, bob] = await Promise.all([TeamUser.at(site), TeamUser.at(site)]);
  await expect(npmRun(app, ['invite', 'ann'], env)).rejects.toThrow('Pass the address of the site');

  // The sign-in of development is neither in the page nor on the member.
  await ann.page.goto(site);
  await ann.page.getByText('To sign in, open an invitation').waitFor();
  expect(await ann.page.getByLabel('Your name').count()).toBe(0);
  expect(await ann.page.evaluate(async () => (await fetch('/dev/token?user=ann', { method: 'POST' })).ok)).toBe(false);

  await signIn(ann, await linkFor('ann'), 'Ann');
  await ann.enter('New team', 'Kitchen');
  await ann.enter('New task', 'Order tea');
  await ann.go('People');
  await ann.click('Create invitation');
  const invitation = await ann.page.getByLabel('Invitation link').inputValue();

  // An invitation's token can only sign up. A token that is not from a link, such as a provider's, gets no other.
  const [team, , guestToken] = invitation.split('/').slice(-3) as [string, string, string];
  const guest = new Client(env.HEARSAY_URL, { token: guestToken });
  const other = new Client(env.HEARSAY_URL, { token: (await hearsay('token', 'issue', 'cy')).trim() });
  const refused = [
    guest.call('createTeam', { teamName: 'Mine', name: 'Guest' }),
    guest.space(`team:${team}`).register('name').get(),
    ...[guest, other].flatMap((client) => ['renew', 'deviceToken', 'guestToken'].map((name) => client.call(name))),
  ];
  expect(await Promise.all(refused.map((each) => each.catch(codeOf)))).toEqual(refused.map(() => 'NotPermitted'));

  await signIn(bob, invitation.slice(0, -5), 'Bob');
  await bob.sees(bob.page.getByRole('alert'), 'This link has expired or is incomplete.');
  await signIn(bob, invitation, 'Bob');
  await bob.page.getByLabel('Done: Order tea').check();
  await ann.page.getByLabel('Role: Bob').waitFor();
  await bob.hasStatus('Saved');

  // A token is renewed after a day.
  const first = await sessionOf(bob);
  await bob.page.evaluate((session) => {
    localStorage.setItem('link-session', JSON.stringify({ ...session, issuedMs: Date.now() - 2 * 86_400_000 }));
  }, first);
  await bob.page.reload();
  await eventually(async () => expect((await sessionOf(bob)).token).not.toBe(first.token));

  // A link for another user does not replace the one who is signed in.
  await bob.go('Add a device');
  await bob.click('Create link');
  const deviceLink = await bob.page.getByLabel('Sign-in link').inputValue();
  await Promise.all([ann.page.waitForEvent('load'), ann.page.goto(deviceLink)]);
  await ann.click('Sign in as Bob');
  await ann.sees(ann.page.getByRole('alert'), 'Ann must sign out here first.');
  await ann.page.goto(site);
  await ann.hasStatus('Saved');
  await Promise.all([ann.page.waitForEvent('load'), ann.click('Sign out')]);

  // The invitation is used up, and the device link works.
  await signIn(ann, invitation, 'Cy');
  await ann.sees(ann.page.getByRole('alert'), 'expired or was used');
  await ann.page.goto('about:blank');
  await ann.page.goto(deviceLink);
  await ann.click('Sign in as Bob');
  await ann.go('Kitchen');
  await eventually(async () => expect(await ann.tasks()).toMatchObject([{ title: 'Order tea', done: true }]));

  // A user who was signed out everywhere returns with a new link, and has kept their unsent work.
  await bob.go('Kitchen');
  await bob.page.getByLabel('New task').waitFor();
  await hearsay('token', 'revoke-user', first.user);
  await bob.page.getByRole('button', { name: 'Sign in again' }).waitFor();
  await bob.enter('New task', 'Buy cups');
  await bob.hasStatus('Offline, changes on this device');
  const newLink = await linkFor(first.user);
  await Promise.all([bob.page.waitForEvent('load'), bob.page.goto(newLink)]);
  await bob.enter('Your name', 'Bob');
  await bob.hasStatus('Saved');
  expect(await hearsay('ls', '--space', `team:${team}`)).toContain('Buy cups');
  expect([...ann.errors, ...bob.errors]).toEqual([]);
});
