/** A distributed hash table (DHT) on loopback, so that no test reaches the public one, and hyperswarm as a transport under test. */
import { createSocket } from 'node:dgram';
import { createRequire } from 'node:module';
import type { DialOnce } from '../../../src/platform/transport/contract.ts';
import { joinSwarm, topicOf } from '../../../src/platform/transport/hyperswarm.ts';
import { type ByteStream, streamConnection } from '../../../src/platform/transport/stream.ts';
import type { OpenTransport } from './transport.contract.ts';

interface DhtNode {
  readonly defaultKeyPair: { readonly publicKey: Uint8Array };
  connect(publicKey: Uint8Array): ByteStream & { on(name: 'open', listener: () => void): unknown };
  lookup(topic: Uint8Array): AsyncIterable<{ readonly peers: readonly { readonly publicKey: Uint8Array }[] }>;
}

export interface Dht {
  readonly bootstrap: readonly { readonly host: string; readonly port: number }[];
  createNode(): DhtNode;
  destroy(): Promise<void>;
}

/** `port` is that of the bootstrap node. */
export async function startDht(port?: number): Promise<Dht> {
  const testnet = createRequire(import.meta.url)('hyperdht/testnet') as (size: number, options: object) => Promise<Dht>;
  return testnet(4, { port: port ?? (await freeUdpPort()) });
}

export async function freeUdpPort(): Promise<number> {
  const socket = createSocket('udp4');
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
  const { port } = socket.address();
  await new Promise<void>((resolve) => socket.close(resolve));
  return port;
}

/** Resolves with the public key of the node that has joined with `secret`, once it is announced. */
async function publicKeyOf(node: DhtNode, secret: Uint8Array): Promise<Uint8Array> {
  for (;;) for await (const { peers } of node.lookup(topicOf(secret))) if (peers[0]) return peers[0].publicKey;
}

/** The accepting end is a swarm. Hyperswarm dials by itself, so the other end is a bare node of the DHT. */
export const overSwarm: OpenTransport = async (accept) => {
  const dht = await startDht();
  const secret = new Uint8Array(32);
  const swarm = await joinSwarm({
    secret,
    bootstrap: dht.bootstrap,
    accept,
  });
  const node = dht.createNode();
  const publicKey = await publicKeyOf(node, secret);
  const dial: DialOnce = (url, opened, failed) => {
    const stream = node.connect(url === 'swarm:' ? publicKey : dht.createNode().defaultKeyPair.publicKey);
    let isOver = false;
    const end = (report: () => void): void => {
      if (!isOver) report();
      isOver = true;
    };
    stream.on('error', (cause) => end(() => failed(Object.assign(cause, { code: 'DialFailed' }))));
    stream.on('open', () => end(() => opened(streamConnection(stream, { remote: 'swarm' }))));
    return { cancel: () => end(() => stream.destroy()) };
  };
  const close = async (): Promise<void> => {
    await swarm.close();
    await dht.destroy();
  };
  // A receiver cannot stop UDP, but the test sends faster than any is acknowledged.
  return { dial, url: 'swarm:', deadUrl: 'nowhere:', stall: () => {}, close };
};
