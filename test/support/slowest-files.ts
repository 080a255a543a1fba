/** A reporter for vitest that prints the slowest files of a run. Put it first, so that the output ends with vitest's summary. */
import { relative } from 'node:path';
import type { Reporter, TestModule } from 'vitest/node';

/** Includes the time to load the file, which vitest's own line for it leaves out. */
function secondsOf(file: TestModule): number {
  const { setupDuration, collectDuration, duration } = file.diagnostic();
  return (setupDuration + collectDuration + duration) / 1_000;
}

/** Prints nothing for a run of at most `count` files. */
export const slowestFiles = (count: number): Reporter => ({
  onTestRunEnd(files) {
    if (files.length <= count) return;
    const total = files.reduce((sum, file) => sum + secondsOf(file), 0);
    const lines = files
      .toSorted((a, b) => secondsOf(b) - secondsOf(a))
      .slice(0, count)
      .map((file) => `${secondsOf(file).toFixed(1).padStart(8)} s  ${relative('.', file.moduleId)}`);
    console.log(
      `\nThe slowest of ${files.length} files, which took ${total.toFixed(0)} s in sum:\n${lines.join('\n')}`,
    );
  },
});
