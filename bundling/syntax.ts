/** Parsing and editing JavaScript and TypeScript text, for the build plugins in this directory. */
import { type ESTree, parseSync } from 'rolldown/utils';

export type Node = ESTree.Node;

export function parse(fileName: string, text: string): ESTree.Program {
  const { program, errors } = parseSync(fileName, text);
  if (errors[0] !== undefined) throw new Error(`Cannot parse ${fileName}: ${errors[0].message}`);
  return program;
}

/** Calls `visit` for `root` and every node below it. If `visit` returns false, the node's children are skipped. */
export function walk(
  root: unknown,
  visit: (node: Node, parent: Node | null) => boolean | void,
  parent: Node | null = null,
): void {
  if (typeof root !== 'object' || root === null) return;
  const node = 'type' in root ? (root as Node) : null;
  if (node !== null && visit(node, parent) === false) return;
  for (const child of Object.values(root)) walk(child, visit, node ?? parent);
}

/** The name of a class member, type member or object property. Null if it is private, quoted or computed. */
export function keyOf(node: Node): string | null {
  const isNamed = 'key' in node && node.key.type === 'Identifier' && !('computed' in node && node.computed);
  return isNamed ? (node.key as ESTree.IdentifierName).name : null;
}

export interface Replacement {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/** The replacements must not overlap. */
export function replaced(text: string, replacements: readonly Replacement[]): string {
  let result = '';
  let at = 0;
  for (const each of replacements.toSorted((a, b) => a.start - b.start)) {
    result += text.slice(at, each.start) + each.text;
    at = each.end;
  }
  return result + text.slice(at);
}
