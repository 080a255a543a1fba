/** Loads the modules that the options `rules`, `authorize` and `backend` name, and notes their files for restarts.ts. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import * as vite from 'vite';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type AnyRule, isRule } from '../../core/replica/rules/validation/rule.ts';
import type { ServerFiles } from './restarts.ts';
import type { Backend, Identify, Authorize } from '../../index.ts';

type Server = vite.ViteDevServer | vite.PreviewServer;
type Exports = { readonly default?: unknown; readonly authorize?: unknown; readonly identify?: unknown };
type RightsFunctions = { readonly authorize?: Authorize | undefined; readonly identify?: Identify | undefined };

/** By default Vite keeps syntax that this Node may lack, such as `await using`. */
const oxc = { target: `node${process.versions.node}` };

/** Throws `InvalidOption`, and whatever the module throws. */
export async function loadRules(server: Server, files: ServerFiles, file: string): Promise<AnyRule[]> {
  const module = await load(
    server,
    files,
    file,
    'The option rules needs Vite 6.1. Import the rules and pass them as validate.',
  );
  const rules = [module.default].flat();
  if (rules.length > 0 && rules.every(isRule)) return rules;
  throw new HearsayError('InvalidOption', `The default export of ${file} must be a rule or an array of rules.`);
}

/** With a sign-in provider, `identify` alone is enough. Throws like `loadRules`. */
export async function loadAuthorize(
  server: Server,
  files: ServerFiles,
  file: string,
  hasProvider: boolean,
): Promise<RightsFunctions> {
  const { authorize, identify } = await load(
    server,
    files,
    file,
    'A file as authorize needs Vite 6.1. Import the function and pass it.',
  );
  if (typeof authorize === 'function' || (hasProvider && authorize === undefined && identify !== undefined))
    return { authorize, identify } as RightsFunctions;
  throw new HearsayError('InvalidOption', `${file} must export a function named authorize.`);
}

/** Throws like `loadRules`. */
export async function loadBackend(server: Server, files: ServerFiles, file: string): Promise<Backend> {
  const { default: backend } = await load(server, files, file, 'The option backend needs Vite 6.1.');
  if (typeof backend === 'object' && backend !== null && Object.keys(backend).length > 0) return backend;
  throw new HearsayError('InvalidOption', `The default export of ${file} must be an object such as { functions }.`);
}

async function load(server: Server, files: ServerFiles, file: string, ifTooOld: string): Promise<Exports> {
  if (vite.runnerImport === undefined) throw new HearsayError('InvalidOption', ifTooOld);
  const { root } = server.config;
  const path = vite.normalizePath(resolve(root, file));
  files.noteLoading(path);
  const { module, dependencies } = await vite.runnerImport<Exports>(path, { root, logLevel: 'silent', oxc });
  files.noteLoaded(path, dependencies);
  // Vite watches only its root, and what pages import.
  if ('watcher' in server)
    server.watcher.add([path, ...dependencies].filter((each) => existsSync(each) && !each.startsWith(`${root}/`)));
  return module;
}
