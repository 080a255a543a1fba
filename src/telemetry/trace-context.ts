/**
 * W3C Trace Context (Recommendation, 2021), §3.2: which trace something belongs to, whose part of it comes before, and
 * whether anybody records it. As the text of the header `traceparent`, and as 26 bytes for peers.
 *
 *     00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
 *     version, trace id, id of the parent span, flags (1: recorded)
 */
import { hex, unhex } from '../protocol/terms.ts';

export interface TraceContext {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
}

const TEXT = /^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;
const BYTES = 26;

/** Undefined for what is none: then there is no parent (§3.2.2.3). */
export function parseTraceparent(text: string | undefined): TraceContext | undefined {
  const match = TEXT.exec(text ?? '');
  if (match === null) return undefined;
  const [, version = '', traceId = '', spanId = '', flags = '', rest] = match;
  // A later version may say more behind it, this one may not.
  if (version === 'ff' || (version === '00' && rest !== undefined)) return undefined;
  if (/^0+$/.test(traceId) || /^0+$/.test(spanId)) return undefined;
  return { traceId, spanId, traceFlags: Number.parseInt(flags, 16) };
}

export const formatTraceparent = ({ traceId, spanId, traceFlags }: TraceContext): string =>
  `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;

export const traceContextBytes = (context: TraceContext): Uint8Array =>
  unhex(formatTraceparent(context).replaceAll('-', ''));

/** What a line in the log says of whom something is done for, so that all lines of one request are found. */
export function logFieldsOf(scope: {
  readonly requestId?: string | undefined;
  readonly traceparent?: string | undefined;
}): Readonly<Record<string, string>> {
  const { requestId, traceparent } = scope;
  const traceId = parseTraceparent(traceparent)?.traceId;
  return { ...(requestId !== undefined && { requestId }), ...(traceId !== undefined && { traceId }) };
}

/** Undefined for what is none; bytes behind those that are known are passed over. */
export function readTraceContext(bytes: Uint8Array): TraceContext | undefined {
  if (bytes.length < BYTES) return undefined;
  const text = hex(bytes.subarray(0, BYTES));
  return parseTraceparent(`${text.slice(0, 2)}-${text.slice(2, 34)}-${text.slice(34, 50)}-${text.slice(50)}`);
}
