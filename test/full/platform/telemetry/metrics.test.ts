/**
 * The metrics: their list and names, and scrapes of real stores. A scrape is cheap, has bounded labels,
 * and passes promtool if that is installed.
 */
import { spawnSync } from 'node:child_process';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { Counts, Histogram, Histograms, SECONDS_BOUNDS } from '../../../../src/platform/telemetry/histogram.ts';
import { HttpMeter } from '../../../../src/platform/telemetry/http-meter.ts';
import { Meter } from '../../../../src/platform/telemetry/meter.ts';
import type { Observed } from '../../../../src/platform/telemetry/metrics/observed.ts';
import { PEERS_MAX } from '../../../../src/platform/telemetry/metrics/peers.ts';
import { METRICS } from '../../../../src/platform/telemetry/metrics.ts';
import { prometheusExporter } from '../../../../src/platform/telemetry/prometheus.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { generateKey } from '../../../../src/index.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import type { MemberReport, ReplicaStatus } from '../../../../src/core/replica/contract.ts';
import { QUICK, codeOf, afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { hasTool } from '../../../support/tools.ts';

afterEachTidy();

/** The samples of a scrape by `name{labels}`, labels in their order. */
function samplesOf(text: string): Map<string, number> {
  const samples = new Map<string, number>();
  for (const line of text.split('\n')) {
    if (line === '' || line.startsWith('#')) continue;
    const end = line.lastIndexOf(' ');
    const value = line.slice(end + 1);
    samples.set(line.slice(0, end), value === '+Inf' ? Number.POSITIVE_INFINITY : Number(value));
  }
  return samples;
}

describe('the list of metrics', () => {
  test('names state the quantity in base units, and mark counters', () => {
    for (const { name, type, unit, labels, help } of METRICS) {
      expect(name).toMatch(/^hearsay(_[a-z0-9]+)+$/);
      expect(name.endsWith('_total'), name).toBe(type === 'counter');
      if (unit !== null) expect(name).toMatch(new RegExp(`_${unit}(_total)?$`));
      if (unit === null) expect(name).not.toMatch(/_(seconds|bytes|ms|kb|mb)(_total)?$/);
      for (const label of labels) expect(label).toMatch(/^[a-z]+$/);
      expect(help.length, name).toBeGreaterThan(10);
      expect(help, name).toMatch(/\.$/);
    }
  });

  test('names are unique', () => {
    const names = METRICS.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
  });
});

describe('a histogram', () => {
  test('has cumulative buckets, and the last one counts everything', () => {
    const histogram = new Histogram([1, 2]);
    for (const value of [0.5, 1, 1.5, 3]) histogram.observe(value);
    histogram.observe(2, 3);
    expect(histogram.cumulative()).toEqual([2, 6]);
    expect(histogram.count).toBe(7);
    expect(histogram.sum).toBe(12);
  });

  test('names beyond the limit are merged into "others"', () => {
    const histograms = new Histograms(3);
    for (let i = 0; i < 10; i++) histograms.of(`route${i}`).observe(1);
    const all = [...histograms.entries()];
    expect(all.map(([name]) => name)).toEqual(['route0', 'route1', 'route2', 'others']);
    expect(all.reduce((sum, [, { count }]) => sum + count, 0)).toBe(10);
    const counts = new Counts(2);
    for (let i = 0; i < 10; i++) counts.add(`code${i}`);
    expect([...counts.entries()]).toEqual([
      ['code0', 1],
      ['code1', 1],
      ['others', 8],
    ]);
  });
});

describe('a scrape', () => {
  test('of a store without prom-client says what to install', async () => {
    const load = (): Promise<never> => Promise.reject(new Error('not here'));
    const scrape = prometheusExporter(() => Promise.reject(new Error('not asked')), load);
    const error = await scrape().catch((thrown: unknown) => thrown);
    expect(codeOf(error)).toBe('DependencyMissing');
    expect(error).toMatchObject({ facts: { package: 'prom-client' } });
  });

  test('reports writes, reads and commits', async () => {
    const store = await openStore({ dir: temporaryDir() });
    const before = samplesOf(await store.metrics());
    for (let i = 0; i < 10; i++) await store.register(`key${i}`).set(i);
    await store.batch(() => {
      store.set('tags').add('a');
      store.set('tags').add('b');
    });
    store.register('key1').get();
    const after = samplesOf(await store.metrics());
    const gained = (name: string): number => (after.get(name) ?? Number.NaN) - (before.get(name) ?? Number.NaN);
    expect(gained('hearsay_writes_total')).toBe(11);
    // The first write also tells the others of this run: an event of its own.
    expect(gained('hearsay_events_written_total')).toBeGreaterThanOrEqual(12);
    expect(gained('hearsay_events_received_total')).toBe(0);
    expect(after.get('hearsay_events')).toBe(after.get('hearsay_events_written_total'));
    expect(gained('hearsay_reads_total{kind="point"}')).toBeGreaterThanOrEqual(1);
    expect(gained('hearsay_write_durable_seconds_count')).toBe(11);
    expect(gained('hearsay_commit_seconds_count')).toBeGreaterThanOrEqual(2);
    expect(after.get('hearsay_write_durable_seconds_sum')).toBeGreaterThan(0);
    expect(after.get('hearsay_storage_bytes')).toBeGreaterThan(0);
    expect(after.get('hearsay_storage_free_bytes')).toBeGreaterThan(0);
    expect(after.get('hearsay_pending_bytes')).toBe(0);
    expect(after.get('process_resident_memory_bytes')).toBeGreaterThan(0);
    expect([...after.keys()].some((name) => name.startsWith('nodejs_eventloop_lag_'))).toBe(true);
  });

  test('reports members, quorums and refused writes', async () => {
    const key = generateKey();
    const listen = { port: 0, host: '127.0.0.1' };
    const one = await openStore({ storage: 'memory', key, listen, alone: true, discovery: 'none', name: 'one' });
    const two = await openStore({
      storage: 'memory',
      key,
      listen,
      join: [one.address as string],
      discovery: 'none',
      name: 'two',
    });
    await two.ready();
    await until(() => one.status().members.filter(({ status }) => status === 'up').length === 2);
    await one.with({ w: 'all' }).register('x').set(1);
    await one.synced();
    await one.refresh('x', { r: 2 });
    await expect(async () => one.with({ w: 3 }).register('x').set(1)).rejects.toMatchObject({
      code: 'QuorumImpossible',
    });
    const samples = samplesOf(await one.metrics());
    const { node } = two.status();
    const peer = `peer="${node}",name="two"`;
    expect(samples.get(`hearsay_peer_state{${peer},state="alive"}`)).toBe(1);
    expect(samples.get(`hearsay_peer_state{${peer},state="down"}`)).toBe(0);
    expect(samples.get(`hearsay_peer_linked{${peer}}`)).toBe(1);
    expect(samples.get(`hearsay_peer_events_to_send{${peer}}`)).toBe(0);
    expect(samples.get(`hearsay_peer_unequal_seconds{${peer}}`)).toBe(0);
    expect(samples.get(`hearsay_peer_sent_bytes_total{${peer}}`)).toBeGreaterThan(0);
    expect(samples.get('hearsay_sent_bytes_total')).toBe(samples.get(`hearsay_peer_sent_bytes_total{${peer}}`));
    expect(samples.get('hearsay_members{status="up"}')).toBe(2);
    expect(samples.get('hearsay_links{role="member",state="equal"}')).toBe(1);
    expect(samples.get('hearsay_sync_state{state="in_sync"}')).toBe(1);
    expect(samples.get('hearsay_quorum_requests_total{kind="write",copies="all",end="reached"}')).toBe(1);
    expect(samples.get('hearsay_quorum_requests_total{kind="read",copies="number",end="reached"}')).toBe(1);
    expect(samples.get('hearsay_quorum_wait_seconds_count{kind="write",end="reached"}')).toBe(1);
    expect(samples.get('hearsay_events_received_total')).toBeGreaterThan(0);
    await two.close();
    await expect(one.with({ w: 'all', timeoutMs: 1 }).register('x').set(2)).rejects.toMatchObject({
      code: 'QuorumNotReached',
    });
    const later = samplesOf(await one.metrics());
    expect(later.get('hearsay_quorum_requests_total{kind="write",copies="all",end="late"}')).toBe(1);
    expect(later.get(`hearsay_peer_linked{${peer}}`)).toBe(0);
    expect(later.get('hearsay_links_closed_total{by="peer",code="Closing"}')).toBe(1);
  });

  test('reports the number of tombstones, and that they wait for an offline member', async () => {
    const key = generateKey();
    const listen = { port: 0, host: '127.0.0.1' };
    const one = await openStore({ storage: 'memory', key, listen, alone: true, discovery: 'none', name: 'one' });
    const two = await openStore({
      storage: 'memory',
      key,
      listen,
      join: [one.address as string],
      discovery: 'none',
      name: 'two',
    });
    await two.ready();
    await until(() => one.status().members.filter(({ status }) => status === 'up').length === 2);
    for (let i = 0; i < 5; i++) await one.with({ w: 'all' }).set('tags').add(i);
    await two.close();
    for (let i = 0; i < 3; i++) await one.set('tags').remove(i);
    let samples = samplesOf(await one.metrics());
    while (samples.get('hearsay_ghosts') !== 3) {
      await nextTurn();
      samples = samplesOf(await one.metrics());
    }
    expect(samples.get('hearsay_ghosts_blocked')).toBe(3);
    expect(samples.get('hearsay_ghosts_blocking_members')).toBe(1);
  });

  test('over HTTP also reports the requests', async () => {
    const store = await openStore({ storage: 'memory', listen: { port: 0, host: '127.0.0.1' } });
    const ask = (path: string): Promise<Response> => fetch(`${store.address}${path}`);
    expect((await ask('/v1/keys/x?type=counter')).status).toBe(200);
    expect((await ask('/v1/keys/x')).status).toBe(404);
    expect((await ask('/v1/keys/y')).status).toBe(404);
    expect((await ask('/brew')).status).toBe(404);
    const answer = await ask('/metrics');
    expect(answer.headers.get('content-type')).toBe('text/plain; version=0.0.4; charset=utf-8');
    const samples = samplesOf(await answer.text());
    const counted = (labels: string): number | undefined => samples.get(`hearsay_http_requests_total{${labels}}`);
    expect(counted('method="GET",route="/v1/keys/{key}",status="200"')).toBe(1);
    expect(counted('method="GET",route="/v1/keys/{key}",status="404"')).toBe(2);
    expect(counted('method="none",route="none",status="404"')).toBe(1);
    expect(samples.get('hearsay_http_request_seconds_count{method="GET",route="/v1/keys/{key}"}')).toBe(3);
    expect(samples.get('hearsay_http_under_way')).toBe(1);
    // There before the first time, so that an alert on its growth does not miss that.
    expect(samples.get('hearsay_http_internal_errors_total')).toBe(0);
    expect(samples.get('hearsay_writes_refused_total{code="Overloaded"}')).toBe(0);
  });

  test("reads no stored data, so its cost is independent of the store's size", async () => {
    const inner = memoryStorage();
    let reads = 0;
    const storage = new Proxy(inner, {
      get(target, name) {
        if (name === 'get' || name === 'range' || name === 'snapshot') reads++;
        const member: unknown = Reflect.get(target, name, target);
        return typeof member === 'function' ? (member.bind(target) as unknown) : member;
      },
    });
    const store = await openStore({ storage, pace: { ...QUICK, sweepMs: 60_000, scrubMs: 60_000 } });
    for (let i = 0; i < 100; i++) await store.set('tags').add(i);
    await store.set('tags').remove(1);
    await store.metrics();
    const before = reads;
    expect(before).toBeGreaterThan(100);
    await store.metrics();
    expect(reads).toBe(before);
  });

  test('reports a failed disk', async () => {
    const storage = new FaultStorage();
    const store = await openStore({ storage });
    store.on('error', () => {});
    storage.fail('StorageFull');
    await expect(store.register('x').set(1)).rejects.toMatchObject({ code: 'StorageFull' });
    expect(() => store.register('x').set(2)).toThrow('disk');
    const samples = samplesOf(await store.metrics());
    expect(samples.get('hearsay_failed')).toBe(1);
    expect(samples.get('hearsay_writes_refused_total{code="StorageFull"}')).toBe(1);
  });

  test('of two stores in one process gives each its own metrics, and both the process metrics', async () => {
    const [one, two] = [await openStore(), await openStore()];
    await one.register('x').set(1);
    const [first, second] = [samplesOf(await one.metrics()), samplesOf(await two.metrics())];
    expect(first.get('hearsay_writes_total')).toBe(1);
    expect(second.get('hearsay_writes_total')).toBe(0);
    for (const samples of [first, second]) expect(samples.get('process_resident_memory_bytes')).toBeGreaterThan(0);
  });

  test('is not affected by a concurrent scrape', async () => {
    const store = await openStore();
    const texts = await Promise.all([store.metrics(), store.metrics(), store.metrics()]);
    for (const text of texts) expect(samplesOf(text).get('hearsay_writes_total')).toBe(0);
  });

  test.skipIf(!hasTool('promtool'))(
    'is well formed according to promtool (skipped where it is not installed)',
    async () => {
      const store = await openStore({ storage: 'memory', listen: { port: 0, host: '127.0.0.1' } });
      await store.register('x').set(1);
      const { status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], {
        encoding: 'utf8',
        input: await store.metrics(),
      });
      // It also has opinions on the names of prom-client's own metrics, which are as they are.
      const own = `${stdout}${stderr}`.split('\n').filter((line) => line.includes('hearsay_'));
      expect(own).toEqual([]);
      expect(status === 0 || own.length === 0).toBe(true);
    },
  );
});

describe('labels', () => {
  const member = (i: number): MemberReport => ({
    node: i.toString(16).padStart(32, '0'),
    name: `node ${i} "\\\n`,
    role: 'member',
    status: 'up',
    addresses: [],
    incarnation: 1,
    isSelf: false,
    isCurrent: true,
    peer: {
      state: 'alive',
      phi: 0,
      silenceS: 0,
      reason: null,
      link: null,
      eventsToSend: 0,
      eventsToReceive: 0,
      secondsSinceEqual: null,
      bytesSent: 0,
      bytesReceived: 0,
    },
  });

  const observedWith = (status: Partial<ReplicaStatus>): Observed => ({
    status: {
      cluster: null,
      node: 'a'.repeat(32),
      name: 'a',
      role: 'member',
      actor: null,
      fingerprint: '',
      clock: '',
      actors: 0,
      hasResidue: false,
      wentBack: false,
      clockTrouble: null,
      members: [],
      isReturning: false,
      isRemoved: false,
      blockedBy: [],
      sync: 'in sync',
      links: [],
      counts: {},
      ...status,
    },
    measures: {
      events: 0,
      eventsWritten: 0,
      eventsReceived: 0,
      tombstones: 0,
      blockedTombstones: 0,
      residueEvents: 0,
      requests: 0,
    },
    meter: new Meter(),
    http: new HttpMeter(),
    store: {
      isReady: true,
      hasFailed: false,
      watches: 0,
      pendingBytes: 0,
      pendingBytesMax: 1,
      diskBytes: null,
      diskFreeBytes: null,
    },
    mesh: {
      targets: [],
      dialling: 0,
      refusedTargets: 0,
      refusedAddresses: 0,
      refusedSightings: 0,
      refusedProofs: null,
      discovery: null,
      swarmConnections: null,
    },
    refused: {},
  });

  test('are only the listed ones, even for input that others control', () => {
    const counts = { 'link: closed, Silence': 1, 'link: closed by the peer, x': 2 };
    const observed = observedWith({ members: [member(1)], counts });
    observed.meter.waited('write', 'late', 1, 'quorum');
    observed.http?.answered('GET', '/v1/keys/{key}', 200, 0.1);
    observed.http?.answered(null, null, 404, 0.1);
    for (const metric of METRICS) {
      for (const { labels } of metric.samples(observed))
        expect(Object.keys(labels), metric.name).toEqual(metric.labels);
    }
  });

  test('stay bounded with a thousand members, a peer that invents codes, or unknown routes', async () => {
    const members = Array.from({ length: 1_000 }, (_, i) => member(i));
    const counts = Object.fromEntries(
      Array.from({ length: 1_000 }, (_, i) => [`link: closed by the peer, C${i}`, 1] as const),
    );
    const observed = observedWith({ members, counts });
    for (let i = 0; i < 10_000; i++) {
      observed.http?.answered(null, null, 404, 0.1);
      observed.http?.answered('GET', `/route${i}`, 200, 0.1);
    }
    const samples = samplesOf(await prometheusExporter(() => Promise.resolve(observed))());
    expect(samples.size).toBeLessThan(16 * PEERS_MAX + (SECONDS_BOUNDS.length + 3) * 100 + 1_000);
    expect(samples.get('hearsay_peers_unlisted')).toBe(1_000 - PEERS_MAX);
    const closed = [...samples].filter(([name]) => name.startsWith('hearsay_links_closed_total'));
    expect(closed.reduce((sum, [, value]) => sum + value, 0)).toBe(1_000);
    expect(closed.length).toBeLessThanOrEqual(64);
  });
});
