/**
 * Loads the modules that `hearsay start --rules`, `--authorize`, `--backend`, `hearsay schema` and `hearsay mirror --collections` name.
 * One usually imports the app's `schema.ts`, which Node 20 cannot load.
 * Later versions cannot either if it has an enum, or an import without an extension. The app's own tsx or Vite
 * loads such a module.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Definition, Schema } from '../../src/app/collections/index.ts';
import type { AnyRule, Authorize, Backend, Identify } from '../../src/index.ts';
import { usageFailure } from '../output/failure.ts';
import { oneLine } from '../output/output.ts';

const HINT =
  "The file's default export must be a rule or an array of rules, as in: export default [schemaRule(todos), rowRules(todos, { … })]";
const AUTHORIZE_HINT =
  "The file must export the function by name, as in: export async function authorize({ user, claims, space }) { return 'write'; }";
const COLLECTIONS_HINT =
  "The file must export a schema or collections, as in: export const tasks = defineCollection('tasks', { … })";
const BACKEND_HINT =
  "The file's default export must be an object, as in: export default { validate, authorize, functions }";
const TOOL_HINT =
  'If it uses TypeScript, run "npm install tsx" in the project that has this file. hearsay then loads it with tsx.';

/** Node throws these, or a `SyntaxError`, for a module that is written for a bundler. None of its code has run then. */
const BUNDLER_CODES = [
  'ERR_UNKNOWN_FILE_EXTENSION',
  'ERR_MODULE_NOT_FOUND',
  'ERR_UNSUPPORTED_DIR_IMPORT',
  'ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING',
];

type Exports = {
  readonly default?: unknown;
  readonly authorize?: unknown;
  readonly identify?: unknown;
  readonly __esModule?: unknown;
};
type Tsx = { tsImport(url: string, parent: string): Promise<Exports> };
type Vite = { runnerImport?(path: string, config: object): Promise<{ module: Exports }> };
/** An entry of `exports` in a package.json. */
type Target = string | { readonly import?: Target; readonly default?: Target };

export async function rulesIn(file: string): Promise<readonly AnyRule[]> {
  const rules = [defaultOf(await load(file, 'the rules', HINT))].flat();
  if (rules.length === 0 || !rules.every(isRule)) throw usageFailure(`${oneLine(file)} exports no rule.`, HINT);
  return rules;
}

export interface RightsFunctions {
  readonly authorize?: Authorize | undefined;
  readonly identify?: Identify | undefined;
}

/**
 * The exports are named, so that one file can have the rules too, and a rule is never mistaken for them. With a sign-in
 * provider, `identify` alone is enough.
 */
export async function authorizeIn(file: string, hasProvider: boolean): Promise<RightsFunctions> {
  const exports = await load(file, 'authorize', AUTHORIZE_HINT);
  const { authorize = Object(exports.default).authorize, identify = Object(exports.default).identify } = exports;
  if (typeof authorize === 'function' || (hasProvider && authorize === undefined && identify !== undefined))
    return { authorize, identify } as RightsFunctions;
  throw usageFailure(`${oneLine(file)} exports no function named authorize.`, AUTHORIZE_HINT);
}

/** `open` checks the parts, and refuses one that is misspelt. */
export async function backendIn(file: string): Promise<Backend> {
  const backend = defaultOf(await load(file, 'the backend', BACKEND_HINT));
  if (typeof backend === 'object' && backend !== null && Object.keys(backend).length > 0) return backend;
  throw usageFailure(`${oneLine(file)} exports no backend.`, BACKEND_HINT);
}

type Collections = readonly (Schema | Definition)[];

/** Returns the exported schemas and collections, also those in an exported array or in the default export. */
export async function collectionsIn(file: string): Promise<Collections> {
  const exports = await load(file, 'the collections', COLLECTIONS_HINT);
  const values: unknown[] = [...Object.values(exports), ...Object.values(Object(exports.default) as object)];
  const found = values.flat().filter((value) => isCollection(Object(value)) || isSchema(Object(value)));
  if (found.length === 0) throw usageFailure(`${oneLine(file)} exports no collection.`, COLLECTIONS_HINT);
  return found as Collections;
}

const isCollection = (value: { columns?: unknown }): boolean => value.columns instanceof Map && 'under' in value;
const isSchema = (value: { areas?: unknown }): boolean => Array.isArray(value.areas) && 'without' in value;

async function load(file: string, what: string, usage: string): Promise<Exports> {
  const path = resolve(file);
  const cannotLoad = (why: unknown, hint: string): Error =>
    usageFailure(`Cannot load ${what} in ${oneLine(file)}: ${oneLine(messageOf(why))}`, hint);
  if (!existsSync(path)) throw cannotLoad('there is no such file.', usage);
  return (import(pathToFileURL(path).href) as Promise<Exports>).catch(async (error: unknown) => {
    if (!needsTool(error)) throw cannotLoad(error, usage);
    const loaded = await loadWithTool(path).catch((cause: unknown) => Promise.reject(cannotLoad(cause, usage)));
    return loaded ?? Promise.reject(cannotLoad(error, TOOL_HINT));
  });
}

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

const needsTool = (error: unknown): boolean =>
  error instanceof SyntaxError || BUNDLER_CODES.includes(Object(error).code as string);

/** `open` refuses a rule from a copy of hearsay that does not fit. That of 0.6.0 has `judgeBatch`, and no number. */
const isRule = (rule: unknown): rule is AnyRule =>
  typeof rule === 'function' || 'questionsAbout' in Object(rule) || 'judgeBatch' in Object(rule);

/** A module that was compiled to CommonJS has all its exports in the default one. */
function defaultOf({ default: exported }: Exports): unknown {
  const inner = Object(exported) as Exports;
  return inner.__esModule === true ? inner.default : exported;
}

/** Resolves to undefined if the project has neither tsx nor Vite 6.1 or later. */
async function loadWithTool(path: string): Promise<Exports | undefined> {
  const url = pathToFileURL(path).href;
  const tsx = await importFrom<Tsx>(path, 'tsx', './esm/api');
  if (tsx !== undefined) return tsx.tsImport(url, url);
  const vite = await importFrom<Vite>(path, 'vite', '.');
  // By default Vite keeps syntax that this Node may lack, such as `await using`.
  const oxc = { target: `node${process.versions.node}` };
  return (await vite?.runnerImport?.(path, { root: dirname(path), logLevel: 'silent', oxc }))?.module;
}

/**
 * Imports an entry point of a package as the file at `path` would. Resolves to undefined if it is not installed there.
 * Node resolves from another file only for `require`, and the CommonJS builds of these tools do not work here.
 */
async function importFrom<Package>(path: string, name: string, entry: string): Promise<Package | undefined> {
  const require = createRequire(path);
  let manifest: string;
  try {
    manifest = require.resolve(`${name}/package.json`);
  } catch {
    return undefined;
  }
  let target = (require(manifest) as { exports?: Record<string, Target> }).exports?.[entry];
  while (typeof target === 'object') target = target.import ?? target.default;
  return target === undefined ? undefined : ((await import(new URL(target, pathToFileURL(manifest)).href)) as Package);
}
