/** The limits of the notes about deletes. */
import { expect, test } from 'vitest';
import { setRegister } from '../../../../../crdts/types/register.ts';
import { type DeleteNote, DeleteNotes } from '../../../../../src/core/replica/rules/validation/delete-notes.ts';
import { Digests } from '../../../../../src/core/replica/rules/validation/digests.ts';
import type { Write } from '../../../../../src/core/replica/rules/compensation/compensation-notes.ts';
import { sha256 } from '../../../../../src/platform/system/hash.ts';
import { engineOf, RuledCluster } from '../../../../support/rules/simulate.ts';

function start(countMax?: number) {
  const stage = new RuledCluster(1, [null]);
  stage.write(stage.members[0]!, [setRegister('0a\0r', 1, 0)]);
  const engine = engineOf(stage.members[0]!);
  const state = { wallMs: 1_800_000_000_000, path: '' };
  const write: Write = (edit) => {
    const before = engine.read((state.path = edit.path));
    engine.apply(edit, 1_000 * state.wallMs++);
    notes.changed(before, engine.read(edit.path));
  };
  const digests = new Digests(sha256, () => state.wallMs);
  const notes = new DeleteNotes({ engine, write, wallMs: () => state.wallMs }, digests, countMax);
  const [a, b] = [digests.of('a'), digests.of('b')];
  const note: DeleteNote = { kind: 'values', batch: a, user: b, state: a, values: [a, b] };
  return { notes, note, state, write };
}

test('a note lasts 30 days', () => {
  const { notes, note, state } = start();
  notes.put('unit', note);
  state.wallMs += 30 * 86_400_000;
  expect(notes.of('unit')).toEqual([note]);
  state.wallMs += 86_400_000;
  expect(notes.of('unit')).toEqual([]);
});

test('beyond the limit, older notes go', () => {
  const { notes, note } = start(20);
  const units = Array.from({ length: 100 }, (_, at) => `unit ${at}`);
  for (const unit of units) notes.put(unit, note);
  const kept = units.filter((unit) => notes.of(unit).length > 0);
  expect([kept.length, kept.slice(-8)]).toEqual([20, units.slice(-8)]);
});

test.each(['text', Uint8Array.of(1, 0, 7)])('an invalid note proves nothing (%#)', (value) => {
  const { notes, note, state, write } = start();
  notes.put('unit', note);
  write(setRegister(state.path, value, 0));
  expect(notes.of('unit')).toEqual([]);
});

test("one user's deletes leave the others their share of the notes", () => {
  const { notes, note } = start(20);
  const units = Array.from({ length: 10 }, (_, at) => `early ${at}`);
  for (const unit of units) notes.put(unit, { ...note, user: note.batch });
  for (let at = 0; at < 200; at++) notes.put(`unit ${at}`, note);
  expect(units.filter((unit) => notes.of(unit).length > 0)).toEqual(units);
});
