/**
 * Mutation tests of the simulator. Each mutant removes one rule of docs/internals/RULES.md from the source, and the
 * simulator must find a failing schedule, among the saved ones or at random within a small budget. The first failure
 * must be the one that the mutant names.
 *
 * A run at effort 1 tries a tenth of the mutants, `npm run test:full` all of them. support/mutant-catchers.json names the schedule to
 * run first for each mutant. It only saves time: if that schedule passes, the other kept ones run, then random ones.
 *
 * A rule whose mutant survives is either not tested or not needed; both are worth knowing.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type * as testing from '../../../src/testing/index.ts';
import type * as ruleScripts from '../../support/rules/scripts.ts';
import { MUTANTS, type Mutant } from '../../support/mutants.ts';
import { KEPT } from '../../support/schedules.ts';
import { isThorough, runs, sample } from '../../support/effort.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

/** Random schedules in which a mutant has to be noticed, at most. The slowest needs about a third of them. */
const RUNS_MAX = 3_000;
const FIRST_SEED = 1_000_000;

/** By mutant: the name of a script, or a path below test/schedules. */
const CATCHERS = JSON.parse(readFileSync(join(root, 'test/support/mutant-catchers.json'), 'utf8')) as Readonly<
  Record<string, string>
>;

/** The scripts and the kept schedules, by the names that `CATCHERS` uses. */
const byName = (scripts: readonly testing.Schedule[]): Map<string | undefined, testing.Schedule> =>
  new Map([...scripts.map((script) => [script.name, script] as const), ...KEPT]);

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'hearsay-mutants-'));
});
afterAll(() => {
  rmSync(folder, { recursive: true });
});

/** The source of a file as the mutant has it. Throws when a patch does not apply exactly once. */
function mutated({ rule, without, patches }: Mutant, file: string): string {
  let source = readFileSync(join(root, file), 'utf8');
  for (const patch of patches) {
    if (patch.file !== file) continue;
    const parts = source.split(patch.find);
    if (parts.length !== 2)
      throw new Error(
        `the patch for "${rule}: ${without}" applies ${parts.length - 1} times to ${file}: ${patch.find}`,
      );
    source = parts.join(patch.replace);
  }
  return source;
}

/** Only what the tests call is bundled, because each mutant is built and compiled anew. */
const SIMULATOR = "export { simulate } from './simulate.ts'; export { SCRIPTS } from './scripts.ts';";
const RULE_SCRIPTS = "export * from '../../../test/support/rules/scripts.ts';";

/** The simulator and all below it, with the rule left out. */
async function load<Module = typeof testing>(mutant: Mutant, name: string): Promise<Module> {
  const files = new Set(mutant.patches.map(({ file }) => file));
  const plugin: Plugin = {
    name: 'mutant',
    setup(bundler) {
      bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const file = path.slice(root.length).replaceAll('\\', '/');
        return files.has(file) ? { contents: mutated(mutant, file), loader: 'ts' } : undefined;
      });
    },
  };
  for (const file of files) mutated(mutant, file);
  const outfile = join(folder, `${name}.mjs`);
  await build({
    absWorkingDir: root,
    stdin: {
      contents: mutant.ruled === undefined ? SIMULATOR : RULE_SCRIPTS,
      resolveDir: join(root, 'src/testing/core'),
    },
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    outfile,
    plugins: [plugin],
    logLevel: 'silent',
  });
  return (await import(/* @vite-ignore */ pathToFileURL(outfile).href)) as Module;
}

/** The first takes long. For the second, uploads have a mechanism and a mutant of their own. In the third, they wait. */
const SCRIPTS_WITHOUT_UPLOADS = [
  'megabytes of offline batches are each allowed or refused whole',
  'the members of a leaf take turns to refuse a reset, so nobody counts it twice',
  'a value that one member has accepted is removed when another refuses its overwrite early in a round',
];

/** The values of `isUploading` with which a mutant of write rules must be noticed. A seed holds for one of them. */
function modesOf({ ruled, isUploading }: Mutant): boolean[] {
  if (isUploading) return [true];
  return typeof ruled === 'string' && !SCRIPTS_WITHOUT_UPLOADS.includes(ruled) ? [false, true] : [false];
}

describe('mutants: removing a rule is detected', () => {
  test('each mutant applies to the current source', () => {
    for (const mutant of MUTANTS) for (const { file } of mutant.patches) expect(mutated(mutant, file)).not.toBe('');
  });

  test.each(sample(MUTANTS.map((mutant, i) => ({ ...mutant, i }))))(
    '$rule: $without',
    { timeout: 120_000 },
    async ({ i, ...mutant }) => {
      const { ruled } = mutant;
      if (ruled !== undefined) {
        const { runRuleScript, simulateRules, simulateUploads } = await load<typeof ruleScripts>(mutant, `mutant-${i}`);
        const run = (isUploading: boolean): unknown => {
          if (typeof ruled === 'string') return runRuleScript(ruled, 1, { isUploading });
          return isUploading ? simulateUploads(ruled) : simulateRules(ruled, { isUploading });
        };
        for (const isUploading of modesOf(mutant))
          expect(() => run(isUploading), `isUploading: ${isUploading}`).toThrow(
            expect.objectContaining({ code: mutant.failure }),
          );
        return;
      }
      const { simulate, SCRIPTS } = await load(mutant, `mutant-${i}`);
      const schedules = byName(SCRIPTS);
      const catcher = schedules.get(CATCHERS[`${mutant.rule}: ${mutant.without}`]);
      const kept = [...new Set([...(catcher === undefined ? [] : [catcher]), ...schedules.values()])];
      const report = simulate({ seed: FIRST_SEED, runs: RUNS_MAX, kept, profile: mutant.profile, isShrinking: false });
      expect(report.failures.map(({ code }) => code)).toEqual([mutant.failure]);
    },
  );

  test.runIf(isThorough)('the same schedules pass without a mutant', async () => {
    const { simulate, SCRIPTS } = await load(
      { rule: 'none', without: 'nothing', failure: 'none', patches: [] },
      'whole',
    );
    const kept = [...byName(SCRIPTS).values()];
    const report = simulate({ seed: FIRST_SEED, runs: runs(20), kept });
    expect(report.failures.map(({ message }) => message)).toEqual([]);
  });
});
