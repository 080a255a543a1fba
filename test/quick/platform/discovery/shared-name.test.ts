/** The responder for a shared name, on recorded sockets and fake timers. test/daily/e2e/browser/tablet.test.ts uses real ones. */
import { expect, test } from 'vitest';
import { type Interfaces, lanAddressesOf, links6Of } from '../../../../src/platform/discovery/addresses.ts';
import type { ResponderEvents, Sender } from '../../../../src/platform/discovery/responder.ts';
import { type NameMembers, SharedName } from '../../../../src/platform/discovery/shared-name.ts';
import { FakeTimers } from '../../../support/fake-timers.ts';

const NAME = 'shop.local';
const WIRE = { address: '10.0.0.5', subnet: '10.0.0.0/24' };
const WIFI = { address: '192.168.4.5', subnet: '192.168.4.0/22' };
const ALIVE = ['10.0.0.2', '192.168.7.2'];

interface Packet {
  readonly type: string;
  readonly answers?: readonly { readonly data: string; readonly ttl: number; readonly flush: boolean }[];
  readonly additionals?: readonly { readonly type: string }[];
}

function start(first: Partial<NameMembers> = {}) {
  const timers = new FakeTimers();
  const sockets = new Map<string, ResponderEvents>();
  const responses: { at: string; to: Sender | null; packet: Packet }[] = [];
  const name = new SharedName({
    name: NAME,
    timers,
    open(at, _, events) {
      sockets.set(at, events);
      return {
        send(packet, to = null, sent) {
          if ((packet as Packet).type === 'response') responses.push({ at, to, packet: packet as Packet });
          sent?.();
        },
        drop: () => void sockets.delete(at),
      };
    },
  });
  const known = new Set([WIRE.address, WIFI.address, ...ALIVE]);
  const update = (changes: Partial<NameMembers>): void =>
    name.update({ isServing: true, own: [WIRE, WIFI], alive: ALIVE, known, ...changes });
  update(first);
  return {
    ...{ name, timers, sockets, responses, update },
    /** Returns the distinct responses since the last call. `!` marks the cache-flush bit. */
    sentWithin: (ms: number): string[] => {
      timers.advance(ms);
      const texts = responses.splice(0).map(({ at, packet }) => {
        const records = packet.answers?.map(({ data, ttl, flush }) => `${data}/${ttl}${flush ? '!' : ''}`);
        return `${at}: ${records?.join(' ')}`;
      });
      return [...new Set(texts)];
    },
    ask: (address: string, port = 5_353, type = 'A'): void => {
      for (const [at, events] of sockets)
        if (at.includes(':') === address.includes(':'))
          events.onQuery?.({ id: 7, questions: [{ name: 'SHOP.local', type }] }, { address, port });
    },
    hear: (data: string, ttl = 120): void => {
      for (const events of sockets.values())
        events.onResponse({ answers: [{ type: 'A', name: NAME, ttl, data }] }, data);
    },
  };
}

const ON_WIRE = '10.0.0.5: 10.0.0.5/10! 10.0.0.2/10!';
const ON_WIFI = '192.168.4.5: 192.168.4.5/10! 192.168.7.2/10!';

test('each interface answers its own clients, with the live members of its subnet', () => {
  const { sentWithin, ask } = start();
  expect(sentWithin(6_000)).toEqual([ON_WIRE, ON_WIFI]);
  expect(sentWithin(30_000)).toEqual([]);
  ask('192.168.5.9');
  expect(sentWithin(2_000)).toEqual([ON_WIFI]);
});

test("a dead member's address is flushed from caches without a query", () => {
  const { sentWithin, update } = start();
  sentWithin(6_000);
  update({ alive: ['192.168.7.2'] });
  expect(sentWithin(500)).toEqual(['10.0.0.5: 10.0.0.5/10!']);
});

test('a goodbye withdraws only its own address, and flushes nothing', async () => {
  const { sentWithin, name, update, ask, sockets, timers } = start({ own: [WIRE] });
  sentWithin(6_000);
  update({ own: [WIRE], isServing: false });
  expect(sentWithin(500)).toEqual(['10.0.0.5: 10.0.0.5/0']);
  ask('10.0.0.9');
  expect(sentWithin(5_000)).toEqual([]);
  update({ own: [WIRE] });
  expect(sentWithin(6_000)).toEqual([ON_WIRE]);
  await name.stop();
  expect([sentWithin(0), sockets.size, timers.size]).toEqual([['10.0.0.5: 10.0.0.5/0'], 0, 0]);
});

test('a member stays silent while a foreign device has the name, but does not give it up later', () => {
  const { sentWithin, hear, name, ask } = start({ own: [WIRE] });
  hear('10.0.0.2');
  hear('10.0.0.99');
  expect(sentWithin(9_000)).toEqual([]);
  expect(name.status).toEqual({ isAnswering: false, conflicts: ['10.0.0.99'], failure: null });
  expect(sentWithin(6_000)).toEqual([ON_WIRE]);
  for (let i = 100; i < 200; i++) hear(`10.0.0.${i}`);
  ask('10.0.0.9');
  expect(sentWithin(1_000)).toEqual([ON_WIRE]);
  expect(name.status.conflicts).toHaveLength(4);
});

test('a member that joins reports no conflict with the members that it hears first', () => {
  const { hear, name, update } = start({ isServing: false, known: new Set() });
  hear('10.0.0.2');
  expect(name.status.conflicts).toEqual([]);
  update({});
  expect(name.status.conflicts).toEqual([]);
});

test('a one-shot query gets a direct answer, only from its own subnet, and one for IPv6 gets a denial', () => {
  const { sentWithin, ask, responses } = start();
  sentWithin(6_000);
  ask('10.0.0.9', 40_000, 'AAAA');
  expect(responses.splice(0)).toMatchObject([
    { to: { address: '10.0.0.9', port: 40_000 }, packet: { id: 7, answers: [], additionals: [{ type: 'NSEC' }] } },
  ]);
  ask('10.0.0.9', 40_000);
  ask('203.0.113.9', 40_000);
  expect(sentWithin(2_000)).toEqual(['10.0.0.5: 10.0.0.5/10 10.0.0.2/10']);
});

const DUAL_STACK = {
  eth0: [
    { family: 'IPv4', address: WIRE.address },
    { family: 'IPv6', address: 'fe80::5', cidr: 'fe80::5/64', scopeid: 2 },
    { family: 'IPv6', address: 'fd00::5', cidr: 'fd00::5/64', scopeid: 0 },
  ],
  wlan0: [{ family: 'IPv4', address: WIFI.address }],
} as unknown as Interfaces;
const links6 = links6Of(DUAL_STACK, 'linux');

test('an interface with IPv6 gives the same answers there at once, only to its own link', async () => {
  const { sentWithin, ask, responses, name, sockets } = start({ links6 });
  expect(sentWithin(6_000)).toEqual([ON_WIRE, '::%eth0: 10.0.0.5/10! 10.0.0.2/10!', ON_WIFI]);
  for (const near of ['fe80::9%eth0', 'fd00::9']) {
    ask(near, 40_000);
    expect(sentWithin(0)).toEqual(['::%eth0: 10.0.0.5/10 10.0.0.2/10']);
  }
  for (const far of ['fe80::9%wlan0', '2001:db8::9']) ask(far, 40_000);
  ask('fe80::9%eth0', 40_000, 'AAAA');
  expect(responses.splice(0)).toMatchObject([
    { at: '::%eth0', packet: { answers: [], additionals: [{ type: 'NSEC' }] } },
  ]);
  ask('fe80::9%eth0');
  expect(sentWithin(0)).toContain('::%eth0: 10.0.0.5/10! 10.0.0.2/10!');
  await name.stop();
  expect(sentWithin(0)).toContain('::%eth0: 10.0.0.5/0');
  expect(sockets.size).toBe(0);
  expect(links6Of(DUAL_STACK, 'win32').get(WIRE.address)?.zone).toBe('2');
});

test('IPv6 can come late, fail and go, while IPv4 keeps answering', () => {
  const { sentWithin, ask, name, sockets, update } = start();
  sentWithin(6_000);
  update({ links6 });
  sockets.get('::%eth0')!.failed(new Error('The address is still tentative.'));
  update({ links6 });
  expect([sockets.has('::%eth0'), name.status.failure]).toEqual([false, null]);
  ask('10.0.0.9');
  expect(sentWithin(3_000)).toEqual([ON_WIRE]);
  update({ links6 });
  expect(sockets.has('::%eth0')).toBe(true);
  update({});
  expect([...sockets.keys()]).toEqual([WIRE.address, WIFI.address]);
});

test('many queries cause few responses, and another client still gets its own', () => {
  const { sentWithin, ask, responses } = start();
  sentWithin(6_000);
  for (let i = 0; i < 1_000; i++) for (const port of [5_353, 40_000]) ask('10.0.0.9', port);
  ask('10.0.0.10', 40_000);
  expect(responses).toHaveLength(1 + 8 + 1);
});

test('a failed socket is reported, and reopened after a minute', () => {
  const { sentWithin, sockets, name, update } = start({ own: [WIRE] });
  sockets.get(WIRE.address)?.failed(Object.assign(new Error('bind'), { code: 'EADDRINUSE' }));
  expect(sentWithin(60_000)).toEqual([]);
  expect(name.status.failure).toBe('10.0.0.5: another program has exclusive use of port 5353');
  update({ own: [WIRE] });
  expect([sentWithin(6_000), name.status.failure]).toEqual([[ON_WIRE], null]);
});

test('a node that is bound to one address answers only there', () => {
  const info = (cidr: string, internal = false) =>
    ({ address: cidr.split('/')[0] ?? '', cidr, internal, family: 'IPv4', mac: '', netmask: '' }) as const;
  const interfaces = { lo: [info('127.0.0.1/8', true)], eth: [info('10.0.0.5/24')], wlan: [info('192.168.4.5/22')] };
  expect(lanAddressesOf('0.0.0.0', interfaces)).toEqual([WIRE, WIFI]);
  expect(lanAddressesOf(WIFI.address, interfaces)).toEqual([WIFI]);
});
