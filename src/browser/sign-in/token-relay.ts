/**
 * Lets the leader tab call a token function of any tab. The leader may have none, or the user may have signed in in
 * another tab. Exactly one function is called:
 *
 *     leader: who?  ──▶  each tab with a function: here  ──▶  leader, to the first: call  ──▶  that tab: result
 *
 * The leader prefers the tab that last called `renewToken`, then itself.
 *
 * Tabs of different releases take part, so the channel's name, the fields of `Message` and its types must not change.
 */
import type { TokenFunction } from '../../runtime/options/options.ts';

/** How long the leader waits for an offer. A closed or frozen tab makes none. */
const OFFER_MS = 1_000;

/** `id` names one attempt. `tab` is the tab that offers or is called. */
type Message = { readonly id: number; readonly tab?: string | undefined } & (
  | { readonly type: 'who' | 'here' | 'call' }
  | { readonly type: 'result'; readonly text?: unknown }
);

export class TokenRelay {
  /** The tab whose function is tried first. */
  preferred: string | undefined;
  readonly #channel: BroadcastChannel;
  readonly #own: TokenFunction | undefined;
  #receive = (_: Message): void => {};
  #isClosed = false;

  constructor(name: string, tab: string, own: TokenFunction | undefined) {
    this.#own = own;
    this.#channel = new BroadcastChannel(`hearsay: ${name} (tokens)`);
    this.#channel.onmessage = async ({ data }: MessageEvent<Message>) => {
      const { type, id } = data;
      if (type === 'here' || type === 'result') return this.#receive(data);
      if (own === undefined || (data.tab ?? tab) !== tab) return;
      // A frozen tab may get messages, but runs no timers.
      if (type === 'who') return void setTimeout(() => this.#send({ type: 'here', id, tab }));
      const text = await (async () => own())().catch(() => {});
      this.#send({ type: 'result', id, text: text === null || typeof text === 'string' ? text : undefined });
    };
  }

  /** Returns null if no open tab has a function. */
  readonly fetchToken: TokenFunction = async () => {
    const own = this.#own;
    let offer = this.preferred === undefined ? undefined : await this.#find(this.preferred);
    if (offer === undefined && own !== undefined) return own();
    offer ??= await this.#find();
    if (offer === undefined) return null;
    const { id } = offer;
    this.#send({ ...offer, type: 'call' });
    return new Promise((resolve) => {
      this.#receive = (message) => message.id === id && message.type === 'result' && resolve(message.text as string);
    });
  };

  #find(tab?: string): Promise<Message | undefined> {
    const id = Math.random();
    this.#send({ type: 'who', id, tab });
    return new Promise((resolve) => {
      setTimeout(() => resolve(undefined), OFFER_MS);
      this.#receive = (message) => message.id === id && resolve(message);
    });
  }

  #send(message: Message): void {
    if (!this.#isClosed) this.#channel.postMessage(message);
  }

  close(): void {
    this.#isClosed = true;
    this.#channel.close();
  }
}
