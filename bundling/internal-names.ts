/**
 * Finds the names of methods and class fields that only the bundle itself uses. A minifier must keep every property
 * name, because it cannot tell who else reads it. With the types at hand, we can.
 *
 * A name is *internal* if a class declares it, or a type declares it as a function, and none of these keeps it:
 *
 *     data       a type or an object literal has it as a plain value, which may be stored, logged or sent to a tab
 *     public     it is a member of a type that can be reached from the exports of `hearsay`
 *     add-ons    it appears in `hearsay/yjs` or another entry point that a page loads beside the bundle
 *     platform   the language, the DOM or a bundled package declares it
 *     text       it appears as a string, so it may be looked up by name
 *
 * Names are compared by spelling alone, so a doubt keeps a name. Not detected: a name that is put together at run time.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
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

/** The simulator and the console are left out, because a type of theirs could be taken for a public one of that name. */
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
  walk(program, (node, parent) => {
    if (node.type === 'Literal' && typeof node.value === 'string') kept.add(node.value);
    if (node.type === 'TemplateElement') kept.add(node.value.raw);
    const name = keyOf(node);
    if (name === null) return;
    if (node.type === 'TSPropertySignature')
      (isFunction(node.typeAnnotation?.typeAnnotation) ? members : kept).add(name);
    else if (node.type !== 'Property') members.add(name);
    else if (parent?.type === 'ObjectExpression' && !isFunction(node.value)) kept.add(name);
  });
}

/** The members of the types that `hearsay` exports, of the types that those mention, and so on. */
function publicNames(sources: ReadonlyMap<string, Node>): ReadonlySet<string> {
  const declarations: (readonly [name: string, declaration: Node])[] = [];
  walk([...sources.values()], (node) => {
    if (
      /^(TSInterface|TSTypeAlias|Class)Declaration$/.test(node.type) &&
      'id' in node &&
      node.id?.type === 'Identifier'
    )
      declarations.push([node.id.name, node]);
    // `import { A as B }` makes B another name for A.
    if (node.type === 'ImportSpecifier') declarations.push([node.local.name, node.imported]);
  });
  const names = new Set<string>();
  const collect = (node: Node): boolean => {
    if (node.type === 'Identifier') names.add(node.name);
    const isHidden = 'key' in node && (node.key.type === 'PrivateIdentifier' || keyOf(node) === 'constructor');
    return !isHidden && node.type !== 'BlockStatement' && !('static' in node && node.static);
  };
  walk(sources.get('src/index.ts'), collect);
  // A set's iterator also visits what is added meanwhile.
  for (const name of names) for (const [declared, node] of declarations) if (declared === name) walk(node, collect);
  return names;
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
