/** The limits on both ends of a leaf's agreement connection, in virtual time and over connections in memory. */
import { describe, expect, test } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Gateway } from '../../../../src/runtime/coordination/gateway.ts';
import { LeafGateway } from '../../../../src/runtime/coordination/leaf/gateway.ts';
import { WAITING_MAX } from '../../../../src/api/http/agreement/deciding.ts';
import { STREAMS_MAX } from '../../../../src/api/http/server/permits.ts';
import { AgreementSession, memberLimits } from '../../../../src/runtime/agreement/session.ts';
import { CALLS_MAX, REQUEST_BYTES_MAX } from '../../../../src/runtime/agreement/gateway.ts';
import { silent as logger } from '../../../../src/runtime/node/logger.ts';
import * as wire from '../../../../src/core/protocol/agreement-leaf.ts';
import type { LeafCall, LeafMessage, MemberMessage } from '../../../../src/core/protocol/agreement-leaf.ts';
import {
  type KeyRow,
  NAME_BYTES_MAX,
  TABLE_BYTES_MAX,
  VALUE_BYTES_MAX,
} from '../../../../src/core/protocol/agreement.ts';
import { BUFFER_BYTES_MAX, type Connection } from '../../../../src/platform/transport/contract.ts';
import { requestId } from '../../../support/agreement/agreement-arbitraries.ts';
import { Clock, collect, observe, silent, Voters } from '../../../support/agreement/voters.ts';

const { LEAF_WINDOW_BYTES, OPEN_MAX } = wire;
const LARGE = new Uint8Array(VALUE_BYTES_MAX);
const ALL = { kind: 'key', name: '', isPrefix: true } as const;
const newSignal = (): AbortSignal => new AbortController().signal;
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const rowOf = (name: string, value = LARGE): KeyRow => ({ kind: 'key', name, version: 1, value });
const requestOf = (i: number, value = new Uint8Array(1), name = 'k') =>
  ({ id: requestId(i), since: 0, operation: { type: 'put', name, version: null, value } }) as const;

/** Records what its owner sends. */
class End implements Connection {
  readonly remote = 'test';
  readonly bufferedBytes = 0;
  readonly sent: Uint8Array[] = [];
  closeCode: string | undefined;
  onMessage: Connection['onMessage'] = () => {};
  onClose: Connection['onClose'] = () => {};
  send = (bytes: Uint8Array): void => void (this.closeCode === undefined && this.sent.push(bytes));
  close = (code: string): void => void (this.closeCode ??= code);

  get sentBytes(): number {
    return this.sent.reduce((sum, { length }) => sum + length, 0);
  }
}

describe('a member', () => {
  function setUp() {
    const voters = new Voters();
    const limits = memberLimits();
    const usedTotal = (): number => Object.values(limits).reduce((sum, { used }) => sum + used, 0);
    const state: { refusal?: HearsayError } = {};
    const nowMs = (): number => voters.clock.monoMs;
    const parts = { node: { id: 'm' }, gateway: voters, logger, limits, nowMs, refusalOf: () => state.refusal };
    const connect = (prefixes = [''], id = '1') => {
      const end = new End();
      const session = new AgreementSession(end, { id, mode: 'write', prefixes, expiresMs: null }, parts, () => {});
      const say = (message: LeafMessage): void => end.onMessage(wire.encodeLeafMessage(message));
      const replies = (): MemberMessage[] => end.sent.slice(1).map(wire.decodeMemberMessage);
      let lastId = 0;
      return {
        end,
        session,
        say,
        replies,
        call: (call: LeafCall, count = 1): void => void times(count, () => say({ ...call, id: ++lastId })),
        refusals: (): string[] => replies().flatMap((reply) => (reply.type === 'failed' ? [reply.code] : [])),
      };
    };
    /** Makes every watch yield these rows once. */
    const serve = (rows: readonly KeyRow[]): void => {
      (voters as Gateway).watch = async function* () {
        yield { revision: 1, rows };
        await new Promise(() => {});
      };
    };
    return { voters, limits, usedTotal, state, connect, serve, settle: () => voters.clock.run() };
  }

  const CALLS = {
    request: { type: 'submit', request: requestOf(1) },
    wait: { type: 'wait', kind: 'job', name: 'q', after: 0 },
    watch: { type: 'watch', range: { kind: 'key', name: 'k' } },
  } as const;

  test.each([
    ['request', 3_072],
    ['wait', 8_192],
    ['watch', 8_192],
  ] as const)('limits the %s calls of a connection, and of all to %i', async (kind, memberMax) => {
    const { voters, limits, usedTotal, connect, settle } = setUp();
    voters.script = silent;
    const first = connect();
    first.call(CALLS[kind], OPEN_MAX[kind] + 1);
    expect(first.refusals()).toEqual(['Overloaded']);
    first.say({ type: 'cancel', id: 1 });
    first.call(CALLS[kind]);
    const others = times(memberMax / OPEN_MAX[kind] - 1, () => connect());
    for (const other of others) other.call(CALLS[kind], OPEN_MAX[kind]);
    const last = connect();
    last.call(CALLS[kind]);
    await settle();
    expect([first, ...others].flatMap(({ refusals }) => refusals())).toEqual(['Overloaded']);
    expect([last.refusals(), limits[kind].used < CALLS_MAX]).toEqual([['Overloaded'], true]);
    for (const { end } of [first, ...others]) end.onClose('Lost', '');
    await settle();
    expect([usedTotal(), voters.waits.size]).toEqual([0, 0]);
  });

  test('keeps room for its own waits and watches when leaves and HTTP clients hold all of theirs', () => {
    const { wait, watch } = memberLimits();
    expect(Math.max(wait.limit + WAITING_MAX, watch.limit) + STREAMS_MAX + 1_000).toBeLessThan(CALLS_MAX);
  });

  test('keeps room for its own requests when leaves send large values', async () => {
    const { voters, usedTotal, connect, settle } = setUp();
    voters.script = silent;
    const leaves = times(40, () => connect());
    const counts = leaves.map(({ call }) => {
      call({ type: 'submit', request: requestOf(1, LARGE) }, 33);
      return voters.requests.length;
    });
    await settle();
    expect([counts[0], leaves[0]?.refusals()]).toEqual([32, ['Overloaded']]);
    expect(voters.requests.length * VALUE_BYTES_MAX).toBe(0.75 * REQUEST_BYTES_MAX);
    for (const { end } of leaves) end.onClose('Lost', '');
    expect(usedTotal()).toBe(0);
  });

  test('limits the watched rows of a connection, and of all', async () => {
    const { usedTotal, connect, serve, settle } = setUp();
    serve(times(500, (i) => rowOf(`k${i}`)));
    const leaves = times(17, () => connect());
    for (const leaf of leaves) {
      leaf.call({ type: 'watch', range: ALL }, leaf === leaves[0] ? 3 : 2);
      await settle();
    }
    // A refusal waits for the window like any other reply.
    for (const leaf of leaves) leaf.say({ type: 'received', bytes: LEAF_WINDOW_BYTES });
    expect(leaves.map(({ refusals }) => refusals().length)).toEqual([1, ...times(15, () => 0), 2]);
    for (const { end } of leaves) end.onClose('Lost', '');
    expect(usedTotal()).toBe(0);
  });

  test.each([
    ['request', 12, CALLS.request, OPEN_MAX.request],
    ['wait', 8, CALLS.wait, OPEN_MAX.wait],
    ['watch', 32, CALLS.watch, OPEN_MAX.watch],
    ['requestBytes', 24, { type: 'submit', request: requestOf(1, LARGE) }, 32],
    ['watchedBytes', 16, { type: 'watch', range: ALL }, 2],
  ] as const)(
    'closes one connection of a user who holds all of %s to serve another',
    async (what, count, call, each) => {
      const { voters, limits, connect, serve, settle } = setUp();
      voters.script = silent;
      if (what === 'watchedBytes') serve(times(500, (i) => rowOf(`k${i}`)));
      const anns = times(count, () => connect());
      for (const ann of anns) ann.call(call, each);
      await settle();
      const bob = connect([''], '2');
      bob.call(call);
      await settle();
      expect([bob.refusals(), bob.end.closeCode]).toEqual([[], undefined]);
      expect(anns.flatMap(({ end }) => end.closeCode ?? [])).toEqual(['Refused']);
      expect(limits[what].used).toBeLessThanOrEqual(limits[what].limit);
    },
  );

  test('also counts the rows of a watch that the token hides', async () => {
    const { connect, serve, settle } = setUp();
    serve(times(20_000, (i) => rowOf(`b/${i}`)));
    const leaf = connect(['a/']);
    leaf.call({ type: 'watch', range: ALL }, 105);
    await settle();
    expect(leaf.refusals()).toEqual(['Overloaded']);
  });

  test('sends a slow leaf one window in small messages, and then skips to the newest state', async () => {
    const { voters, connect, settle } = setUp();
    const put = (i: number, name: string) => voters.submit(requestOf(i, LARGE, name));
    for (let i = 0; i < 20; i++) await put(i, `k${i}`);
    const leaf = connect();
    leaf.call({ type: 'watch', range: ALL });
    for (let i = 20; i < 30; i++) await Promise.all([settle(), put(i, 'k0')]);
    expect(leaf.end.sentBytes).toBeGreaterThanOrEqual(LEAF_WINDOW_BYTES);
    expect(leaf.end.sentBytes).toBeLessThan(LEAF_WINDOW_BYTES + 20_000);
    for (let i = 0; i < 3; i++) {
      leaf.say({ type: 'received', bytes: LEAF_WINDOW_BYTES });
      await settle();
    }
    const revisions = leaf
      .replies()
      .flatMap((reply) => (reply.type === 'rows' && reply.isLast ? [reply.revision] : []));
    expect(revisions).toEqual([20, 30]);
    expect(Math.max(...leaf.end.sent.map(({ length }) => length))).toBeLessThan(20_000);
  });

  test('closes a leaf that does not read for 60 s, or is silent for 150 s', async () => {
    const { voters, usedTotal, connect, serve } = setUp();
    serve(times(20, (i) => rowOf(`k${i}`)));
    const leaves = times(3, () => connect());
    leaves[0]?.call({ type: 'watch', range: ALL });
    const after = async (ms: number): Promise<unknown[]> => {
      await voters.clock.run(ms);
      for (const i of [0, 2]) if (leaves[i]?.end.closeCode === undefined) leaves[i]?.say({ type: 'ping' });
      for (const { session } of leaves) session.check();
      return leaves.map(({ end }) => end.closeCode ?? 'open');
    };
    expect(await after(60_000)).toEqual(['open', 'open', 'open']);
    expect(await after(90_000)).toEqual(['TooSlow', 'open', 'open']);
    expect(await after(1)).toEqual(['TooSlow', 'Silence', 'open']);
    expect(usedTotal()).toBe(0);
  });

  test('sends no queued rows after the token has ended, and closes an idle connection', async () => {
    const { state, connect, serve, settle } = setUp();
    serve(times(20, (i) => rowOf(`k${i}`)));
    const [slow, idle] = [connect(), connect()];
    slow.call({ type: 'watch', range: ALL });
    await settle();
    const { sentBytes } = slow.end;
    state.refusal = new HearsayError('TokenRevoked', 'The token was revoked.');
    slow.say({ type: 'received', bytes: LEAF_WINDOW_BYTES });
    idle.session.check();
    expect([slow.end.sentBytes, slow.end.closeCode, idle.end.closeCode]).toEqual([
      sentBytes,
      'TokenRevoked',
      'TokenRevoked',
    ]);
  });

  test.each<[string, LeafMessage]>([
    ['an id that is in use', { type: 'since', id: 1 }],
    ['a name that is too long', { ...CALLS.wait, id: 2, name: 'x'.repeat(NAME_BYTES_MAX + 1) }],
    [
      'a value that is too large',
      { type: 'submit', id: 2, request: requestOf(1, new Uint8Array(VALUE_BYTES_MAX + 1)) },
    ],
  ])('closes a connection that sends %s', (_, message) => {
    const { voters, usedTotal, connect } = setUp();
    const leaf = connect();
    leaf.call(CALLS.wait);
    leaf.say(message);
    expect([leaf.end.closeCode, voters.requests, usedTotal()]).toEqual(['Malformed', [], 0]);
  });
});

describe('a leaf', () => {
  function setUp() {
    const clock = new Clock();
    const end = new End();
    const targets = [{ node: 'm', state: 'linked', addresses: ['memory:m'] }];
    const say = (message: MemberMessage): void => end.onMessage(wire.encodeMemberMessage(message));
    const gateway = new LeafGateway({
      store: { status: () => ({ state: 'open', node: '00', cluster: null, peers: { targets } }), on() {} },
      dial: async () => (_, opened) => {
        queueMicrotask(() => {
          if (end.closeCode !== undefined) return;
          opened(end);
          say({ type: 'hello', node: 'm', scope: '' });
        });
        return { cancel() {} };
      },
      finish: () => undefined,
      storage: null,
      timers: {
        now: () => clock.monoMs,
        setTimeout: (callback, ms) => clock.after(ms, callback),
        clearTimeout: (cancel) => (cancel as (() => void) | undefined)?.(),
      },
    });
    const sent = (type: string) => end.sent.map(wire.decodeLeafMessage).filter((message) => message.type === type);
    return { clock, end, gateway, say, sent };
  }

  test.each([
    [1, OPEN_MAX.request],
    [VALUE_BYTES_MAX, 16],
  ])('sends requests of %i bytes %i at a time', async (bytes, count) => {
    const { clock, gateway, say, sent } = setUp();
    for (let i = 0; i < count + 2; i++) void gateway.submit(requestOf(i, new Uint8Array(bytes)), newSignal());
    await clock.run();
    expect(sent('submit')).toHaveLength(count);
    say({ type: 'answer', id: 1, answer: { type: 'lost' } });
    expect(sent('submit')).toHaveLength(count + 1);
  });

  test('refuses more than 10,000 open requests', async () => {
    const { gateway } = setUp();
    for (let i = 0; i < 10_000; i++) void gateway.submit(requestOf(i), newSignal());
    expect(await gateway.submit(requestOf(0), newSignal())).toMatchObject({ type: 'refused', code: 'Overloaded' });
  });

  test('refuses the waits that its member would, before they overflow the send buffer', async () => {
    const { clock, end, gateway, say } = setUp();
    const wait = () => observe(gateway.wait('lease', 'x'.repeat(NAME_BYTES_MAX), 0, newSignal()));
    const waits = times(2 * OPEN_MAX.wait, wait);
    await clock.run();
    expect(end.sentBytes).toBeLessThan(BUFFER_BYTES_MAX);
    expect(waits.filter(({ state }) => state === 'Overloaded')).toHaveLength(OPEN_MAX.wait);
    say({ type: 'woken', id: 1 });
    await clock.run();
    const next = wait();
    await clock.run();
    expect([waits[0]?.state, next.state]).toEqual(['done', 'pending']);
  });

  test('refuses more watches than its member would', async () => {
    const { clock, gateway, sent } = setUp();
    const watches = times(OPEN_MAX.watch + 1, (i) =>
      collect(gateway.watch({ kind: 'key', name: `k${i}` }, newSignal())),
    );
    await clock.run();
    expect([sent('watch').length, watches.at(-1)?.end.state]).toEqual([OPEN_MAX.watch, 'Overloaded']);
  });

  test('confirms what it reads, and ends a watch that is sent more than two tables', async () => {
    const { clock, gateway, say, sent } = setUp();
    const watch = collect(gateway.watch(ALL, newSignal()));
    await clock.run();
    const count = (2 * TABLE_BYTES_MAX) / VALUE_BYTES_MAX;
    for (const row of times(count, (i) => rowOf(`k${i}`)))
      say({ type: 'rows', id: 1, revision: 1, changes: [{ kind: 'key', name: row.name, row }], isLast: false });
    await clock.run();
    expect([watch.items, watch.end.state, sent('cancel').length]).toEqual([[], 'Malformed', 1]);
    expect(sent('received')).toHaveLength(count / 2);
  });

  test('gives up a silent member after 2 s, and closes an idle connection after 30 s', async () => {
    const [busy, idle] = [setUp(), setUp()];
    const answer = observe(busy.gateway.submit(requestOf(1), newSignal()));
    await busy.clock.run(2_400);
    expect([answer.state, busy.sent('ping').length]).toEqual(['pending', 1]);
    await busy.clock.run(100);
    expect(answer.value).toEqual({ type: 'lost' });

    void idle.gateway.since(newSignal());
    await idle.clock.run();
    idle.say({ type: 'revision', id: 1, revision: 1 });
    await idle.clock.run(29_900);
    expect(idle.end.closeCode).toBeUndefined();
    await idle.clock.run(100);
    expect(idle.end.closeCode).toBe('Closing');
  });
});
