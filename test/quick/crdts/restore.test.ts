/**
 * The two designs of decision 31, and the real edits, on every short story of two devices.
 *
 * The devices start with one row, act without a connection, and then merge.
 */
import { describe, expect, test } from 'vitest';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { eventsOf, UNDO_TOMBSTONES_MAX } from '../../../crdts/records/origin.ts';
import { type Entry, join, ofKind } from '../../../crdts/records/record.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { restoreCounter, restoreValue, takeBack } from '../../../crdts/records/restore.ts';
import {
  defaultTime,
  HybridTime,
  isEntered,
  justBefore,
  rankOf,
  restoredTime,
  wallMsOf,
} from '../../../crdts/causality/timestamp.ts';
import { addToCounter, counterValue, resetCounter } from '../../../crdts/types/counter.ts';
import { isUndoTombstone } from '../../../crdts/types/counter-undo.ts';
import { registerConflicts, registerValue, removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { namesFutureAdditions } from '../../../src/core/replica/rules/validation/counter-tombstones.ts';

const NOW = 1_800_000_000_000_000;

class Device {
  readonly records: Record<string, readonly Entry[]> = { title: [], votes: [] };
  readonly clock = new Clock();
  readonly actor: Actor;
  time: number;

  constructor(name: string, time = NOW) {
    this.actor = name.padEnd(8) as Actor;
    this.time = time;
  }

  get title(): readonly Entry[] {
    return this.records['title']!;
  }

  get votes(): readonly Entry[] {
    return this.records['votes']!;
  }

  write(...edits: Edit[]): this {
    for (const edit of edits)
      for (const [{ path, decide }, time] of eventsOf(edit, (this.time += 1000), () => this.records[edit.path]!)) {
        const dot = { actor: this.actor, n: this.clock.max(this.actor) + 1 };
        const decision = decide(this.records[path]!, dot);
        if (decision === null) continue;
        const { keep, ...entry } = decision;
        this.records[path] = [...keep, { ...dot, ...entry, time }];
        this.clock.add(dot.actor, dot.n);
      }
    return this;
  }

  pull({ records, clock }: Device): this {
    for (const path in records)
      this.records[path] = join(this.records[path]!, records[path]!, this.clock, this.clock, clock);
    this.clock.addAll(clock);
    return this;
  }
}

const sequences = <Each>(all: readonly Each[], length: number): Each[][] =>
  length === 0 ? [[]] : [[], ...sequences(all, length - 1).flatMap((rest) => all.map((each) => [each, ...rest]))];

describe('a field', () => {
  const ACTS = ['edit', 'edit and undo', 'delete and undo', 'insert again'] as const;
  type Act = (typeof ACTS)[number];
  type Story = readonly (readonly Act[])[];
  /** The second device's clock is a year slow. */
  const CLOCKS = [NOW + 1e6, NOW - 3e13];
  const stories = sequences(ACTS, 3).flatMap((a) =>
    sequences(ACTS, 2).flatMap((b): Story[] => [
      [a, b],
      [b, a],
    ]),
  );

  interface Version {
    readonly value: string;
    readonly time: number;
    readonly rank: number;
  }
  type Design = Record<Act, (held: Version, entered: Version) => Version>;
  const hiding: Design = {
    edit: (_, entered) => entered,
    'edit and undo': ({ value }, entered) => ({ ...entered, value }),
    'delete and undo': (held) => held,
    'insert again': (_, entered) => ({ ...entered, value: '' }),
  };
  const restored = (held: Version): Version => ({ ...held, rank: Math.min(held.rank, 1) });
  const precedence: Design = {
    edit: (_, entered) => entered,
    'edit and undo': restored,
    'delete and undo': restored,
    'insert again': (_, { time }) => ({ value: '', time, rank: 0 }),
  };

  function modelled(design: Design, story: Story): string {
    const first: Version = { value: 'first', time: NOW, rank: 2 };
    const held = story.map((acts, who) =>
      acts.reduce((last, act, at) => design[act](last, { value: `${who}.${at}`, time: CLOCKS[who]!, rank: 2 }), first),
    );
    return (held.filter((each) => each !== first).sort((a, b) => b.rank - a.rank || b.time - a.time)[0] ?? first).value;
  }

  function real(story: Story): readonly Entry[] {
    const first = new Device('first').write(setRegister('title', 'first', 0));
    const [a, b] = story.map((acts, who) => {
      const device = new Device(`${who}`, CLOCKS[who]).pull(first);
      for (const [at, act] of acts.entries()) {
        const [held] = ofKind(device.title, 'live');
        device.write(act.startsWith('edit') ? setRegister('title', `${who}.${at}`, 0) : removeRecord('title'));
        if (act.endsWith('undo')) device.write(restoreValue('title', held!));
        if (act === 'insert again') device.write({ ...setRegister('title', '', 0), origin: 'default' });
      }
      return device;
    });
    return a!.pull(b!).title;
  }

  /** The stories in which the only device that has entered a value does not read it. */
  const failuresOf = (design: Design): Story[] =>
    stories.filter((story) =>
      story.some(
        (acts, who) =>
          acts.at(-1) === 'edit' &&
          !story[1 - who]!.includes('edit') &&
          modelled(design, story) !== `${who}.${acts.length - 1}`,
      ),
    );

  test('precedence keeps what was entered, and hiding does so only for undone deletes', () => {
    expect(failuresOf(precedence)).toEqual([]);
    expect(failuresOf(hiding)).toContainEqual([['edit and undo'], ['edit']]);
    expect(failuresOf(hiding)).toContainEqual([['insert again'], ['edit']]);
    expect(failuresOf(hiding)).not.toContainEqual([['delete and undo'], ['edit']]);
  });

  test('the real edits match the model, also for a release that compares only timestamps', () => {
    for (const story of stories) {
      const entries = real(story);
      const latest = ofKind(entries, 'live')
        .sort((a, b) => b.time - a.time)
        .slice(0, 1);
      for (const read of [entries, latest])
        expect(registerValue(read, 0), story.join('|')).toBe(modelled(precedence, story));
    }
  });

  test('losing defaults and repeated restores are not conflicts', () => {
    expect(registerConflicts(real([['insert again'], ['edit']]), 0)).toEqual(['1.0']);
    expect(registerConflicts(real([['delete and undo'], ['edit and undo']]), 0)).toEqual(['first']);
    expect(registerConflicts(real([['edit', 'edit and undo'], ['edit']]), 0)).toEqual(['1.0', '0.0']);
  });

  /** A clock that was never set, on each day of its first year. */
  const UNSET_MS = Array.from({ length: 365 }, (_, day) => day * 86_400_001);

  test('no clock issues a lower rank, or stops', () => {
    for (const ms of [...UNSET_MS, 2e12]) {
      const clock = new HybridTime();
      const times = Array.from({ length: 1_100 }, () => clock.next(ms));
      expect(times.every((time, i) => isEntered({ time }) && time > (times[i - 1] ?? 0))).toBe(true);
      expect(wallMsOf(times[0]!)).toBe(ms);
    }
  });

  test('what an earlier release has written with an unset clock keeps its order and its conflicts', () => {
    const entries = UNSET_MS.flatMap(
      (ms, day) => new Device(`${day}`, ms * 1000 + day).write(setRegister('title', ms, 0)).title,
    );
    expect(registerConflicts(entries, 0)).toEqual(UNSET_MS.toReversed());
  });

  test('the lower ranks keep their time, and every rank has an earlier timestamp', () => {
    for (const ms of [...UNSET_MS.slice(1), ...Array.from({ length: 1_000 }, (_, i) => NOW / 1000 + i)]) {
      const times = [defaultTime(ms * 1000), restoredTime(ms * 1000), ms * 1000];
      expect(times.map(wallMsOf)).toEqual([ms, ms, ms]);
      expect(times.map((time) => justBefore(time) < time && rankOf(justBefore(time)))).toEqual([1, 2, 3]);
    }
    expect([defaultTime(NOW), restoredTime(NOW)]).toEqual([9_196_093_022_603, 16_396_093_022_604]);
  });
});

describe('a counter', () => {
  /** An event carries additions and cancellations by name, and a reset removes the events that it has seen. */
  interface Event {
    readonly adds: readonly number[];
    readonly cancels: readonly number[];
    readonly removes: readonly Event[];
  }
  function contentsOf(seen: ReadonlySet<Event>): Event {
    const live = [...seen].filter((event) => ![...seen].some(({ removes }) => removes.includes(event)));
    return { adds: live.flatMap(({ adds }) => adds), cancels: live.flatMap(({ cancels }) => cancels), removes: [] };
  }
  const countedIn = ({ adds, cancels }: Event): number[] =>
    [...new Set(adds)].filter((each) => !cancels.includes(each));
  const NOTHING: Event = { adds: [], cancels: [], removes: [] };

  test('counts each addition at most once, in all stories of up to six steps', () => {
    const steps = [0, 1].flatMap((who) => ['add', 'reset', 'undo', 'pull'].map((act) => [who, act] as const));
    const first = new Device('first').write(addToCounter('votes', 1));
    const play = (story: typeof steps): void => {
      const start = { ...NOTHING, adds: [1] };
      const users = ['a', 'b'].map((name) => ({
        device: new Device(name).pull(first),
        seen: new Set<Event>([start]),
        undos: [] as (() => void)[],
      }));
      for (const [at, [who, act]] of [...story, [0, 'pull'] as const, [1, 'pull'] as const].entries()) {
        const [{ device, seen, undos }, other] = [users[who]!, users[1 - who]!];
        if (act === 'pull') {
          if (at < story.length && device.clock.contains(other.device.clock)) return;
          device.pull(other.device);
          for (const event of other.seen) seen.add(event);
        } else if (act === 'add') {
          const amount = (at % 3 === 2 ? -2 : 2) * 2 ** at;
          const added = device.write(addToCounter('votes', amount)).votes.at(-1)!;
          seen.add({ ...NOTHING, adds: [amount] });
          undos.push(() => {
            if (!countedIn(contentsOf(seen)).includes(amount)) return;
            device.write(takeBack('votes', amount, added));
            seen.add({ ...NOTHING, cancels: [amount] });
          });
        } else if (act === 'reset') {
          const [removed, contents] = [device.votes, contentsOf(seen)];
          if (contents.adds.length === 0) return;
          device.write(resetCounter('votes'));
          seen.add({ ...NOTHING, removes: [...seen] });
          undos.push(() => (device.write(...restoreCounter('votes', removed)), seen.add(contents)));
        } else if (undos.length === 0) return;
        else undos.pop()!();
        if (at < story.length - 1) continue;
        const expected = BigInt(countedIn(contentsOf(seen)).reduce((a, b) => a + b, 0));
        if (counterValue(device.votes) !== expected) expect(counterValue(device.votes), story.join(' ')).toBe(expected);
      }
      // The two devices are alike, so the first one begins.
      if (story.length < 6) for (const step of story.length === 0 ? steps.slice(0, 4) : steps) play([...story, step]);
    };
    play([]);
  }, 60_000);

  test('three restores of 200 chains count once', () => {
    const all = new Device('all');
    for (let i = 0; i < 200; i++) all.pull(new Device(`${i}`).write(addToCounter('votes', 1)));
    const undone = ['a', 'b', 'c'].map((name) =>
      new Device(name).pull(all).write(resetCounter('votes'), ...restoreCounter('votes', all.votes)),
    );
    expect(counterValue(undone.reduce((a, b) => a.pull(b)).votes)).toBe(200n);
  });

  test('keeps a limited number of undo tombstones', () => {
    const device = new Device('a');
    for (let i = 0; i < 2 * UNDO_TOMBSTONES_MAX; i++)
      device.write(takeBack('votes', 1, device.write(addToCounter('votes', 1)).votes.at(-1)!));
    expect([device.votes.filter(isUndoTombstone).length, counterValue(device.votes)]).toEqual([
      UNDO_TOMBSTONES_MAX,
      0n,
    ]);
  });

  test.each([
    [1, 5, false, false],
    [1, 6, false, true],
    [1, 6, true, true],
    [2, 1, false, true],
    [2, 1, true, false],
  ])(
    'an undo tombstone to chain %i up to %i (leaf ahead: %s) names future additions: %s',
    (begin, to, isAhead, expected) => {
      const { actor, clock, votes: before } = new Device('a').write(addToCounter('votes', 5));
      const added = new Device('b').write({
        ...addToCounter('votes', to),
        origin: { counted: [[actor, begin, 0, 0, to]], cancelled: [] },
      }).votes;
      const change = { path: 'votes', before, after: [...before, ...added], added };
      expect(namesFutureAdditions(change, clock, () => isAhead)).toBe(expected);
    },
  );
});
