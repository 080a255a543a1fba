/**
 * Checks that a backup or an export has arrived in full (formats: docs/reference/FORMATS.md).
 *
 * The end of a response proves nothing. nginx speaks HTTP/1.0 to the node by default, where a closed connection is the
 * normal end, so it passes a truncated response on as a complete one. Only the content's own end marker tells them apart.
 */
import { type Opened, truncated } from './http.ts';

interface Scanner {
  add(chunk: Uint8Array): void;
  /** True if the bytes so far end with the end marker. */
  readonly isComplete: boolean;
}

/** Yields the response's chunks. Throws `Unreachable` after the last one if the route has an end marker and it is missing. */
export function checkedChunks(path: string, { url, chunks }: Opened): AsyncGenerator<Uint8Array, void> {
  const [, route] = /^\/v1\/(?:spaces\/[^/]+\/)?(backup|export)(?:-download)?(?:\?|$)/.exec(path) ?? [];
  if (route === undefined) return chunks;
  return (async function* () {
    const scanner: Scanner = route === 'backup' ? new BackupScanner() : new ExportScanner();
    for await (const chunk of chunks) {
      scanner.add(chunk);
      yield chunk;
    }
    if (!scanner.isComplete) throw truncated(url, `the ${route} is incomplete`);
  })();
}

const LINE_FEED = 0x0a;
const textOf = (bytes: readonly number[]): string => String.fromCharCode(...bytes);

/** The type and length of a piece. */
const HEAD_BYTES = 5;
const CHECK_BYTES = 8;

/** Follows the lengths of the pieces, because a stored value can contain the end marker too. */
class BackupScanner implements Scanner {
  #isInFirstLine = true;
  /** The bytes after the last whole piece, until they form the head of the next. */
  #head: number[] = [];
  #skipBytes = 0;

  add(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length; ) {
      const skipped = Math.min(this.#skipBytes, chunk.length - at);
      this.#skipBytes -= skipped;
      at += skipped;
      if (at < chunk.length) this.#take(chunk[at++] as number);
    }
  }

  #take(byte: number): void {
    if (this.#isInFirstLine) this.#isInFirstLine = byte !== LINE_FEED;
    else if (this.#head.push(byte) === HEAD_BYTES) {
      this.#skipBytes = new DataView(Uint8Array.from(this.#head).buffer).getUint32(1) + CHECK_BYTES;
      this.#head = [];
    }
  }

  get isComplete(): boolean {
    return textOf(this.#head) === 'end\n';
  }
}

const END_LINE = '{"end":';

/** JSON escapes the line feeds in values, so only the real end line starts like one. */
class ExportScanner implements Scanner {
  /** The first bytes of the current line. */
  #start: number[] = [];
  isComplete = false;

  add(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length; ) {
      const found = chunk.indexOf(LINE_FEED, at);
      const end = found < 0 ? chunk.length : found;
      this.#start.push(...chunk.subarray(at, Math.min(end, at + END_LINE.length - this.#start.length)));
      this.isComplete = found >= 0 && textOf(this.#start) === END_LINE;
      if (found >= 0) this.#start = [];
      at = end + 1;
    }
  }
}
