/**
 * Puts many mutants into one source, for patches of any text inside a function. The function gets a copy of its body for
 * each mutant that changes it, and a variable selects the copy (bundled-mutants.ts):
 *
 *     prune() { if (ACTIVE.number === 7) { …patched… } else { …original… } }
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseAst } from 'rolldown/parseAst';
import type { Mutant, Patch } from './mutants.ts';

interface Body {
  readonly type: string;
  readonly start: number;
  readonly end: number;
}

/** Replaces a range of the original source. */
interface Change {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/** The source of each file that a mutant changes, by its path. Throws unless each patch applies once, inside a function. */
export function switchedSources(mutants: readonly Mutant[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const file of new Set(mutants.flatMap(({ patches }) => patches.map((patch) => patch.file)))) {
    const path = fileURLToPath(new URL(`../../../${file}`, import.meta.url));
    const source = readFileSync(path, 'utf8');
    const bodies = outerBodiesOf(parseAst(source, { lang: 'ts' }));
    const byMutant = mutants.map(({ patches }) =>
      patches.filter((patch) => patch.file === file).map((patch) => changeOf(patch, source, bodies)),
    );
    const switches = bodies.map((body) => switchOf(body, source, byMutant));
    sources.set(path, changed(source, 0, source.length, switches));
  }
  return sources;
}

/** The bodies of the functions that are not inside another one. */
function outerBodiesOf(node: unknown): Body[] {
  if (typeof node !== 'object' || node === null) return [];
  if ('params' in node && 'body' in node && node.body !== null) return [node.body as Body];
  return Object.values(node).flatMap(outerBodiesOf);
}

const isInside = (change: Change, body: Body): boolean => body.start <= change.start && change.end <= body.end;

/** Leaves out the text that a patch keeps at both ends, which may be outside the function. */
function changeOf({ file, find, replace }: Patch, source: string, bodies: readonly Body[]): Change {
  const count = source.split(find).length - 1;
  if (count !== 1) throw new Error(`A patch of ${file} applies ${count} times: ${find}`);
  const keptMax = Math.min(find.length, replace.length);
  let [head, tail] = [0, 0];
  while (head < keptMax && find[head] === replace[head]) head++;
  while (head + tail < keptMax && find.at(-1 - tail) === replace.at(-1 - tail)) tail++;
  const at = source.indexOf(find);
  const change = { start: at + head, end: at + find.length - tail, text: replace.slice(head, replace.length - tail) };
  if (!bodies.some((body) => isInside(change, body)))
    throw new Error(`A patch of ${file} is not inside one function: ${find}`);
  return change;
}

function switchOf(body: Body, source: string, byMutant: readonly (readonly Change[])[]): Change {
  const { start, end } = body;
  let text = source.slice(start, end);
  for (const [number, changes] of byMutant.entries()) {
    const inside = changes.filter((change) => isInside(change, body));
    if (inside.length === 0) continue;
    const patched = changed(source, start, end, inside);
    text =
      body.type === 'BlockStatement'
        ? `{ if (ACTIVE.number === ${number}) ${patched} else ${text} }`
        : `(ACTIVE.number === ${number} ? (${patched}) : (${text}))`;
  }
  return { start, end, text };
}

/** Returns a range of the source, with the changes. */
function changed(source: string, start: number, end: number, changes: readonly Change[]): string {
  let text = '';
  let at = start;
  for (const change of changes.toSorted((a, b) => a.start - b.start)) {
    text += source.slice(at, change.start) + change.text;
    at = change.end;
  }
  return text + source.slice(at, end);
}
