/**
 * Reading requests: the target, the query, the body. Everything is checked once, here, and refused when it is not exactly
 * what a route asks for: a misspelt `ttl=5` that is silently ignored costs its author more than an error does.
 *
 * URLs are taken literally. `decodeURIComponent` is strict where `URL` and `URLSearchParams` repair: half a UTF-8
 * character would become U+FFFD, and another key than the one that was meant.
 */
import type { IncomingMessage } from 'node:http';
import { HearsayError, overLimit } from '../../crdts/error.ts';
import { checkNumbers } from './json.ts';
import { mismatchOf, type Schema } from './schema.ts';

/** The largest body, in bytes. The largest value, 1 MiB, fits however its JSON is written: a character that is escaped takes up to 6 for one. */
export const BODY_BYTES_MAX = 8 * 2 ** 20;

/**
 * What makes a body of over 2 MiB long is long texts, with much that is escaped. Others would wait for seconds until one of as many elements is read, and no value
 * has so many.
 */
const PLAIN_BYTES_MAX = 2 * 2 ** 20;
const ELEMENTS_MAX = 2 ** 20;

/** The same of a request that anybody may send, without being let in. */
export const STRANGERS_BODY_BYTES_MAX = 1_024;

/** What is read and thrown away of a body that is too large, so that the client gets to read its answer. */
const DISCARDED_BYTES_MAX = 16 * 2 ** 20;
/** For a client to read its last answer. */
export const LINGER_MS = 1_000;

export interface Target {
  /** The parts of the path, decoded: ['v1', 'keys', 'user:1']. */
  readonly segments: readonly string[];
  readonly query: ReadonlyMap<string, readonly string[]>;
}

export const invalidRequest = (what: string): HearsayError => new HearsayError('InvalidRequest', what);

/** Throws `InvalidRequest` when it is not a path with an optional query, percent-encoded UTF-8. */
export function parseTarget(url: string): Target {
  if (!url.startsWith('/')) throw invalidRequest('the target of a request is a path that begins with /');
  const mark = url.indexOf('?');
  const path = mark < 0 ? url : url.slice(0, mark);
  const query = new Map<string, string[]>();
  for (const pair of (mark < 0 ? '' : url.slice(mark + 1)).split('&')) {
    if (pair === '') continue;
    const equals = pair.indexOf('=');
    const name = decodeQuery(equals < 0 ? pair : pair.slice(0, equals));
    const value = equals < 0 ? '' : decodeQuery(pair.slice(equals + 1));
    const values = query.get(name);
    if (values === undefined) query.set(name, [value]);
    else values.push(value);
  }
  return { segments: segmentsOf(path), query };
}

/** Of a URL, or of its path alone. Throws `InvalidRequest`. */
export const segmentsOf = (url: string): string[] => url.replace(/\?.*/s, '').slice(1).split('/').map(decode);

const decodeQuery = (text: string): string => decode(text.replaceAll('+', ' '));

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalidRequest(`'${text.slice(0, 80)}' in the URL is not percent-encoded UTF-8`);
  }
}

/** What may be in a query, or a header, by its name. */
export type Parameters = Readonly<Record<string, Parameter>>;

export interface Parameter {
  /** Of the text; numbers and booleans are converted, and a list is one that may be there several times. */
  readonly schema: Schema;
  readonly description: string;
  /** The text is JSON. */
  readonly isJson?: boolean;
}

/** A request's query: every value has been checked against its parameter. A name may be there once, save those of lists. */
export class Query {
  readonly #values = new Map<string, unknown>();

  /** Throws `InvalidRequest` for a name that is not among `known`, and for what its schema refuses. */
  constructor(values: ReadonlyMap<string, readonly string[]>, known: Parameters = {}) {
    for (const [name, texts] of values) {
      const parameter = Object.hasOwn(known, name) ? known[name] : undefined;
      if (parameter === undefined) {
        const names = Object.keys(known).join(', ') || 'none';
        throw invalidRequest(`unknown query parameter '${name.slice(0, 80)}'; this route knows: ${names}`);
      }
      const isList = parameter.schema.type === 'array';
      if (texts.length > 1 && !isList) {
        throw invalidRequest(`the query parameter '${name}' is there ${texts.length} times`);
      }
      this.#values.set(name, isList ? texts : valueOf(name, texts[0] ?? '', parameter.schema));
      checkParameter(parameter, this.#values.get(name), `'${name}'`);
    }
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  text<T extends string>(name: string): T | undefined {
    return this.#values.get(name) as T | undefined;
  }

  /** Of one that may be there several times. */
  all(name: string): readonly string[] {
    return (this.#values.get(name) ?? []) as readonly string[];
  }

  number(name: string): number | undefined {
    return this.#values.get(name) as number | undefined;
  }

  /** `?name` and `?name=true` are true. */
  flag(name: string): boolean {
    return this.#values.get(name) === true;
  }
}

function valueOf(name: string, text: string, { type }: Schema): unknown {
  if (type === 'integer' || type === 'number') return /^-?\d{1,15}(\.\d{1,15})?$/.test(text) ? Number(text) : text;
  if (type !== 'boolean') return text;
  if (text === 'true' || text === '') return true;
  if (text === 'false') return false;
  throw invalidRequest(`'${name}' must be true or false, not '${text.slice(0, 80)}'`);
}

/** Throws `InvalidRequest`. What is JSON is parsed by who uses it. */
function checkParameter({ schema, isJson }: Parameter, value: unknown, where: string): void {
  const mismatch = isJson === true ? undefined : mismatchOf(schema, value, where);
  if (mismatch !== undefined) throw invalidRequest(mismatch);
}

/** Throws `InvalidRequest`. */
export function checkHeaders(headers: Readonly<Record<string, unknown>>, known: Parameters = {}): void {
  for (const [name, parameter] of Object.entries(known)) {
    const value = headers[name];
    if (value !== undefined) checkParameter(parameter, value, `the header ${name}`);
  }
}

/** Throws `InvalidRequest` when a body is not what its route asks for. */
export function checkBody(body: Readonly<Record<string, unknown>>, schema: Schema): void {
  const mismatch = mismatchOf(schema, body, 'the body');
  if (mismatch !== undefined) throw invalidRequest(mismatch);
}

/** What bodies under way may hold in memory, all together: 64 MiB. */
const BODIES_BYTES_MAX = 64 * 2 ** 20;

/** Reads bodies, within a common limit on the memory they take while they arrive. */
export class BodyReader {
  #bytes = 0;

  /** What bodies under way hold in memory. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * The body's JSON, an object. Throws `BodyNotJson` (content type), `InvalidJson`, `InvalidValue` (a number that a double does
   * not keep), `InvalidRequest` (not an object), `BodyTooLarge`, and `Overloaded` when too many others are being read.
   * `proceed`: tells a client that waits for it to send.
   */
  async read(
    request: IncomingMessage,
    proceed: () => void,
    bytesMax = BODY_BYTES_MAX,
  ): Promise<Readonly<Record<string, unknown>>> {
    const type = request.headers['content-type'] ?? '';
    if (!/^application\/json\s*(;\s*charset\s*=\s*"?utf-8"?\s*)?$/i.test(type)) {
      throw new HearsayError('BodyNotJson', 'send a body with the header content-type: application/json');
    }
    const bytes = await this.#bytesOf(request, proceed, bytesMax);
    if (bytes.length > PLAIN_BYTES_MAX && mayHaveElements(bytes, ELEMENTS_MAX)) throw tooManyElements();
    const text = textOf(bytes);
    const json = parseBody(text);
    if (typeof json !== 'object' || json === null || Array.isArray(json)) {
      throw invalidRequest('the body must be a JSON object, such as {"value": 1}');
    }
    // What a counter adds is never a bigint or text: it refuses such a number in words of its own.
    if (!Object.hasOwn(json, 'amount')) checkNumbers(text);
    return json as Record<string, unknown>;
  }

  async #bytesOf(request: IncomingMessage, proceed: () => void, bytesMax: number): Promise<Uint8Array> {
    if (Number(request.headers['content-length'] ?? 0) > bytesMax) throw tooLarge(bytesMax);
    if (request.headers.expect !== undefined) proceed();
    const chunks: Buffer[] = [];
    let bytes = 0;
    try {
      for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
        bytes += chunk.length;
        this.#bytes += chunk.length;
        if (bytes > bytesMax) throw tooLarge(bytesMax);
        if (this.#bytes > BODIES_BYTES_MAX) {
          throw new HearsayError('Overloaded', 'too many large bodies at once: try again later');
        }
        chunks.push(chunk);
      }
    } finally {
      this.#bytes -= bytes;
    }
    return Buffer.concat(chunks);
  }
}

const tooLarge = (bytesMax: number): HearsayError =>
  overLimit(
    'BodyTooLarge',
    'a body in bytes',
    bytesMax,
    bytesMax < BODY_BYTES_MAX ? 'this asks for less' : 'a value has at most 1 MiB',
  );

const tooManyElements = (): HearsayError =>
  overLimit('BodyTooLarge', 'the number of elements and fields in a body', ELEMENTS_MAX, 'a value has at most 1 MiB');

const [COMMA, BRACKET, BRACE] = Buffer.from(',[{') as unknown as readonly [number, number, number];

/** Whether JSON may have more than so many: what stands in texts counts as well. */
function mayHaveElements(json: Uint8Array, count: number): boolean {
  let left = count;
  for (const byte of json) if ((byte === COMMA || byte === BRACKET || byte === BRACE) && --left < 0) return true;
  return false;
}

/**
 * Lets the rest of a body come in and drops it, up to a limit; then the connection is closed. Not at once: what a client has not read of
 * its answer by then is lost to it.
 */
export function discard(request: IncomingMessage): void {
  let left = DISCARDED_BYTES_MAX;
  request.on('data', (chunk: Buffer) => {
    left -= chunk.length;
    if (left >= 0 || request.isPaused()) return;
    request.pause();
    const lingering = setTimeout(() => request.destroy(), LINGER_MS).unref();
    request.once('close', () => clearTimeout(lingering));
  });
}

function textOf(bytes: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch (error) {
    throw notJson('it is not UTF-8', error);
  }
}

function parseBody(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw notJson((error as Error).message, error);
  }
}

const notJson = (why: string, cause: unknown): HearsayError =>
  new HearsayError('InvalidJson', `the body is not JSON: ${why}`, {}, cause);
