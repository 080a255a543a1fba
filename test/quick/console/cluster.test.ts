/** What the Cluster page derives from a node's status: the groups, the links, the safety sentence and the layout. */
import { describe, expect, test } from 'vitest';
import type { Peer, Status } from '../../../src/api/client/index.ts';
import { type Graph, graphOf, type Vertex } from '../../../src/console/cluster/graph.ts';
import { type History, rateOf, READINGS_MAX, recorded } from '../../../src/console/cluster/history.ts';
import { layoutOf } from '../../../src/console/cluster/layout.ts';
import { type Safety, safetyOf } from '../../../src/console/cluster/safety.ts';
import type { Freshness } from '../../../src/core/replica/members/freshness.ts';

const SYNCED: Peer = {
  state: 'alive',
  phi: 0,
  silenceS: 0,
  reason: null,
  link: 'equal',
  eventsToSend: 0,
  eventsToReceive: 0,
  secondsSinceEqual: 0,
  bytesSent: 0,
  bytesReceived: 0,
};
const DOWN = { state: 'down', link: null, eventsToSend: 4, secondsSinceEqual: 60 } as const;
const BEHIND = { link: 'syncing', eventsToSend: 900, secondsSinceEqual: 60 } as const;

type Peers = Readonly<Record<string, Partial<Peer>>>;
type Reports = Readonly<Record<string, readonly string[]>>;

/** The status of node `a`. Each member's name is also its id. */
const statusOf = (peers: Peers, more: Partial<Status> = {}): Status =>
  ({
    node: 'a',
    name: 'a',
    state: 'open',
    peers: { targets: [] },
    links: [],
    members: [
      { node: 'a', name: 'a', isSelf: true, isCurrent: true, peer: null },
      { node: 'left', name: 'left', isCurrent: false, peer: null },
      ...Object.entries(peers).map(([node, peer]) => ({
        node,
        name: node,
        isCurrent: true,
        peer: { ...SYNCED, ...peer },
      })),
    ],
    ...more,
  }) as Status;

const graph = (peers: Peers, reports: Reports): Graph =>
  graphOf(statusOf(peers), { items: Object.entries(reports).map(([node, unreachable]) => ({ node, unreachable })) });

const safety = (peers: Peers, reports: Reports = {}, more: Partial<Status> = {}): Safety =>
  safetyOf(statusOf(peers, more), graph(peers, reports));

const reaches = ({ vertices }: Graph): string[] => vertices.map(({ reach }) => reach);

function link(of: Graph, pair: string): string {
  const [one, other] = Array.from(pair, (id) => of.vertices.find(({ node }) => node === id)) as [Vertex, Vertex];
  return of.linkOf(one, other);
}

describe('the graph', () => {
  test('a partition has two groups, and the links of the far one are unknown', () => {
    const split = graph({ b: {}, c: DOWN, d: DOWN }, { b: ['c', 'd'] });
    expect([split.near, split.far].map((group) => group.map(({ name }) => name).join(''))).toEqual(['ab', 'cd']);
    expect(['ab', 'ac', 'bc', 'cd'].map((pair) => link(split, pair))).toEqual(['up', 'broken', 'broken', 'unknown']);
  });

  test('one broken link is not a partition', () => {
    const detour = graph({ b: {}, c: DOWN }, { b: [] });
    expect(reaches(detour)).toEqual(['self', 'direct', 'indirect']);
    expect(['ac', 'bc'].map((pair) => link(detour, pair))).toEqual(['broken', 'up']);
  });

  test('a link between two peers is broken if either reports it', () => {
    expect(link(graph({ b: {}, c: {} }, { b: [], c: ['b'] }), 'bc')).toBe('broken');
  });

  test('a suspected member is not connected, and its report is ignored', () => {
    expect(reaches(graph({ b: { state: 'suspect' }, c: DOWN }, { b: [] }))).toEqual([
      'self',
      'unreachable',
      'unreachable',
    ]);
  });

  test('without reports, a member that is not connected is unknown', () => {
    expect(reaches(graph({ b: {}, c: DOWN }, {}))).toEqual(['self', 'direct', 'unknown']);
  });
});

describe('the safety sentence', () => {
  const leaf = (onlyHere: number, offlineSinceMs: number | null): Safety =>
    safety({ b: {} }, {}, { leaf: { onlyHere, savedOn: onlyHere > 0 ? 0 : 2, offlineSinceMs } });
  const failure = { code: 'StorageFull', message: 'The disk is full.' };

  test.each<[string, Safety, Safety['level'], string, string?]>([
    ['a full disk', safety({}, {}, { failure: { ...failure, isRetrying: true } }), 'bad', 'is full', failure.message],
    ['a healthy cluster', safety({ b: {}, c: {} }), 'ok', 'All writes are on all 3 members.'],
    [
      'a quiet link',
      safety({ b: {}, c: {} }, {}, { links: [{ isQuiet: true } as never] }),
      'ok',
      'All writes older than a minute are on all 3 members.',
    ],
    [
      'a leaf that has never been connected',
      safety({}, {}, { sync: 'cut off', leaf: { onlyHere: 1, savedOn: 0, offlineSinceMs: null } }),
      'bad',
      'it is offline',
      'as soon as it reaches a member',
    ],
    ['a single node', safety({}), 'warn', 'on this node only', '--join'],
    [
      'a failed store',
      safety({ b: {} }, {}, { state: 'failed', failure }),
      'bad',
      'rejects writes',
      'The disk is full.',
    ],
    ['a removed node', safety({ b: {} }, {}, { isRemoved: true }), 'bad', 'was removed', '--rejoin'],
    ['a synced leaf', leaf(0, null), 'ok', 'are on 2 members'],
    ['a leaf that is sending', leaf(1, null), 'busy', '1 write of this leaf is not known to be on any member yet'],
    [
      'an offline leaf',
      leaf(0, 1),
      'warn',
      'have reached a member, and it is offline',
      'as soon as it reaches a member',
    ],
    [
      'an offline leaf with writes',
      leaf(3, 1),
      'bad',
      '3 writes of this leaf are not',
      'as soon as it reaches a member',
    ],
    [
      'a down member',
      safety({ b: {}, c: DOWN }, { b: ['c'] }),
      'warn',
      'All writes known here are on 2 of 3 members, but c is unreachable.',
      'may be taking other writes',
    ],
    [
      'an isolated member',
      safety({ b: DOWN, c: { ...DOWN, eventsToSend: null } }),
      'bad',
      'No other member is known to have all writes of this node: b and c are unreachable.',
      'may be taking other writes',
    ],
    ['a peer that catches up', safety({ b: {}, c: BEHIND }), 'busy', 'on 2 of 3 members; c is catching up.', 'running'],
    [
      'this node catching up',
      safety({ b: { ...BEHIND, eventsToSend: 0, eventsToReceive: 1_200 } }),
      'busy',
      'this node is catching up on 1,200 writes',
      'running',
    ],
    ['steady writes', safety({ b: { ...BEHIND, secondsSinceEqual: 0.2 } }), 'ok', 'except those in transit'],
    ['a broken link', safety({ b: {}, c: DOWN }, { b: [] }), 'warn', 'c is reachable only through other'],
  ])('%s', (_, { level, sentence, advice }, expectedLevel, expectedSentence, expectedAdvice?) => {
    expect(level).toBe(expectedLevel);
    expect(sentence).toContain(expectedSentence);
    expect(advice).toEqual(expectedAdvice && expect.stringContaining(expectedAdvice));
  });

  test('a member that is switched off is not called unreachable', () => {
    const safetyWith = (switchedOff: readonly string[]): Safety => {
      const status = statusOf({ b: DOWN, c: DOWN }, { freshness: { switchedOff } as Freshness });
      return safetyOf(status, graphOf(status, { items: [] }));
    };
    expect(safetyWith(['b']).sentence).toMatch(/: c is unreachable\.$/);
    expect(safetyWith(['b', 'c'])).toMatchObject({
      level: 'busy',
      sentence: expect.stringContaining('b and c are switched off'),
      advice: expect.not.stringContaining('remove'),
    });
  });

  test('many names are counted', () => {
    expect(safety({ b: DOWN, c: DOWN, d: DOWN, e: DOWN }).sentence).toContain('b, c and 2 others are unreachable');
  });
});

test('from 1 to 50 members, every mark is inside the drawing and none overlap', () => {
  for (let count = 1; count <= 50; count++) {
    for (const hasHub of [true, false]) {
      const { positions, radius, width, height } = layoutOf(count, hasHub);
      expect(positions).toHaveLength(count);
      const gaps = positions.flatMap((a, i) => positions.slice(i + 1).map((b) => Math.hypot(a.x - b.x, a.y - b.y)));
      expect(Math.min(...gaps)).toBeGreaterThan(2 * radius + 2);
      expect(positions.every(({ x, y }) => Math.abs(x) + 40 < width / 2 && Math.abs(y) + 40 < height / 2)).toBe(true);
    }
  }
});

test('the history is bounded, and a restart gives no negative rate', () => {
  let history: History = new Map();
  for (let s = 0; s < 100; s++) history = recorded(history, statusOf({ b: { bytesSent: 500 * s } }), 1_000 * s);
  expect(history.get('b')).toHaveLength(READINGS_MAX);
  expect(rateOf(history.get('b') ?? [], 'bytesSent')).toBe(500);
  expect(rateOf(recorded(history, statusOf({ b: {} }), 100_000).get('b') ?? [], 'bytesSent')).toBeNull();
  expect(recorded(history, statusOf({}), 100_000).size).toBe(0);
});
