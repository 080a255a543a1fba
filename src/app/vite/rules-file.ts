/** Loads the module that the option `rules` names, and restarts the development server when it or an import changes. */
import { resolve } from 'node:path';
import * as vite from 'vite';
import { HearsayError } from '../../../crdts/error.ts';
import { type AnyRule, isRule } from '../../core/replica/rules/rule.ts';

/** Throws `InvalidOption`, and whatever the module throws. */
export async function loadRules(server: vite.ViteDevServer | vite.PreviewServer, file: string): Promise<AnyRule[]> {
  if (vite.runnerImport === undefined)
    throw new HearsayError(
      'InvalidOption',
      'The option rules needs Vite 6.1. Import the rules and pass them as validate.',
    );
  const { root } = server.config;
  const path = vite.normalizePath(resolve(root, file));
  /** Empty until the module has loaded. Any file may be the one that repairs it. */
  const files: string[] = [];
  if ('watcher' in server) {
    server.watcher.on('change', (changed) => {
      if (files.length === 0 || files.includes(vite.normalizePath(changed))) void server.restart();
    });
  }
  const { module, dependencies } = await vite.runnerImport<{ default?: unknown }>(path, { root, logLevel: 'silent' });
  files.push(path, ...dependencies);
  const rules = [module.default].flat();
  if (rules.length > 0 && rules.every(isRule)) return rules;
  throw new HearsayError('InvalidOption', `The default export of ${file} must be a rule or an array of rules.`);
}
