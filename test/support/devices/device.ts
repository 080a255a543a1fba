/** Drives the app (app.ts) in this process or in a page, through one interface. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type BuildOptions } from 'esbuild';
import type { Page } from 'playwright-core';
import { buildRelease, type Version } from '../releases/released.ts';
import { App, type AppSpace, ENTRY_POINTS, type Library } from './app.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

type Remote<Local> = {
  readonly [Name in keyof Local]: Local[Name] extends (...values: infer Values) => infer Result
    ? (...values: Values) => Promise<Awaited<Result>>
    : never;
};

export type Device = Remote<Omit<App, 'inSpace'>> & { readonly space: (name: string) => Remote<AppSpace> };

function deviceOf(call: (method: keyof App, ...values: unknown[]) => Promise<unknown>): Device {
  return {
    open: async (options) => void (await call('open', options)),
    openSpace: async (name) => void (await call('openSpace', name)),
    close: async (name) => void (await call('close', name)),
    space: (name) =>
      new Proxy({} as Remote<AppSpace>, {
        get:
          (_, method) =>
          (...values: unknown[]) =>
            call('inSpace', name, method, values),
      }),
  };
}

export function leafOf(library: Library): Device {
  const app = new App(library);
  return deviceOf((method, ...values) => Reflect.apply(app[method], app, values));
}

declare const app: App;

/** The page must have loaded a script from `scriptOf`. */
export const deviceIn = (page: Page): Device =>
  deviceOf((...call) => page.evaluate(([method, ...values]) => Reflect.apply(app[method], app, values), call));

/** Returns the names of the app's entry points in the package at `dir`, each with the source of its types. */
export function entryPointsIn(dir: string): Map<string, string> {
  const { exports } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'));
  const found = new Map<string, string>();
  for (const name of ENTRY_POINTS) {
    const types: string | undefined = exports[name.replace('hearsay', '.')]?.types;
    if (types !== undefined) found.set(name, join(dir, types.replace(/dist\/(types\/)?(.*)\.d/, '$2')));
  }
  return found;
}

/** An earlier release is bundled from its sources. */
function aliasesIn(dir: string): BuildOptions['alias'] {
  const codec = ['platform/msgpack.ts', 'msgpack.ts'].map((file) => join(dir, 'src/browser', file)).find(existsSync);
  return {
    ...Object.fromEntries(entryPointsIn(dir)),
    hearsay: join(dir, 'src/browser/index.ts'),
    ...(codec && { 'msgpackr/index-no-eval': codec }),
  };
}

/** Returns a page's script, which defines the globals `hearsay` and `app`. Without a version, it has the build in dist/. */
export async function scriptOf(version?: Version): Promise<string> {
  const dir = version === undefined ? ROOT : buildRelease(version).dir;
  const names = [...entryPointsIn(dir).keys()];
  const contents = `${names.map((name, i) => `import * as part${i} from '${name}';`).join('')}
    import { App } from './test/support/devices/app.ts';
    window.hearsay = { ${names.map((_, i) => `...part${i}`).join()} };
    window.app = new App(window.hearsay);`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: ROOT },
    ...(version && { alias: aliasesIn(dir)! }),
    bundle: true,
    format: 'esm',
    target: 'es2022',
    logLevel: 'error',
    write: false,
  });
  return outputFiles[0]!.text;
}
