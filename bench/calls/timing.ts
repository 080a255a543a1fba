/**
 * Times calls in a small and a large scene. It runs in a child process or in a page.
 *
 * The scenes take turns, so that both meet the same compiled code and the same load. The fastest round counts, because the
 * garbage collector and the compiler only add to a process's time.
 */
import {
  definitionsOf,
  type Definitions,
  fill,
  type Kit,
  type Opened,
  type Scene,
  sceneOf,
  VARIATIONS,
  type Varied,
} from './scene.ts';
import { type Call, CALLS } from './table.ts';

export const GROWTH = 10;

/** The most that a call may cost in the large scene, relative to the small one. It allows for noise and for deeper trees. */
export const ratioMaxOf = ({ job }: Call, varied: Varied): number => 2 * (job?.includes(varied) ? GROWTH : 1);

/** A round has this many calls, or fewer if they take longer than `ms`. */
const ROUND = { calls: 3, ms: 4 } as const;

const LACKS: Partial<Record<Varied, Call['needs']>> = { tombstones: 'quorum', unsent: 'link' };

const IDLE = { intervalMs: 100, cpuMs: 20, intervalsMax: 50 } as const;

export interface Plan {
  readonly varied: Varied;
  readonly rounds: { readonly atLeast: number; readonly atMost: number };
  readonly isQuick: boolean;
}

/** An interface, such as HTTP. */
export interface Driver {
  readonly kit: Kit;
  readonly open: (definitions: Definitions) => Promise<Opened>;
  /** Returns undefined if the interface lacks the call. */
  readonly bind: (call: Call, scene: Scene) => ((i: number) => unknown) | undefined;
  /** The processor time so far. */
  readonly cpuMs: () => number | Promise<number>;
}

export interface Timing {
  readonly name: string;
  /** Per call. */
  readonly smallMs: number;
  readonly largeMs: number;
  readonly failure?: string;
}

export const bindToStore: Driver['bind'] = ({ both, store = both, needs }, scene) =>
  needs !== undefined && needs !== 'link' && scene.store.status().role === 'leaf'
    ? undefined
    : store && ((i) => store(scene, i));

export async function timeCalls(driver: Driver, plan: Plan): Promise<Timing[]> {
  const definitions = definitionsOf(driver.kit);
  const variation = VARIATIONS[plan.varied];
  const scenes: Scene[] = [];
  for (const factor of [1, GROWTH]) {
    const scene = sceneOf(driver.kit, definitions, await driver.open(definitions));
    await fill(scene);
    await variation.add(scene, (factor * variation.count) / (plan.isQuick ? 10 : 1));
    await scene.settle?.();
    scenes.push(scene);
  }
  await idle(driver);
  const timings: Timing[] = [];
  for (const [name, call] of Object.entries(CALLS)) {
    if (driver.bind(call, scenes[0]!) === undefined || (call.needs && LACKS[plan.varied] === call.needs)) continue;
    const failed = (error: unknown) => ({ smallMs: Number.NaN, largeMs: Number.NaN, failure: String(error) });
    timings.push({ name, ...(await timeCall(driver, plan, call, scenes).catch(failed)) });
  }
  return timings;
}

/** Waits until checkpoints and the upkeep of indexes have ended. */
async function idle({ cpuMs }: Driver): Promise<void> {
  for (let i = 0; i < IDLE.intervalsMax; i++) {
    const beforeMs = await cpuMs();
    await new Promise((resolve) => setTimeout(resolve, IDLE.intervalMs));
    if ((await cpuMs()) - beforeMs < IDLE.cpuMs) return;
  }
}

async function timeCall(
  driver: Driver,
  { varied, rounds }: Plan,
  call: Call,
  scenes: readonly Scene[],
): Promise<Omit<Timing, 'name'>> {
  const stops = scenes.map((scene) => call.showing?.(scene).subscribe(() => {}));
  const [small, large] = scenes.map((scene) => roundsOf(driver, call, scene));
  let [smallMs, largeMs] = [Infinity, Infinity];
  try {
    // A call that seems to grow gets further rounds, in case that was noise.
    const isSuspect = (): boolean => largeMs > ratioMaxOf(call, varied) * smallMs;
    for (let round = 0; round < rounds.atLeast || (round < rounds.atMost && isSuspect()); round++) {
      smallMs = Math.min(smallMs, await small!());
      largeMs = Math.min(largeMs, await large!());
    }
  } finally {
    for (const stop of stops) stop?.();
  }
  return { smallMs, largeMs };
}

/** Returns a function that runs the next round, and returns its processor time per call. */
function roundsOf({ bind, cpuMs }: Driver, call: Call, scene: Scene): () => Promise<number> {
  const run = bind(call, scene)!;
  let i = 0;
  return async () => {
    const [from, beforeMs, endMs] = [i, await cpuMs(), performance.now() + ROUND.ms];
    do await readToEnd(await run(i++));
    while (i - from < ROUND.calls && performance.now() < endMs);
    await scene.settle?.();
    return ((await cpuMs()) - beforeMs) / (i - from);
  };
}

async function readToEnd(result: unknown): Promise<void> {
  if (typeof result !== 'object' || result === null) return;
  if ('subscribe' in result && 'get' in result) (result.get as () => unknown)();
  else if (Symbol.asyncIterator in result) for await (const _ of result as AsyncIterable<unknown>);
  else if ('next' in result && Symbol.iterator in result) Array.from(result as Iterable<unknown>);
}
