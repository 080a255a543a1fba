/**
 * Finds the names of methods and class fields that only the bundle itself uses. A minifier must keep every property
 * name, because it cannot tell who else reads it. With the types at hand, we can.
 *
 * A name is *internal* if a class declares it, a type declares it as a function, or it is one of the parts that a
 * component is built from (`isWiring`), and none of these keeps it:
 *
 *     data       another type or object literal has it as a plain value, which may be stored, logged or sent to a tab
 *     public     it is a member of a type that can be reached from the exports of `hearsay`
 *     add-ons    it appears in `hearsay/yjs` or another entry point that a page loads beside the bundle
 *     platform   the language, the DOM or a bundled package declares it
 *     text       it appears as a string, so it may be looked up by name
 *
 * Names are compared by spelling alone, so a doubt keeps a name. Not detected: a name that is put together at run time.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { keyOf, type Node, parse, walk } from './syntax.ts';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const ADD_ONS = /^(src\/(documents|live|collections|accounts|files|react)\/|crdts\/document-log\.ts)/;

/** `bundled`: the paths of all modules in the bundle. */
export function internalNames(bundled: readonly string[]): ReadonlySet<string> {
  const sources = new Map(sourcePaths().map((path) => [path, parse(path, read(join(ROOT, path)))]));
  const isBundled = new Set(bundled.map((path) => path.replaceAll('\\', '/')));
  const members = new Set<string>();
  const kept = new Set([...publicNames(sources), ...platformNames(bundled)]);
  for (const [path, program] of sources) {
    if (ADD_ONS.test(path)) walk(program, (node) => void (node.type === 'Identifier' && kept.add(node.name)));
    else if (isBundled.has(join(ROOT, path).replaceAll('\\', '/'))) classify(program, members, kept);
  }
  return new Set([...members].filter((name) => !kept.has(name)));
}

const read = (path: string): string => readFileSync(path, 'utf8');

/** The simulator and the console are left out, because nothing in a page refers to them. */
const sourcePaths = (): string[] =>
  ['crdts', 'src']
    .flatMap((dir) =>
      readdirSync(join(ROOT, dir), { recursive: true, encoding: 'utf8' }).map((name) => `${dir}/${name}`),
    )
    .map((path) => path.replaceAll('\\', '/'))
    .filter((path) => path.endsWith('.ts') && !/^src\/(testing|console)\//.test(path));

const isFunction = (node: Node | undefined): boolean =>
  node?.type === 'TSFunctionType' || node?.type === 'FunctionExpression' || node?.type === 'ArrowFunctionExpression';

function classify(program: Node, members: Set<string>, kept: Set<string>): void {
  const wiring = new Set<Node | null>();
  walk(program, (node, parent) => {
    if (node.type === 'Literal' && typeof node.value === 'string') kept.add(node.value);
    if (node.type === 'TemplateElement') kept.add(node.value.raw);
    if (isWiring(node, parent)) wiring.add(node);
    const name = keyOf(node);
    if (name === null) return;
    if (node.type === 'TSPropertySignature')
      (wiring.has(parent) || isFunction(node.typeAnnotation?.typeAnnotation) ? members : kept).add(name);
    else if (node.type !== 'Property') members.add(name);
    else if (parent?.type === 'ObjectExpression' && !wiring.has(parent) && !isFunction(node.value)) kept.add(name);
  });
}

/** Whether an interface or an object literal lists what a component is built from. Such objects never leave the bundle. */
function isWiring(node: Node, parent: Node | null): boolean {
  if (node.type === 'TSInterfaceBody')
    return parent?.type === 'TSInterfaceDeclaration' && /^Core$|(Parts|Hooks)$/.test(parent.id.name);
  if (node.type !== 'ObjectExpression') return false;
  if (parent?.type === 'NewExpression') return !nameOf(parent.callee).endsWith('Error');
  return node.properties.some((each) => keyOf(each) === 'core' || keyOf(each) === 'engine');
}

/** The members of the types that `hearsay` exports, of the types that those mention, and so on. */
function publicNames(sources: ReadonlyMap<string, Node>): ReadonlySet<string> {
  const names = new Set<string>();
  const visited = new Set<string>();
  const collect = (path: string, root: Node | undefined): void =>
    walk(root, (node) => {
      if (node.type === 'Identifier') visit(path, node.name);
      const isHidden = 'key' in node && (node.key.type === 'PrivateIdentifier' || keyOf(node) === 'constructor');
      return !isHidden && node.type !== 'BlockStatement' && !('static' in node && node.static);
    });
  /** Follows imports, because an internal type can have the name of a public one. */
  const visit = (path: string, name: string): void => {
    if (visited.has(`${path} ${name}`)) return;
    visited.add(`${path} ${name}`);
    names.add(name);
    const program = sources.get(path);
    for (const statement of program?.type === 'Program' ? program.body : []) {
      const node = ('declaration' in statement && statement.declaration) || statement;
      if (isTypeNamed(node, name)) collect(path, node);
      if (!('source' in node) || node.source?.type !== 'Literal') continue;
      const imported = posix.join(path, '..', String(node.source.value));
      for (const original of originalsIn(node, name)) visit(imported, original);
    }
  };
  collect('src/index.ts', sources.get('src/index.ts'));
  return names;
}

const isTypeNamed = (node: Node, name: string): boolean =>
  /^(TSInterface|TSTypeAlias|Class)Declaration$/.test(node.type) && 'id' in node && nameOf(node.id) === name;

const nameOf = (node: Node | null): string => (node?.type === 'Identifier' ? node.name : '');

/** What `name` is called in the module that `statement` imports or re-exports. */
function originalsIn(statement: Node, name: string): string[] {
  if (statement.type === 'ExportAllDeclaration') return [name];
  return ('specifiers' in statement ? statement.specifiers : []).flatMap((each) => {
    if (each.type === 'ImportSpecifier') return each.local.name === name ? [nameOf(each.imported)] : [];
    return each.type === 'ExportSpecifier' && nameOf(each.exported) === name ? [nameOf(each.local)] : [];
  });
}

/** Every word in TypeScript's declarations of the language and the DOM, and in the bundled packages. */
function platformNames(bundled: readonly string[]): string[] {
  const typescript = createRequire(createRequire(import.meta.url).resolve('typescript/package.json'));
  const compiler = typescript.resolve(`@typescript/typescript-${process.platform}-${process.arch}/package.json`);
  const lib = join(dirname(compiler), 'lib');
  const declarations = readdirSync(lib).filter((name) => /^lib\.(es|dom)/.test(name));
  return [
    ...declarations.map((name) => join(lib, name)),
    ...bundled.filter((path) => path.includes('node_modules')),
  ].flatMap(
    (path) =>
      read(path)
        .replace(/\/\*[^]*?\*\//g, '')
        .match(/[\w$]+/g) ?? [],
  );
}
