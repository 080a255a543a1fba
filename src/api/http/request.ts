/**
 * Parses and validates the URL, query and body of a request. Anything that the route does not declare is rejected,
 * because silently ignoring a misspelt `ttl=5` does more harm than an error.
 *
 * URLs are decoded with `decodeURIComponent`, which is strict. `URL` and `URLSearchParams` would replace an incomplete
 * UTF-8 character with U+FFFD and so address a different key.
 */
import type { IncomingMessage } from 'node:http';
import { finished } from 'node:stream';
import { HearsayError, overLimit } from '../../../crdts/errors/error.ts';
import { FairShare } from '../../core/cluster/fair-share.ts';
import { BODY_BYTES_MAX, checkNumbers, toJson } from './json.ts';
import { mismatchOf, type Schema } from './schema.ts';

/**
 * Larger bodies are also checked against `ELEMENTS_MAX`. A valid body exceeds 2 MiB only through long, heavily escaped
 * strings. No value has that many elements, and parsing them would block other requests for seconds.
 */
const PLAIN_BYTES_MAX = 2 * 2 ** 20;
const ELEMENTS_MAX = 2 ** 20;

/** The body size limit for unauthenticated requests. */
export const ANONYMOUS_BODY_BYTES_MAX = 1_024;

/** How much of a rejected body is read and discarded, so that the client can read the error response. */
const DISCARDED_BYTES_MAX = 16 * 2 ** 20;
/** How long a closing connection stays open for the client to read the last response. */
export const LINGER_MS = 1_000;

export interface Target {
  /** The decoded path segments: ['v1', 'keys', 'user:1']. */
  readonly segments: readonly string[];
  readonly query: ReadonlyMap<string, readonly string[]>;
}

export const invalidRequest = (what: string): HearsayError => new HearsayError('InvalidRequest', what);

/** Throws `InvalidRequest` unless `url` is a path with an optional query, in percent-encoded UTF-8. */
export function parseTarget(url: string): Target {
  if (!url.startsWith('/')) throw invalidRequest('The request target must be a path that begins with /.');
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

/** Returns the decoded path segments of a URL or path. Throws `InvalidRequest`. */
export const segmentsOf = (url: string): string[] => url.replace(/\?.*/s, '').slice(1).split('/').map(decode);

const decodeQuery = (text: string): string => decode(text.replaceAll('+', ' '));

function decode(text: string): string {
  if (!text.includes('%')) return text;
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalidRequest(`'${text.slice(0, 80)}' in the URL is not percent-encoded UTF-8.`);
  }
}

/** The allowed query parameters or headers, by name. */
export type Parameters = Readonly<Record<string, Parameter>>;

export interface Parameter {
  /** Numbers and booleans are converted from text. A parameter with an array schema may be repeated. */
  readonly schema: Schema;
  readonly description: string;
  /** The text is JSON. */
  readonly isJson?: boolean;
}

/** A query whose values have been validated. Only array parameters may be repeated. */
export class Query {
  readonly #values = new Map<string, unknown>();

  /** Throws `InvalidRequest` for a name that is not in `known` or a value that fails its schema. */
  constructor(values: ReadonlyMap<string, readonly string[]>, known: Parameters = {}) {
    for (const [name, texts] of values) {
      const parameter = Object.hasOwn(known, name) ? known[name] : undefined;
      if (parameter === undefined) {
        const names = Object.keys(known).join(', ') || 'none';
        throw invalidRequest(`Unknown query parameter '${name.slice(0, 80)}'. This route accepts: ${names}.`);
      }
      const isList = parameter.schema.type === 'array';
      if (texts.length > 1 && !isList) {
        throw invalidRequest(`Query parameter '${name}' appears ${texts.length} times. Send it once.`);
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

  /** Returns all values of a repeatable parameter. */
  all(name: string): readonly string[] {
    return (this.#values.get(name) ?? []) as readonly string[];
  }

  number(name: string): number | undefined {
    return this.#values.get(name) as number | undefined;
  }

  /** Returns all parameters but these. */
  except(names: readonly string[]): Record<string, unknown> {
    return Object.fromEntries([...this.#values].filter(([name]) => !names.includes(name)));
  }

  /** `?name` and `?name=true` are true. */
  flag(name: string): boolean {
    return this.#values.get(name) === true;
  }
}

function valueOf(name: string, text: string, { type }: Schema): unknown {
  if (type === 'integer' || type === 'number') return /^-?\d{1,16}(\.\d{1,15})?$/.test(text) ? Number(text) : text;
  if (type !== 'boolean') return text;
  if (text === 'true' || text === '') return true;
  if (text === 'false') return false;
  throw invalidRequest(`'${name}' must be true or false, not '${text.slice(0, 80)}'.`);
}

/** Throws `InvalidRequest`. JSON parameters are parsed later, by the route. */
function checkParameter({ schema, isJson }: Parameter, value: unknown, where: string): void {
  const mismatch = isJson === true ? undefined : mismatchOf(schema, value, where);
  if (mismatch !== undefined) throw invalidRequest(`Invalid request: ${mismatch}.`);
}

/** Throws `InvalidRequest`. */
export function checkHeaders(headers: Readonly<Record<string, unknown>>, known: Parameters = {}): void {
  for (const [name, parameter] of Object.entries(known)) {
    const value = headers[name];
    if (value !== undefined) checkParameter(parameter, value, `the header ${name}`);
  }
}

/** Throws `InvalidRequest` if the body does not match the schema. */
export function checkBody(
  body: Readonly<Record<string, unknown>>,
  schema: Schema,
  advise?: () => string | undefined,
): void {
  const mismatch = mismatchOf(schema, body, 'the body');
  if (mismatch === undefined) return;
  throw invalidRequest(`Invalid request: ${mismatch}. ${advise?.() ?? ''}`.trimEnd());
}

/** The memory limit for all bodies being received. */
const BODIES_BYTES_MAX = 64 * 2 ** 20;

const MEDIA = /^(application\/json|text\/plain|application\/octet-stream)\s*(;\s*charset\s*=\s*"?utf-8"?\s*)?$/i;

/**
 * Only PUT takes a raw body. A page of another site can POST text/plain without asking, but a form cannot send PUT, and
 * a script needs a preflight for it.
 */
function hasRawBody({ method, url = '' }: IncomingMessage): boolean {
  if (method !== 'PUT' || !url.includes('?')) return false;
  const [raw] = parseTarget(url).query.get('raw') ?? [];
  return raw === '' || raw === 'true';
}

/** Keeps a byte order mark, so that the text reads back with the same bytes. */
function plainTextOf(bytes: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch (error) {
    const text = 'The body is not UTF-8. To store bytes, send it as application/octet-stream.';
    throw new HearsayError('InvalidValue', text, {}, error);
  }
}

/** A body as it was sent. A forwarded request carries it unchanged. */
export interface RawBody {
  readonly media: string;
  /** Whether the query has `raw`. The pipeline refuses that parameter for routes that do not declare it. */
  readonly isRaw: boolean;
  readonly bytes: Uint8Array;
}

/**
 * Returns the body's JSON object, or `{ value }` if the body is the value itself. Throws `InvalidJson`, `InvalidValue`
 * (a number that a double cannot hold), `InvalidRequest` (not an object) or `BodyTooLarge`.
 */
export function decodeBody({ media, isRaw, bytes }: RawBody): Readonly<Record<string, unknown>> {
  if (media === 'text/plain') return { value: plainTextOf(bytes) };
  if (media === 'application/octet-stream') return { value: toJson(bytes) };
  if (bytes.length > PLAIN_BYTES_MAX && mayHaveElements(bytes, ELEMENTS_MAX)) throw tooManyElements();
  const text = textOf(bytes);
  const json = parseBody(text);
  if (isRaw) {
    checkNumbers(text);
    return { value: json };
  }
  if (typeof json !== 'object' || json === null || Array.isArray(json)) {
    throw invalidRequest('The body must be a JSON object, such as {"value": 1}.');
  }
  // A counter amount cannot be a bigint or a string, so the usual advice would be wrong. The counter rejects it.
  if (!Object.hasOwn(json, 'amount')) checkNumbers(text);
  return json as Record<string, unknown>;
}

/** Reads request bodies under a memory limit that users share (src/core/cluster/fair-share.ts). */
export class BodyReader {
  readonly #room = new FairShare(BODIES_BYTES_MAX);

  /** The memory held by bodies being received. */
  get bytes(): number {
    return this.#room.used;
  }

  /**
   * Throws `BodyNotJson` (wrong content type), `BodyTooLarge`, `Overloaded` (shared limit reached), or `InvalidRequest`
   * (the client has disconnected). `proceed` sends 100 Continue to a client that expects it.
   */
  async read(request: IncomingMessage, user: string, proceed: () => void, bytesMax = BODY_BYTES_MAX): Promise<RawBody> {
    const type = request.headers['content-type'] ?? '';
    const media = MEDIA.exec(type)?.[1]?.toLowerCase();
    const isRaw = hasRawBody(request);
    if (media === undefined || (!isRaw && media !== 'application/json')) {
      const others = isRaw ? ', text/plain (UTF-8) or application/octet-stream' : '';
      throw new HearsayError('BodyNotJson', `Send the body with the header "content-type: application/json"${others}.`);
    }
    if (Number(request.headers['content-length'] ?? 0) > bytesMax) throw tooLarge(bytesMax);
    if (request.headers.expect !== undefined) proceed();
    return { media, isRaw, bytes: await this.#bytesOf(request, user, bytesMax) };
  }

  #bytesOf(request: IncomingMessage, user: string, bytesMax: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      const end = (error?: Error | null): void => {
        request.off('data', receive);
        unwatch();
        claim.release();
        if (error) reject(error);
        else resolve(Buffer.concat(chunks));
      };
      const refuse = (): void =>
        end(new HearsayError('Overloaded', 'Too many large request bodies are in progress. Try again later.'));
      const receive = (chunk: Buffer): void => {
        bytes += chunk.length;
        if (bytes > bytesMax) end(tooLarge(bytesMax));
        else if (claim.take(chunk.length)) chunks.push(chunk);
        else refuse();
      };
      const claim = this.#room.claim(user, refuse);
      const unwatch = finished(request, { writable: false }, (error) =>
        end(error && invalidRequest('The connection closed before the body was read.')),
      );
      request.on('data', receive);
    });
  }
}

const tooLarge = (bytesMax: number): HearsayError =>
  overLimit(
    'BodyTooLarge',
    'Body size in bytes',
    bytesMax,
    bytesMax < BODY_BYTES_MAX ? 'this route accepts only small bodies' : 'a value can be at most 1 MiB',
  );

const tooManyElements = (): HearsayError =>
  overLimit(
    'BodyTooLarge',
    'The number of elements and fields in the body',
    ELEMENTS_MAX,
    'a value can be at most 1 MiB',
  );

const [COMMA, BRACKET, BRACE] = Buffer.from(',[{') as unknown as readonly [number, number, number];

/** Returns true if the JSON may have more than `count` elements. Delimiters inside strings are counted too. */
function mayHaveElements(json: Uint8Array, count: number): boolean {
  let left = count;
  for (const byte of json) if ((byte === COMMA || byte === BRACKET || byte === BRACE) && --left < 0) return true;
  return false;
}

/**
 * Reads and discards the rest of a body, up to a limit. Beyond the limit it closes the connection after a delay,
 * because the client loses any part of the response that it has not read by then.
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

const decoder = new TextDecoder('utf-8', { fatal: true });

function textOf(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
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
  new HearsayError('InvalidJson', `The body is not JSON: ${why}.`, {}, cause);
