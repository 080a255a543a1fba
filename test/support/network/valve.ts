/** A relay in front of a member that can hold back the member's messages, as in the middle of a catch-up. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { WebSocket, WebSocketServer } from 'ws';
import type { Store } from '../../../src/index.ts';
import { decodeFrame } from '../../../src/core/protocol/codec.ts';
import type { Message } from '../../../src/core/protocol/messages.ts';
import { syncUrl } from '../../../src/platform/transport/sync-url.ts';
import { later } from '../stores.ts';

export interface Valve {
  readonly url: string;
  /** From the first of the member's messages that `isFirst` selects, all wait until `open`. */
  holdFrom(isFirst: (message: Message | null) => boolean): void;
  /** Holds from the next `complete` on. */
  shutAtComplete(): void;
  readonly isHolding: boolean;
  /** Passes on the messages that have waited, and all later ones. */
  open(): void;
}

export async function startValve(member: Store): Promise<Valve> {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  let isFirst: (message: Message | null) => boolean = () => false;
  let waiting: (() => void)[] | null = null;
  server.on('connection', (near) => {
    const far = new WebSocket(syncUrl(member.address as string), near.protocol);
    const opened = once(far, 'open').catch(() => {});
    near.on('message', (bytes: Buffer) => void opened.then(() => far.send(bytes)));
    far.on('message', (bytes: Buffer) => {
      if (isFirst(decodeFrame(bytes).message)) waiting ??= [];
      if (waiting === null) near.send(bytes);
      else waiting.push(() => near.send(bytes));
    });
    near.on('error', () => {}).on('close', () => far.terminate());
    far.on('error', () => {}).on('close', () => near.terminate());
  });
  await once(server, 'listening');
  later(() => {
    for (const client of server.clients) client.terminate();
    server.close();
  });
  return {
    url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`,
    holdFrom: (select) => (isFirst = select),
    shutAtComplete: () => void (isFirst = (message) => message?.type === 'complete'),
    get isHolding() {
      return waiting !== null;
    },
    open() {
      isFirst = () => false;
      for (const send of waiting ?? []) send();
      waiting = null;
    },
  };
}

/** Returns a URL that hangs up. A member that announces it is reached only at the URL that a leaf joins. */
export async function startDeadEnd(): Promise<string> {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  later(() => server.close());
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Writes a batch that the receiver cannot call whole before a round completes, because one of its events is never sent. */
export function writeWithGap(member: Store, compose: () => unknown): PromiseLike<unknown> {
  return member.batch(() => {
    member.register('gap').set(0);
    member.register('gap').set(1);
    compose();
  });
}
