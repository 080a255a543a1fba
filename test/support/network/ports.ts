import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';

/**
 * Keeps other tests off the port of an HTTP server, also while that server restarts. The server closes this connection
 * first, which leaves the port in TIME_WAIT for a minute. Linux then gives it only to a listener that asks for it by number.
 */
export async function reservePort(port: number, host = '127.0.0.1'): Promise<void> {
  const socket = connect(port, host).resume();
  socket.write('GET /healthz HTTP/1.0\r\n\r\n');
  await once(socket, 'close');
}

/** A loopback port that is free and reserved, for a program that cannot listen on port 0. */
export async function freePort(host = '127.0.0.1'): Promise<number> {
  const server = createServer((socket) => socket.resume().end());
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as AddressInfo;
  await reservePort(port, host);
  await once(server.close(), 'close');
  return port;
}
