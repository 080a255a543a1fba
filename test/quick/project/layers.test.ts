/**
 * Enforces the layers of docs/ARCHITECTURE.md: imports only go down, there are no import cycles, the core is pure, few
 * of its files import a feature, src/app reaches a space only through its interface, and page code does not depend on Node.
 *
 * Without this test a convenient import from the core into an edge, or one `Date.now()` in a state machine, goes
 * unseen, and the simulator stops being exact. Every source file is parsed (vite's parser, the one that runs these
 * tests), so comments and strings never count, and type-only imports do: a type also ties its file to a layer.
 *
 * Known limits: an import whose name is computed is seen only in pure layers, where `import()` itself is refused;
 * a local variable named like a forbidden global (`process`) is taken for the global: choose another name.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseSync } from 'vite';
import { afterAll, describe, expect, test } from 'vitest';

const repository = fileURLToPath(new URL('../../..', import.meta.url));
const manifest = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8')) as Manifest;

interface Manifest {
  readonly name: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

/** From the ground up. A file imports only from its own layer and those below. The innermost folder decides. */
const LAYERS = [
  'crdts/',
  'src/core/protocol/',
  'src/core/schema/',
  'src/core/cluster/',
  'src/core/sync/',
  'src/core/repair/',
  'src/core/quorum/',
  'src/core/inspect/',
  'src/core/agreement/',
  'src/core/replica/',
  'src/core/spaces/',
  'src/core/feed/',
  'src/platform/system/',
  'src/platform/storage/',
  'src/platform/auth/',
  'src/platform/transport/',
  'src/platform/discovery/',
  'src/platform/telemetry/',
  'src/platform/builds.ts',
  'src/runtime/coordination/',
  'src/runtime/',
  'src/runtime/backup/',
  'src/api/types/',
  'src/api/diagnosis/',
  'src/api/text/controls.ts',
  'src/api/text/cells.ts',
  'src/api/text/collection-file.ts',
  'src/api/rows/',
  'src/api/http/',
  'src/api/text/',
  'src/api/client/',
  'src/console/',
  'src/api/writes/',
  'src/api/redis/',
  'src/api/access/',
  'src/api/store/',
  'src/app/local/',
  'src/app/documents/',
  'src/app/expiry/',
  'src/app/live/',
  'src/app/collections/',
  'src/app/accounts/',
  'src/app/files/',
  'src/app/live/index.ts',
  'src/app/binding/',
  'src/app/notice/',
  'src/app/react/',
  'src/app/svelte/',
  'src/app/vue/',
  'src/browser/',
  'src/testing/',
  'src/index.ts',
  'src/app/mirror/',
  'src/app/vite/',
] as const;
/** The core ends here. Up to here everything is pure and synchronous: time and randomness are passed in. */
const LAST_PURE = LAYERS.findLastIndex((layer) => layer.startsWith('src/core/'));
/** What a web page runs. Nothing of Node may be in it, or in what it imports. */
const IN_A_PAGE = 'src/browser/';
/** These speak to the public API only, and see nothing of each other. */
const OUTSIDE = /^(bin|examples)\//;

/** What they may see of the repository; everything else is private to the package. */
const publicEntries = [
  'src/index.ts',
  'src/api/client/index.ts',
  'src/app/collections/index.ts',
  'src/app/mirror/index.ts',
  'src/testing/index.ts',
  'crdts/index.ts',
];
/** The command also sees this folder, so that `hearsay doctor` and `GET /v1/doctor` run the same checks. */
const DIAGNOSIS = 'src/api/diagnosis/';
/** And this one, so that `hearsay export` and the console write the same CSV. */
const TEXT = 'src/api/text/';
/** And this file, so that commands and stores explain a full disk alike. */
const DISK_SPACE = 'src/platform/storage/disk-space.ts';
/** And this one, so that `start` prints the addresses that the node advertises. */
const ADDRESSES = 'src/platform/discovery/addresses.ts';
/** And this one, so that `doctor` and a node refuse the same installations of hyperswarm. */
const HYPERSWARM_PACKAGE = 'src/platform/transport/hyperswarm-package.ts';
/** And this folder, so that commands encrypt their requests as the client does. */
const SEALED_HTTP = 'src/platform/transport/sealed-http/';
/** And these, so that a command reads a schema and a backup file as a node does, before it writes or replaces data. */
const READERS = [
  'src/core/schema/catalog.ts',
  'src/core/schema/described-field.ts',
  'src/runtime/backup/coverage.ts',
  // For `--schema`, which converts values with the app's code as a member with rules does.
  'src/api/http/data/collection-files/columns.ts',
  'src/api/http/data/collection-files/shown-values.ts',
  'src/app/collections/schema-description/publish.ts',
];
/** And these, so that a command finds the owner's token without loading the library. */
const OWNER = ['src/api/store/as-owner.ts', 'src/platform/auth/owner.ts'];

/** And this one, so that commands build URLs as the client does. */
const URLS = 'src/api/client/http.ts';
/** And the simulators of hearsay itself, which only `hearsay simulate` offers to users. */
const SIMULATORS = 'src/testing/';

/** src/app may import these, what the two entry points below export, and the helpers. */
const APP_INTERFACE = [
  'src/api/access/',
  // What a member gives to a rule, and to the indexes of its rules.
  'src/core/replica/rules/validation/rule.ts',
  'src/core/replica/rules/validation/reader.ts',
  'src/core/replica/stock/stock-validation.ts',
  'src/api/types/api-indexes.ts',
];
const APP_ENTRIES = ['src/index.ts', 'src/api/client/index.ts'];
/** Public types that those do not export by name. `SpaceApi` is what `Store` and `Space` share. */
const APP_TYPES = ['SpaceApi', 'Grant', 'PublishedCollection', 'Written'];
/** These know no store and no replica: the meaning of records and rows, formats, limits, timers and checks. */
const APP_HELPERS = [
  /^crdts\/(?!engine\/|replica\.ts)/,
  /^src\/core\/(protocol|schema)\//,
  /^src\/core\/(cluster\/(backoff|notices|prefixes|space-name)|quorum\/levels|sync\/prefix-index)\.ts/,
  /^src\/platform\/(system\/|storage\/refusals\.ts|discovery\/addresses\.ts)/,
  /^src\/runtime\/node\/(limits|logger)\.ts/,
  /^src\/api\/(store\/emitter|text\/purge-groups)\.ts/,
];
/** These parts are clients or servers of their own, and share some code with those of the node. The lists may only shrink. */
const APP_EDGES: Readonly<Record<string, readonly string[]>> = {
  'src/app/collections/schema-description/': ['src/api/client/schema.ts'],
  'src/app/files/': [
    'src/platform/storage/indexeddb/side-database.ts',
    'src/platform/transport/contract.ts',
    'src/platform/transport/member-dial.ts',
  ],
  'src/app/mirror/': ['src/api/client/feed-session.ts', 'src/runtime/feed/consumer.ts'],
  'src/app/vite/': [
    'src/api/http/server/browsers.ts',
    'src/api/http/static/service-worker.ts',
    'src/api/store/open.ts',
    'src/platform/auth/issuer.ts',
    'src/platform/auth/key-file.ts',
    'src/platform/builds.ts',
    'src/platform/transport/contract.ts',
    'src/platform/transport/sealed-http/contract.ts',
    'src/runtime/leaves/oidc/options.ts',
  ],
};

/** These create a replica's components, or declare them. They may import any feature. */
const WIRING = [
  'src/core/replica/components.ts',
  'src/core/replica/contract.ts',
  'src/core/replica/leaf-role.ts',
  'src/core/replica/member-role.ts',
  'src/core/replica/replica.ts',
  'src/core/replica/role.ts',
  'src/core/replica/rule-features.ts',
];

/**
 * The features that give records a meaning of their own. `importers` are the other files of the core that import one.
 * These lists may only shrink. A file that needs to know something about a feature gets the answer from the wiring, as
 * the write rules do (src/core/replica/rules/validation/features.ts).
 */
const FEATURES = [
  {
    name: 'stocks',
    folders: ['crdts/stocks/', 'src/core/inspect/stock/', 'src/core/replica/stock/'],
    importers: [
      'crdts/deletes/cover.ts',
      'crdts/handles/handles.ts',
      'crdts/handles/host.ts',
      'crdts/handles/map-kinds.ts',
      'crdts/index.ts',
      'src/core/feed/page.ts',
      'src/core/inspect/explain.ts',
      'src/core/inspect/find.ts',
      'src/core/inspect/listing.ts',
      'src/core/inspect/place.ts',
      'src/core/replica/data/import-items.ts',
      'src/core/replica/data/pending-removals.ts',
      'src/core/replica/data/shown-records.ts',
      'src/core/replica/deadlines/batch-deadlines.ts',
      'src/core/replica/outcomes/lost-edits.ts',
      'src/core/replica/outcomes/lost-rows.ts',
      'src/core/replica/outcomes/withholding.ts',
      'src/core/replica/retries/revert.ts',
      'src/core/replica/rules/receiving/held-records.ts',
      'src/core/replica/rules/validation/reader.ts',
      'src/core/spaces/guests.ts',
    ],
  },
  {
    name: 'deadlines',
    folders: ['crdts/deadlines/', 'src/core/replica/deadlines/'],
    importers: [
      'crdts/engine/engine.ts',
      'crdts/handles/host.ts',
      'crdts/lists/list-order.ts',
      'src/core/inspect/explain.ts',
      'src/core/inspect/find.ts',
      'src/core/inspect/subject.ts',
      'src/core/replica/data/import-items.ts',
      'src/core/replica/data/pending-removals.ts',
      'src/core/replica/data/shown-records.ts',
      'src/core/replica/rules/validation/client-edits.ts',
      'src/core/schema/deleting.ts',
    ],
  },
  {
    name: 'the trash',
    folders: ['src/core/replica/trash/'],
    importers: [],
  },
];

/** The layer of a file, by its path from the root of the repository, as its place in `LAYERS`; -1 when none claims it. */
const layerOf = (path: string): number =>
  LAYERS.findLastIndex(
    (layer) =>
      path.startsWith(layer) &&
      !LAYERS.some((inner) => inner !== layer && inner.startsWith(layer) && path.startsWith(inner)),
  );

/** Names that pure layers must not mention: time, randomness, the outside world, and everything that is not synchronous. */
const forbiddenNames = new Set(
  (
    'setTimeout setInterval setImmediate queueMicrotask Promise PromiseLike ' +
    'performance console process Buffer fetch WebSocket require'
  ).split(' '),
);
/** Members of otherwise welcome objects, with the same fault. */
const forbiddenMembers = new Set(
  'Date.now Math.random crypto.getRandomValues crypto.randomUUID crypto.subtle'.split(' '),
);

/** What is wrong with one file, as `path:line what`; empty when it keeps to its layer. */
function violations(path: string, source: string): string[] {
  const layer = layerOf(path);
  if (layer < 0 && !OUTSIDE.test(path))
    return [`${path}:1 is in no layer: give its folder one in test/quick/project/layers.test.ts`];
  const isPure = layer >= 0 && layer <= LAST_PURE;
  const found: string[] = [];
  for (const node of parse(path, source)) {
    const imported = importedBy(node);
    const problem =
      (imported === undefined ? undefined : importProblem(path, layer, imported)) ??
      (isPure ? impurity(node) : undefined);
    if (problem !== undefined) found.push(`${path}:${lineOf(source, node.start)} ${problem}`);
  }
  return found;
}

function importProblem(path: string, layer: number, imported: string): string | undefined {
  const refused = `${LAYERS[layer] ?? 'what uses the package'} may not import '${imported}'`;
  if (/^[./]/.test(imported)) return mayReach(path, layer, imported) ? undefined : refused;
  if (packageOf(imported) === manifest.name) return OUTSIDE.test(path) ? undefined : refused;
  if (layer < 0 || layer > LAST_PURE) return undefined;
  return path.startsWith('src/core/protocol/') && packageOf(imported) === 'msgpackr' ? undefined : refused;
}

/** What a page does not have, as `path:line what`. Types count too: whoever writes for pages may not have those of Node. */
function nodesOwn(path: string, source: string): string[] {
  return parse(path, source).flatMap((node) => {
    const name = importedBy(node) ?? nameOf(node) ?? '';
    if (name !== 'Buffer' && !(name === importedBy(node) && isBuiltin(name))) return [];
    return [`${path}:${lineOf(source, node.start)} a page has no ${name}`];
  });
}

function mayReach(path: string, layer: number, imported: string): boolean {
  const target = posix.join(posix.dirname(path), imported);
  if (
    path.startsWith('bin/') &&
    [
      DIAGNOSIS,
      TEXT,
      DISK_SPACE,
      ADDRESSES,
      HYPERSWARM_PACKAGE,
      SEALED_HTTP,
      URLS,
      SIMULATORS,
      ...OWNER,
      ...READERS,
    ].some((folder) => target.startsWith(folder))
  )
    return true;
  if (OUTSIDE.test(path)) return publicEntries.includes(target) || topFolder(target) === topFolder(path);
  const targetLayer = layerOf(target);
  return targetLayer >= 0 && targetLayer <= layer;
}

/** `@scope/name/file` → `@scope/name`; `name/file` → `name`. */
function packageOf(imported: string): string {
  return /^(@[^/]+\/)?[^/]+/.exec(imported)?.[0] ?? imported;
}

function topFolder(path: string): string {
  return path.slice(0, path.indexOf('/') + 1);
}

// ---- Reading the syntax tree (ESTree with TypeScript's nodes) ----

interface Node {
  readonly type: string;
  readonly start: number;
  readonly [field: string]: unknown;
}

/** By source text. Several tests read each file, and parsing takes most of their time. */
const parsed = new Map<string, Node[]>();
afterAll(() => parsed.clear());

/** All nodes of a file that mean something, in source order; names of properties are not among them. */
function parse(path: string, source: string): Node[] {
  const known = parsed.get(source);
  if (known !== undefined) return known;
  const { program, errors } = parseSync(path, source);
  const error = errors[0];
  if (error !== undefined) throw new SyntaxError(`${path} does not parse: ${error.message}`);
  const nodes: Node[] = [];
  collect(program, nodes);
  parsed.set(source, nodes);
  return nodes;
}

function collect(value: unknown, nodes: Node[]): void {
  if (Array.isArray(value)) {
    for (const each of value) collect(each, nodes);
  } else if (isNode(value)) {
    nodes.push(value);
    for (const [field, child] of Object.entries(value)) {
      if (!isName(value, field)) collect(child, nodes);
    }
  }
}

/** Whether `field` of `node` is a plain name: `x.process`, `{ process: 1 }` and `import { a as b }` mention no global. */
function isName(node: Node, field: string): boolean {
  if (field === 'key' || field === 'property') return node['computed'] !== true;
  return ['label', 'imported', 'exported', 'qualifier'].includes(field);
}

function isNode(value: unknown): value is Node {
  return typeof value === 'object' && value !== null && 'type' in value && 'start' in value;
}

/** What a node imports, if it is any of the forms of import: static, re-export, dynamic, type, `import x = require()`. */
function importedBy(node: Node): string | undefined {
  const from = node.type === 'TSExternalModuleReference' ? node['expression'] : node['source'];
  return isNode(from) ? textOf(from) : undefined;
}

function impurity(node: Node): string | undefined {
  if (node.type === 'ImportExpression') return 'in the core, all is synchronous: no import()';
  if (node.type === 'AwaitExpression' || node['await'] === true) return 'in the core, all is synchronous: no await';
  if (node['async'] === true) return 'in the core, all is synchronous: no async';
  if (node.type === 'NewExpression' && nameOf(node['callee']) === 'Date' && isEmpty(node['arguments'])) {
    return 'in the core, time is an argument: no new Date()';
  }
  if (node.type === 'CallExpression' && nameOf(node['callee']) === 'Date') {
    return 'in the core, time is an argument: no Date()';
  }
  const name = nameOf(node);
  if (name === undefined || !(forbiddenNames.has(name) || forbiddenMembers.has(name))) return undefined;
  return `in the core, all is pure and synchronous: no ${name}`;
}

/** `x` → "x", `x.y` and `x['y']` → "x.y", the same behind `globalThis.`; undefined for anything else. */
function nameOf(value: unknown): string | undefined {
  if (!isNode(value)) return undefined;
  if (value.type === 'Identifier') return value['name'] as string;
  if (value.type !== 'MemberExpression') return undefined;
  const object = nameOf(value['object']);
  const property = value['computed'] === true ? textOf(value['property']) : nameOf(value['property']);
  if (object === undefined || property === undefined) return undefined;
  return object === 'globalThis' ? property : `${object}.${property}`;
}

function textOf(value: unknown): string | undefined {
  return isNode(value) && typeof value['value'] === 'string' ? value['value'] : undefined;
}

function isEmpty(value: unknown): boolean {
  return Array.isArray(value) && value.length === 0;
}

function lineOf(source: string, offset: number): number {
  return source.slice(0, offset).split('\n').length;
}

// ---- The repository ----

/** Every source file below `folder`, as paths from the root of the repository with `/`; none when there is no such folder. */
function sourceFiles(folder: string): string[] {
  let entries: string[];
  try {
    entries = readdirSync(join(repository, folder), { recursive: true, encoding: 'utf8' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
  return entries
    .map((entry) => posix.join(folder, entry.replaceAll('\\', '/')))
    .filter((path) => /\.[cm]?[jt]sx?$/.test(path) && !path.includes('/node_modules/'))
    .toSorted();
}

function read(path: string): string {
  return readFileSync(join(repository, path), 'utf8');
}

/** The files of a circle, each importing the next; none: there is no circle. */
function circleIn(imports: ReadonlyMap<string, readonly string[]>): readonly string[] {
  const done = new Set<string>();
  const way: string[] = [];
  const visit = (path: string): readonly string[] => {
    if (way.includes(path)) return way.slice(way.indexOf(path));
    if (done.has(path)) return [];
    way.push(path);
    for (const next of imports.get(path) ?? []) {
      const circle = visit(next);
      if (circle.length > 0) return circle;
    }
    way.pop();
    done.add(path);
    return [];
  };
  for (const path of imports.keys()) {
    const circle = visit(path);
    if (circle.length > 0) return circle;
  }
  return [];
}

/** The files themselves, and all that they import, directly or by way of others. */
function reachedFrom(paths: readonly string[]): string[] {
  const reached = new Set(paths);
  for (const path of reached) for (const next of filesImportedBy(path, isNoType)) reached.add(next);
  return [...reached];
}

/** Of types nothing is left to run. */
const isNoType = (node: Node): boolean => node['importKind'] !== 'type' && node['exportKind'] !== 'type';

const filesImportedBy = (path: string, counts: (node: Node) => boolean = () => true): string[] =>
  parse(path, read(path))
    .filter(counts)
    .map(importedBy)
    .filter((imported) => imported !== undefined && imported.startsWith('.'))
    .map((imported) => posix.join(posix.dirname(path), imported as string));

/** Each name that a file imports from another file, or exports from it. A whole module is `*`. */
const namesImportedBy = (path: string, source: string): { target: string; name: string }[] =>
  parse(path, source).flatMap((node) => {
    const imported = importedBy(node);
    if (!imported?.startsWith('.')) return [];
    const names = (node['specifiers'] as Node[] | undefined)?.map((each) => nameOf(each['imported'] ?? each['local']));
    const target = posix.join(posix.dirname(path), imported);
    return (names?.length ? names : ['*']).map((name) => ({ target, name: name ?? '*' }));
  });

/** What a file of src/app takes from below it, although it may not. */
function pastTheInterface(path: string, source: string): string[] {
  const exported = APP_ENTRIES.flatMap((entry) => namesImportedBy(entry, read(entry)));
  const edges = Object.entries(APP_EDGES).flatMap(([folder, files]) => (path.startsWith(folder) ? files : []));
  const allowed = ['src/app/', ...APP_INTERFACE, ...APP_ENTRIES, ...edges];
  return namesImportedBy(path, source)
    .filter(({ target }) => !allowed.some((each) => target.startsWith(each)))
    .filter(({ target, name }) => name === 'hostOf' || !APP_HELPERS.some((helper) => helper.test(target)))
    .filter(({ name }) => !APP_TYPES.includes(name))
    .filter(
      ({ target, name }) => name === '*' || !exported.some((each) => each.target === target && each.name === name),
    )
    .map(({ target, name }) => `${path} may not import ${name} from ${target}`);
}

describe('the sources', () => {
  test('src/app imports from below only its interface, public names and helpers', () => {
    expect(sourceFiles('src/app').flatMap((path) => pastTheInterface(path, read(path)))).toEqual([]);
  });

  test('src/app loads no engine, apart from the node that Vite runs', () => {
    const reached = reachedFrom(sourceFiles('src/app').filter((path) => !path.startsWith('src/app/vite/')));
    expect(reached).toContain('src/api/access/contract.ts');
    expect(reached).not.toContain('crdts/engine/engine.ts');
  });

  test.each(Object.entries(APP_EDGES))('%s still needs each file that it may import', (folder, files) => {
    expect(sourceFiles(folder).flatMap((path) => filesImportedBy(path))).toEqual(expect.arrayContaining([...files]));
  });

  test.each(['crdts', 'src', 'bin', 'examples'])('imports in %s/ only go down, and the core stays pure', (folder) => {
    expect(sourceFiles(folder).flatMap((path) => violations(path, read(path)))).toEqual([]);
  });

  test('no two files import each other, directly or indirectly', () => {
    const files = ['crdts', 'src', 'bin', 'examples'].flatMap(sourceFiles);
    expect(circleIn(new Map(files.map((path) => [path, filesImportedBy(path)])))).toEqual([]);
  });

  test.each(FEATURES)('in the core, only the wiring and the listed files import $name', ({ folders, importers }) => {
    const isOfFeature = (path: string): boolean => folders.some((folder) => path.startsWith(folder));
    const others = ['crdts', 'src/core']
      .flatMap(sourceFiles)
      .filter((path) => !isOfFeature(path) && !WIRING.includes(path));
    expect(others.filter((path) => filesImportedBy(path).some(isOfFeature))).toEqual(importers);
    // A folder that was renamed would pass unnoticed.
    expect(folders.filter((folder) => sourceFiles(folder).length === 0)).toEqual([]);
  });

  test('the HTTP API, its client and the console use only the types of the node', () => {
    const loaded = ['src/api/http', 'src/api/client', 'src/console']
      .flatMap(sourceFiles)
      .flatMap((path) => filesImportedBy(path, isNoType));
    // A client runs the same code for locks and for the consumer of a feed as a store does.
    expect(loaded.filter((path) => /^src\/runtime\/(?!coordination\/|feed\/consumer)/.test(path))).toEqual([]);
  });

  test('the Redis port reaches the store only through its contract', () => {
    const contract = 'src/api/redis/contract.ts';
    const helpers = [
      // Pure functions and constants.
      'crdts/engine/large-counters.ts',
      'src/api/http/json.ts',
      'src/api/writes/draft.ts',
      'src/api/writes/positions.ts',
      'src/core/cluster/fair-share.ts',
      'src/core/cluster/prefixes.ts',
      'src/core/protocol/unreachable.ts',
      'src/runtime/node/limits.ts',
    ];
    /** server.ts listens as the HTTP server does, and the type `Logger` is public. */
    const ofSockets = [
      'src/api/http/server/certificate.ts',
      'src/api/http/server/server.ts',
      'src/api/types/api-store.ts',
      'src/platform/system/open-files.ts',
    ];
    const isOwnOrDataModel = (path: string): boolean =>
      /^(src\/api\/redis\/|crdts\/(?!engine\/|handles\/host-owner))/.test(path);
    const imported = sourceFiles('src/api/redis').flatMap((path) => (path === contract ? [] : filesImportedBy(path)));
    expect(new Set(imported.filter((path) => !isOwnOrDataModel(path)))).toEqual(new Set([...helpers, ...ofSockets]));
    expect(filesImportedBy(contract, isNoType)).toEqual([]);
  });

  test('page code does not depend on Node', () => {
    const reached = reachedFrom(sourceFiles(IN_A_PAGE));
    expect(reached).toContain('src/platform/transport/noise.ts');
    expect(reached.flatMap((path) => nodesOwn(path, read(path)))).toEqual([]);
  });

  test.each([DIAGNOSIS, TEXT])('%s loads nothing of the library', (folder) => {
    expect(reachedFrom(sourceFiles(folder))).toEqual(sourceFiles(folder));
  });

  test.each([DISK_SPACE, ADDRESSES])('%s loads nothing of the library', (file) => {
    expect(reachedFrom([file])).toEqual([file]);
  });

  test('published code imports only packages that package.json declares', () => {
    const promised = { ...manifest.dependencies, ...manifest.optionalDependencies, ...manifest.peerDependencies };
    // These are published inside the bundles, with their licences.
    const bundled = ['@exodus/bytes', '@noble/curves', '@noble/hashes', 'csv-parse', 'modern-tar'];
    const inConsole = ['htm', 'preact', 'uplot'];
    const unpromised = ['crdts', 'src', 'bin']
      .flatMap(sourceFiles)
      .flatMap((path) => parse(path, read(path)).map((node) => ({ path, imported: importedBy(node) })))
      .filter(({ imported }) => imported !== undefined && !/^[./]/.test(imported) && !isBuiltin(imported))
      .filter(({ imported = '' }) => packageOf(imported) !== manifest.name && !(packageOf(imported) in promised))
      .filter(({ imported = '' }) => !bundled.includes(packageOf(imported)))
      .filter(
        ({ path, imported = '' }) => !(path.startsWith('src/console/') && inConsole.includes(packageOf(imported))),
      );
    expect(unpromised).toEqual([]);
  });
});

describe('the checker', () => {
  test.each([
    ['crdts/clock.ts', `import { Dot } from './dot.ts';`],
    ['crdts/types/set.ts', `export type { Clock } from '../clock.ts';`],
    ['src/core/replica/a.ts', `import { join } from '../../../crdts/index.ts'; import { x } from '../sync/link.ts';`],
    ['src/core/protocol/a.ts', `import { Packr } from 'msgpackr'; import { pack } from 'msgpackr/index-no-eval';`],
    ['src/api/http/a.ts', `import http from 'node:http'; import 'ws'; import '../../core/replica/a.ts';`],
    ['src/runtime/node/a.ts', `import '../../platform/storage/a.ts'; import '../mesh/mesh.ts'; import 'pino';`],
    ['src/testing/a.ts', `import { Node } from '../runtime/node/node.ts'; import '../../crdts/dot.ts';`],
    [
      'bin/hearsay.ts',
      `import { open } from '../src/index.ts'; import './table.ts'; import { Command } from 'commander';`,
    ],
    [
      'examples/cart.ts',
      `import { open } from 'hearsay'; import { simulate } from 'hearsay/testing'; import 'node:fs';`,
    ],
  ])('lets %s import downwards: %s', (path, source) => {
    expect(violations(path, source)).toEqual([]);
  });

  test.each([
    ['crdts/clock.ts', `import { x } from '../src/core/replica/a.ts';`],
    ['crdts/clock.ts', `import type { Logger } from 'pino';`],
    ['crdts/clock.ts', `import 'node:crypto';`],
    ['crdts/clock.ts', `import fs from 'fs';`],
    ['crdts/clock.ts', `import { x } from '../test/support.ts';`],
    ['crdts/clock.ts', `export * from '../src/index.ts';`],
    ['crdts/clock.ts', `export { a } from '../src/index.ts';`],
    ['crdts/clock.ts', `type A = import('../src/runtime/options/config.ts').Config;`],
    ['crdts/clock.ts', `import ws = require('ws');`],
    ['src/core/replica/a.ts', `import { Packr } from 'msgpackr';`],
    ['src/core/replica/a.ts', `import { put } from '../../platform/storage/lmdb/lmdb.ts';`],
    ['src/core/replica/a.ts', `import type { Config } from '../../runtime/options/config.ts';`],
    ['src/core/protocol/a.ts', `import { sha256 } from '@noble/hashes/sha2.js';`],
    ['src/core/protocol/a.ts', `import { x } from 'msgpackr-extract';`],
    ['src/core/protocol/a.ts', `import { hash } from 'node:crypto';`],
    ['src/core/sync/a.ts', `import type { Guard } from '../repair/guard.ts';`],
    ['src/api/http/a.ts', `import type { Store } from '../store/store.ts';`],
    ['src/api/http/a.ts', `const store = await import('../store/store.ts');`],
    ['src/api/http/a.ts', `import { open } from 'hearsay';`],
    ['src/runtime/coordination/a.ts', `import { Node } from '../node/node.ts';`],
    ['src/runtime/node/a.ts', `import { backupOf } from '../backup/backup.ts';`],
    ['src/runtime/node/a.ts', `import { table } from '../../../bin/table.ts';`],
    ['src/runtime/node/a.ts', `import { Store } from '../../api/store/store.ts';`],
    ['src/runtime/backup/a.ts', `import type { ApiStore } from '../../api/types/api-store.ts';`],
    ['examples/cart.ts', `import { diagnose } from '../src/api/diagnosis/diagnosis.ts';`],
    ['src/testing/a.ts', `import { x } from '../../test/support.ts';`],
    ['bin/hearsay.ts', `import { Node } from '../src/runtime/node/node.ts';`],
    ['bin/hearsay.ts', `import { Clock } from '../crdts/clock.ts';`],
    ['bin/hearsay.ts', `import '../examples/cart.ts';`],
    ['examples/cart.ts', `import { Lmdb } from '../src/platform/storage/lmdb/lmdb.ts';`],
  ])('refuses in %s: %s', (path, source) => {
    expect(violations(path, source)).toEqual([expect.stringContaining('may not import')]);
  });

  test.each([
    'const now = Date.now();',
    `const now = Date['now']();`,
    'const now = globalThis.Date.now();',
    'const now = new Date();',
    'const now = new Date;',
    'const now = Date();',
    'const randomness = Math.random();',
    'const randomness = globalThis.crypto.randomUUID();',
    'const now = performance.now();',
    'setTimeout(tick, 1);',
    'setInterval(tick, 1);',
    'setImmediate(tick);',
    'queueMicrotask(tick);',
    'globalThis.setTimeout(tick, 1);',
    `console.log('here');`,
    'const log = console;',
    'const home = process.env.HOME;',
    'const text = `${process.pid}`;',
    'const done = Promise.resolve();',
    'let done: Promise<void>;',
    'async function f() {}',
    'const f = async () => 1;',
    'const o = { async f() {} };',
    'await done;',
    'function* f(all: AsyncIterable<number>) { const bytes = Buffer.alloc(1); }',
    `const later = import('./dot.ts');`,
    `const fs = require('node:fs');`,
  ])('refuses in pure layers: %s', (source) => {
    expect(violations('crdts/clock.ts', source)).toHaveLength(1);
    expect(violations('src/core/replica/a.ts', source)).toHaveLength(1);
  });

  test.each([
    `import type { Engine } from '../../../crdts/engine/engine.ts';`,
    `import { hostOf } from '../../../crdts/handles/host-owner.ts';`,
    `import type { SpaceContext } from '../../api/store/space/context.ts';`,
    `import { Commit } from '../../runtime/node/write.ts';`,
    `import * as all from '../../api/store/store.ts';`,
    `const dial = await import('../../platform/transport/member-dial.ts');`,
  ])('refuses in src/app: %s', (source) => {
    expect(pastTheInterface('src/app/live/a.ts', source)).toHaveLength(1);
  });

  test('takes every file of the core for pure', () => {
    const files = ['crdts', 'src/core'].flatMap(sourceFiles);
    expect(files.filter((path) => violations(path, 'setTimeout(tick, 1);').length === 0)).toEqual([]);
  });

  test('leaves time, randomness and promises to the layers above the core', () => {
    expect(
      violations('src/platform/system/a.ts', 'export const now = async () => Date.now() + Math.random();'),
    ).toEqual([]);
  });

  test.each([
    '// Date.now() and Math.random() would be convenient here',
    '/** @returns a Promise; process.exit(1); await */',
    `const text = 'process.env, Date.now(), import("ws")';`,
    'const text = `await Promise ${1} setTimeout(`;',
    'const pattern = /console.log\\(Date.now\\(\\)\\)/;',
    'const then = new Date(now);',
    'const nonce = hello.process.nonce;',
    'const hello = { process: nonce, Promise: 1 };',
    'interface Hello { process: string; console(): void }',
    'class Peer { setTimeout() {} }',
    'const half = Math.floor(Date.UTC(2020) / 2);',
  ])('is not fooled by: %s', (source) => {
    expect(violations('crdts/clock.ts', source)).toEqual([]);
  });

  test.each([
    `import { createHash } from 'node:crypto';`,
    `import type { Server } from 'http';`,
    `export * from 'node:url';`,
    'const bytes = Buffer.alloc(1);',
    'const bytes = globalThis.Buffer.alloc(1);',
    'let bytes: Buffer;',
  ])('refuses in a page: %s', (source) => {
    expect(nodesOwn('src/browser/open.ts', source)).toEqual([expect.stringMatching(/^src\/browser\/open.ts:1 /)]);
  });

  test('lets a page use packages, files and what only looks like Node', () => {
    const source = `import { x25519 } from '@noble/curves/ed25519.js'; import './seal.ts'; const buffer = new ArrayBuffer(1);`;
    expect(nodesOwn('src/browser/open.ts', source)).toEqual([]);
  });

  test('names the file and the line of a violation', () => {
    expect(violations('crdts/clock.ts', `/* é — 🦉\n */\n\nconst now = Date.now();\n`)).toEqual([
      'crdts/clock.ts:4 in the core, all is pure and synchronous: no Date.now',
    ]);
  });

  test('refuses a file in no layer', () => {
    expect(violations('src/helpers/misc.ts', '')).toEqual([expect.stringContaining('is in no layer')]);
  });
});
