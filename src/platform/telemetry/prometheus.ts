/**
 * Exports metrics in Prometheus format through `prom-client`. The package is loaded at the first scrape, so it costs
 * nothing on a node that is never scraped. If it is missing, the error says what to install.
 *
 * Each scrape has its own registry, filled from one snapshot of the store. Nothing is counted here. Process metrics
 * (memory, CPU, event-loop lag, garbage collection) come from prom-client's default collectors, which start once per
 * process.
 */
import type * as PromClient from 'prom-client';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Histogram } from './histogram.ts';
import type { Metric, Sample } from './metrics/metric.ts';
import type { Observed } from './metrics/observed.ts';
import { METRICS } from './metrics.ts';

/** Returns the text of a scrape, in the format of `METRICS_CONTENT_TYPE`. */
export type Exporter = () => Promise<string>;

export const METRICS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

type Client = typeof PromClient;
type Registry = PromClient.Registry;

/** One output line, in prom-client's format for a value. */
interface Line {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

/**
 * `observe` takes a snapshot of the store. The exporter throws `DependencyMissing` if prom-client is not installed, and
 * passes on errors from `observe`. `load` is for tests.
 */
export function prometheusExporter(observe: () => Promise<Observed>, load?: () => Promise<Client>): Exporter {
  return async () => {
    const client = await loaded(load);
    const registry = registryOf(client, await observe());
    const [own, process] = await Promise.all([registry.metrics(), processRegistry(client).metrics()]);
    return `${own}\n${process}`;
  };
}

async function loaded(load?: () => Promise<Client>): Promise<Client> {
  try {
    if (load !== undefined) return await load();
    return await import(/* webpackIgnore: true */ 'prom-client');
  } catch (cause) {
    const text = 'Metrics need the optional package prom-client. Run "npm install prom-client".';
    throw new HearsayError('DependencyMissing', text, { package: 'prom-client' }, cause);
  }
}

/** Shared by all stores, because a process has one heap and one event loop. */
const processRegistries = new WeakMap<Client, Registry>();

function processRegistry(client: Client): Registry {
  let registry = processRegistries.get(client);
  if (registry === undefined) {
    registry = new client.Registry();
    client.collectDefaultMetrics({ register: registry });
    processRegistries.set(client, registry);
  }
  return registry;
}

function registryOf(client: Client, observed: Observed): Registry {
  const registry = new client.Registry();
  for (const metric of METRICS) {
    if (metric.isPresent?.(observed) === false) continue;
    // The minimal interface that a registry needs. prom-client's classes do their own counting, which is not needed.
    const collected = {
      ...headOf(metric),
      get: async () => ({ ...headOf(metric), values: linesOf(metric, observed) }),
    };
    registry.registerMetric(collected as unknown as Parameters<Registry['registerMetric']>[0]);
  }
  return registry;
}

const headOf = ({ name, help, type }: Metric): object => ({ name, help, type, aggregator: 'sum' });

function linesOf(metric: Metric, observed: Observed): Line[] {
  return metric.samples(observed).flatMap((sample) => linesOfSample(metric.name, sample));
}

function linesOfSample(name: string, sample: Sample): Line[] {
  const labels = harmless(sample.labels);
  if ('value' in sample) return [{ metricName: name, labels, value: sample.value }];
  return linesOfHistogram(name, labels, sample.histogram);
}

/**
 * Escapes control characters as `\u001b`. The text format allows them, so a node's name could otherwise control the
 * terminal of a user who reads /metrics with curl.
 */
function harmless(labels: Line['labels']): Line['labels'] {
  if (!Object.values(labels).some((label) => STEERING.test(String(label)))) return labels;
  return Object.fromEntries(
    Object.entries(labels).map(([name, label]) => [name, String(label).replace(ALL_STEERING, escaped)]),
  );
}

const STEERING = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/;
const ALL_STEERING = new RegExp(STEERING, 'g');
const escaped = (char: string): string => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;

function linesOfHistogram(name: string, labels: Line['labels'], histogram: Histogram): Line[] {
  const { bounds, count, sum } = histogram;
  const lines: Line[] = histogram
    .cumulative()
    .map((value, i) => ({ metricName: `${name}_bucket`, labels: { le: bounds[i] as number, ...labels }, value }));
  lines.push({ metricName: `${name}_bucket`, labels: { le: '+Inf', ...labels }, value: count });
  lines.push({ metricName: `${name}_sum`, labels, value: sum });
  lines.push({ metricName: `${name}_count`, labels, value: count });
  return lines;
}
