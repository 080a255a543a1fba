/**
 * Lets connected members take turns at the commands whose reply grants something (commands/exclusive.ts). Without it, two members
 * grant one lock, or pop one job.
 *
 * Keys are hashed into *buckets*. A member runs such a command only while it has a *permit* for the key's bucket from each other
 * member. Of two members, at most one has the other's permit. It keeps that until the other asks, so a bucket that only one member
 * uses costs no message. A permit names the giver's writes to the bucket (last-writes.ts), and the command waits for them:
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
import { decodeUtf8, encodeUtf8, Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Channel, ClientSpace, RedisStore, SpaceCopy } from './contract.ts';
import { haveArrived, LastWrites, readWrites, type Writes } from './last-writes.ts';
import { PERMIT_BUSY_MS, PERMIT_WAIT_MS, PERMITS_MAX } from './limits.ts';
import type { Bytes } from './replies.ts';

/** All members must agree on this number and on the hash, so neither can change. */
const BUCKETS = 256;

/** An ask is `id, ticket, name`. An answer is `id, BUSY`, or `id, GIVE, writes`. Members of other releases read them. */
const [BUSY, GIVE] = [0, 1];

/** How a member without a Redis port, or of 0.6.0 or earlier, closes the tunnel. */
const REFUSALS: ReadonlySet<string> = new Set(['Refused', 'SpacesOff']);

/** A command that has to wait. */
export interface Claim {
  /** Resolves when the command may run. Rejects if the store closes. */
  readonly ready: Promise<void>;
  /** Call once it has run, or never will. Idempotent. */
  release(): void;
}

const bucketOf = (key: Bytes): number => crc32(key) % BUCKETS;

/** Names a bucket among those of all spaces. */
const nameOf = (space: string, key: Bytes): string => `${bucketOf(key)}:${space}`;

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
  /** By bucket, the writes that must be here first. Null once they are. */
  readonly permits: Map<string, Writes | null>;
  /** The unanswered asks, by bucket. */
  readonly asks: Map<string, { readonly id: number; timer: NodeJS.Timeout }>;
  /** By space, writes that did not arrive in time. Until they do, commands do not wait for its later ones. */
  readonly late: WeakMap<SpaceCopy, Writes>;
}

/** An ask of another member. */
interface Request {
  readonly channel: Channel;
  readonly id: number;
  readonly ticket: number;
  readonly name: string;
  isDeferred: boolean;
}

export class Permits {
  readonly #store: RedisStore;
  readonly #peers = new Map<string, Peer>();
  /** The oldest first. A connection has at most one. */
  readonly #wants = new Set<Want>();
  readonly #requests = new Set<Request>();
  readonly #lastWrites = new LastWrites();
  #ticket = 0;
  #lastId = 0;
  #isAdvanceDue = false;

  constructor(store: RedisStore) {
    this.#store = store;
    store.onTunnel((channel) => this.#accept(channel));
  }

  // ---------------------------------------------------------------- commands

  /** Returns undefined if a command with these keys may run in this turn of the event loop. */
  claim({ name: space, copy }: ClientSpace, keys: readonly Bytes[]): Claim | undefined {
    const nodes = this.#store.otherHolders(space);
    if (nodes.length === 0) return undefined;
    const peers = nodes.flatMap((node) => this.#peers.get(node) ?? this.#open(node) ?? []);
    const names = new Set(keys.map((key) => nameOf(space, key)));
    const hasWrites = (): boolean => peers.every((peer) => missingWrites(peer, names, copy).length === 0);
    if (hasPermits(peers, names) && hasWrites()) return undefined;

    let want: Want;
    const permitted = new Promise<void>((proceed) => (want = { ticket: ++this.#ticket, names, peers, proceed }));
    this.#wants.add(want!);
    this.#advanceSoon();
    const ready = permitted.then(async () => {
      if (await this.#store.until(hasWrites, PERMIT_WAIT_MS)) return;
      for (const peer of peers) {
        const [late] = missingWrites(peer, names, copy);
        if (late !== undefined) peer.late.set(copy, late);
      }
    });
    return { ready, release: () => void (this.#wants.delete(want) && this.#advanceSoon()) };
  }

  /** Call right after a command with these keys has written. */
  wrote({ name: space, copy }: ClientSpace, keys: readonly Bytes[], paths: () => readonly Path[]): void {
    // A member that is alone saves the work.
    const buckets = this.#peers.size === 0 ? undefined : new Set(keys.map(bucketOf));
    this.#lastWrites.note(space, copy, buckets, paths);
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
    const channel = this.#store.tunnel(node);
    if (channel === undefined) return undefined;
    const peer: Peer = { channel, state: 'asked', permits: new Map(), asks: new Map(), late: new WeakMap() };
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
    peer.permits.set(name, readWrites(reader));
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
      want.ticket < ticket || (want.ticket === ticket && this.#store.node < channel.remote);
    if ([...this.#wants].some((want) => want.names.has(name) && isEarlier(want))) {
      // This member may be waiting for a third one. The peer must not take it for the silent one.
      if (!request.isDeferred) channel.send(answerOf(id, BUSY).finish());
      request.isDeferred = true;
      return;
    }
    this.#requests.delete(request);
    const peer = this.#peers.get(channel.remote);
    peer?.permits.delete(name);
    // A permit that is on its way here crosses this one, and must not count.
    clearTimeout(peer?.asks.get(name)?.timer);
    peer?.asks.delete(name);
    const answer = answerOf(id, GIVE);
    this.#lastWrites.write(answer, name.slice(name.indexOf(':') + 1), Number.parseInt(name));
    channel.send(answer.finish());
  }
}

const hasPermits = (peers: readonly Peer[], names: ReadonlySet<string>): boolean =>
  peers.every(({ state, permits }) => state !== 'asked' || [...names].every((name) => permits.has(name)));

/** Returns the writes of the peer to these buckets that a command must wait for. */
function missingWrites(peer: Peer, names: ReadonlySet<string>, copy: SpaceCopy): Writes[] {
  const late = peer.late.get(copy);
  if (peer.state !== 'asked' || (late !== undefined && !haveArrived(late, copy))) return [];
  peer.late.delete(copy);
  return [...names].flatMap((name) => {
    const writes = peer.permits.get(name);
    if (writes === undefined || writes === null) return [];
    if (!haveArrived(writes, copy)) return writes;
    peer.permits.set(name, null);
    return [];
  });
}

function askOf(id: number, ticket: number, name: string): Uint8Array {
  const writer = new Writer();
  writer.varint(id);
  writer.varint(ticket);
  writer.blob(encodeUtf8(name));
  return writer.finish();
}

function answerOf(id: number, kind: number): Writer {
  const writer = new Writer();
  writer.varint(id);
  writer.byte(kind);
  return writer;
}
