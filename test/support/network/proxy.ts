/** A TCP proxy between two real nodes, which a test can cut. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

export interface Proxy {
  /** Join this URL instead of the node's. */
  readonly url: string;
  /** Breaks all connections, and refuses new ones until `mend`. */
  cut(): void;
  mend(): void;
  /** Silently stops forwarding in both directions. */
  freeze(): void;
  /** The port for new connections. Change it if the node restarts on another port. */
  targetPort: number;
  readonly connectionCount: number;
  /** The connections that have not ended. */
  readonly openCount: number;
  /** In both directions. */
  readonly byteCount: number;
  close(): Promise<void>;
}

/** Each direction of a slow line. */
export interface Line {
  readonly bytesPerS: number;
  readonly delayMs: number;
}

/** Passes bytes on in packets of 500, each when it would arrive over `line`. */
function relaySlowly(from: Socket, to: Socket, { bytesPerS, delayMs }: Line): void {
  let freeMs = 0;
  let sent = Promise.resolve();
  from.on('data', (data: Buffer) => {
    for (let at = 0; at < data.length; at += 500) {
      const packet = data.subarray(at, at + 500);
      freeMs = Math.max(freeMs, performance.now()) + (1_000 * packet.length) / bytesPerS;
      const arrived = delay(freeMs + delayMs - performance.now(), undefined, { ref: false });
      sent = sent.then(() => arrived).then(() => void to.write(packet));
    }
  });
}

export async function startProxy(targetPort: number, line?: Line): Promise<Proxy> {
  const sockets = new Set<Socket>();
  let isCut = false;
  let connectionCount = 0;
  let byteCount = 0;
  const breakAll = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  const server = createServer((near) => {
    if (isCut) return void near.destroy();
    connectionCount++;
    const far = connect(proxy.targetPort, '127.0.0.1');
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(socket);
      socket.on('error', () => {});
      socket.on('close', () => {
        sockets.delete(socket);
        other.destroy();
      });
      if (line === undefined) socket.pipe(other);
      else relaySlowly(socket, other, line);
      socket.on('data', (data) => (byteCount += data.length));
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const proxy: Proxy = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    targetPort,
    get connectionCount() {
      return connectionCount;
    },
    get openCount() {
      return Math.ceil(sockets.size / 2);
    },
    get byteCount() {
      return byteCount;
    },
    cut() {
      isCut = true;
      breakAll();
    },
    mend() {
      isCut = false;
    },
    freeze() {
      for (const socket of sockets) socket.unpipe().pause();
    },
    async close() {
      isCut = true;
      breakAll();
      await new Promise((resolve) => server.close(resolve));
    },
  };
  return proxy;
}
