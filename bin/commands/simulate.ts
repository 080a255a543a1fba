/** `hearsay simulate`: runs the simulators of src/testing. A failed run prints how to reproduce it. */
import { AGREEMENT_PROFILES, formatAgreementReport, simulateAgreement } from '../../src/testing/agreement/simulate.ts';
import { formatReport, type Report, simulate as run } from '../../src/testing/core/simulate.ts';
import { formatSpacesReport, simulateSpaces, SPACES_PROFILES } from '../../src/testing/spaces/simulate.ts';
import { parseSchedule } from '../../src/testing/core/schedule.ts';
import { PROFILE_NAMES } from '../../src/testing/core/profiles.ts';
import type { ProfileName } from '../../src/testing/index.ts';
import type { SeriesReport } from '../../src/testing/kit/series.ts';
import { EXIT, usageFailure } from '../output/failure.ts';
import { print, printJson } from '../output/output.ts';
import { readText } from '../input/text-file.ts';

export interface SimulateOptions {
  readonly seed?: number;
  readonly runs?: number;
  readonly seconds?: number;
  readonly profile?: ProfileName;
  readonly schedule?: string;
  readonly agreement?: boolean;
  readonly spaces?: boolean;
  readonly json?: boolean;
}

/** Seeds are whole numbers below this. */
const SEEDS = 2 ** 31;

export async function simulate(options: SimulateOptions): Promise<void> {
  const { seed, runs, seconds, profile, schedule, agreement, spaces, json } = options;
  const profiles: readonly string[] = agreement ? AGREEMENT_PROFILES : spaces ? SPACES_PROFILES : PROFILE_NAMES;
  if (profile !== undefined && !profiles.includes(profile)) {
    throw usageFailure(`Unknown profile '${profile}'.`, `Choose one of ${profiles.join(', ')}.`);
  }
  const settings = {
    seed: seed ?? Math.floor(Math.random() * SEEDS),
    runs: schedule === undefined ? runs : 0,
    budgetMs: seconds === undefined ? undefined : 1_000 * seconds,
    profile,
    onProgress: showProgress,
  };
  const finish = async <Of extends Report | SeriesReport>(report: Of, format: (report: Of) => string) => {
    clearProgress();
    await (json ? printJson(jsonOf(report)) : print(format(report)));
    if (report.failures.length > 0) process.exitCode = EXIT.failed;
  };
  if (agreement) return finish(await simulateAgreement(settings), formatAgreementReport);
  if (spaces) return finish(await simulateSpaces(settings), formatSpacesReport);
  return finish(
    run({ ...settings, kept: schedule === undefined ? undefined : [readSchedule(schedule)] }),
    formatReport,
  );
}

function readSchedule(file: string): ReturnType<typeof parseSchedule> {
  const text = readText(file);
  try {
    return parseSchedule(text);
  } catch (error) {
    throw usageFailure(`${file} is not a valid schedule: ${(error as Error).message}`);
  }
}

function showProgress(done: number, elapsedMs: number): void {
  if (process.stderr.isTTY) process.stderr.write(`\r${done} schedules, ${(elapsedMs / 1_000).toFixed(0)} s `);
}

function clearProgress(): void {
  if (process.stderr.isTTY) process.stderr.write('\r\u001b[K');
}

function jsonOf({ counts, ...report }: Report | SeriesReport): object {
  return { ...report, elapsedMs: Math.round(report.elapsedMs), counts: Object.fromEntries(counts) };
}
