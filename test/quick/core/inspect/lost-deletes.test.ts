/** `explain` lists a delete that an edit has survived, also after its tombstone is gone. */
import { expect, test } from 'vitest';
import { explain } from '../../../../src/core/inspect/explain.ts';
import { Shifts } from '../../../support/replicas/shifts.ts';

const eventsOf = (shifts: Shifts, name: string): string[] =>
  explain(shifts.at(name).replica.subject(shifts.world.now()), 'title').items.flatMap(({ dots }) =>
    dots.map((dot) => `${dot.kind} by ${dot.name}`),
  );

/** a deletes the key while b is off, and b edits it while a is off. */
function afterConflict(): Shifts {
  const shifts = new Shifts('ab');
  shifts.at('a').data.register('title').set('Monday');
  shifts.stop('b');
  shifts.at('a').data.register('title').delete();
  shifts.next('b');
  shifts.at('b').data.register('title').set('Tuesday');
  shifts.start('a');
  shifts.world.run(60_000);
  return shifts;
}

test('both members name the delete after its tombstone is dropped, and after a restart', () => {
  const shifts = afterConflict();
  shifts.next('ab');
  for (const name of 'ab') {
    expect(shifts.at(name).replica.subject(shifts.world.now()).engine.tombstones(10)).toEqual([]);
    expect(eventsOf(shifts, name)).toEqual(['value by b', 'ghost by a']);
  }
});

test('the next write ends that, and leaves nothing stored', () => {
  const shifts = afterConflict();
  shifts.next('ab');
  shifts.at('a').data.register('title').set('Friday');
  shifts.world.run(10_000);
  for (const name of 'ab') {
    expect(eventsOf(shifts, name)).toEqual(['value by a']);
    expect([...shifts.at(name).store.range('h\0\0X', 'h\0\0Y')]).toEqual([]);
  }
});

test('a writer that deletes a key and sets it again has met no conflict', () => {
  const shifts = new Shifts('ab');
  const title = shifts.at('a').data.register('title');
  for (const step of [() => title.set('Monday'), () => title.delete(), () => title.set('Tuesday')]) {
    step();
    shifts.world.settle();
  }
  shifts.world.run(60_000);
  expect(eventsOf(shifts, 'b')).toEqual(['value by a']);
});
