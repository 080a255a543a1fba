/**
 * Server-sent events as they come in (the HTML standard's text/event-stream), with a limit on the size of one. What a
 * stream says by silence, and when to begin again, is its reader's affair (watch.ts).
 */
import type { Json } from '../http/json.ts';
import { ClientError, parseObject } from './http.ts';

export interface ServerEvent {
  /** What it is about: `change`, `progress`, … */
  readonly event: string;
  readonly data: Readonly<Record<string, Json>>;
  /** Where to resume behind this event; not every event has one. */
  readonly id: string | undefined;
}

/** Characters in one event. The largest value in JSON that is escaped throughout is below it. */
const EVENT_CHARACTERS_MAX = 16 * 2 ** 20;

/** Throws `AnswerTooLarge` for an event that does not end; events without JSON are passed over. */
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

/** Lines that end with a line feed; what follows the last one is no line. */
async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const decoder = new TextDecoder();
  // The parts of a line: to join it with every chunk anew would cost the square of its length.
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
  new ClientError('AnswerTooLarge', `an event is over the limit of ${EVENT_CHARACTERS_MAX} characters`, {
    facts: { limit: EVENT_CHARACTERS_MAX },
  });

/** undefined for comments and settings. A position alone has no data: it says where to resume, and nothing else. */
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
