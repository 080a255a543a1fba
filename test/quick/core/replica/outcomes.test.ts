/** A leaf's batch has one outcome. Quorums, dependent batches and sync points read it, and no outage changes it. */
import { describe, expect, test } from 'vitest';
import { type Clock, clockOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { takeBack } from '../../../../crdts/records/restore.ts';
import { addToCounter } from '../../../../crdts/types/counter.ts';
import { removeRecord, setRegister } from '../../../../crdts/types/register.ts';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import type { Level } from '../../../../src/core/protocol/terms.ts';
import type { ReplicaOptions } from '../../../../src/core/replica/contract.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import {
  encodeState,
  REFUSAL_STATE,
  refusalsIn,
  RANGES_MAX,
} from '../../../../src/core/replica/outcomes/stored-refusals.ts';
import { WITHHELD, WITHHELD_END } from '../../../../src/core/replica/outcomes/withholding.ts';
import { type Sent, type WireNode, World } from '../../../support/replicas/wire.ts';

/** "second" is allowed only after "first", so it is refused if the leaf sends just the values that it still holds. */
const makeRole = roleInNodeWith([
  ({ newValue }) => newValue !== 'bad' && !(Number(newValue) > 100),
  ({ oldValue, newValue }) => oldValue !== 'locked' && (newValue !== 'second' || oldValue === 'first'),
  ({ key }, stored) => key !== 'child' || stored.register('parent').get() === 'open',
]);
const ONLY_B: Grant = { id: '0'.repeat(16), mode: 'write', prefixes: ['b/'], expiresMs: null };

const pathOf = (key: string) => typed(keyPrefix(key), 'register');
const set = (key: string, value: string): Edit => setRegister(pathOf(key), value, 0);
const add = (amount: number): Edit => addToCounter(typed(keyPrefix('n'), 'counter'), amount);
const valuesOf = (node: WireNode, key: string): unknown[] => node.data.register(key).conflicts();

/** Two connected members, and a leaf that has met them and is offline. */
class Story extends World {
  readonly a = this.node('a', { makeRole });
  readonly b = this.node('b', { makeRole });
  readonly between = this.connect(this.a, this.b);
  leaf: WireNode;

  constructor(options: Partial<ReplicaOptions> = {}) {
    super();
    this.leaf = this.node('leaf', { role: 'leaf', ...options });
    this.write(add(10), set('lock', 'locked'), set('k', 'old'));
    this.meet(this.a);
  }

  write(...edits: Edit[]): Dot[] {
    return this.leaf.replica.write(edits, this.now());
  }

  meet(member: WireNode, ms = 3_000): void {
    const link = this.connect(this.leaf, member);
    this.run(ms);
    this.cut(link);
  }

  /** Discarding withheld writes takes several connections. */
  meetOften(member: WireNode): void {
    for (let turn = 0; turn < 4; turn++) this.meet(member);
  }

  restart(options: Partial<ReplicaOptions> = {}): void {
    this.settle();
    this.leaf = this.node('leaf', { role: 'leaf', store: this.leaf.store, ...options });
  }

  /** Returns a function that tells how the request has ended. */
  ask(dots: Dot[] | Clock, copies: Level = 'one'): () => string | undefined {
    const id = this.leaf.replica.awaitCopies(dots, copies, this.monoMs + 60_000, this.now());
    return () => {
      const outcome = this.leaf.outcomes.find(({ request }) => request === id);
      return outcome && (outcome.isReached ? 'reached' : (outcome.failure?.type ?? 'late'));
    };
  }

  /** Holds back all that `from` sends to `to`, from the first message that `isFirst` selects. Returns what delivers it. */
  delay(from: WireNode, to: WireNode, isFirst: (sent: Sent) => boolean = () => true): () => void {
    const held: Sent[] = [];
    const { tap } = this;
    this.tap = (sent) => {
      if (sent.from !== from.name || sent.to !== to.name || !(held.length > 0 || isFirst(sent))) return tap(sent);
      held.push(sent);
      return null;
    };
    return () => {
      this.tap = tap;
      for (const { link, bytes } of held) to.replica.receive(link, bytes, this.now());
    };
  }

  get awaited(): string[] {
    return (this.leaf.replica.outcomes?.awaitedMembers ?? []).map((node) => this.nameOf(node));
  }
}

describe('a quorum', () => {
  const REFUSED = { value: set('k', 'bad'), addition: add(500), delete: removeRecord(pathOf('lock')) };

  test.each(Object.entries(REFUSED))('fails for a refused %s, and not for its neighbours', (_, edit) => {
    for (const copies of ['one', 'all'] as const) {
      const story = new Story();
      const ends = [set('x', '1'), edit, set('x', '2')].map((each) => story.ask(story.write(each), copies));
      story.meet(story.a);
      expect(ends.map((end) => end())).toEqual(['reached', 'refused', 'reached']);
    }
  });

  test('fails after a dismissal and a restart, at another member', () => {
    const story = new Story();
    const dots = story.write(set('k', 'bad'));
    story.meet(story.a);
    const ids = Array.from(refusalsIn(story.leaf.store), ({ id }) => id);
    story.leaf.replica.refusals?.change(ids, []);
    story.restart();
    const end = story.ask(dots);
    story.meet(story.b);
    expect(end()).toBe('refused');
  });

  test('fails if the link breaks between the acknowledgement and the notice', () => {
    const story = new Story();
    const end = story.ask(story.write(set('k', 'bad')));
    story.delay(story.a, story.leaf, ({ message }) => message?.type === 'records');
    story.meet(story.a);
    expect(end()).toBeUndefined();
    story.meet(story.b);
    expect(end()).toBe('refused');
  });

  test('is not confirmed by a member that has a refused addition, but not yet its notice', () => {
    const story = new Story();
    const dots = story.write(add(500), set('large', 'x'.repeat(200_000)));
    const end = story.ask(dots);
    const { actor, n } = dots[0] as Dot;
    const endOfPart = story.ask([{ actor, n }]);
    story.delay(story.a, story.leaf, ({ message }) => message?.type === 'refusal');
    const deliver = story.delay(story.a, story.b, () => story.b.replica.engine.clock.has(actor, n));
    story.meet(story.a, 500);
    story.connect(story.leaf, story.b);
    story.run(1_000);
    deliver();
    story.run(3_000);
    expect([end(), endOfPart()]).toEqual(['refused', 'refused']);
  });

  test('is not confirmed by a member that has restarted between a refused addition and its notice', () => {
    const story = new Story();
    const [dot] = story.write(add(500), set('large', 'x'.repeat(200_000))) as [Dot];
    const end = story.ask([dot]);
    const { tap } = story;
    story.delay(story.a, story.leaf, ({ message }) => message?.type === 'refusal');
    story.delay(story.a, story.b, () => story.b.replica.engine.clock.has(dot.actor, dot.n));
    story.meet(story.a, 500);
    const b = story.node('b', { store: story.b.store, makeRole });
    story.tap = tap;
    story.connect(story.leaf, b);
    story.run(3_000);
    expect(end()).toBeUndefined();
    expect(story.leaf.replica.outcomes?.pending()?.has(dot.actor, dot.n)).toBe(true);
    story.connect(story.a, b);
    story.run(5_000);
    expect([end(), [...b.store.range('h\0\0su', 'h\0\0sv')]]).toEqual(['refused', []]);
    expect(story.leaf.replica.outcomes?.pending()?.isEmpty).toBe(true);
  });

  test('does not confirm a refused write after its refusal is forgotten', () => {
    const story = new Story();
    const writes = [story.write(set('kept', 'good')), story.write(set('k', 'bad'))];
    story.meet(story.a);
    const [{ actor, n }] = story.write(set('later', 'good')) as [Dot];
    const ranges = Array.from({ length: RANGES_MAX }, (_, at) => ({ actor, from: n + 1 + 2 * at, to: n + 1 + 2 * at }));
    story.leaf.store.put(REFUSAL_STATE, encodeState({ version: 9_000, bytes: 0, time: 0, ranges }));
    const ends = writes.map((dots) => story.ask(dots));
    story.meet(story.a);
    expect(ends.map((end) => end())).toEqual(['reached', 'forgotten']);
  });

  test('fails for withheld writes, also overwritten ones, but not for one that had arrived', () => {
    const story = new Story();
    const writes = [story.write(set('a/0', 'sent'))];
    story.meet(story.a);
    for (const key of ['a/1', 'a/1', 'b/1', 'b/1']) writes.push(story.write(set(key, 'new')));
    const early = writes.map((dots) => story.ask(dots));
    story.leaf.replica.regrant(ONLY_B, story.now());
    story.meetOften(story.a);
    const expected = ['reached', 'withheld', 'withheld', 'reached', 'reached'];
    expect(early.map((end) => end())).toEqual(expected);
    story.restart();
    const late = writes.map((dots) => story.ask(dots));
    story.meet(story.b);
    expect(late.map((end) => end())).toEqual(expected);
  });

  test('does not confirm a withheld write while a member that is down delays discarding it', () => {
    const story = new Story();
    story.cut(story.between);
    const dots = clockOf(story.write(set('a/1', 'new')));
    story.leaf.replica.regrant(ONLY_B, story.now());
    // A new prefix rolls the leaf's clock back, so that it lacks the write too.
    story.leaf.replica.regrant({ ...ONLY_B, prefixes: ['b/', 'c/'] }, story.now());
    expect(story.leaf.replica.engine.clock.contains(dots)).toBe(false);
    const end = story.ask(dots);
    const outcome = story.leaf.replica.outcomes?.watch(dots);
    const link = story.connect(story.leaf, story.a);
    story.run(3_000);
    expect([end(), outcome?.()]).toEqual([undefined, 'pending']);
    story.cut(link);
    story.connect(story.a, story.b);
    story.meetOften(story.a);
    expect([end(), outcome?.()]).toEqual(['withheld', 'withheld']);
  });
});

describe('an outage changes no verdict, and the leaf knows which member it waits for', () => {
  const CAUSES: Record<string, (story: Story) => void> = {
    'a refusal needs an event of that member'(story) {
      story.b.data.register('other').set(1);
      story.meet(story.b);
      story.write(set('k', 'bad'));
    },
    'only that member has an overwritten write'(story) {
      story.write(set('y', 'first'));
      story.write(set('y', 'second'));
      story.meet(story.b);
    },
    'only that member knows a whole run of the leaf'(story) {
      story.restart();
      story.write(set('y', 'first'));
      story.write(set('y', 'second'));
      story.meet(story.b);
      story.restart();
    },
    'that member has overwritten a write, and the leaf has restarted'(story) {
      story.write(set('y', 'mine'));
      story.meet(story.b);
      story.b.data.register('y').set('theirs');
      story.meet(story.b);
      story.restart();
    },
    'that member may have accepted a split batch'(story) {
      story.write(set('a/1', 'new'), set('b/1', 'new'));
      story.leaf.replica.regrant(ONLY_B, story.now());
    },
  };

  test.each(Object.entries(CAUSES))('if %s', (_, cause) => {
    const story = new Story();
    story.cut(story.between);
    cause(story);
    story.write(set('b/row', 'first'));
    story.write(set('b/row', 'second'));
    const link = story.connect(story.leaf, story.a);
    story.run(90_000);
    expect([story.a.count('rules: refused'), story.awaited]).toEqual([0, ['b']]);
    story.connect(story.a, story.b);
    story.run(10_000);
    expect(story.awaited).toEqual([]);
    story.cut(link);
    story.meetOften(story.a);
    for (const node of story.nodes) expect([valuesOf(node, 'b/row'), valuesOf(node, 'b/1')]).toEqual([['second'], []]);
  });

  test('if that member is connected, but its messages are late', () => {
    const story = new Story();
    const deliver = story.delay(story.b, story.a);
    story.b.data.register('row').set('first');
    story.meet(story.b, 500);
    story.write(set('row', 'second'));
    story.connect(story.leaf, story.a);
    story.run(9_000);
    deliver();
    story.run(5_000);
    expect([story.a.count('rules: refused'), valuesOf(story.a, 'row')]).toEqual([0, ['second']]);
  });

  test('if that member has validated the batches, and passed on only a later one', () => {
    const story = new Story();
    for (const member of [story.b, story.a]) story.connect(story.leaf, member);
    story.run(1_000);
    const deliver = story.delay(story.b, story.a, () => valuesOf(story.a, 'parent').length > 0);
    const stalled = story.delay(story.a, story.b);
    story.write(set('busy', '1'));
    story.settle();
    story.write(set('parent', 'open'), set('large', 'x'.repeat(200_000)));
    story.write(set('child', 'new'));
    story.write(set('parent', 'closed'));
    story.settle();
    stalled();
    story.run(6_000);
    expect([valuesOf(story.a, 'parent'), story.a.count('rules: refused')]).toEqual([['closed'], 0]);
    deliver();
    story.run(5_000);
    for (const node of story.nodes) expect(valuesOf(node, 'child')).toEqual(['new']);
  });

  test.each([
    [1, 'kept'],
    [2, 'kept'],
    [3, 'kept'],
    [3, 'overwritten'],
  ])('if that member has passed on a batch only up to its default %i, which is %s', (count, fate) => {
    const story = new Story();
    story.write(set('parent', 'open'));
    story.meet(story.b);
    const deliver = story.delay(story.b, story.a, () => valuesOf(story.a, `default/${count}`).length > 0);
    const defaults = [1, 2, 3].map((at): Edit => ({ ...set(`default/${at}`, 'x'.repeat(70_000)), origin: 'default' }));
    story.write(set('parent', 'closed'), ...defaults, set('child', 'new'));
    story.meet(story.b, 500);
    expect([valuesOf(story.a, 'parent'), valuesOf(story.a, 'child'), valuesOf(story.b, 'child')]).toEqual([
      ['closed'],
      [],
      ['new'],
    ]);
    if (fate === 'overwritten') story.a.data.register(`default/${count}`).set('theirs');
    story.connect(story.leaf, story.a);
    story.run(6_000);
    // The rest of the batch waits as one.
    expect([story.a.count('rules: refused'), valuesOf(story.a, `default/${count + 1}`).length]).toEqual([0, 0]);
    deliver();
    story.run(5_000);
    for (const node of story.nodes) expect(valuesOf(node, 'child')).toEqual(['new']);
  });

  test('if the connection stalls within a batch that is sent as records', () => {
    const story = new Story();
    const leaf = story.node('old', { role: 'leaf', historyBytes: 0 });
    story.connect(leaf, story.a);
    story.run(3_000);
    const deliver = story.delay(leaf, story.a, ({ bytes }) => Buffer.from(bytes).includes('last'));
    const large = Array.from({ length: 8 }, (_, at) => set(`large/${at}`, String(at).repeat(20_000)));
    leaf.replica.write([set('early', 'new'), ...large, set('last', 'bad')], story.now());
    story.run(12_000);
    deliver();
    story.run(5_000);
    expect([story.a.count('rules: refused'), valuesOf(story.a, 'early')]).toEqual([1, []]);
  });

  test('if a record of such a batch arrives slowly', () => {
    const story = new Story();
    const leaf = story.node('old', { role: 'leaf', historyBytes: 0 });
    story.connect(leaf, story.a);
    story.run(3_000);
    const held: Sent[] = [];
    story.tap = (sent) => {
      const isHeld = sent.from === 'old' && (held.length > 0 || sent.message?.type === 'part');
      return isHeld && sent.message?.type !== 'beat' && held.push(sent) ? null : sent.bytes;
    };
    leaf.replica.write([set('early', 'new'), set('large', 'x'.repeat(600_000)), set('last', 'bad')], story.now());
    for (let turn = 0; turn < 6; turn++) {
      story.run(12_000);
      const { link, bytes } = held.shift() as Sent;
      story.a.replica.receive(link, bytes, story.now());
    }
    story.tap = ({ bytes }) => bytes;
    for (const { link, bytes } of held) story.a.replica.receive(link, bytes, story.now());
    story.run(5_000);
    expect([story.a.count('rules: refused'), valuesOf(story.a, 'early')]).toEqual([1, []]);
  });

  test('if all members have lost a write, and its leaf is still sending it again', () => {
    const story = new Story();
    const backup = new MemoryStore();
    for (const [key, value] of story.a.store.range('', '\u0100')) backup.put(key, value);
    story.cut(story.between);
    const other = story.node('other', { role: 'leaf' });
    const link = story.connect(other, story.a);
    for (let at = 0; at < 10; at++) other.data.register(`large/${at}`).set('x'.repeat(50_000));
    other.data.register('parent').set('open');
    story.run(3_000);
    story.cut(link);
    story.meet(story.a);
    story.write(set('child', 'new'));
    const a = story.node('a', { store: backup, makeRole });
    story.connect(a, story.b);
    story.run(3_000);
    const held: Sent[] = [];
    story.tap = (sent) => {
      const isHeld = sent.from === 'other' && (held.length > 0 || sent.message?.type === 'upload');
      return isHeld && held.push(sent) ? null : sent.bytes;
    };
    for (const leaf of [other, story.leaf]) story.connect(leaf, a);
    for (let turn = 0; turn < 30; turn++) {
      story.run(2_000);
      const count = held.findIndex(({ message }) => message?.type === 'upload') + 1 || held.length;
      for (const { link, bytes } of held.splice(0, count)) a.replica.receive(link, bytes, story.now());
    }
    expect([a.count('rules: refused'), valuesOf(a, 'child')]).toEqual([0, ['new']]);
  });

  test.each([false, true])('the wait ends when that member is removed (in a new run: %s)', (isNewRun) => {
    const story = new Story();
    if (isNewRun) story.restart();
    story.cut(story.between);
    story.write(set('y', '1'));
    story.write(set('y', '2'));
    story.meet(story.b);
    if (isNewRun) story.restart();
    story.write(set('z', '1'));
    story.connect(story.leaf, story.a);
    story.run(30_000);
    story.a.replica.admin.remove(story.b.replica.node, true, story.now());
    story.run(10_000);
    expect([valuesOf(story.a, 'y'), story.awaited]).toEqual([['2'], []]);
  });

  test('writes that were never sent do not wait after the history has overflowed', () => {
    const story = new Story({ historyBytes: 100 });
    story.cut(story.between);
    for (let count = 0; count < 20; count++) story.write(set('y', `v${count}`));
    story.restart();
    story.meet(story.a, 5_000);
    expect(valuesOf(story.a, 'y')).toEqual(['v19']);
  });
});

describe('a batch that depends on another', () => {
  const PAUSES: Record<string, (story: Story) => void> = {
    nothing() {},
    restart: (story) => story.restart(),
    verdict: (story) => story.meet(story.a),
    'lost notice'(story) {
      const deliver = story.delay(story.a, story.leaf, ({ message }) => message?.type === 'records');
      story.meet(story.a);
      deliver();
    },
  };
  const names = Object.keys(PAUSES);

  test.each(names.flatMap((first) => names.map((second) => [first, second] as const)))(
    'shares its refusal: do, %s, undo, %s, redo',
    (first, second) => {
      for (const amount of [5, 500]) {
        const story = new Story();
        const done = story.write(add(amount));
        PAUSES[first]?.(story);
        const undone = story.write({ ...add(-amount), dependsOn: done });
        PAUSES[second]?.(story);
        story.write({ ...add(1), dependsOn: undone });
        story.write(add(20));
        story.meet(story.b);
        for (const node of story.nodes) expect(node.data.counter('n').get()).toBe(amount === 5 ? 31 : 30);
        expect([...story.leaf.store.range('h\0\0sd', 'h\0\0se')]).toEqual([]);
      }
    },
  );

  test.each([5, 500].flatMap((amount) => ['nothing', 'lost notice'].map((pause) => [amount, pause] as const)))(
    'leaves a counter right if it is sent as records: add %i, %s, undo',
    (amount, pause) => {
      const path = typed(keyPrefix('n'), 'counter');
      for (const isNewChain of [false, true]) {
        const story = new Story({ historyBytes: 0 });
        if (isNewChain) story.restart({ historyBytes: 0 });
        for (const each of [amount, 20]) {
          const dependsOn = story.write(add(each));
          const added = story.leaf.replica.engine.storedEntry(path, dependsOn[0] as Dot) as Entry;
          PAUSES[pause]?.(story);
          story.write({ ...takeBack(path, each, added), dependsOn });
          story.meet(story.b, 15_000);
          for (const node of story.nodes) expect(node.data.counter('n').get()).toBe(10);
        }
      }
    },
  );

  test.each([true, false])('is refused if the other is withheld (with rules: %s)', (hasRules) => {
    const story = new Story();
    const member = story.node('a', { store: story.a.store, ...(hasRules && { makeRole }) });
    story.connect(member, story.b);
    const dependsOn = story.write(set('a/1', 'new'));
    for (const edit of [set('b/0', 'new'), { ...set('b/1', 'new'), dependsOn }, set('b/2', 'new')]) story.write(edit);
    story.leaf.replica.regrant(ONLY_B, story.now());
    story.meetOften(member);
    expect(['b/0', 'b/1', 'b/2'].map((key) => valuesOf(member, key))).toEqual([['new'], [], ['new']]);
  });
});

describe('after the history has overflowed', () => {
  function overflow(story: Story): void {
    const before = story.leaf.count('upload: history full');
    for (let at = 0; story.leaf.count('upload: history full') === before; at++) story.write(set('typed', `v${at}`));
  }

  const CASES = [0, 1, 2].flatMap((at) => [false, true].map((restarts) => ({ at, restarts })));

  test.each(CASES)('a batch shares the refusal of one that it depends on (%o)', ({ at, restarts }) => {
    for (const mark of ['good', 'bad']) {
      const story = new Story({ historyBytes: 2_000 });
      const pause = (step: number): void => {
        if (step === at) overflow(story);
        if (restarts) story.restart({ historyBytes: 2_000 });
      };
      pause(0);
      const dependsOn = story.write(set('mark', mark), add(5), set('k', 'one')).slice(-1);
      story.write(set('k', 'two'));
      pause(1);
      story.write({ ...set('passing', 'undo'), dependsOn }, set('k', 'one'), set('undone', 'yes'));
      story.write({ ...set('passing', 'redo'), dependsOn });
      story.write(set('passing', 'last'));
      pause(2);
      story.meet(story.a, 6_000);
      for (const node of [story.a, story.b, story.leaf]) {
        const isUndone = [valuesOf(node, 'k').includes('one'), valuesOf(node, 'undone').includes('yes')];
        expect([...isUndone, valuesOf(node, 'passing')]).toEqual([mark === 'good', mark === 'good', ['last']]);
        expect(node.replica.engine.clock.equals(story.a.replica.engine.clock)).toBe(true);
      }
    }
  });

  test('later batches are validated one by one', () => {
    const story = new Story({ historyBytes: 2_000 });
    overflow(story);
    const ends = ['first', 'second'].map((value) => story.ask(story.write(set('y', value))));
    story.meet(story.a, 6_000);
    expect([valuesOf(story.a, 'y'), ...ends.map((end) => end())]).toEqual([['second'], 'reached', 'reached']);
  });

  test('the dependencies of overwritten batches are dropped too', () => {
    const story = new Story({ historyBytes: 2_000 });
    let dependsOn: Dot[] = [];
    for (let at = 0; at < 500; at++) dependsOn = story.write({ ...set('k', `v${at}`), dependsOn });
    expect([...story.leaf.store.range('h\0\0sd', 'h\0\0se')].length).toBeLessThan(100);
  });

  function corrupt({ leaf: { store } }: Story): void {
    for (const [key, value] of [...store.range('h\0\0o', 'h\0\0p')]) store.put(key, value.toReversed());
  }

  test.each([overflow, corrupt])('no quorum confirms a write that no rule has seen (%o)', (lose) => {
    const story = new Story({ historyBytes: 2_000 });
    const writes = [set('k', 'good'), set('k', 'bad'), set('x', 'bad'), set('x', 'good')].map((edit) =>
      story.write(edit),
    );
    lose(story);
    for (const member of [story.a, story.b]) {
      const ends = writes.map((dots) => story.ask(dots));
      story.meet(member, 6_000);
      expect(ends.map((end) => end())).toEqual(['forgotten', 'refused', 'forgotten', 'reached']);
      story.restart();
    }
  });
});

test('a sync point is not reached while the leaf holds an outdated copy', () => {
  const story = new Story();
  story.connect(story.leaf, story.a);
  story.run(1_000);
  const deliver = story.delay(story.a, story.leaf);
  story.write(set('k', 'bad'));
  story.settle();
  story.write(set('k', 'good'));
  const mark = story.leaf.replica.markSync();
  mark.isReached();
  deliver();
  let seen: unknown[] | undefined;
  story.tap = ({ bytes }) => {
    if (mark.isReached()) seen ??= valuesOf(story.leaf, 'k');
    return bytes;
  };
  story.run(3_000);
  expect(seen).toEqual(['good']);
});

test('the delete of a conflict is withheld as one write', () => {
  const story = new Story();
  story.write(set('a/1', 'mine'));
  story.run(10);
  story.a.data.register('a/1').set('theirs');
  story.meet(story.a);
  expect(story.write(removeRecord(pathOf('a/1')))).toHaveLength(2);
  story.leaf.replica.regrant(ONLY_B, story.now());
  story.meetOften(story.a);
  expect([...story.leaf.store.range(WITHHELD, WITHHELD_END)]).toHaveLength(1);
});
