/** Connections over byte streams: the contract over Node's streams and hyperswarm's, and invalid input. */
import { Duplex, duplexPair } from 'node:stream';
import { createRequire } from 'node:module';
import fc from 'fast-check';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { type Connection, type DialOnce, MESSAGE_BYTES_MAX } from '../../../../src/platform/transport/contract.ts';
import {
  type HyperswarmModule,
  joinSwarm,
  type Swarm,
  topicOf,
} from '../../../../src/platform/transport/hyperswarm.ts';
import { streamConnection } from '../../../../src/platform/transport/stream.ts';
import { generateKey, open } from '../../../../src/index.ts';
import { type OpenTransport, pair, Probe, transportContract } from '../../../support/network/transport.contract.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

/** As `duplexPair`, but what is written arrives in a later turn, as on every network. */
function latePair(): [Duplex, Duplex] {
  const [near, nearBehind] = duplexPair();
  const [far, farBehind] = duplexPair();
  const carry = (from: Duplex, to: Duplex): void => {
    from.on('data', (chunk: Buffer) => {
      from.pause();
      setImmediate(() => to.write(chunk, () => from.resume()));
    });
    // Behind what was read before.
    from.on('end', () => setImmediate(() => to.end()));
  };
  carry(nearBehind, farBehind);
  carry(farBehind, nearBehind);
  return [near, far];
}

const overPair: OpenTransport = async (accept) => {
  const farEnds: Duplex[] = [];
  const dial: DialOnce = (url, opened, failed) => {
    const attempt = setImmediate(() => {
      if (url !== 'pair:') return failed(Object.assign(new Error('nobody'), { code: 'DialFailed' }));
      const [near, far] = latePair();
      farEnds.push(far);
      accept(streamConnection(far, { remote: 'near' }));
      opened(streamConnection(near, { remote: 'far' }));
    });
    return { cancel: () => clearImmediate(attempt) };
  };
  const stall = (): void => {
    for (const stream of farEnds) stream.pause();
  };
  return { dial, url: 'pair:', deadUrl: 'nowhere:', stall, close: async () => {} };
};

transportContract('a pair of streams', overPair);

/** A connection, and the bare other end of its stream. */
function withStranger(): { probe: Probe; stranger: Duplex; heard: () => Buffer } {
  const [near, stranger] = duplexPair();
  const chunks: Buffer[] = [];
  stranger.on('data', (chunk: Buffer) => chunks.push(chunk));
  stranger.on('error', () => {});
  stranger.on('end', () => stranger.end());
  undo.push(() => stranger.destroy());
  return {
    probe: new Probe(streamConnection(near, { remote: 'stranger' })),
    stranger,
    heard: () => Buffer.concat(chunks),
  };
}

const frame = (bytes: Uint8Array, flag = 0): Buffer => {
  const head = Buffer.alloc(4);
  head.writeUInt32BE(bytes.length + flag);
  return Buffer.concat([head, bytes]);
};
const CLOSE = 0x8000_0000;

describe('over a stream', () => {
  test('[property] frames arrive however their bytes are split', async () => {
    const messages = fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 20 });
    const property = fc.asyncProperty(
      messages,
      fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 }),
      async (all, cuts) => {
        const { probe, stranger } = withStranger();
        const bytes = Buffer.concat([...all.map((each) => frame(each)), frame(Buffer.from('Bye: enough'), CLOSE)]);
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const count = cuts[i % cuts.length] as number;
          stranger.write(bytes.subarray(at, at + count));
          at += count;
        }
        await probe.closed();
        expect(probe.messages.map((each) => Buffer.from(each))).toEqual(all.map((each) => Buffer.from(each)));
        expect(probe.closes).toEqual([{ code: 'Bye', reason: 'enough' }]);
      },
    );
    await fc.assert(property, { numRuns: 100 });
  });

  test.each([
    ['a message that is too long', frame(Buffer.alloc(MESSAGE_BYTES_MAX + 1)).subarray(0, 10)],
    ['the largest encodable length', Buffer.from([0x7f, 0xff, 0xff, 0xff])],
    ['a close that is too long', Buffer.from([0x80, 0x01, 0, 0])],
    ['text', Buffer.from('GET / HTTP/1.1\r\n\r\n')],
  ])('%s ends the connection before it is read', async (_, bytes) => {
    const { probe, stranger, heard } = withStranger();
    stranger.write(bytes);
    await probe.closed();
    expect([probe.closes[0]?.code, probe.messages]).toEqual(['BadMessage', []]);
    expect(heard().toString()).toContain('BadMessage: ');
  });

  test('an abrupt end, a broken stream and a close without a reason count as lost connections', async () => {
    const ended = withStranger();
    ended.stranger.write(frame(Buffer.from('half')).subarray(0, 6));
    ended.stranger.end();
    const broken = withStranger();
    broken.stranger.destroy();
    const wordless = withStranger();
    wordless.stranger.write(frame(Buffer.from('no code at all'), CLOSE));
    const failing = new Duplex({
      read() {},
      write(_chunk, _encoding, done) {
        done(new Error('cable out'));
      },
    });
    const failed = new Probe(streamConnection(failing, { remote: 'x' }));
    failed.send('x');
    for (const { probe } of [ended, wordless]) {
      await probe.closed();
      expect([probe.closes[0]?.code, probe.messages]).toEqual(['Lost', []]);
    }
    await failed.closed();
    expect(failed.closes).toEqual([{ code: 'Lost', reason: 'cable out' }]);
    // Before Node 24 a duplexPair does not pass a destroyed end on: then this side ends by itself.
    broken.probe.close('Bye', 'x');
    await broken.probe.closed();
    expect(['Bye', 'Lost']).toContain(broken.probe.closes[0]?.code);
  });

  test('a connection whose peer never answers a close is destroyed after a timeout', async () => {
    const { probe, stranger } = withStranger();
    stranger.pause();
    probe.close('Bye', 'enough');
    await probe.closed();
    expect(probe.closes).toEqual([{ code: 'Bye', reason: 'enough' }]);
  });

  test('a reason that is too long is truncated at a character boundary', async () => {
    const { here, there } = await pair(overPair);
    here.close('Long', '☕'.repeat(1_000));
    await there.closed();
    const { reason } = there.closes[0] as { reason: string };
    expect([reason.length, /^☕+$/.test(reason)]).toEqual([Math.floor((1_022 - 'Long: '.length) / 3), true]);
  });
});

// ---------------------------------------------------------------- hyperswarm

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

  test('the topic depends on the secret, and does not reveal it', () => {
    const [one, other] = [topicOf(new Uint8Array(32)), topicOf(new Uint8Array(32).fill(1))];
    expect([one.length, Buffer.from(one).equals(other), Buffer.from(one).equals(Buffer.alloc(32))]).toEqual([
      32,
      false,
      false,
    ]);
  });

  test('connections beyond the limit or after close are refused, and close does not wait for a stuck unannounce', async () => {
    const listeners: ((stream: unknown, peer: { client: boolean }) => void)[] = [];
    const destroyed: unknown[] = [];
    class Fake {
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
      connectionsMax: 1,
      accept: (connection) => accepted.push(new Probe(connection)),
      load: () => Promise.resolve({ default: Fake } as unknown as HyperswarmModule),
    });
    const connect = (): Probe => {
      const [near, far] = duplexPair();
      listeners[0]?.(Object.assign(near, { remotePublicKey: new Uint8Array(32) }), { client: false });
      return new Probe(streamConnection(far, { remote: 'test' }));
    };
    const first = connect();
    const second = await connect().closed();
    expect([second.closes[0]?.code, swarm.connectionCount]).toEqual(['Refused', 1]);
    first.close();
    await accepted[0]?.closed();
    expect(swarm.connectionCount).toBe(0);
    swarm.refresh();
    const closing = [swarm.close(), swarm.close()];
    expect((await connect().closed()).closes[0]?.code).toBe('Refused');
    await Promise.all(closing);
    swarm.refresh();
    expect([accepted.length, destroyed]).toEqual([1, [undefined, { force: true }]]);
  });
});

/** What is used of hyperdht, for a hash table of our own on this machine. */
interface TableNode {
  fullyBootstrapped(): Promise<void>;
  address(): { readonly port: number };
  destroy(): Promise<void>;
}
type Table = new (options: object) => TableNode;

function loadTable(): Table | undefined {
  try {
    return createRequire(import.meta.url)('hyperdht') as Table;
  } catch (error) {
    console.log(`hyperswarm is not tested for real: ${(error as Error).message}`);
    return undefined;
  }
}

const HyperDht = loadTable();

if (HyperDht !== undefined) {
  /** Nodes of a hash table on this machine, and where to begin. */
  const openTable = async (): Promise<{ host: string; port: number }[]> => {
    const bootstrap: { host: string; port: number }[] = [];
    for (let i = 0; i < 4; i++) {
      // Any port: the default one is that of everybody.
      const port = 20_000 + Math.floor(Math.random() * 10_000);
      const node = new HyperDht({
        ephemeral: false,
        firewalled: false,
        bootstrap,
        host: '127.0.0.1',
        port,
        anyPort: true,
      });
      undo.push(() => node.destroy());
      await node.fullyBootstrapped();
      if (i === 0) bootstrap.push({ host: '127.0.0.1', port: node.address().port });
    }
    return bootstrap;
  };

  describe('hyperswarm on 127.0.0.1', () => {
    test('two stores without known peers that search at the same moment connect', async () => {
      const options = { storage: 'memory', key: generateKey(), swarm: { bootstrap: await openTable() } } as const;
      const [one, other] = await Promise.all([open(options), open(options)]);
      undo.push(() => Promise.all([one.close(), other.close()]));
      for await (const { members } of one.watchStatus()) if (members.length === 2) break;
      for await (const { sync } of other.watchStatus()) if (sync === 'in sync') break;
    });

    test('a node that gets a second secret meets the nodes that have only that one', async () => {
      const bootstrap = await openTable();
      const [old, next] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
      const join = (secret: Uint8Array): Promise<Swarm> => joinSwarm({ secret, bootstrap, accept: () => {} });
      const [rotated, joiner] = await Promise.all([join(old), join(next)]);
      undo.push(() => Promise.all([rotated.close(), joiner.close()]));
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
      const join = async (fill: number, with_: typeof accept): Promise<Swarm> => {
        const swarm = await joinSwarm({ secret: new Uint8Array(32).fill(fill), bootstrap, accept: with_ });
        undo.push(() => swarm.close());
        return swarm;
      };
      const first = await join(1, accept);
      await join(2, () => expect.fail('another secret, another topic'));
      await join(1, accept);
      // Whoever looked before the other had announced itself looks again.
      const again = setInterval(() => first.refresh(), 500);
      undo.push(() => clearInterval(again));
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
      expect([dialer.closes, other.closes]).toEqual([
        dialer.closes,
        [{ code: 'Goodbye', reason: 'closing for today' }],
      ]);
    });
  });
}
