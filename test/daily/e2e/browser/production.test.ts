/**
 * The team app as docs/apps/DEPLOY.md deploys it: its production build on three members behind Caddy with TLS, a real
 * OpenID provider, the notification job, and the mirror in a real Postgres. It finds what breaks where features meet.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { assert, expect, onTestFailed, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { appEnvironment, installApp, VITE } from '../../../support/templates/apps.ts';
import { run, Running } from '../../../support/processes/cli-process.ts';
import { type DeployedMember, deploy, hasCaddy } from '../../../support/servers/deployment.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProvider } from '../../../support/servers/oidc-provider.ts';
import { repository } from '../../../support/templates/package.ts';
import { hasPostgres, startPostgres } from '../../../support/servers/postgres.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';
import { type ShownTask, TeamUser } from '../../../support/templates/team-user.ts';

afterEachTidy();

/** Short, so that tokens are renewed during the faults. */
const TOKEN_TTL_S = 30;

const byTitle = <Row extends { title: string }>(rows: readonly Row[]): Row[] =>
  rows.toSorted((a, b) => a.title.localeCompare(b.title));

/** Creates the app, installs `pg` in it, and builds it. */
async function release(variables: Record<string, string>): Promise<string> {
  const app = join(temporaryDir(), 'app');
  expect(await run(['new', app, '--template', 'team'])).toMatchObject({ code: 0 });
  installApp(app);
  symlinkSync(join(repository, 'node_modules', 'pg'), join(app, 'node_modules', 'pg'), 'junction');
  const options = { cwd: app, env: { ...appEnvironment, ...variables } };
  await Promise.all(
    [[], ['--ssr']].map((more) => promisify(execFile)(process.execPath, [VITE, 'build', ...more], options)),
  );
  return app;
}

/** The receiver of `NOTIFY_URL`. Like a mail service, it keeps one request for each idempotency key. */
async function startMailbox() {
  const mails = new Map<unknown, { user: string; title: string }>();
  const server = createServer((request, response) => {
    json(request).then(
      (body) => {
        mails.set(request.headers['idempotency-key'], body as never);
        response.end();
      },
      () => response.destroy(),
    );
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  later(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, mails };
}

/** Runs the command of the mirror's unit beside a member, with a token as in docs/apps/DEPLOY.md. */
async function startMirror(app: string, program: string, member: DeployedMember, to: string): Promise<Running> {
  const unit = readFileSync(join(repository, 'ops/app/hearsay-mirror.service'), 'utf8');
  const args = /^ExecStart=\/usr\/bin\/env hearsay (.*)$/m.exec(unit)![1]!.split(' ');
  const token = (await member.run('token', 'create', 'mirror', '--mode', 'admin')).trim();
  const env = { HEARSAY_URL: member.url, HEARSAY_MIRROR_TO: to, HEARSAY_TOKEN: token };
  const mirror = new Running(args, { program, cwd: app, env });
  mirror.child.stderr?.on('data', (text: string) => (member.log += text));
  later(() => mirror.stop('SIGKILL'));
  return mirror;
}

test.skipIf(!hasCaddy || !hasPostgres)(
  'two users work through a crash, a rolling restart and a removal, and every copy of their work agrees',
  async () => {
    const [site, provider, postgres, mailbox] = await Promise.all([
      deploy('caddy', 'cluster'),
      startProvider({ ttlS: TOKEN_TTL_S }),
      startPostgres(),
      startMailbox(),
    ]);
    later(() => Promise.all([provider.close(), postgres.stop()]));
    const { members } = site;
    onTestFailed(() => console.log(members.map(({ url, log }) => `${url}\n${log}`).join('\n')));
    const signIn = { HEARSAY_OIDC_ISSUER: provider.issuer, HEARSAY_OIDC_AUDIENCE: provider.audience };
    const app = await release({ ...signIn, OIDC_CLIENT_ID: provider.clientId });
    const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
    const [web, backend] = [join(app, 'dist/web'), join(app, 'dist/server/backend.js')];
    await site.start({ web, backend, program, env: { ...signIn, NOTIFY_URL: mailbox.url } });
    const mirrors = await Promise.all(members.map((member) => startMirror(app, program, member, postgres.url)));
    const [ann, bob] = await Promise.all([TeamUser.at(site.url), TeamUser.at(site.url)]);

    const expected: ShownTask[] = [];
    const add = (user: TeamUser, title: string, assignee: string): Promise<void> => {
      expected.push({ title, done: false, assignee });
      return user.addTask(title, assignee);
    };
    const settle = async (...users: TeamUser[]): Promise<void> => {
      for (const user of users) {
        await eventually(async () => expect(byTitle(await user.tasks())).toEqual(byTitle(expected)));
        await user.hasStatus('Saved');
      }
    };
    const sent = (): string[] => Array.from(mailbox.mails.values(), ({ user, title }) => `${user}: ${title}`).sort();
    const allSent = (): Promise<void> =>
      eventually(() => expect(sent()).toEqual(expected.map(({ assignee, title }) => `${assignee}: ${title}`).sort()));

    // Ann founds a team, and Bob joins it.
    await ann.signIn(site.url, 'ann');
    await ann.enter('New team', 'Kitchen');
    await ann.go('People');
    await ann.click('Create invitation');
    const link = await ann.page.getByLabel('Invitation link').inputValue();
    const space = `team:${link.split('/').at(-2)}`;
    await bob.signIn(link, 'bob');
    await bob.click('Join team');
    await ann.note('Agenda.');
    await add(ann, 'Order tea', 'bob');
    await ann.attach('Order tea', 'tea.txt', 'Assam '.repeat(50_000));
    expect(await bob.download('Order tea', 'tea.txt')).toBe('Assam '.repeat(50_000));
    await settle(ann, bob);
    await allSent();

    // Bob loses his network, reloads the app, and works on.
    await bob.page.evaluate(async () => void (await navigator.serviceWorker.ready));
    bob.line.cut();
    await bob.page.reload();
    await bob.page.getByLabel('Done: Order tea').check();
    expected[0] = { title: 'Order tea', done: true, assignee: 'bob' };
    await add(bob, "Buy cups'); --", 'ann');
    await bob.attach("Buy cups'); --", 'cups.txt', 'Twelve');
    await bob.note('Offline.');
    await bob.hasStatus('Offline, changes on this device');

    // The member that runs the job is killed. Ann works on, and Bob returns while it is down.
    const killed = await eventually(async () => {
      const job = (await new Client(members[0]!.url).feeds.list()).find(({ name }) => name === 'notify');
      const member = members.find(({ node }) => node === job?.node);
      assert(member);
      return member;
    });
    await killed.stop('SIGKILL');
    await add(ann, 'Clean the oven', 'bob');
    await ann.note('Crashed.');
    await ann.hasStatus('Saved');
    bob.line.mend();
    await settle(ann, bob);
    expect(await ann.download("Buy cups'); --", 'cups.txt')).toBe('Twelve');
    await allSent();
    await killed.start();

    // The members restart one by one, and both users work during each restart.
    for (const [i, member] of members.entries()) {
      await Promise.all(members.map((each) => each.inSync(2)));
      await member.votersNamed();
      const restart = async (): Promise<void> => {
        expect(await member.stop('SIGTERM')).toBe(0);
        await member.start();
      };
      await Promise.all([restart(), add(ann, `For Bob ${i}`, 'bob'), add(bob, `For Ann ${i}`, 'ann')]);
    }
    await settle(ann, bob);
    await allSent();

    // Ann removes Bob while he is offline. He gets his last work back, and loses the team at every member.
    bob.line.cut();
    await bob.addTask('Too late', 'ann');
    await ann.go('People');
    await ann.click('Remove Bob');
    await ann.page.getByLabel('Role: Bob').waitFor({ state: 'detached' });
    await ann.go('Tasks');
    await add(ann, 'Change the locks', 'ann');
    bob.line.mend();
    await bob.page.getByText('You are not in this team.').waitFor();
    await bob.sees(bob.page.getByRole('region', { name: 'Not saved' }), /no longer in the team.*Too late/);
    await bob.click('Dismiss');
    await bob.hasStatus('Saved');
    await bob.sees(bob.page.getByRole('navigation', { name: 'My teams' }), 'Create a team');
    expect(await bob.tasks()).toEqual([]);
    for (const { url } of members) {
      const name = async (user: string) =>
        new Client(url, { token: await provider.token(user) }).space(space).register('name').get();
      expect(await name('ann')).toBe('Kitchen');
      await expect(name('bob')).rejects.toMatchObject({ code: 'NotPermitted' });
    }

    // The page, each member, the notifications, Postgres and a backup agree.
    await settle(ann);
    await ann.go('Note');
    for (const text of ['Agenda.', 'Offline.', 'Crashed.']) await ann.sees(ann.page.getByLabel('Team note'), text);
    for (const { url } of members) {
      await eventually(async () => {
        const rows: ShownTask[] = [];
        for await (const { type, value } of new Client(url).space(space).keys('tasks/', { hasValues: true }))
          if (type === 'map') rows.push(value as never);
        expect(byTitle(rows)).toMatchObject(byTitle(expected));
      });
    }
    await allSent();
    for (const user of [ann, bob]) await user.go(/^Inbox/);
    const titles = expected.filter(({ assignee }) => assignee === 'ann').map(({ title }) => title);
    await eventually(async () => expect((await ann.notifications()).sort()).toEqual(titles.sort()));
    await bob.page.getByText('Tasks that are assigned to you appear here.').waitFor();
    await eventually(async () => {
      const select = <Row>(what: string) => postgres.query<Row>(`SELECT ${what} WHERE space = $1`, [space]);
      expect(byTitle(await select<ShownTask>('title, done, assignee FROM hearsay.tasks'))).toEqual(byTitle(expected));
      // A removed user keeps a row without a role.
      const roles = await select<{ user: string; role: string | null }>('"user", role FROM hearsay.members');
      expect(Object.fromEntries(roles.map(({ user, role }) => [user, role]))).toEqual({ ann: 'owner', bob: null });
      expect(await postgres.query('SELECT * FROM hearsay.mirror_problems')).toEqual([]);
    });
    const [file, restored] = [join(app, 'cluster.backup'), join(app, 'restored')];
    await killed.run('backup', '--cluster', file);
    expect(await run(['restore', file, '--dir', restored])).toMatchObject({ code: 0 });
    const exported = (await run(['export', '--dir', restored, '--space', space])).out;
    for (const { title } of expected) expect(exported).toContain(title);
    expect(exported).toContain('"file-chunk"');

    expect(mirrors.map(({ child }) => child.exitCode)).toEqual([null, null, null]);
    expect([...ann.errors, ...bob.errors]).toEqual([]);
    expect(new Set([...ann.dialled, ...bob.dialled])).toEqual(new Set([site.url.replace('https:', 'wss:')]));
    expect(members.flatMap(({ log }) => log.match(/.*"level":"error".*/g) ?? [])).toEqual([]);
  },
  600_000,
);
