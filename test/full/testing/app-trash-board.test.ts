/** `testApp` passes a correct app, in stories in which its own checks could go wrong. */
import { expect, test, vi } from 'vitest';
import { testTrashBoard } from '../../support/test-app/trash-board.ts';

test('the checks follow a space that is closed and opened again, and log nothing', async () => {
  const logs = [vi.spyOn(console, 'error'), vi.spyOn(console, 'warn')];
  const { counts } = await testTrashBoard({ seed: 920_025, replay: [21, 28, 29, 30, 32, 33, 34] });
  expect(counts).toMatchObject({ 'spaces closed': 1, 'undos of certain steps': 1 });
  expect(logs.flatMap(({ mock }) => mock.calls)).toEqual([]);
  for (const log of logs) log.mockRestore();
});

test('a purge counts as one although the refusal of its mark is just arriving', async () => {
  const { counts } = await testTrashBoard({ seed: 941_184, replay: [4, 24, 25, 26] });
  expect(counts).toMatchObject({ 'batches refused': 2 });
});

test('a follower tab lists the withheld writes that its status counts', async () => {
  const { excused } = await testTrashBoard({ seed: 942_393, replay: [17, 22, 23, 34, 35, 36, 38] });
  expect(excused).toEqual({});
});

test('a delete may fall with a refused move from before its space was loaded again', async () => {
  const { counts } = await testTrashBoard({ seed: 942_713, replay: [21, 29, 33, 34, 35, 36, 42, 46, 47] });
  expect(counts).toMatchObject({ 'spaces closed': 1, 'batches refused': 3 });
});
