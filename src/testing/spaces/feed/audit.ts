/**
 * Part of the simulator of change feeds. It makes writes whose order is evident from their values, and checks what a
 * feed delivers against them. The *sink* (sink.ts) is the data that a consumer has built from the deliveries. A
 * simulated run can fail with these codes:
 *
 *     WentBack     a key is delivered in an older state than before, or a space after its deletion
 *     NotCaughtUp  the feed says that it has caught up, but the sink lacks a write that a quorum had acknowledged
 *     Diverged     at rest, the sink differs from the cluster's data (the callers of `differenceIn` report this)
 *
 * A key's name gives its type. The counters `g…` only grow. Each register `t…` is set to 1 once, and deleted at most
 * once. The same spaces also get the writes of ../workload.ts: the set `s`, the counter `n` and other registers. Their
 * values show no order, so only `differenceIn` checks them. `valuesOf` must know every name that is not a register's.
 */
import { Engine } from '../../../../crdts/engine/engine.ts';
import { Handles } from '../../../../crdts/handles/handles.ts';
import { keyRange, nameAt } from '../../../../crdts/encoding/path.ts';
import type { FeedChange } from '../../../core/feed/change.ts';
import type { Level } from '../../../core/quorum/levels.ts';
import { failure } from '../../kit/failure.ts';
import type { Member } from '../member.ts';
import { ownersIn } from '../rest.ts';
import type { World } from '../world.ts';
import { HOME } from './host.ts';
import type { Sink } from './sink.ts';

/** The life of a key `t…`. The times are those at which a quorum had acknowledged the write, or else infinity. */
interface Life {
  setMs: number;
  isDeleting: boolean;
  deletedMs: number;
}

/**
 * A *rank* orders the states of a key, and must never fall from one delivery to the next. A key `t…` has the rank 1
 * while it exists, and this rank afterwards. A counter's rank is its value.
 */
const DELETED = 2;

export class Audit {
  readonly #world: World;
  readonly #lives = new Map<string, Map<string, Life>>();
  /** The highest rank that was delivered, by space and key. */
  readonly #ranks = new Map<string, number>();
  readonly #deletedSpaces = new Set<string>();
  #keyCount = 0;

  constructor(world: World) {
    this.#world = world;
  }

  // ---------------------------------------------------------------- writing

  grow(member: Member, space: string, key: `g${string}`, level: Level): Promise<boolean> {
    return this.#world.write(member, space, (store) => store.counter(key).add(1), level);
  }

  /** Resolves with the new key. */
  async insert(member: Member, space: string, level: Level): Promise<string> {
    const key = `t${++this.#keyCount}`;
    const life = { setMs: Infinity, isDeleting: false, deletedMs: Infinity };
    this.#lives.set(space, (this.#lives.get(space) ?? new Map<string, Life>()).set(key, life));
    const isDone = await this.#world.write(member, space, (store) => store.register(key).set(1), level);
    if (isDone && level !== 'one') life.setMs = this.#world.timeline.nowMs;
    return key;
  }

  /** The keys that nobody has begun to delete. */
  keysIn(space: string): string[] {
    return [...(this.#lives.get(space) ?? [])].filter(([, life]) => !life.isDeleting).map(([key]) => key);
  }

  /** Does nothing unless the member has the key. */
  async remove(member: Member, space: string, key: string, level: Level): Promise<void> {
    const life = this.#lives.get(space)?.get(key) as Life;
    const isDone = await this.#world.write(
      member,
      space,
      (store) => {
        life.isDeleting = store.register(key).get() !== undefined;
        store.register(key).delete();
      },
      level,
    );
    if (isDone && life.isDeleting && level !== 'one') life.deletedMs = this.#world.timeline.nowMs;
  }

  // ---------------------------------------------------------------- checking

  /**
   * Whether the guarantees of quorums still hold for the space. It is false after the faults that
   * docs/internals/SPACES.md lists under "What is not promised". `WentBack` and `NotCaughtUp` are then not reported.
   */
  isPromised(space: string): boolean {
    const { doQuorumsOverlap, removed, copies, counts } = this.#world;
    const { writes, hasLostDeletion } = this.#world.ledgerOf(space);
    // With at least 3 copies, a quorum write is on at least 2 holders, so it survives the removal of one. `counts` has
    // every number of copies that was asked for during the run.
    const hasSpare = [copies, ...counts].every((count) => count !== 'all' && count >= 3);
    const isForgotten = writes.some((write) => write.isForgotten && write.lostCount > 0);
    return doQuorumsOverlap && !hasLostDeletion && !isForgotten && (removed.size === 0 || hasSpare);
  }

  /** Applies a change to the sink, and checks it against all earlier ones. */
  apply(sink: Sink, change: FeedChange): void {
    // The named space `HOME` stands in for the default space, which is not simulated (host.ts).
    const space = change.type === 'reset' ? HOME : (change.space ?? HOME);
    if (change.type === 'space-deleted') this.#deletedSpaces.add(space);
    else if (this.#deletedSpaces.has(space) && this.isPromised(space))
      failure('WentBack', `${space} was delivered after its deletion.`);
    sink.apply(change, (_, key, text) => this.#observe(space, key, text));
  }

  #observe(space: string, key: string, text: string | undefined): void {
    if (!/^[gt]/.test(key)) return;
    const name = `${space} ${key}`;
    const rank = text === undefined ? (key.startsWith('t') ? DELETED : 0) : Number(text);
    const highest = this.#ranks.get(name) ?? 0;
    if (rank >= highest) this.#ranks.set(name, rank);
    else if (this.isPromised(space)) failure('WentBack', `${name} went back to ${text ?? 'nothing'}.`);
  }

  /** The sink must have every write that a quorum had acknowledged before `sinceMs`. */
  checkCaughtUp(sink: Sink, space: string, sinceMs: number): void {
    if (!this.isPromised(space) || this.#world.ledgerOf(space).deletion !== null) return;
    const values = sink.valuesIn(space);
    for (const [key, { setMs, isDeleting, deletedMs }] of this.#lives.get(space) ?? []) {
      const isMissed = values.has(key) ? deletedMs < sinceMs : setMs < sinceMs && !isDeleting;
      if (isMissed)
        failure('NotCaughtUp', `The feed said that it had caught up, but missed a write to ${space} ${key}.`);
    }
  }

  /** Describes how the sink differs from a space's stored data. `isExcused` selects keys that may differ. */
  differenceIn(sink: Sink, space: string, prefix: string, isExcused: (key: string) => boolean): string | undefined {
    const [owner] = ownersIn(this.#world, this.#world.slotOf(space)) as [Member];
    const [stored, delivered] = [valuesOf(new Engine(owner.machine.disk.copyOf(space)), prefix), sink.valuesIn(space)];
    const keys = [...stored.keys(), ...delivered.keys()];
    const key = keys.find((each) => stored.get(each) !== delivered.get(each) && !isExcused(each));
    return key && `${space} ${key} is ${stored.get(key)}, but the feed has delivered ${delivered.get(key)}.`;
  }
}

/**
 * Returns the JSON of each value under `prefix`. It reads through the handles, which share no code with the pages of a
 * feed, so that one bug cannot affect both sides of the comparison.
 */
function valuesOf(engine: Engine, prefix: string): Map<string, string> {
  const handles = new Handles<void>({
    entries: (path) => engine.read(path).entries,
    *scan(start, end) {
      for (const [path, { entries }] of engine.records(start, end)) yield [path, entries] as const;
    },
    nowMs: () => 0,
    write: () => {},
  });
  const valueOf = (key: string): unknown => {
    if (key === 's') return [...handles.set(key)];
    return /^[gn]/.test(key) ? handles.counter(key).get() : handles.register(key).get();
  };
  const { start, end } = keyRange(prefix);
  const keys = Array.from(engine.records(start, end), ([path]) => nameAt(path, 0));
  return new Map(keys.filter((key) => handles.has(key)).map((key) => [key, JSON.stringify(valueOf(key))]));
}
