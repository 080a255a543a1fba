/** Where the package has its bundles for browsers, which a node serves. */

/** This file is two levels below dist, both when compiled and in a chunk of the bundle (rolldown.config.ts). */
const DIST = new URL(import.meta.url.endsWith('.ts') ? '../../dist/' : '../../', import.meta.url);

export const BROWSER_BUILD = new URL('browser/', DIST);
export const CONSOLE_BUILD = new URL('console/', DIST);
