/** `testApp` on a correct app whose user closes a space and opens it again while it stays loaded. */
import { expect, test, vi } from 'vitest';
import { testTrashBoard } from '../../support/trash-board.ts';

test('the checks follow the writes of the second handle, and log nothing', async () => {
  const logs = [vi.spyOn(console, 'error'), vi.spyOn(console, 'warn')];
  const { counts } = await testTrashBoard({ seed: 920_025, replay: [21, 28, 29, 30, 32, 33, 34] });
  expect(counts).toMatchObject({ 'spaces closed': 1, 'undos of certain steps': 1 });
  expect(logs.flatMap(({ mock }) => mock.calls)).toEqual([]);
  for (const log of logs) log.mockRestore();
});
