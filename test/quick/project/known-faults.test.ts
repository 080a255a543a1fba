/**
 * Keeps the ids of the known faults usable: each names one complete entry, and nothing refers to an id that is not listed.
 * It also keeps the counts, the table of maturity and the README's summary of that table in line with the entries.
 */
import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  FAULT_PAGES,
  KNOWN_FAULTS,
  type ListedFault,
  listedFaults,
  textAt,
} from '../../support/reference/known-faults.ts';
import { headingsOf, linksOf, sectionOf } from '../../support/reference/markdown.ts';

const faults = listedFaults();
const ids = faults.map(({ id }) => id);

/** The first column of the table in `KNOWN_FAULTS` that has this title, in lower case and without links. */
function wordsFor(title: string): string[] {
  const [table = ''] = new RegExp(`^\\| ${title} .*(\\n\\|.*)+`, 'm').exec(textAt(KNOWN_FAULTS)) ?? [];
  return Array.from(table.matchAll(/^\| \[?([^|\]]+)/gm), ([, cell = '']) => cell.trim().toLowerCase()).slice(2);
}

function filesIn(folder: string, name: RegExp): string[] {
  return readdirSync(new URL(`../../../${folder}`, import.meta.url), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return ['node_modules', 'dist'].includes(entry.name) ? [] : filesIn(path, name);
    return name.test(entry.name) ? [path] : [];
  });
}

const PAGES = ['README.md', ...filesIn('docs', /\.md$/)];

test('each page lists faults, and no id is used twice', () => {
  expect([...new Set(faults.map(({ page }) => page))]).toEqual(FAULT_PAGES);
  expect(ids.filter((id, at) => ids.indexOf(id) !== at)).toEqual([]);
});

test('each entry has an id that is its anchor, a root, a severity, a likelihood and a workaround', () => {
  const [root, severity, likelihood] = ['root', 'severity', 'likelihood'].map((title) =>
    expect.toBeOneOf(wordsFor(title)),
  );
  for (const fault of faults)
    expect(fault).toMatchObject({
      id: expect.any(String),
      anchor: fault.id?.toLowerCase(),
      root,
      severity,
      likelihood,
      text: expect.stringContaining('_Workaround:_'),
    });
});

test('an entry names a seed only in its line `_Reproduce:_`', () => {
  const narrating = faults.filter(({ text }) =>
    /\bseeds? \d/.test(text.replace(/^ {2}_Reproduce:_ `.+, seed \d+( or \d+)*\.$/m, '')),
  );
  expect(narrating.map(({ id }) => id)).toEqual([]);
});

test('every id that the code, the tests or the manual name is listed', () => {
  const files = [...PAGES, ...['crdts', 'src', 'bin', 'test'].flatMap((folder) => filesIn(folder, /\.tsx?$/))];
  const unlisted = files.flatMap((path) => {
    const text = textAt(path);
    return Array.from(text.matchAll(/(?<![\w%\\#+/-])F[1-9]\d{0,2}(?![\w+/-])/g), ([id]) => id)
      .filter((id) => !ids.includes(id))
      .map((id) => `${path}: ${id}`);
  });
  expect(unlisted).toEqual([]);
});

test('every link to a fault or a root leads to it', () => {
  const anchors = new Map(FAULT_PAGES.map((page) => [page, headingsOf(textAt(page))]));
  const broken = [...PAGES, 'CHANGELOG.md'].flatMap((page) =>
    linksOf(page, textAt(page))
      .filter(({ path, heading }) => heading !== undefined && anchors.get(path)?.includes(heading) === false)
      .map(({ text }) => `${page}: ${text}`),
  );
  expect(broken).toEqual([]);
});

const bugs = faults.filter(({ page }) => page === KNOWN_FAULTS);
const ordinary = bugs.filter(({ section }) => section === 'In ordinary use');
const losesWork = ({ severity }: ListedFault): boolean => severity?.endsWith(' loss') === true;
const idsOf = (listed: readonly ListedFault[]) => listed.map(({ id }) => id);

test('the page begins with the faults of an ordinary month, and the yearly ones that lose or disclose work', () => {
  const isGrave = (fault: ListedFault): boolean => losesWork(fault) || fault.severity === 'disclosure';
  const expected = bugs.filter(
    (fault) => fault.likelihood === 'monthly' || (fault.likelihood === 'yearly' && isGrave(fault)),
  );
  expect(idsOf(ordinary)).toEqual(idsOf(expected));
  expect(idsOf(bugs.slice(0, ordinary.length))).toEqual(idsOf(ordinary));
});

test('each fault of ordinary use has a test whose name begins with its id', () => {
  const pinned = filesIn('test', /\.test\.ts$/).flatMap((path) =>
    Array.from(textAt(path).matchAll(/^(?:test|test\.each\(.*\)|\]\))\(\s*['"](F\d+): /gm), ([, id]) => id),
  );
  expect(pinned).toEqual(expect.arrayContaining(idsOf(ordinary)));
});

test('the list gives both counts, and no other page repeats them', () => {
  const [, ...counts] = /can meet \[(\d+) .*?The other (\d+)/.exec(textAt(KNOWN_FAULTS)) ?? [];
  expect(counts.map(Number)).toEqual([ordinary.length, bugs.length - ordinary.length]);
  const count = /can meet \[?\d|\d (of (the|its) )?\[?known faults/;
  expect(PAGES.filter((page) => count.test(textAt(page)))).toEqual([KNOWN_FAULTS]);
});

test('no fault of ordinary use loses work, as the README says', () => {
  expect(idsOf(ordinary.filter(losesWork))).toEqual([]);
});

/** The rows of the table of maturity. */
const parts = Array.from(
  textAt(KNOWN_FAULTS).matchAll(/^\| (.*?) +\| (stable|experimental) +\| (.*?) +\|(.*)\|$/gm),
  ([, name = '', status, checks = '', losses = '']) => ({ name, status, checks, losses: losses.match(/F\d+/g) ?? [] }),
);

test('the table of maturity names exactly the faults that lose work in ordinary use', () => {
  expect(new Set(parts.flatMap(({ losses }) => losses))).toEqual(new Set(idsOf(ordinary.filter(losesWork))));
});

test('a part is stable exactly if a simulator or the contract suite checks it, and no such fault is listed for it', () => {
  expect(parts).not.toEqual([]);
  for (const { name, status, checks, losses } of parts) {
    const isStable = /simulator|contract/.test(checks) && losses.length === 0;
    expect([name, status]).toEqual([name, isStable ? 'stable' : 'experimental']);
  }
});

test('the README gives each part the rating that the table gives it', () => {
  const labelOf = ({ status, losses }: (typeof parts)[number]): string => {
    if (status === 'stable') return 'Stable';
    return losses.length > 0 ? 'Experimental, and can lose work' : 'Experimental, with only their own tests';
  };
  const expected = new Map<string, string[]>();
  for (const part of parts) expected.set(labelOf(part), [...(expected.get(labelOf(part)) ?? []), part.name]);
  const ratings = sectionOf(textAt('README.md'), 'Maturity').matchAll(/^- \*\*(.*?):\*\* (.*?)\./gm);
  expect(Array.from(ratings, ([, label, names = '']) => [label, names.toLowerCase()])).toEqual(
    Array.from(expected, ([label, names]) => [label, names.join(', ').toLowerCase()]),
  );
});
