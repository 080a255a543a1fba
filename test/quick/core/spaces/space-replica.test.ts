/** A replica as one copy of a space: its identity, quorums, tombstones and timers. */
import { describe, expect, test } from 'vitest';
import { keyPrefix, keyRange, typed } from '../../../../crdts/encoding/path.ts';
import { addToCounter, counterValue, resetCounter } from '../../../../crdts/types/counter.ts';
import { registerValue, removeRecord, setRegister } from '../../../../crdts/types/register.ts';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import type { HolderState } from '../../../../src/core/protocol/spaces.ts';
import type { Level, Outcome } from '../../../../src/core/protocol/terms.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import type { ProposedWrite } from '../../../../src/core/replica/rules/validation/rule.ts';
import { idOf, TestCopies, type TestCopy } from '../../../support/replicas/space-copies.ts';

const X = typed(keyPrefix('x'), 'register');
const N = typed(keyPrefix('n'), 'counter');
const NEVER = Number.POSITIVE_INFINITY;
const AT_REST = { a: 'ready', b: 'ready', c: 'ready' } as const;
const GRANT: Grant = { id: '1'.repeat(16), mode: 'write', prefixes: [''], expiresMs: null };

/** Five unconnected members. Those that are not listed are guests. */
function setUp(states: Record<string, HolderState> = AT_REST) {
  const all = new TestCopies();
  const [a, b, c, d, e] = [all.add('a'), all.add('b'), all.add('c'), all.add('d'), all.add('e')];
  all.list(states);
  /** These return a function that gives the outcome so far. */
  const write = (copy: TestCopy, level: Level, isSloppy = false): (() => Outcome | undefined) => {
    const request = copy.replica.awaitCopies(copy.write(setRegister(X, 1, 0)), level, NEVER, all.now, isSloppy);
    return () => (all.run(), copy.outcomes.get(request));
  };
  const read = (copy: TestCopy, level: Level): (() => Outcome | undefined) => {
    const request = copy.replica.read(keyRange(''), level, NEVER, all.now);
    return () => (all.run(), copy.outcomes.get(request));
  };
  return { all, a, b, c, d, e, write, read };
}

const valueAt = ({ replica }: TestCopy): unknown => registerValue(replica.engine.read(X).entries, 0);
const sumAt = ({ replica }: TestCopy): number => Number(counterValue(replica.engine.read(N).entries));

describe('identity', () => {
  test('loading and syncing write no event, even with a clock that needs a base', () => {
    const all = new TestCopies();
    const [a, b, c] = [all.add('a', { baseIntervals: 1_000 }), all.add('b'), all.add('c')];
    all.list(AT_REST);
    for (let i = 0; i < 70; i++) {
      a.load(null);
      a.write(setRegister(X, i, 0));
      all.run(0);
    }
    b.replica.admin.standAlone(all.now);
    b.replica.admin.announce(['http://127.0.0.1:1'], all.now);
    all.connect(b, a);
    all.connect(c, b);
    all.run(5_000);
    b.replica.nameClock(all.now);
    expect([b, c].map(valueAt)).toEqual([69, 69]);
    expect([b, c].map(({ replica }) => replica.measures().eventsWritten)).toEqual([0, 0]);
  });

  test('200 reloads leave one actor', () => {
    const { all, a, b } = setUp();
    for (let i = 0; i < 200; i++) {
      a.write(addToCounter(N, 1));
      all.run(0);
      a.load(a.summary.actor);
      if (i % 50 === 0) all.connect(a, b);
      all.run(0);
    }
    expect([a.replica.engine.clock.actorCount, a.replica.engine.clock.dotCount, sumAt(a)]).toEqual([1, 201, 200]);
  });

  test('[reload-durable] a new replica sends nothing before its first commit', () => {
    const { all, a, b } = setUp();
    for (const copy of [a, b]) {
      copy.isDiskStalled = true;
      copy.load(null);
    }
    all.connect(a, b);
    all.run();
    expect(all.messages).toEqual([]);
  });

  test('a new id of the member ends the actor', () => {
    const { all, a } = setUp();
    const [before] = a.write(setRegister(X, 1, 0));
    a.id = idOf('f');
    all.list(AT_REST);
    const [after] = a.write(setRegister(X, 2, 0));
    expect([before, after].map((dot) => a.replica.identity.nodeOf(dot!.actor))).toEqual([idOf('a'), idOf('f')]);
  });
});

describe('quorums', () => {
  test('a write needs 3 of 4 holders during a move, and levels are checked against N', () => {
    const { all, a, b, d, e, write } = setUp({ ...AT_REST, d: 'pending' });
    const outcome = write(a, 'quorum');
    expect([a.demands, a.replica.holders.copies()]).toEqual([[false], 3]);
    all.mesh(a, b, e);
    expect(outcome()).toBeUndefined();
    all.connect(a, d);
    expect(outcome()).toMatchObject({ isReached: true, required: 3, missing: [idOf('c')] });
    expect(write(a, 4)()).toMatchObject({ isReached: false });
  });

  test('a guest commits one copy locally, but reads it from a serving holder', () => {
    const { all, a, d, e, write, read } = setUp({ ...AT_REST, d: 'pending' });
    expect(write(e, 'one')()).toMatchObject({ isReached: true, acknowledged: [idOf('e')] });
    const outcomes = [read(e, 'one'), read(d, 'one')];
    all.connect(e, d);
    expect(outcomes.map((outcome) => outcome())).toEqual([undefined, undefined]);
    all.mesh(a, d);
    all.connect(e, a);
    expect(outcomes.map((outcome) => outcome()?.isReached)).toEqual([true, true]);
  });

  test('with one copy, only the sole holder skips the wait for a quorum', () => {
    const { all, a, b } = setUp();
    const own = (): number[] => [a, b].map(({ replica }) => replica.holders.ownCopies('quorum'));
    all.list({ a: 'ready' }, 1);
    expect(own()).toEqual([1, 0]);
    all.list({ a: 'ready', b: 'pending' }, 1);
    expect(own()).toEqual([0, 0]);
  });

  test('an unverified holder answers only after it has caught up with another serving holder', () => {
    const { all, a, b, e, read } = setUp();
    a.isVerified = false;
    all.connect(e, a);
    const outcome = read(e, 'one');
    expect([outcome(), a.space.isWaiting, a.demands.length > 0]).toEqual([undefined, true, true]);
    all.connect(a, b);
    expect([outcome()?.isReached, a.space.isWaiting, a.replica.isOneOfAll]).toEqual([true, false, true]);
  });

  test('[same-list] answers and clocks do not outlive their holder list', () => {
    const { all, a, b, c, write } = setUp();
    all.connect(a, b);
    const outcome = write(a, 'all');
    expect([outcome(), a.space.isContainedBy(b.id)]).toEqual([undefined, true]);
    all.list(AT_REST);
    expect([a.ends.size, a.space.isContainedBy(b.id)]).toEqual([0, false]);
    all.connect(a, c);
    expect(outcome()).toBeUndefined();
    all.connect(a, b);
    expect(outcome()?.isReached).toBe(true);
  });

  test('guests count only for a sloppy write, and its outcome says so', () => {
    const { all, a, b, d, write } = setUp();
    const [strict, sloppy] = [write(a, 'quorum'), write(a, 'quorum', true)];
    all.connect(a, d);
    expect([strict(), sloppy()?.isSloppy, a.demands.includes(true)]).toEqual([undefined, true, true]);
    all.disconnect(d);
    all.connect(a, b);
    expect(write(a, 'quorum', true)()).toEqual(expect.not.objectContaining({ isSloppy: true }));
    expect(strict()?.isReached).toBe(true);
  });

  test('a muted holder takes and acknowledges records, but sends none', () => {
    const { all, a, e } = setUp();
    a.write(addToCounter(N, 1));
    e.write(setRegister(X, 1, 0));
    all.connect(e, a, { isMuted: true });
    all.run(5_000);
    expect([valueAt(a), sumAt(e), e.space.isContainedBy(a.id)]).toEqual([1, 0, true]);
    expect(a.replica.nextTickMs()).toBe(NEVER);
  });
});

describe('idle copies', () => {
  test('need no timer, and each side of a channel sends one check', () => {
    const { all, a, b, c } = setUp();
    a.write(setRegister(X, 1, 0));
    all.connect(a, b);
    all.run(100_000);
    expect([a, b, c].map(({ replica }) => replica.nextTickMs())).toEqual([NEVER, NEVER, NEVER]);
    expect(all.messages.filter((type) => ['check', 'beat', 'linked', 'bye'].includes(type))).toEqual([
      'check',
      'check',
    ]);
    expect([a.summary.state, c.summary.state]).toEqual([b.summary.state, null]);
  });

  test('remove expired records, and report when that is due', () => {
    const { all, a, b, c } = setUp();
    const expiresMs = all.now.wallMs + 10_000;
    a.write(setRegister(X, 1, expiresMs));
    all.mesh(a, b, c);
    all.run(5_000);
    expect(b.summary.dueMs).toBe(expiresMs);
    all.run(80_000);
    expect([a, b, c].map(({ summary }) => summary.dueMs)).toEqual([null, null, null]);
    expect([valueAt(b), a.replica.nextTickMs()]).toEqual([undefined, NEVER]);
  });

  test('are scrubbed on request, and ask for a peer when a record is corrupt', () => {
    const { all, a, b } = setUp();
    a.write(setRegister(X, 1, 0));
    all.connect(a, b);
    all.run();
    a.load(null);
    const [key] = [...a.store.range('', '\u0100')].find(([each]) => each.endsWith(X)) as [string, Uint8Array];
    a.store.put(key, Uint8Array.of(0xff));
    while (!a.space.scrub(all.now));
    expect(a.demands).toEqual([false]);
    for (let i = 0; i < 2; i++) {
      all.connect(a, b);
      all.run();
    }
    expect([valueAt(a), a.summary.state]).toEqual([1, b.summary.state]);
  });
});

describe('tombstones', () => {
  test('[stable-listed] wait for a pending holder, and for a list', () => {
    const { all, a, b, c, d } = setUp({ ...AT_REST, d: 'pending' });
    a.write(setRegister(X, 1, 0), removeRecord(X));
    all.list({});
    all.run(5_000);
    all.list({ ...AT_REST, d: 'pending' });
    all.mesh(a, b, c);
    all.run(5_000);
    expect([a.tombstoneCount, a.summary.dueMs]).toEqual([1, 0]);
    all.connect(a, d);
    all.run(5_000);
    expect([a.tombstoneCount, a.summary.dueMs]).toEqual([0, null]);
  });

  test('[floors-travel] converge, although only one holder has dropped a tombstone', () => {
    const { all, a, b, c } = setUp();
    a.write(setRegister(X, 1, 0), removeRecord(X));
    all.connect(a, b);
    all.connect(a, c);
    all.run(5_000);
    expect([a.tombstoneCount, b.tombstoneCount]).toEqual([0, 1]);
    expect([b.summary.state, c.summary.state]).toEqual([a.summary.state, a.summary.state]);
  });

  test('[tombstone-round] stay during a round to a guest that lacks them', () => {
    const { all, a, e } = setUp({ a: 'ready' });
    all.connect(a, e);
    all.run();
    e.isDiskStalled = true;
    a.write(setRegister(X, 1, 0), removeRecord(X));
    all.run(5_000);
    expect(a.tombstoneCount).toBe(1);
    e.isDiskStalled = false;
    all.run(5_000);
    expect(a.tombstoneCount).toBe(0);
  });

  test('[guest-heard] of a reset wait for a guest that the reset has seen', () => {
    const { all, a, b, c, e } = setUp();
    all.mesh(a, b, c, e);
    e.write(addToCounter(N, 5));
    all.run();
    all.disconnect(e);
    e.write(addToCounter(N, 1));
    a.write(resetCounter(N));
    all.run(10_000);
    expect(a.tombstoneCount).toBe(1);
    all.connect(e, a);
    all.run(10_000);
    expect([a, b, c, e].map(sumAt)).toEqual([1, 1, 1, 1]);
    a.write(resetCounter(N));
    all.run(60_000);
    expect([a, b, c].map(({ tombstoneCount }) => tombstoneCount)).toEqual([0, 0, 0]);
  });

  test('[guest-heard] of a reset do not trust the report of a recreated copy', () => {
    const { all, a, b, c, d, e } = setUp({ ...AT_REST, d: 'pending' });
    all.mesh(a, b, c, d, e);
    e.write(addToCounter(N, 5));
    all.run();
    all.disconnect(e);
    e.write(addToCounter(N, 1));
    a.write(resetCounter(N));
    all.run(10_000);
    // The pending holder has heard the others. They then get the guest's last event, and the guest erases its copy.
    all.disconnect(d);
    for (const holder of [a, b, c]) all.connect(e, holder, { isMuted: true });
    all.run();
    e.erase();
    all.connect(e, d);
    all.run(10_000);
    all.connect(d, a);
    all.run();
    expect([a, d, e].map(sumAt)).toEqual([1, 1, 1]);
  });
});

describe('a leaf', () => {
  test('counts the holders of the list, which have no node records', () => {
    const { all, a, b, write } = setUp();
    const leaf = all.add('1', { role: 'leaf' });
    all.connect(leaf, a);
    const [one, quorum] = [write(leaf, 'one'), write(leaf, 'quorum')];
    expect([one()?.acknowledged, quorum()]).toEqual([[a.id], undefined]);
    all.connect(leaf, b);
    expect(quorum()).toMatchObject({ isReached: true, missing: [idOf('c')] });
    expect(leaf.replica.members().map(({ name }) => name[0])).toEqual(['a', 'b', 'c']);
    expect(leaf.replica.cluster).toBe(a.replica.cluster);
  });

  test('drops a tombstone once its member has heard all holders', () => {
    const { all, a, b, c } = setUp();
    const leaf = all.add('1', { role: 'leaf' });
    all.connect(leaf, a);
    leaf.write(setRegister(X, 1, 0), removeRecord(X));
    all.run(5_000);
    expect([leaf.tombstoneCount, a.demands.length > 0]).toEqual([1, true]);
    all.mesh(a, b, c);
    all.run(5_000);
    expect(leaf.tombstoneCount).toBe(0);
  });

  test('is validated by rules that see the name of the space, and closed when its token is revoked', () => {
    const all = new TestCopies();
    const rule = ({ space, newValue }: ProposedWrite): boolean => space === 'team' && newValue === 1;
    const [a, leaf] = [all.add('a', { makeRole: roleInNodeWith([rule]) }), all.add('1', { role: 'leaf' })];
    all.list({ a: 'ready' });
    all.connect(leaf, a, { grant: GRANT });
    for (const value of [1, 2]) {
      leaf.write(setRegister(X, value, 0));
      all.run();
    }
    expect([a, leaf].map(valueAt)).toEqual([1, 1]);
    all.revoked.add(GRANT.id);
    a.space.revocationsChanged(all.now);
    all.run(0);
    expect(leaf.ends.size).toBe(0);
  });
});
