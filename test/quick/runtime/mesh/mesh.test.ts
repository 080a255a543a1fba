/**
 * The mesh: which node dials which, when, and at which address. The clock and the network are fakes, so all times are
 * exact.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Discovery } from '../../../../src/platform/discovery/contract.ts';
import { memoryLan, type MemoryLan } from '../../../support/network/memory-discovery.ts';
import { attachSyncServer, dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { AddressBook, ADDRESSES_MAX, WRONG_ADDRESS_MS } from '../../../../src/runtime/mesh/address-book.ts';
import type { Connection, Dial, DialOnce } from '../../../../src/platform/transport/contract.ts';
import { KICK_PAUSE_MS, kicked, REDIAL_CAP_MS } from '../../../../src/platform/transport/redial.ts';
import { DIALS_MAX, DOUBTFUL_DIALS_MAX, HELLO_TIMEOUT_MS, SHARED_MS } from '../../../../src/runtime/mesh/dialler.ts';
import { meshInNode } from '../../../../src/runtime/mesh/member-choice.ts';
import type { Mesh, MeshLink, MeshOptions, Refusal } from '../../../../src/runtime/mesh/mesh.ts';
import { OWN_ADDRESS_MS, OWN_NAME_MS } from '../../../../src/runtime/mesh/own-addresses.ts';
import { MEMBERS_MAX } from '../../../../src/core/cluster/membership.ts';
import { type Candidate, LEAF_LINK_COUNT, membersOfLeaf, pairRank } from '../../../../src/runtime/mesh/ranking.ts';
import { FakeTimers } from '../../../support/fake-timers.ts';

const LAN = REDIAL_CAP_MS.lan;
const SELF = '5';

class FakeConnection implements Connection {
  readonly remote = 'fake';
  readonly bufferedBytes = 0;
  onMessage = (): void => {};
  onClose: (code: string, reason: string) => void = () => {};
  readonly #timers: FakeTimers;
  isOver = false;
  /** Ends with this one. */
  other: FakeConnection | undefined;
  constructor(timers: FakeTimers) {
    this.#timers = timers;
  }
  send(): void {}
  close(code: string, reason: string): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#timers.setTimeout(() => this.onClose(code, reason), 0);
    this.other?.close(code, reason);
  }
}

/** What is at an address: a node that answers, one that refuses at once, one that swallows packets, one that accepts and is silent. */
type Place = { readonly node: string } | 'refuses' | 'swallows' | 'silent' | { readonly closes: string };

/** One mesh in a network that is a table of places. */
class World {
  readonly timers = new FakeTimers();
  readonly places = new Map<string, Place>();
  readonly dials: { readonly url: string; readonly atMs: number }[] = [];
  readonly failedNodes: string[] = [];
  readonly links: { readonly node: string; readonly link: MeshLink; readonly connection: FakeConnection }[] = [];
  /** How dialled connections ended. */
  readonly closes: string[] = [];
  /** Dials under way, and the most there were. */
  open = 0;
  openMax = 0;
  readonly mesh: Mesh;
  luck = 0.5;

  constructor(options: Partial<MeshOptions> = {}) {
    this.mesh = meshInNode({
      self: () => SELF,
      role: 'member',
      dial: this.#dial,
      accept: (connection, link) => this.#accept(connection as FakeConnection, link),
      dialFailed: (node) => this.failedNodes.push(node),
      redialCapMs: LAN,
      dialTimeoutMs: 3_000,
      urlsOf: (text) => {
        if (!text.startsWith('fake:')) throw new Error('no known address');
        return [text];
      },
      random: () => this.luck,
      timers: this.timers,
      ...options,
    });
  }

  readonly #behind = new WeakMap<Connection, Place>();

  readonly #dial: DialOnce = (url, opened, failed) => {
    this.dials.push({ url, atMs: this.timers.now() });
    this.openMax = Math.max(this.openMax, ++this.open);
    let isOver = false;
    const settle = (act: () => void, ms: number): unknown =>
      this.timers.setTimeout(() => {
        isOver = true;
        this.open--;
        act();
      }, ms);
    const place = this.places.get(url) ?? 'refuses';
    let timer: unknown;
    if (place === 'refuses') timer = settle(() => failed(new Error(`${url} refuses`)), 1);
    else if (place !== 'swallows') {
      const connection = new FakeConnection(this.timers);
      this.#behind.set(connection, place);
      timer = settle(() => opened(connection), 1);
    }
    return {
      cancel: () => {
        if (isOver) return;
        isOver = true;
        this.open--;
        this.timers.clearTimeout(timer);
      },
    };
  };

  #accept(connection: FakeConnection, link: MeshLink): void {
    const place = this.#behind.get(connection);
    connection.onClose = (code) => this.closes.push(code);
    if (typeof place !== 'object') return;
    if ('closes' in place) return connection.close(place.closes, 'so it is');
    this.links.push({ node: place.node, link, connection });
    this.timers.setTimeout(() => {
      if (place.node === SELF) connection.close('SelfConnection', 'this is the same node');
      else link.identified(place.node);
    }, 1);
  }

  /** A connection that came in by itself. */
  incoming(node: string): { link: MeshLink; connection: FakeConnection } {
    const connection = new FakeConnection(this.timers);
    const link = this.mesh.accepted(connection);
    link.identified(node);
    return { link, connection };
  }

  /** Which addresses were dialled since the last call. */
  dialled(): string[] {
    return this.dials.splice(0).map(({ url }) => url);
  }

  target(node: string | null): ReturnType<Mesh['status']>['targets'][number] | undefined {
    return this.mesh.status().targets.find((target) => target.node === node);
  }
}

const member = (node: string, ...addresses: string[]) => ({ node, addresses });

describe('late dials', () => {
  const lateDialMs = 45_000;

  test('a dead address does not delay the next one, and no connection stays open', () => {
    const world = new World({ lateDialMs });
    world.places.set('fake:dead', 'swallows').set('fake:9', { node: '9' });
    world.mesh.setMembers([member('9', 'fake:dead', 'fake:9')]);
    world.timers.advance(3_010);
    expect([world.target('9')?.state, world.open]).toEqual(['linked', 1]);
    world.timers.advance(lateDialMs);
    expect(world.open).toBe(0);
  });

  test('there is one per address, failures are reported on time, and stopping ends it', () => {
    const world = new World({ lateDialMs });
    world.places.set('fake:9', 'swallows');
    world.mesh.setMembers([member('9', 'fake:9')]);
    world.timers.advance(3_000);
    expect(world.failedNodes).toEqual(['9']);
    world.timers.advance(200_000);
    world.mesh.stop();
    expect([world.openMax, world.open, world.timers.size]).toEqual([2, 0, 0]);
  });

  test.each(['linked', 'forgotten'])('a connection to a node that is %s by then is closed', (state) => {
    const answers: ((connection: Connection) => void)[] = [];
    const dial: DialOnce = (_url, opened) => {
      answers.push(opened);
      return { cancel: () => {} };
    };
    const world = new World({ lateDialMs, dial });
    world.mesh.setMembers([member('9', 'fake:9')]);
    world.timers.advance(10_000);
    if (state === 'linked') world.incoming('9');
    else world.mesh.setMembers([]);
    const connection = new FakeConnection(world.timers);
    answers[0]?.(connection);
    expect([connection.isOver, world.mesh.status().dialling]).toEqual([true, 0]);
  });
});

describe('who dials', () => {
  test('the node with the lower id dials at once, the other only after the grace period', () => {
    const world = new World();
    world.places.set('fake:9', { node: '9' }).set('fake:1', { node: '1' });
    world.mesh.setMembers([member('9', 'fake:9'), member('1', 'fake:1')]);
    world.timers.advance(1_999);
    expect(world.dialled()).toEqual(['fake:9']);
    expect(world.target('9')?.state).toBe('linked');
    world.timers.advance(1);
    expect(world.dialled()).toEqual(['fake:1']);
    world.timers.advance(10);
    expect(world.target('1')?.state).toBe('linked');
  });

  test('the node with the higher id does not dial a peer that connected within the grace period, or before it was known', () => {
    const world = new World();
    world.mesh.setMembers([member('1', 'fake:1')]);
    world.timers.advance(1_000);
    world.incoming('1');
    world.incoming('2');
    world.mesh.setMembers([member('1', 'fake:1'), member('2', 'fake:2'), member('9', 'fake:9')]);
    world.incoming('9');
    world.timers.advance(60_000);
    expect(world.dialled()).toEqual([]);
  });

  test('after a link is lost both redial, and the node with the higher id adds the grace period', () => {
    const world = new World();
    world.mesh.setMembers([member('1', 'fake:1'), member('9', 'fake:9')]);
    const one = world.incoming('1');
    const nine = world.incoming('9');
    world.timers.advance(20_000);
    one.connection.close('Lost', 'gone');
    nine.connection.close('Lost', 'gone');
    world.timers.advance(0);
    expect([world.target('1')?.nextAttemptMs, world.target('9')?.nextAttemptMs]).toEqual([2_000, 125]);
  });

  test('a join URL is dialled at once, regardless of node ids', () => {
    const world = new World();
    world.mesh.join('fake:seed');
    world.timers.advance(0);
    expect(world.dialled()).toEqual(['fake:seed']);
    expect(() => world.mesh.join('what?')).toThrow('no known address');
  });

  test('a leaf dials three members at once, and replaces one that fails twice', () => {
    const nodes = Array.from({ length: 10 }, (_, i) => `1${i}`);
    const world = new World({ role: 'leaf', self: () => '99' });
    const ranked = nodes.toSorted((one, other) => pairRank('99', one) - pairRank('99', other));
    for (const node of nodes) world.places.set(`fake:${node}`, { node });
    world.places.set(`fake:${ranked[0]}`, 'refuses');
    world.mesh.setMembers(nodes.map((node) => member(node, `fake:${node}`)));
    world.timers.advance(60_000);
    const linked = world.mesh.status().targets.filter(({ state }) => state === 'linked');
    expect(new Set(linked.map(({ node }) => node))).toEqual(new Set(ranked.slice(1, 1 + LEAF_LINK_COUNT)));
    expect(world.dials.filter(({ url }) => url === `fake:${ranked[0]}`)).toHaveLength(2);
  });

  test('a leaf is never dialled: an incoming link from an unlisted node creates no target', () => {
    const world = new World();
    const { connection } = world.incoming('leaf');
    expect(world.mesh.status().targets).toEqual([]);
    connection.close('Lost', 'gone');
    world.timers.advance(60_000);
    expect([world.dialled(), world.timers.size]).toEqual([[], 0]);
  });

  test('the node itself never becomes a target, from any source', () => {
    const world = new World();
    world.mesh.setMembers([member(SELF, 'fake:me')]);
    world.mesh.sighted(member(SELF, 'fake:me'));
    world.timers.advance(60_000);
    expect(world.dialled()).toEqual([]);
  });
});

describe.each(['member', 'leaf'] as const)(
  'a join URL that is also the address of a known node, dialled by a %s',
  (role) => {
    /** One that knows 9 from an earlier run, and joins `fake:seed`. */
    function returning(seed: Place, ...addresses: string[]): World {
      const world = new World({ role });
      world.places.set('fake:seed', seed).set('fake:9', { node: '9' });
      world.mesh.join('fake:seed');
      world.mesh.setMembers([member('9', ...addresses)]);
      return world;
    }

    test('is dialled once if that node answers, and becomes its address', () => {
      const world = returning({ node: '9' }, 'fake:seed', 'fake:9');
      world.timers.advance(60_000);
      expect(world.dialled()).toEqual(['fake:seed']);
      expect(world.mesh.status().targets).toMatchObject([{ node: '9', state: 'linked', sources: ['member', 'join'] }]);
    });

    test("connects to another node that answers there, and the known node's next address is tried at once", () => {
      const world = returning({ node: '7' }, 'fake:seed', 'fake:9');
      world.timers.advance(4);
      expect(world.dialled()).toEqual(['fake:seed', 'fake:9']);
      expect([world.target('7')?.state, world.target('9')?.state]).toEqual(['linked', 'linked']);
      expect([world.target('7')?.addresses, world.target('9')?.addresses]).toEqual([['fake:seed'], ['fake:9']]);
    });

    test('does not delay the next address if it is unreachable', () => {
      const refusing = returning('refuses', 'fake:seed', 'fake:9');
      refusing.timers.advance(3);
      const swallowing = returning('swallows', 'fake:seed', 'fake:9');
      swallowing.timers.advance(3_002);
      for (const world of [refusing, swallowing]) expect(world.target('9')?.state).toBe('linked');
      const other = returning('swallows', 'fake:9', 'fake:seed');
      other.timers.advance(2);
      expect(other.target('9')?.state).toBe('linked');
    });

    test('keeps being dialled if the node is no longer listed, or has connected by itself', () => {
      const forgotten = returning('swallows', 'fake:seed');
      const met = returning('swallows', 'fake:seed');
      for (const world of [forgotten, met]) world.timers.advance(10);
      forgotten.mesh.setMembers([]);
      met.incoming('9');
      for (const world of [forgotten, met]) {
        expect([world.open, world.mesh.status().dialling, world.target(null)?.state]).toEqual([1, 1, 'dialling']);
        world.mesh.stop();
        expect([world.open, world.timers.size]).toEqual([0, 0]);
      }
    });

    test('is dialled again for the node if the first attempt may have been lost', () => {
      const world = new World({ role });
      world.places.set('fake:seed', 'swallows');
      world.mesh.join('fake:seed');
      world.timers.advance(SHARED_MS + 1);
      world.places.set('fake:seed', { node: '9' });
      world.mesh.setMembers([member('9', 'fake:seed')]);
      world.timers.advance(2);
      expect(world.target('9')?.state).toBe('linked');
    });
  },
);

describe('addresses', () => {
  test('are tried in turn without a pause, starting with the last one that worked', () => {
    const world = new World();
    const addresses = ['fake:a', 'fake:b', 'fake:c'];
    world.places.set('fake:c', { node: '9' });
    world.mesh.setMembers([member('9', ...addresses)]);
    world.timers.advance(10);
    expect(world.dialled()).toEqual(addresses);
    world.timers.advance(20_000);
    world.places.set('fake:c', 'refuses');
    world.links[0]?.connection.close('Lost', 'gone');
    world.timers.advance(140);
    expect(world.dialled()).toEqual(['fake:c', 'fake:a', 'fake:b']);
    expect(world.failedNodes).toEqual(['9']);
  });

  test('an address that drops packets costs one attempt timeout', () => {
    const world = new World();
    world.places.set('fake:a', 'swallows').set('fake:b', { node: '9' });
    world.mesh.setMembers([member('9', 'fake:a', 'fake:b')]);
    world.timers.advance(2_999);
    expect(world.dialled()).toEqual(['fake:a']);
    world.timers.advance(5);
    expect(world.target('9')).toMatchObject({ state: 'linked', lastError: null, failures: 0 });
    expect(world.open).toBe(0);
  });

  test('a connection that is accepted but sends no hello times out', () => {
    const world = new World();
    world.places.set('fake:a', 'silent').set('fake:b', { node: '9' });
    world.mesh.setMembers([member('9', 'fake:a', 'fake:b')]);
    world.timers.advance(HELLO_TIMEOUT_MS);
    expect(world.target('9')).toMatchObject({ state: 'dialling', lastError: null });
    world.timers.advance(5);
    expect(world.target('9')?.state).toBe('linked');
  });

  test('a connection without a hello is closed even if the peer has connected meanwhile', () => {
    const world = new World();
    world.places.set('fake:a', 'silent');
    world.mesh.setMembers([member('9', 'fake:a')]);
    world.timers.advance(10);
    world.incoming('9');
    world.timers.advance(HELLO_TIMEOUT_MS);
    expect(world.closes).toEqual(['Silence']);
    expect([world.target('9')?.state, world.timers.size, world.mesh.status().dialling]).toEqual(['linked', 0, 0]);
  });

  test('the dial of a node that is no longer listed is cancelled, and listing it again starts only one', () => {
    const world = new World();
    world.places.set('fake:a', 'silent');
    world.mesh.setMembers([member('9', 'fake:a')]);
    world.timers.advance(10);
    world.mesh.setMembers([]);
    expect(world.mesh.status()).toMatchObject({ targets: [], dialling: 0 });
    world.mesh.setMembers([member('9', 'fake:a')]);
    world.timers.advance(10);
    expect([world.closes, world.mesh.status().dialling]).toEqual([['Refused'], 1]);
  });

  test('an address where another node answers is dropped for the target, and the link counts for the other node', () => {
    const world = new World();
    world.places.set('fake:a', { node: '8' }).set('fake:b', { node: '9' });
    world.mesh.setMembers([member('9', 'fake:a', 'fake:b'), member('8')]);
    world.timers.advance(10);
    expect(world.dialled()).toEqual(['fake:a', 'fake:b']);
    expect([world.target('8')?.state, world.target('9')?.state]).toEqual(['linked', 'linked']);
    expect(world.target('9')?.addresses).toEqual(['fake:b']);
    // The same list again does not bring it back; one in which it is new does.
    world.mesh.setMembers([member('9', 'fake:a', 'fake:b'), member('8')]);
    expect(world.target('9')?.addresses).toEqual(['fake:b']);
    world.mesh.sighted(member('9', 'fake:a'));
    expect(world.target('9')?.addresses).toEqual(['fake:b', 'fake:a']);
  });

  test('an address where another node answered is retried after some time', () => {
    const world = new World();
    world.places.set('fake:a', { node: '8' });
    world.mesh.setMembers([member('9', 'fake:a')]);
    world.timers.advance(WRONG_ADDRESS_MS - 1_000);
    expect(world.dialled()).toEqual(['fake:a']);
    expect(world.target('9')?.lastError).toContain('no known address');
    world.places.set('fake:a', { node: '9' });
    world.timers.advance(61_000);
    expect(world.target('9')?.state).toBe('linked');
  });

  test('an address where another node answered is retried after a network change', () => {
    const world = new World();
    world.places.set('fake:a', { node: '8' });
    world.mesh.setMembers([member('9', 'fake:a')]);
    world.timers.advance(10_000);
    world.places.set('fake:a', { node: '9' });
    world.mesh.kickAll();
    world.timers.advance(10);
    expect(world.target('9')?.state).toBe('linked');
  });

  test('own addresses are not dialled: configured ones never, detected ones for a while', () => {
    const world = new World();
    world.mesh.setOwnAddresses(['fake:mine']);
    world.places.set('fake:me', { node: SELF }).set('fake:mine', { node: SELF });
    world.mesh.join('fake:mine');
    world.mesh.join('fake:me');
    world.mesh.setMembers([member('9', 'fake:mine', 'fake:me')]);
    world.timers.advance(OWN_ADDRESS_MS - 1_000);
    // Once for both of those that have it.
    expect(world.dialled()).toEqual(['fake:me']);
    world.timers.advance(62_000);
    expect(world.dialled().length).toBeGreaterThanOrEqual(1);
    world.timers.advance(30_000);
    world.places.set('fake:me', { node: '9' });
    world.mesh.kickAll();
    world.timers.advance(2_000);
    expect(world.target('9')).toMatchObject({ state: 'linked', sources: ['member', 'join'] });
  });

  test('a host name that resolved to this node is retried soon, because it may resolve to others too', () => {
    for (const [url, count] of [
      ['ws://hearsay.example:7717/v1/sync', 3],
      ['ws://10.0.0.1:7717/v1/sync', 1],
      ['ws://[fd00::1]:7717/v1/sync', 1],
    ] as const) {
      const world = new World({ urlsOf: (text) => [text] });
      world.places.set(url, { node: SELF });
      world.mesh.join(url);
      world.timers.advance(3 * OWN_NAME_MS + LAN);
      expect(world.dialled().length).toBeGreaterThanOrEqual(count);
      world.places.set(url, { node: '9' });
      world.timers.advance(OWN_NAME_MS + LAN);
      expect(world.target('9')?.state).toBe(count > 1 ? 'linked' : undefined);
    }
  });

  test('a join URL becomes an address of the node that answers, and moves if another node answers', () => {
    const world = new World();
    world.places.set('fake:seed', { node: '9' });
    world.mesh.join('fake:seed');
    world.timers.advance(10);
    expect(world.mesh.status().targets).toMatchObject([{ node: '9', state: 'linked', addresses: ['fake:seed'] }]);
    world.timers.advance(20_000);
    // Reinstalled: same address, another id; the node that was is not heard of again.
    world.places.set('fake:seed', { node: '7' });
    world.links[0]?.connection.close('Lost', 'gone');
    world.timers.advance(1_000);
    expect(world.mesh.status().targets).toMatchObject([{ node: '7', state: 'linked', addresses: ['fake:seed'] }]);
    expect(world.dialled()).toEqual(['fake:seed', 'fake:seed']);
  });

  test('behind a load balancer, the backoff belongs to the join URL, not to members without an address', () => {
    const world = new World({ role: 'leaf' });
    world.mesh.setMembers(['7', '8', '9'].map((node) => ({ node, addresses: [] })));
    world.places.set('fake:all', { node: '7' });
    world.mesh.join('fake:all');
    world.timers.advance(60_000);
    for (const node of ['8', '9']) {
      world.places.set('fake:all', { node });
      world.links.at(-1)?.connection.close('Closing', 'It restarts.');
      world.timers.advance(500);
      expect(world.target(node)?.state).toBe('linked');
    }
  });

  test('two join URLs of one node form one target with both addresses', () => {
    const world = new World();
    world.places.set('fake:x', { node: '9' }).set('fake:y', { node: '9' });
    world.mesh.join('fake:x');
    world.mesh.join('fake:y');
    world.timers.advance(20_000);
    expect(world.mesh.status().targets).toHaveLength(1);
    world.places.set('fake:x', 'refuses').set('fake:y', { node: '9' });
    for (const { connection } of world.links) connection.close('Lost', 'gone');
    world.dialled();
    world.timers.advance(1_000);
    expect(world.target('9')?.state).toBe('linked');
    expect(world.dialled()).toContain('fake:y');
  });

  test('invalid addresses are skipped and counted, and long lists are truncated', () => {
    const world = new World();
    world.mesh.setMembers([member('9', 'http://', 'fake:a')]);
    expect(world.target('9')?.addresses).toEqual(['fake:a']);
    expect(world.mesh.status().refusedAddresses).toBe(1);
    world.mesh.setMembers([member('9', ...Array.from({ length: 1_000 }, (_, i) => `fake:${i}`))]);
    expect(world.target('9')?.addresses).toHaveLength(ADDRESSES_MAX);
  });

  test('[book] many addresses from one source do not displace those from other sources', () => {
    const book = new AddressBook();
    book.set(
      'member',
      Array.from({ length: 100 }, (_, i) => `m${i}`),
    );
    book.set(
      'sighting',
      Array.from({ length: 100 }, (_, i) => `s${i}`),
    );
    book.set('join', ['j']);
    book.worked('m3');
    const candidates = book.candidates(0, () => false);
    expect(candidates.slice(0, 5)).toEqual(['m3', 's0', 'j', 'm0', 's1']);
    expect(candidates).toHaveLength(ADDRESSES_MAX);
  });
});

describe('redialling', () => {
  test('continues forever, with capped backoff, and every failed round is reported', () => {
    const world = new World();
    world.luck = 0.999;
    world.mesh.setMembers([member('9', 'fake:9')]);
    world.timers.advance(100_000);
    const starts = world.dials.map(({ atMs }) => atMs);
    const pauses = starts.slice(1).map((atMs, i) => Math.round(atMs - (starts[i] as number)));
    expect(pauses.slice(0, 7)).toEqual([251, 501, 1_000, 1_999, 3_997, 4_996, 4_996]);
    expect(new Set(pauses.slice(5))).toEqual(new Set([4_996]));
    expect(world.failedNodes).toHaveLength(starts.length);
  });

  test('a node without an address is reported as unreachable until it connects', () => {
    const world = new World();
    world.mesh.setMembers([member('9')]);
    world.timers.advance(10_000);
    expect([world.dialled(), world.target('9')?.lastError]).toEqual([[], expect.stringContaining('no known address')]);
    const failedCount = world.failedNodes.length;
    expect(failedCount).toBeGreaterThanOrEqual(3);
    world.incoming('9');
    world.timers.advance(60_000);
    expect(world.failedNodes).toHaveLength(failedCount);
  });

  test('a failed dial of a join URL whose node is unknown reports no failed node', () => {
    const world = new World();
    world.mesh.join('fake:seed');
    world.timers.advance(10_000);
    expect(world.dialled().length).toBeGreaterThan(3);
    expect(world.failedNodes).toEqual([]);
  });

  test('an address that refuses permanently is retried rarely', () => {
    const world = new World();
    world.places.set('fake:other', { closes: 'ClusterMismatch' });
    world.mesh.join('fake:other');
    world.timers.advance(20_000);
    expect(world.dialled().length).toBeLessThan(10);
    expect(world.target(null)?.lastError).toBe('ClusterMismatch: so it is');
  });

  test('a forbidden origin is a refusal at a join URL, but not at an address that a member advertises', () => {
    const world = new World({ role: 'leaf' });
    for (const url of ['fake:joined', 'fake:advertised']) world.places.set(url, { closes: 'OriginForbidden' });
    world.mesh.join('fake:joined');
    world.mesh.setMembers([{ node: '9', addresses: ['fake:advertised'] }]);
    world.timers.advance(LAN);
    const reason = 'OriginForbidden: so it is';
    expect(world.target(null)?.refusal).toBe(reason);
    expect(world.target('9')).toMatchObject({ lastError: reason, refusal: null });
  });

  test('a persistent refusal is reported once, and again only after a successful link', () => {
    const refusals: Refusal[] = [];
    const world = new World({ refused: (refusal) => refusals.push(refusal) });
    world.places.set('fake:other', { closes: 'ClusterMismatch' });
    world.mesh.join('fake:other');
    world.timers.advance(20_000);
    const refusal = 'ClusterMismatch: so it is';
    expect(refusals).toEqual([{ node: null, addresses: ['fake:other'], code: 'ClusterMismatch', reason: refusal }]);
    world.places.set('fake:other', 'refuses');
    world.timers.advance(20_000);
    expect(world.target(null)).toMatchObject({ lastError: 'fake:other refuses', refusal });
    world.places.set('fake:other', { node: '9' });
    world.timers.advance(20_000);
    expect(world.target('9')).toMatchObject({ state: 'linked', refusal: null });
    world.links[0]?.connection.close('Closing', 'it restarts');
    world.places.set('fake:other', { closes: 'ClusterMismatch' });
    world.timers.advance(20_000);
    expect(refusals.map(({ node }) => node)).toEqual([null, '9']);
  });

  test('an address that refuses the key counts one failure, and is retried rarely', () => {
    const refuses: DialOnce = (_url, _opened, failed) => {
      const timer = world.timers.setTimeout(() => failed(new HearsayError('WrongKey', 'another key')), 1);
      return { cancel: () => world.timers.clearTimeout(timer) };
    };
    const world: World = new World({ dial: refuses });
    world.mesh.setMembers([member('9', 'fake:9')]);
    world.timers.advance(2);
    expect(world.target('9')).toMatchObject({ failures: 1, lastError: 'another key' });
    expect(world.target('9')?.nextAttemptMs).toBeGreaterThan(1_000);
  });

  test('an announcement, a kick and waking from sleep end the backoff', () => {
    for (const news of ['sighted', 'kick', 'kickAll'] as const) {
      const world = new World();
      world.luck = 0.999;
      world.mesh.setMembers([member('9', 'fake:9')]);
      world.timers.advance(30_000);
      const { nextAttemptMs } = world.target('9') as { nextAttemptMs: number };
      expect(nextAttemptMs).toBeGreaterThan(100);
      world.places.set('fake:9', { node: '9' });
      world.dialled();
      if (news === 'sighted') world.mesh.sighted(member('9', 'fake:9'));
      else world.mesh[news]('9');
      world.timers.advance(KICK_PAUSE_MS);
      expect([news, world.target('9')?.state]).toEqual([news, 'linked']);
    }
  });

  test('a peer is dialled at its new address, whichever source reports it', () => {
    for (const source of ['sighted', 'setMembers'] as const) {
      const world = new World();
      world.luck = 0.999;
      world.places.set('fake:new', { node: '9' });
      world.mesh.setMembers([member('9', 'fake:old')]);
      world.timers.advance(60_000);
      if (source === 'sighted') world.mesh.sighted(member('9', 'fake:new'));
      else world.mesh.setMembers([member('9', 'fake:new')]);
      world.timers.advance(KICK_PAUSE_MS + 10);
      expect([source, world.target('9')?.state]).toEqual([source, 'linked']);
    }
  });

  test('[redial] a kick dials at once, never later than scheduled, and not too soon after the last attempt', () => {
    expect(kicked(9_000, null, 500)).toBe(500);
    expect(kicked(9_000, 400, 500)).toBe(400 + KICK_PAUSE_MS);
    expect(kicked(600, 400, 500)).toBe(600);
    expect(kicked(9_000, 400, 5_000)).toBe(5_000);
  });
});

describe('suspicion', () => {
  test('a suspected peer is dialled although it has a link, until a new link opens', () => {
    const world = new World();
    world.mesh.setMembers([member('9', 'fake:9')]);
    world.incoming('9');
    world.places.set('fake:9', 'swallows');
    world.timers.advance(20_000);
    world.mesh.setSuspected('9', true);
    world.timers.advance(3_000);
    expect(world.failedNodes).toEqual(['9']);
    world.places.set('fake:9', { node: '9' });
    world.timers.advance(LAN + 3_010);
    expect(world.target('9')?.state).toBe('linked');
    const count = world.dialled().length;
    world.timers.advance(60_000);
    expect([count > 1, world.dialled()]).toEqual([true, []]);
  });

  test('three dial rounds fail within 10 s, in time to mark the peer down', () => {
    const world = new World();
    world.luck = 0.999;
    world.places.set('fake:9', 'swallows');
    world.mesh.setMembers([member('9', 'fake:9')]);
    world.timers.advance(10_000);
    expect(world.failedNodes.length).toBeGreaterThanOrEqual(3);
  });

  test('a withdrawn suspicion stops the dialling, and the link stays', () => {
    const world = new World();
    world.mesh.setMembers([member('9', 'fake:9')]);
    world.incoming('9');
    world.places.set('fake:9', 'swallows');
    world.mesh.setSuspected('9', true);
    world.timers.advance(10);
    world.mesh.setSuspected('9', false);
    world.timers.advance(60_000);
    expect(world.dialled()).toEqual(['fake:9']);
    expect([world.target('9')?.state, world.open, world.timers.size]).toEqual(['linked', 0, 0]);
  });

  test('closing one of two links to a node does not count as a lost connection', () => {
    const world = new World();
    world.mesh.setMembers([member('9', 'fake:9')]);
    const one = world.incoming('9');
    world.incoming('9');
    one.connection.close('Duplicate', 'newer');
    world.timers.advance(60_000);
    expect([world.target('9')?.state, world.dialled()]).toEqual(['linked', []]);
  });
});

describe('limits', () => {
  test('concurrent attempts stay within the limit, and every target is tried', () => {
    const world = new World();
    const nodes = Array.from({ length: 45 }, (_, i) => `9${i}`);
    for (const node of nodes) world.places.set(`fake:${node}`, 'swallows');
    world.mesh.setMembers(nodes.map((node) => member(node, `fake:${node}`)));
    world.timers.advance(2_999);
    // The others are kept free for nodes that were there before, or that somebody else vouches for.
    expect(world.dials).toHaveLength(DOUBTFUL_DIALS_MAX);
    for (const node of nodes.slice(20)) world.mesh.sighted(member(node, `fake:${node}`));
    expect(world.dials).toHaveLength(DIALS_MAX);
    world.timers.advance(10);
    expect(new Set(world.dials.map(({ url }) => url)).size).toBe(45);
    world.timers.advance(60_000);
    expect(world.openMax).toBe(DIALS_MAX);
  });

  describe.each(['refuses', 'swallows'] as const)(
    '20,000 invented members, at addresses where everything %s',
    (place) => {
      const invented = Array.from({ length: 20_000 }, (_, i) => member(`x${i}`, `fake:x${i}`));
      const real = Array.from({ length: 9 }, (_, i) => member(`y${i}`, `fake:y${i}`));

      /** A mesh that is connected with nine others when somebody invents the rest. */
      function flooded(): World {
        const world = new World();
        for (const { node } of real) world.places.set(`fake:${node}`, { node });
        if (place === 'swallows') for (const { node } of invented) world.places.set(`fake:${node}`, 'swallows');
        world.mesh.setMembers(real);
        world.timers.advance(20_000);
        world.mesh.setMembers([...invented, ...real]);
        world.dialled();
        return world;
      }

      test('are dialled with growing backoff, a few at a time', () => {
        const world = flooded();
        const counts = [1, 9, 50].map((minutes) => {
          world.timers.advance(minutes * 60_000);
          return world.dialled().length / minutes;
        });
        expect(counts[0]).toBeLessThan(800);
        expect(counts[1]).toBeLessThan(150);
        expect(counts[2]).toBeLessThan(120);
        expect(counts[2]).toBeGreaterThan(20);
        expect(world.openMax).toBeLessThanOrEqual(DOUBTFUL_DIALS_MAX);
      });

      test('do not delay redialling a member that was connected before', () => {
        const world = flooded();
        world.timers.advance(5 * 60_000);
        const lost = world.links.filter(({ node }) => node < 'y5');
        for (const { node, connection } of lost) {
          world.places.set(`fake:${node}`, 'refuses');
          connection.close('Lost', 'gone');
        }
        world.timers.advance(60_000);
        for (const { node } of lost) world.places.set(`fake:${node}`, { node });
        world.timers.advance(LAN);
        expect(real.map(({ node }) => world.target(node)?.state)).toEqual(real.map(() => 'linked'));
      });

      test('do not delay dialling a new member, or redialling one that connected by itself', () => {
        const world = flooded();
        world.timers.advance(60_000);
        world.places.set('fake:z', { node: 'z' }).set('fake:x7777', { node: 'x7777' });
        world.mesh.setMembers([...invented, ...real, member('z', 'fake:z')]);
        const { connection } = world.incoming('x7777');
        world.timers.advance(20_000);
        expect(world.target('z')?.state).toBe('linked');
        connection.close('Lost', 'gone');
        world.timers.advance(LAN);
        expect(world.target('x7777')?.state).toBe('linked');
      });

      test('are all tried eventually, including a real member among them that was offline', () => {
        const world = flooded();
        world.places.set('fake:x300', { node: 'x300' });
        world.timers.advance(3_600_000);
        expect(world.target('x300')?.state).toBe('linked');
      });
    },
  );

  test('targets have a limit; members displace announced nodes, but not the reverse', () => {
    const world = new World();
    const nodes = Array.from({ length: 1_000 }, (_, i) => `a${i}`);
    for (const node of nodes) {
      world.mesh.sighted(member(node, `fake:${node}`));
      world.timers.advance(100);
    }
    expect(world.mesh.status().targets).toHaveLength(1_000);
    world.mesh.sighted(member('b', 'fake:b'));
    expect(world.mesh.status()).toMatchObject({ refusedTargets: 1 });
    expect(world.target('b')).toBeUndefined();
    world.mesh.setMembers([member('c', 'fake:c')]);
    world.mesh.join('fake:seed');
    expect(world.target('c')?.sources).toEqual(['member']);
    expect(world.mesh.status().targets).toHaveLength(1_000);
    world.mesh.setMembers(Array.from({ length: 2_000 }, (_, i) => member(`m${i}`, `fake:m${i}`)));
    expect(world.mesh.status().targets).toHaveLength(1_000);
    expect(() => world.mesh.join('fake:another')).toThrow(expect.objectContaining({ code: 'TooManyPeers' }));
    expect(world.mesh.status().targets.some(({ sources }) => sources.includes('join'))).toBe(true);
  });

  test('a flood of invented announcements is dialled at a bounded rate, and members are reached meanwhile', () => {
    const world = new World();
    world.places.set('fake:9', { node: '9' });
    for (let i = 0; i < 10_000; i++) {
      const addresses = Array.from({ length: 100 }, (_, at) => `fake:x${i}.${at}`);
      world.mesh.sighted(member(`f${i}`, ...addresses));
      if (i === 5_000) world.mesh.setMembers([member('9', 'fake:9')]);
      if (i > 100) world.mesh.forgetSighting(`f${i - 100}`);
      world.timers.advance(1);
    }
    // 128 at once and 16 a second, for ten seconds, and at most 8 addresses of each.
    expect(world.dials.length).toBeLessThanOrEqual((128 + 160) * 8 + 1);
    expect(world.mesh.status().refusedSightings).toBeGreaterThan(9_000);
    expect(world.target('9')?.state).toBe('linked');
  });

  test('repeated announcements of an unreachable node start one round per second', () => {
    const world = new World();
    for (let i = 0; i < 10_000; i++) {
      world.mesh.sighted(member('9', `fake:${i}`));
      world.mesh.kick('9');
      world.mesh.kickAll();
      world.timers.advance(1);
    }
    expect(world.dials.length).toBeLessThanOrEqual(11 * ADDRESSES_MAX);
    expect(world.failedNodes.length).toBeGreaterThan(5);
  });

  test('a round ends even if the addresses keep changing', () => {
    const world = new World();
    for (let i = 0; i < 1_000; i++) {
      world.mesh.setMembers([member('9', `fake:${i}`, `fake:${i + 1}`)]);
      world.timers.advance(1);
    }
    expect(world.dials.length).toBeLessThanOrEqual(6 * ADDRESSES_MAX);
    expect(world.failedNodes.length).toBeGreaterThan(2);
  });

  test('missingCount is 0 once all members are linked, and counts all that never connected as one', () => {
    const world = new World();
    expect(world.mesh.missingCount).toBe(1);
    world.mesh.setMembers([member('8', 'fake:8'), member('9', 'fake:9')]);
    const eight = world.incoming('8');
    world.incoming('9');
    expect(world.mesh.missingCount).toBe(0);
    world.mesh.setMembers(['8', '9', 'a', 'b', 'c'].map((node) => member(node, `fake:${node}`)));
    expect(world.mesh.missingCount).toBe(1);
    eight.connection.close('Lost', 'gone');
    world.timers.advance(1);
    expect(world.mesh.missingCount).toBe(2);
    world.mesh.stop();
    expect(world.mesh.missingCount).toBe(0);
  });

  test('stopping leaves no timer and no attempt, and later calls do nothing', () => {
    const world = new World();
    world.places.set('fake:a', 'swallows').set('fake:b', 'silent').set('fake:c', { node: '93' });
    world.mesh.join('fake:seed');
    world.mesh.setMembers([
      member('91', 'fake:a'),
      member('92', 'fake:b'),
      member('93', 'fake:c'),
      member('1', 'fake:d'),
    ]);
    world.timers.advance(100);
    expect(world.timers.size).toBeGreaterThan(0);
    world.mesh.stop();
    world.mesh.stop();
    expect([world.timers.size, world.open]).toEqual([0, 0]);
    world.mesh.join('fake:late');
    world.mesh.setMembers([member('94', 'fake:e')]);
    world.mesh.sighted(member('95', 'fake:e'));
    world.mesh.kickAll();
    world.links[0]?.connection.close('Lost', 'gone');
    world.timers.advance(60_000);
    expect([world.mesh.status().targets, world.timers.size]).toEqual([[], 0]);
  });
});

describe('the choice of nodes', () => {
  const candidates = (self: string, nodes: readonly string[]): Candidate[] =>
    nodes
      .filter((node) => node !== self)
      .map((node) => ({ node, rank: pairRank(self, node), isLinked: false, failures: 0 }));
  const named = (count: number): string[] =>
    Array.from({ length: count }, (_, i) => pairRank(`${i}`, 'x').toString(36));

  test.each([70, MEMBERS_MAX - 1, 400])('a member connects to all of %i other members', (count) => {
    const world = new World();
    const nodes = named(count);
    for (const node of nodes) world.places.set(`fake:${node}`, { node });
    world.mesh.setMembers(nodes.map((node) => member(node, `fake:${node}`)));
    world.timers.advance(120_000);
    expect(world.mesh.status().targets.filter(({ state }) => state === 'linked')).toHaveLength(count);
    expect(world.dials).toHaveLength(count);
  });

  test('in the largest cluster, a member that is off at the start is found as soon as in a small one', () => {
    const world = new World();
    const nodes = named(MEMBERS_MAX - 1);
    world.mesh.setMembers(nodes.map((node) => member(node, `fake:${node}`)));
    world.timers.advance(60_000);
    for (const node of nodes) world.places.set(`fake:${node}`, { node });
    world.timers.advance(2 * LAN);
    expect(world.mesh.status().targets.filter(({ state }) => state === 'linked')).toHaveLength(nodes.length);
  });

  test('a leaf whose dials fail tries all members in turn', () => {
    const list = candidates('leaf', named(10)).map((each) => ({ ...each }));
    const asked = new Set<string>();
    for (let i = 0; i < 10; i++) {
      const chosen = membersOfLeaf(list);
      for (const each of list) {
        if (!chosen.has(each.node)) continue;
        asked.add(each.node);
        each.failures += 2;
      }
    }
    expect(asked.size).toBe(10);
  });
});

describe('under random events', () => {
  const node = fc.constantFrom('1', '3', '7', '8', '9');
  const url = fc.constantFrom('fake:a', 'fake:b', 'fake:c', 'fake:d', 'fake:e', 'fake:f');
  const urls = fc.uniqueArray(url, { maxLength: 6 });
  const place: fc.Arbitrary<Place> = fc.oneof(
    fc.record({ node: fc.constantFrom('1', '3', SELF, '7', '8', '9') }),
    fc.constantFrom('refuses' as const, 'swallows' as const, 'silent' as const),
    fc.record({ closes: fc.constantFrom('Duplicate', 'ClusterMismatch', 'Closing') }),
  );
  const step = fc.oneof(
    fc.record({ type: fc.constant('pass' as const), ms: fc.integer({ min: 0, max: 5_000 }) }),
    fc.record({ type: fc.constant('place' as const), url, place }),
    fc.record({
      type: fc.constant('members' as const),
      members: fc.uniqueArray(fc.record({ node, addresses: urls }), { selector: (each) => each.node }),
    }),
    fc.record({ type: fc.constant('sighted' as const), node, addresses: urls }),
    fc.record({ type: fc.constant('unsighted' as const), node }),
    fc.record({ type: fc.constant('incoming' as const), node }),
    fc.record({ type: fc.constant('suspected' as const), node, is: fc.boolean() }),
    fc.record({ type: fc.constant('join' as const), url }),
    fc.record({ type: fc.constant('lose' as const), luck: fc.nat() }),
    fc.record({ type: fc.constant('kickAll' as const) }),
  );
  type Step = typeof step extends fc.Arbitrary<infer S> ? S : never;

  const carryOut = (world: World, action: Step): void => {
    const { mesh } = world;
    if (action.type === 'pass') world.timers.advance(action.ms);
    if (action.type === 'place') world.places.set(action.url, action.place);
    if (action.type === 'members') mesh.setMembers(action.members);
    if (action.type === 'sighted') mesh.sighted(action);
    if (action.type === 'unsighted') mesh.forgetSighting(action.node);
    if (action.type === 'incoming') world.links.push({ node: action.node, ...world.incoming(action.node) });
    if (action.type === 'suspected') mesh.setSuspected(action.node, action.is);
    if (action.type === 'join') mesh.join(action.url);
    if (action.type === 'kickAll') mesh.kickAll();
    if (action.type === 'lose') world.links[action.luck % (world.links.length || 1)]?.connection.close('Lost', 'gone');
  };

  test('each target has one attempt at a time, nothing leaks, and every reachable member is connected eventually', () => {
    const property = fc.property(
      fc.array(step, { maxLength: 40 }),
      fc.double({ min: 0.1, max: 0.99, noNaN: true }),
      (steps, luck) => {
        const world = new World();
        world.luck = luck;
        for (const action of steps) {
          carryOut(world, action);
          const { targets, dialling } = world.mesh.status();
          const diallingTargets = targets.filter(({ state }) => state === 'dialling').length;
          // Several may share an attempt.
          expect(dialling).toBeLessThanOrEqual(diallingTargets);
          expect(dialling > 0).toBe(diallingTargets > 0);
          expect(world.open).toBeLessThanOrEqual(dialling);
          expect(new Set(targets.map((target) => target.node ?? target.addresses.join())).size).toBe(targets.length);
        }
        // From now on each node is at its own address, and others are nowhere.
        for (const each of ['a', 'b', 'c', 'd', 'e', 'f']) world.places.set(`fake:${each}`, 'refuses');
        const members = ['1', '7', '9'].map((each) => member(each, 'fake:b', `fake:of${each}`));
        for (const each of ['1', '7', '9']) world.places.set(`fake:of${each}`, { node: each });
        world.mesh.setMembers(members);
        // The worst: an attempt under way, a round over all addresses, the longest pause, the grace.
        world.timers.advance(HELLO_TIMEOUT_MS + 6 * 3_000 + LAN + 2_000 + 1_000);
        for (const each of ['1', '7', '9']) expect([each, world.target(each)?.state]).toEqual([each, 'linked']);
        world.mesh.stop();
        expect(world.open).toBe(0);
        world.timers.advance(1);
        expect(world.timers.size).toBe(0);
      },
    );
    fc.assert(property, { numRuns: 500 });
  });
});

/**
 * Several meshes against each other. Hellos take a millisecond, and of several links of a pair the newest that the lesser
 * node dialled stays, as in the replica.
 */
class Cluster {
  readonly timers = new FakeTimers();
  readonly meshes = new Map<string, Mesh>();
  /** Who has no way to whom, as `from to`. */
  readonly blocked = new Set<string>();
  dialCount = 0;
  /** The links there are, by pair, as `lesser greater`. */
  readonly links = new Map<string, { readonly dialer: string; readonly connection: FakeConnection }>();
  readonly #dialled = new WeakMap<Connection, MeshLink>();

  constructor(nodes: readonly string[], random: () => number = () => 0.5) {
    for (const node of nodes) {
      const mesh = meshInNode({
        self: () => node,
        role: 'member',
        dial: (url, opened, failed) => this.#dial(node, url.slice('fake:'.length), opened, failed),
        accept: (connection, link) => this.#dialled.set(connection, link),
        redialCapMs: LAN,
        dialTimeoutMs: 3_000,
        urlsOf: (text) => [text],
        random,
        timers: this.timers,
      });
      this.meshes.set(node, mesh);
    }
  }

  get members(): { node: string; addresses: string[] }[] {
    return Array.from(this.meshes.keys(), (node) => member(node, `fake:${node}`));
  }

  get pairs(): string[] {
    const nodes = [...this.meshes.keys()].toSorted((one, other) => (one < other ? -1 : 1));
    return nodes.flatMap((one, i) => nodes.slice(i + 1).map((other) => `${one} ${other}`));
  }

  #dial(from: string, to: string, opened: (connection: Connection) => void, failed: (error: Error) => void): Dial {
    this.dialCount++;
    const timer = this.timers.setTimeout(() => {
      const other = this.meshes.get(to);
      if (other === undefined || this.blocked.has(`${from} ${to}`)) return failed(new Error('no way'));
      const [near, far] = [new FakeConnection(this.timers), new FakeConnection(this.timers)];
      near.other = far;
      far.other = near;
      opened(near);
      const farLink = other.accepted(far);
      this.timers.setTimeout(() => this.#meet(from, to, near, farLink), 1);
    }, 1);
    return { cancel: () => this.timers.clearTimeout(timer) };
  }

  #meet(from: string, to: string, near: FakeConnection, farLink: MeshLink): void {
    if (near.isOver) return;
    if (from === to) return near.close('SelfConnection', 'this is the same node');
    const [lesser, pair] = from < to ? [from, `${from} ${to}`] : [to, `${to} ${from}`];
    const before = this.links.get(pair);
    if (before?.connection.isOver === false) {
      if (before.dialer !== from && before.dialer === lesser) return near.close('Duplicate', 'there is another link');
      before.connection.close('Duplicate', 'there is a newer link');
    }
    this.links.set(pair, { dialer: from, connection: near });
    this.#dialled.get(near)?.identified(to);
    farLink.identified(from);
  }

  /** The pairs that have no link. */
  get missing(): string[] {
    return this.pairs.filter((pair) => this.links.get(pair)?.connection.isOver !== false);
  }
}

describe('several meshes', () => {
  const named = (count: number): string[] => Array.from({ length: count }, (_, i) => String.fromCharCode(97 + i));

  test('connect with one connection and one attempt per pair', () => {
    const cluster = new Cluster(named(12));
    for (const mesh of cluster.meshes.values()) mesh.setMembers(cluster.members);
    cluster.timers.advance(60_000);
    expect([cluster.missing, cluster.dialCount]).toEqual([[], 66]);
  });

  test('connect through one seed that all of them join, including the seed', () => {
    const cluster = new Cluster(named(8));
    for (const mesh of cluster.meshes.values()) mesh.join('fake:d');
    cluster.timers.advance(5_000);
    expect(cluster.missing.filter((pair) => pair.includes('d'))).toEqual([]);
    // What the seed tells each of them.
    for (const mesh of cluster.meshes.values()) mesh.setMembers(cluster.members);
    cluster.timers.advance(5_000);
    expect(cluster.missing).toEqual([]);
    const { dialCount } = cluster;
    cluster.timers.advance(5 * 60_000);
    expect(cluster.dialCount).toBe(dialCount);
  });

  test('a member that can only dial, and one that can only be dialled, are connected', () => {
    const cluster = new Cluster(named(6));
    // Nobody has a way to f, and a has a way to nobody; so these two cannot meet.
    for (const node of named(6)) cluster.blocked.add(`${node} f`).add(`a ${node}`);
    cluster.blocked.add('f a');
    for (const mesh of cluster.meshes.values()) mesh.setMembers(cluster.members);
    cluster.timers.advance(10_000);
    expect(cluster.missing).toEqual(['a f']);
  });

  test('[property] every pair that is reachable in one direction gets one connection, and then dialling stops', () => {
    const run = fc.property(
      fc.integer({ min: 2, max: 7 }),
      fc.array(fc.tuple(fc.nat(), fc.integer({ min: 0, max: 2 })), { maxLength: 20 }),
      fc.array(fc.tuple(fc.nat(), fc.integer({ min: 1, max: 8_000 })), { maxLength: 20 }),
      fc.array(fc.double({ min: 0.1, max: 0.99, noNaN: true }), { minLength: 1, maxLength: 20 }),
      (count, walls, cuts, lucks) => {
        let drawn = 0;
        const cluster = new Cluster(named(count), () => lucks[drawn++ % lucks.length] as number);
        const { pairs } = cluster;
        for (const [at, direction] of walls) {
          const [one = '', other = ''] = (pairs[at % pairs.length] as string).split(' ');
          // One way is left to each pair.
          if (direction === 1 && !cluster.blocked.has(`${other} ${one}`)) cluster.blocked.add(`${one} ${other}`);
          if (direction === 2 && !cluster.blocked.has(`${one} ${other}`)) cluster.blocked.add(`${other} ${one}`);
        }
        for (const mesh of cluster.meshes.values()) mesh.setMembers(cluster.members);
        for (const [at, ms] of cuts) {
          cluster.timers.advance(ms);
          cluster.links.get(pairs[at % pairs.length] as string)?.connection.close('Lost', 'cut');
        }
        cluster.timers.advance(30_000);
        expect(cluster.missing).toEqual([]);
        const { dialCount } = cluster;
        cluster.timers.advance(60_000);
        expect([cluster.dialCount - dialCount, cluster.timers.size]).toEqual([0, 0]);
      },
    );
    fc.assert(run, { numRuns: 200 });
  });
});

/** A node as small as it can be, over real sockets and in real time: its hello is its id. */
class TinyNode {
  readonly mesh: Mesh;
  readonly #server = createServer();
  readonly #discovery: Discovery;
  readonly #sync = attachSyncServer(this.#server, {
    accept: (connection) => {
      const greet = this.#greet(connection);
      greet(this.mesh.accepted(connection));
    },
  });
  readonly linked = new Set<string>();
  readonly #connections = new Set<Connection>();
  readonly #changed: () => void;

  constructor(node: string, lan: MemoryLan, changed: () => void) {
    this.#changed = changed;
    this.mesh = meshInNode({
      self: () => node,
      role: 'member',
      dial: dialWebSocket,
      accept: (connection, link) => this.#greet(connection)(link),
      redialCapMs: LAN,
      dialTimeoutMs: 3_000,
    });
    this.#discovery = lan.open('127.0.0.1', {
      tag: null,
      events: {
        seen: ({ node: other, urls }) => this.mesh.sighted({ node: other, addresses: urls }),
        gone: (other) => this.mesh.forgetSighting(other),
        changed: () => this.mesh.kickAll(),
        warned: () => {},
      },
    });
    this.#node = node;
  }

  readonly #node: string;

  async start(): Promise<void> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    const { port } = this.#server.address() as AddressInfo;
    this.#discovery.announce({ node: this.#node, name: '', tag: '0123456789abcdef', version: 1, port });
  }

  #greet(connection: Connection): (link: MeshLink) => void {
    this.#connections.add(connection);
    let peer = '';
    let told: MeshLink | undefined;
    connection.onMessage = (bytes) => {
      peer = Buffer.from(bytes).toString();
      this.linked.add(peer);
      told?.identified(peer);
      this.#changed();
    };
    connection.onClose = () => {
      this.linked.delete(peer);
      this.#changed();
    };
    connection.send(Buffer.from(this.#node));
    return (link) => (told = link);
  }

  async stop(): Promise<void> {
    this.mesh.stop();
    await this.#discovery.stop();
    for (const connection of this.#connections) connection.close('Closing', 'stopped');
    this.#sync.close();
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

test('over real sockets: nodes without addresses discover each other, also after one moves to another port', async () => {
  const lan = memoryLan();
  let changed = (): void => {};
  const nodes = new Map<string, TinyNode>();
  const start = async (node: string): Promise<void> => {
    const tiny = new TinyNode(node, lan, () => changed());
    nodes.set(node, tiny);
    await tiny.start();
  };
  const until = async (holds: () => boolean): Promise<void> => {
    while (!holds()) await new Promise<void>((resolve) => (changed = resolve));
  };
  const isComplete = (): boolean => [...nodes.values()].every(({ linked }) => linked.size === nodes.size - 1);
  try {
    for (const node of ['aa', 'bb', 'cc']) await start(node);
    await until(isComplete);
    await nodes.get('bb')?.stop();
    await until(() => nodes.get('aa')?.linked.size === 1 && nodes.get('cc')?.linked.size === 1);
    await start('bb');
    await until(isComplete);
    for (const { mesh } of nodes.values()) {
      expect(mesh.status().targets.map(({ state }) => state)).toEqual(['linked', 'linked']);
    }
  } finally {
    for (const tiny of nodes.values()) await tiny.stop();
  }
});
