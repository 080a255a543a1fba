/** The part of `fetch` that the client uses. */

export type Fetch = (url: string, init: FetchInit) => Promise<FetchResponse>;

export interface FetchInit {
  readonly method: string;
  readonly headers: Record<string, string>;
  /** For `files.put`, it is a `ReadableStream` instead, or in a browser a `Blob`. */
  readonly body?: string;
  readonly signal: AbortSignal;
  readonly redirect: 'error';
  readonly cache: 'no-store';
  readonly credentials: 'omit';
}

export interface FetchResponse {
  readonly status: number;
  readonly headers: { get(name: string): string | null };
  readonly body: Chunks | null;
}

export type Chunks = ReadableStream<Uint8Array> | AsyncIterable<Uint8Array>;
