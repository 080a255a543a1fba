/**
 * `hearsay/presence`: shows who else is using a key, with ephemeral state such as names, colours and cursors. Every
 * replica that holds the key receives the state immediately, and none stores it. A participant that leaves disappears
 * within seconds, even if its machine loses power.
 *
 *     const here = presence<Cursor>(store, 'note');
 *     here.set({ name: 'Ann', at: 12 });
 *     here.subscribe((others) => draw([...others.values()]));
 *
 * Each participant repeats its state every few seconds, and also when it hears from a participant that it does not
 * know. A newcomer announces itself with an empty message, and so learns everyone's state immediately.
 *
 * Silence alone does not remove a participant, because browsers run the timers of a hidden tab only once a minute. A
 * hidden tab still receives messages, though. So when a participant has been silent for too long, the others send a
 * message as a *probe*. A participant that receives any message when its own repeat is overdue sends its state. It is
 * removed only if it leaves the probes unanswered.
 */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import { fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { keyPrefix } from '../../../crdts/encoding/path.ts';
import { decodeValue, encodeValue } from '../../../crdts/types/register.ts';
import type { Storable, Value } from '../../../crdts/encoding/value.ts';
import { callListener } from '../../platform/system/listeners.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import { PRESENCE_BYTES_MAX } from '../../core/protocol/messages.ts';
import { hex, type PresenceUpdate } from '../../core/protocol/terms.ts';
import { checkStore } from './check-store.ts';

/** The part of a store that presence needs. The result of `open` satisfies it, in Node and in browsers. */
export interface PresenceStore {
  share(update: PresenceUpdate): void;
  on(name: 'presence', listener: (update: PresenceUpdate) => void): unknown;
  off(name: 'presence', listener: (update: PresenceUpdate) => void): unknown;
  on(name: 'closing', listener: () => void): unknown;
  off(name: 'closing', listener: () => void): unknown;
}

const AGAIN_MS = 3_000;
/** After this much silence, a participant is probed once per tick. */
const OVERDUE_MS = 4_000;
/** A participant is gone one tick after this many probes: 10 to 13 s after its last message. */
const PROBES_MAX = 2;
/** More than any screen shows. The limit stops a peer from filling memory with invented participants. */
const OTHERS_MAX = 1_000;
/** A page that the user leaves and returns to is not closed, so these events withdraw and restore its state. */
const LIFECYCLE_EVENTS = ['pagehide', 'pageshow'] as const;
/** Minimum interval between messages. A mouse moves more often than a user can see. */
const PACE_MS = 30;

export type Others<T> = ReadonlyMap<string, T>;

/** Joins the participants of `key`. Call `set` on the result to become visible, and `close` to leave. */
export const presence = <T extends Storable<T> = Value>(store: PresenceStore, key: string): Presence<T> =>
  new Presence<T>(store, key);

interface Other<T> {
  readonly value: T;
  readonly body: Uint8Array;
  readonly number: number;
  readonly receivedMs: number;
  /** Probes sent since `receivedMs`. */
  probes: number;
}

export class Presence<T extends Storable<T> = Value> extends Opaque {
  /** This participant's key in the `others` of other participants. */
  readonly id: string;
  readonly #store: PresenceStore;
  readonly #path: Uint8Array;
  readonly #author = crypto.getRandomValues(new Uint8Array(8));
  readonly #others = new Map<string, Other<T>>();
  readonly #listeners = new Set<(others: Others<T>) => void>();
  readonly #timer: Timer;
  #body: Uint8Array | null = null;
  #number = 0;
  #sentMs = Number.NEGATIVE_INFINITY;
  #later: Timer | undefined;
  #isClosed = false;

  /**
   * `topic` separates independent kinds of presence on the same key. Throws `InvalidValue` or `PathTooLong` for an
   * invalid key.
   */
  constructor(store: PresenceStore, key: string, topic = '') {
    super();
    checkStore(store);
    this.#store = store;
    this.#path = fromByteString(keyPrefix(key) + topic);
    this.id = hex(this.#author);
    store.on('presence', this.#receive);
    store.on('closing', this.#onClosing);
    for (const event of LIFECYCLE_EVENTS) globalThis.addEventListener?.(event, this.#onLifecycle);
    this.#timer = idle(setInterval(() => this.#tick(), AGAIN_MS));
    this.#send();
    // The initial empty message must not delay the first `set`.
    this.#sentMs = Number.NEGATIVE_INFINITY;
  }

  /** The states of the other participants, by id. */
  get others(): Others<T> {
    return new Map(Array.from(this.#others, ([id, { value }]) => [id, value]));
  }

  readonly #onClosing = (): void => this.close();

  readonly #onLifecycle = ({ type }: Event): void => {
    if (this.#body !== null) this.#send(type === 'pagehide' ? null : this.#body);
  };

  /**
   * Sets the state that the other participants see. Does nothing after `close`. Throws `InvalidValue`, or
   * `ValueTooLarge` above 4 KiB.
   */
  set(value: T): void {
    if (this.#isClosed) return;
    const body = encodeValue(value as Value);
    if (body.length > PRESENCE_BYTES_MAX) {
      const text = `Presence is limited to ${PRESENCE_BYTES_MAX} bytes. Put larger data in the store.`;
      throw new HearsayError('ValueTooLarge', text, { limit: PRESENCE_BYTES_MAX });
    }
    this.#body = body;
    const waitMs = this.#sentMs + PACE_MS - performance.now();
    if (waitMs <= 0) this.#send();
    else this.#later ??= setTimeout(() => this.#send(), waitMs);
  }

  /** Withdraws this participant's state, so that the others stop seeing it. */
  clear(): void {
    if (this.#body === null) return;
    this.#body = null;
    this.#send();
  }

  #send(body = this.#body): void {
    clearTimeout(this.#later);
    this.#later = undefined;
    this.#sentMs = performance.now();
    this.#store.share({
      path: this.#path,
      author: this.#author,
      number: ++this.#number,
      body: body ?? new Uint8Array(0),
    });
  }

  #tick(): void {
    const nowMs = performance.now();
    const { size } = this.#others;
    const overdue = [...this.#others].filter(([, { receivedMs }]) => nowMs - receivedMs >= OVERDUE_MS);
    for (const [id, other] of overdue) if (other.probes++ >= PROBES_MAX) this.#others.delete(id);
    // Any message is a probe, also an empty one.
    if (this.#body !== null || overdue.length > 0) this.#send();
    if (this.#others.size < size) this.#notify();
  }

  readonly #receive = ({ path, author, number, body }: PresenceUpdate): void => {
    if (toByteString(path) !== toByteString(this.#path)) return;
    const id = hex(author);
    const known = this.#others.get(id);
    if (id === this.id || number <= (known?.number ?? 0)) return;
    const isOverdue = performance.now() - this.#sentMs >= OVERDUE_MS;
    if (this.#body !== null && (known === undefined || isOverdue))
      this.#later ??= setTimeout(() => this.#send(), PACE_MS);
    if (known === undefined && this.#others.size >= OTHERS_MAX) return;
    if (body.length === 0) {
      if (this.#others.delete(id)) this.#notify();
      return;
    }
    const receivedMs = performance.now();
    if (known !== undefined && toByteString(known.body) === toByteString(body)) {
      this.#others.set(id, { ...known, number, receivedMs, probes: 0 });
      return;
    }
    let value: T;
    try {
      value = decodeValue(body) as T;
    } catch {
      // The sender runs a later version or sent invalid data.
      return;
    }
    this.#others.set(id, { value, body, number, receivedMs, probes: 0 });
    this.#notify();
  };

  #notify(): void {
    const { others } = this;
    for (const listener of [...this.#listeners]) callListener('presence', () => listener(others));
  }

  /**
   * Calls `listener` whenever a participant joins, changes its state or leaves. Returns a function that unsubscribes.
   */
  subscribe(listener: (others: Others<T>) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Withdraws this participant's state and stops listening. Idempotent. Closing the store also calls this. */
  close(): void {
    this.clear();
    this.#isClosed = true;
    clearInterval(this.#timer);
    clearTimeout(this.#later);
    this.#store.off('presence', this.#receive);
    this.#store.off('closing', this.#onClosing);
    for (const event of LIFECYCLE_EVENTS) globalThis.removeEventListener?.(event, this.#onLifecycle);
  }
}
