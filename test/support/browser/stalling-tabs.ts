/** Tabs in Node whose messages can be held back, and whose page events can be fired one tab at a time. */
import { WebSocket } from 'ws';
import { fakeLocalStorage } from './local-storage.ts';

/** The channels and event listeners that a tab creates while it opens. */
export class Scope {
  readonly listeners: [type: string, listener: (event: { type: string }) => void][] = [];
  /** The deliveries that wait, in each direction. Null while messages pass. */
  incoming: (() => void)[] | null = null;
  outgoing: (() => void)[] | null = null;
  /** The type of the messages from this tab that never arrive. */
  lost: string | undefined;

  fire(type: string, fields: object = {}): void {
    for (const [own, listener] of this.listeners) if (own === type) listener({ ...fields, type });
  }

  release(direction: 'incoming' | 'outgoing'): void {
    const held = this[direction] ?? [];
    this[direction] = null;
    for (const deliver of held) deliver();
  }
}

let opening: Scope | undefined;
const RealChannel = BroadcastChannel;

class StallingChannel {
  onmessage: ((event: unknown) => void) | undefined;
  readonly #scope = opening;
  readonly #real: BroadcastChannel;
  #isClosed = false;

  constructor(name: string) {
    this.#real = new RealChannel(name);
    this.#real.onmessage = (event) => this.#pass('incoming', () => this.#isClosed || this.onmessage?.(event));
  }

  #pass(direction: 'incoming' | 'outgoing', deliver: () => void): void {
    if (this.#scope?.[direction]?.push(deliver) === undefined) deliver();
  }

  postMessage(message: { readonly type?: string } | null): void {
    if (message?.type !== undefined && message.type === this.#scope?.lost) return;
    this.#pass('outgoing', () => this.#real.postMessage(message));
  }

  close(): void {
    this.#isClosed = true;
    this.#pass('outgoing', () => this.#real.close());
  }
}

/** Assigns the channels and listeners that are created from now on to `scope`. */
export function enter(scope: Scope | undefined): void {
  opening = scope;
}

export const stallingGlobals = (): object => ({
  localStorage: fakeLocalStorage(),
  WebSocket,
  BroadcastChannel: StallingChannel,
  addEventListener: (...listener: Scope['listeners'][number]) => opening?.listeners.push(listener),
});
