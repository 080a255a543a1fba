/**
 * Keeps packages out of the command's bundle, and makes the bundle load them with `require`.
 *
 * To import a CommonJS package, Node first scans its source for the names that it exports. That takes a third of the time that
 * `hearsay start` needs to load. `import()` is left as it is, so an optional package stays optional.
 */
import type { Plugin } from 'rolldown';

const PREFIX = '\0required:';
const SUFFIX = '.cjs';

export function required(packages: readonly string[]): Plugin {
  return {
    name: 'required',
    resolveId: {
      filter: { id: /^[^.]/ },
      handler(id, _importer, { kind }) {
        if (!packages.some((name) => `${id}/`.startsWith(`${name}/`))) return null;
        return kind === 'import-statement' ? PREFIX + id + SUFFIX : { id, external: true };
      },
    },
    load: {
      filter: { id: /required:/ },
      handler: (id) => `module.exports = require('${id.slice(PREFIX.length, -SUFFIX.length)}');`,
    },
  };
}
