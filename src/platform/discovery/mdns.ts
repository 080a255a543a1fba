/**
 * LAN discovery by multicast DNS. It opens one socket per IPv4 address, because a packet leaves through only one
 * interface. If the machine has no address except loopback, it uses that, so that nodes on one machine find each other.
 *
 * Interfaces come and go without notification (Wi-Fi, a cable, a VPN), so they are polled every `POLL_MS`. After a
 * change, all sockets are reopened to announce the current addresses and to query again. The old sockets close without
 * sending a *goodbye* (the packet that withdraws an announcement), because other nodes would conclude that this one is
 * gone.
 *
 * A node announces itself when it starts. It also queries for other nodes after 1, 3, 9 … seconds and then every
 * minute, because packets get lost and some networks pass responses but not announcements.
 *
 * IPv6 multicast is not supported, so IPv6-only networks need `--join`. Supporting it would take a socket per interface
 * *and* zone, and would mostly find link-local addresses, which a URL cannot express (addresses.ts). IPv6 addresses are
 * still used if an announcement sent over IPv4 lists them.
 */
import { isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { processTimers, type Timers } from '../system/timers.ts';
import { permissionHint } from '../system/network-reason.ts';
import { fingerprintOf, type Interfaces, networkAddressesOf } from './addresses.ts';
import type { Announcement, Discovery, DiscoveryOptions, DiscoveryStatus, Sighting } from './contract.ts';
import { readPacket } from './dns-sd.ts';
import { type OpenResponder, openResponder, type Responder } from './responder.ts';
import { Sightings } from './sightings.ts';

/** The standard port of multicast DNS. */
export const MDNS_PORT = 5353;

/** The interval for polling interfaces, and so the delay in noticing a new one. A poll takes about 50 µs. */
export const POLL_MS = 5_000;

/**
 * The longest interval between queries. A shorter one sends more packets, and a longer one finds missed nodes later.
 */
export const ASK_MAX_MS = 60_000;
const ASK_MIN_MS = 1_000;
const ASK_FACTOR = 3;

/** The delay before a failed socket is reopened. The program that held the port may have exited by then. */
export const RETRY_MS = 60_000;

/** The most sockets. Any further addresses usually belong to container bridges. */
const RESPONDERS_MAX = 16;

/** The timeout for sending a goodbye. */
const GOODBYE_MS = 500;

export interface MdnsOptions extends DiscoveryOptions {
  /** Default: `MDNS_PORT`. Tests use another port. */
  readonly port?: number | undefined;
  /** Returns the current interfaces. Default: this machine's. An exception counts as no interfaces. */
  readonly interfaces?: (() => Interfaces) | undefined;
  readonly timers?: Timers | undefined;
  /** Opens a socket. Tests can replace it. */
  readonly open?: OpenResponder | undefined;
}

interface InterfaceSocket {
  readonly address: string;
  readonly responder: Responder;
  error: Error | null;
  /** The error of the previous socket at this address. It is kept until this socket has sent something. */
  previousError: Error | null;
  /** When to retry after a failure. */
  retryMs: number;
}

/** Starts discovery. Never throws: problems appear in `status` and are passed to `warned`. */
export function openMdns(options: MdnsOptions): Discovery {
  return new Mdns(options);
}

class Mdns implements Discovery {
  readonly #options: MdnsOptions;
  readonly #timers: Timers;
  readonly #open: OpenResponder;
  readonly #sightings = new Sightings();
  #sockets: InterfaceSocket[] = [];
  /** This machine's addresses on the networks of its containers, if it is also on a LAN. */
  #hostOnly: readonly string[] = [];
  #announcement: Announcement | null = null;
  #fingerprint: string;
  #pollTimer: unknown;
  #askTimer: unknown;
  #askPauseMs = ASK_MIN_MS;
  #warning: string | null = null;
  #refused = 0;
  #stopped: Promise<void> | undefined;

  constructor(options: MdnsOptions) {
    this.#options = options;
    this.#timers = options.timers ?? processTimers;
    this.#open = options.open ?? openResponder;
    const interfaces = this.#interfaces();
    this.#fingerprint = fingerprintOf(interfaces);
    this.#openAll(interfaces);
    this.#poll();
  }

  get status(): DiscoveryStatus {
    const working = this.#sockets.filter((entry) => problemOf(entry) === null);
    return {
      state: this.#stopped !== undefined ? 'stopped' : working.length > 0 ? 'listening' : 'failed',
      warning: this.#warning,
      interfaces: working.map(({ address }) => address),
      sightings: Array.from(this.#sightings, (sighting) => ({
        ...sighting,
        isOurs: sighting.tag === this.#tag,
        silenceS: this.#sightings.silenceMs(sighting.node, this.#timers.now()) / 1_000,
      })),
      refused: this.#refused,
    };
  }

  get #tag(): string | null {
    return this.#announcement?.tag ?? this.#options.tag;
  }

  announce(announcement: Announcement | null): void {
    if (this.#stopped !== undefined) return;
    const before = this.#announcement;
    this.#announcement = announcement;
    // An announcement with the same node id replaces the old one, so no goodbye is needed.
    const isGoodbye = before !== null && before.node !== announcement?.node;
    for (const { responder } of this.#sockets) {
      if (isGoodbye) responder.stop(() => {});
      else responder.drop();
    }
    this.#openAll(this.#interfaces());
  }

  search(): void {
    if (this.#stopped === undefined) this.#ask();
  }

  // ---------------------------------------------------------------- sockets

  #interfaces(): Interfaces {
    try {
      return (this.#options.interfaces ?? networkInterfaces)();
    } catch {
      // Some systems forbid listing interfaces. Loopback always exists, and a default route may too.
      return {};
    }
  }

  /** Opens a socket for each current address. The previous sockets must already be closed. */
  #openAll(interfaces: Interfaces): void {
    const [addresses, outward] = [addressesOf(interfaces), networkAddressesOf(interfaces).filter(isIPv4)];
    this.#hostOnly = outward.length === 0 ? [] : addresses.filter((address) => !outward.includes(address));
    this.#sockets = addresses.map((address) => this.#openAt(address));
    this.#restartQueries();
  }

  #openAt(address: string): InterfaceSocket {
    const before = this.#sockets.find((entry) => entry.address === address);
    const entry: InterfaceSocket = {
      address,
      error: null,
      previousError: before?.error ?? before?.previousError ?? null,
      retryMs: 0,
      responder: this.#open(address, this.#options.port ?? MDNS_PORT, {
        onResponse: (packet, from) => this.#onResponse(packet, from),
        garbage: () => this.#refused++,
        failed: (error) => this.#failed(entry, error),
      }),
    };
    if (this.#announcement !== null) entry.responder.announce(this.#announcement);
    return entry;
  }

  #failed(entry: InterfaceSocket, error: Error): void {
    if (entry.error !== null) return;
    entry.error = error;
    entry.retryMs = this.#timers.now() + RETRY_MS;
    entry.responder.drop();
    this.#reportFailures();
  }

  /** Calls `warned` when the set of failures changes, including when all sockets have recovered. */
  #reportFailures(): void {
    const failed = this.#sockets.filter((entry) => problemOf(entry) !== null);
    const warning = failed.length === 0 ? null : failed.map(reasonOf).join('; ');
    if (warning === this.#warning) return;
    this.#warning = warning;
    const { warned } = this.#options.events;
    if (warning === null) return warned(null);
    const how = 'Give the addresses of other nodes with --join.';
    const text = `LAN discovery may miss some or all nodes (${warning}). ${how}`;
    warned(new HearsayError('DiscoveryUnavailable', text, { addresses: failed.map(({ address }) => address) }));
  }

  // ---------------------------------------------------------------- time

  #poll(): void {
    this.#pollTimer = this.#timers.setTimeout(() => {
      this.#poll();
      this.#refresh();
    }, POLL_MS);
  }

  #refresh(): void {
    const { gone, changed } = this.#options.events;
    const nowMs = this.#timers.now();
    const interfaces = this.#interfaces();
    const fingerprint = fingerprintOf(interfaces);
    if (fingerprint !== this.#fingerprint) {
      this.#fingerprint = fingerprint;
      for (const { responder } of this.#sockets) responder.drop();
      this.#openAll(interfaces);
      changed();
    } else if (this.#sockets.some(({ error, retryMs }) => error !== null && nowMs >= retryMs)) {
      this.#sockets = this.#sockets.map((entry) => {
        return entry.error !== null && nowMs >= entry.retryMs ? this.#openAt(entry.address) : entry;
      });
      this.#restartQueries();
    }
    for (const node of this.#sightings.expire(nowMs)) gone(node);
  }

  #restartQueries(): void {
    this.#askPauseMs = ASK_MIN_MS;
    this.#ask();
  }

  #ask(): void {
    this.#timers.clearTimeout(this.#askTimer);
    for (const { responder, error } of this.#sockets) if (error === null) responder.ask();
    this.#askTimer = this.#timers.setTimeout(() => {
      // A working socket has sent its query by now.
      for (const entry of this.#sockets) entry.previousError = null;
      this.#reportFailures();
      this.#ask();
    }, this.#askPauseMs);
    this.#askPauseMs = Math.min(ASK_MAX_MS, this.#askPauseMs * ASK_FACTOR);
  }

  // ---------------------------------------------------------------- receiving

  #onResponse(packet: unknown, from: string): void {
    if (this.#stopped !== undefined) return;
    // Another node on this machine announces itself on the LAN too, with an address that is of use to others.
    if (this.#hostOnly.includes(from)) return;
    const { sightings, goodbyes, refused } = readPacket(packet, from);
    this.#refused += refused;
    for (const node of goodbyes) if (this.#sightings.goodbye(node)) this.#options.events.gone(node);
    for (const sighting of sightings) this.#sighted(sighting);
  }

  #sighted(sighting: Sighting): void {
    // Each socket also receives this node's own announcements.
    if (sighting.node === this.#announcement?.node) return;
    const tag = this.#tag;
    const decision = this.#sightings.record(sighting, tag, this.#timers.now());
    if (decision === 'refuse') this.#refused++;
    if (decision === 'report') this.#options.events.seen(sighting, sighting.tag === tag);
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    this.#timers.clearTimeout(this.#pollTimer);
    this.#timers.clearTimeout(this.#askTimer);
    const goodbyes = this.#sockets.map(
      ({ responder }) =>
        new Promise<void>((resolve) => {
          const timer = this.#timers.setTimeout(() => {
            responder.drop();
            resolve();
          }, GOODBYE_MS);
          responder.stop(() => {
            this.#timers.clearTimeout(timer);
            resolve();
          });
        }),
    );
    await Promise.all(goodbyes);
  }
}

function addressesOf(interfaces: Interfaces): string[] {
  const all = Object.values(interfaces).flatMap((each = []) => each.filter(({ internal }) => !internal));
  // The LAN goes first, because a machine can have more networks for containers than there are responders.
  const addresses = [...networkAddressesOf(interfaces), ...all.map(({ address }) => address)].filter(isIPv4);
  return addresses.length === 0 ? ['127.0.0.1'] : [...new Set(addresses)].slice(0, RESPONDERS_MAX);
}

const problemOf = ({ error, previousError }: InterfaceSocket): Error | null => error ?? previousError;

const reasonOf = (entry: InterfaceSocket): string => socketFailureOf(entry.address, problemOf(entry));

/** Explains why the socket at `address` has failed. */
export function socketFailureOf(address: string, error: Error | null): string {
  const { code, message = '' } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  return `${address}: ${REASONS[code ?? ''] ?? message}${permissionHint(code)}`;
}

const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: `another program has exclusive use of port ${MDNS_PORT}`,
  EACCES: `this user may not use port ${MDNS_PORT} or send multicast`,
  EPERM: 'a firewall or sandbox blocks multicast',
  ENETUNREACH: 'there is no route for multicast',
  EHOSTUNREACH: 'there is no route for multicast',
  EADDRNOTAVAIL: 'the address no longer exists',
  ENODEV: 'the interface does not support multicast',
};
