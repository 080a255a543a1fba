/**
 * Measures how many round trips a user waits when the server is far away, with a real clock, real sockets and real disks.
 * The figures therefore include processor time. distant-line.ts models the network.
 *
 * The reference is y-websocket, where it is installed and has the feature. `HEARSAY_BASELINE` may name a built checkout of
 * another commit, which is then a second reference. `--records` sets the rows of a first sync.
 *
 * The scenarios use only the public API and count only TCP payload, so they do not depend on the protocol.
 */
import { findBrowser } from '../../../test/support/browser/browser.ts';
import { hasYWebsocket } from '../../comparisons/y-websocket.ts';
import { attempt, type Effort, type Figures, type Group, type Row, rowOf, within } from '../../harness/harness.ts';
import { BASELINE_DIR } from '../../harness/references.ts';
import { onBaseline } from '../../harness/shipped.ts';
import {
  CALLERS,
  firstSyncOfMember,
  laterPicture,
  openingSpace,
  PICTURE_PAUSE_MS,
  quorumWrites,
  reconnectAmongWriters,
} from './own-scenarios.ts';
import { inPages } from './pages.ts';
import { firstSync, newDevice, offlineInserts, reconnect, SHOWN_ROWS, type Sizes, typing } from './shared-scenarios.ts';
import { type Stage, type System, withStage } from './stage.ts';

export const distant: Group = { name: 'distant', run };

interface Scenario {
  readonly name: string;
  /** The target in round trips. */
  readonly atMost?: number;
  /** What the figure `bytes` is divided by, if the scenario has it. */
  readonly bytesPer?: 'keystroke' | 'row';
  /** `checkout` is undefined for this build. */
  readonly ours: (stage: Stage, checkout?: string) => Promise<Figures>;
  readonly theirs?: (stage: Stage) => Promise<Figures>;
}

/** Waits vary little, and more samples would take minutes. */
const SAMPLES_MAX = 3;
const SCENARIO_MS_MAX = 180_000;

async function* run({ isQuick, rounds, sizes: { records } }: Effort): AsyncGenerator<Row> {
  const sizes: Sizes = {
    samples: Math.min(rounds, SAMPLES_MAX),
    seconds: isQuick ? 1 : 3,
    syncedRows: records ?? (isQuick ? 1_000 : 20_000),
    offlineRows: isQuick ? 500 : 5_000,
  };
  const hasReference = hasYWebsocket();
  if (!hasReference)
    process.stderr.write(
      'distant: no reference, y-websocket is not installed. See bench/comparisons/y-websocket.ts.\n',
    );
  const browser = findBrowser();
  if (browser === undefined)
    process.stderr.write('distant: pages are not measured, there is no Chromium here. CHROMIUM may name one.\n');
  for (const scenario of [...inNode(sizes), ...(browser === undefined ? [] : inBrowser(browser, sizes))])
    yield* measured(scenario, hasReference);
}

function inNode(sizes: Sizes): Scenario[] {
  const both = (measure: (system: System) => Promise<Figures>): Pick<Scenario, 'ours' | 'theirs'> => ({
    ours: (stage) => measure(stage.hearsay),
    theirs: (stage) => measure(stage.yWebsocket),
  });
  const keystroke = { atMost: 1.25, bytesPer: 'keystroke' } as const;
  const sync = `first sync of ${sizes.syncedRows} rows`;
  return [
    { name: 'a keystroke, 10/s', ...keystroke, ...both((system) => typing(system, sizes, 10)) },
    { name: 'a keystroke, 30/s', ...keystroke, ours: (stage) => typing(stage.hearsay, sizes, 30) },
    { name: 'a keystroke, 10/s, rules', ...keystroke, ours: (stage) => typing(stage.hearsay, sizes, 10, true) },
    { name: `a quorum write, ${CALLERS} callers`, atMost: 1.2, ours: (stage) => quorumWrites(stage, sizes) },
    { name: sync, atMost: 10, bytesPer: 'row', ...both((system) => firstSync(system, sizes)) },
    { name: `${sync}, 10 Mbit/s`, atMost: 10.5, ...both((system) => firstSync(system, sizes, 10)) },
    { name: `${sync}, a member`, bytesPer: 'row', ours: (stage) => firstSyncOfMember(stage, sizes) },
    {
      name: `${sizes.offlineRows} offline inserts, rules`,
      atMost: 11.5,
      bytesPer: 'row',
      ...both((system) => offlineInserts(system, sizes)),
    },
    { name: `a new device shows ${SHOWN_ROWS} rows`, atMost: 4.5, ...both((system) => newDevice(system, sizes)) },
    {
      name: 'a reconnect shows a missed change',
      atMost: 4.5,
      ours: (stage) => reconnectAmongWriters(stage, sizes),
      theirs: (stage) => reconnect(stage.yWebsocket, sizes),
    },
    { name: 'opening a space', atMost: 2.5, ours: (stage) => openingSpace(stage, sizes) },
    {
      name: `a picture, ${PICTURE_PAUSE_MS / 1_000} s after the last`,
      atMost: 5,
      ours: (stage) => laterPicture(stage, sizes),
    },
  ];
}

function inBrowser(command: string, sizes: Sizes): Scenario[] {
  const inPage = (name: string, measure: (system: System) => Promise<Figures>): Scenario => ({
    name: `page, TLS: ${name}`,
    ours: async (stage, checkout) => measure(await inPages(stage, command, checkout)),
  });
  return [
    { ...inPage('a keystroke, 10/s', (system) => typing(system, sizes, 10)), bytesPer: 'keystroke' },
    inPage(`a new device shows ${SHOWN_ROWS} rows`, (system) => newDevice(system, sizes)),
    { ...inPage(`first sync of ${sizes.syncedRows} rows`, (system) => firstSync(system, sizes)), bytesPer: 'row' },
  ];
}

async function* measured(scenario: Scenario, hasReference: boolean): AsyncGenerator<Row> {
  const { name, atMost, bytesPer } = scenario;
  const staged = (measure: Scenario['ours'], checkout?: string): Promise<Figures> =>
    withStage((stage) => within(name, measure(stage, checkout), SCENARIO_MS_MAX));
  const ours = await attempt(() => staged(scenario.ours));
  const references: [name: string, figures: Figures | Error][] = [];
  if (BASELINE_DIR !== undefined)
    references.push(['baseline', await attempt(() => onBaseline(() => staged(scenario.ours, BASELINE_DIR)))]);
  const { theirs } = scenario;
  if (hasReference && theirs) references.push(['y-websocket', await attempt(() => staged(theirs))]);

  const figures = [{ figure: 'trips', name, unit: 'trips', limit: atMost === undefined ? undefined : { atMost } }];
  if (bytesPer) figures.push({ figure: 'bytes', name: `${name}: per ${bytesPer}`, unit: 'bytes', limit: undefined });
  for (const { figure, ...head } of figures) {
    // Beside a reference, the limit would apply to the ratio.
    yield rowOf(head, figure, ours);
    for (const reference of references)
      yield rowOf({ name: `${head.name}, against ${reference[0]}`, unit: head.unit }, figure, ours, reference);
  }
}
