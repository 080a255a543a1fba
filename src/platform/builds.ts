/**
 * Finds the builds for browsers that a node serves: the store for pages, and the console.
 *
 * They are directories of the package. An app that has bundled hearsay lacks those, and gets the embedded copies.
 */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { BuildName, EmbeddedFiles } from './system/embedded-builds.ts';
import { ownUrl } from './system/modules.ts';

/** A directory, or its files. */
export type Build = string | EmbeddedFiles;

/** Where this code runs within the package: as source, as compiled by tsc, or in a chunk (bundling/node.ts). */
const IN_PACKAGE = /\/((dist\/)?src\/platform\/system|dist\/node\/chunks)\/[^/]+$/;

/** Returns undefined in an app's bundle. A directory of the same name there is the app's, and must not become public. */
export function buildDirOf(name: BuildName): string | undefined {
  if (!IN_PACKAGE.test(ownUrl())) return undefined;
  const dist = ownUrl().replace(IN_PACKAGE, '/dist');
  return existsSync(fileURLToPath(`${dist}/bin/hearsay.js`)) ? fileURLToPath(`${dist}/${name}/`) : undefined;
}

export async function loadBuild(name: BuildName): Promise<Build> {
  return buildDirOf(name) ?? (await import('./system/embedded-builds.ts')).default[name];
}
