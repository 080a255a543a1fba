/** A relay in front of a member that can stop the member's messages in the middle of a catch-up. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { WebSocket, WebSocketServer } from 'ws';
import { Handles } from '../../crdts/handles.ts';
import type { Store } from '../../src/index.ts';
import { sourceOf } from '../../src/live/source.ts';
import { decodeFrame } from '../../src/protocol/codec.ts';
import { syncUrl } from '../../src/transport/sync-url.ts';
import { later } from './stores.ts';

export interface Valve {
  readonly url: string;
  /** Passes on no message from the next `complete` on. */
  shutAtComplete(): void;
  /** Passes on the messages that have waited, and all later ones. */
  open(): void;
}

export async function startValve(member: Store): Promise<Valve> {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  let isShutting = false;
  let waiting: (() => void)[] | null = null;
  server.on('connection', (near) => {
    const far = new WebSocket(syncUrl(member.address as string), near.protocol);
    const opened = once(far, 'open').catch(() => {});
    near.on('message', (bytes: Buffer) => void opened.then(() => far.send(bytes)));
    far.on('message', (bytes: Buffer) => {
      if (isShutting && decodeFrame(bytes).message?.type === 'complete') waiting ??= [];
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
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    shutAtComplete: () => void (isShutting = true),
    open() {
      for (const send of waiting ?? []) send();
      isShutting = false;
      waiting = null;
    },
  };
}

/** Writes a batch that the receiver cannot call whole before a round completes, because one of its events is never sent. */
export function writeWithGap(member: Store, compose: () => unknown): PromiseLike<unknown> {
  return member.batch(() => {
    member.register('gap').set(0);
    member.register('gap').set(1);
    compose();
  });
}

/** Handles that read the view of a store. */
export function viewOf(store: Store): Handles<void> {
  const source = sourceOf(store);
  return new Handles<void>({
    entries: (path) => source.entries(path),
    scan: (start, end, reverse) => source.scan(start, end, reverse),
    nowMs: Date.now,
    write: () => {},
  });
}

/** Records what `read` returns after each step that has changed paths. */
export function stepsOf<Seen>(store: Store, read: (view: Handles<void>) => Seen): Seen[] {
  const seen: Seen[] = [];
  const view = viewOf(store);
  sourceOf(store).onStep((paths) => void (paths?.length !== 0 && seen.push(read(view))));
  return seen;
}
