/**
 * A build plugin that gives internal methods and fields (internal-names.ts) short names, and removes the internal
 * methods that nothing in the bundle calls. Those serve members, metrics or the command line.
 *
 * All chunks of one build use the same names. Nothing outside that build sees them.
 */
import type { Plugin } from 'rolldown';
import { internalNames } from './internal-names.ts';
import { keyOf, type Node, parse, type Replacement, replaced, walk } from './syntax.ts';

/** The most frequent letters come first, because they compress best. */
const LETTERS = 'etnriaoscludfpmhgvybxwkjqzETNRIAOSCLUDFPMHGVYBXWKJQZ'.split('');
const SHORT_NAMES = [...LETTERS, ...LETTERS.flatMap((last) => LETTERS.map((first) => first + last))];

export function shorten(): Plugin {
  let internal: ReadonlySet<string>;
  let plan: Plan | undefined;
  return {
    name: 'shorten',
    buildEnd() {
      internal = internalNames([...this.getModuleIds()].filter((id) => !id.startsWith('\0')));
      plan = undefined;
    },
    renderChunk(code, { fileName }, _, { chunks }) {
      plan ??= planFor(
        Object.values(chunks).flatMap(({ modules }) =>
          Object.values(modules).map(({ code }) => parse('module.js', code ?? '')),
        ),
        new Set([...internal].filter((name) => Object.values(chunks).every(({ exports }) => !exports.includes(name)))),
      );
      return replaced(code, replacementsIn(parse(fileName, code), plan));
    },
  };
}

interface Plan {
  readonly shortNames: ReadonlyMap<string, string>;
  readonly unused: ReadonlySet<string>;
}

/** The identifier of the property that `node` reads or defines, if any. */
function propertyOf(node: Node): (Node & { readonly name: string }) | null {
  if (node.type === 'MemberExpression')
    return !node.computed && node.property.type === 'Identifier' ? node.property : null;
  return 'key' in node && node.key.type === 'Identifier' && !('computed' in node && node.computed) ? node.key : null;
}

const isUnusedMethod = (node: Node, unused: ReadonlySet<string>): boolean =>
  node.type === 'MethodDefinition' && unused.has(keyOf(node) ?? '');

function planFor(modules: readonly Node[], internal: ReadonlySet<string>): Plan {
  // Start with every method removed, and restore those that the remaining code reads.
  const unused = new Set(internal);
  const counts = new Map<string, number>();
  for (let size = -1; size !== unused.size; ) {
    size = unused.size;
    counts.clear();
    walk(modules, (node, parent) => {
      if (isUnusedMethod(node, unused)) return false;
      const name = propertyOf(node)?.name;
      if (name === undefined) return true;
      counts.set(name, (counts.get(name) ?? 0) + 1);
      if (node.type === 'MemberExpression' || parent?.type === 'ObjectPattern') unused.delete(name);
      return true;
    });
  }
  const free = SHORT_NAMES.filter((name) => !counts.has(name));
  const byUse = [...counts]
    .filter(([name]) => internal.has(name))
    .sort((a, b) => b[1] - a[1] || (a[0] < b[0] ? -1 : 1));
  return { unused, shortNames: new Map(byUse.map(([name], i) => [name, free[i] ?? name])) };
}

function replacementsIn(chunk: Node, { shortNames, unused }: Plan): Replacement[] {
  const replacements: Replacement[] = [];
  walk(chunk, (node) => {
    if (isUnusedMethod(node, unused)) {
      replacements.push({ start: node.start, end: node.end, text: '' });
      return false;
    }
    const property = propertyOf(node);
    const short = shortNames.get(property?.name ?? '');
    if (property === null || short === undefined) return true;
    const text = node.type === 'Property' && node.shorthand ? `${short}: ${property.name}` : short;
    replacements.push({ start: property.start, end: property.end, text });
    return true;
  });
  return replacements;
}
