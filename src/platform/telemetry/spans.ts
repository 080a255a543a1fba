/**
 * Tracing through `@opentelemetry/api`. A trace follows a write from its request to the disks of the peers.
 *
 *     PUT /v1/keys/{key}                      the API request, under the caller's `traceparent`
 *     └─ hearsay.write                        until it is durable here and on the requested quorum
 *        ├─ hearsay.commit                    its batch, from closed to durable
 *        ├─ hearsay.quorum                    the wait for other members
 *        └─ hearsay.receive                   on each member that received it by push, from the frame's arrival
 *           └─ hearsay.commit
 *     └─ hearsay.read                         a quorum read
 *
 * The package is an optional peer dependency and records nothing unless the app has installed an SDK. Both are detected
 * once, when the store opens. Without them there is no `Spans`, and tracing costs callers one null check. A trace that
 * is not sampled is not sent to peers.
 *
 * Spans never contain keys or values, because traces are sent to other systems than the data.
 *
 * The names of spans and attributes are public (docs/reference/OPERATIONS-DETAILS.md).
 */
import type * as OpenTelemetry from '@opentelemetry/api';
import { HearsayError } from '../../../crdts/errors/error.ts';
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

// These declarations avoid the package's types, because TypeScript users of hearsay may not have it installed.

export interface Spans {
  /** Starts the span of an incoming request. Its `traceparent` header is used if no span is active. */
  request(name: string, traceparent: string | undefined, beginning: Beginning): Span;
  /** Starts a span under `traceparent`, or by default under the active span. */
  begin(name: string, traceparent: string | undefined, attributes?: Attributes): Span;
  /** Calls `write` under a new span for a local batch of writes. The span ends at once if `write` throws. */
  write<Result>(
    node: string,
    operations: number,
    traceparent: string | undefined,
    write: (span: BatchSpan) => Result,
  ): Result;
  /** Starts the span of a batch that `node` has received `from` a peer. Returns null if the context is invalid. */
  received(context: Uint8Array, node: string, from: string, beginMs: number): BatchSpan | null;
}

export interface Span {
  readonly traceparent: string;
  /** The trace context to send to peers. Undefined if the span is not recorded. */
  readonly context: Uint8Array | undefined;
  child(name: string, beginning?: Beginning): Span;
  set(attributes: Attributes): void;
  /** Ends the span. `error` is the failure or its code. Call it once. */
  end(error?: unknown): void;
}

interface Beginning {
  readonly attributes?: Attributes | undefined;
  /** A `performance.now()` value. Default: now. */
  readonly beginMs?: number | undefined;
}

/** Returns null if the package or an SDK is missing. */
export async function openSpans(): Promise<Spans | null> {
  if (!isAnythingInstalled()) return null;
  const api = await import(/* webpackIgnore: true */ '@opentelemetry/api').catch(() => null);
  const tracer = api === null ? null : tracerOf(api);
  return api === null || tracer === null ? null : new Tracing(api, tracer);
}

/** An SDK registers itself under a global symbol. Checking for that first saves 15 ms of loading if there is none. */
const isAnythingInstalled = (): boolean =>
  Object.getOwnPropertySymbols(globalThis).some(({ description }) => description?.startsWith('opentelemetry.js.api.'));

/** Returns null if no SDK is installed, since the API's default tracer records nothing. */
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
    // If the app instruments its HTTP server, the request already has a span.
    const active = this.#api.context.active();
    const isCovered = this.#api.trace.getSpan(active) !== undefined;
    const parent = isCovered ? active : this.#under(parseTraceparent(traceparent));
    return this.#begin(name, parent, beginning, 'SERVER');
  }

  begin(name: string, traceparent: string | undefined, attributes: Attributes = {}): Span {
    const parent = parseTraceparent(traceparent);
    return this.#begin(name, parent === undefined ? this.#api.context.active() : this.#under(parent), { attributes });
  }

  write<Result>(
    node: string,
    operations: number,
    traceparent: string | undefined,
    write: (span: BatchSpan) => Result,
  ): Result {
    const span = this.begin('hearsay.write', traceparent, { 'hearsay.node': node, 'hearsay.operations': operations });
    try {
      return write(new BatchSpan(span));
    } catch (error) {
      span.end(error);
      throw error;
    }
  }

  received(context: Uint8Array, node: string, from: string, beginMs: number): BatchSpan | null {
    const parent = readTraceContext(context);
    if (parent === undefined) return null;
    const attributes = { 'hearsay.node': node, 'hearsay.from': from };
    return new BatchSpan(this.#begin('hearsay.receive', this.#under(parent), { attributes, beginMs }, 'CONSUMER'));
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

/**
 * The tracing span of a batch of writes. The batch's commit is a child span, and so is each wait added with `alsoFor`.
 * The span ends when all of these have finished.
 */
export class BatchSpan {
  readonly span: Span;
  #commit: Span | undefined;
  #openCount = 1;
  #error: unknown;

  constructor(span: Span) {
    this.span = span;
  }

  /** Call this when the batch is closed and its commit starts. */
  batchClosed(): void {
    this.#commit = this.span.child('hearsay.commit');
  }

  /** Call this when the batch is durable or has failed. */
  settled(error?: unknown): void {
    this.#commit?.end(error);
    this.#over(error);
  }

  /** Keeps the span open until `outcome` settles, and then ends `child`. */
  alsoFor(child: Span, outcome: Promise<unknown>): void {
    this.#openCount++;
    outcome.then(
      () => {
        child.end();
        this.#over();
      },
      (error: unknown) => {
        child.end(error);
        this.#over(error);
      },
    );
  }

  #over(error?: unknown): void {
    this.#error ??= error;
    if (--this.#openCount === 0) this.span.end(this.#error);
  }
}
