/**
 * Lets connected members take turns at the commands whose reply grants something (commands/exclusive.ts). Without it, two members
 * grant one lock, or pop one job.
 *
 * Keys are hashed into *buckets*. A member runs such a command only while it has a *permit* for the key's bucket from each other
 * member. Of two members, at most one has the other's permit. It keeps that until the other asks, so a bucket that only one member
 * uses costs no message. A permit names the giver's last write to the bucket, and the command waits until that has arrived:
 *
 *     A: LPOP jobs, as the event (a,7)
 *     B: LPOP jobs ──ask──▶ A
 *                  ◀─give── "after (a,7)"      B receives (a,7), and pops the next job
 *
 * No command is forwarded. It runs once, on the client's own member, so a lost message can neither repeat it nor lose its reply.
 *
 * Of two members that want a bucket, the one with the lower *ticket*, a Lamport timestamp, goes first. That order is the same for all
 * buckets, so commands with several keys cannot deadlock.
 *
 * A member that is not connected is not asked. One that refuses the tunnel, or does not answer, is *ignored* until it sends something.
 * Members that ignore each other can both grant a lock. That is the price of staying available.
 *
 * Sources: Ricart, Agrawala, *An optimal algorithm for mutual exclusion in computer networks* (1981). Keeping permits is from Carvalho,
 * Roucairol, *On mutual exclusion in computer networks* (1983).
 */
import { crc32 } from 'node:zlib';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { decodeUtf8, encodeUtf8, Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { NO_BYTES } from '../../../crdts/records/record.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { Channel } from '../../core/spaces/contract.ts';
import type { MemberSpaces } from '../../runtime/spaces/member-spaces.ts';
import type { Node } from '../../runtime/node/node.ts';
import { PERMIT_BUSY_MS, PERMIT_SPACES_MAX, PERMIT_WAIT_MS, PERMITS_MAX } from './limits.ts';
import type { Bytes } from './replies.ts';

/** All members must agree on this number and on the hash, so neither can change. */
const BUCKETS = 256;

/** An ask is `id, ticket, name`. An answer is `id, BUSY`, or `id, GIVE, clock`. Members of other releases read them. */
const [BUSY, GIVE] = [0, 1];

/** How a member without a Redis port, or of 0.6.0 or earlier, closes the tunnel. */
const REFUSALS: ReadonlySet<string> = new Set(['Refused', 'SpacesOff']);

/** A space on this member. */
export interface Scope {
  /** Empty for the default space. */
  readonly space: string;
  readonly replica: Replica;
}

/** A command that has to wait. */
export interface Claim {
  /** Resolves when the command may run. Rejects if the store closes. */
  readonly ready: Promise<void>;
  /** Call once it has run, or never will. Idempotent. */
  release(): void;
}

/** The name of a bucket is its number, a colon and its space. */
const nameOf = (space: string, key: Bytes): string => `${crc32(key) % BUCKETS}:${space}`;

interface Want {
  /** 0 once it has all its permits, so that it keeps them. */
  ticket: number;
  readonly names: ReadonlySet<string>;
  readonly peers: readonly Peer[];
  readonly proceed: () => void;
}

/** Another member, as one that this member asks. */
interface Peer {
  readonly channel: Channel;
  state: 'asked' | 'ignored' | 'refused' | 'closed';
  /** By bucket. The clock has the writes that must be here first. */
  readonly permits: Map<string, Clock>;
  /** The unanswered asks, by bucket. */
  readonly asks: Map<string, { readonly id: number; timer: NodeJS.Timeout }>;
  /** Set while its writes are late. Until they arrive, commands do not wait for its later ones. */
  isLate?: (() => boolean) | undefined;
}

/** An ask of another member. */
interface Request {
  readonly channel: Channel;
  readonly id: number;
  readonly ticket: number;
  readonly name: string;
  isDeferred: boolean;
}

/** The numbers of this member's last events in a space. `floor` is for the buckets that are not listed. */
interface LastWrites {
  readonly actor: Actor;
  floor: number;
  readonly byName: Map<string, number>;
}

export class Permits {
  readonly #node: Node;
  readonly #spaces: MemberSpaces;
  readonly #peers = new Map<string, Peer>();
  /** The oldest first. A connection has at most one. */
  readonly #wants = new Set<Want>();
  readonly #requests = new Set<Request>();
  /** By space. */
  readonly #lastWrites = new Map<string, LastWrites>();
  #ticket = 0;
  #lastId = 0;
  #isAdvanceDue = false;

  constructor(node: Node, spaces: MemberSpaces) {
    this.#node = node;
    this.#spaces = spaces;
    spaces.onTunnel('permits', (channel) => this.#accept(channel));
  }

  // ---------------------------------------------------------------- commands

  /** Returns undefined if a command with these keys may run in this turn of the event loop. */
  claim({ space, replica }: Scope, keys: readonly Bytes[]): Claim | undefined {
    const nodes = space === '' ? this.#spaces.running.peers() : this.#spaces.route(space).nodes;
    if (nodes.length === 0) return undefined;
    const peers = nodes.flatMap((node) => this.#peers.get(node) ?? this.#open(node) ?? []);
    const names = new Set(keys.map((key) => nameOf(space, key)));
    const lagging = (): Peer[] => peers.filter((peer) => isLagging(peer, names, replica));
    if (hasPermits(peers, names) && lagging().length === 0) return undefined;

    let want: Want;
    const permitted = new Promise<void>((proceed) => (want = { ticket: ++this.#ticket, names, peers, proceed }));
    this.#wants.add(want!);
    this.#advanceSoon();
    const ready = permitted.then(async () => {
      await this.#spaces.running.until(() => lagging().length === 0, { timeoutMs: PERMIT_WAIT_MS });
      for (const peer of lagging()) {
        const clocks = Array.from(names, (name) => peer.permits.get(name) ?? NOTHING);
        peer.isLate = () => !clocks.every((clock) => replica.engine.clock.contains(clock));
      }
    });
    return { ready, release: () => void (this.#wants.delete(want) && this.#advanceSoon()) };
  }

  /** Call right after a command with these keys has written. */
  wrote({ space, replica: { engine } }: Scope, keys: readonly Bytes[]): void {
    const { actor } = engine;
    if (actor === null) return;
    const n = engine.clock.max(actor);
    const known = this.#lastWrites.get(space);
    const last = known?.actor === actor ? known : { actor, floor: 0, byName: new Map<string, number>() };
    if (last !== known) {
      if (this.#lastWrites.size >= PERMIT_SPACES_MAX) this.#lastWrites.clear();
      this.#lastWrites.set(space, last);
    }
    // A member that is alone saves the hashing.
    if (this.#peers.size === 0) last.floor = n;
    else for (const key of keys) last.byName.set(nameOf(space, key), n);
  }

  /** A tunnel calls back from within the state machine of spaces, which must return before it is called again. */
  #advanceSoon(): void {
    if (this.#isAdvanceDue) return;
    this.#isAdvanceDue = true;
    queueMicrotask(() => {
      this.#isAdvanceDue = false;
      for (const want of this.#wants) {
        if (want.ticket === 0 || !hasPermits(want.peers, want.names)) continue;
        want.ticket = 0;
        want.proceed();
      }
      for (const request of this.#requests) this.#answer(request);
      for (const { ticket, names, peers } of this.#wants)
        for (const peer of ticket === 0 ? [] : peers) for (const name of names) this.#ask(peer, name, ticket);
    });
  }

  // ---------------------------------------------------------------- asking

  #open(node: string): Peer | undefined {
    const channel = this.#spaces.tunnel(node, 'permits', NO_BYTES);
    if (channel === undefined) return undefined;
    const peer: Peer = { channel, state: 'asked', permits: new Map(), asks: new Map() };
    this.#peers.set(node, peer);
    channel.onMessage = (bytes) => this.#answered(peer, new Reader(bytes));
    channel.onClose = (code) => this.#drop(peer, REFUSALS.has(code) ? 'refused' : 'closed');
    return peer;
  }

  #drop(peer: Peer, state: 'refused' | 'closed'): void {
    if (peer.state === 'closed') return;
    peer.state = state;
    for (const { timer } of peer.asks.values()) clearTimeout(timer);
    peer.asks.clear();
    if (state === 'closed') this.#peers.delete(peer.channel.remote);
    this.#advanceSoon();
  }

  #ask(peer: Peer, name: string, ticket: number): void {
    if (peer.state !== 'asked' || peer.permits.has(name) || peer.asks.has(name)) return;
    const id = ++this.#lastId;
    peer.asks.set(name, { id, timer: this.#ignoreAfter(PERMIT_WAIT_MS, peer, name) });
    peer.channel.send(askOf(id, ticket, name));
  }

  #answered(peer: Peer, reader: Reader): void {
    const [id, kind] = [reader.varint(), reader.byte()];
    if (peer.state === 'ignored') peer.state = 'asked';
    const [name, ask] = [...peer.asks].find(([, each]) => each.id === id) ?? [];
    if (name === undefined || ask === undefined) return;
    clearTimeout(ask.timer);
    if (kind === BUSY) return void (ask.timer = this.#ignoreAfter(PERMIT_BUSY_MS, peer, name));
    peer.asks.delete(name);
    // The commands that wait ask again for what they lose here.
    if (peer.permits.size >= PERMITS_MAX) peer.permits.clear();
    peer.permits.set(name, Clock.read(reader));
    this.#advanceSoon();
  }

  #ignoreAfter(delayMs: number, peer: Peer, name: string): NodeJS.Timeout {
    const expire = (): void => {
      if (peer.asks.get(name)?.timer !== timer) return;
      // Closing the tunnel takes back all that this member has given. The answer on the new one shows that the peer is back.
      this.#drop(peer, 'closed');
      peer.channel.close('Silence', 'No permit came in time.');
      const next = this.#open(peer.channel.remote);
      if (next === undefined) return;
      next.state = 'ignored';
      next.channel.send(askOf(0, 0, ''));
    };
    // If it was this process that stalled, the answer is already in the socket.
    const timer = setTimeout(() => setImmediate(expire), delayMs).unref();
    return timer;
  }

  // ---------------------------------------------------------------- giving

  #accept(channel: Channel): void {
    channel.onMessage = (bytes) => {
      const reader = new Reader(bytes);
      const [id, ticket, name] = [reader.varint(), reader.varint(), decodeUtf8(reader.blob())];
      if (this.#requests.size >= PERMITS_MAX) throw new RangeError('Too many asks for permits are waiting.');
      this.#ticket = Math.max(this.#ticket, ticket);
      this.#requests.add({ channel, id, ticket, name, isDeferred: false });
      const peer = this.#peers.get(channel.remote);
      if (peer?.state === 'ignored') peer.state = 'asked';
      if (peer?.state === 'refused') this.#drop(peer, 'closed');
      this.#advanceSoon();
    };
    channel.onClose = () => {
      for (const request of this.#requests) if (request.channel === channel) this.#requests.delete(request);
      this.#peers.get(channel.remote)?.permits.clear();
      this.#advanceSoon();
    };
  }

  #answer(request: Request): void {
    const { channel, id, ticket, name } = request;
    const isEarlier = (want: Want): boolean =>
      want.ticket < ticket || (want.ticket === ticket && this.#node.id < channel.remote);
    if ([...this.#wants].some((want) => want.names.has(name) && isEarlier(want))) {
      // This member may be waiting for a third one. The peer must not take it for the silent one.
      if (!request.isDeferred) channel.send(answerOf(id));
      request.isDeferred = true;
      return;
    }
    this.#requests.delete(request);
    const peer = this.#peers.get(channel.remote);
    peer?.permits.delete(name);
    // A permit that is on its way here crosses this one, and must not count.
    clearTimeout(peer?.asks.get(name)?.timer);
    peer?.asks.delete(name);
    channel.send(answerOf(id, this.#writesTo(name)));
  }

  #writesTo(name: string): Clock {
    const clock = new Clock();
    const last = this.#lastWrites.get(name.slice(name.indexOf(':') + 1));
    const n = Math.max(last?.floor ?? 0, last?.byName.get(name) ?? 0);
    if (n > 0) clock.add(last!.actor, 1, n);
    return clock;
  }
}

const hasPermits = (peers: readonly Peer[], names: ReadonlySet<string>): boolean =>
  peers.every(({ state, permits }) => state !== 'asked' || [...names].every((name) => permits.has(name)));

/** Whether a command must wait for writes of the peer to these buckets. */
function isLagging(peer: Peer, names: ReadonlySet<string>, { engine }: Replica): boolean {
  if (peer.isLate?.() === false) peer.isLate = undefined;
  if (peer.state !== 'asked' || peer.isLate !== undefined) return false;
  return [...names].some((name) => !engine.clock.contains(peer.permits.get(name) ?? NOTHING));
}

const NOTHING = new Clock();

function askOf(id: number, ticket: number, name: string): Uint8Array {
  const writer = new Writer();
  writer.varint(id);
  writer.varint(ticket);
  writer.blob(encodeUtf8(name));
  return writer.finish();
}

/** Without `writes`, it says that the permit will come later. */
function answerOf(id: number, writes?: Clock): Uint8Array {
  const writer = new Writer();
  writer.varint(id);
  writer.byte(writes === undefined ? BUSY : GIVE);
  writes?.write(writer);
  return writer.finish();
}
