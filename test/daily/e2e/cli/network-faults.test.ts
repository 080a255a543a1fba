/**
 * The law of diagnosis, on real processes in network namespaces: if data cannot flow, `doctor` fails and names the likeliest cause,
 * and no command states as a fact what it only knew earlier. A healthy network raises no alarm.
 *
 * Each row of the table makes one situation, and says what each side must report. `status`, `doctor`, `explain`, `diff` and the console are
 * then checked on that side.
 */
import { writeFileSync } from 'node:fs';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { BrowserContext } from 'playwright-core';
import { afterAll, describe, expect, type TestContext, test, vi } from 'vitest';
import manifest from '../../../../package.json' with { type: 'json' };
import { generateKey } from '../../../../src/index.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { House, type Machine } from '../../../support/network/house.ts';
import { lanProblem } from '../../../support/network/lan.ts';
import { needs } from '../../../support/tools.ts';

const chromium = findBrowser();
const problem = lanProblem();
const canRun = needs(`a LAN of namespaces (${problem})`, problem === null) && chromium !== undefined;

// The tests mostly wait for failure detectors, so a few run at once.
vi.setConfig({ maxConcurrency: 3 });

type Trio = Record<'ann' | 'bob' | 'cem', Machine> & { readonly house: House };

/** What one machine must report. */
interface Side {
  /** The first sentence of `status` and `doctor`. */
  readonly says: RegExp;
  /** The next step, and what it must not contain. */
  readonly advises?: RegExp;
  readonly spares?: RegExp;
  /** Default: `bad`, so that `doctor` fails. */
  readonly state?: 'warning' | 'calm';
  /** The members whose present state this side cannot know. */
  readonly without?: readonly ('ann' | 'bob' | 'cem')[];
  /** `diff` uses HTTP, which may work although the nodes cannot sync. By default it fails for the members in `without`. */
  readonly diff?: 'skip';
}

interface Situation {
  /** Default: three members that have found each other on the LAN, and all have the key `title`. */
  readonly begin?: (trio: Trio) => Promise<unknown>;
  readonly cause?: (trio: Trio) => Promise<unknown>;
  readonly sides: Partial<Record<'ann' | 'bob' | 'cem', Side>>;
  /** Follows the advice. All machines of `sides` must then be calm. */
  readonly cure?: (trio: Trio) => Promise<unknown>;
}

async function found(machines: readonly Machine[], flagsOf = (_: Machine) => '--lan'): Promise<void> {
  for (const [i, machine] of machines.entries()) await machine.start(`${flagsOf(machine)}${i === 0 ? ' --new' : ''}`);
  for (const { client } of machines)
    await eventually(() =>
      client.request('PUT', '/v1/keys/title', {
        query: { w: machines.length, timeoutMs: 2_000 },
        body: { value: 'Monday' },
      }),
    );
}

const joining = (first: Machine) => (machine: Machine) =>
  `--host 0.0.0.0${machine === first ? '' : ` --join ${first.address}:7717`}`;

const DOCKER = `ip link add docker0 type bridge; ip address add 172.17.0.1/16 dev docker0; ip link set docker0 up
  ip link add veth0 type veth peer name inside; ip link set veth0 master docker0 up; ip link set inside up`;

/** Imports rows that do not compress. */
async function fill(machine: Machine, count: number): Promise<void> {
  const rows = Array.from({ length: count }, (_, i) => `${i},x${randomBytes(100).toString('hex')}`);
  writeFileSync(join(machine.home, 'rows.csv'), `id,text\n${rows.join('\n')}\n`);
  await machine.must('hearsay import rows.csv --prefix rows/');
}

const CALM: Side = { says: /^No problems found\.( cem was shut down\.)?$/, state: 'calm' };
const CEM_IS_SILENT: Side = {
  says: /^cem does not answer at 10\.77\.0\.3:7717 \(last seen [\d-]+ [\d:+]+\)\.$/,
  advises: /If it is permanently gone: hearsay members remove [\da-f]{8}$/,
  without: ['cem'],
};
const NO_NETWORK: Side = {
  says: /^This machine has no network address/,
  advises: /cable.*Do not remove members/,
  without: ['ann', 'bob'],
};

const FAULTS: Record<string, Situation> = {
  'a cable is out, and every machine has the bridge of Docker': {
    async begin({ house }) {
      for (const machine of house.machines) await machine.must(DOCKER);
      await found(house.machines);
      for (const { started, address } of house.machines) expect(started.urls).toEqual([`http://${address}:7717`]);
      expect(await house.machines[0]?.must('hearsay invite; hearsay members')).not.toContain('172.17.0.1');
    },
    cause: ({ house }) => house.lan.plug('cem', false),
    sides: { cem: NO_NETWORK, ann: CEM_IS_SILENT },
    cure: ({ house }) => house.lan.plug('cem', true),
  },
  'machines restart while a cable is out': {
    async cause({ house, ann, cem }) {
      await cem.stop();
      await house.lan.plug('cem', false);
      await cem.start('--lan');
      await ann.stop();
      await ann.start('--lan');
    },
    sides: { cem: NO_NETWORK, ann: { ...CALM, without: ['cem'] } },
  },
  'a machine is on the wrong network': {
    cause: ({ house }) =>
      house.lan.plug('cem', false).then(() =>
        house.machines[2]?.must(`ip address flush dev eth0
      ip link add wlan0 type veth peer name far; ip link set far up; ip link set wlan0 up; ip address add 192.168.9.5/24 dev wlan0`),
      ),
    sides: {
      cem: {
        says: /^This node is cut off from ann and bob/,
        advises: /192\.168\.9\.5, and dials 10\.77\.0/,
        spares: /members remove/,
        without: ['ann', 'bob'],
      },
    },
  },
  'the router deals out no address': {
    cause: ({ cem }) =>
      cem.must('ip address flush dev eth0; ip address add 169.254.7.7/16 dev eth0; iptables -A OUTPUT -o eth0 -j DROP'),
    sides: {
      cem: { says: /^This machine has got no address from the network/, advises: /DHCP/, without: ['ann', 'bob'] },
    },
  },
  'a VPN drops large packets': {
    begin: ({ ann, bob }) => found([ann, bob], joining(ann)),
    async cause({ ann, bob }) {
      await bob.must('iptables -A INPUT -i eth0 -m length --length 1200: -j DROP');
      await fill(ann, 200);
    },
    sides: {
      bob: {
        says: /^Connections with ann open, but no data crosses them\.$/,
        advises: /MTU/,
        without: ['ann'],
        diff: 'skip',
      },
      ann: {
        says: /^Connections with bob open, but no data crosses them\.$/,
        advises: /MTU/,
        without: ['bob'],
        diff: 'skip',
      },
    },
    async cure({ house, ann, bob }) {
      // Each new link makes the other look alive for a moment. No look may pass meanwhile.
      const passes: string[] = [];
      await eventually(async () => {
        for (const { client, name } of [ann, bob])
          if (!(await client.doctor()).items.some(({ check, state }) => check === 'node' && state === 'bad'))
            passes.push(name);
        expect(Math.max(...(await bob.client.members()).map(({ peer }) => peer?.failedLinks ?? 0))).toBeGreaterThan(2);
      });
      expect(passes).toEqual([]);
      await house.lan.mend('bob');
    },
  },
  'a member is frozen': {
    cause: ({ cem }) => cem.must(`kill -STOP ${cem.started.pid}`),
    sides: {
      ann: {
        says: /^cem does not answer, although its machine accepts connections/,
        advises: /frozen/,
        spares: /members remove/,
        without: ['cem'],
      },
    },
    async cure({ cem }) {
      expect(await cem.type('hearsay doctor')).toMatchObject({
        code: 1,
        out: expect.stringMatching(/^!! +node +No node answers.*\n.*frozen/),
      });
      await cem.must(`kill -CONT ${cem.started.pid}`);
    },
  },
  'one of two members is killed, and both have the same host name': {
    begin: ({ ann, bob }) => found([ann, bob], () => '--lan --name pi'),
    async cause({ ann, bob }) {
      await bob.stop('KILL');
      await eventually(async () =>
        expect((await ann.client.members()).map(({ peer }) => peer?.seenAs)).toContain('vanished'),
      );
      const before = /last seen [^)]+/.exec(await ann.must('hearsay status'))?.[0];
      await ann.stop();
      await ann.start('--lan --name pi');
      await eventually(async () => expect(await ann.must('hearsay status')).toContain(before));
    },
    sides: {
      ann: {
        says: /^pi [\da-f]{8} is not running: its machine rejects connections at 10\.77\.0\.2:7717/,
        spares: /members remove/,
        without: ['bob'],
      },
    },
    cure: ({ bob }) => bob.start('--lan --name pi'),
  },
  'its own machine forbids a node to dial': {
    begin: ({ ann, bob }) => found([ann, bob], joining(ann)),
    async cause({ ann }) {
      await ann.must('ip route add prohibit 10.77.0.2/32');
    },
    sides: { ann: { says: /^This node cannot dial bob: this machine forbids it \(EACCES\)/, advises: /firewall/ } },
  },
  'firewalls block the port': {
    begin: ({ ann, bob }) => found([ann, bob]),
    cause: ({ ann, bob }) =>
      Promise.all([ann, bob].map((each) => each.must('iptables -A INPUT -i eth0 -p tcp -j DROP'))),
    sides: {
      ann: {
        says: /^bob has announced itself on the LAN, but connections at 10\.77\.0\.2:7717 get no answer/,
        advises: /firewall/,
        without: ['bob'],
      },
      bob: { says: /^ann has announced itself on the LAN/, advises: /firewall/, without: ['ann'] },
    },
  },
  'two members reach each other only through the third': {
    cause: ({ house }) => house.lan.cutOneWay('ann', 'cem'),
    sides: {
      ann: { says: /^This node reaches cem only through other members\.$/, state: 'warning', without: ['cem'] },
      cem: { says: /^This node reaches ann only through other members\.$/, state: 'warning', without: ['ann'] },
      bob: CALM,
    },
  },
  'another member has got the address of one that is gone': {
    begin: ({ house, ann }) => found(house.machines, joining(ann)),
    async cause({ house, ann, bob, cem }) {
      await cem.stop('KILL');
      await house.lan.setAddress('cem', '10.77.0.99');
      await bob.must('ip address add 10.77.0.3/24 dev eth0');
      await ann.must('ip neighbour flush all');
    },
    sides: {
      ann: {
        says: /^cem is not at the known address: a different node answers at 10\.77\.0\.3:7717/,
        without: ['cem'],
      },
    },
  },
  'the network drops multicast, so a new machine finds nobody': {
    async begin({ ann, bob }) {
      for (const each of [ann, bob]) await each.must(`iptables -A INPUT ! -s ${each.address} -d 224.0.0.0/4 -j DROP`);
      await found([ann]);
      await bob.start('--lan');
      await bob.stop();
      await bob.start('--lan', '');
    },
    sides: {
      bob: { says: /^This node has not found a member of its cluster on the LAN\.$/, advises: /multicast.*--join/ },
      ann: CALM,
    },
    cure: ({ ann, bob }) => bob.stop().then(() => bob.start(`--lan --join ${ann.address}:7717`, '')),
  },
  'a new machine has the key of another cluster': {
    begin: ({ ann, bob }) => found([ann]).then(() => bob.start('--lan', generateKey().text())),
    sides: { bob: { says: /has heard ann with a different cluster key\.$/, advises: /hearsay invite/ }, ann: CALM },
    cure: ({ bob }) => bob.stop().then(() => bob.start('--lan')),
  },
  'a new machine joins with the wrong key, and another at the wrong address': {
    async begin({ ann, bob, cem }) {
      await found([ann], joining(ann));
      await bob.start(joining(ann)(bob), generateKey().text());
      await cem.start('--host 0.0.0.0 --join 10.77.0.1:7771');
    },
    sides: {
      bob: { says: /^The link with 10\.77\.0\.1:7717 was refused: .*key/ },
      cem: { says: /^10\.77\.0\.1:7771 is not running: its machine rejects connections\.$/, advises: /port.*--join/ },
    },
  },
  "a leaf's only member is killed": {
    async begin({ ann, bob }) {
      await found([ann]);
      writeFileSync(join(bob.home, 'token'), await ann.must('hearsay token create bob --mode write'));
      await bob.start(`--role leaf --token-file token --join ${ann.address}:7717`, '');
      await eventually(async () =>
        expect(await bob.must('hearsay doctor; hearsay get title')).toMatch(/^No problems found/),
      );
    },
    cause: ({ ann }) => ann.stop('KILL'),
    sides: { bob: { says: /^ann is not running/, spares: /members remove/, without: ['ann'], diff: 'skip' } },
    cure: ({ ann }) => ann.start('--lan'),
  },
};

const HEALTHY: Record<string, Situation> = {
  'a member was shut down': { cause: ({ cem }) => cem.stop(), sides: { ann: { ...CALM, without: ['cem'] } } },
  'the first machine of the morning is alone': {
    async cause({ house, ann }) {
      for (const machine of house.machines) await machine.stop();
      for (const name of ['bob', 'cem']) await house.lan.plug(name, false);
      await ann.start('--lan');
    },
    sides: {
      ann: { says: /^bob and cem seem to be switched off \(last seen/, state: 'calm', without: ['bob', 'cem'] },
    },
  },
  'a machine has got a new address': {
    async cause({ house, cem }) {
      await house.lan.setAddress('cem', '10.77.0.33');
      await eventually(() => cem.must('hearsay set title Monday --w 3 --timeout 2s'));
    },
    sides: { ann: CALM, cem: CALM },
  },
};

let profile: Profile | undefined;
let browserStarted: Promise<BrowserContext> | undefined;
afterAll(() => profile?.end());

async function checkConsole(machine: Machine, { says, state }: Side): Promise<void> {
  profile ??= new Profile(chromium as string);
  const page = await (await (browserStarted ??= profile.start())).newPage();
  await page.goto(`${machine.url}/ui/#token=${machine.token ?? ''}`);
  await eventually(async () => {
    expect(await page.locator('.safety').count()).toBe(1);
    const problems = await page.locator('[aria-label=Network] strong').allTextContents();
    // The page shows times in the browser's own format.
    const withoutTime = new RegExp(says.source.replace(/ \\\(last seen.*/, ''));
    expect(problems.slice(0, 1)).toEqual(state === 'calm' ? [] : [expect.stringMatching(withoutTime)]);
  });
  if (process.env['HEARSAY_SCREENSHOTS'])
    await page.screenshot({ path: join(process.env['HEARSAY_SCREENSHOTS'], `${Date.now()}.png`) });
  await page.close();
}

async function checkCommands(machine: Machine, side: Side, trio: Trio): Promise<void> {
  const { says, advises = /(?:)/, spares = /(?!)/, state = 'bad', without = [] } = side;
  if (state !== 'calm')
    await eventually(async () => {
      const [first] = (await machine.client.doctor()).items.filter(({ todo }) => todo !== null);
      expect(first).toMatchObject({ state, text: expect.stringMatching(says), todo: expect.stringMatching(advises) });
    });
  const [status, doctor] = await eventually(async () => {
    const both = [await machine.type('hearsay status'), await machine.type('hearsay doctor')] as const;
    for (const { out } of both) expect(out.split('\n', 1)[0]?.replace(/^!+ +(node +)?/, '')).toMatch(says);
    return both;
  });
  if (process.env['SHOW']) console.log(`${machine.name}$\n${status.out}\n${doctor.out}`);
  expect(doctor.code).toBe(state === 'bad' ? 1 : 0);
  for (const { out } of [status, doctor]) {
    expect(out).not.toMatch(spares);
    expect(out).not.toMatch(/φ|incarnation|accepts connections at 172/);
    // One cause is one problem.
    expect(out.match(/^!/gm) ?? []).toHaveLength(state === 'calm' ? 0 : 1);
  }
  if (without.length === 0) return;

  const explain = await machine.must('hearsay explain title');
  expect(explain).toMatch(/was on .* when last heard|not known to be on/);
  expect(explain).not.toMatch(/on all \d members/);
  for (const name of without) expect(status.out).not.toMatch(new RegExp(`^${name} +joined +alive`, 'm'));
  if (side.diff === 'skip') return;
  const ids = [machine, trio[without[0] as 'ann']].map(({ started }) => started.node.slice(0, 8));
  const token = 'HEARSAY_TOKEN=$(hearsay token create me --mode admin)';
  const diff = await machine.type(`${token} hearsay diff ${ids.join(' ')}`);
  expect(diff).toMatchObject({ code: 3, out: '' });
  expect(diff.err.split('\n').at(-2)).toMatch(
    state === 'calm'
      ? /seems to be switched off/
      : /does not answer|is not|no (network )?address|announced|only through|no route/,
  );
}

async function trioFor({ onTestFinished }: TestContext): Promise<Trio> {
  const house = await House.build(['ann', 'bob', 'cem']);
  onTestFinished(() => house.end());
  const [ann, bob, cem] = house.machines as [Machine, Machine, Machine];
  return { house, ann, bob, cem };
}

describe.skipIf(!canRun).concurrent('diagnosis', () => {
  test.for(Object.entries({ ...FAULTS, ...HEALTHY }))('%s', async ([, { begin, cause, sides, cure }], context) => {
    const trio = await trioFor(context);
    await (begin?.(trio) ?? found(trio.house.machines));
    await cause?.(trio);
    const pairs = Object.entries(sides).map(([name, side]) => [trio[name as 'ann'], side] as const);
    for (const [machine, side] of pairs) {
      await checkCommands(machine, side, trio);
      await checkConsole(machine, side);
    }
    if (cure === undefined) return;
    await cure(trio);
    for (const [machine] of pairs) await checkCommands(machine, CALM, trio);
  });

  test('doctor names a member that is behind a firewall, although it dials out', async (context) => {
    const { ann, bob } = await trioFor(context);
    await bob.must('iptables -A INPUT -i eth0 -p tcp --syn -j DROP');
    await found([ann, bob], joining(ann));
    await eventually(async () =>
      expect(await ann.must('hearsay doctor')).toMatch(/^! +members +bob lets no connection in at 10\.77\.0\.2:7717\./),
    );
    expect(await bob.must('hearsay doctor')).not.toMatch(/^!/m);
  });

  test('a long sync over a slow line that loses packets raises no alarm at any time', async (context) => {
    const { house, ann, bob } = await trioFor(context);
    await found([ann, bob], joining(ann));
    await ann.must('tc qdisc add dev eth0 root tbf rate 256kbit burst 4k latency 400ms');
    await house.lan.lose('bob', 0.02);
    await fill(ann, 2_000);
    const alarms = new Set<string>();
    await eventually(async () => {
      for (const { client } of [ann, bob])
        for (const { check, todo, text } of (await client.doctor()).items)
          if (check === 'node' && todo !== null) alarms.add(text);
      expect((await bob.client.status()).fingerprint).toBe((await ann.client.status()).fingerprint);
    });
    expect([...alarms]).toEqual([]);
  });

  test('members show their release, and the command that diff suggests works as printed', async (context) => {
    const { house, ann } = await trioFor(context);
    await found(house.machines);
    expect(await ann.must('hearsay status')).toMatch(new RegExp(`^cem +joined +alive +${manifest.version} `, 'm'));
    expect(await ann.must('hearsay doctor')).toContain(`cem is connected, and runs hearsay ${manifest.version}.`);
    for (const variable of ['', 'HEARSAY_TOKEN=$(hearsay token create weak --mode read)']) {
      const { err } = await ann.type(`${variable} hearsay diff ann cem`);
      const suggested = /run: (.*)/.exec(err)?.[1];
      await eventually(async () =>
        expect((await ann.type(`${variable && `export ${variable};`} ${suggested}`)).err).toContain(
          'ann and cem are equal.',
        ),
      );
    }
  });
});
