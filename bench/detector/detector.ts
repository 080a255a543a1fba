/**
 * `npm run detector`: runs the failure detector alone against generated traces (detector-traces.ts), and prints the
 * tables that docs/reference/PERFORMANCE.md summarizes.
 *
 *     npm run detector                        100 simulated pair-days of each trace, two minutes or so
 *     npm run detector -- --pair-days 5       less of everything
 *     npm run detector -- --preset fast --seed 7
 *
 * Time is simulated, so the figures depend on the seed alone, not on the machine. Exits with 1 when a target is missed.
 */
import { parseArgs } from 'node:util';
import { DETECTOR_PRESETS } from '../../src/core/cluster/detector.ts';
import { FAULTS, type Found, QUIET, Simulation, type Trace } from './detector-traces.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    'pair-days': { type: 'string', default: '100' },
    preset: { type: 'string', default: 'lan' },
    only: { type: 'string' },
  },
});

const seed = Number(values.seed);
const pairDays = Number(values['pair-days']);
const preset = values.preset as keyof typeof DETECTOR_PRESETS;
if (!Number.isSafeInteger(seed) || !(pairDays > 0) || !Object.hasOwn(DETECTOR_PRESETS, preset)) {
  process.stderr.write('usage: npm run detector -- [--seed N] [--pair-days N] [--preset lan|fast|wan] [--only TEXT]\n');
  process.exit(2);
}

/** The targets for the `lan` preset. */
const SUSPECT_P99_MAX_S = 5;
const DOWN_MAX_S = 16;
/** The faults after which every other node must mark the victim down, if the links are healthy. */
const MUST_BE_DOWN = new Set(['crash', 'crash, two members', 'plug pulled', 'plug pulled, two members', 'cable cut']);
/** The faults after which no node may mark it down. */
const MUST_NOT_BE_DOWN = new Set(['SIGSTOP 3 s', 'one does not hear it']);

const missed: string[] = [];
const say = (text: string): void => void process.stdout.write(`${text}\n`);
const chosen = (traces: readonly Trace[]): readonly Trace[] =>
  traces.filter(({ name }) => name.includes(values.only ?? ''));

say(`preset ${preset}, seed ${seed}\n`);
say('| nobody fails | members | pair-days | suspects | longest, s | downs |');
say('| --- | ---: | ---: | ---: | ---: | ---: |');
for (const trace of chosen(QUIET)) {
  const found = run(trace, pairDays);
  const longest = found.wrongSuspects === 0 ? '–' : found.wrongLongestS.toFixed(1);
  say(`| ${trace.name} | ${trace.members} | ${pairDays} | ${found.wrongSuspects} | ${longest} | ${found.wrongDowns} |`);
  if (found.wrongDowns > 0) missed.push(`${trace.name}: ${found.wrongDowns} downs`);
}

say(
  '\n| one fails | could notice | suspect | mean | p50 | p99 | max, s | down | mean | p99 | max, s | wrong suspects | wrong downs |',
);
say('| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |');
for (const trace of chosen(FAULTS)) {
  const found = run(trace, pairDays);
  const { suspectS, downS, chances } = found;
  const suspects = `${suspectS.length} | ${figures(suspectS, true)}`;
  say(
    `| ${trace.name} | ${chances} | ${suspects} | ${downS.length} | ${figures(downS, false)} | ${found.wrongSuspects} | ${found.wrongDowns} |`,
  );
  const wrongDowns = found.wrongDowns + (MUST_NOT_BE_DOWN.has(trace.name) ? downS.length : 0);
  if (wrongDowns > 0) missed.push(`${trace.name}: ${wrongDowns} downs`);
  if (preset !== 'lan' || !MUST_BE_DOWN.has(trace.name)) continue;
  if (downS.length !== chances) missed.push(`${trace.name}: ${downS.length} of ${chances} said down`);
  if (quantile(suspectS, 0.99) >= SUSPECT_P99_MAX_S) missed.push(`${trace.name}: suspect too late`);
  if (quantile(downS, 1) >= DOWN_MAX_S) missed.push(`${trace.name}: down too late`);
}

say(missed.length === 0 ? '\nAll targets are met.' : `\nMISSED: ${missed.join('; ')}`);
process.exitCode = missed.length === 0 ? 0 : 1;

function run(trace: Trace, days: number): Found {
  const pairs = trace.members * (trace.members - 1);
  return new Simulation(trace, DETECTOR_PRESETS[preset], seed).runFor(days / pairs);
}

function figures(seconds: readonly number[], withMedian: boolean): string {
  const mean = seconds.reduce((sum, each) => sum + each, 0) / seconds.length;
  const all = [mean, ...(withMedian ? [quantile(seconds, 0.5)] : []), quantile(seconds, 0.99), quantile(seconds, 1)];
  return all.map((each) => (seconds.length === 0 ? '–' : each.toFixed(2))).join(' | ');
}

function quantile(seconds: readonly number[], part: number): number {
  const sorted = seconds.toSorted((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(part * sorted.length))] ?? Number.NaN;
}
