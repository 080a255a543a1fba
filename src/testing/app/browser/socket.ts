/** A tab's `WebSocket`, over its device's simulated line. */
import { CLOSE_STATUS, closeText, endOf } from '../../../platform/transport/close-frame.ts';
import type { Connection, Dial } from '../../../platform/transport/contract.ts';
import type { Line } from '../network.ts';
import type { Process } from '../scheduler.ts';

export const socketClassOf = (line: Line, process: Process): unknown =>
  class {
    onopen: (() => void) | undefined;
    onerror: (() => void) | undefined;
    onmessage: ((event: object) => void) | undefined;
    onclose: ((event: object) => void) | undefined;
    readonly #dial: Dial;
    #connection: Connection | undefined;

    constructor(url: string) {
      const opened = (connection: Connection): void => {
        this.#connection = connection;
        connection.onMessage = ({ buffer }) => this.onmessage?.({ data: buffer });
        connection.onClose = (code, reason) => this.onclose?.({ code: CLOSE_STATUS, reason: closeText(code, reason) });
        this.onopen?.();
      };
      this.#dial = line.dialOf(process)(url, opened, () => this.onerror?.());
    }

    get bufferedAmount(): number {
      return this.#connection?.bufferedBytes ?? 0;
    }

    send(bytes: Uint8Array): void {
      this.#connection?.send(bytes);
    }

    close(status = CLOSE_STATUS, text = ''): void {
      const { code, reason } = endOf(status, text);
      this.#dial.cancel();
      this.#connection?.close(code, reason);
    }
  };
