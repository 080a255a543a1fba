/**
 * Replays editing traces, of one writer or of concurrent writers, into a list of characters.
 *
 * `HEARSAY_EDITING_TRACES` may name a directory with the recorded traces `blog.json.gz` and `two-people.json.gz`.
 * Without it, generated traces of the same shape are used.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { actorFrom } from '../../crdts/causality/dot.ts';
import type { List } from '../../crdts/handles/handles.ts';
import { Replica } from '../../crdts/replica.ts';
import { Random } from '../../src/testing/kit/random.ts';

export interface Trace {
  readonly isReal: boolean;
  /** The final text. */
  readonly endContent: string;
  readonly txns: readonly Transaction[];
}

interface Transaction {
  /** The writer. Absent if the trace has only one. */
  readonly agent?: number;
  /** The indexes of the transactions that directly precede this one causally. Absent: the previous transaction. */
  readonly parents?: readonly number[];
  readonly patches: readonly Patch[];
}

/** Positions are in code points. */
type Patch = readonly [position: number, deletedCount: number, inserted: string];

const DIRECTORY = process.env['HEARSAY_EDITING_TRACES'];

/** Returns null if the recorded trace is missing. */
export function realTrace(name: 'blog' | 'two-people'): Trace | null {
  if (!DIRECTORY) return null;
  const file = join(DIRECTORY, `${name}.json.gz`);
  if (!existsSync(file)) return null;
  return { ...(JSON.parse(gunzipSync(readFileSync(file)).toString()) as Trace), isReal: true };
}

/**
 * Generates a trace of `people` concurrent writers. They type in bursts at random positions, delete some text, and
 * occasionally sync.
 */
export function madeUpTrace(seed: number, people: number, length: number): Trace {
  const random = new Random(seed);
  const lines = Array.from({ length: people }, () => '\n');
  const txns: Transaction[] = [{ agent: 0, parents: [], patches: [[0, 0, lines.join('')]] }];
  const writers = lines.map((_, agent) => ({ agent, cursor: 0, lines: [...lines], last: lines.map(() => 0) }));
  while (txns.length < length) {
    const me = random.pick(writers);
    const { agent } = me;
    if (random.chance(0.05)) {
      me.lines = [...lines];
      me.last = writers.map(({ last }, i) => last[i] as number);
    }
    const line = lines[agent] as string;
    if (random.chance(0.03)) me.cursor = random.int(line.length);
    const deletedCount = random.chance(0.15) ? Math.min(me.cursor, random.between(1, 5)) : 0;
    const inserted = deletedCount > 0 ? '' : random.pick('etaoin shrdlu'.split(''));
    const from = me.cursor - deletedCount;
    const before = me.lines.slice(0, agent).join('').length;
    txns.push({ agent, parents: me.last, patches: [[before + from, deletedCount, inserted]] });
    me.last = me.last.with(agent, txns.length - 1);
    me.cursor = from + inserted.length;
    lines[agent] = line.slice(0, from) + inserted + line.slice(from + deletedCount);
    me.lines[agent] = lines[agent];
  }
  return { isReal: false, endContent: lines.join(''), txns };
}

interface Typist {
  readonly replica: Replica;
  /** The changes of each of this writer's transactions. */
  readonly changes: Uint8Array[];
  /** How many transactions of each other writer this one has merged. */
  readonly taken: Map<Typist, number>;
}

/** Replays the trace. Each writer's replica has seen what that writer had seen. At the end all replicas are synced. */
export function typeAgain({ txns }: Trace): List<void, string>[] {
  const typists = new Map<number, Typist>();
  const typistOf = ({ agent = 0 }: Transaction): Typist => {
    const actor = actorFrom(new Uint8Array(8).fill(agent + 1));
    const typist = typists.get(agent) ?? {
      replica: new Replica({ actor, nowMs: () => 1 }),
      changes: [],
      taken: new Map(),
    };
    typists.set(agent, typist);
    return typist;
  };
  const upTo: number[] = [];
  for (const txn of txns) {
    const me = typistOf(txn);
    const { replica, changes } = me;
    const before = replica.clock;
    for (const parent of txn.parents ?? []) take(me, typistOf(txns[parent] as Transaction), upTo[parent] as number);
    for (const patch of txn.patches) type(replica.list('text'), patch);
    if (txn.agent !== undefined) changes.push(replica.changesSince(before));
    upTo.push(changes.length);
  }
  const all = [...typists.values()];
  for (const me of all) for (const other of all) take(me, other, other.changes.length);
  return all.map(({ replica }) => replica.list('text'));
}

function take(me: Typist, from: Typist, upTo: number): void {
  if (me === from) return;
  let count = me.taken.get(from) ?? 0;
  for (; count < upTo; count++) me.replica.merge(from.changes[count] as Uint8Array);
  me.taken.set(from, count);
}

function type(text: List<void, string>, [position, deletedCount, inserted]: Patch): void {
  if (deletedCount > 0) text.delete(position, deletedCount);
  for (const [i, character] of Array.from(inserted).entries()) text.insert(position + i, character);
}
