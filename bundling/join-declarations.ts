/**
 * A build plugin that rewrites a chunk's top-level declarations as `let`, with arrow functions for functions. The
 * minifier can then join them into a few statements, which saves a keyword for each.
 *
 *     function f(a) { return a; } const B = 1;   →   let f = (a) => { return a; }; let B = 1;
 *
 * An arrow function is not hoisted. A function is therefore left alone if code that runs before its declaration may
 * reach it, and also if it is a generator or mentions `this` or `arguments`.
 */
import type { Plugin } from 'rolldown';
import { type Node, parse, type Replacement, replaced, walk } from './syntax.ts';

export function joinDeclarations(): Plugin {
  return { name: 'join-declarations', renderChunk: (code, { fileName }) => withLets(fileName, code) };
}

export function withLets(fileName: string, code: string): string {
  const { body } = parse(fileName, code);
  const declarations = new Map(body.flatMap((statement) => namesOf(statement).map((name) => [name, statement])));
  /** The top-level names that the statements so far may have used when they ran. */
  const reached = new Set<string>();
  const reach = (root: Node | undefined, isRunning: boolean): void =>
    walk(root, (node, parent) => {
      if (isProperty(node, parent) || (!isRunning && isDeferred(node, parent))) return false;
      if (node.type === 'Identifier' && !reached.has(node.name)) {
        reached.add(node.name);
        reach(declarations.get(node.name), true);
      }
      // A function that is passed to a call, or called at once, may run now.
      if (!isRunning && (node.type === 'CallExpression' || node.type === 'NewExpression')) reach(node, true);
      return true;
    });
  const replacements: Replacement[] = [];
  for (const statement of body) {
    const { start, end } = statement;
    if (statement.type === 'FunctionDeclaration') {
      const { id, body: block } = statement;
      if (id === null || block === null || statement.generator || reached.has(id.name) || usesThis(statement)) continue;
      const head = `let ${id.name} = ${statement.async ? 'async' : ''}${code.slice(id.end, block.start)} =>`;
      replacements.push({ start, end, text: `${head} ${code.slice(block.start, end)};` });
    } else if (statement.type !== 'ExportNamedDeclaration') reach(statement, false);
    if (statement.type !== 'VariableDeclaration') continue;
    const isClass = statement.declarations.every(({ init }) => init?.type === 'ClassExpression');
    if (statement.kind === 'const' || isClass)
      replacements.push({ start, end: start + statement.kind.length, text: 'let' });
  }
  return replaced(code, replacements);
}

function namesOf(statement: Node): string[] {
  if (statement.type === 'FunctionDeclaration' || statement.type === 'ClassDeclaration')
    return statement.id === null ? [] : [statement.id.name];
  const names: string[] = [];
  for (const { id } of statement.type === 'VariableDeclaration' ? statement.declarations : [])
    walk(id, (node) => void (node.type === 'Identifier' && names.push(node.name)));
  return names;
}

/** Whether the node is the name in `a.name` or `{ name: b }`. */
function isProperty(node: Node, parent: Node | null): boolean {
  if (parent === null || ('computed' in parent && parent.computed)) return false;
  if (parent.type === 'MemberExpression') return parent.property === node;
  return 'key' in parent && parent.key === node && !('value' in parent && parent.value === node);
}

/** Whether running the statement that contains the node does not evaluate it. */
function isDeferred(node: Node, parent: Node | null): boolean {
  if (node.type === 'FunctionExpression' || node.type === 'ArrowFunctionExpression') return true;
  if (parent?.type === 'PropertyDefinition') return !parent.static && parent.value === node;
  return (parent?.type === 'VariableDeclarator' || parent?.type === 'ClassExpression') && parent.id === node;
}

function usesThis(root: Node): boolean {
  let isUsed = false;
  walk(root, (node) => {
    isUsed ||= node.type === 'ThisExpression' || (node.type === 'Identifier' && node.name === 'arguments');
  });
  return isUsed;
}
