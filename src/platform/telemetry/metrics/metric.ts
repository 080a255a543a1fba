/** What a metric and its samples are, and the functions that define one. They add the prefix and suffix of its name. */
import type { Histogram } from '../histogram.ts';
import type { Observed } from './observed.ts';

export type Labels = Readonly<Record<string, string>>;

export type Sample =
  { readonly labels: Labels; readonly value: number } | { readonly labels: Labels; readonly histogram: Histogram };

export interface Metric {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly unit: 'seconds' | 'bytes' | null;
  readonly labels: readonly string[];
  /** What the metric measures and how to interpret it. */
  readonly help: string;
  readonly samples: (observed: Observed) => readonly Sample[];
  /** If it returns false, a scrape omits even the metric's name and help text. */
  readonly isPresent?: (observed: Observed) => boolean;
}

export const NONE: Labels = {};

interface Text {
  readonly unit?: 'seconds' | 'bytes';
  readonly labels?: readonly string[];
}

export type Read = (observed: Observed) => number | null | boolean | readonly Sample[];

function metric(type: Metric['type'], name: string, help: string, read: Read, { unit, labels }: Text): Metric {
  return { name: `hearsay_${name}`, type, unit: unit ?? null, labels: labels ?? [], help, samples: samplesOf(read) };
}

export const gauge = (name: string, help: string, read: Read, text: Text = {}): Metric =>
  metric('gauge', name, help, read, text);

export const counter = (name: string, help: string, read: Read, text: Text = {}): Metric =>
  metric('counter', `${name}_total`, help, read, text);

export const histogram = (name: string, help: string, read: Read, labels: readonly string[] = []): Metric =>
  metric('histogram', `${name}_seconds`, help, read, { unit: 'seconds', labels });

/** A single value becomes one sample without labels. Null becomes no sample. */
function samplesOf(read: Read): Metric['samples'] {
  return (observed) => {
    const value = read(observed);
    if (value === null) return [];
    if (typeof value === 'object') return value;
    return [{ labels: NONE, value: Number(value) }];
  };
}
