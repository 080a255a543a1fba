/**
 * A minimal Redis client (RESP). The commands of one event-loop turn are sent in one write, so that Redis fsyncs once
 * for many. With 256 outstanding writes it is as fast as node-redis, the usual client.
 */
import { connect, type Socket } from 'node:net';

interface Waiting {
  readonly resolve: (reply: string) => void;
  readonly reject: (error: Error) => void;
}

export class RedisClient {
  readonly #socket: Socket;
  readonly #waiting: Waiting[] = [];
  #unsent: Uint8Array[] = [];
  #unread = '';

  /** `to` is the path of a socket, or a port on loopback. */
  constructor(to: string | number) {
    this.#socket = typeof to === 'string' ? connect(to) : connect(to, '127.0.0.1');
    this.#socket.on('data', (data) => this.#read(data.toString('latin1')));
    this.#socket.on('close', () => {
      for (const { reject } of this.#waiting) reject(new Error('Redis has closed the connection'));
    });
  }

  /** Resolves with the reply as it is on the wire. */
  ask(...words: readonly (string | Uint8Array)[]): Promise<string> {
    if (this.#unsent.length === 0) setImmediate(() => this.#send());
    this.#unsent.push(Buffer.from(`*${words.length}\r\n`));
    for (const word of words) {
      const bytes = typeof word === 'string' ? Buffer.from(word) : word;
      this.#unsent.push(Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n'));
    }
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  end(): void {
    this.#socket.destroy();
  }

  #send(): void {
    this.#socket.write(Buffer.concat(this.#unsent));
    this.#unsent = [];
  }

  #read(text: string): void {
    const all = this.#unread + text;
    let from = 0;
    for (let end = endOfReply(all, from); end !== undefined; end = endOfReply(all, from)) {
      const reply = all.slice(from, end);
      const waiting = this.#waiting.shift();
      if (reply.startsWith('-')) waiting?.reject(new Error(`Redis says ${reply}`));
      else waiting?.resolve(reply);
      from = end;
    }
    this.#unread = all.slice(from);
  }
}

/** The end of the reply that begins at `from`, or undefined if it is incomplete. */
function endOfReply(text: string, from: number): number | undefined {
  const lineEnd = text.indexOf('\r\n', from);
  if (lineEnd === -1) return undefined;
  const size = (): number => Number(text.slice(from + 1, lineEnd));
  let end: number | undefined = lineEnd + 2;
  if (text[from] === '$') end += size() + 2;
  if (text[from] === '*') for (let left = size(); left > 0 && end !== undefined; left--) end = endOfReply(text, end);
  return end !== undefined && end <= text.length ? end : undefined;
}
