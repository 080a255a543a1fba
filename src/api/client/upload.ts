/**
 * Sends the body of an upload, and reports how much has left.
 *
 * `fetch` reports no progress, so the client passes it a stream and counts what is read. Most browsers cannot send a
 * stream. There, `XMLHttpRequest` sends a Blob. Unlike `fetch`, it follows redirects.
 */
import type { Fetch, FetchInit, FetchResponse } from './fetch.ts';

export interface Upload {
  /** A stream can be sent only once. */
  readonly contents: Blob | AsyncIterable<Uint8Array>;
  /** Called with the bytes sent so far. */
  readonly sent: (bytes: number) => void;
}

/** The request's idle timeout. */
interface Timer {
  reset(): void;
  pause(): void;
}

/** The part of `XMLHttpRequest` that is used here. The package is built without the types of the DOM. */
interface Xhr {
  readonly status: number;
  readonly response: Blob;
  readonly upload: { onprogress: (event: { readonly loaded: number }) => void };
  responseType: string;
  onloadend: () => void;
  open(method: string, url: string): void;
  setRequestHeader(name: string, value: string): void;
  getResponseHeader(name: string): string | null;
  send(body: Blob): void;
  abort(): void;
}

const browser = globalThis as unknown as { XMLHttpRequest?: new () => Xhr };
const isBrowser = (): boolean => 'document' in globalThis || 'importScripts' in globalThis;

/** `provided` replaces the global `fetch`. With `takesStreams`, it can send a stream in a browser too. */
export async function sendUpload(
  provided: Fetch | undefined,
  url: string,
  init: FetchInit,
  { contents, sent }: Upload,
  timer: Timer,
  takesStreams: boolean,
): Promise<FetchResponse> {
  const send = (provided ?? fetch) as (url: string, init: object) => Promise<FetchResponse>;
  const progressed = (bytes: number): void => {
    timer.reset();
    sent(bytes);
  };
  if (takesStreams || !isBrowser()) {
    const headers = { ...init.headers, ...('size' in contents && { 'content-length': String(contents.size) }) };
    return send(url, { ...init, headers, body: countedStream(contents, progressed, timer), duplex: 'half' });
  }
  // Without progress, a slow upload cannot be told from a silent node.
  timer.pause();
  const body = 'size' in contents ? contents : await new Response(countedStream(contents, () => {}, timer)).blob();
  const { XMLHttpRequest } = browser;
  if (provided !== undefined || XMLHttpRequest === undefined) return send(url, { ...init, body });
  timer.reset();
  return sendOverXhr(new XMLHttpRequest(), url, init, body, progressed);
}

function countedStream(contents: Upload['contents'], sent: Upload['sent'], timer: Timer): ReadableStream<Uint8Array> {
  const chunks = piecesOf(contents);
  let bytes = 0;
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    // The source may be slow, such as a pipe.
    timer.pause();
    const { done, value } = await chunks.next();
    if (done) controller.close();
    else controller.enqueue(value);
    sent((bytes += value?.length ?? 0));
  };
  return new ReadableStream({ pull, cancel: () => void chunks.return() }, { highWaterMark: 0 });
}

const PIECE_BYTES = 256 * 1024;

/** A Blob in memory would stream as one piece. */
async function* piecesOf(contents: Upload['contents']): AsyncGenerator<Uint8Array, void> {
  if (!('size' in contents)) return yield* contents;
  for (let at = 0; at < contents.size; at += PIECE_BYTES)
    yield new Uint8Array(await contents.slice(at, at + PIECE_BYTES).arrayBuffer());
}

function sendOverXhr(xhr: Xhr, url: string, init: FetchInit, body: Blob, sent: Upload['sent']): Promise<FetchResponse> {
  const { method, headers, signal } = init;
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    xhr.open(method, url);
    for (const [name, value] of Object.entries(headers)) xhr.setRequestHeader(name, value);
    xhr.responseType = 'blob';
    xhr.upload.onprogress = ({ loaded }) => sent(loaded);
    xhr.onloadend = () => {
      const { status, response } = xhr;
      if (status === 0) reject(new TypeError('the connection failed'));
      else resolve({ status, headers: { get: (name) => xhr.getResponseHeader(name) }, body: response.stream() });
    };
    signal.addEventListener('abort', () => xhr.abort());
    xhr.send(body);
  });
}
