/** The routes about this process. */
import { HearsayError } from '../../../crdts/error.ts';
import { METRICS_CONTENT_TYPE } from '../../telemetry/prometheus.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { object, oneOf } from '../schema.ts';

export const NODE_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/healthz',
    summary: 'Whether the process answers',
    needs: 'nobody',
    answer: json(object({ status: oneOf('ok') })),
    handle: () => ({ json: { status: 'ok' } }),
  },
  {
    method: 'GET',
    path: '/readyz',
    summary: 'Whether to send requests here: it is open, and has compared clocks with a member, or is alone',
    needs: 'nobody',
    answer: json(object({ status: oneOf('ready') })),
    codes: ['NotReady'],
    handle: readiness,
  },
  {
    method: 'GET',
    path: '/metrics',
    summary: 'The metrics of docs/reference/METRICS.md, as Prometheus reads them',
    needs: 'read',
    answer: { type: 'text', media: METRICS_CONTENT_TYPE, description: 'Text format 0.0.4 of Prometheus.' },
    codes: ['DependencyMissing'],
    handle: tellMetrics,
  },
];

async function tellMetrics({ context: { metrics } }: Call): Promise<Answer> {
  if (metrics === undefined) throw new HearsayError('RouteUnknown', 'there are no metrics here: ask a node that runs');
  return { text: await metrics() };
}

function readiness({ store, context: { isClosing } }: Call): Answer {
  if (isClosing()) throw notReady('it is closing');
  const { state, isReady, isRemoved } = store.status();
  if (state !== 'open' && state !== 'read-only')
    throw notReady(state === 'failed' ? 'it has failed' : `it is ${state}`);
  if (state === 'open' && !isReady) throw notReady('it has not compared clocks with another member yet');
  if (isRemoved) throw notReady('it was removed from its cluster, and syncs with nobody');
  return { json: { status: 'ready' } };
}

const notReady = (why: string): HearsayError => new HearsayError('NotReady', `the node is not ready: ${why}`);
