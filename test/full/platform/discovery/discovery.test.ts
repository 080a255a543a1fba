/** Discovery: the contract for each implementation, untrusted packets, changing interfaces, and failing sockets. */
import { createSocket } from 'node:dgram';
import type { NetworkInterfaceInfo } from 'node:os';
import BonjourService from 'bonjour-service';
import fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import {
  fingerprintOf,
  type Interfaces,
  isDiallable,
  lanAddressesOf,
  networkAddressesOf,
  OWN_URLS_MAX,
  ownUrls,
} from '../../../../src/platform/discovery/addresses.ts';
import {
  announcedRecords,
  hostOf,
  readPacket,
  responseTo,
  SERVICE_NAME,
  textOf,
} from '../../../../src/platform/discovery/dns-sd.ts';
import { ASK_MAX_MS, openMdns, POLL_MS, RETRY_MS } from '../../../../src/platform/discovery/mdns.ts';
import { memoryLan } from '../../../support/network/memory-discovery.ts';
import { openResponder, type Responder, type ResponderEvents } from '../../../../src/platform/discovery/responder.ts';
import {
  SEEN_AGAIN_MS,
  SIGHTING_TTL_MS,
  Sightings,
  SIGHTINGS_MAX,
} from '../../../../src/platform/discovery/sightings.ts';
import { announcement, discoveryContract, Ear, OTHER_TAG, TAG } from '../../../support/network/discovery.contract.ts';
import { FakeTimers } from '../../../support/fake-timers.ts';
import { freeUdpPort, multicastProblem } from '../../../support/network/multicast.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

const address = (text: string, internal = false): NetworkInterfaceInfo => ({
  address: text,
  netmask: '',
  mac: '02:00:00:00:00:01',
  internal,
  cidr: null,
  ...(text.includes(':') ? { family: 'IPv6', scopeid: 0 } : { family: 'IPv4' }),
});

const loopback: Interfaces = { lo: [address('127.0.0.1', true)] };

discoveryContract('memory', async () => {
  const lan = memoryLan();
  let count = 0;
  return (options) => lan.open(`10.0.0.${++count}`, options);
});

const problem = await multicastProblem('127.0.0.1');
if (problem === undefined) {
  discoveryContract('mDNS', async () => {
    const port = await freeUdpPort();
    return (options) => openMdns({ ...options, port, interfaces: () => loopback });
  });
} else {
  console.log(`mDNS is not tested over real sockets: ${problem}`);
}

describe.skipIf(problem !== undefined)('beside bonjour-service, on which members of 0.6.0 run', () => {
  async function both(): Promise<{ ear: Ear; bonjour: () => BonjourService }> {
    const port = await freeUdpPort();
    const ear = new Ear((options) => openMdns({ ...options, port, interfaces: () => loopback }));
    undo.push(() => ear.discovery.stop());
    const bonjour = (): BonjourService => {
      const opened = new BonjourService({ port, interface: '127.0.0.1', bind: '0.0.0.0' } as object);
      undo.push(() => opened.destroy());
      return opened;
    };
    return { ear, bonjour };
  }
  const { node, port } = announcement('a');
  const txt = textOf(announcement('a'));

  test('its node is found', async () => {
    const { ear, bonjour } = await both();
    bonjour().publish({ name: node, type: 'hearsay', port, host: hostOf(node), txt, probe: false });
    expect(await ear.sees(node)).toMatchObject({ name: 'node a', isOurs: true });
  });

  test('it finds this node, and hears its goodbye', async () => {
    const { ear, bonjour } = await both();
    ear.discovery.announce(announcement('a'));
    const browser = bonjour().find({ type: 'hearsay' });
    const next = (name: 'up' | 'down'): Promise<unknown> => new Promise((resolve) => browser.on(name, resolve));
    expect(await next('up')).toMatchObject({ name: node, port, host: hostOf(node), txt });
    const gone = next('down');
    await ear.discovery.stop();
    expect(await gone).toMatchObject({ name: node });
  });
});

test('a query gets one response with the records that it asks for', () => {
  const { node } = announcement('a');
  const records = announcedRecords(announcement('a'), { ...loopback, eth0: [address('10.0.0.1'), address('fd00::1')] });
  const typesFor = (...questions: [name: string, type: string][]): string[][] | null => {
    const response = responseTo(
      questions.map(([name, type]) => ({ name, type })),
      records,
    );
    return response && [response.answers, response.additionals ?? []].map((some) => some.map(({ type }) => type));
  };
  expect(typesFor([SERVICE_NAME, 'PTR'], [SERVICE_NAME.toUpperCase(), 'PTR'])).toEqual([
    ['PTR'],
    ['SRV', 'TXT', 'A', 'AAAA'],
  ]);
  expect(typesFor([`${node}.${SERVICE_NAME}`, 'ANY'])).toEqual([['SRV', 'TXT'], []]);
  expect(typesFor([hostOf(node).toUpperCase(), 'A'])).toEqual([['A'], []]);
  expect(typesFor(['_ipp._tcp.local', 'PTR'], [SERVICE_NAME, 'A'])).toBeNull();
});

// ---------------------------------------------------------------- packets

const NODE = 'a'.repeat(32);
const INSTANCE = `${NODE}.${SERVICE_NAME}`;
const HOST = 'somewhere.local';

function packetOf(changes: { txt?: Record<string, string>; port?: unknown; addresses?: unknown[]; ttl?: number } = {}) {
  const { txt = textOf(announcement('a')), port = 7717, addresses = ['192.168.1.7'], ttl = 120 } = changes;
  return {
    type: 'response',
    answers: [{ name: SERVICE_NAME, type: 'PTR', ttl, data: INSTANCE }],
    additionals: [
      { name: INSTANCE, type: 'SRV', ttl, data: { port, target: HOST } },
      {
        name: INSTANCE,
        type: 'TXT',
        ttl,
        data: Object.entries(txt).map(([key, value]) => Buffer.from(`${key}=${value}`)),
      },
      ...addresses.map((data) => ({ name: HOST, type: String(data).includes(':') ? 'AAAA' : 'A', ttl, data })),
    ],
  };
}

describe('a packet', () => {
  test('is parsed, and its source address comes before the addresses in it', () => {
    expect(readPacket(packetOf({ addresses: ['10.0.0.1', '192.168.1.7', 'fd00::7'] }), '192.168.1.7')).toEqual({
      sightings: [
        {
          node: NODE,
          name: 'node a',
          tag: TAG,
          version: 1,
          urls: ['http://192.168.1.7:7717', 'http://10.0.0.1:7717', 'http://[fd00::7]:7717'],
        },
      ],
      goodbyes: [],
      refused: 0,
    });
  });

  test('names are case-insensitive, and records of other services are skipped', () => {
    const packet = packetOf();
    for (const record of packet.answers) record.name = '_HEARSAY._TCP.Local';
    packet.answers.push({ name: '_ipp._tcp.local', type: 'PTR', ttl: 120, data: 'printer._ipp._tcp.local' });
    expect(readPacket(packet, '10.0.0.9')).toMatchObject({ sightings: [{ node: NODE }], refused: 0 });
  });

  test('addresses that are local or invalid in a URL are omitted, and so are those beyond the limit', () => {
    const useless = [
      '127.0.0.1',
      '0.0.0.0',
      '224.0.0.251',
      '255.255.255.255',
      '::',
      '::1',
      'fe80::1',
      'ff02::fb',
      '::ffff:7f00:1',
      'x',
      7,
    ];
    const [sighting] = readPacket(packetOf({ addresses: [...useless, '10.1.1.1'] }), '10.0.0.9').sightings;
    expect(sighting?.urls).toEqual(['http://10.0.0.9:7717', 'http://10.1.1.1:7717']);
    const many = Array.from({ length: 100 }, (_, i) => `10.0.0.${i}`);
    expect(readPacket(packetOf({ addresses: many }), '10.0.0.9').sightings[0]?.urls).toHaveLength(8);
  });

  test('a record with a TTL of 0 is read as the goodbye of its node', () => {
    expect(readPacket(packetOf({ ttl: 0 }), '10.0.0.9')).toEqual({ sightings: [], goodbyes: [NODE], refused: 0 });
  });

  test.each([
    ['an invalid tag', packetOf({ txt: { ...textOf(announcement('a')), c: 'XYZ' } })],
    ['no tag', packetOf({ txt: { n: NODE, v: '1' } })],
    ['another id than its name', packetOf({ txt: textOf(announcement('b')) })],
    ['an invalid version', packetOf({ txt: { ...textOf(announcement('a')), v: '-1' } })],
    ['port 0', packetOf({ port: 0 })],
    ['a port that is text', packetOf({ port: '7717' })],
    ['a name that is not a node id', { answers: [{ name: SERVICE_NAME, type: 'PTR', ttl: 1, data: 'x'.repeat(32) }] }],
    ['data of another kind', { answers: [{ name: SERVICE_NAME, type: 'PTR', ttl: 1, data: { a: 1 } }] }],
    ['nothing but the pointer', { answers: [{ name: SERVICE_NAME, type: 'PTR', ttl: 1, data: INSTANCE }] }],
  ])('with %s is refused and counted', (_, packet) => {
    expect(readPacket(packet, '10.0.0.9')).toEqual({ sightings: [], goodbyes: [], refused: 1 });
  });

  test('a name is truncated, and terminal control characters are removed', () => {
    const seen = (name: string): string | undefined =>
      readPacket(packetOf({ txt: { ...textOf(announcement('a')), m: name } }), '10.0.0.9').sightings[0]?.name;
    expect(seen('\u001b[31mred\u0007\u202egnp.exe')).toBe('[31mredgnp.exe');
    expect(seen('é'.repeat(90))).toBe('é'.repeat(64));
    expect(Buffer.byteLength(textOf(announcement('a', { name: '☕'.repeat(64) })).m ?? '')).toBeLessThan(210);
  });

  test('[property] any content gives a bounded, well-formed result, and never throws', () => {
    const record = fc.record({
      name: fc.constantFrom(SERVICE_NAME, INSTANCE, HOST, '', 'x'),
      type: fc.constantFrom('PTR', 'SRV', 'TXT', 'A', 'AAAA', 'UNKNOWN_9'),
      ttl: fc.oneof(fc.constantFrom(0, 120), fc.anything()),
      data: fc.oneof(
        fc.constantFrom(INSTANCE, HOST),
        fc.ipV4(),
        fc.ipV6(),
        fc.record({ port: fc.oneof(fc.nat(), fc.anything()), target: fc.constantFrom(HOST, 7) }),
        fc.array(fc.uint8Array()),
        fc.anything(),
      ),
    });
    const list = fc.oneof(
      fc.array(fc.oneof({ weight: 9, arbitrary: record }, fc.anything()), { maxLength: 40 }),
      fc.anything(),
    );
    const packet = fc.oneof(fc.record({ answers: list, additionals: list }), fc.anything());
    fc.assert(
      fc.property(packet, fc.oneof(fc.ipV4(), fc.string()), (value, from) => {
        const { sightings, goodbyes } = readPacket(value, from);
        expect(sightings.length + goodbyes.length).toBeLessThanOrEqual(16);
        for (const { node, tag, urls, name } of sightings) {
          expect([/^[0-9a-f]{32}$/.test(node), /^[0-9a-f]{16}$/.test(tag)]).toEqual([true, true]);
          expect(urls.length).toBeLessThanOrEqual(8);
          expect(name.length).toBeLessThanOrEqual(128);
          for (const url of urls) expect(URL.canParse(url)).toBe(true);
        }
      }),
      { numRuns: 2_000 },
    );
  });

  test('with thousands of nodes yields only a few', () => {
    const answers = Array.from({ length: 5_000 }, (_, i) => ({
      name: SERVICE_NAME,
      type: 'PTR',
      ttl: 0,
      data: `${i.toString(16).padStart(32, '0')}.${SERVICE_NAME}`,
    }));
    const { goodbyes, refused } = readPacket({ answers }, '10.0.0.9');
    expect([goodbyes.length, refused > 0]).toEqual([16, true]);
  });
});

describe('the table of sightings', () => {
  const sighting = (i: number, tag = TAG) => ({ node: `${i}`, name: '', tag, version: 1, urls: [] });

  test('reports new and changed nodes, and unchanged ones only after a while', () => {
    const table = new Sightings();
    expect(table.record(sighting(1), TAG, 0)).toBe('report');
    expect(table.record(sighting(1), TAG, SEEN_AGAIN_MS - 1)).toBe('pass');
    expect(table.record({ ...sighting(1), urls: ['http://x'] }, TAG, SEEN_AGAIN_MS - 1)).toBe('report');
    expect(table.record({ ...sighting(1), urls: ['http://x'] }, TAG, SEEN_AGAIN_MS + 10)).toBe('pass');
    expect(table.record({ ...sighting(1), urls: ['http://x'] }, TAG, 2 * SEEN_AGAIN_MS)).toBe('report');
  });

  test('has a limit: nodes of this cluster displace foreign ones, and foreign ones displace none', () => {
    const table = new Sightings();
    for (let i = 0; i < SIGHTINGS_MAX; i++) expect(table.record(sighting(i, OTHER_TAG), TAG, i)).toBe('report');
    expect(table.record(sighting(1_000, OTHER_TAG), TAG, 0)).toBe('refuse');
    for (let i = 0; i < SIGHTINGS_MAX; i++) expect(table.record(sighting(2_000 + i), TAG, i)).toBe('report');
    expect([...table]).toHaveLength(SIGHTINGS_MAX);
    expect([...table].every(({ tag }) => tag === TAG)).toBe(true);
    expect(table.record(sighting(9_999), TAG, 0)).toBe('refuse');
    expect(table.record(sighting(2_000), TAG, SIGHTING_TTL_MS)).toBe('report');
  });

  test('forgets nodes that have been silent for a long time', () => {
    const table = new Sightings();
    table.record(sighting(1), TAG, 0);
    table.record(sighting(2), TAG, 1_000);
    expect(table.expire(SIGHTING_TTL_MS - 1)).toEqual([]);
    expect(table.expire(SIGHTING_TTL_MS)).toEqual(['1']);
    expect([...table].map(({ node }) => node)).toEqual(['2']);
  });
});

// ---------------------------------------------------------------- interfaces and sockets

/** A machine whose interfaces and sockets the test makes up. */
class Machine {
  readonly timers = new FakeTimers();
  interfaces: Interfaces | 'forbidden' = { eth0: [address('10.0.0.1')], lo: [address('127.0.0.1', true)] };
  /** What opening a socket at an address ends in. */
  readonly failures = new Map<string, NodeJS.ErrnoException>();
  /** No goodbye ever leaves. */
  isStuck = false;
  readonly log: string[] = [];
  readonly ears = new Map<string, ResponderEvents>();
  readonly ear = new Ear((options) =>
    openMdns({
      ...options,
      timers: this.timers,
      interfaces: () => {
        if (this.interfaces === 'forbidden') throw new Error('EACCES');
        return this.interfaces;
      },
      open: (at, _port, events) => this.#open(at, events),
    }),
  );

  #open(at: string, events: ResponderEvents): Responder {
    this.log.push(`open ${at}`);
    this.ears.set(at, events);
    const failure = this.failures.get(at);
    if (failure !== undefined) this.timers.setTimeout(() => events.failed(failure), 1);
    return {
      announce: ({ name }) => this.log.push(`announce ${at} ${name}`),
      ask: () => this.log.push(`ask ${at}`),
      stop: (done) => {
        this.log.push(`stop ${at}`);
        if (!this.isStuck) this.timers.setTimeout(done, 1);
      },
      drop: () => this.log.push(`drop ${at}`),
    };
  }

  logged(): string[] {
    return this.log.splice(0);
  }
}

const failure = (code: string): NodeJS.ErrnoException => Object.assign(new Error(`${code}: no`), { code });

describe('mDNS', () => {
  test('listens at every IPv4 address but loopback, and at loopback when there is no other', () => {
    const machine = new Machine();
    expect(machine.logged()).toEqual(['open 10.0.0.1', 'ask 10.0.0.1']);
    for (const interfaces of [loopback, {}, 'forbidden'] as const) {
      machine.interfaces = interfaces;
      machine.timers.advance(POLL_MS);
      expect(machine.ear.discovery.status.interfaces).toEqual(['127.0.0.1']);
    }
    const many = Array.from({ length: 100 }, (_, i) => address(`10.0.1.${i}`));
    machine.interfaces = { eth0: many };
    machine.timers.advance(POLL_MS);
    expect(machine.ear.discovery.status.interfaces).toHaveLength(16);
  });

  test('announces on a new interface and not on a removed one, reports both, and sends no goodbye', () => {
    const machine = new Machine();
    machine.ear.discovery.announce(announcement('a'));
    machine.logged();
    machine.interfaces = { eth0: [address('10.0.0.1')], wlan0: [address('10.0.0.2'), address('fe80::1')] };
    machine.timers.advance(POLL_MS);
    expect(machine.ear.changes).toBe(1);
    const log = machine.logged();
    expect(log).toEqual(
      expect.arrayContaining(['announce 10.0.0.1 node a', 'announce 10.0.0.2 node a', 'ask 10.0.0.2']),
    );
    expect(log.some((line) => line.startsWith('stop'))).toBe(false);
    machine.interfaces = { wlan0: [address('10.0.0.2')] };
    machine.timers.advance(POLL_MS);
    expect([machine.ear.changes, machine.ear.discovery.status.interfaces]).toEqual([2, ['10.0.0.2']]);
    machine.timers.advance(10 * POLL_MS);
    expect(machine.ear.changes).toBe(2);
  });

  test('repeats its query with backoff, and then every minute', () => {
    const machine = new Machine();
    machine.timers.advance(39_999);
    expect(machine.logged().filter((line) => line === 'ask 10.0.0.1')).toHaveLength(4);
    machine.timers.advance(10 * ASK_MAX_MS);
    expect(machine.logged().filter((line) => line === 'ask 10.0.0.1')).toHaveLength(10);
  });

  test('queries at once on request, but not after it is stopped', async () => {
    const machine = new Machine();
    machine.timers.advance(10 * ASK_MAX_MS);
    machine.logged();
    machine.ear.discovery.search();
    expect(machine.logged()).toEqual(['ask 10.0.0.1']);
    const stopped = machine.ear.discovery.stop();
    machine.timers.advance(1_000);
    await stopped;
    machine.logged();
    machine.ear.discovery.search();
    expect([machine.logged(), machine.timers.size]).toEqual([[], 0]);
  });

  test('a failing socket gives one warning with the remedy and is retried, while the others continue', () => {
    const machine = new Machine();
    machine.interfaces = { eth0: [address('10.0.0.1')], wlan0: [address('10.0.0.2')] };
    machine.failures.set('10.0.0.1', failure('EADDRINUSE'));
    machine.timers.advance(POLL_MS + 10);
    expect(machine.ear.warnings).toEqual([
      expect.stringMatching(/10\.0\.0\.1: another program has exclusive use of port 5353.*--join/),
    ]);
    expect(machine.ear.discovery.status).toMatchObject({ state: 'listening', interfaces: ['10.0.0.2'] });
    machine.failures.set('10.0.0.2', failure('EPERM'));
    machine.ears.get('10.0.0.2')?.failed(failure('EPERM'));
    expect(machine.ear.discovery.status).toMatchObject({ state: 'failed', interfaces: [] });
    machine.timers.advance(5 * RETRY_MS);
    expect(machine.ear.warnings).toHaveLength(2);
    machine.failures.clear();
    machine.timers.advance(2 * RETRY_MS);
    expect(machine.ear.warnings[2]).toBeNull();
    expect(machine.ear.discovery.status).toMatchObject({ state: 'listening', warning: null });
    expect(machine.ear.warnings).toHaveLength(3);
  });

  test('a node that is silent for minutes is dropped; garbage and floods are counted and bounded', () => {
    const machine = new Machine();
    const events = machine.ears.get('10.0.0.1') as ResponderEvents;
    events.onResponse(packetOf(), '10.0.0.7');
    events.onResponse(packetOf(), '10.0.0.7');
    expect(machine.ear.seen).toHaveLength(1);
    events.garbage();
    events.onResponse({ answers: 'x' }, '10.0.0.7');
    events.onResponse(packetOf({ port: 0 }), '10.0.0.7');
    expect(machine.ear.discovery.status.refused).toBe(2);
    for (let i = 0; i < 2_000; i++) {
      const node = i.toString(16).padStart(32, '0');
      const packet = packetOf({ txt: textOf(announcement('a', { node, tag: OTHER_TAG })) });
      const renamed = JSON.parse(
        JSON.stringify(packet).replaceAll(INSTANCE, `${node}.${SERVICE_NAME}`),
        (_, value: unknown) => {
          return (value as { type?: string } | null)?.type === 'Buffer' ? Buffer.from(value as Buffer) : value;
        },
      ) as unknown;
      events.onResponse(renamed, '10.0.0.8');
    }
    expect(machine.ear.discovery.status.sightings).toHaveLength(SIGHTINGS_MAX);
    expect(machine.ear.discovery.status.refused).toBe(2 + 2_000 + 1 - SIGHTINGS_MAX);
    machine.timers.advance(SIGHTING_TTL_MS + POLL_MS);
    expect(machine.ear.discovery.status.sightings).toEqual([]);
    expect(machine.ear.gone).toContain(NODE);
  });

  test('stopping sends a goodbye and leaves no timer, and does not wait for a stuck goodbye', async () => {
    const machine = new Machine();
    machine.ear.discovery.announce(announcement('a'));
    const stopped = machine.ear.discovery.stop();
    expect(machine.logged().at(-1)).toBe('stop 10.0.0.1');
    machine.timers.advance(1);
    await stopped;
    expect(machine.timers.size).toBe(0);
    const stuck = new Machine();
    stuck.isStuck = true;
    const stopping = stuck.ear.discovery.stop();
    stuck.timers.advance(1_000);
    await stopping;
    expect([stuck.timers.size, stuck.logged().at(-1)]).toEqual([0, 'drop 10.0.0.1']);
  });

  test('on real sockets: an unavailable address and a port in use give warnings', async () => {
    const taken = createSocket('udp4');
    await new Promise<void>((resolve) => taken.bind(0, '0.0.0.0', resolve));
    undo.push(() => taken.close());
    const cases = [
      { interfaces: { eth0: [address('192.0.2.77')] }, port: await freeUdpPort() },
      { interfaces: loopback, port: taken.address().port },
    ];
    for (const { interfaces, port } of cases) {
      const ear = new Ear((options) => openMdns({ ...options, port, interfaces: () => interfaces }));
      undo.push(() => ear.discovery.stop());
      ear.discovery.announce(announcement('a'));
      await ear.until(({ warnings }) => warnings.length > 0);
      expect(ear.warnings[0]).toContain('--join');
      expect(ear.discovery.status.state).toBe('failed');
    }
  });

  test('on real sockets: garbage is counted', async (context) => {
    if (problem !== undefined) return context.skip(problem);
    const port = await freeUdpPort();
    let count = 0;
    const done = new Promise<void>((resolve) => {
      const responder = openResponder('127.0.0.1', port, {
        onResponse: () => {},
        failed: (error) => expect.fail(error.message),
        garbage: () => ++count === 3 && resolve(),
      });
      undo.push(() => new Promise<void>((stopped) => responder.stop(stopped)));
    });
    const sender = createSocket('udp4');
    undo.push(() => sender.close());
    const bursts = setInterval(() => {
      for (const bytes of [[], [1, 2, 3], new Array<number>(2_000).fill(0xc0)])
        sender.send(Uint8Array.from(bytes), port, '127.0.0.1');
    }, 20);
    undo.push(() => clearInterval(bursts));
    await done;
  });
});

describe('own addresses', () => {
  const interfaces: Interfaces = {
    lo: [address('127.0.0.1', true), address('::1', true)],
    eth0: [address('fe80::1'), address('fd00::2'), address('192.168.1.7')],
    wlan0: [address('169.254.3.4')],
  };

  test.each([
    ['0.0.0.0', ['http://192.168.1.7:7717', 'http://169.254.3.4:7717']],
    ['::', ['http://192.168.1.7:7717', 'http://[fd00::2]:7717', 'http://169.254.3.4:7717']],
    ['127.0.0.1', ['http://127.0.0.1:7717']],
    ['::1', ['http://[::1]:7717']],
    ['192.168.1.7', ['http://192.168.1.7:7717']],
    ['nas.local', ['http://nas.local:7717']],
    ['fe80::1', []],
    ['fe80::1%eth0', []],
  ])('of a node that listens at %s', (host, urls) => {
    expect(ownUrls(host, 7717, false, interfaces)).toEqual(urls);
  });

  test('with TLS, without a network, and with too many', () => {
    expect(ownUrls('::', 443, true, { lo: interfaces['lo'] })).toEqual(['https://127.0.0.1:443']);
    const many = Array.from({ length: 100 }, (_, i) => address(`10.0.0.${i}`));
    expect(ownUrls('0.0.0.0', 1, false, { many })).toHaveLength(OWN_URLS_MAX);
  });

  test('the LAN comes before a VPN, and the bridges of containers and virtual machines are left out', () => {
    const names = ['docker0', 'br-0a1b2c3d4e5f', 'virbr0', 'vEthernet (WSL)', 'tailscale0', 'br0', 'br-lan'];
    const all = Object.fromEntries(names.map((name, i) => [name, [address(`10.0.0.${i}`)]]));
    const urls = ownUrls('0.0.0.0', 1, false, { usb0: [address('169.254.0.9')], ...all });
    expect(urls.map((url) => new URL(url).hostname)).toEqual(['10.0.0.5', '10.0.0.6', '10.0.0.4', '169.254.0.9']);
    expect(ownUrls('0.0.0.0', 1, false, { docker0: all['docker0'] })).toEqual(['http://127.0.0.1:1']);
  });

  test('any number of Docker networks are neither announced nor ahead of the LAN', () => {
    const bridges = Array.from({ length: 20 }, (_, i) => [`br-${1e11 + i}`, [address(`192.168.${16 + i}.1`)]]);
    const all: Interfaces = {
      ...Object.fromEntries(bridges),
      named: [address('172.18.0.1')],
      eth0: [address('10.0.0.5')],
    };
    expect(networkAddressesOf(all)).toEqual(['10.0.0.5', '172.18.0.1']);
    expect(lanAddressesOf('0.0.0.0', all).map((each) => each.address)).toEqual(['172.18.0.1', '10.0.0.5']);
    const announcement = { port: 1, isTls: false, tag: 'tag', node: 'a'.repeat(32), name: 'nas', version: 1 };
    expect(JSON.stringify(announcedRecords(announcement, all))).not.toContain('192.168.');
  });

  test('only a change of externally reachable addresses counts as a change', () => {
    const before = fingerprintOf(interfaces);
    expect(fingerprintOf({ eth0: interfaces['eth0'], lo: [], wlan0: interfaces['wlan0'] })).toBe(before);
    expect(fingerprintOf({ ...interfaces, eth0: [address('192.168.1.8')] })).not.toBe(before);
  });

  test('an IPv4-mapped IPv6 address is not announced', () => {
    expect(['::ffff:10.0.0.1', '::ffff:a00:1', 'fd00::1', '2001:db8::1'].map(isDiallable)).toEqual([
      false,
      false,
      true,
      true,
    ]);
  });
});
