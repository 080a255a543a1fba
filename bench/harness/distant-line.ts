/**
 * A TCP relay that makes a server on loopback seem far away. A new connection waits a round trip for TCP's handshake, and
 * then follows slow start (tcp-flow.ts). Those two dominate short exchanges, and delay.ts has neither.
 *
 * It does not read what it forwards, so it works with TLS and with any protocol. It loses nothing, and accepts whatever a
 * sender writes, like a socket with a very large buffer. Its process must be otherwise idle, or its timers are late.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { PACKET_BYTES_MAX, type Path, TcpFlow } from './tcp-flow.ts';

export const ROUND_TRIP_MS = 200;

const newPath = (): Path => ({ roundTripMs: ROUND_TRIP_MS, bytesPerMs: Number.POSITIVE_INFINITY, freeMs: 0 });

export class DistantLine {
  readonly #server = createServer({ noDelay: true }, (client) => this.#relay(client));
  readonly #sockets = new Set<Socket>();
  readonly #up = newPath();
  readonly #down = newPath();
  #serverPort = 0;
  #isCut = false;
  #bytes = 0;
  #dialCount = 0;
  #onDial: ((timeMs: number) => void) | undefined;

  static async start(): Promise<DistantLine> {
    const line = new DistantLine();
    await once(line.#server.listen(0, '127.0.0.1'), 'listening');
    return line;
  }

  /** Call before the first connection. The port is on loopback. */
  forwardTo(port: number): void {
    this.#serverPort = port;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** All TCP payload so far, in both directions. */
  get bytes(): number {
    return this.#bytes;
  }

  /** How many connections it has accepted. */
  get dialCount(): number {
    return this.#dialCount;
  }

  /** Limits the bandwidth of each direction. */
  limitTo(megabitsPerSecond: number): void {
    for (const path of [this.#up, this.#down]) path.bytesPerMs = 125 * megabitsPerSecond;
  }

  /** Breaks all connections, and refuses new ones until `nextDial`. */
  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Accepts connections. Resolves with the time of the wall clock at which the next one begins its handshake. */
  nextDial(): Promise<number> {
    this.#isCut = false;
    return new Promise((resolve) => {
      this.#onDial = resolve;
    });
  }

  close(): void {
    this.cut();
    this.#server.close();
  }

  #relay(client: Socket): void {
    if (this.#isCut) return void client.destroy();
    this.#dialCount++;
    this.#onDial?.(Date.now());
    const server = connect({ port: this.#serverPort, host: '127.0.0.1', noDelay: true });
    const connectedMs = performance.now() + ROUND_TRIP_MS;
    this.#carry(client, server, new TcpFlow(this.#up), connectedMs);
    this.#carry(server, client, new TcpFlow(this.#down), connectedMs);
  }

  #carry(from: Socket, to: Socket, flow: TcpFlow, connectedMs: number): void {
    // Timers with different delays may fire out of order, so there is one queue with one timer. `null` ends the stream.
    const queue: { readonly packet: Buffer | null; readonly arrivalMs: number }[] = [];
    const deliver = (): void => {
      for (let first = queue[0]; first !== undefined; first = queue[0]) {
        const waitMs = first.arrivalMs - performance.now();
        // Timers count whole milliseconds.
        if (waitMs > 0.5) return void setTimeout(deliver, Math.round(waitMs));
        queue.shift();
        if (first.packet === null) to.end();
        else to.write(first.packet);
      }
    };
    const send = (packet: Buffer | null): void => {
      const arrivalMs = flow.send(packet?.length ?? 0, Math.max(performance.now(), connectedMs));
      if (queue.push({ packet, arrivalMs }) === 1) deliver();
    };
    this.#sockets.add(from);
    from.on('data', (data: Buffer) => {
      this.#bytes += data.length;
      for (let at = 0; at < data.length; at += PACKET_BYTES_MAX) send(data.subarray(at, at + PACKET_BYTES_MAX));
    });
    // A `close` event follows.
    from.on('error', () => {});
    from.on('close', () => {
      this.#sockets.delete(from);
      send(null);
    });
  }
}
