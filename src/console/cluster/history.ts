/** Recent readings for each peer. A node keeps no history, so it begins when the page is opened. */
import type { Status } from '../../api/client/index.ts';

/** One minute, at one reading per second. */
export const READINGS_MAX = 60;

export interface Reading {
  readonly atMs: number;
  readonly phi: number | null;
  readonly bytesSent: number;
  readonly bytesReceived: number;
}

export type History = ReadonlyMap<string, readonly Reading[]>;

/** Returns the history with one more reading per peer. Members that are gone are dropped. */
export function recorded(history: History, { members }: Status, atMs: number): History {
  return new Map(
    members.flatMap(({ node, peer }) => {
      if (peer === null) return [];
      const { phi, bytesSent, bytesReceived } = peer;
      const earlier = (history.get(node) ?? []).slice(1 - READINGS_MAX);
      return [[node, [...earlier, { atMs, phi, bytesSent, bytesReceived }]]];
    }),
  );
}

/** Bytes per second over the last few readings. Null until there are two, and just after the node has restarted. */
export function rateOf(readings: readonly Reading[], field: 'bytesSent' | 'bytesReceived'): number | null {
  const [first, last] = [readings.slice(-4)[0], readings.at(-1)];
  if (first === undefined || last === undefined || last.atMs <= first.atMs || last[field] < first[field]) return null;
  return (1_000 * (last[field] - first[field])) / (last.atMs - first.atMs);
}
