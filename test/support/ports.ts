import { type AddressInfo, createServer } from 'node:net';

/** A loopback port that is free now, for a program that cannot listen on port 0. Another process may take it first. */
export function freePort(host = '127.0.0.1'): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer().once('error', reject);
    server.listen(0, host, () => {
      const { port } = server.address() as AddressInfo;
      server.close(() => resolve(port));
    });
  });
}
