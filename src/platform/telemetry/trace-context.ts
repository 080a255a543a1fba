/**
 * W3C Trace Context (Recommendation, 2021), §3.2: the trace id, the parent span and the sampled flag. It is encoded as
 * text for the `traceparent` header and as 26 bytes for peers.
 *
 *     00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
 *     version, trace id, id of the parent span, flags (1: sampled)
 */
import { hex, unhex } from '../../core/protocol/terms.ts';

export interface TraceContext {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
}

const TEXT = /^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;
const BYTES = 26;

/** Returns undefined for invalid text, which means that there is no parent (§3.2.2.3). */
export function parseTraceparent(text: string | undefined): TraceContext | undefined {
  const match = TEXT.exec(text ?? '');
  if (match === null) return undefined;
  const [, version = '', traceId = '', spanId = '', flags = '', rest] = match;
  // Later versions may append fields, but version 00 may not.
  if (version === 'ff' || (version === '00' && rest !== undefined)) return undefined;
  if (/^0+$/.test(traceId) || /^0+$/.test(spanId)) return undefined;
  return { traceId, spanId, traceFlags: Number.parseInt(flags, 16) };
}

export const formatTraceparent = ({ traceId, spanId, traceFlags }: TraceContext): string =>
  `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;

export const traceContextBytes = (context: TraceContext): Uint8Array =>
  unhex(formatTraceparent(context).replaceAll('-', ''));

/** Returns the log fields that identify a request and its trace, so that all its log lines can be found. */
export function logFieldsOf(scope: {
  readonly requestId?: string | undefined;
  readonly traceparent?: string | undefined;
}): Readonly<Record<string, string>> {
  const { requestId, traceparent } = scope;
  const traceId = parseTraceparent(traceparent)?.traceId;
  return { ...(requestId !== undefined && { requestId }), ...(traceId !== undefined && { traceId }) };
}

/** Returns undefined for invalid bytes. Trailing bytes are ignored. */
export function readTraceContext(bytes: Uint8Array): TraceContext | undefined {
  if (bytes.length < BYTES) return undefined;
  const text = hex(bytes.subarray(0, BYTES));
  return parseTraceparent(`${text.slice(0, 2)}-${text.slice(2, 34)}-${text.slice(34, 50)}-${text.slice(50)}`);
}
