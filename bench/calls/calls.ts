/**
 * Looks for calls whose cost grows although their job does not. It times each call of table.ts through each interface, in a
 * small scene and in one that has ten times as much of one thing (scene.ts). `--part` selects interfaces and variations.
 *
 * For each interface, it prints the calls that exceed their limit, and the worst variation of each other call, worst first.
 */
import { findBrowser } from '../../test/support/browser/browser.ts';
import { type Effort, type Group, inChild, type Row, valueOf, withDirectory } from '../harness/harness.ts';
import { IN_NODE, timeInNode } from './in-node.ts';
import { timeInPage } from './in-page.ts';
import { VARIATIONS, type Varied } from './scene.ts';
import { CALLS } from './table.ts';
import { type Plan, ratioMaxOf, type Timing } from './timing.ts';

export const calls: Group = { name: 'calls', run };

const ALL = Object.keys(VARIATIONS) as Varied[];
const allBut = (...others: Varied[]): Varied[] => ALL.filter((each) => !others.includes(each));

/** The variations of each interface. Starting a command takes so long that only a large cost shows there. */
const INTERFACES = {
  member: allBut('unsent'),
  space: allBut('unsent'),
  leaf: allBut('jobs'),
  page: allBut('jobs', 'unsent'),
  http: allBut('unsent'),
  command: ['elements', 'rows', 'trash'],
} satisfies Record<string, Varied[]>;

type Interface = keyof typeof INTERFACES;

async function* run({ isQuick, rounds, parts }: Effort): AsyncGenerator<Row> {
  const interfaces = Object.keys(INTERFACES) as Interface[];
  const names: string[] = [...interfaces, ...ALL];
  const unknown = parts.find((part) => !names.includes(part));
  if (unknown !== undefined) throw new Error(`There is no part ${unknown}; there are ${names.join(', ')}.`);
  const chosen = <Name extends string>(all: Name[]): Name[] =>
    all.some((name) => parts.includes(name)) ? all.filter((name) => parts.includes(name)) : all;

  for (const through of chosen(interfaces)) {
    const found: { readonly call: string; readonly row: Row; readonly excess: number }[] = [];
    for (const varied of chosen(ALL).filter((each) => INTERFACES[through].some((one) => one === each))) {
      const plan = {
        varied,
        isQuick,
        rounds: { atLeast: isQuick || through === 'command' ? 1 : 2, atMost: 2 * rounds },
      };
      for (const { name, smallMs, largeMs, failure } of await time(through, plan)) {
        const atMost = ratioMaxOf(CALLS[name]!, varied);
        const reference = { name: 'a tenth', value: 1_000 * smallMs };
        const row = {
          name: `${through}: ${name}; ${varied}`,
          unit: 'µs',
          ours: 1_000 * largeMs,
          reference,
          limit: { atMost },
          failure,
        };
        found.push({ call: name, row, excess: failure === undefined ? valueOf(row) / atMost : Number.MAX_VALUE });
      }
    }
    const shown = new Set<string>();
    for (const { call, row, excess } of found.sort((a, b) => b.excess - a.excess)) {
      if (excess > 1 || !shown.has(call)) yield row;
      shown.add(call);
    }
  }
}

async function time(through: Interface, plan: Plan): Promise<Timing[]> {
  if (through !== 'page') return withDirectory((dir) => inChild(IN_NODE, timeInNode, through, plan, dir));
  const browser = findBrowser();
  if (browser !== undefined) return timeInPage(browser, plan);
  process.stderr.write('calls: no page is measured, there is no Chromium here. CHROMIUM may name one.\n');
  return [];
}
