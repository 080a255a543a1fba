/**
 * `npm run bench`: measures the project's performance targets and their references in one run.
 *
 *     npm run bench                       everything, as a table
 *     npm run bench -- --json             one JSON object a line: name, value, unit, limit, ok
 *     npm run bench -- --only writes      one part (several: repeat it); an unknown name lists them
 *     npm run bench -- --quick            small numbers, one round: to see that it runs, not to quote
 *     npm run bench -- --runs 10000       the size of `age`; likewise --leaves, --members, --records (for `copies`, `deletes`, `import`, `mirror`, `rows`, `relations`, `growth`, `reload` and `distant`) and --spaces
 *     npm run bench -- --part http        one interface or variation of `calls` (several: repeat it)
 *     npm run bench -- --rounds 3         the number of rounds for each median, instead of 5
 *     npm run bench -- --chart out.svg    also draws the headline comparisons; without --only, runs just their parts
 *
 * Nothing else should run on the machine meanwhile. The exit status tells whether everything ran, not how fast it was.
 */
import { appendFileSync, writeFileSync } from 'node:fs';
import { constants, cpus, release, type } from 'node:os';
import { parseArgs } from 'node:util';
import { actors } from './storage/actors.ts';
import { age } from './storage/age.ts';
import { agreement } from './backend/agreement.ts';
import { apps } from './apps/apps.ts';
import { bundle } from './apps/bundle.ts';
import { calls } from './calls/calls.ts';
import { catchup } from './sync/catchup.ts';
import { copies } from './sync/copies.ts';
import { counters } from './crdts/counters.ts';
import { stock } from './crdts/stock.ts';
import { distant } from './sync/distant/distant.ts';
import { distantCrowd } from './sync/distant/crowd.ts';
import { documents } from './apps/documents.ts';
import { fetch } from './sync/fetch.ts';
import { files } from './apps/files.ts';
import { firstLoad } from './apps/first-load/first-load.ts';
import { chartOf, HEADLINES } from './harness/chart.ts';
import type { Effort, Group, Row } from './harness/harness.ts';
import { baseline } from './comparisons/baseline.ts';
import { gossip } from './sync/gossip/gossip.ts';
import { growth } from './storage/growth.ts';
import { importing } from './tools/import.ts';
import { hop } from './sync/hop.ts';
import { inspect } from './tools/inspect.ts';
import { latency } from './sync/latency.ts';
import { leaves } from './sync/leaves.ts';
import { lists } from './crdts/lists.ts';
import { mesh } from './sync/mesh.ts';
import { feed, mirror } from './backend/mirror.ts';
import { opening } from './storage/opening.ts';
import { pages } from './apps/pages.ts';
import { reads } from './storage/reads.ts';
import { redis } from './comparisons/redis.ts';
import { redisPort } from './comparisons/redis-port.ts';
import { rows } from './apps/rows.ts';
import { deletes } from './apps/deletes.ts';
import { relations } from './apps/relations.ts';
import { reload } from './apps/reload.ts';
import { scrape } from './tools/scrape.ts';
import { seal } from './sync/seal.ts';
import { quorum } from './sync/quorum.ts';
import { placement, spaces } from './sync/spaces.ts';
import { startup } from './tools/startup.ts';
import { turns } from './storage/turns.ts';
import { sets } from './crdts/sets.ts';
import { simulator } from './tools/simulator.ts';
import { jsonLines, TABLE_HEAD, tableLine } from './harness/table.ts';
import { writes } from './storage/writes.ts';
import { yjs } from './comparisons/yjs.ts';

const GROUPS: readonly Group[] = [
  writes,
  sets,
  reads,
  lists,
  apps,
  rows,
  relations,
  deletes,
  growth,
  calls,
  fetch,
  catchup,
  files,
  latency,
  hop,
  counters,
  stock,
  opening,
  scrape,
  actors,
  age,
  leaves,
  distant,
  distantCrowd,
  copies,
  inspect,
  importing,
  turns,
  seal,
  quorum,
  agreement,
  spaces,
  placement,
  feed,
  mirror,
  mesh,
  gossip,
  documents,
  redis,
  redisPort,
  yjs,
  pages,
  reload,
  firstLoad,
  baseline,
  simulator,
  startup,
  bundle,
];

const { values: options } = parseArgs({
  options: {
    json: { type: 'boolean', default: false },
    quick: { type: 'boolean', default: false },
    only: { type: 'string', multiple: true },
    part: { type: 'string', multiple: true },
    runs: { type: 'string' },
    leaves: { type: 'string' },
    members: { type: 'string' },
    records: { type: 'string' },
    spaces: { type: 'string' },
    rounds: { type: 'string' },
    chart: { type: 'string' },
  },
});

// Call `exit`, so that processes and directories are cleaned up.
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => process.exit(128 + constants.signals[signal]));

const machine = `${cpus().length} × ${cpus()[0]?.model.trim()}, ${type()} ${release()}, Node ${process.version}`;
const effort: Effort = {
  isQuick: options.quick,
  rounds: options.rounds === undefined ? (options.quick ? 1 : 5) : integerOf('rounds'),
  sizes: sizesOf(),
  parts: options.part ?? [],
};
const summary = effort.rounds === 1 ? 'one round' : `medians of ${effort.rounds} rounds`;
const conditions = `${machine}, ${effort.isQuick ? '--quick: not to be quoted' : summary}`;

const groups = chosen(options.only ?? (options.chart === undefined ? undefined : HEADLINES.map(({ group }) => group)));
if (options.chart !== undefined) checkChart(options.chart);
if (groups.length > 0) {
  const measured = await measure(groups);
  if (options.chart !== undefined) drawChart(options.chart, measured);
}

function refuse(message: string): never {
  process.stderr.write(`${message}\n`);
  return process.exit(2);
}

function integerOf(name: 'rounds' | keyof Effort['sizes']): number {
  return /^[1-9]\d*$/.test(options[name] ?? '')
    ? Number(options[name])
    : refuse(`--${name} must be a positive integer.`);
}

function sizesOf(): Effort['sizes'] {
  const given = (['runs', 'leaves', 'members', 'records', 'spaces'] as const).filter(
    (name) => options[name] !== undefined,
  );
  return Object.fromEntries(given.map((name) => [name, integerOf(name)]));
}

function chosen(only: readonly string[] | undefined): readonly Group[] {
  const unknown = only?.find((name) => GROUPS.every((group) => group.name !== name));
  if (unknown === undefined) return GROUPS.filter(({ name }) => only?.includes(name) ?? true);
  process.stderr.write(`There is no part ${unknown}; there are ${GROUPS.map(({ name }) => name).join(', ')}.\n`);
  process.exitCode = 2;
  return [];
}

async function measure(groups: readonly Group[]): Promise<Row[]> {
  const say = (text: string): void => void process.stdout.write(`${text}\n`);
  if (!options.json) say(`${conditions}\n\n${TABLE_HEAD}`);
  const measured: Row[] = [];
  for (const { name, run } of groups) {
    try {
      for await (const row of run(effort)) {
        measured.push(row);
        say(options.json ? jsonLines(row) : tableLine(row));
      }
    } catch (error) {
      // The others can still be measured.
      process.stderr.write(`${name} could not be measured: ${error instanceof Error ? error.stack : String(error)}\n`);
      process.exitCode = 1;
    }
  }
  return measured;
}

/** Fails before the measurements, which take minutes. */
function checkChart(file: string): void {
  if (effort.isQuick || effort.sizes.records !== undefined)
    refuse('--chart needs the default sizes. Remove --quick and --records.');
  try {
    // This creates the file, but leaves an earlier chart as it is.
    appendFileSync(file, '');
  } catch {
    refuse(`Cannot write ${file}. Name a file in a writable directory.`);
  }
}

function drawChart(file: string, measured: readonly Row[]): void {
  const { svg, missing } = chartOf(measured, conditions);
  if (missing.length < HEADLINES.length) writeFileSync(file, svg);
  for (const { label, group, reference } of missing) {
    process.stderr.write(`The chart lacks "${label}". Run the part ${group} with its reference (${reference}).\n`);
    process.exitCode = 1;
  }
}
