/** The replies of a connection that are not sent yet. They leave in the order of their commands, each once its write is durable. */
import { WAITING_BYTES_MAX, WAITING_REPLIES_MAX } from './limits.ts';
import type { Bytes } from './replies.ts';

interface QueuedReply {
  reply: Bytes;
  isReady: boolean;
  /** The size of the reply, and of the command if that is a write. */
  readonly bytes: number;
}

export class ReplyQueue {
  readonly #queue: QueuedReply[] = [];
  #bytes = 0;

  get heldBytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  get isFull(): boolean {
    return this.#queue.length >= WAITING_REPLIES_MAX || this.#bytes >= WAITING_BYTES_MAX;
  }

  add(reply: Bytes): void {
    this.#queue.push({ reply, isReady: true, bytes: reply.length });
    this.#bytes += reply.length;
  }

  /** Adds the reply to a write. Returns the function that lets it go, or an error in its place. */
  hold(reply: Bytes, commandBytes: number): (error?: Bytes) => void {
    const queued: QueuedReply = { reply, isReady: false, bytes: reply.length + commandBytes };
    this.#queue.push(queued);
    this.#bytes += queued.bytes;
    return (error) => {
      queued.reply = error ?? reply;
      queued.isReady = true;
    };
  }

  /** Removes and returns all that can be sent. */
  takeReady(): Bytes {
    let ready = '';
    while (this.#queue[0]?.isReady) {
      const { reply, bytes } = this.#queue.shift()!;
      ready += reply;
      this.#bytes -= bytes;
    }
    return ready;
  }
}
