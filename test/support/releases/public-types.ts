/**
 * Lists the types that the package exports, as the compiler sees them: one line per export or member.
 *
 * Only exported types and those of other packages appear by name. Any other type is written out, so a line does not change when a
 * declaration is renamed, moved or inherited. An unexported class is internal, and appears as `object`.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  API,
  type Checker,
  ModifierFlags,
  type Signature,
  SignatureKind,
  type Symbol as Declared,
  SymbolFlags,
  type Type,
} from 'typescript/unstable/sync';

const root = fileURLToPath(new URL('../../..', import.meta.url));
/** Unexported types nest at most this deep in a line. */
const DEPTH_MAX = 3;

/** The name and the source file of each entry point. */
export function entryPoints(): (readonly [name: string, path: string])[] {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    exports: Record<string, { types?: string }>;
  };
  return Object.entries(exports).flatMap(([name, { types }]) =>
    types === undefined
      ? []
      : [[`hearsay${name.slice(1)}`, types.replace('./dist/types/', '').replace('.d.ts', '.ts')] as const],
  );
}

/** `hearsay` itself has one build for Node and another for pages. */
const NOT_PORTABLE = ['hearsay', 'hearsay/mirror', 'hearsay/testing', 'hearsay/vite'];

/** The entry points that run in any JavaScript runtime. A new one counts until it is listed above. */
export const portableEntryPoints = (): ReturnType<typeof entryPoints> =>
  entryPoints().filter(([name]) => !NOT_PORTABLE.includes(name));

/** `values` has the names that some entry point exports at run time. */
export function publicTypes(values: ReadonlySet<string>): string[] {
  const api = new API({ cwd: root });
  try {
    const [project] = api.updateSnapshot({ openProject: join(root, 'tsconfig.build.json') }).getProjects();
    const { checker, program } = project!;
    const entries = entryPoints().map(([name, path]) => {
      const module = checker.getSymbolAtLocation(program.getSourceFile(join(root, path))!)!;
      return { name, exports: checker.getExportsOfModule(module).toSorted(byName) };
    });
    const printer = new Printer(checker);
    for (const { name, exports } of entries) for (const symbol of exports) printer.add(name, symbol);
    return entries.flatMap(({ name, exports }) => [
      `## ${name}`,
      ...exports.flatMap((symbol) => printer.linesOf(name, symbol, values.has(symbol.name))).map(shortened),
    ]);
  } finally {
    api.close();
  }
}

const shortened = (line: string): string =>
  line.replaceAll('false | true', 'boolean').replaceAll('<ArrayBuffer | SharedArrayBuffer>', '');

const byName = (a: Declared, b: Declared): number => (nameOf(a) < nameOf(b) ? -1 : 1);
/** The compiler spells `[Symbol.iterator]` as `__@iterator@123`. */
const nameOf = ({ name }: Declared): string => name.replace(/^.*?@(\w+)@\d+$/, '[$1]');
const has = (symbol: Declared, flags: SymbolFlags): boolean => (symbol.flags & flags) !== 0;
const isForeign = (symbol: Declared): boolean =>
  symbol.declarations.length > 0 && symbol.declarations.every(({ path }) => /node_modules|^bundled:/.test(path));

class Printer {
  readonly #checker: Checker;
  /** By the id of its symbol, where a declaration is first exported. */
  readonly #exported = new Map<number, { readonly entry: string; readonly name: string }>();
  readonly #texts = new Map<string, string>();

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  add(entry: string, symbol: Declared): void {
    const { id } = this.#resolve(symbol);
    if (!this.#exported.has(id)) this.#exported.set(id, { entry, name: symbol.name });
  }

  linesOf(entry: string, exported: Declared, isValue: boolean): string[] {
    const [checker, symbol, { name }] = [this.#checker, this.#resolve(exported), exported];
    const first = this.#exported.get(symbol.id)!;
    if (first.entry !== entry) return [`${name} from ${first.entry}`];
    if (!has(symbol, SymbolFlags.Type)) return [`${name}: ${this.#text(checker.getTypeOfSymbol(symbol)!, 0)}`];
    const type = checker.getDeclaredTypeOfSymbol(symbol);
    // Only a class that is exported as a value can be constructed.
    const statics = has(symbol, SymbolFlags.Class) && isValue ? this.#statics(checker.getTypeOfSymbol(symbol)!) : [];
    const members = isComposite(type) && !checker.isArrayLikeType(type) ? this.#members(type, 0) : [];
    return members.length === 0
      ? [`${name} = ${this.#structure(type, 0)}`]
      : [...statics, ...members].map((member) => `${name}.${member}`);
  }

  #statics(type: Type): string[] {
    const constructors = this.#checker.getSignaturesOfType(type, SignatureKind.Construct);
    const members = this.#members(type, 0).filter((member) => !member.startsWith('prototype:'));
    return [
      ...constructors.map((each) => `new ${this.#signature(each, 0)}`),
      ...members.map((each) => `static ${each}`),
    ];
  }

  #resolve(symbol: Declared): Declared {
    return has(symbol, SymbolFlags.Alias) ? this.#checker.getAliasedSymbol(symbol) : symbol;
  }

  #text(type: Type, depth: number): string {
    const key = `${type.id} ${depth}`;
    if (!this.#texts.has(key)) {
      // A type that contains itself.
      this.#texts.set(key, '…');
      this.#texts.set(key, this.#named(type, depth) ?? this.#structure(type, depth));
    }
    return this.#texts.get(key)!;
  }

  #named(type: Type, depth: number): string | undefined {
    const alias = type.getAliasSymbol();
    const aliasName = alias && this.#exported.get(alias.id)?.name;
    if (aliasName !== undefined) return this.#applied(aliasName, type.getAliasTypeArguments(), depth);
    if (alias?.declarations.some(({ path }) => /node_modules\/(?!@typescript\/)/.test(path))) return alias.name;
    const symbol = type.isObjectType() ? type.getSymbol() : undefined;
    if (symbol === undefined || !has(symbol, SymbolFlags.Class | SymbolFlags.Interface)) return undefined;
    const name = this.#exported.get(symbol.id)?.name ?? (isForeign(symbol) ? symbol.name : undefined);
    if (name === undefined) return has(symbol, SymbolFlags.Class) ? 'object' : undefined;
    return this.#applied(name, type.isTypeReference() ? this.#checker.getTypeArguments(type) : [], depth);
  }

  #applied(name: string, parameters: readonly Type[], depth: number): string {
    const texts = parameters.map((each) => this.#text(each, depth)).filter((text) => text !== 'this');
    return texts.length === 0 ? name : `${name}<${texts.join(', ')}>`;
  }

  #structure(type: Type, depth: number): string {
    const checker = this.#checker;
    const texts = (types: readonly Type[]): string[] => types.map((each) => this.#text(each, depth));
    if (type.isUnionType()) return [...new Set(texts(type.getTypes()))].sort().join(' | ');
    if (type.isTypeReference() && checker.isTupleType(type)) return `[${texts(checker.getTypeArguments(type)).join()}]`;
    if (type.isTypeReference() && checker.isArrayType(type)) return `${texts(checker.getTypeArguments(type)).join()}[]`;
    if (type.isIntersectionType() && !isComposite(type)) return texts(type.getTypes()).sort().join(' & ');
    if (!isComposite(type)) return checker.typeToString(type);
    if (depth >= DEPTH_MAX) return '…';
    const members = this.#members(type, depth + 1);
    return members.length === 1 && members[0]!.startsWith('(') ? members[0]! : `{ ${members.join('; ')} }`;
  }

  #members(type: Type, depth: number): string[] {
    const checker = this.#checker;
    const properties = checker.getPropertiesOfType(type).filter(isPublic).toSorted(byName);
    return [
      ...checker.getSignaturesOfType(type, SignatureKind.Call).map((each) => this.#signature(each, depth)),
      ...checker
        .getIndexInfosOfType(type)
        .map(({ keyType, valueType }) => `[${this.#text(keyType, depth)}]: ${this.#text(valueType, depth)}`),
      ...properties.map((property) => {
        const mark = has(property, SymbolFlags.Optional) ? '?' : '';
        return `${nameOf(property)}${mark}: ${this.#text(checker.getTypeOfSymbol(property)!, depth)}`;
      }),
    ];
  }

  #signature(signature: Signature, depth: number): string {
    const checker = this.#checker;
    const parameters = signature
      .getParameters()
      .map((each) => markOf(each) + this.#text(checker.getTypeOfSymbol(each)!, depth));
    return `(${parameters.join(', ')}) => ${this.#text(checker.getReturnTypeOfSignature(signature)!, depth)}`;
  }
}

/** `...` for a rest parameter, and `?` for one that may be omitted. */
function markOf(parameter: Declared): string {
  const node = parameter.valueDeclaration?.resolve() as
    | Partial<Record<'dotDotDotToken' | 'questionToken' | 'initializer', object>>
    | undefined;
  return node?.dotDotDotToken ? '...' : (node?.questionToken ?? node?.initializer) ? '?' : '';
}

const isComposite = (type: Type): boolean =>
  type.isObjectType() || (type.isIntersectionType() && type.getTypes().every(isComposite));

function isPublic(property: Declared): boolean {
  if (property.name.includes('#')) return false;
  if (isForeign(property)) return true;
  const declaration = property.valueDeclaration?.resolve() as { modifierFlags?: number } | undefined;
  return ((declaration?.modifierFlags ?? 0) & (ModifierFlags.Private | ModifierFlags.Protected)) === 0;
}
