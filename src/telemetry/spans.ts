/**
 * Spans through `@opentelemetry/api`: one write followed from the request that asked for it to the disks of the peers.
 *
 *     PUT /v1/keys/{key}                      the API, under the caller's `traceparent`
 *     └─ hearsay.write                        until it is durable here, and on as many members as were asked for
 *        ├─ hearsay.commit                    its batch, from being closed to being durable
 *        ├─ hearsay.quorum                    the wait for other members
 *        └─ hearsay.receive                   at each member that got it by push, from the frame on
 *           └─ hearsay.commit
 *     └─ hearsay.read                         a read that asks other members
 *
 * The package is an optional peer dependency, and says nothing unless the app has installed an SDK: both are looked for
 * once, when the store is opened. Without them there is no `Spans`, and whoever would use it asks for nothing but that. A
 * trace that its sampler leaves out is not told to peers either.
 *
 * No span names a key or a value: they go to other places than the data does.
 */
import type * as OpenTelemetry from '@opentelemetry/api';
import { HearsayError } from '../../crdts/error.ts';
import {
  formatTraceparent,
  parseTraceparent,
  readTraceContext,
  type TraceContext,
  traceContextBytes,
} from './trace-context.ts';

type Api = typeof OpenTelemetry;
type Tracer = OpenTelemetry.Tracer;
export type Attributes = Readonly<Record<string, string | number | boolean>>;

const NAME = 'hearsay';

// The types of the package stay out of what this module declares: those who use hearsay from TypeScript may not have it.

export interface Spans {
  /** A request that came in. `traceparent`: its header; for where no span is active. */
  request(name: string, traceparent: string | undefined, beginning: Beginning): Span;
  /** `traceparent`: under which; default: the active span. */
  begin(name: string, traceparent: string | undefined, attributes?: Attributes): Span;
  /** What a peer has told of a trace; null when it is none. */
  received(context: Uint8Array, beginning: Beginning): Span | null;
}

export interface Span {
  readonly traceparent: string;
  /** For the peers; undefined where nobody records it. */
  readonly context: Uint8Array | undefined;
  child(name: string, beginning?: Beginning): Span;
  set(attributes: Attributes): void;
  /** `error`: what it ended in, or its code. Once. */
  end(error?: unknown): void;
}

interface Beginning {
  readonly attributes?: Attributes | undefined;
  /** As `performance.now()` tells it; default: now. */
  readonly beginMs?: number | undefined;
}

/** null without the package, and without an SDK. */
export async function openSpans(): Promise<Spans | null> {
  if (!isAnythingInstalled()) return null;
  const api = await import(/* webpackIgnore: true */ '@opentelemetry/api').catch(() => null);
  const tracer = api === null ? null : tracerOf(api);
  return api === null || tracer === null ? null : new Tracing(api, tracer);
}

/** An SDK leaves itself where every copy of the API finds it; where there is none, 15 ms of loading are saved. */
const isAnythingInstalled = (): boolean =>
  Object.getOwnPropertySymbols(globalThis).some(({ description }) => description?.startsWith('opentelemetry.js.api.'));

/** What the API hands out before an SDK is installed, leads nowhere. */
function tracerOf({ trace, ProxyTracerProvider }: Api): Tracer | null {
  const provider = trace.getTracerProvider();
  if (provider instanceof ProxyTracerProvider) return provider.getDelegateTracer(NAME) ?? null;
  return provider.getTracer(NAME);
}

class Tracing implements Spans {
  readonly #api: Api;
  readonly #tracer: Tracer;

  constructor(api: Api, tracer: Tracer) {
    this.#api = api;
    this.#tracer = tracer;
  }

  request(name: string, traceparent: string | undefined, beginning: Beginning): Span {
    // Where the app has its HTTP server instrumented, there is a span for the request already.
    const active = this.#api.context.active();
    const isCovered = this.#api.trace.getSpan(active) !== undefined;
    const parent = isCovered ? active : this.#under(parseTraceparent(traceparent));
    return this.#begin(name, parent, beginning, 'SERVER');
  }

  begin(name: string, traceparent: string | undefined, attributes: Attributes = {}): Span {
    const parent = parseTraceparent(traceparent);
    return this.#begin(name, parent === undefined ? this.#api.context.active() : this.#under(parent), { attributes });
  }

  received(context: Uint8Array, beginning: Beginning): Span | null {
    const parent = readTraceContext(context);
    return parent === undefined ? null : this.#begin('hearsay.receive', this.#under(parent), beginning, 'CONSUMER');
  }

  #under(parent: TraceContext | undefined): OpenTelemetry.Context {
    const { ROOT_CONTEXT, trace } = this.#api;
    return parent === undefined ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, { ...parent, isRemote: true });
  }

  #begin(
    name: string,
    parent: OpenTelemetry.Context,
    { attributes, beginMs }: Beginning,
    kind: keyof typeof OpenTelemetry.SpanKind = 'INTERNAL',
  ): Span {
    const { SpanKind, SpanStatusCode, trace } = this.#api;
    const options = {
      kind: SpanKind[kind],
      ...(attributes && { attributes }),
      ...(beginMs !== undefined && { startTime: beginMs }),
    };
    const span = this.#tracer.startSpan(name, options, parent);
    const under = (childName: string, beginning: Beginning): Span =>
      this.#begin(childName, trace.setSpan(parent, span), beginning);
    return new TracingSpan(span, SpanStatusCode.ERROR, under);
  }
}

class TracingSpan implements Span {
  readonly #span: OpenTelemetry.Span;
  readonly #errorStatus: OpenTelemetry.SpanStatusCode;
  readonly #under: (name: string, beginning: Beginning) => Span;

  constructor(
    span: OpenTelemetry.Span,
    errorStatus: OpenTelemetry.SpanStatusCode,
    under: (name: string, beginning: Beginning) => Span,
  ) {
    this.#span = span;
    this.#errorStatus = errorStatus;
    this.#under = under;
  }

  get traceparent(): string {
    return formatTraceparent(this.#span.spanContext());
  }

  get context(): Uint8Array | undefined {
    return this.#span.isRecording() ? traceContextBytes(this.#span.spanContext()) : undefined;
  }

  child(name: string, beginning: Beginning = {}): Span {
    return this.#under(name, beginning);
  }

  set(attributes: Attributes): void {
    this.#span.setAttributes({ ...attributes });
  }

  end(error?: unknown): void {
    if (error !== undefined) {
      const code = codeOf(error);
      this.#span.setAttribute('error.type', code);
      this.#span.setStatus({ code: this.#errorStatus, message: code });
    }
    this.#span.end();
  }
}

function codeOf(error: unknown): string {
  if (typeof error === 'string') return error;
  return error instanceof HearsayError ? error.code : 'Internal';
}
