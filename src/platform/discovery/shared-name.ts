/**
 * Answers multicast DNS queries for a host name that several members share, such as `shop.local`. A page at that name
 * keeps its origin, and so its store, whichever member is alive.
 *
 * A resolver takes the first response and may cache it for longer than its TTL. So each member answers with all
 * addresses: its own first, then those of the members that it is connected to. A browser can then try the next one.
 * In a partition, each side answers with its own members.
 *
 *     a member joins or dies   the others announce the new set with the cache-flush bit, which evicts the rest
 *     a member stops           it sends a goodbye for its own address, without that bit, so that the others stay
 *     all die at once          the records expire after `TTL_S`
 *
 * Each interface answers only with addresses of its own subnet, because a client could not reach the others.
 *
 * Android asks over IPv6 first, and waits two seconds before it tries IPv4. So an interface with IPv6 gives the same
 * answers there. A failure of that socket is not reported, because the name still resolves.
 *
 * An address for the name that no member has is a *conflict*. A member probes before it first answers, and stays silent
 * while there is one. Once it answers it never gives way, because another name would be another origin.
 *
 * Sources: RFC 6762 §6.1 (negative responses), §6.6 (cooperating responders), §6.7 (one-shot queries, as Android sends
 * them), §8 (probing), §10 (goodbyes and cache flushes). It departs from §9, which would rename after a conflict.
 * Known limit: the name has only IPv4 addresses.
 */
import { isIPv4 } from 'node:net';
import { idleTimers, type Timers } from '../system/timers.ts';
import { isInSubnet, isOnLink6, type Link6 } from './addresses.ts';
import type { LanAddress } from './contract.ts';
import { type Question, recordsOf } from './dns-sd.ts';
import { MDNS_PORT, RETRY_MS, socketFailureOf } from './mdns.ts';
import { openSocket, type Query, type Sender, type Socket } from './responder.ts';

/** The most that §6.7 allows for one-shot queries. A longer one keeps a dead member's address in caches for longer. */
const TTL_S = 10;

/** The interval between probes, and the least one between responses to them. */
const TICK_MS = 250;
/** The probes last longer than `RESPONSE_MS`, by which another cluster may delay its answer. */
const PROBE_COUNT = 6;

/** The least interval between other multicast responses on an interface (§6). */
const RESPONSE_MS = 1_000;

/** A flush spares records that arrived within the last second, and packets get lost. So a change is sent repeatedly. */
const ANNOUNCEMENT_COUNT = 3;

/** How often to look for a conflict, and how often to check that one persists. */
const QUERY_MS = { clear: 60_000, conflict: 3_000 } as const;
/** A foreign address is forgotten after three unanswered queries. */
const CONFLICT_MS = 10_000;
const CONFLICTS_MAX = 4;

/** The most addresses in a response, which then fits into one Ethernet frame. */
const ANSWERS_MAX = 12;

/** The most one-shot responses per tick, to one address and in total. */
const UNICASTS_MAX = { each: 8, all: 256 } as const;

const GOODBYE_MS = 500;

/** An IPv6 socket cannot send for a second or two after its interface comes up, so it is soon reopened. */
const RETRY6_MS = 3_000;

export interface NameMembers {
  /** False while this member cannot serve pages. */
  readonly isServing: boolean;
  /** The addresses at which this member listens. */
  readonly own: readonly LanAddress[];
  /** The IPv6 side of their interfaces, by address. Default: none. */
  readonly links6?: ReadonlyMap<string, Link6>;
  /** The addresses of the other members that serve under the name and are connected. */
  readonly alive: readonly string[];
  /** The addresses of all members. They are never a conflict. */
  readonly known: ReadonlySet<string>;
}

export interface SharedNameOptions {
  /** In lower case, with `.local`. */
  readonly name: string;
  /** Default: `MDNS_PORT`. */
  readonly port?: number | undefined;
  readonly timers?: Timers | undefined;
  /** Opens a socket. Tests can replace it. */
  readonly open?: typeof openSocket | undefined;
}

export interface NameStatus {
  readonly isAnswering: boolean;
  /** Addresses of other devices that answer for the name. */
  readonly conflicts: readonly string[];
  /** Why some interface cannot use multicast DNS, or null. */
  readonly failure: string | null;
}

interface Interface extends LanAddress {
  readonly socket: Socket;
  /** Null without IPv6, and after that socket has failed. */
  ipv6: { readonly socket: Socket; readonly index: number } | null;
  retry6Ms: number;
  error: Error | null;
  retryMs: number;
  probeCount: number;
  queriedMs: number;
  respondedMs: number;
  /** The addresses that it answers with. Empty while it is silent. */
  answers: readonly string[];
  /** The number of multicast responses still to send. */
  dueCount: number;
}

/** Silent until the first `update`. Never throws: problems appear in `status`. */
export class SharedName {
  readonly #name: string;
  readonly #port: number;
  readonly #timers: Timers;
  readonly #open: typeof openSocket;
  #members: NameMembers = { isServing: false, own: [], alive: [], known: new Set() };
  #interfaces: Interface[] = [];
  /** When each foreign address was last heard. */
  readonly #conflicts = new Map<string, number>();
  /** The one-shot responses of this tick, by address. */
  readonly #unicasts = new Map<string, number>();
  #unicastCount = 0;
  #timer: unknown;

  constructor({ name, port = MDNS_PORT, timers = idleTimers, open = openSocket }: SharedNameOptions) {
    this.#name = name;
    this.#port = port;
    this.#timers = timers;
    this.#open = open;
    this.#tick();
  }

  get status(): NameStatus {
    const failures = this.#interfaces.flatMap(({ address, error }) => (error ? [socketFailureOf(address, error)] : []));
    // A member that is joining hears the others before it knows their addresses.
    const { isServing, known } = this.#members;
    return {
      isAnswering: this.#interfaces.some(({ answers }) => answers.length > 0),
      conflicts: [...this.#conflicts.keys()].filter((address) => isServing && !known.has(address)).toSorted(),
      failure: failures.length === 0 ? null : failures.join('; '),
    };
  }

  /** Call it regularly, and not after `stop`. It also reopens sockets that have failed. */
  update(members: NameMembers): void {
    this.#members = members;
    const nowMs = this.#timers.now();
    const before = this.#interfaces;
    this.#interfaces = members.own.map((own) => {
      const kept = before.find(({ address, subnet }) => address === own.address && subnet === own.subnet);
      return kept !== undefined && (kept.error === null || nowMs < kept.retryMs) ? kept : this.#openAt(own);
    });
    for (const each of before) if (!this.#interfaces.includes(each)) dropSockets(each);
    for (const each of this.#interfaces) if (each.error === null) this.#updateIPv6(each, nowMs);
  }

  /** Sends a goodbye and closes the sockets. */
  async stop(): Promise<void> {
    this.#timers.clearTimeout(this.#timer);
    const interfaces = this.#interfaces.splice(0);
    let timer: unknown;
    await Promise.race([
      Promise.all(interfaces.map((each) => new Promise<void>((sent) => this.#withdraw(each, sent)))),
      new Promise<void>((late) => (timer = this.#timers.setTimeout(late, GOODBYE_MS))),
    ]);
    this.#timers.clearTimeout(timer);
    for (const each of interfaces) dropSockets(each);
  }

  #openAt(own: LanAddress): Interface {
    const never = Number.NEGATIVE_INFINITY;
    const entry: Interface = {
      ...own,
      error: null,
      retryMs: 0,
      ipv6: null,
      retry6Ms: never,
      probeCount: 0,
      queriedMs: never,
      respondedMs: never,
      answers: [],
      dueCount: 0,
      socket: this.#open(own.address, this.#port, {
        onQuery: (packet, from) => this.#onQuery(entry, packet, from),
        onResponse: (packet) => this.#onResponse(packet),
        garbage: () => {},
        failed: (error) => {
          entry.error = error;
          entry.retryMs = this.#timers.now() + RETRY_MS;
          entry.answers = [];
          dropSockets(entry);
        },
      }),
    };
    return entry;
  }

  /** Opens or closes the IPv6 socket, because IPv6 can come and go while the IPv4 address stays. */
  #updateIPv6(entry: Interface, nowMs: number): void {
    const link = this.#members.links6?.get(entry.address);
    if (entry.ipv6?.index === link?.index) return;
    dropIPv6(entry);
    if (link === undefined || nowMs < entry.retry6Ms) return;
    const socket = this.#open(`::%${link.zone}`, this.#port, {
      onQuery: (packet, from) => this.#onQuery(entry, packet, from),
      // Probes go over IPv4, so only there can a conflict be found and seen to persist.
      onResponse: () => {},
      garbage: () => {},
      failed: () => {
        entry.retry6Ms = this.#timers.now() + RETRY6_MS;
        dropIPv6(entry);
      },
    });
    entry.ipv6 = { socket, index: link.index };
  }

  // ---------------------------------------------------------------- sending

  #tick(): void {
    this.#timer = this.#timers.setTimeout(() => this.#tick(), TICK_MS);
    const nowMs = this.#timers.now();
    this.#unicasts.clear();
    this.#unicastCount = 0;
    for (const [address, heardMs] of this.#conflicts)
      if (nowMs - heardMs > CONFLICT_MS || this.#members.known.has(address)) this.#conflicts.delete(address);
    for (const each of this.#interfaces) if (each.error === null) this.#advance(each, nowMs);
  }

  #advance(entry: Interface, nowMs: number): void {
    if (!this.#members.isServing) return this.#withdraw(entry, () => {});
    const hasConflict = this.#conflicts.size > 0;
    const isProbing = entry.probeCount < PROBE_COUNT;
    if (isProbing || nowMs - entry.queriedMs >= QUERY_MS[hasConflict ? 'conflict' : 'clear']) {
      entry.queriedMs = nowMs;
      entry.socket.send({ type: 'query', questions: [{ name: this.#name, type: 'A' }] });
    }
    if (isProbing) return void entry.probeCount++;
    if (hasConflict && entry.answers.length === 0) return;
    const others = this.#members.alive.filter((address) => isInSubnet(address, entry.subnet)).toSorted();
    const answers = [...new Set([entry.address, ...others])].slice(0, ANSWERS_MAX);
    if (answers.join() !== entry.answers.join()) entry.dueCount = ANNOUNCEMENT_COUNT;
    entry.answers = answers;
    this.#respond(entry, RESPONSE_MS);
  }

  /** Sends a response that is due, unless the last one was less than `pauseMs` ago. A later tick sends it then. */
  #respond(entry: Interface, pauseMs: number): void {
    const nowMs = this.#timers.now();
    if (entry.dueCount === 0 || nowMs - entry.respondedMs < pauseMs) return;
    entry.dueCount--;
    entry.respondedMs = nowMs;
    multicast(entry, {
      ...RESPONSE,
      answers: entry.answers.map((address) => this.#record(address, TTL_S, true)),
      additionals: [this.#onlyIPv4(true)],
    });
  }

  #withdraw(entry: Interface, sent: () => void): void {
    const wasAnswering = entry.answers.length > 0;
    entry.answers = [];
    entry.probeCount = 0;
    if (wasAnswering) multicast(entry, { ...RESPONSE, answers: [this.#record(entry.address, 0, false)] }, sent);
    else sent();
  }

  #record(address: string, ttl: number, flush: boolean): object {
    return { name: this.#name, type: 'A', ttl, flush, data: address };
  }

  /** Without it, a resolver waits seconds for an IPv6 address. */
  #onlyIPv4(flush: boolean): object {
    return { name: this.#name, type: 'NSEC', ttl: TTL_S, flush, data: { nextDomain: this.#name, rrtypes: ['A'] } };
  }

  // ---------------------------------------------------------------- receiving

  #onQuery(entry: Interface, { id, questions = [], authorities = [] }: Query, from: Sender): void {
    const asked = questions.filter(({ name }) => name.toLowerCase() === this.#name);
    const [first] = asked;
    if (first === undefined || entry.answers.length === 0) return;
    const isHere = this.#isAt(entry, from);
    if (from.port !== this.#port) {
      if (isHere) this.#answerOneShot(entry, id, first, from);
      return;
    }
    if (!isHere && this.#interfaces.some((other) => this.#isAt(other, from))) return;
    entry.dueCount = Math.max(entry.dueCount, 1);
    // A device that probes for the name takes it unless it gets an answer within 750 ms.
    this.#respond(entry, authorities.length > 0 ? TICK_MS : RESPONSE_MS);
  }

  /** Every socket receives the packets of all interfaces, so only the sender's address tells where one arrived. */
  #isAt(entry: Interface, { address }: Sender): boolean {
    if (isIPv4(address)) return isInSubnet(address, entry.subnet);
    const link = this.#members.links6?.get(entry.address);
    return link !== undefined && isOnLink6(address, link);
  }

  #answerOneShot(entry: Interface, id: number, { name, type }: Question, to: Sender): void {
    const count = this.#unicasts.get(to.address) ?? 0;
    if (to.port === 0 || count >= UNICASTS_MAX.each || this.#unicastCount >= UNICASTS_MAX.all) return;
    this.#unicasts.set(to.address, count + 1);
    this.#unicastCount++;
    const addresses = type === 'A' || type === 'ANY' ? this.#answersFor(entry, to) : [];
    const answers = addresses.map((address) => this.#record(address, TTL_S, false));
    const socket = isIPv4(to.address) ? entry.socket : entry.ipv6?.socket;
    socket?.send({ ...RESPONSE, id, questions: [{ name, type }], answers, additionals: [this.#onlyIPv4(false)] }, to);
  }

  /** An interface may have several subnets, and an IPv6 sender does not show which of them it can reach. */
  #answersFor(entry: Interface, sender: Sender): readonly string[] {
    if (isIPv4(sender.address)) return entry.answers;
    const answers = this.#interfaces.flatMap((each) => (this.#isAt(each, sender) ? each.answers : []));
    return [...new Set(answers)].slice(0, ANSWERS_MAX);
  }

  #onResponse(packet: unknown): void {
    for (const { type, name, ttl, data } of recordsOf(packet)) {
      if (type !== 'A' || name.toLowerCase() !== this.#name || typeof data !== 'string' || !isIPv4(data)) continue;
      if (this.#members.known.has(data)) continue;
      if (ttl === 0) this.#conflicts.delete(data);
      else if (this.#conflicts.has(data) || this.#conflicts.size < CONFLICTS_MAX)
        this.#conflicts.set(data, this.#timers.now());
    }
  }
}

/** Sends to the group of each IP version, because a client may keep a cache for each. */
function multicast({ socket, ipv6 }: Interface, packet: object, sent?: () => void): void {
  const sockets = ipv6 === null ? [socket] : [socket, ipv6.socket];
  let unsentCount = sockets.length;
  const sentOne = (): void => {
    unsentCount--;
    if (unsentCount === 0) sent?.();
  };
  for (const each of sockets) each.send(packet, null, sentOne);
}

function dropSockets(entry: Interface): void {
  entry.socket.drop();
  dropIPv6(entry);
}

function dropIPv6(entry: Interface): void {
  entry.ipv6?.socket.drop();
  entry.ipv6 = null;
}

/** The flag marks the answer as authoritative. */
const RESPONSE = { type: 'response', flags: 1 << 10 } as const;
