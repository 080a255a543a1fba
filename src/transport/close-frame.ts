/** How the end of a WebSocket says why: in its close frame, with status 4000 and `Code: text`. */
import type { CloseCode } from './contract.ts';

/** Of every close frame of ours; 4000–4999 are for applications. */
export const CLOSE_STATUS = 4000;
/** A close frame is a control frame: 125 bytes, two of them for the status. */
const REASON_BYTES_MAX = 123;

/** Why a connection has ended, when nobody said so with `close`. */
export const closed = (code: CloseCode, reason: string): { code: string; reason: string } => ({ code, reason });

/** As many whole characters as fit. */
export function closeText(code: string, reason: string): string {
  const room = new Uint8Array(REASON_BYTES_MAX);
  const text = `${code}: ${reason}`;
  return text.slice(0, new TextEncoder().encodeInto(text, room).read);
}

/** What a close frame says; anything but one of ours comes down to a lost connection. */
export function endOf(status: number, text: string): { code: string; reason: string } {
  const [, code, reason] = (status === CLOSE_STATUS && /^([A-Za-z0-9]{1,40}): (.*)$/s.exec(text)) || [];
  if (code !== undefined && reason !== undefined) return { code, reason };
  return closed('Lost', `closed with status ${status}${text === '' ? '' : `: ${text}`}`);
}
