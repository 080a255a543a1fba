/**
 * One HTTP/1.1 request and its response in a tunnel (contract.ts). A page has no HTTP library that runs over a stream. The peer is
 * always a node, so this knows only what a node sends: a body has a length or is chunked, and has no trailers.
 */
import { onAbort } from '../../system/on-abort.ts';
import type { Tunnel } from './tunnel.ts';

export interface SealedInit {
  readonly method: string;
  /** Names must be lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | ReadableStream<Uint8Array> | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface SealedResponse {
  readonly status: number;
  readonly headers: { get(name: string): string | null };
  /** Read it to the end, or leave the loop. It throws if the response is truncated. */
  readonly body: AsyncIterable<Uint8Array> | null;
}

/** The limit on a response's head, and on the line before a chunk. */
const HEAD_CHARS_MAX = 256 * 1024;
const LINE_FEED = 0x0a;

const encoder = new TextEncoder();
const CRLF = encoder.encode('\r\n');

export interface Outgoing {
  /** The head, and the body unless that is a stream. */
  readonly parts: readonly Uint8Array[];
  readonly stream: ReadableStream<Uint8Array> | undefined;
  readonly isChunked: boolean;
  readonly isHead: boolean;
}

/** Throws a `TypeError` for a request that HTTP cannot express. */
export function outgoingOf(host: string, target: string, { method, headers, body }: SealedInit): Outgoing {
  const bytes = typeof body === 'string' ? encoder.encode(body) : undefined;
  const stream = typeof body === 'string' ? undefined : body;
  const isChunked = stream !== undefined && headers['content-length'] === undefined;
  const fields = Object.entries({
    ...headers,
    host,
    ...(bytes && { 'content-length': bytes.length }),
    ...(isChunked && { 'transfer-encoding': 'chunked' }),
  });
  const lines = [`${method} ${target} HTTP/1.1`, ...fields.map(([name, value]) => `${name}: ${value}`)];
  if (lines.some((line) => /[^\t -~\u0080-\u00ff]/.test(line)))
    throw new TypeError('a header has an invalid character');
  const text = `${lines.join('\r\n')}\r\n\r\n`;
  const head = new Uint8Array(text.length).map((_, i) => text.charCodeAt(i));
  return { parts: bytes ? [head, bytes] : [head], stream, isChunked, isHead: method === 'HEAD' };
}

export class Exchange {
  readonly #tunnel: Tunnel;
  readonly #release: () => void;
  readonly #stopListening: () => void;
  /** The tunnel's window limits it. */
  readonly #unread: Uint8Array[] = [];
  #wake: () => void = () => {};
  /** Why this end has given up. */
  #failure: { readonly error: unknown } | undefined;
  #upload: ReadableStreamDefaultReader<Uint8Array> | undefined;
  #isSent = false;

  /** Takes ownership of the tunnel, and calls `release` if it can carry another request afterwards. */
  constructor(tunnel: Tunnel, signal: AbortSignal | undefined, release: () => void) {
    this.#tunnel = tunnel;
    this.#release = release;
    tunnel.onData = (bytes) => {
      this.#unread.push(bytes);
      this.#wake();
    };
    tunnel.onClose = () => {
      this.#upload?.cancel().catch(() => {});
      this.#wake();
    };
    this.#stopListening = onAbort(signal, () => this.#fail(signal?.reason));
  }

  /** A node may respond before it has read the whole request, so both go on at once. */
  async run(outgoing: Outgoing): Promise<SealedResponse> {
    this.#send(outgoing).catch((error: unknown) => this.#fail(error));
    try {
      const [first = '', ...lines] = await this.#linesOfHead();
      const status = Number(first.split(' ')[1]);
      const fields = new Map<string, string>();
      for (const line of lines) {
        const at = line.indexOf(':');
        fields.set(line.slice(0, at).toLowerCase(), line.slice(at + 1).trim());
      }
      const headers = { get: (name: string) => fields.get(name.toLowerCase()) ?? null };
      const isKept = fields.get('connection') !== 'close';
      const length = fields.has('transfer-encoding') ? undefined : Number(fields.get('content-length') ?? 0);
      if (length !== 0 && !outgoing.isHead && status !== 304)
        return { status, headers, body: this.#body(length, isKept) };
      this.#end(isKept);
      return { status, headers, body: null };
    } catch (error) {
      this.#end(false);
      throw error;
    }
  }

  async #send({ parts, stream, isChunked }: Outgoing): Promise<void> {
    const tunnel = this.#tunnel;
    await tunnel.write(parts);
    if (tunnel.isClosed) return;
    this.#upload = stream?.getReader();
    while (this.#upload !== undefined && !tunnel.isClosed) {
      const { done, value = new Uint8Array(0) } = await this.#upload.read();
      // An empty chunk ends the body.
      if (value.length === 0 && !done) continue;
      await tunnel.write(isChunked ? [encoder.encode(value.length.toString(16)), CRLF, value, CRLF] : [value]);
      if (done) break;
    }
    this.#isSent = true;
  }

  /** Without a length, the body is chunked. */
  async *#body(length: number | undefined, isKept: boolean): AsyncGenerator<Uint8Array, void> {
    let isWhole = false;
    try {
      for (let hasMore = true; hasMore; ) {
        const size = length ?? Number.parseInt(await this.#line(HEAD_CHARS_MAX), 16);
        if (!(size >= 0)) throw new Error('the response is not valid HTTP');
        for (let left = size; left > 0; ) {
          const bytes = this.#take(Math.min(left, (await this.#next()).length));
          left -= bytes.length;
          yield bytes;
        }
        if (length === undefined) await this.#line(CRLF.length);
        hasMore = length === undefined && size > 0;
      }
      isWhole = true;
    } finally {
      this.#end(isWhole && isKept);
    }
  }

  async #linesOfHead(): Promise<string[]> {
    const lines: string[] = [];
    for (let left = HEAD_CHARS_MAX; ; ) {
      const line = await this.#line(left);
      if (line === '') return lines;
      lines.push(line);
      left -= line.length;
    }
  }

  /** Returns the next line as Latin-1, without its end. */
  async #line(charsMax: number): Promise<string> {
    let line = '';
    while (!line.endsWith('\n')) {
      const bytes = await this.#next();
      for (const byte of this.#take(bytes.indexOf(LINE_FEED) + 1 || bytes.length)) line += String.fromCharCode(byte);
      if (line.length > charsMax) throw new Error('the response is not valid HTTP');
    }
    return line.slice(0, -CRLF.length);
  }

  /** Waits for unread bytes, and leaves them unread. Those that arrived before the node closed the tunnel still count. */
  async #next(): Promise<Uint8Array> {
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure.error;
      if (this.#unread[0] !== undefined) return this.#unread[0];
      if (this.#tunnel.isClosed) throw new Error('the server closed the connection');
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  /** Takes bytes from those that `#next` has returned. */
  #take(count: number): Uint8Array {
    const bytes = this.#unread[0] as Uint8Array;
    if (count === bytes.length) this.#unread.shift();
    else this.#unread[0] = bytes.subarray(count);
    this.#tunnel.consumed(count);
    return bytes.subarray(0, count);
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#tunnel.close();
  }

  #end(isKept: boolean): void {
    this.#stopListening();
    if (isKept && this.#isSent && this.#unread.length === 0) this.#release();
    else this.#tunnel.close();
  }
}
