/**
 * Which test files each command runs (docs/internals/TESTING.md). A new file needs no entry here: `npm test` runs it in a process of its
 * own, and `npm run test:full` runs it if it scales with the effort.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import manifest from '../../package.json' with { type: 'json' };

const root = new URL('../../', import.meta.url);
const files = (names: string): string[] =>
  names
    .trim()
    .split(/\s+/)
    .map((name) => `test/${name}.test.ts`);

export const ALL: readonly string[] = readdirSync(new URL('test', root), { recursive: true, encoding: 'utf8' })
  .map((file) => `test/${file.replaceAll('\\', '/')}`)
  .filter((file) => file.endsWith('.test.ts'));

/** Slow files, which only `npm run test:full` runs: real processes, browsers, installs and long simulations. The longest come first. */
export const LONG: readonly string[] = files(`
  e2e/browser/production e2e/processes/lan e2e/processes/upgrade project/package e2e/cli/commands e2e/browser/store project/docs
  contract/contract e2e/browser/deploy
  project/cli-docs project/operations storage/readers e2e/cli/inspect e2e/cli/maintenance e2e/cli/cluster
  e2e/browser/contracts storage/corrupt-pages project/examples e2e/browser/background e2e/cli/serve
  e2e/browser/shopping e2e/cli/monitoring e2e/cli/import bin/controls store/bad-arguments e2e/processes/http-load
  http/requests e2e/browser/codemirror e2e/browser/files project/ops project/tutorial
  e2e/processes/spaces e2e/processes/zones e2e/processes/agreement e2e/processes/runtimes e2e/browser/proxies e2e/cli/demo e2e/cli/secrets
  e2e/browser/accounts e2e/browser/apps e2e/browser/react e2e/browser/agreement e2e/browser/console-cluster
  e2e/browser/console-devices e2e/browser/console-health e2e/browser/console-data e2e/browser/console-shell
  e2e/browser/console-table
  e2e/browser/console-why replica/replica sync/slow-line inspect/inspect backup/backup sync/grants testing/convergence
  testing/spaces testing/feed testing/aged testing/mutants http/fair-share storage/write-ahead-log client/client http/spaces
  node/node e2e/cli/keys e2e/browser/leaving e2e/processes/limits backup/spaces e2e/cli/completion node/cluster
  node/writer-ids crdts/list-counts e2e/browser/rich-editors client/failover replica/work-growth testing/rights
  e2e/browser/document-tabs replica/rights e2e/cli/agreement sync/rewrite-budget node/vote-hand-over node/path-prefix
  node/fair-share testing/agreement-releases coordination/spaces e2e/cli/shell e2e/cli/import-tables client/proxies e2e/cli/spaces
  e2e/cli/feed feed/http e2e/cli/files files/placement files/released e2e/browser/spaces e2e/browser/sign-out e2e/browser/oidc e2e/browser/client e2e/browser/refusals e2e/browser/use-field
  e2e/browser/react-provider e2e/browser/listeners files/undo live/undo-refusals e2e/browser/offline
  node/released-members e2e/processes/device-kill e2e/processes/mirror e2e/browser/team team/backend
`);

/**
 * Files that may share a process, which saves loading and warming up the source for each of them: about a second a file.
 * They must change no global state: no stubs, no fake timers, no package that registers itself. Vitest restores spies after each file.
 */
export const SHARING: readonly string[] = files(`
  agreement/machine agreement/machine-parts agreement/table console/cluster console/devices console/frame console/health
  console/table crdts/list crdts/list-gaps http/operator http/shortcuts http/topology protocol/agreement-codec
  auth/keys-and-tokens auth/user-tokens backup/backup backup/maintenance backup/spaces bin/progress bin/text browser/msgpack
  browser/primitives browser/seal browser/sha256 client/waits cluster/detector cluster/placement
  collections/collection collections/query crdts/clock crdts/document-log crdts/dot-index crdts/editing crdts/engine
  crdts/error-class crdts/handles crdts/large-clocks crdts/large-counters crdts/positions crdts/record crdts/types
  coordination/keys coordination/leaf-limits coordination/leases coordination/queues
  crdts/value discovery/seeker e2e/cli/completion e2e/cli/keys e2e/cli/list-types e2e/cli/messages e2e/cli/new
  e2e/cli/node e2e/cli/spaces e2e/cli/startup files/files files/server http/cluster http/files http/inspect http/invitations
  http/json-text http/openapi http/origins http/resume http/roles http/sockets http/spaces inspect/inspect inspect/listing
  live/consistent-view live/undo-property live/values node/cluster node/connection-limit node/mesh node/node
  node/reused-address node/space-leaves node/user-tokens node/wall-clock project/api-reference project/bundle-size project/bundlers
  project/page-bundle project/crdts-size project/error-codes project/fixtures project/fixtures-features project/rules protocol/codec quorum/levels
  quorum/requests repair/corrupt-values repair/verify replica/feed replica/founding replica/holding replica/links replica/liveness
  replica/membership replica/removals replica/replica replica/rights replica/writer-ids spaces/parts spaces/space-replica storage/file-owners
  storage/pending storage/write-ahead-log store/inspector store/leaf-status store/old-clocks
  store/read-only store/scan store/user-tokens store/watch-index sync/clock-bases sync/gaps sync/gone sync/grants
  sync/idle-leaves sync/large-counters sync/old-stores sync/parking sync/parts sync/prompt-rounds sync/relays
  sync/shared-delivery sync/traces sync/upload sync/upload-faults sync/weight testing/convergence testing/rules testing/simulator
  testing/linearizability testing/test-agreement
  transport/admissions transport/noise transport/stream transport/tls
`);

/** Files that replace modules. Vitest can only do that in the sources, so these files never run against dist/. */
export const MOCKING: readonly string[] = ALL.filter((file) =>
  /\bvi\.(mock|doMock|resetModules)\(/.test(readFileSync(new URL(file, root), 'utf8')),
);

/** The source of each entry point, and its file in the bundle. */
export const BUNDLE: ReadonlyMap<string, string> = new Map(
  Object.values(manifest.exports)
    .filter((target) => typeof target !== 'string')
    .map(({ types, default: file }) => [types.replace(/\.\/dist\/types\/(.*)\.d/, '$1'), file]),
);

/** Its other imports only check a storage that no store has open, so they need not be from the same copy of the library. */
const SELF_CONTAINED = 'test/support/stores.ts';

/** The files outside test/ that `file` loads, itself or through other files of test/. */
function libraryOf(file: string): Set<string> {
  const reached = new Set([file]);
  for (const each of reached) {
    // A test may have the text of a program, with imports of its own.
    if (!each.startsWith('test/') || !existsSync(new URL(each, root))) continue;
    if (each === SELF_CONTAINED) reached.add('src/index.ts');
    else
      for (const [, from = ''] of readFileSync(new URL(each, root), 'utf8').matchAll(LOADING))
        reached.add(posix.join(posix.dirname(each), from));
  }
  return new Set([...reached].filter((each) => !each.startsWith('test/')));
}

const LOADING = /(?:^(?:import|export) (?!type )[^;']*|\bimport\()'(\.[^']*\.tsx?)'/gm;

/** Files that use the library as a user does, through its entry points only. They run against the bundle that is shipped. */
export const PUBLIC: readonly string[] = ALL.filter((file) => {
  const library = libraryOf(file);
  return library.size > 0 && [...library].every((each) => BUNDLE.has(each)) && !MOCKING.includes(file);
});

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
