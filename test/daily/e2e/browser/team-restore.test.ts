/** The team template in Chromium, after three members were lost and restored: pages return the roles, and cannot forge one. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection, set } from '../../../../src/app/collections/index.ts';
import { installApp, npmRun } from '../../../support/templates/apps.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { deploy, hasCaddy } from '../../../support/servers/deployment.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';
import { TeamUser } from '../../../support/templates/team-user.ts';

afterEachTidy();

const people = defineCollection('members', { proofs: set<string>() });

const idOf = ({ page }: TeamUser): Promise<string> =>
  page.evaluate(() => JSON.parse(localStorage.getItem('link-session')!).user);

/** Calls a server function as a modified page would, and returns the HTTP status. */
const callFrom = ({ page }: TeamUser, name: string, input: object): Promise<number> =>
  page.evaluate(async (body) => {
    const { token } = JSON.parse(localStorage.getItem('link-session')!);
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    return (await fetch('/v1/call', { method: 'POST', headers, body })).status;
  }, JSON.stringify({ name, input }));

function withRole(proof: string, role: string): string {
  const [content, signature] = proof.split('.');
  const grant = { ...JSON.parse(Buffer.from(content!, 'base64url').toString()), role, atMs: Date.now() };
  return `${Buffer.from(JSON.stringify(grant)).toString('base64url')}.${signature}`;
}

test.skipIf(!hasCaddy)('pages return a team, a role and a removal, but no forged or older role', async () => {
  const app = join(temporaryDir(), 'app');
  expect(await run(['new', app, '--template', 'team'])).toMatchObject({ code: 0 });
  installApp(app);
  await npmRun(app, ['build']);
  const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
  const { url: site, key, members, start } = await deploy('caddy', 'cluster');
  await start({ web: join(app, 'dist/web'), backend: join(app, 'dist/server/backend.js'), program });
  const env = { HEARSAY_URL: members[0]!.url, HEARSAY_KEY: key };
  const operator = new Client(members[0]!.url);
  const [ann, bob, cy] = await Promise.all([TeamUser.at(site), TeamUser.at(site), TeamUser.at(site)]);

  await ann.page.goto((await npmRun(app, ['invite', site, 'ann'], env)).trim());
  await ann.enter('Your name', 'Ann');
  const createTeam = async (name: string): Promise<string> => {
    await ann.enter('New team', name);
    await ann.sees(ann.page.getByRole('heading'), name);
    return ann.page.url().split('/').at(-1)!;
  };
  const home = await createTeam('Home');
  await ann.go('People');
  for (const [user, name] of [
    [bob, 'Bob'],
    [cy, 'Cy'],
  ] as const) {
    await ann.click('Create invitation');
    await user.page.goto(await ann.page.getByLabel('Invitation link').inputValue());
    await user.enter('Your name', name);
    await user.sees(user.page.getByRole('heading'), 'Home');
  }
  const [bobId, cyId] = [await idOf(bob), await idOf(cy)];
  const rowOf = (user: string) => operator.space(`team:${home}`).map(`members/${user}`);
  const proofOf = async (user: string): Promise<string> =>
    (await collection(operator.space(`team:${home}`), people).get(user))!.proofs[0]!;
  const hasRole = (user: string, role: string | null): Promise<void> =>
    eventually(async () => expect(await rowOf(user).get('role')).toBe(role));
  const backup = join(temporaryDir(), 'cluster.backup');
  expect(await run(['backup', '--cluster', backup], { env })).toMatchObject({ code: 0 });

  // After the backup, Bob is an admin for a while, Cy is removed, and Ann starts another team.
  await ann.page.getByLabel('Role: Bob').selectOption('admin');
  await hasRole(bobId, 'admin');
  const asAdmin = await proofOf(bobId);
  await bob.enter('New task', 'Fix the gate');
  await bob.hasStatus('Saved');
  await ann.page.getByLabel('Role: Bob').selectOption('viewer');
  await hasRole(bobId, 'viewer');
  await ann.click('Remove Cy');
  await ann.page.getByLabel('Role: Cy').waitFor({ state: 'detached' });
  await cy.page.getByText('You are not in this team.').waitFor();
  const garden = await createTeam('Garden');
  await ann.enter('New task', 'Sow');
  await ann.hasStatus('Saved');
  expect(await callFrom(bob, 'returnRoles', { team: home, proofs: [asAdmin] })).toBe(403);

  for (const user of [ann, bob, cy]) user.line.cut();
  for (const member of members) await member.stop('SIGKILL');
  for (const { dir } of members) rmSync(dir, { recursive: true });
  const restore = ['restore', '--lost-cluster', backup, '--dir', members[0]!.dir, '--recovery-window', '7d', '--yes'];
  expect((await run(restore, { env })).err).toContain('removed users, lowered roles');
  for (const member of members) await member.start();
  for (const member of members) await member.inSync(2);
  await members[0]!.run('placement', '--wait');

  // Bob comes first. His page returns Cy's removal, which he has seen. Nothing that he sends raises his own role.
  bob.line.mend();
  const cheat = async (): Promise<void> => {
    const proofs = [
      withRole(asAdmin, 'admin'),
      withRole(asAdmin, 'owner'),
      withRole(await proofOf(cyId), 'admin'),
      asAdmin,
    ];
    expect(await callFrom(bob, 'returnRoles', { team: home, proofs })).toBe(200);
    expect(await callFrom(bob, 'returnRoles', { team: garden, proofs })).toBe(200);
  };
  await hasRole(cyId, null);
  await cheat();
  expect([await rowOf(bobId).get('role'), await rowOf(cyId).get('role')]).toEqual(['editor', null]);

  // Ann's page returns her new team and Bob's last role. His older one changes nothing, from whichever page it comes.
  ann.line.mend();
  await hasRole(bobId, 'viewer');
  await cheat();
  expect(await callFrom(ann, 'returnRoles', { team: home, proofs: [asAdmin] })).toBe(200);
  expect(await rowOf(bobId).get('role')).toBe('viewer');
  const titlesIn = async (team: string): Promise<string> =>
    (await run(['ls', 'tasks/', '--space', `team:${team}`], { env })).out;
  await eventually(async () => expect(await titlesIn(garden)).toContain('Sow'));
  await eventually(async () => expect(await titlesIn(home)).toContain('Fix the gate'));
  expect((await run(['ls', '--keys', 'members/', '--space', `team:${garden}`], { env })).out).toBe('members/ann\n');
  for (const user of [ann, bob]) await user.hasStatus('Saved');
  await ann.sees(ann.page.getByRole('heading'), 'Garden');
  expect(await members[2]!.run('recovery', 'status')).not.toContain('turned away');

  cy.line.mend();
  await cy.page.reload();
  await cy.page.getByText('Create a team, or open an invitation.').waitFor();
  await cy.page.getByText('You are not in this team.').waitFor();
  expect([ann, bob, cy].flatMap(({ errors }) => errors)).toEqual([]);
});
