/** Describes messages for detailed traces: `B → A records #3: ax {B1:2 live, B1:3 ghost}`. */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { PATH_BYTES_MAX } from '../../../crdts/encoding/path.ts';
import { readRecords, type SentRecord } from '../../../crdts/records/record.ts';
import { decodeFrame } from '../../core/protocol/codec.ts';
import type { Message } from '../../core/protocol/messages.ts';
import { readBatches } from '../../core/sync/upload/format.ts';
import type { Oracle } from './oracle.ts';

export function describeMessage(bytes: Uint8Array, oracle: Oracle): string {
  const { message, number } = readFrame(bytes) ?? { message: null, number: 0 };
  if (message === null) return `${bytes.length} undecodable bytes`;
  const parts: string[] = [number === 0 ? message.type : `#${number} ${message.type}`];
  for (const [name, value] of Object.entries(message)) {
    if (name === 'type') continue;
    if (message.type === 'upload' && name === 'heads') continue;
    if (message.type === 'hello' && !['name', 'role'].includes(name)) continue;
    parts.push(`${name} ${describeField(message, name, value, oracle)}`);
  }
  return parts.join(', ');
}

/** Decodes a message and its number. Returns null if the bytes are invalid, for example after tampering. */
export function readFrame(bytes: Uint8Array): ReturnType<typeof decodeFrame> | null {
  try {
    return decodeFrame(bytes);
  } catch {
    return null;
  }
}

const CLOCKS = new Set(['told', 'scope', 'held', 'floors', 'dots', 'unsent']);

function describeField(message: Message, name: string, value: unknown, oracle: Oracle): string {
  if (!(value instanceof Uint8Array)) return String(value);
  try {
    if (name === 'records' && message.type === 'upload') {
      return readBatches(message)
        .batches.map(
          ({ actor, from, to, records }) => `[${oracle.name(actor)}:${from}–${to} ${describeRecords(records, oracle)}]`,
        )
        .join(' ');
    }
    if (name === 'records') return describeRecords(readRecords(new Reader(value), PATH_BYTES_MAX, true), oracle);
    if (CLOCKS.has(name) || (message.type === 'entries' && (name === 'clock' || name === 'floors'))) {
      return value.length === 0 ? '∅' : describeClock(Clock.read(new Reader(value)), oracle);
    }
  } catch {
    // The field may have been corrupted on purpose, so show only its length.
  }
  return `(${value.length} bytes)`;
}

function describeRecords(records: readonly SentRecord[], oracle: Oracle): string {
  return records
    .map(({ path, entries, causalContext }) => {
      const dots = entries.map(({ actor, n, kind }) => `${oracle.name(actor)}:${n} ${kind}`).join(', ');
      return `${JSON.stringify(path)} {${dots}}${causalContext === null ? '' : ` causal context ${describeClock(causalContext, oracle)}`}`;
    })
    .join('; ');
}

/** `{A1: 1–4, 9; B2: 1}` */
export function describeClock(clock: Clock, oracle: Oracle): string {
  const actors = Array.from(clock.actors(), (actor) => {
    const intervals = clock.intervalsOf(actor).map(({ from, to }) => (from === to ? `${from}` : `${from}–${to}`));
    return `${oracle.name(actor)}: ${intervals.join(', ')}`;
  });
  return `{${actors.join('; ')}}`;
}
