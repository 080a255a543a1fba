/**
 * One direction of a link in the demo: a TCP proxy on loopback that only one member dials, to reach one other member.
 *
 * While the link is cut, new connections get no answer, as on a network that drops packets. A dial that is still waiting
 * when the link is restored succeeds at once, so the members do not wait for their next attempt.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** How long an unanswered connection is kept. It is longer than the longest interval between two dials. */
const WAITING_MS = 10_000;

export class DemoLink {
  readonly #server = createServer((socket) => this.#accept(socket));
  readonly #sockets = new Set<Socket>();
  readonly #waiting = new Set<Socket>();
  readonly #targetPort: () => number | null;
  #isCut = false;

  /** `targetPort` returns null while the member is stopped. */
  constructor(targetPort: () => number | null) {
    this.#targetPort = targetPort;
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  get isCut(): boolean {
    return this.#isCut;
  }

  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  restore(): void {
    this.#isCut = false;
    // Only the latest dial is answered: the earlier ones would become duplicate links.
    const latest = [...this.#waiting].at(-1);
    for (const socket of this.#waiting) if (socket !== latest) socket.destroy();
    this.#waiting.clear();
    if (latest !== undefined) this.#forward(latest.setTimeout(0));
  }

  close(): void {
    this.cut();
    this.#server.close();
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on('error', () => {});
    socket.on('close', () => {
      this.#sockets.delete(socket);
      this.#waiting.delete(socket);
    });
    if (this.#isCut) this.#waiting.add(socket.setTimeout(WAITING_MS, () => socket.destroy()));
    else this.#forward(socket);
  }

  #forward(socket: Socket): void {
    const port = this.#targetPort();
    if (port === null) socket.destroy();
    else splice(socket, port);
  }
}

/** Connects `near` to a loopback port, and sends `first` ahead of its bytes. If either side closes, so does the other. */
export function splice(near: Socket, port: number, first?: Uint8Array): void {
  const far = connect({ port, host: '127.0.0.1', noDelay: true });
  if (first !== undefined) far.write(first);
  near.setNoDelay();
  for (const [from, to] of [
    [near, far],
    [far, near],
  ] as const) {
    from.on('error', () => {});
    from.on('close', () => to.destroy());
    from.pipe(to);
  }
}
