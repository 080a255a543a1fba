/**
 * `hearsay top`: a live view of a node and its cluster, refreshed every second by default. Rates are computed from two
 * consecutive samples of `/v1/status` and, if available, `/metrics`.
 *
 *     q, Ctrl-C: quit    ↑ ↓ PgUp PgDn: scroll the members    space: refresh
 *
 * It draws on the terminal's alternate screen and restores the main screen on exit, even after an error. With `--json`
 * it prints one line per sample instead.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, Member, Status } from '../../src/api/client/index.ts';
import { EXIT, Failure, failureOf } from '../output/failure.ts';
import {
  bytesText,
  countText,
  equalText,
  memberLagText,
  membershipText,
  releaseText,
  secondsText,
  sentence,
} from '../formats/format.ts';
import { cutLine, isTerminal, oneLine, paint, printJson, table } from '../output/output.ts';
import { onStopSignal } from '../system/stop-signal.ts';
import { shellSession } from '../shell/session.ts';
import { sourceOf, type NodeOptions } from '../access/source.ts';
import { warningLines } from '../formats/warnings-text.ts';
import { seenText } from '../formats/freshness-text.ts';
import { healthText, othersOf } from '../../src/api/diagnosis/contact.ts';
import { problemsOf, syncText } from '../../src/api/diagnosis/diagnosis.ts';
import { shownStatus } from '../../src/api/diagnosis/shown-status.ts';

export interface TopOptions extends NodeOptions {
  /** Milliseconds between samples. */
  readonly interval: number;
  /** Exit after this many samples. Default: no limit. */
  readonly count?: number;
}

/** One sample. */
export interface Sample {
  readonly timeMs: number;
  readonly status: Status;
  /** The node's metrics by name, summed over all labels. Empty if metrics are unavailable. */
  readonly totals: ReadonlyMap<string, number>;
}

/** Rates per second. A rate is null for the first sample, without metrics, and across a restart of the node. */
export interface Rates {
  readonly writes: number | null;
  readonly reads: number | null;
  readonly eventsReceived: number | null;
  readonly requests: number | null;
  readonly bytesSent: number | null;
  readonly bytesReceived: number | null;
  /** The mean time in ms from closing a batch until it is durable. */
  readonly commitMs: number | null;
}

export async function top({ json, interval, count = Number.POSITIVE_INFINITY, ...options }: TopOptions): Promise<void> {
  if (json !== true && !(isTerminal && process.stdin.isTTY)) {
    throw new Failure(EXIT.failed, 'NoTerminal', '"hearsay top" needs a terminal.', {
      hint: 'In scripts, use "hearsay top --json" or "hearsay status".',
    });
  }
  await using source = await sourceOf(options);
  const { client } = source;
  const first = await takeSample(client);
  await (json ? printSamples(client, first, { interval, count }) : draw(client, first, { interval, count }));
}

interface Pace {
  readonly interval: number;
  readonly count: number;
}

// ---------------------------------------------------------------- sampling

async function takeSample(client: Client, signal?: AbortSignal): Promise<Sample> {
  const [status, totals] = await Promise.all([client.status({ signal }), totalsOf(client, signal)]);
  return { timeMs: Date.now(), status, totals };
}

/** Returns an empty map if the node has no metrics or the token may not read them. */
async function totalsOf(client: Client, signal?: AbortSignal): Promise<ReadonlyMap<string, number>> {
  try {
    return sumsOf(await client.metrics({ signal }));
  } catch (error) {
    signal?.throwIfAborted();
    if (failureOf(error).exitCode === EXIT.unreachable) throw error;
    return new Map();
  }
}

/** Parses Prometheus text (`name{label="…"} value`) and sums each metric over its labels. */
export function sumsOf(text: string): Map<string, number> {
  const sums = new Map<string, number>();
  for (const line of text.split('\n')) {
    const [, name = '', value = ''] = /^([a-zA-Z_:][\w:]*)(?:\{.*\})? ([^ ]+)/.exec(line) ?? [];
    if (name !== '' && Number.isFinite(Number(value))) sums.set(name, (sums.get(name) ?? 0) + Number(value));
  }
  return sums;
}

export function ratesOf(before: Sample | null, now: Sample): Rates {
  const difference = (name: string): number | null => {
    const [from, to] = [before?.totals.get(`hearsay_${name}`), now.totals.get(`hearsay_${name}`)];
    return from === undefined || to === undefined || to < from ? null : to - from;
  };
  const seconds = before === null ? 0 : (now.timeMs - before.timeMs) / 1_000;
  const rate = (name: string): number | null => {
    const change = difference(name);
    return change === null || seconds <= 0 ? null : change / seconds;
  };
  const [commits, commitSeconds] = [difference('commit_seconds_count'), difference('commit_seconds_sum')];
  return {
    writes: rate('writes_total'),
    reads: rate('reads_total'),
    eventsReceived: rate('events_received_total'),
    requests: rate('http_requests_total'),
    bytesSent: rate('sent_bytes_total'),
    bytesReceived: rate('received_bytes_total'),
    commitMs: commits === null || commits === 0 || commitSeconds === null ? null : (commitSeconds / commits) * 1_000,
  };
}

// ---------------------------------------------------------------- JSON output

async function printSamples(client: Client, first: Sample, { interval, count }: Pace): Promise<void> {
  let before: Sample | null = null;
  let sample = first;
  for (let left = count; ; ) {
    const { timeMs, status } = sample;
    const { node, name, sync } = status;
    const members = othersOf(status.members).map(({ node: id, name: called, peer }) => ({
      node: id,
      name: called,
      state: peer?.state ?? null,
      eventsToSend: peer?.eventsToSend ?? null,
      eventsToReceive: peer?.eventsToReceive ?? null,
    }));
    await printJson({ timeMs, node, name, sync, rates: ratesOf(before, sample), members });
    if (--left <= 0) return;
    await sleep(interval, undefined, { signal: shellSession()?.signal });
    before = sample;
    sample = await takeSample(client);
  }
}

// ---------------------------------------------------------------- terminal output

const ENTER = '\u001b[?1049h\u001b[?25l';
const LEAVE = '\u001b[?25h\u001b[?1049l';

async function draw(client: Client, first: Sample, { interval, count }: Pace): Promise<void> {
  const { stdin, stdout } = process;
  const view = new View(first, interval);
  let end = (_error?: unknown): void => {};
  const ended = new Promise<unknown>((resolve) => void (end = resolve));
  // A request that is in flight when the user quits must not delay the exit or trigger a redraw.
  const sampling = new AbortController();
  const redraw = (): void => void stdout.write(view.frame(stdout.columns || 80, stdout.rows || 24));
  let timer: NodeJS.Timeout | undefined;
  let left = count;
  const next = (): void => {
    clearTimeout(timer);
    if (--left <= 0) return end();
    timer = setTimeout(() => void sample(), interval);
  };
  const sample = async (): Promise<void> => {
    try {
      view.sample(await takeSample(client, sampling.signal));
      if (sampling.signal.aborted) return;
    } catch (error) {
      if (sampling.signal.aborted) return;
      const failure = failureOf(error);
      // An unreachable node may come back, but a rejected request would be rejected again.
      if (failure.exitCode !== EXIT.unreachable) return end(error);
      view.lost(failure.message);
    }
    redraw();
    next();
  };
  const quit = (): void => end();
  const press = (key: string): void => {
    const action = KEYS[key];
    if (action === 'quit') return quit();
    if (action === 'refresh') {
      left++;
      clearTimeout(timer);
      return void sample();
    }
    if (action !== undefined) view.scroll(action, stdout.rows || 24);
    redraw();
  };
  // A key that is held down delivers several presses in one chunk.
  const keys = (bytes: Buffer): void => bytes.toString('latin1').match(KEY)?.forEach(press);
  stdout.write(ENTER);
  stdin.setRawMode(true).resume().on('data', keys);
  stdout.on('resize', redraw);
  using _ = onStopSignal(quit);
  try {
    redraw();
    next();
    const error = await ended;
    if (error !== undefined) throw error;
  } finally {
    sampling.abort();
    clearTimeout(timer);
    stdout.off('resize', redraw);
    stdin.off('data', keys).setRawMode(false).pause();
    stdout.write(LEAVE);
  }
}

/** Matches one key press: an escape sequence or a single character. */
const KEY = /\u001b\[[\d;]*[^\d;]|[^]/g;

type Scroll = 'up' | 'down' | 'page up' | 'page down';

const KEYS: Readonly<Record<string, Scroll | 'quit' | 'refresh'>> = {
  q: 'quit',
  '\u0003': 'quit',
  ' ': 'refresh',
  k: 'up',
  j: 'down',
  '\u001b[A': 'up',
  '\u001b[B': 'down',
  '\u001b[5~': 'page up',
  '\u001b[6~': 'page down',
};

/** More lines would crowd out the rest of the screen. `hearsay status` shows all problems. */
const PROBLEMS_MAX = 3;

/** The screen's state and layout. */
export class View {
  #before: Sample | null = null;
  #now: Sample;
  readonly #intervalMs: number;
  #lost: string | null = null;
  #scrolled = 0;

  constructor(first: Sample, intervalMs: number) {
    this.#now = first;
    this.#intervalMs = intervalMs;
  }

  sample(sample: Sample): void {
    this.#before = this.#now;
    this.#now = sample;
    this.#lost = null;
  }

  /** Records that the node has become unreachable. */
  lost(why: string): void {
    this.#lost = why;
  }

  scroll(how: Scroll, rows: number): void {
    const step = how.startsWith('page') ? Math.max(1, rows - 10) : 1;
    const most = Math.max(0, othersOf(this.#now.status.members).length - 1);
    this.#scrolled = Math.min(most, Math.max(0, this.#scrolled + (how.endsWith('up') ? -step : step)));
  }

  /** Returns the output for one frame. Each line is overwritten and cleared to its end, which avoids flicker. */
  frame(columns: number, rows: number): string {
    const lines = this.lines(columns, rows);
    return `\u001b[H${lines.map((line) => `${line}\u001b[K`).join('\r\n')}\u001b[J`;
  }

  lines(columns: number, rows: number): string[] {
    const { timeMs } = this.#now;
    const status = shownStatus(this.#now.status);
    const cut = (text: string): string => cutLine(text, columns);
    const time = new Date(timeMs).toTimeString().slice(0, 8);
    const title = cut(
      `hearsay top  ${oneLine(status.name)}  ${time}  every ${secondsText(this.#intervalMs / 1_000)}  q: quit`,
    );
    const problems = [
      ...(this.#lost === null ? [] : [`${sentence(this.#lost)} Retrying.`]),
      ...problemsOf(status, oneLine).map(({ text, todo }) => `${text} ${todo}`),
      ...warningLines(status),
    ];
    const above = [
      paint(title, 'bold'),
      ...problems.slice(0, PROBLEMS_MAX).map((text) => paint(cut(`! ${text}`), 'red')),
      ...factLines(this.#now).map(cut),
      ...rateLines(ratesOf(this.#before, this.#now)).map(cut),
      '',
    ];
    const others = othersOf(status.members);
    if (others.length === 0) return [...above, paint('No other members.', 'dim')].slice(0, rows);
    // On a small screen, reserve three lines for the members. The rates are dropped before the problems above them.
    above.length = Math.min(above.length, Math.max(1, rows - 3));
    const room = Math.max(1, rows - above.length - 1);
    const hasRest = others.length > room;
    // Reset the scroll position if all members fit, for example after the terminal was enlarged.
    if (!hasRest) this.#scrolled = 0;
    const shown = others.slice(this.#scrolled, this.#scrolled + (hasRest ? Math.max(1, room - 1) : room));
    // On a narrow screen, show only the main columns, so that they stay readable.
    const isNarrow = columns < NARROW;
    const part = (cells: readonly string[]): readonly string[] =>
      isNarrow ? cells.filter((_, i) => NARROW_COLUMNS.has(i)) : cells;
    const body = table(
      part(HEAD),
      shown.map((member) => part(row(status, member))),
      columns,
    );
    if (hasRest) {
      const [from, to] = [this.#scrolled + 1, this.#scrolled + shown.length];
      body.push(paint(cut(`Members ${from} to ${to} of ${others.length}. Use ↑ ↓ to scroll.`), 'dim'));
    }
    return [...above, ...body].slice(0, rows);
  }
}

function factLines({ status, totals }: Sample): string[] {
  const { node, role, isReady, links, storage, fingerprint } = status;
  const equal = links.filter(({ state }) => state === 'equal').length;
  const events = totals.get('hearsay_events');
  return [
    [
      node.slice(0, 8),
      role,
      syncText(status, oneLine),
      isReady ? 'ready' : 'not ready',
      `contents ${fingerprint.slice(0, 8)}`,
    ].join('  '),
    [
      `links ${links.length}, ${equal} equal`,
      ...(events === undefined ? [] : [`events ${countText(events)}`]),
      ...(totals.has('hearsay_watches') ? [`watches ${totals.get('hearsay_watches')}`] : []),
      `not yet durable ${bytesText(storage.pendingBytes)}`,
    ].join('  '),
  ];
}

const perSecond = (rate: number | null, textOf = countText): string => (rate === null ? '?' : `${textOf(rate)}/s`);

const rateLines = (rates: Rates): string[] => [
  [
    `writes ${perSecond(rates.writes)}`,
    `reads ${perSecond(rates.reads)}`,
    `requests ${perSecond(rates.requests)}`,
    `commit ${rates.commitMs === null ? '?' : `${rates.commitMs.toFixed(1)} ms`}`,
  ].join('  '),
  [
    `events in ${perSecond(rates.eventsReceived)}`,
    `sent ${perSecond(rates.bytesSent, bytesText)}`,
    `received ${perSecond(rates.bytesReceived, bytesText)}`,
  ].join('  '),
];

const HEAD = ['MEMBER', 'STATUS', 'HEALTH', 'RELEASE', 'LINK', 'LAG', 'EQUAL', 'LAST SEEN'];

const NARROW = 70;
const NARROW_COLUMNS = new Set(['MEMBER', 'HEALTH', 'LAG', 'EQUAL'].map((title) => HEAD.indexOf(title)));

function row(of: Status, member: Member): string[] {
  const { name, status, peer } = member;
  return [
    oneLine(name),
    membershipText(status),
    healthText(of, member),
    releaseText(member),
    peer?.link ?? 'none',
    memberLagText(member),
    equalText(member),
    seenText(member),
  ];
}
