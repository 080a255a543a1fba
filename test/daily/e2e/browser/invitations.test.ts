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

/** Lets the server run the page's next call, and drops the reply. Resolves when the page has said so. */
async function loseReply(user: TeamUser, action: () => Promise<void>): Promise<void> {
  await user.page.evaluate(() => {
    const send = fetch;
    globalThis.fetch = async (...request) => {
      const response = await send(...request);
      if (!/sign(In|Up)|createTeam/.test(request[1]?.body as string)) return response;
      globalThis.fetch = send;
      throw new TypeError('Failed to fetch');
    };
  });
  await action();
  await user.sees(user.page.getByRole('alert'), /try again/i);
}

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

  // The token of a link can only sign in or up. A token that is not from a link, such as a provider's, gets no other.
  const [team, , guestToken] = invitation.split('/').slice(-3) as [string, string, string];
  const guest = new Client(env.HEARSAY_URL, { token: guestToken });
  const other = new Client(env.HEARSAY_URL, { token: (await hearsay('token', 'issue', 'cy')).trim() });
  const link = new Client(env.HEARSAY_URL, { token: (await linkFor('ann')).split('/').at(-1)! });
  const refused = [
    guest.call('createTeam', { teamName: 'Mine', name: 'Guest' }),
    ...[guest, link].map((client) => client.space(`team:${team}`).register('name').get()),
    ...[guest, link, other].flatMap((client) =>
      ['renew', 'deviceToken', 'guestToken'].map((name) => client.call(name)),
    ),
  ];
  expect(await Promise.all(refused.map((each) => each.catch(codeOf)))).toEqual(refused.map(() => 'NotPermitted'));

  await signIn(bob, invitation.slice(0, -5), 'Bob');
  await bob.sees(bob.page.getByRole('alert'), 'This link has expired or is incomplete.');
  // The link leaves the address at once. A lost reply does not use it up, and a reload does not forget it.
  await bob.page.goto(invitation);
  await loseReply(bob, () => bob.enter('Your name', 'Bob'));
  expect(bob.page.url()).toBe(`${site}/`);
  await bob.page.reload();
  await bob.enter('Your name', 'Bob');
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
  await ann.sees(ann.page.getByRole('alert'), 'Sign out here first.');
  await ann.click('Cancel');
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

  // The next user of a browser finds no link in its history, and a used link does not work anywhere.
  const cy = await TeamUser.at(site);
  const ofCy = await linkFor('cy');
  await cy.page.goto(ofCy);
  await loseReply(cy, () => cy.enter('Your name', 'Cy'));
  await signIn(cy, ofCy, 'Cy');
  await cy.hasStatus('Saved');
  await loseReply(cy, () => cy.enter('New team', 'Garden'));
  await cy.click('Create team');
  await cy.sees(cy.page.getByRole('heading'), 'Garden');
  await cy.hasStatus('Saved');
  expect(await cy.page.getByRole('link', { name: 'Garden' }).count()).toBe(1);
  await Promise.all([cy.page.waitForEvent('load'), cy.click('Sign out')]);
  const { entries } = await (await cy.page.context().newCDPSession(cy.page)).send('Page.getNavigationHistory');
  expect(entries.filter(({ url }) => url.includes('sign-in'))).toEqual([]);
  expect(await cy.page.evaluate(() => [localStorage.length, sessionStorage.length])).toEqual([0, 0]);
  await signIn(cy, ofCy, 'Mallory');
  await cy.sees(cy.page.getByRole('alert'), 'expired or was used');
  await cy.page.goto(deviceLink);
  await cy.click('Sign in as Bob');
  await cy.sees(cy.page.getByRole('alert'), 'expired or was used');

  // Both devices of a revoked user stop showing the team, also after a reload offline. The one without unsent work erases it.
  await bob.go('Kitchen');
  await bob.hasStatus('Saved');
  await bob.page.evaluate(async () => void (await navigator.serviceWorker.ready));
  bob.line.cut();
  await bob.enter('New task', 'Buy cups');
  await bob.hasStatus('Offline, changes on this device');
  const hasTeam = ({ page }: TeamUser): Promise<boolean> =>
    page.evaluate(async () => (await indexedDB.databases()).some(({ name }) => name?.includes('"team:')));
  expect(await hasTeam(ann)).toBe(true);
  await hearsay('token', 'revoke-user', first.user);
  bob.line.mend();
  for (const user of [ann, bob]) await user.sees(user.page.getByRole('heading'), 'Sign in again');
  await eventually(async () => expect(await hasTeam(ann)).toBe(false));
  bob.line.cut();
  await bob.page.reload();
  await bob.sees(bob.page.getByRole('alert'), 'only on this device');
  expect(await bob.page.locator('body').textContent()).not.toMatch(/Kitchen|Order tea/);

  // With a new link, the user has their teams again, and the unsent work is uploaded.
  bob.line.mend();
  for (const user of [bob, ann]) {
    const newLink = await linkFor(first.user);
    await Promise.all([user.page.waitForEvent('load'), user.page.goto(newLink)]);
    await user.enter('Your name', 'Bob');
    await user.go('Kitchen');
    await user.page.getByLabel('Done: Buy cups').waitFor();
    await user.hasStatus('Saved');
  }
  expect([...ann.errors, ...bob.errors, ...cy.errors]).toEqual([]);
});
