/**
 * Discovery on a LAN by multicast DNS: one socket for each IPv4 address of this machine, since a packet leaves by one
 * interface only. Without any address but loopback it is that one, for several nodes on one machine.
 *
 * Interfaces come and go (Wi-Fi, a cable, a VPN), and nobody tells: they are looked at every `POLL_MS`. When they have
 * changed, all sockets are opened anew, so that the addresses announced are those of now, and everybody is asked again.
 * No goodbye is said in between: it would make others believe that this node is gone.
 *
 * Nodes announce themselves when they start; besides, everybody is asked, first after 1, 3, 9 … seconds and then every
 * minute, since packets are lost and some networks let answers through and no announcements.
 *
 * Left out: IPv6 multicast, so that networks with IPv6 only need `--join`. It takes a socket for each interface *and* its
 * zone, and most of what it would find has link-local addresses only, which no URL can name (addresses.ts). IPv6 addresses
 * that nodes announce over IPv4 are used.
 */
import { networkInterfaces } from 'node:os';
import { HearsayError } from '../../crdts/error.ts';
import { processTimers, type Timers } from '../system/timers.ts';
import { fingerprintOf, type Interfaces } from './addresses.ts';
import type { Announcement, Discovery, DiscoveryOptions, DiscoveryStatus, Sighting } from './contract.ts';
import { readPacket } from './dns-sd.ts';
import { type OpenResponder, openResponder, type Responder } from './responder.ts';
import { Sightings } from './sightings.ts';

/** That of multicast DNS. */
export const MDNS_PORT = 5353;

/** How often interfaces are looked at: a cable that is plugged in is noticed this much later. Reading them takes some 50 µs. */
export const POLL_MS = 5_000;

/** The last pause between two questions. Shorter: more packets on the network; longer: a node that was missed is found later. */
export const ASK_MAX_MS = 60_000;
const ASK_MIN_MS = 1_000;
const ASK_FACTOR = 3;

/** A socket that failed is opened again after this: whoever had the port may be gone. */
export const RETRY_MS = 60_000;

/** Sockets. A machine with more addresses has them on bridges between containers. */
const RESPONDERS_MAX = 16;

/** How long a goodbye may take. */
const GOODBYE_MS = 500;

export interface MdnsOptions extends DiscoveryOptions {
  /** Default `MDNS_PORT`; tests take another. */
  readonly port?: number | undefined;
  /** The interfaces of now; default: those of this machine. May throw: then there are none. */
  readonly interfaces?: (() => Interfaces) | undefined;
  readonly timers?: Timers | undefined;
  /** Opens a socket; default: a real one. */
  readonly open?: OpenResponder | undefined;
}

interface Voice {
  readonly address: string;
  readonly responder: Responder;
  error: Error | null;
  /** What the socket before it failed with, until this one has sent something. */
  doubt: Error | null;
  /** When to try again, once it has failed. */
  retryMs: number;
}

/** Listens from now on. Never throws: what does not work is in `status` and told to `warned`. */
export function openMdns(options: MdnsOptions): Discovery {
  return new Mdns(options);
}

class Mdns implements Discovery {
  readonly #options: MdnsOptions;
  readonly #timers: Timers;
  readonly #open: OpenResponder;
  readonly #sightings = new Sightings();
  #voices: Voice[] = [];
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
    const working = this.#voices.filter((voice) => problemOf(voice) === null);
    return {
      state: this.#stopped !== undefined ? 'stopped' : working.length > 0 ? 'listening' : 'failed',
      warning: this.#warning,
      interfaces: working.map(({ address }) => address),
      sightings: Array.from(this.#sightings, (sighting) => ({ ...sighting, isOurs: sighting.tag === this.#tag })),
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
    // Under the same id there is nothing to say goodbye to: what was announced is replaced.
    const isGoodbye = before !== null && before.node !== announcement?.node;
    for (const { responder } of this.#voices) {
      if (isGoodbye) responder.stop(() => {});
      else responder.drop();
    }
    this.#openAll(this.#interfaces());
  }

  look(): void {
    if (this.#stopped === undefined) this.#ask();
  }

  // ---------------------------------------------------------------- sockets

  #interfaces(): Interfaces {
    try {
      return (this.#options.interfaces ?? networkInterfaces)();
    } catch {
      // Some systems do not let programs look. Loopback is always there, and the default route may be.
      return {};
    }
  }

  /** Opens a socket at each address of now; those before are closed already. */
  #openAll(interfaces: Interfaces): void {
    this.#voices = addressesOf(interfaces).map((address) => this.#openAt(address));
    this.#askAnew();
  }

  #openAt(address: string): Voice {
    const before = this.#voices.find((voice) => voice.address === address);
    const voice: Voice = {
      address,
      error: null,
      doubt: before?.error ?? before?.doubt ?? null,
      retryMs: 0,
      responder: this.#open(address, this.#options.port ?? MDNS_PORT, {
        heard: (packet, from) => this.#heard(packet, from),
        garbage: () => this.#refused++,
        failed: (error) => this.#failed(voice, error),
      }),
    };
    if (this.#announcement !== null) voice.responder.announce(this.#announcement);
    return voice;
  }

  #failed(voice: Voice, error: Error): void {
    if (voice.error !== null) return;
    voice.error = error;
    voice.retryMs = this.#timers.now() + RETRY_MS;
    voice.responder.drop();
    this.#judge();
  }

  /** Warns when something has failed for a reason that was not told before, and when all is well again. */
  #judge(): void {
    const failed = this.#voices.filter((voice) => problemOf(voice) !== null);
    const warning = failed.length === 0 ? null : failed.map(reasonOf).join('; ');
    if (warning === this.#warning) return;
    this.#warning = warning;
    const { warned } = this.#options.events;
    if (warning === null) return warned(null);
    const how = 'name the addresses of other nodes with --join';
    const text = `nodes on the network are not found, or only some of them (${warning}): ${how}`;
    warned(new HearsayError('DiscoveryUnavailable', text, { addresses: failed.map(({ address }) => address) }));
  }

  // ---------------------------------------------------------------- time

  #poll(): void {
    this.#pollTimer = this.#timers.setTimeout(() => {
      this.#poll();
      this.#look();
    }, POLL_MS);
  }

  #look(): void {
    const { gone, changed } = this.#options.events;
    const nowMs = this.#timers.now();
    const interfaces = this.#interfaces();
    const fingerprint = fingerprintOf(interfaces);
    if (fingerprint !== this.#fingerprint) {
      this.#fingerprint = fingerprint;
      for (const { responder } of this.#voices) responder.drop();
      this.#openAll(interfaces);
      changed();
    } else if (this.#voices.some(({ error, retryMs }) => error !== null && nowMs >= retryMs)) {
      this.#voices = this.#voices.map((voice) => {
        return voice.error !== null && nowMs >= voice.retryMs ? this.#openAt(voice.address) : voice;
      });
      this.#askAnew();
    }
    for (const node of this.#sightings.expire(nowMs)) gone(node);
  }

  #askAnew(): void {
    this.#askPauseMs = ASK_MIN_MS;
    this.#ask();
  }

  #ask(): void {
    this.#timers.clearTimeout(this.#askTimer);
    for (const { responder, error } of this.#voices) if (error === null) responder.ask();
    this.#askTimer = this.#timers.setTimeout(() => {
      // A socket that works has sent its question by now.
      for (const voice of this.#voices) voice.doubt = null;
      this.#judge();
      this.#ask();
    }, this.#askPauseMs);
    this.#askPauseMs = Math.min(ASK_MAX_MS, this.#askPauseMs * ASK_FACTOR);
  }

  // ---------------------------------------------------------------- hearing

  #heard(packet: unknown, from: string): void {
    if (this.#stopped !== undefined) return;
    const { sightings, goodbyes, refused } = readPacket(packet, from);
    this.#refused += refused;
    for (const node of goodbyes) if (this.#sightings.goodbye(node)) this.#options.events.gone(node);
    for (const sighting of sightings) this.#sighted(sighting);
  }

  #sighted(sighting: Sighting): void {
    // Each socket hears this node too.
    if (sighting.node === this.#announcement?.node) return;
    const tag = this.#tag;
    const livenessState = this.#sightings.hear(sighting, tag, this.#timers.now());
    if (livenessState === 'refuse') this.#refused++;
    if (livenessState === 'report') this.#options.events.seen(sighting, sighting.tag === tag);
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    this.#timers.clearTimeout(this.#pollTimer);
    this.#timers.clearTimeout(this.#askTimer);
    const goodbyes = this.#voices.map(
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
  const infos = Object.values(interfaces).flatMap((each) => each ?? []);
  const addresses = infos
    .filter(({ family, internal }) => family === 'IPv4' && !internal)
    .map(({ address }) => address);
  return addresses.length === 0 ? ['127.0.0.1'] : [...new Set(addresses)].slice(0, RESPONDERS_MAX);
}

const problemOf = ({ error, doubt }: Voice): Error | null => error ?? doubt;

function reasonOf(voice: Voice): string {
  const { code, message = '' } = (problemOf(voice) ?? {}) as Partial<NodeJS.ErrnoException>;
  return `${voice.address}: ${REASONS[code ?? ''] ?? message}`;
}

const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: `port ${MDNS_PORT} is taken by a program that does not share it`,
  EACCES: `this user may not use port ${MDNS_PORT}, or not send to everybody`,
  EPERM: 'a firewall or sandbox forbids sending to everybody',
  ENETUNREACH: 'there is no way to the network for packets to everybody',
  EHOSTUNREACH: 'there is no way to the network for packets to everybody',
  EADDRNOTAVAIL: 'the address is not there any more',
  ENODEV: 'the interface takes no packets to everybody',
};
