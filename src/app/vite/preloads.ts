/**
 * Makes a built page fetch the code that its store loads while it opens.
 *
 * The code for tokens and the code for named spaces are chunks that load on first use. Without a hint, the browser learns of
 * each only when the one before it has run, and the first read waits for those round trips. The hints download and parse
 * the chunks, and run nothing. A wrong guess therefore costs only time.
 */
import { posix } from 'node:path';
import type { HtmlTagDescriptor, IndexHtmlTransformContext, ResolvedConfig, Rollup } from 'vite';

/**
 * Chunks of dist/browser. bundling/browser.ts names them after src/browser/sign-in/seal.ts and
 * src/browser/spaces/spaces.ts, so these patterns must follow a rename of those files. Nearly every page in production
 * has a token, so that chunk is always preloaded.
 */
const TOKEN_CHUNK = /\/browser\/seal-[0-9a-f]{8}\.js$/;
const SPACES_CHUNK = /\/browser\/spaces-[0-9a-f]{8}\.js$/;

const OPENS_SPACE = /\bSpaceProvider\b|\.space\(/;
/** The second form is a linked checkout of hearsay. */
const LIBRARY = /\/node_modules\/|\/dist\/browser\//;

export class Preloads {
  /** The app's own modules that open a named space. */
  readonly #spaceUsers = new Set<string>();

  /** Call with each module of the build. */
  note(id: string, code: string): void {
    if (!LIBRARY.test(id) && OPENS_SPACE.test(code)) this.#spaceUsers.add(id);
    else this.#spaceUsers.delete(id);
  }

  /** Returns no tags if the app has turned preloading off, or computes the URLs of its files itself. */
  tagsFor(
    { path, bundle = {}, chunk: entry }: IndexHtmlTransformContext,
    { base, build, experimental }: ResolvedConfig,
  ): HtmlTagDescriptor[] {
    if (entry === undefined || build.modulePreload === false || experimental.renderBuiltUrl) return [];
    const chunksOf = (names: readonly string[]): Rollup.OutputChunk[] =>
      names.flatMap((name) => (bundle[name]?.type === 'chunk' ? [bundle[name]] : []));
    const withImports = (roots: readonly Rollup.OutputChunk[]): Rollup.OutputChunk[] => {
      const reached = new Map(roots.map((chunk) => [chunk.fileName, chunk]));
      for (const { imports } of reached.values())
        for (const next of chunksOf(imports)) reached.set(next.fileName, next);
      return [...reached.values()];
    };
    const atOnce = withImports([entry]);
    const usesSpaces = atOnce.some(({ moduleIds }) => moduleIds.some((id) => this.#spaceUsers.has(id)));
    const isWanted = (id: string): boolean => TOKEN_CHUNK.test(id) || (usesSpaces && SPACES_CHUNK.test(id));
    const later = chunksOf(atOnce.flatMap(({ dynamicImports }) => dynamicImports));
    const prefix = base === '' || base === './' ? `${posix.relative(posix.dirname(path), '/') || '.'}/` : base;
    return withImports(later.filter(({ moduleIds }) => moduleIds.some(isWanted)))
      .filter(({ fileName }) => atOnce.every((chunk) => chunk.fileName !== fileName))
      .map(({ fileName }) => ({
        tag: 'link',
        attrs: { rel: 'modulepreload', crossorigin: true, href: prefix + fileName },
        injectTo: 'head',
      }));
  }
}
