/**
 * Which test files each command runs, and against which build (docs/internals/TESTING.md). No file is listed here: its folder
 * gives the tier, and its imports give the build.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import manifest from '../../package.json' with { type: 'json' };

const root = new URL('../../', import.meta.url);
const texts = new Map<string, string>();

/** A missing file is empty. A test may have the text of a program, with imports of its own. */
function read(file: string): string {
  const url = new URL(file, root);
  if (!texts.has(file)) texts.set(file, existsSync(url) ? readFileSync(url, 'utf8') : '');
  return texts.get(file) as string;
}

export const ALL: readonly string[] = readdirSync(new URL('test', root), { recursive: true, encoding: 'utf8' })
  .map((file) => `test/${file.replaceAll('\\', '/')}`)
  .filter((file) => file.endsWith('.test.ts'));

/** `quick`, `full` or `daily`. */
export const tierOf = (file: string): string => file.split('/')[1] as string;

const stray = ALL.find((file) => !['quick', 'full', 'daily'].includes(tierOf(file)));
if (stray !== undefined) throw new Error(`No command would run ${stray}. Move it into the folder of a tier.`);

const IMPORT = /(?:^(?:import|export) (?!type )[^;']*|\bimport\()'(\.[^']*\.tsx?)'/gm;

const importsOf = (file: string): string[] =>
  Array.from(read(file).matchAll(IMPORT), ([, from = '']) => posix.join(posix.dirname(file), from));

/** `file`, and the files of test/ that it loads. */
function withHelpers(file: string): string[] {
  const reached = new Set([file]);
  for (const each of reached) for (const next of importsOf(each)) if (next.startsWith('test/')) reached.add(next);
  return [...reached];
}

/** Whether a higher effort makes the file check more, because it takes more than the seed from effort.ts. */
export const isScaling = (file: string): boolean =>
  withHelpers(file).some((each) => /^import (?!\{ SEED \})[^;]*\/effort\.ts';/m.test(read(each)));

/** Whether the file generates its cases from the seed. */
export const isRandom = (file: string): boolean =>
  /^import (fc from 'fast-check'|[^;]*\b(runs|SEED)\b[^;]*\/effort\.ts');/m.test(read(file));

/** Vitest can replace modules only in the sources, so such a file never runs against dist/. */
export const isMocking = (file: string): boolean => /\bvi\.(mock|doMock|resetModules)\(/.test(read(file));

const GLOBAL_CHANGES = [
  /fake-indexeddb\/auto|(?:assign|defineProperty|set)\(globalThis|globalThis\.\w+ = |stubGlobal/,
  /useFakeTimers|setSystemTime|useVirtualClock/,
  /process\.(?:on|once|chdir)\(|process\.env\S+ = |stubEnv|syncBuiltinESMExports|setFlagsFromString/,
  // A release that is loaded here registers its live values for the later stores of other releases.
  /buildRelease\(/,
  // Other files' garbage and timers would be measured too.
  /memoryUsage|cpuUsage|getHeapStatistics|getActiveResourcesInfo/,
];

/** Whether the file needs a process of its own. Sharing one saves each file several seconds of loading and compiling. */
export const isIsolated = (file: string): boolean =>
  tierOf(file) !== 'quick' && GLOBAL_CHANGES.some((change) => change.test(read(file)));

/** The source of each entry point, and its file in the bundle. */
export const BUNDLE: ReadonlyMap<string, string> = new Map([
  ...Object.values(manifest.exports)
    .filter((target) => typeof target !== 'string')
    .map(({ types, default: file }) => [types.replace(/\.\/dist\/types\/(.*)\.d/, '$1'), file] as const),
  ['src/browser/index.ts', manifest.exports['.'].browser],
]);

/** These patch or imitate internal modules, so they need the store's own copy of them. Other helpers work with any copy. */
const PATCHING_HELPERS = ['agreement/agreed-http', 'api/http-fake', 'work'].map((name) => `test/support/${name}.ts`);

/** A helper that imports it would attach its own copy of the live values to a store of the bundle. */
const LIVE_SOURCE = 'src/app/live/source.ts';

/**
 * Whether the file imports only entry points and helpers. It then runs against the bundle that is shipped. An internal import in a
 * helper does not change that: the helper gets a second copy of that module.
 */
export const isPublic = (file: string): boolean =>
  importsOf(file).every((each) => each.startsWith('test/') || BUNDLE.has(each)) &&
  !withHelpers(file).some((each) => PATCHING_HELPERS.includes(each) || importsOf(each).includes(LIVE_SOURCE));
