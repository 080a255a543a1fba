/**
 * How the tests run. `--mode` chooses the files, the effort and the seed (docs/internals/TESTING.md). Without it, any file can be run, at
 * effort 1. `HEARSAY_TEST_EFFORT` and `HEARSAY_TEST_SEED` override the effort and the seed.
 */

import { randomInt } from 'node:crypto';
import { dirname, join, relative, resolve } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { slowestFiles } from './test/support/slowest-files.ts';
import { ALL, BUNDLE, isIsolated, isMocking, isPublic, isRandom, isScaling, tierOf } from './test/support/suites.ts';

interface Plan {
  readonly files: readonly string[];
  readonly effort: number;
  readonly seed: number;
}

const PROJECTS = ['isolated', 'mocking', 'shared', 'bundle-isolated', 'bundle-shared'] as const;
type Project = (typeof PROJECTS)[number];

/** Tests multiply it by 1,000 for a range of seeds, which should fit 32 bits. */
const newSeed = (): number => randomInt(2, 2_000_000);

function planOf(mode: string): Plan {
  const filesOf = (tier: string): string[] => ALL.filter((file) => tierOf(file) === tier);
  if (mode === 'quick') return { files: filesOf('quick'), effort: 1, seed: 1 };
  if (mode === 'full') return { files: filesOf('full'), effort: 2, seed: 1 };
  if (mode === 'daily')
    return { files: [...filesOf('daily'), ...filesOf('quick').filter(isScaling)], effort: 2, seed: 1 };
  if (mode === 'seeds') return { files: ALL.filter(isRandom), effort: 1, seed: newSeed() };
  if (mode === 'explore') return { files: ALL, effort: 20, seed: newSeed() };
  return { files: ALL, effort: 1, seed: 1 };
}

/** The modes whose npm scripts build first. In any other mode, dist/ may be stale. */
const BUILDING_MODES = ['quick', 'full', 'daily', 'seeds', 'explore'];
/** The sources that tsconfig.build.json compiles one by one. */
const COMPILED = /^(crdts|src(?![\\/](browser|console)[\\/]))[\\/].*\.ts$/;

/**
 * Resolves imports of the library to its compiled files, which Node then loads itself. Vite's module runner takes about three times as
 * long to load them, and reads every imported name through a getter. With `isBundled`, entry points resolve to the bundle.
 */
const compiled = (isBundled: boolean): Plugin => ({
  name: 'compiled',
  enforce: 'pre',
  resolveId(source, importer) {
    if (importer === undefined || !source.startsWith('.')) return null;
    const file = relative(import.meta.dirname, resolve(dirname(importer), source));
    const bundled = isBundled ? BUNDLE.get(file.replaceAll('\\', '/')) : undefined;
    if (bundled !== undefined) return join(import.meta.dirname, bundled);
    return COMPILED.test(file) ? join(import.meta.dirname, 'dist', file.replace(/\.ts$/, '.js')) : null;
  },
});

function projectOf(file: string): Project {
  if (isMocking(file)) return 'mocking';
  const kind = isIsolated(file) ? 'isolated' : 'shared';
  return isPublic(file) ? `bundle-${kind}` : kind;
}

/**
 * Vitest runs a project's largest files first. The simulations are small files that take minutes, and a core would idle while the last
 * one runs.
 */
class SimulationsFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rankOf = ({ moduleId }: TestSpecification): number => (/\/(full|daily)\/testing\//.test(moduleId) ? 0 : 1);
    return (await super.sort(files)).toSorted((a, b) => rankOf(a) - rankOf(b));
  }
}

export default defineConfig(({ mode }) => {
  const { files, effort, seed } = planOf(mode);
  const env = {
    HEARSAY_TEST_EFFORT: process.env['HEARSAY_TEST_EFFORT'] ?? String(effort),
    HEARSAY_TEST_SEED: process.env['HEARSAY_TEST_SEED'] ?? String(seed),
    // Before a release, no command runs in a reused process (test/support/processes/cli-process.ts).
    HEARSAY_TEST_COMMANDS: process.env['HEARSAY_TEST_COMMANDS'] ?? (mode === 'explore' ? 'alone' : 'reused'),
    // Node spends 0.1 s on extra certificates at every start. Only npm needs them (test/support/templates/package.ts).
    NODE_EXTRA_CA_CERTS: '',
    HEARSAY_TEST_CA_CERTS: process.env['NODE_EXTRA_CA_CERTS'] ?? '',
  };
  if (mode === 'seeds' || mode === 'explore')
    console.log(
      `To repeat this run, set HEARSAY_TEST_SEED=${env.HEARSAY_TEST_SEED} HEARSAY_TEST_EFFORT=${env.HEARSAY_TEST_EFFORT}`,
    );
  const project = (name: Project) => ({
    plugins: BUILDING_MODES.includes(mode) && name !== 'mocking' ? [compiled(name.startsWith('bundle'))] : [],
    test: {
      name,
      isolate: !name.endsWith('shared'),
      include: files.filter((file) => projectOf(file) === name),
      env,
      setupFiles: ['test/support/setup.ts'],
      // Processes, not threads: a native addon or a test that kills its process must not take its neighbours along.
      pool: 'forks',
      server: { deps: { external: [/\/dist\/(crdts|src|node|browser)\//] } },
      // Most tests need milliseconds, and those that start processes some seconds; on a busy machine ten times as much.
      // A higher effort gets more time.
      testTimeout: 60_000 * (3 + Number(env.HEARSAY_TEST_EFFORT)),
      hookTimeout: 60_000,
    },
  });
  return {
    test: {
      projects: PROJECTS.map(project),
      // The long scenarios spend much of their time waiting, so a third worker keeps two cores busy. Many more would starve the
      // heartbeats of the nodes that tests start.
      maxWorkers: 3,
      sequence: { sequencer: SimulationsFirst },
      teardownTimeout: 10_000,
      // `npm test` prints only failures, its slowest files and the summary. Other runs add the time of each file, and of slow tests.
      reporters: mode === 'quick' ? [slowestFiles(5), 'minimal'] : [slowestFiles(30), 'default'],
      slowTestThreshold: 5_000,
    },
  };
});
