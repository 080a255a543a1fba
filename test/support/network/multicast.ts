/** What the discovery tests need from this machine's network. */
import { createSocket } from 'node:dgram';
import { needs } from '../tools.ts';

/** A port that is currently free. */
export async function freeUdpPort(): Promise<number> {
  const socket = createSocket('udp4');
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
  const { port } = socket.address();
  await new Promise<void>((resolve) => socket.close(resolve));
  return port;
}

/** Why multicast packets do not loop back on this interface. Undefined if they do. Throws under CI if they do not. */
export async function multicastProblem(address: string): Promise<string | undefined> {
  const problem = await probe(address);
  needs(`multicast on ${address} (${problem})`, problem === undefined);
  return problem;
}

async function probe(address: string): Promise<string | undefined> {
  const socket = createSocket({ type: 'udp4', reuseAddr: true });
  try {
    return await new Promise<string | undefined>((resolve) => {
      const timer = setTimeout(() => resolve('a packet to 224.0.0.251 does not come back'), 2_000);
      const settle = (problem?: string): void => {
        clearTimeout(timer);
        resolve(problem);
      };
      socket.on('error', ({ message }) => settle(message));
      socket.on('message', () => settle());
      socket.bind(0, '0.0.0.0', () => {
        try {
          socket.addMembership('224.0.0.251', address);
          socket.setMulticastInterface(address);
          socket.send('x', socket.address().port, '224.0.0.251', (error) => error !== null && settle(error.message));
        } catch (error) {
          settle((error as Error).message);
        }
      });
    });
  } finally {
    socket.close();
  }
}
