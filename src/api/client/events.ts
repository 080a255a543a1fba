/**
 * Parses server-sent events (text/event-stream in the HTML standard), with a size limit per event. Timeouts and
 * reconnection are left to the reader (watch.ts).
 */
import type { Json } from '../http/json.ts';
import { ClientError, parseObject } from './http.ts';

export interface ServerEvent {
  /** The event name: `change`, `progress`, … */
  readonly event: string;
  readonly data: Readonly<Record<string, Json>>;
  /** The position from which to resume after this event. Not every event has one. */
  readonly id: string | undefined;
}

/** The size limit of one event. It fits the largest value, even if its JSON is fully escaped. */
const EVENT_CHARACTERS_MAX = 16 * 2 ** 20;

/** Throws `AnswerTooLarge` for an event over the limit. Skips events whose data is not a JSON object. */
export async function* eventsOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<ServerEvent, void> {
  let fields = new Map<string, string>();
  let length = 0;
  for await (const line of linesOf(chunks)) {
    length += line.length;
    if (length > EVENT_CHARACTERS_MAX) throw tooLarge();
    if (line !== '') {
      const [name, value] = splitOnce(line);
      if (name === 'data' && fields.has('data')) fields.set('data', `${fields.get('data')}\n${value}`);
      else fields.set(name, value);
      continue;
    }
    const event = eventOf(fields);
    fields = new Map();
    length = 0;
    if (event !== undefined) yield event;
  }
}

/** Yields lines that end with a line feed. Text after the last line feed is dropped. */
async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const decoder = new TextDecoder();
  // Collect the parts of a line, because joining them at every chunk would take quadratic time.
  let parts: string[] = [];
  let length = 0;
  for await (const chunk of chunks) {
    const text = decoder.decode(chunk, { stream: true });
    let start = 0;
    for (let end = text.indexOf('\n'); end >= 0; end = text.indexOf('\n', start)) {
      parts.push(text.slice(start, end));
      yield parts.join('').replace(/\r$/, '');
      parts = [];
      length = 0;
      start = end + 1;
    }
    parts.push(text.slice(start));
    length += text.length - start;
    if (length > EVENT_CHARACTERS_MAX) throw tooLarge();
  }
}

const tooLarge = (): ClientError =>
  new ClientError('AnswerTooLarge', `An event exceeds ${EVENT_CHARACTERS_MAX} characters.`, {
    facts: { limit: EVENT_CHARACTERS_MAX },
  });

/** Returns undefined for comments and settings. An id without data becomes a `position` event. */
function eventOf(fields: ReadonlyMap<string, string>): ServerEvent | undefined {
  const id = fields.get('id');
  if (!fields.has('data')) return id === undefined ? undefined : { event: 'position', data: {}, id };
  const data = parseObject(fields.get('data') ?? '');
  return data && { event: fields.get('event') ?? 'message', data, id };
}

function splitOnce(line: string): [string, string] {
  const at = line.indexOf(':');
  return at < 0 ? [line, ''] : [line.slice(0, at), line.slice(at + 1).replace(/^ /, '')];
}
