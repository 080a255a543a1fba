/**
 * Which test files each command runs (docs/TESTING.md). A new file needs no entry here: `npm test` runs it in a process of its
 * own, and `npm run test:full` runs it if it scales with the effort.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';

const root = new URL('../../', import.meta.url);
const files = (names: string): string[] =>
  names
    .trim()
    .split(/\s+/)
    .map((name) => `test/${name}.test.ts`);

export const ALL: readonly string[] = readdirSync(new URL('test', root), { recursive: true, encoding: 'utf8' })
  .map((file) => `test/${file.replaceAll('\\', '/')}`)
  .filter((file) => file.endsWith('.test.ts'));

/** Long scenarios with real processes, browsers or installs, which only `npm run test:full` runs. The longest come first. */
export const LONG: readonly string[] = files(`
  lan upgrade package cli page docs cli-docs operations readers cli-why cli-care cli-cluster in-page page-damage examples
  page-background cli-serve shopping cli-look cli-import controls bad-arguments http-load http-requests editor ops
`);

/**
 * Files that may share a process, which saves loading and warming up the source for each of them: about a second a file.
 * They must change no global state: no stubs, no fake timers, no package that registers itself.
 */
export const SHARING: readonly string[] = files(`
  backup client-waits clock cluster convergence damaged-values detector dot-index engine error errors feed fixtures gaps gone
  grants handles holding http-files http-inspect http-invitations http-openapi http-pages http-resume http-roles
  http-sockets inspect json-text leaf-status listing log membership msgpack new-rows node noise owners parts pending placement
  primitives progress protocol quorum-levels read-only record relays removals replica requests rules seats simulator text traces
  trust types value verdicts verify weight
`);

/** Whether `file`, or a file of test/ that it imports, takes more than the seed from effort.ts. */
function scales(file: string, seen = new Set<string>()): boolean {
  if (!file.startsWith('test/') || seen.has(file)) return false;
  seen.add(file);
  const imports = readFileSync(new URL(file, root), 'utf8').matchAll(/^import ([^;']*)'(\.[^']*\.ts)';/gm);
  return [...imports].some(([, names, from = '']) => {
    const imported = posix.join(posix.dirname(file), from);
    return imported === 'test/support/effort.ts' ? names !== '{ SEED } from ' : scales(imported, seen);
  });
}

/** The files of `npm run test:full`: the long ones, and those that do more at a higher effort. */
export const FULL: readonly string[] = ALL.filter((file) => LONG.includes(file) || scales(file));
