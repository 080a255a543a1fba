/** A check that tolerates a known fault counts it by its id, and only if the run has met it. */
import { expect, test } from 'vitest';
import { formatReport, type Report, simulate } from '../../../src/testing/core/simulate.ts';
import { excuse, excuseAll, takeExcuses } from '../../support/test-app/excuses.ts';
import { KEPT } from '../../support/replicas/schedules.ts';

function reportOf(name: string): Report {
  const kept = KEPT.filter(([file]) => file === `${name}.json`).map(([, schedule]) => schedule);
  expect(kept).toHaveLength(1);
  return simulate({ seed: 1, runs: 0, kept });
}

test.each([
  ['F127', 'a-removed-member-adds-to-what-is-reset'],
  ['F135', 'members-lost-a-delete-that-a-leaf-has'],
])('the simulator counts %s in the schedule %s', (id, name) => {
  const report = reportOf(name);
  expect(report.failures).toEqual([]);
  expect(Object.keys(report.excused ?? {})).toEqual([id]);
  expect(formatReport(report)).toContain(`${report.excused?.[id]}  excused: ${id}`);
});

test('a corrupt record needs no excuse if the result is right', () => {
  const { failures, excused } = reportOf('a-batch-over-a-damaged-record');
  expect([failures, excused]).toEqual([[], {}]);
});

test('a test can excuse only a listed fault, and its excuses add up', () => {
  expect(() => excuse('F0')).toThrow('not a known fault');
  excuse('F2');
  excuseAll({ excused: { F2: 2, F135: 1 } });
  expect([takeExcuses(), takeExcuses()]).toEqual(['F2 × 3, F135 × 1', '']);
});
