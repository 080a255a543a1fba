/**
 * Spans: one trace follows a write from the request through its commit and quorum to the peers' commits. Without an SDK
 * there are no spans. Every log line of a request carries its ids.
 */
import { type Context, type ContextManager, context, ROOT_CONTEXT, trace, TraceFlags } from '@opentelemetry/api';
import {
  AlwaysOffSampler,
  BasicTracerProvider,
  InMemorySpanExporter,
  ParentBasedSampler,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  formatTraceparent,
  parseTraceparent,
  readTraceContext,
  traceContextBytes,
} from '../../../../src/platform/telemetry/trace-context.ts';
import { openSpans } from '../../../../src/platform/telemetry/spans.ts';
import { generateKey, type Logger, type OpenOptions, type Store } from '../../../../src/index.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

let exporter: InMemorySpanExporter;

function install(options: ConstructorParameters<typeof BasicTracerProvider>[0] = {}): void {
  exporter = new InMemorySpanExporter();
  trace.setGlobalTracerProvider(
    new BasicTracerProvider({ ...options, spanProcessors: [new SimpleSpanProcessor(exporter)] }),
  );
}

afterEach(() => {
  trace.disable();
  context.disable();
});

const TRACE_ID = '4bf92f3577b34da6a3ce929d0e0e4736';
const TRACEPARENT = `00-${TRACE_ID}-00f067aa0ba902b7-01`;

interface Line {
  readonly level: string;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

function recorder(lines: Line[]): Logger {
  const log = (level: string) => (fields: Readonly<Record<string, unknown>>, message: string) =>
    void lines.push({ level, message, fields });
  return { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') };
}

/** Three members that know each other. */
async function cluster(options: OpenOptions = {}): Promise<[Store, Store, Store]> {
  const common = {
    storage: 'memory',
    key: generateKey(),
    listen: { port: 0, host: '127.0.0.1' },
    discovery: 'none',
    ...options,
  } as const;
  const ann = await openStore({ ...common, name: 'ann', alone: true });
  const join = [ann.address as string];
  const [bob, cem] = await Promise.all(['bob', 'cem'].map((name) => openStore({ ...common, name, join })));
  const all = [ann, bob as Store, cem as Store] as [Store, Store, Store];
  await until(() =>
    all.every((store) => {
      const { members, links } = store.status();
      return (
        members.filter(({ status }) => status === 'up').length === 3 &&
        links.filter(({ state }) => state === 'equal').length === 2
      );
    }),
  );
  return all;
}

/** The finished spans of a trace, as lines of their names, each under its parent. */
function treeOf(traceId: string): string[] {
  const spans = exporter.getFinishedSpans().filter((span) => span.spanContext().traceId === traceId);
  const known = new Set(spans.map((span) => span.spanContext().spanId));
  const under = (parent: string | undefined, depth: number): string[] =>
    spans
      .filter(
        ({ parentSpanContext }) =>
          (known.has(parentSpanContext?.spanId ?? '') ? parentSpanContext?.spanId : undefined) === parent,
      )
      .map((span) => ({ line: `${'  '.repeat(depth)}${span.name}`, id: span.spanContext().spanId }))
      .toSorted((a, b) => (a.line < b.line ? -1 : 1))
      .flatMap(({ line, id }) => [line, ...under(id, depth + 1)]);
  return under(undefined, 0);
}

const named = (name: string): ReadableSpan[] => exporter.getFinishedSpans().filter((span) => span.name === name);

const put = (store: Store, query: string, headers: Record<string, string> = {}): Promise<Response> =>
  fetch(`${store.address}/v1/keys/x${query}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json', ...headers },
    body: '{"value":1}',
  });

/** What an SDK for Node brings: here one context is active for ever. */
const always = (active: Context): ContextManager => ({
  active: () => active,
  with: (_context, act, self, ...args) => act.apply(self as ThisParameterType<typeof act>, args),
  bind: (_context, target) => target,
  enable() {
    return this;
  },
  disable() {
    return this;
  },
});

describe('with an SDK', () => {
  beforeEach(() => install());

  test('one trace follows a write from the request to the disks of its peers', async () => {
    const [ann, bob, cem] = await cluster();
    exporter.reset();
    const answer = await put(ann, '?w=all', { traceparent: TRACEPARENT });
    expect(answer.status).toBe(200);
    await until(() => named('hearsay.receive').length === 2 && named('PUT /v1/keys/{key}').length === 1);
    expect(treeOf(TRACE_ID)).toEqual([
      'PUT /v1/keys/{key}',
      '  hearsay.write',
      '    hearsay.commit',
      '    hearsay.quorum',
      '    hearsay.receive',
      '      hearsay.commit',
      '    hearsay.receive',
      '      hearsay.commit',
    ]);
    const [request] = named('PUT /v1/keys/{key}');
    expect(request?.parentSpanContext?.spanId).toBe('00f067aa0ba902b7');
    expect(request?.attributes).toMatchObject({ 'http.response.status_code': 200, 'http.route': '/v1/keys/{key}' });
    const receivers = named('hearsay.receive').map(({ attributes }) => attributes['hearsay.node']);
    expect(new Set(receivers)).toEqual(new Set([bob.status().node, cem.status().node]));
    for (const { attributes } of named('hearsay.receive')) expect(attributes['hearsay.from']).toBe(ann.status().node);
    // Nothing of what is stored leaves by this way.
    for (const { attributes, name } of exporter.getFinishedSpans())
      expect(JSON.stringify([name, attributes])).not.toContain('"x"');
  });

  test('a library write is a child of the active span, or of the span that it names', async () => {
    const store = await openStore({ storage: 'memory', listen: { port: 0, host: '127.0.0.1' } });
    const active = trace.getTracer('app').startSpan('checkout');
    const own = active.spanContext().traceId;
    context.setGlobalContextManager(always(trace.setSpan(ROOT_CONTEXT, active)));
    await store.register('x').set(1);
    expect((await put(store, '', { traceparent: TRACEPARENT })).status).toBe(200);
    await until(() => named('PUT /v1/keys/{key}').length === 1);
    context.disable();
    active.end();
    expect(treeOf(own)).toEqual([
      'checkout',
      '  PUT /v1/keys/{key}',
      '    hearsay.write',
      '      hearsay.commit',
      '  hearsay.write',
      '    hearsay.commit',
    ]);
    exporter.reset();
    await store
      .with({ scope: { traceparent: TRACEPARENT } })
      .register('x')
      .set(1);
    await store.batch(() => {
      store.set('tags').add('a');
      store.set('tags').add('b');
    });
    expect(treeOf(TRACE_ID)).toEqual(['hearsay.write', '  hearsay.commit']);
    expect(named('hearsay.write').map(({ attributes }) => attributes['hearsay.operations'])).toEqual([1, 2]);
  });

  test('a failed operation marks its span as an error, and ends it', async () => {
    const [ann, bob, cem] = await cluster();
    await Promise.all([bob.close(), cem.close()]);
    exporter.reset();
    const answer = await put(ann, '?w=quorum&timeoutMs=1', { traceparent: TRACEPARENT });
    expect(answer.status).toBe(504);
    await until(() => named('PUT /v1/keys/{key}').length === 1);
    expect(treeOf(TRACE_ID)).toEqual([
      'PUT /v1/keys/{key}',
      '  hearsay.write',
      '    hearsay.commit',
      '    hearsay.quorum',
    ]);
    for (const name of ['hearsay.quorum', 'hearsay.write', 'PUT /v1/keys/{key}'])
      expect(named(name)[0]?.attributes['error.type'], name).toBe('QuorumNotReached');
    expect(named('hearsay.commit')[0]?.attributes['error.type']).toBeUndefined();
    exporter.reset();
    expect(() => ann.with({ w: 9 }).register('x').set(1)).toThrow('9 copies');
    expect(named('hearsay.write')[0]?.attributes['error.type']).toBe('QuorumImpossible');
    const read = await fetch(`${ann.address}/v1/keys/x?r=quorum&timeoutMs=1`, {
      headers: { traceparent: TRACEPARENT },
    });
    expect(read.status).toBe(504);
    await until(() => named('GET /v1/keys/{key}').length === 1);
    expect(treeOf(TRACE_ID)).toEqual(['GET /v1/keys/{key}', '  hearsay.read']);
  });

  test('a trace that the caller does not sample is neither recorded nor propagated', async () => {
    trace.disable();
    install({ sampler: new ParentBasedSampler({ root: new AlwaysOffSampler() }) });
    const [ann, bob] = await cluster();
    await put(ann, '?w=all', { traceparent: TRACEPARENT.replace(/01$/, '00') });
    await put(ann, '?w=all');
    expect(exporter.getFinishedSpans()).toEqual([]);
    expect(bob.status().counts['ignored: unknown type of message']).toBeUndefined();
    await put(ann, '?w=all', { traceparent: TRACEPARENT });
    await until(() => named('hearsay.receive').length === 2);
  });
});

describe('without an SDK', () => {
  test('no spans are created, even if the package has been loaded', async () => {
    expect(await openSpans()).toBeNull();
  });
});

describe('the log lines of a request', () => {
  test('carry its id and its trace, including the lines of operations that it awaits', async () => {
    const lines: Line[] = [];
    const [ann, bob, cem] = await cluster({ logger: recorder(lines) });
    await Promise.all([bob.close(), cem.close()]);
    const names = { requestId: 'order-17', traceId: TRACE_ID };
    const authorization = `Bearer ${await ann.createToken({ name: 'shop', mode: 'write' })}`;
    const headers = { 'x-request-id': 'order-17', traceparent: TRACEPARENT, authorization };
    await put(ann, '?w=all&timeoutMs=1', headers);
    await fetch(`${ann.address}/v1/keys/x?r=all&timeoutMs=1`, { headers });
    const own = (): Line[] => lines.filter(({ fields }) => fields['requestId'] === 'order-17');
    await until(() => own().filter(({ message }) => message === 'request completed').length === 2);
    expect(own().map(({ message }) => message)).toEqual([
      'quorum not reached',
      'request completed',
      'quorum not reached',
      'request completed',
    ]);
    for (const { fields } of own()) expect(fields).toMatchObject(names);
  });
});

describe('trace context', () => {
  const hex = (length: number): fc.Arbitrary<string> =>
    fc
      .array(fc.nat(15), { minLength: length, maxLength: length })
      .map((digits) => digits.map((digit) => digit.toString(16)).join(''))
      .filter((text) => !/^0+$/.test(text));

  test('round-trips in both of its encodings', () => {
    fc.assert(
      fc.property(hex(32), hex(16), fc.nat(255), (traceId, spanId, traceFlags) => {
        const context = { traceId, spanId, traceFlags };
        expect(parseTraceparent(formatTraceparent(context))).toEqual(context);
        const bytes = traceContextBytes(context);
        expect(bytes.length).toBe(26);
        expect(readTraceContext(bytes)).toEqual(context);
      }),
    );
    expect(parseTraceparent(TRACEPARENT)?.traceFlags).toBe(TraceFlags.SAMPLED);
  });

  test.each([
    undefined,
    '',
    'nonsense',
    TRACEPARENT.toUpperCase(),
    `ff${TRACEPARENT.slice(2)}`,
    `${TRACEPARENT}-more`,
    `00-${'0'.repeat(32)}-00f067aa0ba902b7-01`,
    `00-${TRACE_ID}-${'0'.repeat(16)}-01`,
  ])('is rejected: %s', (text) => {
    expect(parseTraceparent(text)).toBeUndefined();
  });

  test('of a later version is parsed as far as its fields are known', () => {
    expect(parseTraceparent(`01${TRACEPARENT.slice(2)}-more`)?.traceId).toBe(TRACE_ID);
  });

  test('arbitrary bytes from a peer give a valid context or none', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
        const read = readTraceContext(bytes);
        if (read !== undefined) expect(read.traceId).toMatch(/^[0-9a-f]{32}$/);
      }),
    );
  });
});
