/** The simulator over the real replica: the schedules that once failed, and the scripts for rare branches. */
import { describe, expect, test } from 'vitest';
import { runSchedule } from '../../../src/testing/core/run.ts';
import { SCRIPTS } from '../../../src/testing/core/scripts.ts';
import { KEPT } from '../../support/replicas/schedules.ts';

describe('saved schedules', () => {
  test.each(KEPT)('%s', (_file, schedule) => {
    expect(runSchedule(schedule).failure?.message).toBeUndefined();
  });

  test.each(SCRIPTS)('$name', (script) => {
    const { failure, counts } = runSchedule(script);
    expect(failure?.message).toBeUndefined();
    if (script.reaches !== undefined) expect(Object.fromEntries(counts)).toHaveProperty([script.reaches]);
  });
});
