/**
 * One large key space, spread over many named spaces so that no member has to hold all of it.
 *
 * A key belongs to the space `<name>:<count>:<index>`, where `index` is the CRC-32 of the key's UTF-8, modulo `count`.
 * Stored data depends on this rule, so it never changes. CRC-32 is in most standard libraries, so other clients can
 * follow it. The count is part of the name: a client with another count sees no keys, instead of some of them.
 */
import { crc32 } from '../../../crdts/encoding/crc32.ts';
import { ClientError } from './http.ts';
import { PlainRequests } from './requests.ts';
import type { Sender } from './sender.ts';
import { Keys } from './space.ts';

const COUNT_MAX = 65_536;

export class ShardedKeys extends Keys {
  readonly #prefix: string;
  readonly #count: number;

  constructor(name: string, count: number, senderIn: (space: string) => Sender) {
    super((key) => new PlainRequests(senderIn(this.spaceOf(key))));
    if (!Number.isInteger(count) || count < 1 || count > COUNT_MAX)
      throw new ClientError('InvalidOption', `The number of shards must be a whole number from 1 to ${COUNT_MAX}.`);
    this.#prefix = `${name}:${count}:`;
    this.#count = count;
  }

  /** The names of all its spaces. */
  get spaces(): string[] {
    return Array.from({ length: this.#count }, (_, index) => this.#prefix + index);
  }

  /** Returns the name of the key's space. */
  spaceOf(key: string): string {
    return this.#prefix + (crc32(new TextEncoder().encode(key)) % this.#count);
  }

  /** Throws `CrossShard`, as do `watch` and `session`. Use `client.space(name)` for each of `spaces`. */
  keys(): never {
    throw new ClientError(
      'CrossShard',
      'Listings, watches and sessions cannot span shards. Use client.space(name) with a name from spaces or spaceOf(key).',
    );
  }

  watch(): never {
    return this.keys();
  }

  session(): never {
    return this.keys();
  }
}
