/**
 * Shrinks a failing schedule to a short one that fails in the same way.
 *
 * It uses delta debugging (Zeller, Hildebrandt, *Simplifying and isolating failure-inducing input*, 2002), first on the
 * steps and then on their details: nodes, waits, batches and delays. Any subset of the steps is a valid schedule
 * (schedule.ts), so candidates need no repair.
 */
import type { Schedule, Setup, Step } from './schedule.ts';

/** Returns true if the schedule still has the failure under investigation. */
export type StillFails = (schedule: Schedule) => boolean;

/** This many runs take a few seconds. */
const TRIES_MAX = 4_000;
/** A long schedule gets fewer runs: at most this many steps in total, because one run may take a minute. */
const STEPS_MAX = 200_000;
/** Schedules up to this length get all of `TRIES_MAX`. */
const STEPS_FEW = 1_000;

const triesFor = ({ steps: { length } }: Schedule): number => (length <= STEPS_FEW ? TRIES_MAX : STEPS_MAX / length);

/** Returns the smallest failing schedule found within `triesMax` runs. */
export function shrink(schedule: Schedule, stillFails: StillFails, triesMax = triesFor(schedule)): Schedule {
  let tries = 0;
  const fails: StillFails = (candidate) => tries++ < triesMax && stillFails(candidate);
  let best = schedule;
  for (;;) {
    const before = best;
    best = withFewerSteps(best, fails);
    best = withSimplerSetup(best, fails);
    best = withSimplerSteps(best, fails);
    if (best === before || tries >= triesMax) return best;
  }
}

function withFewerSteps(schedule: Schedule, fails: StillFails): Schedule {
  const search = fewerSteps(schedule.steps);
  let next = search.next();
  while (next.done !== true) next = search.next(fails({ ...schedule, steps: next.value }));
  return next.value === schedule.steps ? schedule : { ...schedule, steps: next.value };
}

/**
 * Removes as many steps as possible, first in halves and finally one by one. Yields each candidate, and must be told
 * whether it still fails. Returns `steps` itself if none can be removed.
 */
export function* fewerSteps<T>(steps: readonly T[]): Generator<readonly T[], readonly T[], boolean> {
  let best = steps;
  for (let size = Math.ceil(best.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = 0; at < best.length; ) {
      const candidate = best.toSpliced(at, size);
      if (yield candidate) best = candidate;
      else at += size;
    }
  }
  return best;
}

function withSimplerSetup(schedule: Schedule, fails: StillFails): Schedule {
  let best = schedule;
  /** Tries the values for a field, simplest first, and keeps the first that still fails. Stops at the current value. */
  const simplify = <Field extends keyof Setup>(field: Field, ...simplest: Setup[Field][]): void => {
    const had = JSON.stringify(best.setup[field]);
    for (const value of simplest) {
      if (JSON.stringify(value) === had) return;
      const candidate = { ...best, setup: { ...best.setup, [field]: value } };
      if (!fails(candidate)) continue;
      best = candidate;
      return;
    }
  };
  simplify('leaves', []);
  for (let i = best.setup.leaves.length - 1; i >= 0; i--)
    simplify(
      'leaves',
      best.setup.leaves.filter((_, k) => k !== i),
    );
  // Removing a member renumbers the later nodes, so the steps are renumbered too.
  for (let i = best.setup.members - 1; i >= 0; i--) {
    const candidate = withoutMember(best, i);
    if (candidate !== null && fails(candidate)) best = candidate;
  }
  simplify(
    'leaves',
    best.setup.leaves.map(() => null),
  );
  simplify('jitterMs', 0);
  simplify('latencyMs', 1, 0);
  simplify('sealMs', 0);
  simplify('syncMs', 0);
  simplify('redialMs', null);
  simplify('links', 'mesh', 'none');
  return best;
}

function withoutMember(schedule: Schedule, gone: number): Schedule | null {
  const { setup, steps } = schedule;
  if (setup.members <= 1) return null;
  const count = setup.members + setup.leaves.length;
  const renumbered = (index: number): number => (index % count > gone ? (index % count) - 1 : index % count);
  const isGone = (index: unknown): boolean => typeof index === 'number' && index % count === gone;
  const kept = steps.flatMap((step): Step[] => {
    const named: Record<string, unknown> = { ...step };
    for (const field of ['node', 'a', 'b', 'from', 'to', 'leaf']) {
      if (isGone(named[field])) return [];
      if (typeof named[field] === 'number') named[field] = renumbered(named[field]);
    }
    if (step.do === 'partition') named['nodes'] = step.nodes.filter((index) => !isGone(index)).map(renumbered);
    return [named as unknown as Step];
  });
  return { ...schedule, setup: { ...setup, members: setup.members - 1 }, steps: kept };
}

/** Tries shorter waits, smaller batches and simpler faults. */
function withSimplerSteps(schedule: Schedule, fails: StillFails): Schedule {
  let best = schedule;
  for (let i = 0; i < best.steps.length; i++) {
    for (const simpler of simplerThan(best.steps[i] as Step)) {
      const candidate = { ...best, steps: best.steps.map((step, k) => (k === i ? simpler : step)) };
      if (!fails(candidate)) continue;
      best = candidate;
      break;
    }
  }
  return best;
}

function simplerThan(step: Step): Step[] {
  switch (step.do) {
    case 'write':
      return [
        ...(step.ops.length > 1
          ? step.ops.map((_, k) => ({ ...step, ops: step.ops.filter((_op, j) => j !== k) }))
          : []),
        ...step.ops.flatMap((op, k) =>
          'count' in op && (op.count ?? 1) > 1 ? [{ ...step, ops: step.ops.with(k, { ...op, count: 1 }) }] : [],
        ),
        ...step.ops.flatMap((op, k) => {
          if (!('ttlMs' in op)) return [];
          const { ttlMs: _, ...rest } = op;
          return [{ ...step, ops: step.ops.with(k, rest) }];
        }),
      ];
    case 'wait':
      return [0, 1, 10, 30, 100].filter((ms) => ms < step.ms).map((ms) => ({ ...step, ms }));
    case 'break':
      return step.arrives === 'none' ? [] : [{ ...step, arrives: 'none' }];
    case 'crash':
      return step.kept === 0 ? [] : [{ ...step, kept: 0 }];
    case 'partition':
      return step.oneWay === true ? [{ do: 'partition', nodes: step.nodes }] : [];
    default:
      return [];
  }
}
