/**
 * One socket for multicast DNS, at one address of this machine: says what `bonjour-service` says, hears what its socket
 * (`multicast-dns`) hears.
 *
 * The browser of bonjour-service is not used: it keeps every node that was ever announced, without a limit, does not see
 * that a node's addresses have changed, and does not tell that it was heard again. So packets are read here (dns-sd.ts),
 * and for that its socket is reached for, which the types call private; the version is pinned for that reason.
 *
 * Further traps, each of which ends a process or makes it deaf:
 * - the socket's `error` event (port 5353 in use, no permission) has no listener, and so would be thrown;
 * - with `interface` alone the socket is bound to that address, and Linux then delivers no multicast to it;
 * - a name that is taken is printed to the console: names here contain the node id, so there is nothing to probe for.
 */
import BonjourService from 'bonjour-service';
import type { Announcement } from './contract.ts';
import { hostOf, SERVICE_NAME, SERVICE_TYPE, textOf } from './dns-sd.ts';

export interface ResponderEvents {
  /** A response, as `dns-packet` decodes it, and where it came from. */
  readonly heard: (packet: unknown, from: string) => void;
  /** A packet that is no DNS. */
  readonly garbage: () => void;
  /** It does not work, and will not by itself. */
  readonly failed: (error: Error) => void;
}

export interface Responder {
  /** Announces from now on. Once. */
  announce(announcement: Announcement): void;
  /** Asks everybody to announce themselves. */
  ask(): void;
  /** Says goodbye, if it has announced, and closes the socket. Calls back, once, later. */
  stop(done: () => void): void;
  /** Closes the socket without a word: what was announced is still true. */
  drop(): void;
}

/** Opens a socket at `address`, IPv4. `port`: 5353, but for tests. Never throws. */
export type OpenResponder = (address: string, port: number, events: ResponderEvents) => Responder;

/** What is used of the socket. */
interface Socket {
  on(name: 'error' | 'warning', listener: (error: Error & { code?: string }) => void): void;
  on(name: 'response', listener: (packet: unknown, from: { readonly address: string }) => void): void;
  query(name: string, type: 'PTR', sent: (error?: Error | null) => void): void;
}

export const openResponder: OpenResponder = (address, port, events) => {
  let isOver = false;
  // Later: whoever is told closes the socket, and it is in the middle of something when it reports an error.
  const fail = (error: unknown): void => {
    setImmediate(() => {
      if (!isOver) events.failed(error as Error);
    });
  };
  let bonjour: BonjourService;
  try {
    const options = { interface: address, bind: '0.0.0.0', port };
    bonjour = new BonjourService(options as Partial<ConstructorParameters<typeof BonjourService>[0] & object>, fail);
  } catch (error) {
    fail(error);
    return { announce() {}, ask() {}, stop: (done) => void setImmediate(done), drop: () => void (isOver = true) };
  }
  const socket = (bonjour as unknown as { readonly server: { readonly mdns: Socket } }).server.mdns;
  socket.on('error', fail);
  // What the operating system refuses has a code of its own; anything else is a packet that could not be read.
  socket.on('warning', (error) => (/^E[A-Z]+$/.test(error.code ?? '') ? fail(error) : events.garbage()));
  socket.on('response', (packet, { address: from }) => {
    if (!isOver) events.heard(packet, from);
  });
  const attempt = (action: () => void): void => {
    if (isOver) return;
    try {
      action();
    } catch (error) {
      fail(error);
    }
  };
  const close = (done?: () => void): void => {
    isOver = true;
    try {
      bonjour.destroy(done);
    } catch {
      // It was never open.
      done?.();
    }
  };
  return {
    announce(announcement) {
      const { node, port: listening } = announcement;
      attempt(() => {
        bonjour.publish({
          name: node,
          type: SERVICE_TYPE,
          port: listening,
          host: hostOf(node),
          txt: textOf(announcement),
          probe: false,
        });
      });
    },
    ask() {
      attempt(() => socket.query(SERVICE_NAME, 'PTR', (error) => error && fail(error)));
    },
    stop(done) {
      if (isOver) return void setImmediate(done);
      // From here on it fails unheard: nobody can do anything about it.
      isOver = true;
      try {
        bonjour.unpublishAll(() => close(done));
      } catch {
        close(done);
      }
    },
    drop: () => close(),
  };
};
