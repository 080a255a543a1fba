/**
 * For a test that passes although it has met a known fault. The counts are printed after each file (setup.ts).
 * The simulators count their own excuses (src/testing/kit/excuses.ts), and `excuseAll` adds those.
 */
import { listedFaults } from '../reference/known-faults.ts';

/** It is global because a bundle of mutants has its own copy of this module (bundled-mutants.ts). */
const counts = ((globalThis as { excusedFaults?: Map<string, number> }).excusedFaults ??= new Map<string, number>());
let listed: ReadonlySet<string | undefined> | undefined;

/** Throws if the manual does not list `id`. So an excuse cannot outlive its fault. */
export function excuse(id: string, count = 1): void {
  listed ??= new Set(listedFaults().map((fault) => fault.id));
  if (!listed.has(id)) throw new Error(`${id} is not a known fault, so no test may excuse it.`);
  counts.set(id, (counts.get(id) ?? 0) + count);
}

/** Adds the excuses of a simulator's report, and returns the report. */
export function excuseAll<Report extends { readonly excused?: Readonly<Record<string, number>> }>(
  report: Report,
): Report {
  for (const [id, count] of Object.entries(report.excused ?? {})) excuse(id, count);
  return report;
}

/** Returns the excuses since the last call, such as `F36 × 2, F61 × 1`. The text is empty if there were none. */
export function takeExcuses(): string {
  const text = Array.from(counts, ([id, count]) => `${id} × ${count}`).join(', ');
  counts.clear();
  return text;
}
