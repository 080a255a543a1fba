/**
 * dist/browser and dist/console as a module, so that an app's bundler takes them along. Source maps are left out.
 * The build fills this module (bundling/embedded-builds.ts).
 */

export type BuildName = 'browser' | 'console';

/** Each file's name, and its gzipped contents in base64. */
export type EmbeddedFiles = Readonly<Record<string, string>>;

const builds: Readonly<Record<BuildName, EmbeddedFiles>> = { browser: {}, console: {} };

export default builds;
