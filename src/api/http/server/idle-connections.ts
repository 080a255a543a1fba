/**
 * Closes connections without a request in progress when their room is needed, so that they cannot lock out other
 * clients. Such a connection has no token, so each address counts as a user (cluster/fair-share.ts): the address with
 * the most of them loses its oldest. Requests in progress and WebSockets have limits of their own.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { type Claim, FairShare } from '../../../core/cluster/fair-share.ts';
import { openFilesMax } from '../../../platform/system/open-files.ts';

/** The share of the limit of open files that connections may use. The rest is for the store. */
const FILES_SHARE = 0.95;

interface Counted {
  /** Held until the first request. */
  readonly silent: Claim;
  /** Held while `requestCount` is 0. */
  readonly idle: Claim;
  /** An upgrade counts as a request that never ends. */
  requestCount: number;
}

/** `silentMax` limits the connections that have not sent a request yet. `opened` is the event for a new connection. */
export function limitIdle(server: Server, opened: 'connection' | 'secureConnection', silentMax: number): void {
  const filesMax = Math.floor(FILES_SHARE * openFilesMax());
  const silent = new FairShare(silentMax);
  const idle = new FairShare(0);
  const connections = new Map<Socket, Counted>();

  server.on(opened, (socket: Socket) => {
    // A connection comes again after an upgrade that was declined (`answerWithoutUpgrade`).
    const known = connections.get(socket);
    if (known !== undefined) return void known.requestCount--;
    const forget = (): void => {
      connections.delete(socket);
      counted.silent.release();
      counted.idle.release();
    };
    const close = (): void => {
      forget();
      socket.destroy();
    };
    const address = socket.remoteAddress ?? '';
    const counted: Counted = {
      silent: silent.claim(address, close),
      idle: idle.claim(address, close),
      requestCount: 0,
    };
    socket.once('close', forget);
    // The server drops a connection at `maxConnections` unseen, so room must be left for the next one.
    const busyCount = connections.size - idle.used;
    idle.limit = Math.max(1, Math.min(server.maxConnections, filesMax) - busyCount - 1);
    connections.set(socket, counted);
    counted.silent.add();
    counted.idle.add();
    silent.trim();
    idle.trim();
  });

  const begin = ({ socket }: IncomingMessage): Counted | undefined => {
    const counted = connections.get(socket);
    if (counted === undefined) return undefined;
    counted.requestCount++;
    counted.silent.release();
    counted.idle.release();
    return counted;
  };
  const asked = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request;
    const counted = begin(request);
    if (counted === undefined) return;
    response.once('close', () => {
      if (--counted.requestCount === 0 && connections.has(socket)) counted.idle.add();
    });
  };
  server.prependListener('request', asked).prependListener('checkContinue', asked).prependListener('upgrade', begin);
}
