/**
 * One multicast DNS socket on one local address. It announces a node and answers queries for it, with the records of
 * dns-sd.ts. It does not probe for name conflicts, which is safe because names here contain the node id.
 *
 * Pitfalls of the package `multicast-dns`:
 * - The socket's `error` event (port 5353 in use, no permission) has no listener by default and would crash the
 *   process.
 * - Given the option `interface` without `bind`, the socket binds to the interface's address, and Linux then delivers
 *   no multicast to it.
 */
import { createSocket } from 'node:dgram';
import multicastDns from 'multicast-dns';
import type { Announcement } from './contract.ts';
import { listInterfaces } from './addresses.ts';
import { announcedRecords, type Answer, type Question, responseTo, SERVICE_NAME } from './dns-sd.ts';

/** Packets get lost, so an announcement is repeated. The pause triples each time (RFC 6762 §8.3). */
const REPEAT_MS = { first: 3_000, max: 3_600_000 } as const;

export interface Sender {
  readonly address: string;
  readonly port: number;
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

/** The package's types lack `send`. */
type PackageSocket = multicastDns.MulticastDNS & {
  send(packet: object, to: Sender | null, sent: (error?: Error | null) => void): void;
};

export const openResponder: OpenResponder = open;

/** Like `openResponder`. For IPv6, `address` is `::%` and the zone of an interface. */
export const openSocket: (...values: Parameters<OpenResponder>) => Socket = open;

function familyOptionsOf(address: string): multicastDns.Options {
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
  let socket: PackageSocket;
  try {
    socket = multicastDns({ interface: address, port, ...familyOptionsOf(address) }) as PackageSocket;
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
  let records: Answer[] = [];
  let repeating: NodeJS.Timeout | undefined;
  const failIfAny = (error: Error | null): void => void (error && fail(error));
  socket.on('error', fail);
  // System errors have an errno code. Any other warning is about a packet that could not be parsed.
  socket.on('warning', (error: NodeJS.ErrnoException) =>
    /^E[A-Z]+$/.test(error.code ?? '') ? fail(error) : events.garbage(),
  );
  socket.on('response', (packet, { address: from }) => {
    if (!isOver) events.onResponse(packet, from);
  });
  socket.on('query', (packet, from) => {
    if (isOver) return;
    const response = responseTo(packet.questions ?? [], records);
    if (response !== null) attempt(() => socket.respond(response, failIfAny));
    events.onQuery?.(packet as Query, from);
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
    clearTimeout(repeating);
    try {
      socket.destroy(done);
    } catch {
      // The socket never opened.
      done?.();
    }
  };
  const repeat = (pauseMs: number): void =>
    attempt(() => {
      socket.respond(records, failIfAny);
      if (pauseMs < REPEAT_MS.max) repeating = setTimeout(() => repeat(3 * pauseMs), pauseMs).unref();
    });
  return {
    announce(announcement) {
      attempt(() => {
        records = announcedRecords(announcement, listInterfaces());
        repeat(REPEAT_MS.first);
      });
    },
    ask() {
      attempt(() => socket.query(SERVICE_NAME, 'PTR', failIfAny));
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
      if (records.length === 0) return close(() => setImmediate(done));
      // Ignore errors from here on, because nothing can be done about them.
      isOver = true;
      try {
        socket.respond(
          records.map((record) => ({ ...record, ttl: 0 })),
          () => close(done),
        );
      } catch {
        close(done);
      }
    },
    drop: () => close(),
  };
}
