/** Fills src/platform/system/embedded-builds.ts from dist/browser and dist/console, which must be built first. */
import { readdirSync, readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import type { Plugin } from 'rolldown';
import type { BuildName, EmbeddedFiles } from '../src/platform/system/embedded-builds.ts';

function filesOf(build: BuildName): EmbeddedFiles {
  const dir = new URL(`../dist/${build}/`, import.meta.url);
  const encode = (name: string): string => {
    const text = readFileSync(new URL(name, dir), 'utf8').replace(/^\/\/# sourceMappingURL=.*$/m, '');
    return gzipSync(text, { level: 9 }).toString('base64');
  };
  const names = readdirSync(dir).filter((name) => !name.endsWith('.map'));
  return Object.fromEntries(names.toSorted().map((name) => [name, encode(name)]));
}

export const embeddedBuilds: Plugin = {
  name: 'embedded-builds',
  transform: {
    filter: { id: /system[/\\]embedded-builds\.ts$/ },
    handler: () => ({
      code: `export default ${JSON.stringify({ browser: filesOf('browser'), console: filesOf('console') })};`,
      // A source map would hold the files a second time.
      map: { mappings: '' },
    }),
  },
};
