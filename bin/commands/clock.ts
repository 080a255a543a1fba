/** `hearsay clock`: the events that a node has seen, by actor and node. `--diff URL` compares two nodes' clocks. */
import type { ActorReport, ClockAnswer } from '../../src/api/client/index.ts';
import { EXIT } from '../output/failure.ts';
import { urlOfNode } from '../access/members.ts';
import { note, print, printJson } from '../output/output.ts';
import { itemsOf, type PageOptions, rowsText, writerText } from '../formats/records.ts';
import { checkHolder, type Source, sourceOf, type NodeOptions } from '../access/source.ts';

export interface ClockOptions extends NodeOptions, PageOptions {
  /** The URL or name of another node. */
  readonly diff?: string;
}

/** Both bounds are inclusive. */
type Range = readonly [from: number, to: number];

const HEAD = ['ACTOR', 'NODE', 'EVENTS', 'SEEN', ''];

export async function clock({ json, diff, ...options }: ClockOptions): Promise<void> {
  await using source = await sourceOf(options);
  if (diff !== undefined) {
    const { dir: _, ...node } = options;
    await using other = await sourceOf({ ...node, url: await urlOfNode(diff, node) });
    for (const each of [source, other]) await checkHolder(each, options.space);
    return await difference(source, other, json === true);
  }
  let last: ClockAnswer | undefined;
  const rows: string[][] = [];
  for await (const item of actorsOf(source, options, (answer) => (last = answer))) {
    if (json) await printJson(item);
    else
      rows.push([
        item.actor,
        writerText(item),
        String(item.events),
        rangesText(item.ranges),
        item.isEnded ? 'ended' : '',
      ]);
  }
  if (json) return;
  for (const line of rowsText(HEAD, rows)) await print(line);
  if (last === undefined) return;
  const { hash, events, actors, residue } = last;
  note(
    `Clock ${hash}: ${events} events from ${actors} actors${residue === 0 ? '' : `, and ${residue} more known only for individual records`}.`,
  );
}

const actorsOf = (
  source: Source,
  options: PageOptions,
  told: (answer: ClockAnswer) => void = () => {},
): AsyncGenerator<ActorReport> =>
  itemsOf(async (page) => {
    const answer = await source.ask<ClockAnswer>('GET', '/v1/clock', { ...page });
    told(answer);
    return answer;
  }, options);

/** Pushes can briefly fragment a clock into many ranges, so only the first few are shown. */
const RANGES_SHOWN = 4;

function rangesText(ranges: readonly Range[]): string {
  const shown = ranges.slice(0, RANGES_SHOWN).map(([from, to]) => (from === to ? `${from}` : `${from}–${to}`));
  const left = ranges.length - shown.length;
  return shown.join(', ') + (left === 0 ? '' : `, and ${left} more`);
}

// ---------------------------------------------------------------- comparing two clocks

async function difference(here: Source, there: Source, isJson: boolean): Promise<void> {
  const [mine, theirs] = await Promise.all([here, there].map(allOf));
  const rows: string[][] = [];
  for (const actor of new Set([...(mine ?? new Map()).keys(), ...(theirs ?? new Map()).keys()]) as Set<string>) {
    const [a, b] = [mine?.get(actor), theirs?.get(actor)];
    const [onlyHere, onlyThere] = [minus(a?.ranges ?? [], b?.ranges ?? []), minus(b?.ranges ?? [], a?.ranges ?? [])];
    if (onlyHere.length + onlyThere.length === 0) continue;
    const deviceName = a?.deviceName ?? b?.deviceName;
    const named = {
      actor,
      node: a?.node ?? b?.node ?? null,
      name: a?.name ?? b?.name ?? null,
      ...(deviceName !== undefined && { deviceName }),
    };
    if (isJson) await printJson({ ...named, onlyHere, onlyThere });
    rows.push([actor, writerText(named), rangesText(onlyHere), rangesText(onlyThere)]);
  }
  if (rows.length > 0) process.exitCode = EXIT.failed;
  if (isJson) return;
  for (const line of rowsText(['ACTOR', 'NODE', 'ONLY HERE', 'ONLY THERE'], rows)) await print(line);
  if (rows.length === 0) note('The clocks are equal: both nodes have seen the same events.');
}

async function allOf(source: Source): Promise<Map<string, ActorReport>> {
  const actors = new Map<string, ActorReport>();
  for await (const report of actorsOf(source, { all: true })) actors.set(report.actor, report);
  return actors;
}

/** Returns the ranges in `some` that are not in `others`. Both must be sorted. */
export function minus(some: readonly Range[], others: readonly Range[]): Range[] {
  const left: Range[] = [];
  for (const [from, to] of some) {
    let next = from;
    for (const [begin, end] of others) {
      if (end < next || begin > to) continue;
      if (begin > next) left.push([next, begin - 1]);
      next = end + 1;
    }
    if (next <= to) left.push([next, to]);
  }
  return left;
}
