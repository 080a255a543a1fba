/** Process routes: health, readiness and metrics. */
import { HearsayError } from '../../../crdts/error.ts';
import { METRICS_CONTENT_TYPE } from '../../telemetry/prometheus.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { object, oneOf } from '../schema.ts';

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
    summary: 'Check that the node is ready for requests: it is open, and is alone or has compared clocks with a member',
    needs: 'nobody',
    answer: json(object({ status: oneOf('ready') })),
    codes: ['NotReady'],
    handle: readiness,
  },
  {
    method: 'GET',
    path: '/metrics',
    summary: 'Get Prometheus metrics; see docs/reference/METRICS.md',
    needs: 'read',
    answer: { type: 'text', media: METRICS_CONTENT_TYPE, description: 'Prometheus text format 0.0.4.' },
    codes: ['DependencyMissing'],
    handle: tellMetrics,
  },
];

async function tellMetrics({ context: { metrics } }: Call): Promise<Answer> {
  if (metrics === undefined) throw new HearsayError('RouteUnknown', 'Metrics are available only from a running node.');
  return { text: await metrics() };
}

function readiness({ store, context: { isClosing } }: Call): Answer {
  if (isClosing()) throw notReady('it is closing');
  const { state, isReady, isRemoved } = store.status();
  if (state !== 'open' && state !== 'read-only')
    throw notReady(state === 'failed' ? 'it has failed' : `it is ${state}`);
  if (state === 'open' && !isReady) throw notReady('it has not compared clocks with another member yet');
  if (isRemoved) throw notReady('it was removed from its cluster and does not sync');
  return { json: { status: 'ready' } };
}

const notReady = (why: string): HearsayError => new HearsayError('NotReady', `The node is not ready: ${why}.`);
