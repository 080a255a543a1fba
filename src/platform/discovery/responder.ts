/**
 * One multicast DNS socket on one local address. It announces through `bonjour-service` and receives through that
 * package's socket (`multicast-dns`).
 *
 * The package's own API for finding services (its "browser") is not used, because it keeps every node ever announced,
 * ignores address changes, and does not report repeated announcements. dns-sd.ts parses the packets instead. That needs
 * access to the package's private socket, so the package's version is pinned.
 *
 * Other pitfalls:
 * - The socket's `error` event (port 5353 in use, no permission) has no listener by default and would crash the
 *   process.
 * - Given the option `interface` without `bind`, the socket binds to the interface's address, and Linux then delivers
 *   no multicast to it.
 * - The package probes for name conflicts and prints them to the console. Probing is turned off, which is safe because
 *   names here contain the node id.
 */
import { createSocket } from 'node:dgram';
import BonjourService from 'bonjour-service';
import type { Announcement } from './contract.ts';
import { hostOf, SERVICE_NAME, SERVICE_TYPE, textOf } from './dns-sd.ts';

export interface Sender {
  readonly address: string;
  readonly port: number;
}

export interface Question {
  readonly name: string;
  readonly type: string;
}

/** A query decoded by `dns-packet`. */
export interface Query {
  readonly id: number;
  readonly questions?: readonly Question[];
  readonly authorities?: readonly unknown[];
}

export interface ResponderEvents {
  readonly onQuery?: (packet: Query, from: Sender) => void;
  /** Called with a response decoded by `dns-packet`, and the sender's address. */
  readonly onResponse: (packet: unknown, from: string) => void;
  /** Called for a packet that is not valid DNS. */
  readonly garbage: () => void;
  /** Called when the socket has failed and will not recover by itself. */
  readonly failed: (error: Error) => void;
}

export interface Responder {
  /** Starts announcing. Call it at most once. */
  announce(announcement: Announcement): void;
  /** Sends a query for other nodes. */
  ask(): void;
  /** Sends a goodbye if it has announced, and closes the socket. Calls `done` once, asynchronously. */
  stop(done: () => void): void;
  /** Closes the socket without a goodbye, because the announcement is still valid. */
  drop(): void;
}

/** Opens a socket on an IPv4 `address`. `port` is 5353 except in tests. Never throws. */
export type OpenResponder = (address: string, port: number, events: ResponderEvents) => Responder;

/** For packets other than this node's announcement. */
export interface Socket extends Pick<Responder, 'drop'> {
  /** Sends a packet for `dns-packet` to encode, by default to the group. Calls `sent` unless the socket is closed. */
  send(packet: object, to?: Sender | null, sent?: () => void): void;
}

/** The part of the package's socket that is used here. */
interface PackageSocket {
  on(name: 'query', listener: (packet: Query, from: Sender) => void): void;
  send(packet: object, to: Sender | null, sent: (error?: Error | null) => void): void;
  on(name: 'error' | 'warning', listener: (error: Error & { code?: string }) => void): void;
  on(name: 'response', listener: (packet: unknown, from: { readonly address: string }) => void): void;
  query(name: string, type: 'PTR', sent: (error?: Error | null) => void): void;
}

export const openResponder: OpenResponder = open;

/** Like `openResponder`. For IPv6, `address` is `::%` and the zone of an interface. */
export const openSocket: (...values: Parameters<OpenResponder>) => Socket = open;

function familyOptionsOf(address: string): object {
  if (!address.startsWith('::%')) return { bind: '0.0.0.0' };
  // The package's own socket would also take IPv4 packets.
  const socket = createSocket({ type: 'udp6', reuseAddr: true, ipv6Only: true });
  return { type: 'udp6', ip: 'ff02::fb', bind: '::', socket };
}

function open(address: string, port: number, events: ResponderEvents): Responder & Socket {
  let isOver = false;
  // Defer the callback. It closes the socket, which is still in the middle of an operation when it reports an error.
  const fail = (error: unknown): void => {
    setImmediate(() => {
      if (!isOver) events.failed(error as Error);
    });
  };
  let bonjour: BonjourService;
  try {
    const options = { interface: address, port, ...familyOptionsOf(address) };
    bonjour = new BonjourService(options as Partial<ConstructorParameters<typeof BonjourService>[0] & object>, fail);
  } catch (error) {
    fail(error);
    return {
      announce() {},
      ask() {},
      send() {},
      stop: (done) => void setImmediate(done),
      drop: () => void (isOver = true),
    };
  }
  const socket = (bonjour as unknown as { readonly server: { readonly mdns: PackageSocket } }).server.mdns;
  socket.on('error', fail);
  // System errors have an errno code. Any other warning is about a packet that could not be parsed.
  socket.on('warning', (error) => (/^E[A-Z]+$/.test(error.code ?? '') ? fail(error) : events.garbage()));
  socket.on('response', (packet, { address: from }) => {
    if (!isOver) events.onResponse(packet, from);
  });
  socket.on('query', (packet, from) => {
    if (!isOver) events.onQuery?.(packet, from);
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
      // The socket never opened.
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
    send(packet, to = null, sent) {
      attempt(() =>
        socket.send(packet, to, (error) => {
          // One unreachable client says nothing about the socket.
          if (error && to === null) fail(error);
          sent?.();
        }),
      );
    },
    stop(done) {
      if (isOver) return void setImmediate(done);
      // Ignore errors from here on, because nothing can be done about them.
      isOver = true;
      try {
        bonjour.unpublishAll(() => close(done));
      } catch {
        close(done);
      }
    },
    drop: () => close(),
  };
}
