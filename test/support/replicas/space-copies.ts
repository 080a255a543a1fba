/**
 * Copies of one space, connected by lossless links and driven by a manual clock. The test sets the holder list and opens
 * the links itself, so it exercises the replicas without `Spaces`.
 */
import { createHash } from 'node:crypto';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { SortedMap } from '../../../crdts/ordered/sorted-map.ts';
import type { Grant } from '../../../src/core/cluster/grants.ts';
import { decodeFrame } from '../../../src/core/protocol/codec.ts';
import type { CopyCount, HolderState } from '../../../src/core/protocol/spaces.ts';
import type { Now, Outcome, RequestId, Role } from '../../../src/core/protocol/terms.ts';
import type { ReplicaOptions } from '../../../src/core/replica/contract.ts';
import { roleInNode } from '../../../src/core/replica/roles.ts';
import { Replica } from '../../../src/core/replica/replica.ts';
import type { CopySummary } from '../../../src/core/spaces/contract.ts';
import { Quorums } from '../../../src/core/spaces/holder-list.ts';
import { spaceOptions, SpaceReplica } from '../../../src/core/spaces/space-replica.ts';

const hash = (bytes: Uint8Array | string): Uint8Array => createHash('sha256').update(bytes).digest();

/** The node id of the member with this one-digit hexadecimal name. */
export const idOf = (name: string): string => name.repeat(32);

interface End {
  readonly copy: TestCopy;
  readonly link: number;
}

export class TestCopy {
  readonly role: Role;
  readonly outcomes = new Map<RequestId, Outcome>();
  /** The arguments of each call of `demand`. */
  readonly demands: boolean[] = [];
  readonly ends = new Map<number, End>();
  id: string;
  isVerified = true;
  /** While true, closed batches do not become durable. */
  isDiskStalled = false;
  store = new SortedMap<Uint8Array>();
  replica!: Replica;
  space!: SpaceReplica;
  summary!: CopySummary;
  readonly #all: TestCopies;
  readonly #options: Partial<ReplicaOptions>;

  constructor(all: TestCopies, name: string, options: Partial<ReplicaOptions>) {
    this.#all = all;
    this.#options = options;
    this.role = options.role ?? 'member';
    this.id = idOf(name);
    this.load(null);
  }

  /** Starts a new replica on the same store. */
  load(actor: Actor | null): void {
    const all = this.#all;
    all.disconnect(this);
    const host = {
      node: () => (this.role === 'leaf' ? null : this.id),
      cluster: () => idOf('0'),
      memberOf: () => undefined,
      isRevoked: ({ id }: Grant) => all.revoked.has(id),
      isTrusted: () => true,
    };
    const slot = {
      quorums: () => all.quorums,
      isVerified: (caughtUp = new Set<string>() as ReadonlySet<string>) => this.isVerified || caughtUp.size > 0,
    };
    const demand = (isSloppy = false): void => void this.demands.push(isSloppy);
    this.replica = new Replica({
      store: this.store,
      name: this.id.slice(0, 1),
      role: this.role,
      hash,
      makeRole: roleInNode,
      random: () => 0.5,
      randomBytes: (count) => all.randomBytes(count),
      now: all.now,
      space: spaceOptions({ name: 'team', slot, actor, host, demand }),
      ...this.#options,
    });
    this.space = new SpaceReplica(this.replica);
  }

  /** Replaces the copy by an empty one. */
  erase(): void {
    this.store = new SortedMap<Uint8Array>();
    this.load(null);
  }

  write(...edits: Edit[]): Dot[] {
    return this.replica.write(edits, this.#all.now);
  }

  get tombstoneCount(): number {
    return this.replica.engine.tombstones(1_000).length;
  }
}

export class TestCopies {
  now: Now = { monoMs: 0, wallMs: 1_800_000_000_000 };
  quorums: Quorums | null = null;
  readonly revoked = new Set<string>();
  /** The types of the messages that were delivered. */
  readonly messages: string[] = [];
  readonly #copies: TestCopy[] = [];
  #serial = 0;

  randomBytes(count: number): Uint8Array {
    return Uint8Array.from(hash(String(++this.#serial)).subarray(0, count));
  }

  add(name: string, options: Partial<ReplicaOptions> = {}): TestCopy {
    const copy = new TestCopy(this, name, options);
    this.#copies.push(copy);
    return copy;
  }

  /** Changes the holder list on all copies at once. */
  list(states: Readonly<Record<string, HolderState>>, copies: CopyCount = 3): void {
    const list = Object.entries(states).map(([name, state]) => ({ node: idOf(name), version: 1, state, noted: [] }));
    this.quorums = new Quorums(list, copies);
    for (const copy of this.#copies) copy.space.holdersChanged(this.now);
    this.run(0);
  }

  connect(from: TestCopy, to: TestCopy, { isMuted = false, grant }: { isMuted?: boolean; grant?: Grant } = {}): void {
    const link = ++this.#serial;
    from.ends.set(link, { copy: to, link });
    to.ends.set(link, { copy: from, link });
    from.replica.connect(link, this.now, true);
    to.replica.connect(link, this.now, false, grant ? { node: from.replica.node, role: 'leaf', grant } : null);
    if (isMuted) to.space.mute(link);
  }

  mesh(...copies: TestCopy[]): void {
    copies.forEach((from, i) => copies.slice(i + 1).forEach((to) => this.connect(from, to)));
  }

  disconnect(...copies: TestCopy[]): void {
    for (const copy of copies) for (const link of [...copy.ends.keys()]) this.#close(copy, link);
  }

  #close(copy: TestCopy, link: number): void {
    for (const side of [copy.ends.get(link)?.copy, copy]) {
      side?.ends.delete(link);
      side?.replica.disconnect(link, this.now);
    }
  }

  /** Delivers messages, commits batches and runs timers for `ms`. */
  run(ms = 1_000): void {
    const endMs = this.now.monoMs + ms;
    for (let stepCount = 0; stepCount < 100_000; stepCount++) {
      if (this.#copies.map((copy) => this.#step(copy)).includes(true)) continue;
      const nextMs = Math.min(...this.#copies.map(({ replica }) => replica.nextTickMs()));
      const monoMs = Math.max(this.now.monoMs, Math.min(nextMs, endMs));
      this.now = { monoMs, wallMs: this.now.wallMs + (monoMs - this.now.monoMs) };
      if (nextMs > endMs) return;
      for (const { replica } of this.#copies) if (replica.nextTickMs() <= monoMs) replica.tick(this.now);
    }
    throw new Error('The copies do not come to rest.');
  }

  /** Returns true if the copy did anything. */
  #step(copy: TestCopy): boolean {
    const { replica } = copy;
    const isCommitting = replica.isDirty && !copy.isDiskStalled;
    if (isCommitting) {
      const batch = replica.closeBatch(this.now);
      copy.summary = copy.space.summary();
      replica.durable(batch, this.now);
    }
    const effects = replica.takeEffects();
    for (const effect of effects) {
      if (effect.type === 'outcome') copy.outcomes.set(effect.outcome.request, effect.outcome);
      else if (effect.type === 'close') this.#close(copy, effect.link);
      else if (effect.type === 'send' && copy.ends.has(effect.link)) {
        this.messages.push(decodeFrame(effect.bytes).message?.type ?? 'unknown');
        copy.ends.get(effect.link)?.copy.replica.receive(effect.link, effect.bytes, this.now);
      }
    }
    return isCommitting || effects.length > 0;
  }
}
