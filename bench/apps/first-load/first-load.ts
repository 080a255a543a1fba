/**
 * Measures how soon the templates paint and show 200 rows on a slow phone (phone.ts, slow-link.ts). The reference for the to-do
 * template is the same list on TinyBase, with localStorage and WebSocket sync.
 *
 * A first visit has an empty profile, and gets its rows from the server. A later visit is the third, in a new tab and on new
 * connections. `HEARSAY_BASELINE` may name a built checkout of another commit, whose templates are then a second reference.
 */
import { join } from 'node:path';
import { findWholeBrowser } from '../../../test/support/browser/browser.ts';
import {
  type Child,
  type Effort,
  type Figures,
  type Group,
  inTurns,
  type Limit,
  type Row,
  rowOf,
  withChildren,
  withDirectory,
} from '../../harness/harness.ts';
import { BASELINE_DIR } from '../../harness/references.ts';
import { onBaseline } from '../../harness/shipped.ts';
import { withPhone } from './phone.ts';
import { entrance, ROW_COUNT, serveTeam, serveTinyBase, serveTodo, SITES } from './sites.ts';
import { SlowLink } from './slow-link.ts';

export const firstLoad: Group = { name: 'first-load', run };

type Serve = (dir: string, address: string, checkout?: string) => Promise<string>;

interface Site {
  readonly child: Child;
  readonly link: SlowLink;
}

/** The limits apply to the comparison with TinyBase. */
const FIGURES: readonly (readonly [figure: string, name: string, unit: string, limit?: Limit])[] = [
  ['kB', 'first visit, received until the rows show', 'kB'],
  ['firstPaintMs', 'first visit, paint', 'ms', { atMost: 1 }],
  ['firstListMs', `first visit, ${ROW_COUNT} rows`, 'ms', { atMost: 1.5 }],
  ['laterPaintMs', 'later visit, paint', 'ms'],
  ['laterListMs', `later visit, ${ROW_COUNT} rows`, 'ms', { atMost: 1 }],
];

async function* run(effort: Effort): AsyncGenerator<Row> {
  const command = findWholeBrowser();
  if (command === undefined) {
    process.stderr.write('first-load: not measured, there is no Chromium here. CHROMIUM may name one.\n');
    return;
  }
  yield* rowsOf('todo', await measure(command, effort, serveTodo, serveTinyBase));
  yield* rowsOf('team', await measure(command, effort, serveTeam));
}

function* rowsOf(template: string, { ours = {}, TinyBase, baseline }: Record<string, Figures>): Generator<Row> {
  for (const [figure, what, unit, limit] of FIGURES) {
    const name = `${template}: ${what}`;
    yield rowOf({ name, unit, limit: TinyBase && limit }, figure, ours, TinyBase && ['TinyBase', TinyBase]);
    if (baseline) yield rowOf({ name: `${name}, against the baseline`, unit }, figure, ours, ['baseline', baseline]);
  }
}

function measure(
  command: string,
  effort: Effort,
  serve: Serve,
  serveReference?: Serve,
): Promise<Record<string, Figures>> {
  const links: SlowLink[] = [];
  return withDirectory((dir) =>
    withChildren(async (spawn) => {
      const start = async (name: string, task: Serve, checkout?: string): Promise<Record<string, Site>> => {
        const [child, link] = [spawn(SITES), await SlowLink.start()];
        links.push(link);
        link.forwardTo(await child.call(task, join(dir, name), link.origin, checkout));
        return { [name]: { child, link } };
      };
      const sites = Object.entries({
        ...(await start('ours', serve)),
        ...(serveReference && (await start('TinyBase', serveReference))),
        ...(await onBaseline(() => start('baseline', serve, BASELINE_DIR))),
      });
      // A member makes its Brotli copies after the first visitor.
      if (!effort.isQuick) for (const [, site] of sites) await visits(command, site, 0);
      return inTurns(
        effort.rounds,
        Object.fromEntries(sites.map(([name, site]) => [name, () => visits(command, site)])),
      );
    }),
  ).finally(() => links.forEach((link) => link.close()));
}

async function visits(command: string, { child, link }: Site, laterCount = 2): Promise<Figures> {
  const { firstPath, laterPath, prepare } = await child.call(entrance);
  link.disconnect();
  return withPhone(command, async (phone) => {
    const first = await phone.visit(link.origin + firstPath, ROW_COUNT, prepare);
    let later = first;
    for (let i = 0; i < laterCount; i++) {
      link.disconnect();
      later = await phone.visit(link.origin + laterPath, ROW_COUNT);
    }
    return {
      kB: link.bytesBetween(first.startMs, first.startMs + first.listMs) / 1_000,
      firstPaintMs: first.paintMs,
      firstListMs: first.listMs,
      laterPaintMs: later.paintMs,
      laterListMs: later.listMs,
    };
  });
}
