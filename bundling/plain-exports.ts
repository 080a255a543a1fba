/**
 * A build plugin that makes a shared chunk export its bindings under their own minified names. The bundler gives each
 * of them a second name, and those pairs compress badly.
 *
 *     export{Xe as a}     import{a as t}from"./store.js"     →     export{Xe}     import{Xe as t}from"./store.js"
 *
 * Only the chunk `name` is changed. It must not be an entry point or be imported dynamically.
 */
import type { Plugin } from 'rolldown';
import { type Node, parse, type Replacement, replaced } from './syntax.ts';

export function plainExports(name: string): Plugin {
  return {
    name: 'plain-exports',
    generateBundle(_, bundle) {
      const chunks = Object.values(bundle).filter((file) => file.type === 'chunk');
      const shared = chunks.find((chunk) => chunk.name === name);
      if (shared === undefined) throw new Error(`There is no chunk named ${name}.`);
      const list = parse(shared.fileName, shared.code).body.find((node) => node.type === 'ExportNamedDeclaration');
      if (list === undefined) return;
      const locals = new Map(list.specifiers.map(({ exported, local }) => [nameOf(exported), nameOf(local)]));
      const text = `export{${[...new Set(locals.values())].sort().join()}};`;
      shared.code = replaced(shared.code, [{ start: list.start, end: list.end, text }]);
      for (const chunk of chunks.filter(({ imports }) => imports.includes(shared.fileName))) {
        const replacements: Replacement[] = [];
        for (const node of parse(chunk.fileName, chunk.code).body) {
          if (!('source' in node) || node.source?.value !== `./${shared.fileName}`) continue;
          if (!('specifiers' in node)) throw new Error(`${chunk.fileName} exports all of ${name}.`);
          for (const each of node.specifiers) {
            const [theirs, own] =
              each.type === 'ExportSpecifier'
                ? [each.local, each.exported]
                : ['imported' in each ? each.imported : each, each.local];
            const local = locals.get(nameOf(theirs));
            if (local === undefined) throw new Error(`${chunk.fileName} imports ${name} in an unsupported way.`);
            replacements.push({ start: each.start, end: each.end, text: `${local} as ${nameOf(own)}` });
          }
        }
        chunk.code = replaced(chunk.code, replacements);
      }
    },
  };
}

const nameOf = (node: Node): string => (node.type === 'Identifier' ? node.name : '');
