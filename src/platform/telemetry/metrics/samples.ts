/** Turns states, counters and histograms into labelled samples. */
import { type Counts, type Histogram, OTHERS } from '../histogram.ts';
import { type Labels, NONE, type Read, type Sample } from './metric.ts';

/** The limit on distinct close and handshake codes. Fewer exist, but a peer can invent more. */
const CODES_MAX = 64;

/** One sample for each of `values`: 1 for `value` and 0 for the others. */
export const oneOf = (label: string, values: readonly string[], value: string): Sample[] =>
  values.map((each) => ({ labels: { [label]: each }, value: each === value ? 1 : 0 }));

/** Counts how many of `items` equal each of `values`. */
export const countBy = (label: string, values: readonly string[], items: readonly (string | null)[]): Sample[] =>
  values.map((each) => ({ labels: { [label]: each }, value: items.filter((item) => item === each).length }));

/** Reads the replica's counters with these names. See docs/internals/PROTOCOL.md. */
export const counted =
  (label: string, names: Readonly<Record<string, string>>): Read =>
  ({ status: { counts } }) =>
    Object.entries(names).map(([value, name]) => ({ labels: { [label]: value }, value: counts[name] ?? 0 }));

export const count =
  (name: string): Read =>
  ({ status: { counts } }) =>
    counts[name] ?? 0;

/** Reads the replica's counters that begin with `prefix`. The rest of each name becomes the `code` label. */
export function countedWith(counts: Readonly<Record<string, number>>, prefix: string, labels: Labels): Sample[] {
  const codes: Record<string, number> = {};
  for (const [name, value] of Object.entries(counts)) {
    if (name.startsWith(prefix)) codes[name.slice(prefix.length)] = value;
  }
  return byCode(codes, labels);
}

export function byCode(codes: Readonly<Record<string, number>>, labels: Labels = NONE): Sample[] {
  const all = Object.entries(codes);
  const listed = all.length > CODES_MAX ? all.slice(0, CODES_MAX - 1) : all;
  const rest = all.slice(listed.length).reduce((sum, [, value]) => sum + value, 0);
  const samples = listed.map(([code, value]): Sample => ({ labels: { ...labels, code }, value }));
  if (all.length > listed.length) samples.push({ labels: { ...labels, code: OTHERS }, value: rest });
  return samples;
}

/** Splits a space-separated name into one word per label. */
export function split(names: readonly string[], text: string): Labels {
  const words = text.split(' ');
  return Object.fromEntries(names.map((name, i) => [name, words[i] ?? OTHERS]));
}

export const countsAs = (names: readonly string[], counts: Counts): Sample[] =>
  Array.from(counts.entries(), ([text, value]) => ({ labels: split(names, text), value }));

export const alone = (of: Histogram): Sample[] => [{ labels: NONE, histogram: of }];
