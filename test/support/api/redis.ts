/** A bare Redis client that keeps the type of each reply, and members with a Redis port. Strings have one character for each byte. */
import { connect, type Socket } from 'node:net';
import { vi } from 'vitest';
import type { Store } from '../../../src/index.ts';
import { type MemberOptions, openMember } from '../features/spaces.ts';
import { later } from '../stores.ts';

/** A status is `+OK`, and an error `-ERR …`. Other types have their sign as a field, such as `{ '%': [key, value] }`. */
export type Answer = string | number | bigint | null | Answer[] | { readonly [sign: string]: Answer[] };

export const wireOf = (words: readonly (string | number)[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${String(word).length}\r\n${word}\r\n`).join('')}`;

function parse(text: string, start: number): [Answer, end: number] | undefined {
  let at = text.indexOf('\r\n', start) + 2;
  if (at === 1) return undefined;
  const [sign, rest] = [text[start]!, text.slice(start + 1, at - 2)];
  const count = Number(rest);
  if (sign === '+' || sign === '-') return [sign + rest, at];
  if (sign === ':') return [Number.isSafeInteger(count) ? count : BigInt(rest), at];
  if (sign === '_' || count === -1) return [sign === '$' ? null : { [sign]: [] }, at];
  if (sign === '$' || sign === '=')
    return at + count + 2 > text.length ? undefined : [text.slice(at, at + count), at + count + 2];
  const items: Answer[] = [];
  while (items.length < (sign === '%' ? 2 * count : count)) {
    const item = parse(text, at);
    if (item === undefined) return undefined;
    items.push(item[0]);
    at = item[1];
  }
  return [sign === '*' ? items : { [sign]: items }, at];
}

export class Resp {
  readonly socket: Socket;
  readonly closed: Promise<void>;
  readonly #waiting: ((answer: Answer) => void)[] = [];
  #text = '';

  constructor(to: number | Socket) {
    this.socket = typeof to === 'number' ? connect({ port: to, host: '127.0.0.1', noDelay: true }) : to;
    later(() => this.socket.destroy());
    this.socket.on('error', () => {});
    this.socket.setEncoding('latin1').on('data', (chunk: string) => {
      this.#text += chunk;
      this.#deliver();
    });
    this.closed = new Promise<void>((resolve) => this.socket.once('close', resolve)).then(() => this.#deliver());
  }

  #deliver(): void {
    while (this.#waiting.length > 0) {
      const found = parse(this.#text, 0);
      if (found === undefined && !this.socket.destroyed) return;
      this.#text = this.#text.slice(found?.[1] ?? 0);
      this.#waiting.shift()!(found === undefined ? '-CLOSED' : found[0]);
    }
  }

  /** Resolves with the next reply, or `-CLOSED`. */
  next(): Promise<Answer> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#deliver();
    });
  }

  send(words: readonly (string | number)[]): Promise<Answer> {
    this.socket.write(wireOf(words), 'latin1');
    return this.next();
  }

  /** `line` is split at spaces. */
  ask(line: string, ...more: readonly (string | number)[]): Promise<Answer> {
    return this.send([...line.split(' '), ...more]);
  }

  /** Sends a pipeline. */
  all(...lines: readonly string[]): Promise<Answer[]> {
    return Promise.all(lines.map((line) => this.ask(line)));
  }
}

export const WITH_REDIS = { listen: { port: 0, console: false, redis: { port: 0 } } } as const;

export const respOf = (store: Store): Resp => new Resp(store.redisPort!);

export async function openRedis(options: MemberOptions = {}, others: readonly Store[] = []): Promise<[Resp, Store]> {
  const store = await openMember({ ...WITH_REDIS, ...options }, others);
  return [respOf(store), store];
}

/** Returns a function that sets the wall clock of this process ahead, until the test ends. */
export function clockShifter(): (ms: number) => void {
  const { now } = Date;
  let aheadMs = 0;
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + aheadMs);
  later(() => spy.mockRestore());
  return (ms) => void (aheadMs += ms);
}
