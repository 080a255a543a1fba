/**
 * A full mesh of members in one process, with a simulated clock. Messages and commits are delayed, messages stay in
 * order on a link, and nothing is lost. It counts how often a write is sent: the `records` messages that carry the
 * payload of its dot.
 *
 * The simulator of the tests looks for bugs in a handful of nodes. This one only counts, and scales to many nodes.
 */
import type { Effect, LinkId, Now } from '../../src/core/protocol/terms.ts';
import { createHash } from 'node:crypto';
import { Reader } from '../../crdts/encoding/bytes.ts';
import { Handles } from '../../crdts/handles/handles.ts';
import { MemoryStore } from '../../crdts/ordered/memory.ts';
import { PATH_BYTES_MAX } from '../../crdts/encoding/path.ts';
import { readRecords } from '../../crdts/records/record.ts';
import { decodeFrame } from '../../src/core/protocol/codec.ts';
import { roleInNode } from '../../src/core/replica/roles.ts';
import { Replica } from '../../src/core/replica/replica.ts';
import { Random } from '../../src/testing/kit/random.ts';

export const SIMULATED = import.meta.url;

/** The delays of a LAN and of an fsync in ms, plus up to as much again at random. */
const LATENCY_MS = 0.2;
const SYNC_MS = 1;
const SEED = 1;
const SETTLE_MS = 10_000;
const EPOCH_MS = 1_800_000_000_000;

interface Happening {
  readonly atMs: number;
  readonly order: number;
  readonly act: () => void;
}

interface SimulatedMember {
  readonly replica: Replica;
  readonly data: Handles<unknown>;
  /** For each link: the peer, and the arrival time of the last message in flight to it. */
  readonly links: Map<LinkId, { readonly to: SimulatedMember; lastMs: number }>;
  isSyncing: boolean;
  tickMs: number;
}

class SimulatedMesh {
  nowMs = 0;
  readonly members: SimulatedMember[];
  /** For each dot: the number of messages that carried its payload. */
  readonly copies = new Map<string, number>();
  readonly #random = new Random(SEED);
  /** A heap, with the earliest event first. */
  readonly #happenings: Happening[] = [];
  #count = 0;

  constructor(count: number) {
    this.members = Array.from({ length: count }, (_, i) => this.#member(`m${i}`));
    let link = 0;
    for (const [i, a] of this.members.entries()) {
      for (const b of this.members.slice(i + 1)) {
        link++;
        a.links.set(link, { to: b, lastMs: 0 });
        b.links.set(link, { to: a, lastMs: 0 });
        a.replica.connect(link, this.#now(), true);
        b.replica.connect(link, this.#now(), false);
      }
    }
    for (const member of this.members) this.#after(member);
  }

  #now(): Now {
    return { monoMs: this.nowMs, wallMs: Math.floor(EPOCH_MS + this.nowMs) };
  }

  #member(name: string): SimulatedMember {
    const replica = new Replica({
      store: new MemoryStore(),
      hash: (bytes) => createHash('sha256').update(bytes).digest(),
      makeRole: roleInNode,
      random: () => this.#random.next(),
      randomBytes: (count) => this.#random.bytes(count),
      now: this.#now(),
      name,
      role: 'member',
      cluster: '00'.repeat(16),
    });
    const data = new Handles<unknown>({
      entries: (path) => replica.engine.read(path).entries,
      *scan(start, end, reverse) {
        for (const [path, { entries }] of replica.engine.records(start, end, reverse)) yield [path, entries] as const;
      },
      write: (edits) => replica.write(edits, this.#now()),
      nowMs: () => this.#now().wallMs,
    });
    return { replica, data, links: new Map(), isSyncing: false, tickMs: Number.POSITIVE_INFINITY };
  }

  /** Writes a key on one member, and returns the dot's name. */
  write(member: SimulatedMember, key: string): string {
    const before = this.#lastDot(member);
    member.data.register(key).set(key);
    const dot = this.#lastDot(member);
    if (dot === before) throw new Error('nothing was written');
    this.#after(member);
    return dot;
  }

  #lastDot({ replica: { engine } }: SimulatedMember): string {
    return engine.actor === null ? '' : `${engine.actor}:${engine.clock.max(engine.actor)}`;
  }

  /** Whether all members have converged, and know it. */
  get isEqual(): boolean {
    return this.members.every(({ replica, links }) => {
      const ends = replica.status(this.#now()).links;
      return ends.length === links.size && ends.every(({ state }) => state === 'equal');
    });
  }

  run(ms: number): void {
    const endMs = this.nowMs + ms;
    for (let next = this.#happenings[0]; next !== undefined && next.atMs <= endMs; next = this.#happenings[0]) {
      this.#pop();
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.act();
    }
    this.nowMs = endMs;
  }

  // ---------------------------------------------------------------- the effects of a replica

  #after(member: SimulatedMember): void {
    const { replica } = member;
    for (const effect of replica.takeEffects()) this.#carryOut(member, effect);
    if (replica.isDirty && !member.isSyncing) this.#commit(member);
    const tickMs = replica.nextTickMs();
    if (tickMs >= member.tickMs) return;
    member.tickMs = tickMs;
    this.#at(tickMs, () => {
      if (member.tickMs !== tickMs) return;
      member.tickMs = Number.POSITIVE_INFINITY;
      replica.tick(this.#now());
      this.#after(member);
    });
  }

  /** One commit runs at a time. Writes made meanwhile go into the next one. */
  #commit(member: SimulatedMember): void {
    const { replica } = member;
    member.isSyncing = true;
    const batch = replica.closeBatch(this.#now());
    replica.takeChanged();
    this.#at(this.nowMs + SYNC_MS * (1 + this.#random.next()), () => {
      member.isSyncing = false;
      replica.durable(batch, this.#now());
      this.#after(member);
    });
  }

  #carryOut(member: SimulatedMember, effect: Effect): void {
    if (effect.type === 'close') throw new Error(`a link was closed: ${effect.code}, ${effect.reason}`);
    if (effect.type !== 'send') return;
    const { link, bytes } = effect;
    const way = member.links.get(link);
    if (way === undefined) throw new Error('sent on a link that is not there');
    this.#note(bytes);
    way.lastMs = Math.max(way.lastMs, this.nowMs + LATENCY_MS * (1 + this.#random.next()));
    this.#at(way.lastMs, () => {
      way.to.replica.receive(link, bytes, this.#now());
      this.#after(way.to);
    });
  }

  #note(bytes: Uint8Array): void {
    const { message } = decodeFrame(bytes);
    if (message?.type !== 'records') return;
    for (const { entries } of readRecords(new Reader(message.records), PATH_BYTES_MAX)) {
      for (const { kind, actor, n } of entries) {
        const dot = `${actor}:${n}`;
        if (kind === 'live') this.copies.set(dot, (this.copies.get(dot) ?? 0) + 1);
      }
    }
  }

  // ---------------------------------------------------------------- the heap

  #at(atMs: number, act: () => void): void {
    const heap = this.#happenings;
    const added = { atMs, order: this.#count++, act };
    let i = heap.length;
    for (; i > 0; i = (i - 1) >> 1) {
      const parent = heap[(i - 1) >> 1] as Happening;
      if (isBefore(parent, added)) break;
      heap[i] = parent;
    }
    heap[i] = added;
  }

  #pop(): void {
    const heap = this.#happenings;
    const last = heap.pop() as Happening;
    if (heap.length === 0) return;
    let i = 0;
    for (;;) {
      let child = 2 * i + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Happening, heap[child] as Happening)) child++;
      if (!isBefore(heap[child] as Happening, last)) break;
      heap[i] = heap[child] as Happening;
      i = child;
    }
    heap[i] = last;
  }
}

const isBefore = (a: Happening, b: Happening): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

/**
 * In a child: the members make `writeCount` writes one at a time, and then as many concurrently. Returns the means per
 * write.
 */
export function copiesPerMember(memberCount: number, writeCount: number): { atRest: number; busy: number } {
  const mesh = new SimulatedMesh(memberCount);
  mesh.run(SETTLE_MS);
  const writerOf = (i: number): SimulatedMember => mesh.members[(i * 7) % memberCount] as SimulatedMember;
  // A member's first write also announces its actor, which should not be counted.
  for (const [i, member] of mesh.members.entries()) mesh.write(member, `first ${i}`);
  mesh.run(SETTLE_MS);
  const mean = (dots: readonly string[]): number => {
    if (!mesh.isEqual) throw new Error('the members did not become equal');
    return dots.reduce((sum, dot) => sum + (mesh.copies.get(dot) ?? 0), 0) / dots.length / (memberCount - 1);
  };
  const alone: string[] = [];
  for (let i = 0; i < writeCount; i++) {
    alone.push(mesh.write(writerOf(i), `alone ${i}`));
    mesh.run(1_000);
  }
  const atRest = mean(alone);
  const together = Array.from({ length: writeCount }, (_, i) => mesh.write(writerOf(i), `together ${i}`));
  mesh.run(SETTLE_MS);
  return { atRest, busy: mean(together) };
}
