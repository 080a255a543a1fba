/** Reads the entries of the known faults from the manual. */
import { readFileSync } from 'node:fs';

export const KNOWN_FAULTS = 'docs/reference/KNOWN-FAULTS.md';
/** The pages share one series of ids. */
export const FAULT_PAGES = [KNOWN_FAULTS, 'docs/reference/LIMITS.md', 'docs/lan/UPGRADING.md'];

/** An attribute is undefined if the entry lacks it. */
export interface ListedFault {
  readonly page: string;
  readonly id: string | undefined;
  readonly anchor: string | undefined;
  /** In lower case. It is the entry's section in `KNOWN_FAULTS`, or a link to that section if the entry is elsewhere. */
  readonly root: string;
  readonly severity: string | undefined;
  readonly likelihood: string | undefined;
  /** The heading above the entry. */
  readonly section: string;
  readonly text: string;
}

/** `path` starts at the repository's root. */
export const textAt = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

export const listedFaults = (): ListedFault[] => FAULT_PAGES.flatMap((page) => faultsIn(page, textAt(page)));

/** Every list item of `KNOWN_FAULTS` is an entry. On the other pages, it is one if it has an anchor or a workaround. */
function faultsIn(page: string, markdown: string): ListedFault[] {
  return markdown.split(/^#{2,3} /m).flatMap((body) => {
    const [section = ''] = body.split('\n', 1);
    return Array.from(body.matchAll(/^- .*(?:\n+ {2}.*)*/gm), ([text]) => text)
      .filter((text) => page === KNOWN_FAULTS || /<a id=|_Workaround:_/.test(text))
      .map((text) => ({
        page,
        id: /^- (?:<a .*?<\/a>)?\*\*(F[1-9]\d*)\. /.exec(text)?.[1],
        anchor: /^- <a id="(\w+)"><\/a>/.exec(text)?.[1],
        root: (/_Root:_ \[(.*?)\]/.exec(text)?.[1] ?? section).toLowerCase(),
        severity: /_Severity:_ (.*?)\./.exec(text)?.[1],
        likelihood: /_Likelihood:_ (.*?)\./.exec(text)?.[1],
        section,
        text,
      }));
  });
}
