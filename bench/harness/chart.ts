/**
 * Draws the headline comparisons of one run as an SVG: a pair of bars for each, hearsay above its reference.
 *
 * Every figure is a time or a size, so lower is always better. Each pair has its own linear scale, which starts at zero.
 * The list of comparisons is fixed, so it does not depend on which system wins. The image has its own background,
 * because a page's theme may differ from the color scheme that the browser reports.
 */
import type { Row } from './harness.ts';

interface Headline {
  readonly group: string;
  /** The name of the row at the group's default size. */
  readonly row: string;
  readonly label: string;
  readonly reference: string;
}

/** A rate is drawn as the time for this many records. That is also how many the groups write. */
const RECORD_COUNT = 100_000;

export const HEADLINES: readonly Headline[] = (
  [
    ['redis', 'inserts, 256 outstanding, beside Redis', '100,000 durable inserts, 256 in flight', 'Redis'],
    ['yjs', 'fetch of 100000 records, beside Yjs until stored', 'First sync of 100,000 records, until stored', 'Yjs'],
    ['yjs', 'visible on the other node, relaxed, p50, beside Yjs', 'A relaxed write is readable on a peer', 'Yjs'],
    ['agreement', 'compare-and-set, p50, HTTP beside gRPC', 'Compare-and-set on three members', 'etcd, gRPC'],
    ['rows', 'inserting 100000 rows', 'Inserting 100,000 rows', 'SQLite'],
    ['rows', 'reading all 100000 rows', 'Reading 100,000 rows', 'SQLite'],
    ['rows', '100000 rows on disk', '100,000 rows on disk', 'SQLite'],
    [
      'apps',
      'a sorted, filtered query over 100000 rows: the first result',
      'Live query of 100,000 rows: first result',
      'TinyBase',
    ],
    [
      'apps',
      'a sorted, filtered query over 100000 rows: one change, compared',
      'Live query of 100,000 rows: one change',
      'TinyBase',
    ],
    ['reload', 'page: reload to the first 50 of 100000 rows', 'Reloading a page with 100,000 rows', 'Dexie'],
  ] as const
).map(([group, row, label, reference]) => ({ group, row, label, reference }));

/** The layout, in pixels. */
const WIDTH = 760;
const MARGIN = 16;
const HEAD_HEIGHT = 62;
const PAIR_HEIGHT = 44;
const BAR = { x: 390, widthMax: 290, height: 13, step: 17 } as const;

const STYLE = `
  svg { --page: #fff; --text: #1f2328; --muted: #59636e; --ours: #0969da; --theirs: #8c959f }
  @media (prefers-color-scheme: dark) { svg { --page: #0d1117; --text: #f0f6fc; --muted: #9198a1; --ours: #4493f8; --theirs: #656c76 } }
  text { font: 13px system-ui, sans-serif; fill: var(--text) }
  .title { font-size: 15px; font-weight: 600 }
  .note { font-size: 12px; fill: var(--muted) }
  .name { text-anchor: end; fill: var(--muted) }
  .page { fill: var(--page) }
  .ours { fill: var(--ours) }
  .theirs { fill: var(--theirs) }
`;

/** `footer` says where the rows were measured. A headline that lacks one of its two figures is not drawn, and is listed in `missing`. */
export function chartOf(rows: readonly Row[], footer: string): { svg: string; missing: Headline[] } {
  const pairs: string[] = [];
  const missing: Headline[] = [];
  for (const headline of HEADLINES) {
    const row = rows.find(({ name }) => name === headline.row);
    if (row !== undefined && isComplete(row))
      pairs.push(pairOf(headline, row, HEAD_HEIGHT + pairs.length * PAIR_HEIGHT));
    else missing.push(headline);
  }
  const height = HEAD_HEIGHT + pairs.length * PAIR_HEIGHT + 28;
  const title = 'hearsay beside other systems. Lower is better.';
  const lines = [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}">`,
    `<title>${title}</title>`,
    `<style>${STYLE}</style>`,
    `<rect class="page" width="${WIDTH}" height="${height}" rx="6"/>`,
    text('title', MARGIN, 26, title),
    text('note', MARGIN, 44, 'Each pair of bars has its own scale, which starts at zero.'),
    ...pairs,
    text('note', MARGIN, height - 14, footer),
    '</svg>\n',
  ];
  return { svg: lines.join('\n'), missing };
}

const isComplete = ({ ours, reference, failure }: Row): boolean =>
  failure === undefined && [ours, reference?.value ?? 0].every((value) => Number.isFinite(value) && value > 0);

function pairOf({ label, reference }: Headline, row: Row, top: number): string {
  const [ours, theirs] = [costOf(row.ours, row.unit), costOf(row.reference?.value ?? 0, row.unit)];
  const bar = (kind: string, name: string, { value, unit }: Cost, y: number): string => {
    const width = Math.max(1, Math.round((BAR.widthMax * value) / Math.max(ours.value, theirs.value)));
    return [
      text('name', BAR.x - 8, y + 11, name),
      `<rect class="${kind}" x="${BAR.x}" y="${y}" width="${width}" height="${BAR.height}"/>`,
      text(
        'value',
        BAR.x + width + 6,
        y + 11,
        unit === 'ms' && value >= 1_000 ? `${digits(value / 1_000)} s` : `${digits(value)} ${unit}`,
      ),
    ].join('');
  };
  return [
    text('label', MARGIN, top + 19, label),
    bar('ours', 'hearsay', ours, top),
    bar('theirs', reference, theirs, top + BAR.step),
  ].join('\n');
}

interface Cost {
  readonly value: number;
  readonly unit: string;
}

/** Converts rates and microseconds to milliseconds. */
function costOf(value: number, unit: string): Cost {
  if (unit.endsWith('/s')) return { value: (1_000 * RECORD_COUNT) / value, unit: 'ms' };
  return unit === 'µs' ? { value: value / 1_000, unit: 'ms' } : { value, unit };
}

const digits = (value: number): string => value.toLocaleString('en', { maximumSignificantDigits: 3 });

const text = (kind: string, x: number, y: number, content: string): string =>
  `<text class="${kind}" x="${x}" y="${y}">${content.replace(/[&<>]/g, (sign) => `&#${sign.charCodeAt(0)};`)}</text>`;
