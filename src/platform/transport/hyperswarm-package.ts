/**
 * Loads the optional package hyperswarm, unless that would crash the process.
 *
 * Newer releases of two native modules beneath it are built for Node-API 10, which Node has from 22.14 on. Node 20 ends with a
 * segmentation fault when it loads such a module, and no `catch` can prevent that. Their manifests do not state the requirement,
 * so their installed versions are compared with the last ones for Node-API 9.
 */
import { createRequire } from 'node:module';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { importUnbundled, ownUrl } from '../system/modules.ts';

/** `through` lists the packages that lead to the module, because each may have a copy of its own. */
const NATIVE_MODULES = [
  { name: 'udx-native', last: '1.22.0', through: ['hyperswarm', 'hyperdht', 'dht-rpc'] },
  { name: 'sodium-native', last: '5.2.0', through: ['hyperswarm', 'hyperdht', 'sodium-universal'] },
] as const;

type Versions = Readonly<Record<string, string | undefined>>;

/** Bun and Deno have their own loaders, whichever versions they report. */
const isOldNode = ({ napi, bun, deno }: Versions): boolean => Number(napi) < 10 && (bun ?? deno) === undefined;

const PINS = NATIVE_MODULES.map(({ name, last }) => `${name}@${last}`).join(' ');

const commandFor = (versions: Versions): string =>
  isOldNode(versions) ? `npm install hyperswarm@4 && npm install --save-exact ${PINS}` : 'npm install hyperswarm@4';

/** Says why the hyperswarm that the file `from` would import cannot run here. Undefined if it can, or is not installed. */
export function incompatibilityOf(
  from: string = ownUrl(),
  versions: Versions = process.versions,
): { readonly text: string; readonly todo: string } | undefined {
  if (!isOldNode(versions)) return undefined;
  const tooNew = NATIVE_MODULES.flatMap(({ name, last, through }) => {
    const version = versionAt(from, [...through, name]);
    return version !== undefined && version.localeCompare(last, 'en', { numeric: true }) > 0
      ? `${name} ${version}`
      : [];
  });
  if (tooNew.length === 0) return undefined;
  return {
    text: `hyperswarm is installed with ${tooNew.join(' and ')}, which would crash Node ${versions['node']}.`,
    todo: `Use Node 22.14 or later, or run "npm install --save-exact ${PINS}" where hyperswarm is installed.`,
  };
}

/** The version of the last package in a chain of dependencies. Undefined if one is missing. */
function versionAt(from: string, chain: readonly string[]): string | undefined {
  try {
    const manifest = chain.reduce((file, name) => createRequire(file).resolve(`${name}/package.json`), from);
    return (createRequire(manifest)(manifest) as { version: string }).version;
  } catch {
    return undefined;
  }
}

/** Throws `DependencyMissing`. */
export async function loadHyperswarm<Module>(
  load: () => Promise<Module> = () => importUnbundled('hyperswarm'),
): Promise<Module> {
  const facts = { package: 'hyperswarm' };
  const problem = incompatibilityOf();
  if (problem !== undefined) throw new HearsayError('DependencyMissing', `${problem.text} ${problem.todo}`, facts);
  return load().catch((cause: unknown) => {
    const isAbsent = (cause as NodeJS.ErrnoException | null)?.code === 'ERR_MODULE_NOT_FOUND';
    const why = isAbsent ? 'is not installed' : 'is installed but cannot be loaded';
    const text = `Connecting to peers behind NATs needs the package hyperswarm, which ${why}. Run "${commandFor(process.versions)}".`;
    throw new HearsayError('DependencyMissing', text, facts, cause);
  });
}
