/**
 * The metrics as Prometheus reads them, through `prom-client`, which is loaded when the first scrape comes: a node that
 * nobody scrapes does not pay for it, and one without it says what to install.
 *
 * Each store has a registry of its own, filled anew from one look at every scrape; nothing is counted here. What belongs to
 * the process rather than to a store (memory, CPU, event-loop lag, garbage collection) comes from prom-client's own
 * collectors, begun once for the process, whichever of its stores is scraped.
 */
import type * as PromClient from 'prom-client';
import { HearsayError } from '../../crdts/error.ts';
import type { Histogram } from './histogram.ts';
import { METRICS, type Metric, type Observed, type Sample } from './metrics.ts';

/** Answers a scrape, in the format of `METRICS_CONTENT_TYPE`. */
export type Exporter = () => Promise<string>;

export const METRICS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

type Client = typeof PromClient;
type Registry = PromClient.Registry;

/** One line of the text: prom-client's shape of a value. */
interface Line {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

/**
 * `observe`: one look at the store. The exporter throws `DependencyMissing` where prom-client is not installed, and what
 * `observe` throws. `load`: for tests.
 */
export function prometheusExporter(
  observe: () => Promise<Observed>,
  load: () => Promise<Client> = () => import(/* webpackIgnore: true */ 'prom-client'),
): Exporter {
  let observed: Observed | null = null;
  let registry: Registry | undefined;
  return async () => {
    const client = await loaded(load);
    registry ??= registryOf(client, () => observed as Observed);
    observed = await observe();
    const [own, process] = await Promise.all([registry.metrics(), processRegistry(client).metrics()]);
    return `${own}\n${process}`;
  };
}

async function loaded(load: () => Promise<Client>): Promise<Client> {
  try {
    return await load();
  } catch (cause) {
    const text = 'metrics need the package prom-client, which was not installed with this one: npm install prom-client';
    throw new HearsayError('DependencyMissing', text, { package: 'prom-client' }, cause);
  }
}

/** There is one heap and one event loop, however many stores. */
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

function registryOf(client: Client, observed: () => Observed): Registry {
  const registry = new client.Registry();
  for (const metric of METRICS) {
    // All that a registry asks of a metric. Those of prom-client count by themselves, value by value: here it is done already.
    const collected = {
      ...headOf(metric),
      get: async () => ({ ...headOf(metric), values: linesOf(metric, observed()) }),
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
 * The name of a node may have characters that steer a terminal, and the text format allows them: whoever looks at /metrics with
 * curl would have their screen cleared. They are written as `\u001b`.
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
