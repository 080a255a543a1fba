/** The model of TCP behind the benchmarks over a distance follows slow start and the bandwidth. */
import { expect, test } from 'vitest';
import { PACKET_BYTES_MAX, type Path, TcpFlow } from '../../../bench/harness/tcp-flow.ts';

const pathOf = (bytesPerMs = Number.POSITIVE_INFINITY): Path => ({ roundTripMs: 200, bytesPerMs, freeMs: 0 });

const arrivals = (flow: TcpFlow, count: number, writtenMs: number): number[] =>
  Array.from({ length: count }, () => flow.send(PACKET_BYTES_MAX, writtenMs));

const repeated = (count: number, ms: number): number[] => Array.from({ length: count }, () => ms);

test('the window doubles with each round trip', () => {
  const expected = [...repeated(5, 100), ...repeated(10, 300), ...repeated(20, 500), 700];
  expect(arrivals(new TcpFlow(pathOf()), 36, 0)).toEqual(expected);
});

test('the window survives a short pause, but not a long one', () => {
  const flow = new TcpFlow(pathOf());
  arrivals(flow, 15, 0);
  expect(arrivals(flow, 6, 1_000)).toEqual(repeated(6, 1_100));
  expect(arrivals(flow, 6, 10_000)).toEqual([...repeated(5, 10_100), 10_300]);
});

test('the connections of a path share its bandwidth', () => {
  const path = pathOf(PACKET_BYTES_MAX / 10);
  expect(arrivals(new TcpFlow(path), 2, 0)).toEqual([110, 120]);
  expect(arrivals(new TcpFlow(path), 2, 0)).toEqual([130, 140]);
});
