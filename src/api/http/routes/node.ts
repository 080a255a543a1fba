/** Process routes: health, readiness, diagnosis and metrics. */
import { statfs } from 'node:fs/promises';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { openFilesMax } from '../../../platform/system/open-files.ts';
import { METRICS_CONTENT_TYPE } from '../../../platform/telemetry/prometheus.ts';
import { statusOf } from '../agreement/report.ts';
import { diskSpaceIn } from '../../../platform/storage/disk-space.ts';
import { diagnose, type NodeFacts } from '../../diagnosis/diagnosis.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { COUNT, list, object, oneOf, orNull, TEXT } from '../schema.ts';

const FINDING = object(
  {
    check: TEXT,
    state: oneOf('good', 'warning', 'bad', 'skipped'),
    text: TEXT,
    todo: { ...orNull(TEXT), description: 'The suggested fix.' },
  },
  { title: 'Finding' },
);

/** The most findings per check. Each of thousands of leaves can have a wrong wall clock. */
const FINDINGS_MAX = 50;

export const NODE_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/healthz',
    summary: 'Check that the process responds',
    needs: 'nobody',
    answer: json(object({ status: oneOf('ok') })),
    handle: () => ({ json: { status: 'ok' } }),
  },
  {
    method: 'GET',
    path: '/readyz',
    summary:
      'Check that the node is ready for requests: it is open, and is alone or has caught up with the members that are on',
    needs: 'nobody',
    answer: json(object({ status: oneOf('ready') })),
    codes: ['NotReady'],
    handle: readiness,
  },
  {
    method: 'GET',
    path: '/v1/doctor',
    /**
     * It runs the checks `open files`, `directory` (free space), `keys` (an unfinished rotation), `swarm`, `node`, `clocks`,
     * `members` (versions), `app` and `LAN`. It can be polled. `state` is `good`, `warning`, `bad` or `skipped`, and
     * `todo` is the suggested fix. Each check lists at most 50 findings, and `omitted` counts the rest.
     */
    summary: "List the node's problems and suggested fixes; this sends no packets and reads no stored data",
    needs: 'read',
    answer: json(
      object({
        items: list(FINDING),
        omitted: {
          ...COUNT,
          description: `The number of findings left out. Each check lists at most ${FINDINGS_MAX}.`,
        },
      }),
    ),
    handle: doctor,
  },
  {
    method: 'GET',
    path: '/metrics',
    summary: 'Get Prometheus metrics; see docs/reference/METRICS.md',
    needs: 'read',
    answer: { type: 'text', media: METRICS_CONTENT_TYPE, description: 'Prometheus text format 0.0.4.' },
    codes: ['DependencyMissing'],
    handle: serveMetrics,
  },
];

async function doctor(call: Call): Promise<Answer> {
  const status = statusOf(call);
  // `openFilesMax` knows the limit only on Linux.
  const limit = process.platform === 'linux' ? openFilesMax() : null;
  const all = diagnose({ status, disk: await diskOf(status.storage.dir), openFilesMax: limit });
  const counts = new Map<string, number>();
  const items = all.filter(({ check }) => {
    const count = (counts.get(check) ?? 0) + 1;
    counts.set(check, count);
    return count <= FINDINGS_MAX;
  });
  return { json: { items, omitted: all.length - items.length } };
}

/** Returns null if the store is in memory, or if its directory cannot be examined. */
async function diskOf(dir: string | null): Promise<NodeFacts['disk']> {
  const disk = dir === null ? null : await statfs(dir).catch(() => null);
  return disk && diskSpaceIn(disk);
}

async function serveMetrics({ context: { metrics } }: Call): Promise<Answer> {
  if (metrics === undefined) throw new HearsayError('RouteUnknown', 'Metrics are available only from a running node.');
  return { text: await metrics() };
}

function readiness({ store, context: { isClosing } }: Call): Answer {
  if (isClosing()) throw notReady('it is closing');
  const { state, failure, isReady, isRemoved, writeRules } = store.status();
  if (state !== 'open' && state !== 'read-only')
    throw notReady(state === 'failed' ? 'it has failed' : `it is ${state}`);
  if (failure?.isRetrying) throw notReady('its disk is full');
  if (state === 'open' && !isReady) throw notReady('it has not caught up with another member yet');
  if (isRemoved) throw notReady('it was removed from its cluster and does not sync');
  if (writeRules === 'missing') throw notReady("it was started without its cluster's write rules");
  return { json: { status: 'ready' } };
}

const notReady = (why: string): HearsayError => new HearsayError('NotReady', `The node is not ready: ${why}.`);
