/** Hyperswarm: the contract of transports, its installation, and how nodes meet. The DHT runs on loopback. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { describe, expect, test, vi } from 'vitest';
import { diagnose } from '../../../../src/api/diagnosis/diagnosis.ts';
import type { Status } from '../../../../src/api/types/responses.ts';
import { MEMBERS_MAX } from '../../../../src/core/cluster/membership.ts';
import { generateKey, open } from '../../../../src/index.ts';
import { type Connection, MESSAGE_BYTES_MAX } from '../../../../src/platform/transport/contract.ts';
import {
  type HyperswarmModule,
  joinSwarm,
  type Swarm,
  topicOf,
} from '../../../../src/platform/transport/hyperswarm.ts';
import { incompatibilityOf } from '../../../../src/platform/transport/hyperswarm-package.ts';
import { streamConnection } from '../../../../src/platform/transport/stream.ts';
import { type Dht, freeUdpPort, overSwarm, startDht } from '../../../support/network/swarm.ts';
import { Probe, transportContract } from '../../../support/network/transport.contract.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

transportContract('hyperswarm', overSwarm);

async function openTable(port?: number): Promise<Dht['bootstrap']> {
  const dht = await startDht(port);
  later(() => dht.destroy());
  return dht.bootstrap;
}

const swarmFindingsOf = (status: unknown) =>
  diagnose({ status: status as Status, disk: null, openFilesMax: null }).filter(({ check }) => check === 'swarm');

describe('hyperswarm', () => {
  const never = (): void => expect.fail('nobody should have connected');

  test('that is not installed, or cannot be loaded, is an error that says what to do', async () => {
    const absent = Object.assign(new Error('Cannot find package'), { code: 'ERR_MODULE_NOT_FOUND' });
    for (const [cause, words] of [
      [absent, 'not installed'],
      [new Error('wrong ELF class'), 'cannot be loaded'],
    ] as const) {
      const joining = joinSwarm({ secret: new Uint8Array(32), accept: never, load: () => Promise.reject(cause) });
      const error = await joining.catch((reason: unknown) => reason);
      expect(error).toMatchObject({ code: 'DependencyMissing', cause });
      expect((error as Error).message).toMatch(new RegExp(`${words}. Run "npm install hyperswarm`));
    }
  });

  test('is refused where its own copy of a native module needs a newer Node-API', () => {
    const app = temporaryDir();
    const install = (path: string, version: string): void => {
      mkdirSync(join(app, 'node_modules', path), { recursive: true });
      writeFileSync(join(app, 'node_modules', path, 'package.json'), JSON.stringify({ version }));
    };
    const on = (napi: string) => incompatibilityOf(join(app, 'app.js'), { napi, node: '20.19.0' })?.text;
    expect(on('9')).toBeUndefined();
    for (const name of ['hyperswarm', 'hyperdht', 'dht-rpc', 'sodium-universal']) install(name, '1.0.0');
    install('udx-native', '1.22.0');
    install('sodium-native', '5.2.0');
    install('sodium-universal/node_modules/sodium-native', '5.10.0');
    expect(on('9')).toBe('hyperswarm is installed with sodium-native 5.10.0, which would crash Node 20.19.0.');
    expect(on('10')).toBeUndefined();
  });

  test('the topic depends on the secret, and does not reveal it', () => {
    const [one, other] = [topicOf(new Uint8Array(32)), topicOf(new Uint8Array(32).fill(1))];
    expect([one.length, Buffer.from(one).equals(other), Buffer.from(one).equals(Buffer.alloc(32))]).toEqual([
      32,
      false,
      false,
    ]);
  });

  test('all members of a full cluster can connect, connections beyond the limit or after close are refused, and close does not wait for a stuck unannounce', async () => {
    const listeners: ((stream: unknown, peer: { client: boolean }) => void)[] = [];
    const destroyed: unknown[] = [];
    class Fake {
      readonly dht = this;
      readonly server = { refresh() {} };
      async listen(): Promise<void> {}
      on(_name: string, listener: (typeof listeners)[number]): void {
        listeners.push(listener);
      }
      join() {
        return { refresh: () => Promise.reject(new Error('no network')) };
      }
      destroy(options?: unknown): Promise<void> {
        destroyed.push(options);
        return options === undefined ? new Promise(() => {}) : Promise.resolve();
      }
    }
    const accepted: Probe[] = [];
    const swarm = await joinSwarm({
      secret: new Uint8Array(32),
      accept: (connection) => accepted.push(new Probe(connection)),
      load: () => Promise.resolve({ default: Fake } as unknown as HyperswarmModule),
    });
    const connect = (): Probe => {
      const [near, far] = duplexPair();
      listeners[0]?.(Object.assign(near, { remotePublicKey: new Uint8Array(32) }), { client: false });
      return new Probe(streamConnection(far, { remote: 'test' }));
    };
    const first = connect();
    const limit = 2 * MEMBERS_MAX;
    for (let count = 1; count < limit; count++) connect();
    const second = await connect().closed();
    expect([second.closes[0]?.code, swarm.connectionCount]).toEqual(['Refused', limit]);
    first.close();
    await accepted[0]?.closed();
    expect(swarm.connectionCount).toBe(limit - 1);
    swarm.refresh();
    const closing = [swarm.close(), swarm.close()];
    expect((await connect().closed()).closes[0]?.code).toBe('Refused');
    await Promise.all(closing);
    swarm.refresh();
    expect([accepted.length, destroyed]).toEqual([limit, [undefined, { force: true }]]);
  });
});

describe('hyperswarm on 127.0.0.1', () => {
  test('two stores without known peers that search at the same moment connect', async () => {
    const options = { storage: 'memory', key: generateKey(), swarm: { bootstrap: await openTable() } } as const;
    const [one, other] = await Promise.all([open(options), open(options)]);
    later(() => Promise.all([one.close(), other.close()]));
    for await (const { members } of one.watchStatus()) if (members.length === 2) break;
    for await (const { sync } of other.watchStatus()) if (sync === 'in sync') break;
  });

  test('stores that start before their DHT say so in doctor, and meet once it runs', { timeout: 120_000 }, async () => {
    const port = await freeUdpPort();
    const options = {
      storage: 'memory',
      key: generateKey(),
      swarm: { bootstrap: [{ host: '127.0.0.1', port }] },
    } as const;
    const [one, other] = await Promise.all([open(options), open(options)]);
    later(() => Promise.all([one.close(), other.close()]));
    await until(() => [one, other].every((store) => store.status().peers.swarm?.dht === 'unreachable'));
    const cutOff = one.status();
    expect(swarmFindingsOf(cutOff)).toMatchObject([{ state: 'bad', text: expect.stringContaining('DHT') }]);
    await openTable(port);
    await until(() => one.status().sync === 'in sync' && one.status().peers.swarm?.dht === 'reachable');
    expect(swarmFindingsOf(one.status())).toMatchObject([{ state: 'good' }]);
    expect(one.status().peers.swarm?.isPublic).toBe(false);

    const swarm = { dht: 'reachable', hasRandomNat: true };
    const behindNat = (status: typeof cutOff) => swarmFindingsOf({ ...status, peers: { ...status.peers, swarm } });
    expect(behindNat(cutOff)).toMatchObject([{ state: 'bad', text: expect.stringContaining('randomises ports') }]);
    expect(behindNat(one.status())).toMatchObject([{ state: 'skipped' }]);
  });

  test('a node that gets a second secret meets the nodes that have only that one', async () => {
    const bootstrap = await openTable();
    const [old, next] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
    const joinWith = (secret: Uint8Array): Promise<Swarm> => joinSwarm({ secret, bootstrap, accept: () => {} });
    const [rotated, joiner] = await Promise.all([joinWith(old), joinWith(next)]);
    later(() => Promise.all([rotated.close(), joiner.close()]));
    rotated.setSecrets([old, next]);
    rotated.setSecrets([next]);
    const hasMet = (): void => {
      joiner.refresh();
      expect(joiner.connectionCount).toBe(1);
    };
    await vi.waitFor(hasMet, { timeout: 60_000, interval: 500 });
  });

  test('two nodes with one secret meet, a third with another does not, and messages flow both ways', async () => {
    const bootstrap = await openTable();
    const met: { probe: Probe; isDialer: boolean }[] = [];
    let complete: () => void;
    const both = new Promise<void>((resolve) => (complete = resolve));
    const accept = (connection: Connection, isDialer: boolean): void => {
      met.push({ probe: new Probe(connection), isDialer });
      if (met.length === 2) complete();
    };
    const joinWith = async (fill: number, with_: typeof accept): Promise<Swarm> => {
      const swarm = await joinSwarm({ secret: new Uint8Array(32).fill(fill), bootstrap, accept: with_ });
      later(() => swarm.close());
      return swarm;
    };
    const first = await joinWith(1, accept);
    await joinWith(2, () => expect.fail('another secret, another topic'));
    await joinWith(1, accept);
    // Whoever looked before the other had announced itself looks again.
    const again = setInterval(() => first.refresh(), 500);
    later(() => clearInterval(again));
    await both;
    const dialer = met.find(({ isDialer }) => isDialer)?.probe as Probe;
    const other = met.find(({ isDialer }) => !isDialer)?.probe as Probe;
    const largest = new Uint8Array(MESSAGE_BYTES_MAX).map((_, i) => i % 251);
    // Ten of the largest: fewer bytes than may wait.
    for (let i = 0; i < 10; i++) {
      dialer.send(largest.slice());
      other.send(`${i}`);
    }
    await other.received(10);
    await dialer.received(10);
    expect(other.messages.every((bytes) => Buffer.from(bytes).equals(largest))).toBe(true);
    expect(dialer.texts).toEqual(Array.from({ length: 10 }, (_, i) => `${i}`));
    expect(dialer.connection.remote).toMatch(/^hyperswarm:[0-9a-f]{16}$/);
    dialer.close('Goodbye', 'closing for today');
    await Promise.all([dialer.closed(), other.closed()]);
    expect([dialer.closes, other.closes]).toEqual([dialer.closes, [{ code: 'Goodbye', reason: 'closing for today' }]]);
  });
});
