/** The team template in Chromium, where offline work meets that of others: the same tag, a purged project, an emptied trash. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { installApp, npmRun } from '../../../support/templates/apps.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { deploy, hasCaddy } from '../../../support/servers/deployment.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';
import { TeamUser } from '../../../support/templates/team-user.ts';

afterEachTidy();

const lists = (user: TeamUser, titles: readonly string[]): Promise<void> =>
  eventually(async () => expect((await user.tasks()).map(({ title }) => title).sort()).toEqual(titles.toSorted()));

async function inTask(user: TeamUser, title: string, action: () => Promise<unknown>): Promise<void> {
  await user.click(`Open: ${title}`);
  await action();
  await user.click(`Open: ${title}`);
}

const move = (user: TeamUser, title: string, label: string): Promise<void> =>
  inTask(user, title, () => user.page.getByLabel('Move to project').selectOption({ label }));

async function goOffline(user: TeamUser): Promise<void> {
  await user.hasStatus('Saved');
  user.line.cut();
  await user.hasStatus('Offline');
}

async function purgeProject(user: TeamUser, name: string): Promise<void> {
  await user.go('Projects');
  await user.click(`Delete ${name}`);
  await user.go('Recently deleted');
  await user.click(`Delete for good: ${name}`);
  await user.page.getByText('No deleted tasks.').waitFor();
  await user.hasStatus('Saved');
  await user.go('Tasks');
}

test.skipIf(!hasCaddy)('users keep their offline work, and empty the trash', async () => {
  const app = join(temporaryDir(), 'app');
  expect(await run(['new', app, '--template', 'team'])).toMatchObject({ code: 0 });
  installApp(app);
  await npmRun(app, ['build']);
  const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
  const { url: site, members, start } = await deploy('caddy', 'single');
  await start({ web: join(app, 'dist/web'), backend: join(app, 'dist/server/backend.js'), program });
  const env = { HEARSAY_URL: members[0]!.url };
  const [ann, bob, cy] = await Promise.all([TeamUser.at(site), TeamUser.at(site), TeamUser.at(site)]);
  await ann.page.goto((await npmRun(app, ['invite', site, 'ann'], env)).trim());
  await ann.enter('Your name', 'Ann');
  // The editor does not delay the first screen, and loads before anybody opens the note.
  const hasEditor = (): Promise<boolean> =>
    ann.page.evaluate(() =>
      performance.getEntriesByType('resource').some(({ name }) => name.includes('/assets/Note-')),
    );
  await ann.hasStatus('Saved');
  expect(await hasEditor()).toBe(false);
  await ann.enter('New team', 'Home');
  await eventually(async () => expect(await hasEditor()).toBe(true));
  const invite = async (): Promise<string> => {
    await ann.go('People');
    await ann.click('Create invitation');
    const created = await ann.page.getByLabel('Invitation link').inputValue();
    await ann.go('Tasks');
    return created;
  };
  const link = await invite();
  const keys = async (): Promise<string> =>
    (await run(['ls', '--keys', '--space', `team:${link.split('/').at(-3)}`], { env })).out;
  await bob.page.goto(link);
  await bob.enter('Your name', 'Bob');
  await cy.page.goto(await invite());
  await cy.enter('Your name', 'Cy');
  await ann.go('Projects');
  for (const name of ['Attic', 'Garden', 'House', 'Shed']) await ann.enter('New project', name);
  await ann.go('Tasks');
  await ann.enter('New task', 'Fix the gate');
  await bob.enter('New task', 'Renew the permit');
  const both = ['Fix the gate', 'Renew the permit'];
  for (const user of [ann, bob]) await lists(user, both);

  // Both create the tag "Bug" offline, on the same task and on their own. They end with one tag, on all three.
  for (const [user, title, tag] of [
    [ann, 'Oil the lock', 'Bug'],
    [bob, 'Paint', ' bug '],
  ] as const) {
    await goOffline(user);
    await user.enter('New task', title);
    for (const each of [title, 'Fix the gate']) await inTask(user, each, () => user.enter('New tag', tag));
  }
  for (const user of [ann, bob]) user.line.mend();
  for (const user of [ann, bob]) {
    await lists(user, [...both, 'Oil the lock', 'Paint']);
    await user.hasStatus('Saved');
    expect(await user.page.locator('.task .tag').allTextContents()).toEqual(['bug', 'bug', 'bug']);
    await user.page.getByRole('button', { name: 'Filter by bug' }).first().click();
    await lists(user, ['Fix the gate', 'Oil the lock', 'Paint']);
    await user.click('Stop filtering by bug');
  }

  // A move into a project that is purged meanwhile is named, and offered again.
  await goOffline(bob);
  await move(bob, 'Renew the permit', 'Garden');
  await purgeProject(ann, 'Garden');
  bob.line.mend();
  const notSaved = bob.page.getByRole('region', { name: 'Not saved' });
  await bob.sees(notSaved, 'Your move of “Renew the permit” was not saved, because “Garden” was deleted.');
  await notSaved.getByLabel('Another project').selectOption({ label: 'House' });
  await bob.click('Save there');
  await notSaved.waitFor({ state: 'detached' });
  await ann.page.getByLabel('Show project').selectOption({ label: 'House' });
  await lists(ann, ['Renew the permit']);

  // A new task can do without its purged project.
  await goOffline(bob);
  await bob.page.getByLabel('Show project').selectOption({ label: 'Shed' });
  await bob.enter('New task', 'Sweep');
  await purgeProject(ann, 'Shed');
  bob.line.mend();
  await bob.sees(notSaved, 'Your new task “Sweep” was not saved, because “Shed” was deleted.');
  await bob.click('Save there');
  await lists(ann, [...both, 'Oil the lock', 'Paint', 'Sweep']);

  // A task that was moved out of a purged project stays whole.
  await ann.page.getByLabel('Show project').selectOption({ label: 'Attic' });
  await ann.enter('New task', 'Insulate');
  await inTask(ann, 'Insulate', () => ann.enter('New comment', 'Use wool'));
  await ann.attach('Insulate', 'plan.txt', 'Ten rolls');
  await ann.hasStatus('Saved');
  expect(await bob.download('Insulate', 'plan.txt')).toBe('Ten rolls');
  await lists(cy, [...both, 'Oil the lock', 'Paint', 'Sweep', 'Insulate']);
  await goOffline(bob);
  await inTask(bob, 'Insulate', () => bob.enter('New comment', 'Or cork'));
  await move(bob, 'Insulate', 'House');
  await purgeProject(ann, 'Attic');
  bob.line.mend();
  // The comment arrives before the move that saves its task.
  await bob.sees(notSaved, 'Your new comment “Or cork” was not saved, because “Insulate” was missing at the time.');
  await bob.click('Try again');
  await bob.hasStatus('Saved');
  expect(await ann.download('Insulate', 'plan.txt')).toBe('Ten rolls');
  await inTask(ann, 'Insulate', () =>
    ann.sees(ann.page.getByRole('region', { name: 'Comments' }), /Use wool.*Or cork/),
  );
  await notSaved.waitFor({ state: 'detached' });
  const ofCy = cy.page.getByRole('region', { name: 'Not saved' });
  await ann.page.getByLabel('Show project').selectOption({ label: 'House' });
  await lists(ann, ['Renew the permit', 'Insulate']);

  // A user who was removed and invited again can repeat her work.
  await goOffline(cy);
  await cy.enter('New task', 'Rake');
  await inTask(cy, 'Rake', () => cy.enter('New comment', 'Soon'));
  await inTask(cy, 'Insulate', () => cy.click('Delete plan.txt'));
  await cy.hasStatus('Offline, changes on this device');
  await ann.go('People');
  await ann.click('Remove Cy');
  await ann.page.getByLabel('Role: Cy').waitFor({ state: 'detached' });
  cy.line.mend();
  await cy.sees(ofCy, 'no longer in the team');
  await cy.page.goto(await invite());
  await cy.click('Join team');
  await cy.sees(ofCy, /“Rake” was not saved\.Try again.*“Soon” \(task: “Rake”\).*delete of the file “plan.txt”/);
  await cy.click('Try again');
  await cy.sees(ofCy, /sent\.Your new comment “Soon” \(task: “Rake”\) was not saved\.Try again/);
  await cy.click('Try again');
  await inTask(ann, 'Rake', () => ann.sees(ann.page.getByRole('region', { name: 'Comments' }), 'Soon'));

  // An editor empties their part of the trash, and an admin all of it.
  for (const title of ['Paint', 'Sweep', 'Fix the gate', 'Oil the lock', 'Rake']) {
    await ann.click(`Open: ${title}`);
    await ann.enter('New comment', 'Later');
    await ann.click('Delete task');
  }
  await ann.go('Projects');
  await ann.click('Delete House');
  const inTrash = (user: TeamUser, count: number): Promise<void> =>
    eventually(async () => expect(await user.page.locator('.trash li').count()).toBe(count));
  for (const user of [ann, bob]) await user.go('Recently deleted');
  await inTrash(bob, 6);
  // If one item was restored meanwhile, the list says which.
  await goOffline(ann);
  await ann.click('Empty the trash');
  await bob.click('Restore: Sweep');
  await cy.page.getByRole('button', { name: 'Open: Sweep' }).waitFor();
  ann.line.mend();
  await ann.sees(
    ann.page.getByRole('region', { name: 'Not saved' }),
    /These 5 changes were refused together.*delete of “Sweep” was not saved, because it was restored/,
  );
  await ann.click('Dismiss');
  await bob.go('Tasks');
  await bob.click('Open: Sweep');
  await bob.click('Delete task');
  await bob.go('Recently deleted');
  await inTrash(bob, 5);
  await bob.click('Empty my part of the trash');
  await inTrash(ann, 3);
  await ann.click('Empty the trash');
  for (const user of [ann, bob]) {
    await user.page.getByText('No deleted tasks.').waitFor();
    await user.hasStatus('Saved');
  }
  await eventually(async () =>
    expect([...new Set((await keys()).match(/^\w+/gm))]).toEqual(['invitations', 'members', 'name']),
  );
  expect([...ann.errors, ...bob.errors, ...cy.errors]).toEqual([]);
});
