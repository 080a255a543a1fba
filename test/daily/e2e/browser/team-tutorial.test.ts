/**
 * docs/apps/TUTORIAL.md works as written. Its commands and edits are taken from the page and run in order, and Chromium
 * does what the text between them asks of the reader.
 *
 * The reader's machine and the server are both a temporary directory. The test stands in for four things: `ssh` runs its
 * command here, `npm ci` and `npm install` link our own packages, `systemctl` starts the member from the installed
 * settings, and Caddy has a self-signed certificate.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { assert, expect, test } from 'vitest';
import { appEnvironment, installApp, manifestOf, VITE } from '../../../support/templates/apps.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { deploy, type Deployment, hasCaddy } from '../../../support/servers/deployment.ts';
import { eventually } from '../../../support/eventually.ts';
import { repository } from '../../../support/templates/package.ts';
import { freePort } from '../../../support/network/ports.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';
import { TeamUser } from '../../../support/templates/team-user.ts';

afterEachTidy();

const read = (...path: string[]): string => readFileSync(join(...path), 'utf8');

const TUTORIAL = read(repository, 'docs/apps/TUTORIAL.md');
const PROSE = TUTORIAL.replace(/^```.*?^```/gms, '');
const PROGRAM = join(repository, 'dist/bin/hearsay.js');
const STAND_INS = `ssh() { shift; sh -c "$*"; }; npx() { [ "$1" = hearsay ] && shift && node '${PROGRAM}' "$@"; }`;

/** Returns a text of the app, after checking that the page quotes it. */
function quoted(text: string): string {
  expect(PROSE).toContain(text);
  return text;
}

/** A reader who follows the page's code blocks, with a shell on their machine and one on the server. */
class Reader {
  readonly root = temporaryDir();
  readonly app = join(this.root, 'teamwork');
  readonly blocks = Array.from(TUTORIAL.matchAll(/^```(\w*)\n(.*?)^```/gms), ([, kind, text = '']) => ({ kind, text }));
  readonly #site: Deployment;
  readonly #devPort: number;
  readonly #cwd = { machine: join(this.root, 'clone'), server: this.root };
  stopDev = async (): Promise<unknown> => undefined;

  constructor(site: Deployment, devPort: number) {
    this.#site = site;
    this.#devPort = devPort;
    for (const dir of ['clone', 'etc/systemd/system', 'etc/caddy', 'etc/cron.daily', 'usr/local/bin'])
      mkdirSync(join(this.root, dir), { recursive: true });
  }

  /** Checks that the next block is an excerpt of the app's file, apart from indentation and `// …`. */
  excerpt(): void {
    const [, file = '', text = ''] = /^\/\/ From (\S+)\n(.*)/s.exec(this.#next('js')) ?? [];
    const flat = (code: string): string => code.replace(/\s+/g, ' ').trim();
    for (const part of text.split('// …')) expect(flat(read(this.app, file))).toContain(flat(part));
  }

  /** Applies the next block. Its context must occur once in the file. Without any, it adds to the end. */
  edit(): void {
    const [head = '', ...lines] = this.#next('diff').split(/(?<=\n)/);
    const file = join(this.app, head.replace('--- ', '').trim());
    const without = (sign: string): string => lines.map((line) => (line[0] === sign ? '' : line.slice(1))).join('');
    const [before, after] = [without('+'), without('-')];
    const parts = before === '' ? [read(file), ''] : read(file).split(before);
    expect(parts.length, `${head}${before}`).toBe(2);
    writeFileSync(file, parts.join(after));
  }

  /** Runs the next block, and returns its output. A failure has the output in its message. */
  async commands(where: 'machine' | 'server'): Promise<string> {
    let output = '';
    for (const part of this.#localise(this.#next('bash')).split(/^(npm (?:ci|install|run dev)|systemctl .*)\n/m)) {
      if (part === 'npm ci' || part === 'npm install') this.#install(this.#cwd[where]);
      else if (part === 'npm run dev') await this.#startDev();
      else if (part.startsWith('systemctl ')) await this.#systemctl(part.replace('systemctl ', ''));
      else if (part !== '') output += await this.#shell(where, part);
    }
    return output;
  }

  #next(kind: string): string {
    const block = this.blocks.shift();
    assert(block?.kind === kind, `Expected a block of ${kind}, but the page has:\n${block?.text}`);
    return block.text;
  }

  /** Moves the server's paths into the temporary directory, and its domain to loopback. */
  #localise(text: string): string {
    return text
      .replace(/(?<=^|[\s"'])\/(?=(?:srv|etc|var|usr\/local)\/)/gm, `${this.root}/`)
      .replaceAll('tasks.example.com', new URL(this.#site.url).host);
  }

  async #shell(where: 'machine' | 'server', script: string): Promise<string> {
    const PATH = [join(this.root, 'usr/local/bin'), join(repository, 'node_modules/.bin'), process.env['PATH']];
    const env = { ...appEnvironment, PATH: PATH.join(delimiter), HEARSAY_URL: this.#site.members[0]!.url };
    const args = ['-e', '-o', 'pipefail', '-c', `${STAND_INS}\n${script}pwd > '${this.root}/cwd'`];
    const { stdout } = await promisify(execFile)('bash', args, { cwd: this.#cwd[where], env }).catch(
      (error: { stdout: string; stderr: string }) => {
        throw new Error(script + error.stdout + error.stderr, { cause: error });
      },
    );
    this.#cwd[where] = read(this.root, 'cwd').trim();
    return stdout;
  }

  #install(dir: string): void {
    // Our own checkout stands in for the clone, and is built already.
    if (dir === join(this.root, 'clone')) return;
    installApp(dir);
    mkdirSync(join(dir, 'node_modules/.bin'));
    symlinkSync('../hearsay/dist/bin/hearsay.js', join(dir, 'node_modules/.bin/hearsay'));
    chmodSync(join(dir, 'node_modules/.bin/hearsay'), 0o755);
  }

  /** Each start has the same port, so that open pages find the server again. */
  async #startDev(): Promise<void> {
    expect(manifestOf(this.app).scripts['dev']).toBe('vite');
    const args = [VITE, '--host', '127.0.0.1', '--port', String(this.#devPort), '--strictPort'];
    const vite = spawn(process.execPath, args, {
      cwd: this.app,
      env: appEnvironment,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const ended = once(vite, 'exit');
    this.stopDev = async () => vite.kill() && ended;
    later(this.stopDev);
    let output = '';
    await new Promise<void>((resolve, reject) => {
      vite.stdout.on('data', (chunk) => /^(?=.*Local:)(?=.*--url \d)/s.test((output += chunk)) && resolve());
      void ended.then(() => reject(new Error(`Vite ended:\n${output}`)));
    });
  }

  async #systemctl(action: string): Promise<void> {
    const member = this.#site.members[0]!;
    if (action === 'daemon-reload') {
      expect(read(this.root, 'etc/systemd/system/hearsay.service')).toContain('$HEARSAY_OPTIONS');
    } else if (action === 'reload caddy') {
      // Caddy already runs with the original of this file.
      const original = read(repository, 'ops/app/single/Caddyfile');
      expect(read(this.root, 'etc/caddy/Caddyfile')).toBe(
        original.replace('app.example', new URL(this.#site.url).host),
      );
    } else {
      expect(action).toBeOneOf(['enable --now hearsay', 'restart hearsay']);
      if (action === 'restart hearsay') expect(await member.stop('SIGTERM')).toBe(0);
      const settings = this.#localise(read(this.root, 'etc/hearsay/hearsay.env')).matchAll(/^(\w+)=(.*)$/gm);
      const env: Record<string, string> = Object.fromEntries(Array.from(settings, ([, name, value]) => [name, value]));
      const { HEARSAY_OPTIONS = '', ...others } = env;
      expect(others).toEqual({ HEARSAY_KEY: expect.stringMatching(/^hk1_[\w-]{20}/) });
      await member.start(HEARSAY_OPTIONS.split(' '), {
        program: join(this.root, 'usr/local/bin/hearsay'),
        env: others,
      });
      await member.inSync(0);
    }
  }
}

const urgent = (user: TeamUser, title: string) => user.page.getByLabel(`Urgent: ${title}`);
const isUrgent = (user: TeamUser, title: string, checked: boolean): Promise<void> =>
  user.page.getByRole('checkbox', { name: `Urgent: ${title}`, checked }).waitFor();

/** Ann creates a team with a task, and returns an invitation. */
async function foundTeam(ann: TeamUser): Promise<string> {
  await ann.enter('Your name', 'Ann');
  await ann.enter('New team', 'Kitchen');
  await ann.enter('New task', 'Order tea');
  await ann.go(quoted('People'));
  await ann.click(quoted('Create invitation'));
  const link = await ann.page.getByLabel('Invitation link').inputValue();
  await ann.go('Tasks');
  return link;
}

/** The steps of "See a refused write". */
async function seeRefusal(ann: TeamUser, bob: TeamUser): Promise<void> {
  await urgent(ann, 'Buy cups').waitFor();
  await bob.hasStatus('Saved');
  await urgent(ann, 'Order tea').click();
  await isUrgent(bob, 'Order tea', true);
  await urgent(bob, 'Buy cups').click();
  await bob.hasStatus(quoted('Needs attention'));
  await bob.page.reload();
  const notSaved = bob.page.getByRole('region', { name: quoted('Not saved') });
  await bob.sees(notSaved, quoted('Only an admin decides what is urgent.'));
  await bob.sees(notSaved, 'Buy cups');
  for (const user of [ann, bob]) await isUrgent(user, 'Buy cups', false);
  await bob.click(quoted('Dismiss'));
  await bob.hasStatus('Saved');
}

test('the tutorial has fewer than 3,000 words, with its code', () => {
  expect(TUTORIAL.split(/\s+/).length).toBeLessThan(3_000);
});

test.skipIf(!hasCaddy || process.platform !== 'linux')(
  'the tutorial leads to a deployed app, with a backup and an update',
  async () => {
    const [site, devPort] = await Promise.all([deploy('caddy', 'single'), freePort()]);
    const reader = new Reader(site, devPort);
    const offline = quoted('Offline, changes on this device');

    // Create the app.
    const dev = `http://127.0.0.1:${devPort}`;
    await reader.commands('machine');
    const [devAnn, devBob] = await Promise.all([TeamUser.at(dev), TeamUser.at(dev)]);
    await devAnn.page.goto(dev);
    await devBob.page.goto(await foundTeam(devAnn));
    await devBob.enter('Your name', 'Bob');
    await devBob.click(quoted('Join team'));
    await devBob.page.getByLabel('Done: Order tea').waitFor();
    await devBob.hasStatus('Saved');

    // Work offline.
    await reader.stopDev();
    await devBob.enter('New task', 'Buy cups');
    await devBob.hasStatus(offline);

    // How the app works.
    for (let i = 0; i < 3; i++) reader.excerpt();

    // Add a feature: the field, the input and the test, and then the rule.
    for (let i = 0; i < 3; i++) reader.edit();
    await expect(reader.commands('machine')).rejects.toThrow(new RegExp(`Error: .*${quoted('A task is urgent.')}`));
    for (let i = 0; i < 3; i++) reader.edit();
    expect(await reader.commands('machine')).toMatch(/Tests +2 passed/);
    await urgent(devBob, 'Buy cups').waitFor();
    await seeRefusal(devAnn, devBob);
    await reader.stopDev();
    for (const { page } of [devAnn, devBob]) await page.close();

    // Build a release, and start the member.
    await reader.commands('machine');
    for (let i = 0; i < 3; i++) await reader.commands('server');

    // Invite users, and reload offline.
    const [signIn = ''] = /https:\S+sign-in\S+/.exec(await reader.commands('server')) ?? [];
    const [ann, bob] = await Promise.all([TeamUser.at(site.url), TeamUser.at(site.url)]);
    await ann.page.goto(signIn);
    const invitation = await foundTeam(ann);
    await bob.page.goto(invitation);
    await bob.enter('Your name', 'Bob');
    await urgent(bob, 'Order tea').waitFor();
    await bob.page.evaluate(async () => void (await navigator.serviceWorker.ready));
    bob.line.cut();
    await bob.page.reload();
    await bob.enter('New task', 'Buy cups');
    await bob.hasStatus(offline);
    bob.line.mend();
    await seeRefusal(ann, bob);

    // Back up. The copy on the reader's machine has the team's work.
    await reader.commands('server');
    await reader.commands('machine');
    const copy = temporaryDir();
    await promisify(execFile)('tar', ['-xf', join(reader.root, 'teamwork-backups.tar'), '--strip-components=1'], {
      cwd: copy,
    });
    const [backup = ''] = readdirSync(copy);
    expect(await run(['restore', backup, '--dir', 'data'], { cwd: copy })).toMatchObject({ code: 0 });
    const space = `team:${invitation.split('/').at(-3)}`;
    expect((await run(['export', '--dir', 'data', '--space', space], { cwd: copy })).out).toContain('Buy cups');

    // Ship an update. Bob's old page still syncs with Ann's new one.
    reader.edit();
    await reader.commands('machine');
    await reader.commands('server');
    await eventually(async () => {
      await ann.page.reload();
      await ann.page.getByText('1 urgent').waitFor({ timeout: 3_000 });
    });
    await bob.enter('New task', 'Wash up');
    await isUrgent(ann, 'Wash up', false);

    expect(reader.blocks).toEqual([]);
    expect([...ann.errors, ...bob.errors]).toEqual([]);
  },
  600_000,
);
