/** The steps of docs/lan/UPGRADING.md, by the command, on three members with a key, TLS and row rules. Devices write throughout. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { createToken } from '../../../../src/platform/auth/issuer.ts';
import { eventually } from '../../../support/eventually.ts';
import { certify } from '../../../support/network/authority.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { pause, run, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { appWith, type Device, startDevice } from '../../../support/processes/upgrade-app.ts';
import { type Build, buildIn, buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const CLUSTER_KEY = generateKey();
const KEY = CLUSTER_KEY.text();
const ADMIN = createToken(CLUSTER_KEY, { mode: 'admin', prefixes: [''], expiresMs: null }).text();
/** Of each device, in each phase. */
const ROUNDS_MIN = 5;

test.skipIf(!hasRelease(PREVIOUS))('[UPGRADE] no saved row is lost, and the rules hold throughout', async () => {
  const installed = (build: Build) => ({ ...build, app: appWith(build) });
  const [older, newer] = [installed(buildRelease(PREVIOUS)), installed(buildIn())];
  const home = temporaryDir();
  const authority = certify(join(home, 'authority'), 2);
  const { cert, key } = certify(join(home, 'member'), 2, authority);
  const trust = { NODE_EXTRA_CA_CERTS: authority.cert };
  const env = { ...trust, HEARSAY_KEY: KEY };
  const hearsay = async (...args: string[]) => {
    const { code, out, err } = await run([...args, '--json'], { env: { ...trust, HEARSAY_TOKEN: ADMIN } });
    expect(code, out + err).toBe(0);
    return out;
  };

  // A proxy keeps a member's address over its restart.
  const members = await Promise.all(
    ['a', 'b', 'c'].map(async (name) => {
      const entrance = await startProxy(0);
      later(() => entrance.close());
      entrance.cut();
      const url = entrance.url.replace('http', 'https');
      return { name, dir: join(home, name), entrance, url, node: undefined as StartedNode | undefined };
    }),
  );
  type Member = (typeof members)[number];
  const urls = members.map(({ url }) => url);
  async function start(member: Member, { program, app }: typeof older) {
    const { name, dir, url, entrance } = member;
    const others = members.filter(({ node }) => node !== undefined).flatMap((other) => ['--join', other.url]);
    const args = ['--name', name, '--dir', dir, '--address', url, '--tls-cert', cert, '--tls-key', key, ...others];
    const node = await startNode([...args, '--rules', 'rules.mjs'], { program, cwd: app, env });
    later(() => node.stop('SIGKILL'));
    Object.assign(member, { node });
    entrance.targetPort = node.port;
    entrance.mend();
  }
  async function stop(member: Member) {
    expect(await member.node?.stop()).toMatchObject({ code: 0 });
    member.node = undefined;
    member.entrance.cut();
  }
  const allUp = (url: string) =>
    eventually(async () => {
      await pause();
      expect(JSON.parse(await hearsay('status', '--url', url)).members).toMatchObject(
        urls.map(() => ({ status: 'up' })),
      );
    });

  const devices: Device[] = [];
  function addDevice(user: string, { app }: typeof older) {
    const token = issueToken(KEY, { user, write: ['notes/'] });
    devices.push(startDevice(app, { user, token, dir: join(home, user), join: urls }, trust));
  }
  const phase = () => Promise.all(devices.map((device) => device.more(ROUNDS_MIN)));

  for (const member of members) await start(member, older);
  for (const url of urls) await allUp(url);
  addDevice('ann', older);
  await phase();
  for (const member of members) {
    await stop(member);
    await phase();
    await start(member, newer);
    await allUp(member.url);
    await phase();
  }
  addDevice('bob', newer);
  await phase();
  await Promise.all(devices.map((device) => device.stop()));

  const rounds = devices.flatMap((device) => device.rounds);
  const saved = { insert: 'saved', update: 'saved', vote: 'saved', forge: 'WriteRefused' };
  for (const { user, outcomes } of rounds) {
    // An upgraded member refuses the erasing delete of an old device, and the device is told.
    const deletion = user === 'bob' ? 'saved' : expect.stringMatching(/^(saved|WriteRefused)$/);
    expect(outcomes).toEqual({ ...saved, delete: deletion });
  }
  expect(new Set(devices[0]!.rounds.map(({ outcomes }) => outcomes['delete'])).size).toBe(2);
  const expected = rounds
    .flatMap(({ user, kept, deleted, outcomes }) => [
      { id: kept, author: user, text: 'second', votes: 1 },
      ...(outcomes['delete'] === 'saved' ? [] : [{ id: deleted, author: user, text: 'first', votes: 0 }]),
    ])
    .toSorted((a, b) => (a.id < b.id ? -1 : 1));
  for (const url of urls)
    await eventually(async () => {
      await pause();
      const lines = (await hearsay('export', '--collection', 'notes', '--url', url)).trim().split('\n');
      expect(lines.map((line) => JSON.parse(line))).toEqual(expected);
    });
  for (const url of urls.slice(1)) await hearsay('diff', '--deep', urls[0]!, url);
  for (const member of members) await stop(member);
  for (const { dir } of members) expect(await findingsInDir(dir)).toEqual([]);
});
