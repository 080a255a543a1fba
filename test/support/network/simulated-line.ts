/**
 * A network line with a rate and a delay, for use with fake timers. All connections share one queue in each direction. As in a
 * browser, a message is seen only when its last byte has arrived.
 */
import type { Connection, DialOnce } from '../../../src/platform/transport/contract.ts';
import type * as Ws from '../../../src/platform/transport/ws.ts';

type Direction = 'up' | 'down';

/** The WebSocket header, and a share of those of TLS and TCP. */
const OVERHEAD_BYTES = 30;
/** Before a WebSocket is open: DNS, TCP, TLS 1.2 (two) and the upgrade. */
const DIAL_ROUND_TRIPS = 5;

export class SimulatedLine {
  bytesPerS: number;
  readonly roundTripMs: number;
  /** The listening side. */
  accept: (connection: Connection, url?: string) => void = () => {};
  /** Connections that were opened. */
  connectionCount = 0;
  readonly bytes = { up: 0, down: 0 };
  /** While true, messages silently do not arrive. */
  isFrozen = false;
  readonly #freeMs = { up: 0, down: 0 };

  constructor(bytesPerS: number, roundTripMs: number) {
    this.bytesPerS = bytesPerS;
    this.roundTripMs = roundTripMs;
  }

  readonly dial: DialOnce = (url, opened) => {
    let near: End | undefined;
    let isOpen = false;
    const request = (): void => {
      const far = new End(this, 'down');
      const end = (near = new End(this, 'up'));
      [end.other, far.other] = [far, end];
      this.carry('down', 200, () => {
        if (end.isClosed) return;
        isOpen = true;
        this.connectionCount++;
        opened(end);
      });
      this.accept(far, url);
    };
    const timer = setTimeout(request, (DIAL_ROUND_TRIPS - 0.5) * this.roundTripMs);
    return {
      cancel() {
        clearTimeout(timer);
        if (!isOpen) near?.close('Lost', '');
      },
    };
  };

  carry(direction: Direction, byteCount: number, arrive: () => void): void {
    if (this.isFrozen) return;
    const nowMs = performance.now();
    const bytes = byteCount + OVERHEAD_BYTES;
    const sentMs = Math.max(nowMs, this.#freeMs[direction]) + (1_000 * bytes) / this.bytesPerS;
    this.#freeMs[direction] = sentMs;
    this.bytes[direction] += bytes;
    setTimeout(arrive, Math.ceil(sentMs + this.roundTripMs / 2) - nowMs);
  }
}

class End implements Connection {
  readonly remote = 'line';
  readonly bufferedBytes = 0;
  other!: End;
  isClosed = false;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};
  readonly #line: SimulatedLine;
  readonly #direction: Direction;

  constructor(line: SimulatedLine, direction: Direction) {
    this.#line = line;
    this.#direction = direction;
  }

  send(bytes: Uint8Array): void {
    if (this.isClosed) return;
    const copy = Uint8Array.from(bytes);
    this.#line.carry(this.#direction, copy.length, () => this.other.isClosed || this.other.onMessage(copy));
  }

  close(code: string, reason: string): void {
    if (this.isClosed) return;
    this.isClosed = true;
    setTimeout(() => this.onClose(code, reason), 0);
    this.#line.carry(this.#direction, 0, () => this.other.close(code, reason));
  }
}

/** The line that `overCurrentLine` uses. */
export const current = { line: new SimulatedLine(0, 0) };

/** Returns the mock of ws.ts with which all stores dial over `current.line`. The last store that listens gets the connections. */
export const overCurrentLine = (ws: typeof Ws): typeof Ws => ({
  ...ws,
  dialWebSocket: (url, opened) => current.line.dial(url, opened, () => {}),
  attachSyncServer(server, options) {
    current.line.accept = options.accept;
    return ws.attachSyncServer(server, options);
  },
});

/** A page's `WebSocket` class over the line. */
export const webSocketOver = (line: SimulatedLine): unknown =>
  class {
    readonly bufferedAmount = 0;
    onopen?: () => void;
    onmessage?: (event: { data: ArrayBufferLike }) => void;
    onclose?: (event: { code: number; reason: string }) => void;
    #connection: Connection | undefined;
    readonly #dial = line.dial(
      '',
      (connection) => {
        this.#connection = connection;
        connection.onMessage = ({ buffer }) => this.onmessage?.({ data: buffer });
        connection.onClose = (code, reason) => this.onclose?.({ code: 4000, reason: `${code}: ${reason}` });
        this.onopen?.();
      },
      () => {},
    );

    send(bytes: Uint8Array): void {
      this.#connection?.send(bytes);
    }

    close(): void {
      this.#dial.cancel();
      this.#connection?.close('Lost', '');
    }
  };
