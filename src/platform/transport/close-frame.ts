/** Encodes why a WebSocket closed in its close frame: status 4000 and the reason `Code: text`. */
import type { CloseCode } from './contract.ts';

/** The status of all hearsay close frames. 4000–4999 are reserved for applications. */
export const CLOSE_STATUS = 4000;
/** A close frame is a control frame, limited to 125 bytes. The status takes two. */
const REASON_BYTES_MAX = 123;

/** Builds a close reason that the transport detected itself, without a call to `close`. */
export const closed = (code: CloseCode, reason: string): { code: string; reason: string } => ({ code, reason });

/** Formats the reason, truncated to the whole characters that fit. */
export function closeText(code: string, reason: string): string {
  const room = new Uint8Array(REASON_BYTES_MAX);
  const text = `${code}: ${reason}`;
  return text.slice(0, new TextEncoder().encodeInto(text, room).read);
}

/** Parses a close frame. A frame that hearsay did not send counts as a lost connection. */
export function endOf(status: number, text: string): { code: string; reason: string } {
  const [, code, reason] = (status === CLOSE_STATUS && /^([A-Za-z0-9]{1,40}): (.*)$/s.exec(text)) || [];
  if (code !== undefined && reason !== undefined) return { code, reason };
  return closed('Lost', `closed with status ${status}${text === '' ? '' : `: ${text}`}`);
}
