/**
 * Hand-written schedules (schedule.ts). Some rules in docs/internals/RULES.md matter only when messages arrive in an
 * order that random schedules rarely produce. Each script forces one such order, and test/daily/testing/mutants.test.ts
 * checks that the script fails if its rule is removed.
 *
 * Most use the same technique. The step `hold` stops all messages from one node to another. The step `deliver … until`
 * then lets the sender's clock through, but not the records that follow it. The receiver now knows of events that it
 * does not have.
 *
 * test/support/mutants/mutant-catchers.json refers to scripts by `name`, and `reaches` is a name in `status().counts`.
 * Both use earlier words: a "ghost" is a tombstone, a "mark" a reset tombstone, a "floor" a GC watermark, and "residue"
 * the causal context of a record.
 */
import type { Pace } from '../../core/protocol/terms.ts';
import type { Operation } from './operations.ts';
import type { MessageType, Schedule, Setup, Step } from './schedule.ts';

const A = 0;
const B = 1;
const C = 2;
const D = 3;
const E = 4;
const F = 5;

const PACE: Partial<Pace> = {
  roundDelayMs: 10,
  checkMs: 400,
  silenceMs: 60_000,
  sweepMs: 5,
  expiryGraceMs: 30,
};

const SETUP: Setup = {
  members: 3,
  leaves: [],
  links: 'none',
  latencyMs: 1,
  jitterMs: 0,
  sealMs: 0,
  syncMs: 0,
  redialMs: null,
  pace: PACE,
};

const write = (node: number, ...ops: Operation[]): Step => ({ do: 'write', node, ops });
const wait = (ms: number): Step => ({ do: 'wait', ms });
const connect = (a: number, b: number): Step => ({ do: 'connect', a, b });
const disconnect = (a: number, b: number): Step => ({ do: 'break', a, b, arrives: 'none' });
const hold = (from: number, to: number): Step => ({ do: 'hold', from, to });
const release = (from: number, to: number): Step => ({ do: 'release', from, to });

/** Connects A, B and C, and waits until they know each other. */
const MESH: readonly Step[] = [connect(A, B), connect(A, C), connect(B, C), wait(60)];

/** Delivers all messages before the next one of that type, even if the direction is held. */
const deliver = (from: number, to: number, until: MessageType): Step => ({ do: 'deliver', from, to, until });

/** Connects the nodes so that `to` learns the clock of `from` but gets no record, not even its membership. */
const unmet = (from: number, to: number): Step[] => [
  hold(from, to),
  connect(from, to),
  wait(2),
  deliver(from, to, 'records'),
  wait(2),
  deliver(from, to, 'records'),
];

/** Like `unmet`, and gives `to` time to act on the clock. */
const clockOnly = (from: number, to: number): Step[] => [...unmet(from, to), wait(30)];

const set = (value: number): Operation => ({ op: 'set', at: 'x', value });
const unset: Operation = { op: 'unset', at: 'x' };
const add = (amount: number): Operation => ({ op: 'add', at: 'x', amount });
const reset: Operation = { op: 'reset', at: 'x' };

/** Fixed schedules for rare branches. */
export const SCRIPTS: readonly Schedule[] = [
  {
    format: 1,
    name: 'a mark waits for an addition that its resetter has not got',
    reaches: 'ghost: mark kept',
    seed: 1,
    setup: SETUP,
    steps: [
      ...MESH,
      write(A, add(5)),
      wait(60),
      // A adds again while cut off. B resets what it has seen. C carries the reset tombstone to A.
      disconnect(A, B),
      hold(A, C),
      write(A, add(2)),
      write(B, reset),
      wait(60),
      // B learns that all members have the reset tombstone, but lacks A's addition, so it must keep the tombstone.
      ...clockOnly(A, B),
      release(A, B),
      release(A, C),
    ],
  },
  {
    format: 1,
    name: 'the word of a restored node is not enough to forget a mark that names its last run',
    reaches: 'ghost: mark kept',
    seed: 1,
    setup: SETUP,
    steps: [
      ...MESH,
      write(A, add(5)),
      wait(60),
      { do: 'backup', node: A },
      // A adds again, and only C receives it.
      disconnect(A, B),
      disconnect(B, C),
      write(A, add(2)),
      wait(60),
      disconnect(A, C),
      write(B, reset),
      // C gets the reset tombstone. B learns that C has it, but does not get C's other events.
      ...clockOnly(C, B),
      disconnect(C, B),
      ...clockOnly(C, B),
      // A is restored without its last addition, under a new actor. It gets the tombstone from B, and B gets all of A's
      // events.
      { do: 'restore', node: A },
      connect(A, B),
      wait(100),
      release(C, B),
    ],
  },
  {
    format: 1,
    name: 'a record that changes ahead of the walk is sent, although the dot that was missing is gone',
    reaches: 'round: changed ahead of the walk',
    seed: 1,
    setup: { ...SETUP, members: 4 },
    steps: [
      ...MESH,
      connect(A, D),
      connect(C, D),
      wait(60),
      write(A, set(1)),
      wait(60),
      // C overwrites the value while B is disconnected, then deletes it while its messages are held.
      disconnect(B, A),
      disconnect(B, C),
      write(C, set(2)),
      wait(60),
      hold(C, A),
      hold(C, D),
      hold(A, D),
      write(C, unset),
      // A's round to B delays other nodes' events. The delete reaches A before the round sends the record.
      connect(A, B),
      wait(4),
      { do: 'deliver', from: C, to: A, count: 9 },
      // B must not end up with D's clock and the value that C overwrote.
      wait(16),
      { do: 'check' },
    ],
  },
  {
    format: 1,
    name: 'a tombstone is added although the causal context covers it: others must find it',
    seed: 1,
    setup: { ...SETUP, members: 6, pace: { ...PACE, roundDelayMs: 50 } },
    steps: [
      connect(A, F),
      wait(200),
      write(F, set(1)),
      wait(100),
      // B gets the value from F, and C and D get it from B. F and A never learn that these three are members.
      ...unmet(B, F),
      wait(150),
      connect(B, C),
      connect(B, D),
      wait(300),
      ...unmet(C, A),
      hold(A, C),
      // E has seen none of this and writes concurrently. D then has both values.
      disconnect(B, D),
      write(E, set(2)),
      connect(E, D),
      wait(250),
      disconnect(E, D),
      // F deletes the first value. F and A prune the tombstone once both have it. B keeps it for C and D.
      hold(B, C),
      write(F, unset),
      wait(15),
      // C gets E's value from A, which shows that the first value is gone. The round is interrupted.
      connect(E, A),
      wait(250),
      deliver(A, C, 'alive'),
      disconnect(A, C),
      // Then B's tombstone reaches C, and C must pass it on to D.
      release(B, C),
      wait(250),
      connect(C, D),
      wait(300),
    ],
  },
  {
    format: 1,
    name: 'floors are told as they are when complete is sent',
    seed: 1,
    setup: { ...SETUP, members: 4, pace: { ...PACE, roundDelayMs: 100, sweepMs: 40 } },
    steps: [
      connect(A, B),
      wait(300),
      write(B, set(1)),
      wait(200),
      // C gets the value from A, which never learns that C is a member. D gets it from C.
      ...unmet(C, A),
      wait(300),
      connect(C, D),
      wait(500),
      disconnect(C, D),
      disconnect(A, C),
      // B deletes it. A starts a round to C, and prunes the tombstone before the round reaches it.
      hold(B, A),
      write(B, unset),
      wait(20),
      connect(A, C),
      wait(2),
      deliver(C, A, 'records'),
      wait(2),
      { do: 'deliver', from: B, to: A, count: 9 },
      deliver(C, A, 'records'),
      wait(300),
      // C's clock has the delete, but C has no tombstone. D still has the value.
      disconnect(A, C),
      connect(C, D),
      wait(400),
    ],
  },
  {
    format: 1,
    name: 'a read below a floor learns what was deleted, although nobody has the tombstone any more',
    reaches: 'read: answered with what is alive',
    seed: 1,
    setup: { ...SETUP, members: 2, leaves: [null], pace: { ...PACE, roundDelayMs: 100 } },
    steps: [
      connect(A, B),
      connect(A, C),
      wait(400),
      write(A, set(1)),
      wait(400),
      // While the leaf is disconnected, B deletes the value, and both members prune the tombstone.
      disconnect(A, C),
      { do: 'quorum-write', node: B, ops: [unset], w: 2 },
      wait(400),
      // The leaf reads before it learns of the delete, because A's round delays B's events.
      connect(A, C),
      { do: 'quorum-read', node: C, key: 'x', r: 1 },
      wait(20),
    ],
  },
  {
    format: 1,
    name: 'what a read finds dead leaves residue, until the clock says so too',
    reaches: 'read: alive applied',
    seed: 1,
    setup: { ...SETUP, members: 4, pace: { ...PACE, roundDelayMs: 100 } },
    steps: [
      ...MESH,
      connect(A, D),
      connect(B, D),
      connect(C, D),
      wait(600),
      write(A, set(1)),
      wait(600),
      { do: 'backup', node: C },
      { do: 'backup', node: D },
      write(B, unset),
      wait(600),
      // Both are restored with equal clocks. One of them reads before any round has completed.
      { do: 'restore', node: C },
      { do: 'restore', node: D },
      connect(A, C),
      { do: 'quorum-read', node: C, key: 'x', r: 2 },
      wait(20),
      { do: 'check' },
    ],
  },
  {
    format: 1,
    name: 'a compressed first sync is cut, and goes on while its records change',
    reaches: 'round: compressed',
    seed: 1,
    setup: SETUP,
    steps: [
      connect(A, B),
      wait(60),
      ...['a', 'b', 'c', 'x'].map((at, value) => write(A, { op: 'set', at, value, bytes: 40_000 })),
      wait(60),
      ...unmet(A, C),
      wait(30),
      { do: 'break', a: A, b: C, arrives: 'half' },
      write(A, unset),
      release(A, C),
      connect(A, C),
      wait(600),
      { do: 'check' },
    ],
  },
];
