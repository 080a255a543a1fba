/** Extracts the references in documents and messages: links with their headings, file names and commands. */
import { posix } from 'node:path';

/** A relative link of a page, resolved to a path from the repository's root. */
export interface Link {
  readonly text: string;
  readonly path: string;
  /** The anchor after `#`. Undefined for a link to the whole file. */
  readonly heading: string | undefined;
}

/** The links of the Markdown page at `path` that lead to other files, or within it. */
export function linksOf(path: string, markdown: string): Link[] {
  const links = Array.from(withoutCode(markdown).matchAll(/\]\(([^)\s]+)\)/g), ([, text = '']) => text);
  return links
    .filter((text) => !/^\w+:/.test(text))
    .map((text) => {
      const [file, heading] = text.split('#');
      return { text, path: file ? posix.join(posix.dirname(path), file) : path, heading };
    });
}

/** The anchors of a page: its headings, as GitHub spells them, and the ids of its `<a>` elements. */
export function headingsOf(markdown: string): string[] {
  const text = withoutCode(markdown);
  const headings = Array.from(text.matchAll(/^#+ (.*)$/gm), ([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
  return [...headings, ...Array.from(text.matchAll(/<a id="([^"]+)">/g), ([, id = '']) => id)];
}

/** Files and folders of this repository that a text names, such as `docs/reference/HTTP.md` or `src/testing`. */
export function namedIn(text: string): string[] {
  const folders = 'docs|examples|ops|crdts|src|bin|bench|test';
  const names = text.matchAll(new RegExp(`(?<![\\w./-])(?:${folders})/[\\w-]+(?:[./][\\w-]+)*`, 'g'));
  // `test/fixtures/vX.Y.Z` is a pattern, not a folder.
  return Array.from(names, ([name]) => name.replace(/\/vX\.Y\.Z$/, ''));
}

/** The text below the `##` heading with this title, up to the next one. Throws if the page has no such heading. */
export function sectionOf(markdown: string, title: string): string {
  const section = markdown.split(/^## /m).find((text) => text.startsWith(`${title}\n`));
  if (section === undefined) throw new Error(`The page has no section "${title}".`);
  return section.slice(title.length);
}

/** The arguments of each `npx hearsay` command, in code blocks and in inline code. Quoting is not supported. */
export function commandsIn(markdown: string): string[][] {
  return Array.from(markdown.matchAll(/(?:^|`)npx hearsay ([^`\n]+)/gm), ([, words = '']) => words.split(' '));
}

const withoutCode = (markdown: string): string => markdown.replace(/^```.*?^```/gms, '');
