/**
 * Decides whether the calls on one key could have happened one at a time, each at a moment between its start and its
 * end. It sees only what callers saw. The search is that of Wing and Gong, with Lowe's cache of visited states.
 */

/** Every written value must be unique, so that it also stands for its version. Null is an absent key. */
export type KeyValue = string | null;

export interface KeyCall {
  readonly start: number;
  readonly end: number;
  /** The value that the key had: the result of a read or a failed comparison, or what a write compared with. */
  readonly saw?: KeyValue;
  readonly wrote?: KeyValue;
  /** An `unknown` write may take effect at any time after its start, or never. A `refused` one never does. */
  readonly outcome: 'done' | 'unknown' | 'refused';
}

/**
 * Returns null if the calls are linearizable. Otherwise returns the call that the longest valid order could not
 * include. If `initial` is undefined, the key may start with any value that was not refused.
 */
export function findViolation(calls: readonly KeyCall[], initial: KeyValue | undefined): KeyCall | null {
  const refused = new Set<KeyValue | undefined>(
    calls.map((call) => (call.outcome === 'refused' ? (call.wrote ?? undefined) : undefined)),
  );
  const witness = calls.find(({ outcome, saw }) => outcome === 'done' && saw !== undefined && refused.has(saw));
  if (witness !== undefined) return witness;

  // An unknown write whose value nobody saw explains nothing.
  const seen = new Set(calls.map(({ saw }) => saw));
  const done = calls.filter(({ outcome }) => outcome === 'done').sort((a, b) => a.start - b.start);
  const optional = calls.filter(
    ({ outcome, wrote }) => outcome === 'unknown' && wrote !== undefined && seen.has(wrote),
  );

  interface State {
    /** All of `done` before this index are in the order, and those in `ahead`. */
    readonly next: number;
    readonly ahead: readonly number[];
    /** The indexes of `optional` that are in the order. */
    readonly used: readonly number[];
    readonly value: KeyValue | undefined;
  }
  const including = (list: readonly number[], i: number): number[] => [...list, i].sort((a, b) => a - b);
  const visited = new Set<string>();
  const stack: State[] = [{ next: 0, ahead: [], used: [], value: initial }];
  let furthest = 0;
  for (let state = stack.pop(); state !== undefined; state = stack.pop()) {
    let { next, ahead } = state;
    const { used, value } = state;
    while (ahead[0] === next) [next, ahead] = [next + 1, ahead.slice(1)];
    if (next === done.length) return null;
    const name = JSON.stringify([next, ahead, used, value === undefined ? 0 : value]);
    if (visited.has(name)) continue;
    visited.add(name);
    furthest = Math.max(furthest, next);

    // A call can come next if it started before every other remaining call ended.
    const open: number[] = [];
    let deadline = Infinity;
    for (let i = next; i < done.length && (done[i] as KeyCall).start <= deadline; i++) {
      if (ahead.includes(i)) continue;
      open.push(i);
      deadline = Math.min(deadline, (done[i] as KeyCall).end);
    }
    const fits = ({ start, saw }: KeyCall): boolean =>
      start <= deadline && (saw === undefined || value === undefined || saw === value);
    const after = ({ saw, wrote }: KeyCall): KeyValue | undefined => (wrote === undefined ? saw : wrote);
    for (const [i, call] of optional.entries())
      if (fits(call) && !used.includes(i)) stack.push({ next, ahead, used: including(used, i), value: after(call) });
    for (const i of open.reverse()) {
      const call = done[i] as KeyCall;
      if (fits(call)) stack.push({ next, ahead: including(ahead, i), used, value: after(call) });
    }
  }
  return done[furthest] as KeyCall;
}
