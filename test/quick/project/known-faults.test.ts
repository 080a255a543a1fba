/**
 * Keeps the ids of the known faults usable: each names one complete entry, and nothing refers to an id that is not listed.
 * It also keeps the README in line with the entries.
 */
import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  faultsIn,
  KNOWN_FAULTS,
  type ListedFault,
  listedFaults,
  RARE_FAULTS,
  textAt,
} from '../../support/reference/known-faults.ts';
import { headingsOf, linksOf, sectionOf } from '../../support/reference/markdown.ts';

const faults = listedFaults();
const idsOf = (listed: readonly ListedFault[]) => listed.map(({ id }) => id);
const ids = idsOf(faults);
const ordinary = faults.filter(({ section }) => ['In ordinary use', 'Limits of the design'].includes(section));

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

test('no id is used twice', () => {
  expect(ids.filter((id, at) => ids.indexOf(id) !== at)).toEqual([]);
});

test('each entry has an id that is its anchor, a severity and a workaround', () => {
  for (const fault of [...ordinary, ...faultsIn(RARE_FAULTS)])
    expect(fault).toMatchObject({
      id: expect.any(String),
      anchor: fault.id?.toLowerCase(),
      severity: expect.toBeOneOf(wordsFor('severity')),
      likelihood: ordinary.includes(fault) ? expect.toBeOneOf(['monthly', 'yearly']) : undefined,
      text: expect.stringContaining('_Workaround:_'),
    });
});

test('the manual has the symptom of each rare fault under its root, and no seeds', () => {
  const lineOf = ({ section, anchor, id, symptom }: ListedFault) => [section, anchor, id, symptom];
  expect(faults.filter((fault) => !ordinary.includes(fault)).map(lineOf)).toEqual(faultsIn(RARE_FAULTS).map(lineOf));
  expect(textAt(KNOWN_FAULTS)).not.toMatch(/\bseeds? \d|_Reproduce:_/);
});

test('every id that the code, the tests or the manual name is listed', () => {
  const files = [
    ...PAGES,
    RARE_FAULTS,
    ...['crdts', 'src', 'bin', 'test'].flatMap((folder) => filesIn(folder, /\.tsx?$/)),
  ];
  const unlisted = files.flatMap((path) => {
    const text = textAt(path);
    return Array.from(text.matchAll(/(?<![\w%\\#+/-])F[1-9]\d{0,2}(?![\w+/-])/g), ([id]) => id)
      .filter((id) => !ids.includes(id))
      .map((id) => `${path}: ${id}`);
  });
  expect(unlisted).toEqual([]);
});

test('every link to a fault or a root leads to it', () => {
  const anchors = new Map([KNOWN_FAULTS, RARE_FAULTS].map((page) => [page, headingsOf(textAt(page))]));
  const broken = [...PAGES, RARE_FAULTS, 'CHANGELOG.md'].flatMap((page) =>
    linksOf(page, textAt(page))
      .filter(({ path, heading }) => heading !== undefined && anchors.get(path)?.includes(heading) === false)
      .map(({ text }) => `${page}: ${text}`),
  );
  expect(broken).toEqual([]);
});

test('each bug of an ordinary month, and each that loses or discloses work, has a test whose name begins with its id', () => {
  const pinned = filesIn('test', /\.test\.ts$/).flatMap((path) =>
    Array.from(textAt(path).matchAll(/^(?:test|test\.each\(.*\)|\]\))\(\s*['"](F\d+): /gm), ([, id]) => id),
  );
  const bugs = ordinary.filter(
    ({ section, severity = '', likelihood }) =>
      section === 'In ordinary use' && (likelihood === 'monthly' || /loss|disclosure/.test(severity)),
  );
  expect(pinned).toEqual(expect.arrayContaining(idsOf(bugs)));
});

test('the README names each fault that is neither rare nor only a nuisance', () => {
  const named = Array.from(sectionOf(textAt('README.md'), 'Maturity').matchAll(/#(f\d+)\)/g), ([, anchor]) => anchor);
  const grave = ordinary.filter(({ severity }) => severity !== 'nuisance');
  expect(new Set(named)).toEqual(new Set(grave.map(({ anchor }) => anchor)));
});
