/** Reads the entries of the known faults. */
import { readFileSync } from 'node:fs';

export const KNOWN_FAULTS = 'docs/reference/KNOWN-FAULTS.md';
/** Has the entries of the rare faults. The manual has only their symptoms. */
export const RARE_FAULTS = 'test/RARE-FAULTS.md';

/** An attribute is undefined if the entry lacks it. */
export interface ListedFault {
  readonly id: string | undefined;
  readonly anchor: string | undefined;
  readonly symptom: string | undefined;
  readonly severity: string | undefined;
  readonly likelihood: string | undefined;
  /** The heading above the entry. */
  readonly section: string;
  readonly text: string;
}

/** `path` starts at the repository's root. */
export const textAt = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

/** The faults as the manual lists them. */
export const listedFaults = (): ListedFault[] => faultsIn(KNOWN_FAULTS);

/** Every list item of the page is an entry. */
export function faultsIn(page: string): ListedFault[] {
  return textAt(page)
    .split(/^#{2,3} /m)
    .flatMap((body) => {
      const [section = ''] = body.split('\n', 1);
      return Array.from(body.matchAll(/^- .*(?:\n+ {2}.*)*/gm), ([text]) => {
        const [, anchor, id, symptom] =
          /^- <a id="(\w+)"><\/a>(?:\*\*)?(F[1-9]\d*)\. (.*?)\.?(?:\*\*|$)/m.exec(text) ?? [];
        const [severity, likelihood] = [/_Severity:_ (.*?)\./, /_Likelihood:_ (.*?)\./].map((of) => of.exec(text)?.[1]);
        return { id, anchor, symptom, severity, likelihood, section, text };
      });
    });
}
