/**
 * An in-process network, for tests and for several stores in one program. Messages are copied and delivered
 * asynchronously, in order. Code that works here therefore does not depend on shared objects or synchronous delivery.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import {
  BUFFER_BYTES_MAX,
  type Connection,
  type Dial,
  type DialOnce,
  MESSAGE_BYTES_MAX,
  messageTooLong,
} from '../../../src/platform/transport/contract.ts';

export interface MemoryListener {
  /** The URL to pass to `dial`. */
  readonly url: string;
  /** Stops accepting connections. Existing ones stay open. Idempotent. */
  close(): void;
}

export interface MemoryNetwork {
  listen(accept: (connection: Connection) => void): MemoryListener;
  readonly dial: DialOnce;
  /** Breaks all connections at once. Unlike with a pulled cable, each end immediately gets `Lost`. */
  cut(): void;
  /** While set, dialling fails. */
  isDown: boolean;
}

/** Creates an empty network. */
export function memoryNetwork(bufferBytesMax = BUFFER_BYTES_MAX): MemoryNetwork {
  const listeners = new Map<string, (connection: Connection) => void>();
  const ends = new Set<MemoryEnd>();
  let listenerCount = 0;
  const network: MemoryNetwork = {
    isDown: false,
    listen(accept) {
      const url = `memory://${++listenerCount}`;
      listeners.set(url, accept);
      return { url, close: () => void listeners.delete(url) };
    },
    dial(url, opened, failed): Dial {
      const attempt = setImmediate(() => {
        const accept = network.isDown ? undefined : listeners.get(url);
        if (accept === undefined)
          return failed(new HearsayError('DialFailed', `Nothing is listening at ${url}.`, { url }));
        const here = new MemoryEnd(url, bufferBytesMax);
        const there = new MemoryEnd('memory', bufferBytesMax);
        here.join(there);
        there.join(here);
        for (const end of [here, there]) {
          ends.add(end);
          end.ended = () => ends.delete(end);
        }
        accept(there);
        opened(here);
      });
      return { cancel: () => clearImmediate(attempt) };
    },
    cut() {
      for (const end of [...ends]) end.lose('Lost', 'the network was cut');
    },
  };
  return network;
}

/** A message or close in transit. */
type Letter =
  | { readonly type: 'message'; readonly bytes: Uint8Array }
  | { readonly type: 'close'; readonly code: string; readonly reason: string };

class MemoryEnd implements Connection {
  readonly remote: string;
  readonly #bufferBytesMax: number;
  #other!: MemoryEnd;
  #inbox: Letter[] = [];
  #inboxBytes = 0;
  #isScheduled = false;
  #state: 'open' | 'closing' | 'closed' = 'open';
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};
  ended: () => void = () => {};

  constructor(remote: string, bufferBytesMax: number) {
    this.remote = remote;
    this.#bufferBytesMax = bufferBytesMax;
  }

  join(other: MemoryEnd): void {
    this.#other = other;
  }

  get bufferedBytes(): number {
    return this.#other.#inboxBytes;
  }

  send(bytes: Uint8Array): void {
    if (this.#state !== 'open') return;
    if (bytes.length > MESSAGE_BYTES_MAX) throw messageTooLong(bytes);
    this.#other.#deliver({ type: 'message', bytes: bytes.slice() });
    if (this.bufferedBytes <= this.#bufferBytesMax) return;
    // As on a real network, the queued messages never arrive.
    this.#other.lose('TooSlow', 'the send buffer is full');
    this.close('TooSlow', 'the send buffer is full');
  }

  close(code: string, reason: string): void {
    if (this.#state !== 'open') return;
    this.#state = 'closing';
    this.#other.#deliver({ type: 'close', code, reason });
    this.lose(code, reason);
  }

  /** Closes this end and discards the messages in transit to it. */
  lose(code: string, reason: string): void {
    if (this.#state === 'closed') return;
    this.#state = 'closing';
    this.#inbox = [{ type: 'close', code, reason }];
    this.#inboxBytes = 0;
    this.#schedule();
  }

  #deliver(letter: Letter): void {
    if (this.#state !== 'open') return;
    this.#inbox.push(letter);
    if (letter.type === 'message') this.#inboxBytes += letter.bytes.length;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#take();
    });
  }

  #take(): void {
    for (;;) {
      const letter = this.#inbox.shift();
      if (letter === undefined || this.#state === 'closed') return;
      if (letter.type === 'message') {
        this.#inboxBytes -= letter.bytes.length;
        this.onMessage(letter.bytes);
        continue;
      }
      this.#state = 'closed';
      this.#inbox = [];
      this.ended();
      this.onClose(letter.code, letter.reason);
    }
  }
}
